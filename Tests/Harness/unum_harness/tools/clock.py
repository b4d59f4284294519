"""Gives one process wrong clocks: a fixed skew with libfaketime, or an `AdjustableClock`.

The kernel has a single wall clock for all processes; time namespaces only offset the clocks that count from boot.
So libfaketime is preloaded, and intercepts the program's calls to the C library. The monotonic clock stays right, as
it does on a machine whose time is set wrong.
"""

import glob
import re
import struct
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path

from unum_harness.commands import require_tool, run

# Where Debian, Ubuntu and Fedora put the library.
LIBRARY_PATTERNS = ["/usr/lib*/faketime/libfaketimeMT.so.1", "/usr/lib/*/faketime/libfaketimeMT.so.1"]
# How old a log line may be, in seconds, and still show the current skew. The skew itself is far more: an hour.
TOLERANCE = 600
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


def library() -> str | None:
    """The path of libfaketime; None if it is not installed."""
    for pattern in LIBRARY_PATTERNS:
        paths = glob.glob(pattern)
        if paths:
            return paths[0]
    return None


def copy_library(path: Path) -> str:
    """Writes a patched libfaketime to `path`, without two behaviours that version 0.9.10 cannot turn off."""
    if path.exists():
        return str(path)
    original = library()
    assert original, "libfaketime is not installed"
    code = Path(original).read_bytes()

    # libfaketime shifts every timer's deadline as if it were a wall-clock time. Swift's `Task.sleep` passes times since
    # boot, so with a clock that is an hour behind, each sleep would last an hour. Renaming the symbol makes the program
    # use the C library's function.
    code = code.replace(b"timerfd_settime\0", b"timerfd_unused_\0")

    # libfaketime creates a semaphore, and adds its name to the environment, which moves the environment off the stack.
    # Swift looks for the program's arguments next to the environment, and would find none. A second slash makes the
    # name invalid, so no semaphore is created.
    code = code.replace(b"/faketime_sem_", b"/faketime/sem_")

    path.write_bytes(code)
    return str(path)


def variables(**settings: str) -> dict[str, str]:
    """The environment variables of a process with a skewed clock: these settings, and those that it always needs."""
    return {"FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_DISABLE_SHM": "1", **settings}


def shows(log: str, seconds: float) -> bool:
    """Whether the log has a recent line whose timestamp is skewed by `seconds`."""
    expected_time = time.time() + seconds
    for text in TIMESTAMP.findall(log):
        logged_time = datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()
        if abs(logged_time - expected_time) < TOLERANCE:
            return True
    return False


class AdjustableClock:
    """The clocks of a machine, which a test can set while its node runs. Start the node with `variables`.

    It needs a C compiler. Rejected: libfaketime, which cannot move the uptime without also moving the clock of timers.
    """

    def __init__(self, directory: Path, wall: float = 0) -> None:
        directory = Path(tempfile.mkdtemp(prefix="clock-", dir=directory))
        preloaded = directory / "clock.so"
        run([require_tool("cc"), "-shared", "-fPIC", "-o", preloaded, Path(__file__).with_name("adjustable_clock.c")])
        self._offsets = directory / "offsets"
        self._offsets.touch()
        self.variables = {"LD_PRELOAD": str(preloaded), "CLOCK_OFFSETS": str(self._offsets)}
        self.set(wall)

    def set(self, wall: float, uptime: float = 0) -> None:
        """Puts the wall clock and the time since boot this many seconds ahead of the true ones."""
        # Write in place, because the process has mapped the file.
        with self._offsets.open("r+b") as file:
            file.write(struct.pack("qq", int(wall * 1e9), int(uptime * 1e9)))
