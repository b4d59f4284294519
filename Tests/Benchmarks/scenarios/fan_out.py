"""What many watchers cost a server, and its other clients. This thread must run on the server's host."""

import contextlib
import pathlib
import select
import subprocess
import time
from statistics import median

from peers.pubsub import PORT, SPARE, Exchange
from scenarios.measuring import PROGRAM, compile_c, skim
from unum_harness.client import Connection, request
from unum_harness.hosts.loopback import Loopback
from unum_harness.processes import state_of
from unum_harness.waiting import repeating, until

ROUNDS = 7  # A median of seven survives three bad rounds.
IDLE_SECONDS = 3  # One period of Unum's heartbeats.
WRITE_SECONDS = 3  # Several fan-outs to 10,000.
READ_PAUSE = 0.005  # Dozens of reads in one fan-out.
PATIENCE = 60  # Seconds for a round, which takes less than one.
PREFIX = 987654321  # Values begin with these digits, which occur nowhere else in a response.


class Subscribers:
    """The process of subscribers.c, once all have subscribed."""

    def __init__(self, sandbox, port, count, subscribe, polls=False):
        program = compile_c("scenarios/subscribers.c", sandbox.directory)
        command = [program, port, count, *map(bytes.decode, subscribe), PREFIX, "poll" if polls else "stream"]
        self.process, self.round = (
            sandbox.spawn(command, log=sandbox.directory / "subscribers.log", stdout=subprocess.PIPE),
            0,
        )
        self.await_round()

    @property
    def next_value(self):
        return int(f"{PREFIX}{self.round:06}")

    def await_round(self):
        """The time at which the last of them got `next_value`."""
        line = select.select([self.process.stdout], [], [], PATIENCE)[0] and self.process.stdout.readline()
        assert line, f"not all subscribers reached round {self.round}"
        self.round += 1
        return float(line)


def connect():
    """None while the server does not listen."""
    with contextlib.suppress(ConnectionRefusedError):
        return Connection(("127.0.0.1", PORT), timeout=PATIENCE)


def time_exchange(connection, exchange):
    began, response = time.monotonic(), b""
    connection.write(exchange.request)
    while exchange.confirmation not in response:
        piece = connection.input.read1()
        assert piece, f"the connection ended after {response}"
        response += piece
    return time.monotonic() - began


def is_idle(process):
    """Whether it uses less than a tenth of a core for a moment, and not because it waits for one."""
    before = process.cpu_seconds()
    time.sleep(0.02)
    threads = pathlib.Path(f"/proc/{process.pid}/task").iterdir()
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return process.cpu_seconds() - before < 0.002 and all(state_of(thread.name) != "R" for thread in threads)


def load_during(action, process):
    """The share of a core that the process uses, the seconds, and the action's result."""
    began, before = time.monotonic(), process.cpu_seconds()
    result = action()
    seconds = time.monotonic() - began
    return (process.cpu_seconds() - before) / seconds, seconds, result


class FanOut:
    """A server with its subscribers."""

    def __init__(self, sandbox, server, count):
        self.server, self.count = server, count
        time_exchange(until(connect, description="the server listens"), server.read)
        self.empty = server.process.memory_mib("RssAnon")
        self.subscribers = Subscribers(sandbox, PORT, count, server.subscribe, server.polls)
        # The few responses to the writer fit its socket, so nobody reads them.
        self.writer = connect()
        # The first write allocates buffers.
        self.deliver()

    def deliver(self):
        """Seconds from a write until the last has it. It returns later, so that the next requests of long polls count as its cost."""
        began = time.monotonic()
        self.writer.write(self.server.write(self.subscribers.next_value))
        seconds = self.subscribers.await_round() - began
        until(lambda: is_idle(self.server.process), timeout=PATIENCE, description="the server is idle", interval=0)
        return seconds

    def slowest_read(self):
        """The seconds of another client's slowest read during one fan-out."""
        with contextlib.closing(connect()) as reader:
            time_exchange(reader, self.server.read)
            times = []
            with repeating(lambda: times.append(time_exchange(reader, self.server.read)), interval=READ_PAUSE):
                until(lambda: times, interval=READ_PAUSE)
                self.deliver()
        return max(times)

    def measure(self):
        """Reads have rounds of their own, and the idle load is taken off, so that neither counts as the cost of deliveries."""
        process = self.server.process
        reads = [self.slowest_read() for _ in range(ROUNDS)]
        load, seconds, times = load_during(lambda: [self.deliver() for _ in range(ROUNDS)], process)
        idle, _, _ = load_during(lambda: time.sleep(IDLE_SECONDS), process)
        return {
            "processor µs a delivery": (load - idle) * seconds / ROUNDS / self.count * 1e6,
            "ms until the last has it": median(times) * 1000,
            "ms for the slowest read": median(reads) * 1000,
            "own KiB each": (process.memory_mib("RssAnon") - self.empty) * 1024 / self.count,
            "idle % of a core": idle * 100,
        }


def write_rate(node):
    connection, began, done = node.connect(timeout=PATIENCE), time.monotonic(), 0
    while (seconds := time.monotonic() - began) < WRITE_SECONDS:
        response = skim(connection.send(f"POST /set/{done}"))
        assert response[0] == 200, response
        done += 1
    return done / seconds


def agreed_writes(host, count):
    """One client's rate at the proposer of three voters, before and after that node gets the streams."""
    cluster = Loopback(host.sandbox).voters("", program=PROGRAM)
    for name in "abc":
        cluster.start(name, "--watchers", count + SPARE)
    node = cluster[cluster.await_voters().proposer()]
    alone = write_rate(node)
    subscribers = Subscribers(host.sandbox, node.port, count, Exchange(request("GET /watch?state")))
    beside = write_rate(node)
    # The rate counts only if all streams still work.
    assert node.write(subscribers.next_value)
    subscribers.await_round()
    return {"writes/s without streams": alone, "writes/s with streams": beside}
