"""Upgrades a cluster of real nodes to a later version of the wire format and back, one node at a time, under writes.

    python3 -B Tests/Deploy/upgrade.py PROGRAM LATER

LATER is a build that speaks a made-up version 3 (version_3.patch). Old and new nodes must be one cluster all the time: every
write is kept, no node's value goes back, and no node refuses a datagram. The nodes are processes in network namespaces, as in
`deploy/chaos --engine netns`.
"""

import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "deploy" / "chaos.d"))

import client  # noqa: E402
from netns_engine import NetnsEngine, enter  # noqa: E402

NODES = 5
# A node is ready after three seconds at most; the rest is for a busy machine.
TIMEOUT = 60
# Why a node drops a datagram that it does not understand, as its metrics name it.
REASONS = ["malformed", "version", "unsupported", "corrupted", "cluster"]
# Where a datagram says the highest version that its sender understands.
HIGHEST_VERSION = 10


class Cluster(NetnsEngine):
    """Nodes that need not all run the same program."""

    def __init__(self, program, directory):
        super().__init__(NODES, program, directory)
        self.programs = [self.binary] * NODES

    def start(self, node):
        self.binary = self.programs[node]
        super().start(node)


class Traffic:
    """A client that writes 1, 2, 3, … to nodes at random, and watches all of them."""

    def __init__(self, cluster):
        self.cluster, self.written, self.last = cluster, 0, (0, 42)
        # All ready nodes have held this stamp, so none may hold an older one from now on.
        self.floor = (0, 42)

    def until(self, what, holds):
        """Writes and watches until the condition holds."""
        deadline = time.monotonic() + TIMEOUT
        while not holds():
            if time.monotonic() > deadline:
                sys.exit(f"never happened: {what}")
            self.write()
            self.look()

    def write(self):
        try:
            stamp = client.write(self.cluster.client_address(random.randrange(NODES)), self.written + 1)
        except client.Unanswered:
            return
        self.written += 1
        if stamp <= self.last:
            sys.exit(f"{stamp} was written after {self.last}, and is not newer")
        self.last = stamp
        # Two writes at two nodes at once would lose one of them, so each waits until all have the one before.
        self.settle()

    def settle(self):
        deadline = time.monotonic() + TIMEOUT
        while any(stamp < self.last for stamp in self.stamps().values()):
            if time.monotonic() > deadline:
                sys.exit(f"the nodes never all held {self.last}, but {self.stamps()}")

    def look(self):
        stamps = self.stamps()
        for node, stamp in stamps.items():
            if stamp < self.floor:
                sys.exit(f"n{node + 1} went back to {stamp}; all held {self.floor}")
        self.floor = max(self.floor, min(stamps.values(), default=self.floor))

    def stamps(self):
        """What each ready node holds."""
        return {node: stamp for node in range(NODES) if (stamp := self.stamp(node))}

    def stamp(self, node):
        try:
            address = self.cluster.client_address(node)
            return client.stamp(address) if client.ask(address, "/readyz")[0] == 200 else None
        except client.Unanswered:
            return None


def highest_version(program):
    """The highest version that the program announces when it contacts a seed, played by this script."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as seed:
        seed.bind(("127.0.0.1", 0))
        seed.settimeout(TIMEOUT)
        variables = {"CLUSTER_ADDR": f"127.0.0.1:{seed.getsockname()[1]}", "BIND_ADDR": "127.0.0.1:0", "HTTP_ADDR": "127.0.0.1:0"}
        node = subprocess.Popen([program], env=variables, stderr=subprocess.DEVNULL)
        try:
            return seed.recv(2048)[HIGHEST_VERSION]
        finally:
            node.kill()
            node.wait()


def lists_all(cluster, node):
    """Whether this node is ready and sees that all are alive."""
    address = cluster.client_address(node)
    try:
        alive = [member for member in client.members(address) if member["status"] == "alive"]
        return client.ask(address, "/readyz")[0] == 200 and len(alive) == NODES
    except client.Unanswered:
        return False


def replace(cluster, traffic, node, program):
    """Stops a node as an operator does, and starts it again with this program."""
    cluster.processes[node].send_signal(signal.SIGTERM)
    traffic.until(f"n{node + 1} stops", lambda: cluster.ended(node) is not None)
    if cluster.ended(node) != 0:
        sys.exit(f"n{node + 1} ended with status {cluster.ended(node)}")
    cluster.programs[node] = program
    cluster.start(node)
    traffic.until(f"all list n{node + 1}", lambda: all(lists_all(cluster, other) for other in range(NODES)))


def understood(cluster):
    """No node has refused a datagram."""
    for node in range(NODES):
        _, _, metrics = client.ask(cluster.client_address(node), "/metrics")
        for reason in REASONS:
            if f'unum_refused_total{{reason="{reason}"}} 0\n' not in metrics:
                sys.exit(f"n{node + 1} refused datagrams as {reason}")


def main():
    enter([os.path.abspath(__file__), *sys.argv[1:]])
    program, later = (os.path.abspath(path) for path in sys.argv[1:])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    versions = highest_version(program), highest_version(later)
    if versions != (2, 3):
        sys.exit(f"the programs speak versions {versions}, not 2 and 3")
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(program, directory)
        try:
            cluster.up()
            traffic = Traffic(cluster)
            traffic.until("all list all", lambda: all(lists_all(cluster, node) for node in range(NODES)))
            for direction, to in (("upgraded", later), ("taken back", program)):
                before = traffic.written
                for node in range(NODES):
                    replace(cluster, traffic, node, to)
                    understood(cluster)
                writes = traffic.written - before
                print(f"{NODES} nodes were {direction} one by one under {writes} writes: none was lost", flush=True)
        finally:
            cluster.down()


if __name__ == "__main__":
    main()
