"""A cluster of real processes, one network namespace each, on one bridge.

It runs in namespaces of its own (see `prepare`). The bridge is in that network namespace and so is this
script: its requests travel as if from another machine, and the bridge's ends of the cables count each node's traffic.
"""

import datetime
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../Harness"))

from unum_harness.hosts import namespaces  # noqa: E402

HTTP_PORT = 8080
OBSERVER = "10.99.255.254"
DATAGRAM_HEADERS = 14 + 20 + 8   # Ethernet, IPv4 and UDP, as the cable counts them.


class Failed(Exception):
    """A measurement that gave no figure."""


def address(index):
    return f"10.99.{index // 250}.{index % 250 + 1}"


def prepare():
    """Restarts the script in its own namespaces, and makes the bridge there."""
    namespaces.isolate()
    namespaces.run(f"ip link add bridge up type bridge forward_delay 0; ip address add {OBSERVER}/16 dev bridge")


class Host(namespaces.Host):
    """One host of the network, with its process."""

    def __init__(self, index):
        super().__init__()
        self.index = index
        self.host = f"h{index}"
        self.name = f"n{index}"
        self.process = None
        self.connect("eth0", [f"{address(index)}/16"], bridge="bridge", port=f"c{index}")

    def spawn(self, command, environment, output=subprocess.DEVNULL, log=subprocess.DEVNULL):
        self.process = subprocess.Popen(self.enter + command, stdin=subprocess.DEVNULL, stdout=output, stderr=log, text=True,
                                        env=dict(environment, PATH=os.environ["PATH"]))

    def kill(self):
        if self.process and self.process.poll() is None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()

    def memory_bytes(self, kind):
        """`VmRSS` is all resident memory, and `RssAnon` the process's own: the part that no file backs."""
        with open(f"/proc/{self.process.pid}/status") as status:
            return int(re.search(rf"{kind}:\s+(\d+) kB", status.read()).group(1)) * 1024

    def udp_bytes(self):
        """Ethernet bytes that it sent as datagrams; only our own nodes report them."""
        return 0

    def processor_seconds(self):
        with open(f"/proc/{self.process.pid}/stat") as stat:
            fields = stat.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def plug(self, is_in):
        """Takes the host's cable out, or puts it back."""
        subprocess.run(["ip", "link", "set", f"c{self.index}", "up" if is_in else "down"], check=True)


class Node(Host):
    """A host with Unum, and a connection to query it."""

    # One kept connection per node. A new one for each request would dominate the measurement.

    socket = None

    # Another program than UNUM_BIN, and further settings.
    program = None
    settings = {}

    def start(self, seeds):
        self.log = tempfile.TemporaryFile("w+")
        self.spawn([self.program or os.environ["UNUM_BIN"]],
                   {"ADVERTISE_ADDR": address(self.index), "CLUSTER_ADDR": seeds, "NODE_NAME": self.name,
                    **self.settings},
                   log=self.log)

    def kill(self):
        self.hang_up()
        super().kill()

    def ask(self, path):
        """Sends a request without waiting for the answer."""
        if not self.socket:
            self.socket = socket.create_connection((address(self.index), HTTP_PORT), timeout=5)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(f"GET {path} HTTP/1.1\r\nHost: {self.host}\r\n\r\n".encode())

    def answer(self):
        """Reads one answer: status and body."""
        data = b""
        while b"\r\n\r\n" not in data:
            data += self.receive()
        head, _, body = data.partition(b"\r\n\r\n")
        length = int(re.search(rb"(?i)content-length: *(\d+)", head).group(1))
        while len(body) < length:
            body += self.receive()
        return int(head.split()[1]), body.decode()

    def receive(self):
        data = self.socket.recv(65536)
        if not data:
            raise OSError("closed")
        return data

    def get(self, path):
        # The kept connection may have been closed meanwhile, because it was idle or the process ended: then open a new one.
        for _ in range(2):
            was_kept = self.socket is not None
            try:
                self.ask(path)
                return self.answer()
            except OSError:
                self.hang_up()
                if not was_kept:
                    break
        return 0, ""

    def hang_up(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def statuses(self):
        """Names and statuses, as this node lists them."""
        status, body = self.get("/members?format=json")
        return {m["name"]: m["status"] for m in json.loads(body)["members"]} if status == 200 else {}

    def declares_dead(self, name):
        return self.statuses().get(name) == "dead"

    def deaths(self, name):
        """When it listed this member as dead, by its log."""
        # The node writes at the position that `read` would move.
        log = os.pread(self.log.fileno(), os.fstat(self.log.fileno()).st_size, 0).decode()
        times = re.findall(rf"(?m)^(\S+) \S+ Member: {re.escape(name)} \S+ is dead ", log)
        return [datetime.datetime.fromisoformat(time.replace("Z", "+00:00")).timestamp() for time in times]

    def declared_dead(self, name, since):
        """When it declared this member dead, after `since`. The log line comes a moment after the list changes."""
        until(lambda: self.deaths(name)[-1:] > [since], 60, f"{self.name} logs that {name} is dead")
        return self.deaths(name)[-1]

    def udp_bytes(self):
        return self.udp_sent()[1]

    def udp_sent(self):
        """The datagrams that it has sent, and their Ethernet bytes."""
        _, body = self.get("/metrics")
        size = re.search(r'(?m)^unum_datagram_bytes_total\{direction="sent"\} (\d+)$', body)
        counts = re.findall(r'(?m)^unum_datagrams_total\{[^}]*direction="sent"[^}]*\} (\d+)$', body)
        if not size or not counts:
            raise Failed(f"{self.name} does not tell how many datagrams it sent")
        datagrams = sum(map(int, counts))
        return datagrams, int(size.group(1)) + DATAGRAM_HEADERS * datagrams


class Cluster:
    """Nodes 0 to size - 1. All join the first two, so that either may be killed."""

    def __init__(self, size, first_host=0, kind=Node):
        self.nodes = [kind(first_host + index) for index in range(size)]
        self.seeds = ",".join(address(node.index) for node in self.nodes[:2])

    def start(self):
        for node in self.nodes:
            node.start(self.seeds)
        self.wait_whole()

    def wait_whole(self, limit=60):
        """Until every node lists all nodes as alive and nobody else."""
        expected = {node.name: "alive" for node in self.nodes}
        for node in self.nodes:
            until(lambda: node.statuses() == expected, limit, f"{node.name} lists all {len(expected)} as alive")

    def stop(self):
        for node in self.nodes:
            node.kill()

    def traffic(self):
        """Ethernet bytes and packets that the nodes have sent so far, in all."""
        received = {}
        with open("/proc/net/dev") as devices:
            for line in devices.readlines()[2:]:
                name, _, counts = line.partition(":")
                received[name.strip()] = [int(count) for count in counts.split()[:2]]
        sent = [received[f"c{node.index}"] for node in self.nodes]
        return sum(count[0] for count in sent), sum(count[1] for count in sent)


def until(condition, limit, what):
    """Waits for a condition; returns the seconds that it took."""
    start = time.monotonic()
    while not condition():
        if time.monotonic() - start > limit:
            raise Failed(f"not within {limit} s: {what}")
        time.sleep(0.01)
    return time.monotonic() - start
