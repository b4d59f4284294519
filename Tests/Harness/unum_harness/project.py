"""Where the repository and the program under test are, and the environment that the program gets."""

import os
import pathlib
import re
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
PLANTED_BUGS = ROOT / "Tests/System/planted_bugs"
HAPROXY_RECIPE = ROOT / "deploy/examples/haproxy-balancer/haproxy.cfg"
PROGRAM = os.path.abspath(os.environ.get("UNUM_BIN") or ROOT / ".build/debug/unum")
SIMULATOR = os.path.join(os.path.dirname(PROGRAM), "unum-sim")
# Whether the program is the release build that we ship, which `.ci/run dockerfile` puts into .build-shipped.
IS_SHIPPED = ".build-shipped" in pathlib.Path(PROGRAM).parts
# Where `.ci/run dockerfile` leaves the files of the image that the program comes from.
IMAGE_FILES = pathlib.Path(PROGRAM).parent / "image"
# Holds the homes of child processes until Python exits. A node without a data directory stores its value in its home.
HOMES = tempfile.TemporaryDirectory(prefix="unum-homes-", ignore_cleanup_errors=True)


def new_home() -> pathlib.Path:
    """An empty temporary directory for HOME."""
    return pathlib.Path(tempfile.mkdtemp(dir=HOMES.name))


# The environment of child processes. It is minimal, because nodes must not inherit settings such as CLUSTER_ADDR or
# XDG_STATE_HOME. It must have a HOME, or a node would look up the account's real one.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(new_home())}
ENVIRONMENT |= {name: os.environ[name] for name in ("ASAN_OPTIONS", "TSAN_OPTIONS") if name in os.environ}


def memory_limit_mib(manifest: str = "kubernetes/base/statefulset.yaml") -> int:
    """The memory limit that a Kubernetes manifest in `deploy` sets for a node."""
    text = (ROOT / "deploy" / manifest).read_text()
    match = re.search(r"limits:\s+\{?memory: (?P<limit>\d+)Mi", text)
    assert match, f"{manifest} sets no memory limit"
    return int(match["limit"])
