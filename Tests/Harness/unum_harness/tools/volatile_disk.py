"""Imitates a power cut. A kill alone does not: the kernel still writes what the process has not synced."""

import shutil
import tempfile
from pathlib import Path

from unum_harness.commands import require_tool, run


class VolatileDisk:
    """A data directory whose store loses every write that was not synced. Start its node with `variables`.

    It needs a C compiler. Slow syncs leave a node more time in which to confirm a write too early.
    """

    def __init__(self, directory: Path, sync_seconds: float) -> None:
        directory = Path(tempfile.mkdtemp(prefix="disk-", dir=directory))
        preloaded = directory / "disk.so"
        run([require_tool("cc"), "-shared", "-fPIC", "-o", preloaded, Path(__file__).with_name("volatile_disk.c")])
        self._data: Path = directory / "data"
        self._durable_file: Path = directory / "durable"
        self.variables: dict[str, str] = {
            "DATA_DIR": str(self._data),
            "LD_PRELOAD": str(preloaded),
            "DURABLE_FILE": str(self._durable_file),
            "SYNC_MICROSECONDS": str(round(sync_seconds * 1_000_000)),
        }

    def lose_unsynced_writes(self) -> None:
        """Puts the store back to its last sync. Kill the node first."""
        shutil.copyfile(self._durable_file, self._data / "value")
