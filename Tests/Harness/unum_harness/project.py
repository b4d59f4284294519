"""Where the repository and the program under test are."""

import os
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[3]
PLANTED_BUGS = ROOT / "Tests/System/planted_bugs"
PROGRAM = os.path.abspath(os.environ.get("UNUM_BIN") or ROOT / ".build/debug/unum")
SIMULATOR = os.path.join(os.path.dirname(PROGRAM), "unum-sim")
# `.ci/run dockerfile` leaves the program as we ship it in this directory.
IS_SHIPPED = ".build-shipped" in pathlib.Path(PROGRAM).parts
# Where `.ci/run dockerfile` leaves the files of the image that the program comes from.
IMAGE_FILES = pathlib.Path(PROGRAM).parent / "image"
# Nodes must not inherit settings such as CLUSTER_ADDR.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
ENVIRONMENT |= {name: os.environ[name] for name in ("ASAN_OPTIONS", "TSAN_OPTIONS") if name in os.environ}


def memory_limit(manifest="kubernetes/base/statefulset.yaml"):
    """The mebibytes that a Kubernetes manifest allows a node."""
    return int(re.search(r"limits:\s+\{?memory: (\d+)Mi", (ROOT / "deploy" / manifest).read_text())[1])
