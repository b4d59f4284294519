"""The heartbeats of `unum watch --name` say which stamp it has applied.

The watch follows a fake node, which records them. test_expected_watches.py has what a real node makes of them.
"""

import contextlib
import http.server
import json
import os
import queue
import threading

import pytest

from unum_harness.waiting import until

# In seconds: well below the 15 s after which a heartbeat is due anyway.
PROMPTLY = 10
# A command that waits for its exit status on a named pipe.
WAIT_FOR_STATUS = 'read status < "$0"; exit $status'


class FakeNode(http.server.ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.stamp = {"generation": 1, "value": 0}
        self.heartbeats = queue.Queue()
        self.is_closed = threading.Event()

    def hold(self, generation, value):
        self.stamp = {"generation": generation, "value": value}

    def next_applied(self, after=None):
        """The stamp in the next heartbeat that does not repeat `after`, as those for a new stream do."""
        while (applied := self.heartbeats.get(timeout=PROMPTLY)) == after:
            pass
        return applied


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Unum-State", "ready")
        self.send_header("Unum-Cluster", "unum")
        self.end_headers()
        if "alive=" in self.path:
            self.server.heartbeats.put(self.headers["Unum-Applied"])
            return
        with contextlib.suppress(OSError):
            while not self.server.is_closed.wait(0.05):
                self.wfile.write(f"event: value\ndata: {json.dumps(self.server.stamp)}\n\n".encode())


@pytest.fixture
def fake_node():
    with FakeNode() as node:
        threading.Thread(target=node.serve_forever, daemon=True).start()
        yield node
        node.is_closed.set()
        node.shutdown()


@pytest.mark.parametrize("bit", [[], ["--bit", "3"]], ids=["whole value", "one bit"])
@pytest.mark.parametrize("output", ["", "--file {file}", "--exec true", "--file {file} --exec true"])
def test_each_whole_stamp_is_reported_whether_or_not_it_changes_the_output(fake_node, spawn, tmp_path, output, bit):
    options = output.format(file=tmp_path / "value").split()
    spawn(["watch", fake_node.address, "--name", "site", *bit, *options])
    assert fake_node.next_applied() == "1.0"

    for generation, value in enumerate([0b1000, 0b1001, 0b1001], start=2):
        fake_node.hold(generation, value)
        assert fake_node.next_applied() == f"{generation}.{value}"


def test_a_stamp_is_reported_only_after_a_successful_run(fake_node, spawn, tmp_path):
    file = tmp_path / "value"
    statuses = tmp_path / "statuses"
    os.mkfifo(statuses)
    options = ["--name", "site", "--file", file, "--exec", "sh", "-c", WAIT_FOR_STATUS, statuses]
    watch = spawn(["watch", fake_node.address, *options])
    statuses.write_text("0\n")
    assert fake_node.next_applied() == "1.0"

    fake_node.hold(2, 1)
    statuses.write_text("1\n")
    until(lambda: "failed with status 1" in watch.output())

    # The second try begins with generation 2, and the third with generation 4.
    with statuses.open("w") as second_try:
        for generation, value in (3, 2), (4, 3):
            fake_node.hold(generation, value)
            until(lambda: file.read_text() == f"{value}\n")
        assert set(fake_node.heartbeats.queue) <= {"1.0"}
        second_try.write("0\n")
    assert fake_node.next_applied(after="1.0") == "2.1"

    statuses.write_text("0\n")
    assert fake_node.next_applied(after="2.1") == "4.3"


@pytest.mark.parametrize("command", [[], ["--exec", "true"]], ids=["without a command", "with a command"])
def test_a_stamp_that_the_file_lacks_is_not_reported(fake_node, spawn, tmp_path, command):
    # A watch recreates a missing directory, but not the target of a symlink.
    target = tmp_path / "target"
    target.mkdir()
    (tmp_path / "folder").symlink_to(target)
    watch = spawn(["watch", fake_node.address, "--name", "site", "--file", tmp_path / "folder/value", *command])
    assert fake_node.next_applied() == "1.0"

    moved = target.rename(tmp_path / "moved")
    fake_node.hold(2, 1)
    until(lambda: "cannot be written" in watch.output())
    # The watch opens a new stream to say that it fails, and that makes a heartbeat due.
    assert fake_node.next_applied() == "1.0"

    moved.rename(target)
    assert fake_node.next_applied(after="1.0") == "2.1"
