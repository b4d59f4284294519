"""The fixtures that several files in this folder share."""

import contextlib
import os
import queue
import secrets
import socket
import subprocess
import threading

import pytest

from unum_harness.commands import run, unum_command
from unum_harness.processes import Process
from unum_harness.project import PROGRAM
from unum_harness.tools.notify_socket import NotifySocket
from unum_harness.waiting import DEFAULT_TIMEOUT, until


@pytest.fixture
def host(network):
    """A host on which the default ports are free."""
    return network.host("10.0.0.1/24")


@pytest.fixture
def silent_address():
    """The address of a server that accepts connections, but never responds."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        _, port = server.getsockname()
        yield f"127.0.0.1:{port}"


@pytest.fixture
def systemd():
    """Receives the notifications of a process whose NOTIFY_SOCKET is `systemd.address`."""
    with contextlib.closing(NotifySocket(f"@unum-test-{secrets.token_hex(8)}")) as notify_socket:
        yield notify_socket


@pytest.fixture(scope="session")
def compile_library(tmp_path_factory):
    """A function that compiles C source into a library for LD_PRELOAD, and returns the library's path."""

    def compile_source(source):
        library = tmp_path_factory.mktemp("library") / "preload.so"
        run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=source)
        return library

    return compile_source


# For `unum lock`


@pytest.fixture(scope="session")
def shared_voter(start_shared):
    return start_shared("--voters", "a", name="a", disk=True).await_writable()


@pytest.fixture
def voter(shared_voter):
    """The only voter of a shared cluster. Its value is 0, which means that the lock is free."""
    until(lambda: shared_voter.write(0))
    return shared_voter


@pytest.fixture
def detaching_wrappers():
    """A function that returns, by name, wrappers that run their command in another process group or session."""

    def wrappers(node_address):
        return {
            # The trailing `true` keeps the shell from replacing itself with the command.
            "su": ["su", "root", "-s", "/bin/sh", "-c", '"$@"; true', "--", "sh"],
            "timeout": ["timeout", "1000"],
            "job control": ["bash", "-c", 'set -m; "$@" & wait', "bash"],
            "watch": [PROGRAM, "watch", "--timeout", "1h", node_address, "--exec"],
        }

    return wrappers


# For `unum watch`


class Watch:
    """A running `unum watch`, and what it and its command print to either stream.

    The watch's reports of successful runs go to the queue `successes`, and all other lines go to `lines`.
    """

    def __init__(self, command, directory, variables):
        self.directory = directory
        self.lines = queue.Queue()
        self.successes = queue.Queue()
        self.process = Process(
            command, variables, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        threading.Thread(target=self._read_output, daemon=True).start()

    def _read_output(self):
        for line in self.process.stdout:
            destination = self.successes if " succeeded, for " in line else self.lines
            destination.put(line.strip())

    def next_line(self):
        return self.lines.get(timeout=DEFAULT_TIMEOUT)

    def next_success(self):
        return self.successes.get(timeout=DEFAULT_TIMEOUT)

    def await_line(self, line):
        """Skips lines until this one is printed."""
        until(lambda: self.next_line() == line)

    def await_file(self, value, path="value"):
        """Waits until the watch's `--file` holds the value."""
        file = self.directory / path
        until(lambda: file.exists() and file.read_text() == f"{value}\n")

    def end_run(self, status):
        """Sends an exit status to a command that waits for one on the named pipe `fifo`."""
        (self.directory / "fifo").write_text(f"{status}\n")

    def stop(self):
        """Sends SIGTERM, and returns the exit status."""
        self.process.terminate()
        return self.process.wait(DEFAULT_TIMEOUT)


@pytest.fixture
def start_watch(node, tmp_path):
    """A function that starts a `Watch` of the shared node, whose value is 1. `script` is a shell script for `--exec`.

    The watch runs in `tmp_path`, which contains the named pipe `fifo`.
    """
    os.mkfifo(tmp_path / "fifo")
    node.write(1)
    watches = []

    def start(*options, script=None, wrapper=(), **variables):
        arguments = ["watch", node.url, *options]
        if script:
            arguments += ["--exec", "sh", "-c", script]
        watch = Watch(unum_command(arguments, wrapper), tmp_path, variables)
        watches.append(watch)
        return watch

    yield start
    for watch in watches:
        watch.stop()
