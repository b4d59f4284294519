"""The situations in which `counters` measures a process's own memory: the part that no file backs.

Each situation is a function that starts its processes on a host, and returns the process to measure.
"""

import ctypes
import tempfile
import time
import uuid
from pathlib import Path
from typing import Any

from scenarios.measuring import extract, read_response
from unum_harness.cluster import is_formed
from unum_harness.commands import run
from unum_harness.hosts.loopback import Loopback
from unum_harness.node import Node
from unum_harness.processes import Process, Sandbox
from unum_harness.waiting import until

WRITE_COUNT = 30_000  # Enough to fill the history many times, and to show a small leak in each write.
DURABLE_WRITE_COUNT = 6000  # Fewer, because each write waits for two syncs in a row.
WATCHER_COUNT = 1000  # Just below a node's default limit.
SETTLE_SECONDS = 12  # A node returns free memory every ten seconds, and reads its certificate every two.

PR_SET_THP_DISABLE = 41


def start_node(host: Loopback, program: str, *options: str, **settings: Any) -> Node:
    node = host.start(*options, program=program, **settings)
    until(node.is_ready, description=f"{node.name} is ready")
    return node


def create_secrets(host: Loopback, program: str) -> Path:
    """Creates a directory with keys, tokens and a certificate."""
    secrets = Path(tempfile.mkdtemp(dir=host.sandbox.directory)) / "secrets"
    run([program, "keygen", secrets])
    subject = "-subj /CN=unum -addext subjectAltName=IP:127.0.0.1"
    run(f"openssl req -x509 -newkey rsa:2048 -nodes {subject} -keyout tls.key -out tls.crt", cwd=secrets)
    return secrets


def start_voter(host: Loopback, program: str, secrets: Path) -> Node:
    options = ["--voters=a", "--initial=0", "--https=127.0.0.1:0", f"--secrets-dir={secrets}"]
    return start_node(host, program, *options, name="a", disk=True)


def start_watched_node(host: Loopback, program: str) -> Node:
    node = start_node(host, program)
    for _ in range(WATCHER_COUNT):
        node.watch()
    return node


def idle_node(host: Loopback, program: str) -> Process:
    return start_node(host, program).process


def write_repeatedly(node: Node, count: int, query: str = "") -> None:
    connection = node.connect()
    for value in range(count):
        connection.send(f"POST /set/{value}{query}")
        response = read_response(connection)
        assert response.status == 200, response


def after_writes(host: Loopback, program: str) -> Process:
    node = start_node(host, program)
    write_repeatedly(node, WRITE_COUNT)
    return node.process


def write_to_three_disks(host: Loopback, program: str) -> list[Node]:
    """Returns the node that took the writes, and then its peers."""
    options = ["--size=3", f"--cluster={uuid.uuid4().hex}"]
    writer = host.start(*options, program=program, disk=True)
    peers = [host.start(*options, f"--join={writer.address}", program=program, disk=True) for _ in range(2)]
    nodes = [writer, *peers]
    until(lambda: is_formed(nodes), description="the three nodes are one cluster")
    write_repeatedly(writer, DURABLE_WRITE_COUNT, "?wait=all")
    return nodes


def durable_writer(host: Loopback, program: str) -> Process:
    writer, *_ = write_to_three_disks(host, program)
    return writer.process


def durable_peer(host: Loopback, program: str) -> Process:
    *_, peer = write_to_three_disks(host, program)
    return peer.process


def with_watchers(host: Loopback, program: str) -> Process:
    return start_watched_node(host, program).process


def after_watchers(host: Loopback, program: str) -> Process:
    node = start_watched_node(host, program)
    node.disconnect()
    return node.process


def voter_with_tls(host: Loopback, program: str) -> Process:
    secrets = create_secrets(host, program)
    return start_voter(host, program, secrets).process


def lock_with_tls(host: Loopback, program: str) -> Process:
    secrets = create_secrets(host, program)
    voter = start_voter(host, program, secrets)
    url = f"https://127.0.0.1:{voter.https_port}"
    command = [program, "lock", f"--secrets-dir={secrets}", url, "--", "sleep", "600"]
    return host.spawn(command, log=voter.directory / "lock.log")


SITUATIONS = {
    "idle-node": idle_node,
    "after-writes": after_writes,
    "durable-writer": durable_writer,
    "durable-peer": durable_peer,
    "with-watchers": with_watchers,
    "after-watchers": after_watchers,
    "voter-with-tls": voter_with_tls,
    "lock-with-tls": lock_with_tls,
}
# The situations that need several processes. After its watchers have left, one node in five keeps up to 2.5 MiB more
# than the others. The smallest process shows a small leak in all of them, and the largest shows a large leak in some.
PROCESS_COUNTS = {"after-watchers": 5}


def disable_huge_pages() -> None:
    """Some systems give each thread's stack a huge page, of 2 MiB. Child processes inherit this setting."""
    disable = ctypes.c_ulong(1)
    unused = ctypes.c_ulong(0)
    ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, disable, unused, unused, unused)


def own_memory_kib(process: Process) -> int:
    """Counts the pages. `Process.memory_mib` reads a running total, which may lag by more than a limit's headroom."""
    assert not process.has_exited(), process.output()
    mappings = Path(f"/proc/{process.pid}/smaps_rollup").read_text()
    return int(extract(r"^Anonymous:\s+(\d+) kB", mappings))


def measure(program: str, names: list[str]) -> dict[str, list[int]]:
    """The own memory of each process, in KiB, by the name of its situation."""
    disable_huge_pages()
    with tempfile.TemporaryDirectory() as directory, Sandbox(directory) as sandbox:
        processes = {}
        for name in names:
            start_situation = SITUATIONS[name]
            process_count = PROCESS_COUNTS.get(name, 1)
            processes[name] = [start_situation(Loopback(sandbox), program) for _ in range(process_count)]
        time.sleep(SETTLE_SECONDS)

        sizes = {}
        for name in names:
            sizes[name] = [own_memory_kib(process) for process in processes[name]]
        return sizes
