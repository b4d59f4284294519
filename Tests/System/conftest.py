"""The fixtures of the system tests. "System tests" in CONTRIBUTING.md shows how to use them."""

import contextlib
import os
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from unum_harness.commands import Argument, require_tool, run, succeeds, unum_command
from unum_harness.hosts.loopback import Loopback
from unum_harness.hosts.namespaces import Network
from unum_harness.node import Node
from unum_harness.processes import Process, Sandbox
from unum_harness.project import ENVIRONMENT, IMAGE_FILES, PROGRAM, ROOT, new_home

# `.ci/run install` puts programs such as nginx and kubectl beside this Python.
os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"], ENVIRONMENT["PATH"]])

# Tools such as docker and swift inherit this environment, and need the real HOME. A node that one of them starts
# must not store its value there.
os.environ["XDG_STATE_HOME"] = str(new_home())
os.environ.pop("STATE_DIRECTORY", None)

# Under `nohup` or a script's `&`, pytest ignores these signals, and its child processes would inherit that.
# An empty handler has the same effect on pytest, but is not inherited.
for signal_number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
    if signal.getsignal(signal_number) == signal.SIG_IGN:
        signal.signal(signal_number, lambda *_: None)

# The time limit of a test that compiles Swift. A cold optimised build takes half an hour on a slow machine.
BUILD_SECONDS = 3600

# A test that uses one of these fixtures gets its markers. The tests of an xdist group run on one worker, because they
# share the container engine's ports, or the debug build.
MARKERS_BY_FIXTURE = {
    "image": [pytest.mark.containers, pytest.mark.slow, pytest.mark.release, pytest.mark.xdist_group("engine")],
    "program_image": [pytest.mark.containers, pytest.mark.slow, pytest.mark.xdist_group("engine")],
    "patched": [pytest.mark.builds, pytest.mark.nightly, pytest.mark.xdist_group("build")],
}

# These tests need Kubernetes, long builds or the previous release, so they run only if their file is named.
collect_ignore = [
    "release/test_arm64.py",
    "release/test_dependent.py",
    "release/test_upgrade.py",
    "deployment/test_kubernetes.py",
]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    for item in items:
        for fixture in item.fixturenames:
            for marker in MARKERS_BY_FIXTURE.get(fixture, []):
                item.add_marker(marker)
        if item.get_closest_marker("builds") or "image" in item.fixturenames:
            item.add_marker(pytest.mark.timeout(BUILD_SECONDS))


@pytest.fixture
def patched(tmp_path: Path) -> Callable[[str | Path], Path]:
    """A function that builds the program with a patch to its core, and returns the program's path."""
    require_tool("swift")

    def build(patch: str | Path) -> Path:
        program = tmp_path / "changed"
        run([ROOT / "Tests/Mutation/patched", patch, program], timeout=None)
        return program

    return build


@pytest.fixture(scope="session")
def image() -> str:
    """Builds the Dockerfile's image, and returns its name."""
    _, _, first_stage = (ROOT / "Dockerfile").read_text().partition("\nFROM ")
    base_image = first_stage.split()[0]
    if not succeeds([require_tool("docker"), "image", "inspect", base_image]):
        pytest.skip(f"there is no container engine that has {base_image}; `.ci/engine image` brings one")
    run("docker build --tag unum .", timeout=None)
    return "unum"


@pytest.fixture(scope="session")
def program_image(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> str:
    """The name of an image with the program under test.

    If the program was built outside Docker, its files replace the Dockerfile's `build` stage. So nothing is compiled,
    and the image still has the settings that users get.
    """
    if IMAGE_FILES.exists():
        return str(request.getfixturevalue("image"))
    docker = require_tool("docker")
    has_buildkit = succeeds([docker, "version"]) and succeeds([docker, "buildx", "version"])
    if not has_buildkit:
        pytest.skip("there is no container engine with BuildKit; .ci/engine brings one")

    files = tmp_path_factory.mktemp("build") / "image"
    files.mkdir()
    import_program_and_libraries = f"""
        install -D {PROGRAM} usr/bin/unum
        install --directory --owner 10001 --mode 1777 data
        ldd {PROGRAM} | grep -o '/[^ ]*' | xargs cp --dereference --parents --target-directory .
        tar -c -C .. image | docker import - unum:debug-files
        rm -r ./*
    """
    run(import_program_and_libraries, cwd=files)
    run("docker build --build-context build=docker-image://unum:debug-files --tag unum:debug .")
    return "unum:debug"


@contextlib.contextmanager
def closing_with_logs(sandbox: Sandbox) -> Iterator[None]:
    """At the end, closes the sandbox and prints its logs, which pytest shows if the test has failed."""
    assert os.access(PROGRAM, os.X_OK), f"there is no program at {PROGRAM}: build it, or name one with UNUM_BIN"
    with sandbox:
        yield
    print(sandbox.logs())


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """Hosts with addresses and firewalls of their own."""
    if os.geteuid() != 0:
        pytest.skip("network namespaces and firewall rules need root")
    network = Network(tmp_path)
    with closing_with_logs(network):
        yield network


@pytest.fixture
def loopback(tmp_path: Path) -> Iterator[Loopback]:
    """This machine as a host, whose processes end with the test."""
    sandbox = Sandbox(tmp_path)
    with closing_with_logs(sandbox):
        yield Loopback(sandbox)


@pytest.fixture(scope="module")
def module_loopback(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Loopback]:
    """Like `loopback`, for nodes that the tests of one file share."""
    sandbox = Sandbox(tmp_path_factory.mktemp("module"))
    with closing_with_logs(sandbox):
        yield Loopback(sandbox)


@pytest.fixture
def start(loopback: Loopback) -> Callable[..., Node]:
    """A function that starts a node on loopback."""
    return loopback.start


@pytest.fixture
def spawn(loopback: Loopback, tmp_path: Path) -> Callable[..., Process]:
    """A function like `commands.unum` that does not wait for the exit. The process's `output()` has both streams."""

    def spawn_unum(
        arguments: str | Sequence[Argument], wrapper: Sequence[Argument] = (), **variables: Argument
    ) -> Process:
        log = tmp_path / f"output{len(loopback.sandbox.processes)}"
        return loopback.spawn(unum_command(arguments, wrapper), variables, log=log)

    return spawn_unum


@pytest.fixture(scope="session")
def start_shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Node]]:
    """Like `start`, for nodes that all tests share."""
    sandbox = Sandbox(tmp_path_factory.mktemp("shared"))
    with closing_with_logs(sandbox):
        yield Loopback(sandbox).start


@pytest.fixture(scope="session")
def node(start_shared: Callable[..., Node]) -> Node:
    """A shared node that needs no token, and has no size. It holds whatever the previous test wrote."""
    return start_shared("--allowed-host", "unum.example", name="Node1", without_size=True).await_writable()
