"""Breaks a real cluster under the eyes of a real Prometheus. Each alert of deploy/monitoring must fire for its own fault
and end with it, and every query of the dashboard must have an answer.

    python3 -B Tests/Deploy/monitored.py PROGRAM PROMETHEUS

The nodes are processes in network namespaces, as in `deploy/chaos --engine netns`. Prometheus has the project's own
files; only the targets differ, and every time is a twentieth of what they say (`prometheus.py`).

One alert is left to promtool's tests (deploy/monitoring/alerts_test.yaml), because only a bug in the program can raise
it: UnumReplayDiffers.
"""

import contextlib
import os
import pathlib
import resource
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "deploy" / "chaos.d"))

import client  # noqa: E402
from engine import UDP_PORT  # noqa: E402
from netns_engine import NetnsEngine, enter  # noqa: E402
from prometheus import UNREADABLE, Prometheus, unanswered  # noqa: E402

LEFT_OUT = {"UnumReplayDiffers"}
# The slowest alert waits for 15 s, and then looks 15 s back. The rest is for a busy machine.
TIMEOUT = 60
# A clock that is more than two days ahead is reported, and this one stays that far ahead for only 15 s.
AHEAD = 2 * 86_400 + 15
# How many connections a node has room for.
CONNECTIONS = 1024


class Cluster(NetnsEngine):
    """Five nodes with disks, whose settings can be wrong."""

    def __init__(self, program, directory):
        super().__init__(5, program, directory, keeps=True)
        self.wrong = {}

    def environment(self, node):
        return super().environment(node) | self.wrong.get(node, {})

    def restart(self, node, ahead=0, **wrong):
        """Starts a node again, whether it still runs or not, with settings that may be wrong."""
        self.kill(node)
        self.skews[node], self.wrong[node] = ahead, wrong
        self.start(node)

    def write(self, node, value):
        with contextlib.suppress(client.Unanswered):
            client.write(self.client_address(node), value)


class Watch:
    """Waits for alerts, and fails if one fires that no fault so far explains."""

    def __init__(self, prometheus):
        self.prometheus, self.begun = prometheus, time.monotonic()
        # Suspicions are as many as ever, and come in a twentieth of the time, so any fault may raise the alert for them.
        self.seen, self.expected = set(), {"UnumSuspicions"}

    def until(self, what, missing):
        """Waits until nothing is missing."""
        deadline = time.monotonic() + TIMEOUT
        while rest := missing():
            if time.monotonic() > deadline:
                sys.exit(f"never happened: {what}; left: {rest}; firing: {self.prometheus.firing()}")
            time.sleep(0.1)

    def look(self):
        """The names of the alerts that fire now."""
        firing = self.prometheus.firing()
        for name in sorted(firing.keys() - self.seen):
            print(f"{time.monotonic() - self.begun:5.1f} s  {name}: {firing[name]}", flush=True)
            if name not in self.expected:
                sys.exit(f"{name} fires, and nothing that it is for has happened")
            if UNREADABLE.search(firing[name]):
                sys.exit(f"nobody wants to read this: {firing[name]}")
        self.seen |= firing.keys()
        return firing.keys()

    def expect(self, fault, *names):
        """Waits until each of these has fired since."""
        print(f"{time.monotonic() - self.begun:5.1f} s  {fault}", flush=True)
        self.expected |= set(names)
        missing = set(names)

        def quiet():
            missing.difference_update(self.look())
            return missing

        self.until(f"alerts for this: {fault}", quiet)


@contextlib.contextmanager
def again_and_again(interval, action):
    """Does something in the background for as long as the context lasts."""
    ends = threading.Event()

    def work():
        while not ends.wait(interval):
            action()

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()


@contextlib.contextmanager
def sick_disk(cluster, node, how):
    """Lets the node's syncs fail or take long."""
    process = str(cluster.processes[node].pid)
    tracer = subprocess.Popen(
        ["strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", f"inject=fdatasync:{how}",
         "-p", process])
    try:
        yield
    finally:
        # It lets go of the node when it is asked to end, not when it is killed.
        tracer.terminate()
        tracer.wait()


@contextlib.contextmanager
def many_connections(cluster, node):
    """Holds nineteen of twenty connections that the node may have."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 4 * CONNECTIONS), most))
    with contextlib.ExitStack() as stack:
        for _ in range(CONNECTIONS * 19 // 20):
            stack.enter_context(socket.create_connection(cluster.client_address(node), client.TIMEOUT))
        yield


@contextlib.contextmanager
def unheard_at_times(cluster, node):
    """Nobody hears the node for six of eight seconds, and it has a write that the others lack.

    After four seconds or more it declares them dead. Until then it sees that their copies are behind.
    """
    def turns():
        while True:
            cluster.mute(node)
            cluster.write(node, 3)
            yield from range(3)
            cluster.mend([node])
            yield

    with again_and_again(2, turns().__next__):
        yield
    cluster.mend([node])


def one_after_the_other(cluster, watch):
    cluster.kill(4)
    cluster.split([0, 1])
    watch.expect("n5 is killed, and the others are split into two halves", "UnumDown", "UnumMembersDiffer")
    cluster.write(0, 1)
    cluster.write(2, 2)
    cluster.mend([0, 1])
    watch.expect("the halves meet again, and each had a write", "UnumWritesOverwritten")
    cluster.restart(4, ADVERTISE_ADDR="10.77.0.99")
    watch.expect("n5 has a wrong address", "UnumAddressRefused", "UnumNotReady")
    cluster.restart(4, ahead=AHEAD)
    watch.expect("the clock of n5 is wrong", "UnumClocksDiffer")


@contextlib.contextmanager
def all_at_once(cluster, watch):
    """The alerts that wait longest wait together."""
    strangers, first = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), cluster.client_address(0)[0]
    with (strangers,
          again_and_again(0.1, lambda: strangers.sendto(b"hello", (first, UDP_PORT))),
          many_connections(cluster, 1),
          sick_disk(cluster, 2, "delay_enter=100000"),
          sick_disk(cluster, 3, "error=EIO"),
          again_and_again(1, lambda: cluster.write(3, 4)),
          unheard_at_times(cluster, 4)):
        watch.expect(
            "n1 gets odd datagrams, n2 many connections; the disk of n3 is slow, that of n4 fails; n5 is unheard at times",
            "UnumDatagramsRefused", "UnumConnectionsNearLimit", "UnumDiskSlow", "UnumDiskFailed", "UnumNotReady",
            "UnumSuspicions", "UnumCopiesBehind")
        yield


def check(cluster, prometheus):
    watch = Watch(prometheus)
    watch.until("Prometheus sees five nodes that are ready", lambda: 5 - len(prometheus.query("unum_ready == 1")))
    one_after_the_other(cluster, watch)
    with all_at_once(cluster, watch):
        watch.until("every query of the dashboard has an answer", lambda: unanswered(prometheus))
        print(f"{time.monotonic() - watch.begun:5.1f} s  every query of the dashboard has an answer", flush=True)
    # A disk that failed is used again only after a restart.
    cluster.restart(3)
    watch.until("all alerts end", watch.look)
    print(f"{time.monotonic() - watch.begun:5.1f} s  all is well again, and no alert fires")
    if never := prometheus.alerts() - watch.seen - LEFT_OUT:
        sys.exit(f"no fault here is for {', '.join(sorted(never))}")


def main():
    enter(["-B", os.path.abspath(__file__), *map(os.path.abspath, sys.argv[1:])])
    program, server = sys.argv[1:]
    directory = tempfile.mkdtemp(prefix="unum-monitored-")
    cluster = Cluster(program, directory)
    try:
        cluster.up()
        targets = [f"{host}:{port}" for host, port in map(cluster.client_address, range(cluster.count))]
        check(cluster, Prometheus(server, directory, targets))
        shutil.rmtree(directory, ignore_errors=True)
    except BaseException:
        print(f"logs are in {directory}", file=sys.stderr)
        raise
    finally:
        cluster.down()


if __name__ == "__main__":
    main()
