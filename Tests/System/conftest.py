"""The fixtures of the system tests. "System tests" in CONTRIBUTING.md shows how to use them."""

import os
import signal
import subprocess
import sys

import pytest

from unum_harness.commands import run, tool
from unum_harness.hosts.loopback import Loopback
from unum_harness.hosts.namespaces import Network
from unum_harness.processes import Sandbox
from unum_harness.project import ENVIRONMENT, IMAGE_FILES, PROGRAM, ROOT

# `.ci/run install` puts programs such as nginx and kubectl beside this Python.
os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"], ENVIRONMENT["PATH"]])

# `nohup` and a script's `&` make pytest ignore these signals, and the programs that it starts would ignore them too. A handler
# that does nothing is the same for pytest, but is not inherited.
for number in signal.SIGHUP, signal.SIGINT, signal.SIGQUIT:
    if signal.getsignal(number) == signal.SIG_IGN:
        signal.signal(number, lambda *_: None)

# The time limit of a test that compiles Swift. A cold optimised build takes half an hour on a slow machine.
BUILD_SECONDS = 3600

# These tests need a cluster or long builds of their own, so they run only if their file is named.
collect_ignore = ["release/test_arm64.py", "release/test_dependent.py", "deployment/test_kubernetes.py"]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Marks tests by their fixtures. One worker runs all that share the engine's ports, and one all that share the debug build."""
    for fixture, group, markers in (
        ("image", "engine", ["containers", "slow", "release"]),
        ("program_image", "engine", ["containers", "slow"]),
        ("patched", "build", ["builds", "nightly"]),
    ):
        for item in (item for item in items if fixture in item.fixturenames):
            for marker in *markers, pytest.mark.xdist_group(group):
                item.add_marker(marker)
    for item in items:
        if item.get_closest_marker("builds") or "image" in item.fixturenames:
            item.add_marker(pytest.mark.timeout(BUILD_SECONDS))


@pytest.fixture
def patched(tmp_path):
    """Builds the program with a changed core, and returns its path."""
    tool("swift")

    def build(change):
        run([ROOT / "Tests/Mutation/patched", change, tmp_path / "changed"], within=None)
        return tmp_path / "changed"

    return build


@pytest.fixture(scope="session")
def image():
    """Builds the Dockerfile's image, and returns its name."""
    base = (ROOT / "Dockerfile").read_text().partition("\nFROM ")[2].split()[0]
    if subprocess.run([tool("docker"), "image", "inspect", base], capture_output=True).returncode != 0:
        pytest.skip(f"there is no container engine that has {base}; `.ci/engine image` brings one")
    run("docker build --tag unum .", within=None)
    return "unum"


@pytest.fixture(scope="session")
def program_image(request, tmp_path_factory):
    """The name of an image with the program under test.

    A program that the Dockerfile has not built takes the place of its stage `build`. So nothing is compiled, and the image still has
    the settings that users get.
    """
    if IMAGE_FILES.exists():
        return request.getfixturevalue("image")
    if any(
        subprocess.run([tool("docker"), *part, "version"], capture_output=True).returncode for part in ([], ["buildx"])
    ):
        pytest.skip("there is no container engine with BuildKit; .ci/engine brings one")
    (files := tmp_path_factory.mktemp("build") / "image").mkdir()
    run(
        f"""install -D {PROGRAM} usr/bin/unum; install -d -o 10001 data
        ldd {PROGRAM} | grep -o '/[^ ]*' | xargs cp --dereference --parents --target-directory .
        tar -c -C .. image | docker import - unum:debug-files; rm -r ./*""",
        cwd=files,
    )
    run("docker build --build-context build=docker-image://unum:debug-files --tag unum:debug .")
    return "unum:debug"


def provide(value, sandbox):
    """Yields a fixture's value. Then it ends the sandbox, and prints the logs, which pytest shows if the test has failed."""
    assert os.access(PROGRAM, os.X_OK), f"there is no program at {PROGRAM}: build it, or name one with UNUM_BIN"
    with sandbox:
        yield value
    print(sandbox.logs())


@pytest.fixture
def network(tmp_path):
    """Hosts with addresses and firewalls of their own."""
    if os.geteuid() != 0:
        pytest.skip("network namespaces and firewall rules need root")
    network = Network(tmp_path)
    yield from provide(network, network)


@pytest.fixture
def loopback(tmp_path):
    """This machine as a host, whose processes end with the test."""
    sandbox = Sandbox(tmp_path)
    yield from provide(Loopback(sandbox), sandbox)


@pytest.fixture(scope="module")
def module_loopback(tmp_path_factory):
    """The same for nodes that the tests of a file share."""
    sandbox = Sandbox(tmp_path_factory.mktemp("module"))
    yield from provide(Loopback(sandbox), sandbox)


@pytest.fixture
def start(loopback):
    """Starts a node on loopback."""
    return loopback.start


@pytest.fixture
def spawn(loopback, tmp_path):
    """Starts the program with any arguments, which are given as to `unum`. `output()` of the process has both streams."""

    def start(line, before=(), **variables):
        words = line.split() if isinstance(line, str) else line
        return loopback.spawn(
            [*before, PROGRAM, *words], variables, log=tmp_path / f"output{len(loopback.sandbox.processes)}"
        )

    return start


@pytest.fixture(scope="session")
def start_shared(tmp_path_factory):
    """Starts nodes that tests share, because a new node holds back its first write for 1.5 s."""
    sandbox = Sandbox(tmp_path_factory.mktemp("shared"))
    yield from provide(Loopback(sandbox).start, sandbox)


@pytest.fixture(scope="session")
def node(start_shared):
    """A node that is open to all. It holds whatever the test before wrote."""
    return start_shared("--allowed-host", "unum.example", name="Node1").writable()
