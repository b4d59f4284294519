"""What many watchers cost a server and its other clients. The calling thread must run on the server's host."""

import contextlib
import os
import select
import subprocess
import time
from statistics import median

from peers.pubsub import PORT, SPARE_CONNECTIONS, Exchange, Server
from scenarios.measuring import OWN_MEMORY, PROGRAM, compile_c, read_response
from unum_harness.client import Connection, request
from unum_harness.hosts.loopback import Loopback
from unum_harness.node import Node
from unum_harness.processes import Process, Sandbox, state_of
from unum_harness.waiting import repeating, until

ROUNDS = 7  # A median of seven survives three bad rounds.
IDLE_SECONDS = 3  # One period of Unum's heartbeats.
WRITE_SECONDS = 3  # Long enough for several fan-outs to 10,000 watchers.
READ_INTERVAL = 0.005  # Short enough for dozens of reads in one fan-out.
TIMEOUT = 60  # A round takes less than a second.
VALUE_PREFIX = 987654321  # Values begin with these digits, which occur nowhere else in a response.
RUNNABLE_STATE = "R"


class Subscribers:
    """The process of subscribers.c. The initialiser waits until all have subscribed."""

    def __init__(self, sandbox: Sandbox, port: int, count: int, subscribe: Exchange, polls: bool = False) -> None:
        program = compile_c("scenarios/subscribers.c", sandbox.directory)
        mode = "poll" if polls else "stream"
        self.process = sandbox.spawn(
            [program, port, count, subscribe.request.decode(), subscribe.confirmation.decode(), VALUE_PREFIX, mode],
            log=sandbox.directory / "subscribers.log",
            stdout=subprocess.PIPE,
        )
        self.round = 0
        self.await_round()

    @property
    def next_value(self) -> int:
        """The value that the subscribers wait for: the prefix, followed by the round in six digits."""
        return int(f"{VALUE_PREFIX}{self.round:06}")

    def await_round(self) -> float:
        """Returns the time at which the last subscriber received `next_value`."""
        assert self.process.stdout
        readable, _, _ = select.select([self.process.stdout], [], [], TIMEOUT)
        assert readable, f"not all subscribers reached round {self.round}"
        line = self.process.stdout.readline()
        assert line, f"the subscribers exited in round {self.round}"
        self.round += 1
        return float(line)


def connect() -> Connection:
    return Connection(("127.0.0.1", PORT), timeout=TIMEOUT)


def try_connect() -> Connection | None:
    try:
        return connect()
    except ConnectionRefusedError:
        return None


def time_exchange(connection: Connection, exchange: Exchange) -> float:
    """Sends the request, and returns the seconds until its confirmation."""
    start = time.monotonic()
    connection.write(exchange.request)
    response = b""
    while exchange.confirmation not in response:
        piece = connection.input.read1()
        assert piece, f"the connection ended after {response!r}"
        response += piece
    return time.monotonic() - start


def is_idle(process: Process) -> bool:
    """Whether the process uses less than a tenth of a core for a moment, and no thread is waiting for a core."""
    sample_seconds = 0.02
    meter = CpuMeter(process)
    time.sleep(sample_seconds)
    if meter.cpu_seconds() >= sample_seconds / 10:
        return False
    try:
        thread_ids = os.listdir(f"/proc/{process.pid}/task")
        return all(state_of(thread_id) != RUNNABLE_STATE for thread_id in thread_ids)
    except (FileNotFoundError, ProcessLookupError):  # A thread has just exited.
        return False


class CpuMeter:
    """Measures a process's CPU time and the elapsed time, from the meter's creation."""

    def __init__(self, process: Process) -> None:
        self.process = process
        self.started_at = time.monotonic()
        self.cpu_at_start = process.cpu_seconds()

    def elapsed_seconds(self) -> float:
        return time.monotonic() - self.started_at

    def cpu_seconds(self) -> float:
        return self.process.cpu_seconds() - self.cpu_at_start


class FanOut:
    """A server with `count` subscribers."""

    def __init__(self, sandbox: Sandbox, server: Server, count: int) -> None:
        self.server = server
        self.count = count
        first_connection = until(try_connect, description="the server listens")
        time_exchange(first_connection, server.read)
        first_connection.close()
        self.baseline_mib = server.process.memory_mib(OWN_MEMORY)

        self.subscribers = Subscribers(sandbox, PORT, count, server.subscribe, server.polls)
        # The writer's few responses fit into its socket buffer, so they need not be read.
        self.writer = connect()
        # Warm up, because the first write allocates buffers.
        self.deliver()

    def deliver(self) -> float:
        """Writes a value, and returns the seconds until the last subscriber has it."""
        start = time.monotonic()
        self.writer.write(self.server.encode_write(self.subscribers.next_value))
        delivered_at = self.subscribers.await_round()
        # Long polls now send their next requests, which belong to the CPU cost of this write.
        until(lambda: is_idle(self.server.process), TIMEOUT, description="the server is idle", interval=0)
        return delivered_at - start

    def slowest_read(self) -> float:
        """The seconds of another client's slowest read during one fan-out."""
        reader = connect()
        times: list[float] = []

        def read() -> None:
            seconds = time_exchange(reader, self.server.read)
            times.append(seconds)

        with contextlib.closing(reader):
            time_exchange(reader, self.server.read)  # A warm-up, which is not counted.
            with repeating(read, interval=READ_INTERVAL):
                until(lambda: len(times) > 0, interval=READ_INTERVAL)
                self.deliver()
        return max(times)

    def idle_load(self) -> float:
        """The share of a core that the server uses without writes."""
        meter = CpuMeter(self.server.process)
        time.sleep(IDLE_SECONDS)
        return meter.cpu_seconds() / meter.elapsed_seconds()

    def measure(self) -> dict[str, float]:
        # Reads have separate rounds, so that they do not count towards the cost of deliveries.
        read_times = [self.slowest_read() for _ in range(ROUNDS)]

        meter = CpuMeter(self.server.process)
        delivery_times = [self.deliver() for _ in range(ROUNDS)]
        elapsed_seconds = meter.elapsed_seconds()
        cpu_seconds = meter.cpu_seconds()

        idle_load = self.idle_load()
        cpu_above_idle = cpu_seconds - idle_load * elapsed_seconds
        delivery_count = ROUNDS * self.count
        added_mib = self.server.process.memory_mib(OWN_MEMORY) - self.baseline_mib
        return {
            "processor µs a delivery": cpu_above_idle / delivery_count * 1e6,
            "ms until the last has it": median(delivery_times) * 1000,
            "ms for the slowest read": median(read_times) * 1000,
            "own KiB each": added_mib * 1024 / self.count,
            "idle % of a core": idle_load * 100,
        }


def write_rate(node: Node) -> float:
    connection = node.connect(timeout=TIMEOUT)
    start = time.monotonic()
    write_count = 0
    while time.monotonic() - start < WRITE_SECONDS:
        connection.send(f"POST /set/{write_count}")
        response = read_response(connection)
        assert response.status == 200, response
        write_count += 1
    return write_count / (time.monotonic() - start)


def voter_write_rates(sandbox: Sandbox, count: int) -> dict[str, float]:
    """One client's write rate at the proposer of three voters, before and after that node gets `count` streams."""
    cluster = Loopback(sandbox).voters(names=[], program=PROGRAM)
    for name in ("a", "b", "c"):
        cluster.start(name, "--watchers", count + SPARE_CONNECTIONS)
    cluster.await_voters()
    proposer_name = cluster.proposer()
    assert proposer_name
    proposer = cluster[proposer_name]

    without_streams = write_rate(proposer)
    subscribers = Subscribers(sandbox, proposer.port, count, Exchange(request("GET /watch?state")))
    with_streams = write_rate(proposer)

    # The rate counts only if all streams still work.
    stamp = proposer.write(subscribers.next_value)
    assert stamp, "the last write failed"
    subscribers.await_round()
    return {"writes/s without streams": without_streams, "writes/s with streams": with_streams}
