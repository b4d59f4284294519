"""The client threads of a run without voters: readers, writers and watchers. They pass all responses to the judge."""

import contextlib
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from unum_harness.chaos import queries
from unum_harness.chaos.judge import Health, Judge, Observation
from unum_harness.chaos.nodes import INITIAL_STAMP, node_name
from unum_harness.chaos.queries import Address, Endpoints, QueryError
from unum_harness.stamp import Stamp

# Each node is read often enough to see each state, and rarely enough to leave the machine to the nodes.
READ_INTERVAL = 0.33
# Several writers, so that writes collide.
WRITER_COUNT = 3
MEAN_WRITE_INTERVAL = 0.25
# A stopping node gets writes much more often, so that it takes one just before it closes its port.
LAST_WRITES_INTERVAL = 0.02
WATCHER_COUNT = 10
# How long a watcher stays with a node before it hops to another, and how long it pauses in between.
MEAN_WATCH_SECONDS = 0.5
HOP_SECONDS = 0.1

# Takes a node and a value. Returns a stamp if the call counts as a confirmed write.
WriteFunction = Callable[[int, int], Stamp | None]


class Writer:
    def __init__(self, number: int, write: WriteFunction) -> None:
        self.number = number
        self.write = write
        self.confirmed_count = 0
        # Held during each write.
        self.lock = threading.Lock()


@dataclass
class Watcher:
    number: int
    last_stamp: Stamp = INITIAL_STAMP
    event_count: int = 0
    hop_count: int = 0


class Observer:
    def __init__(self, cluster: Endpoints, judge: Judge, seed: int | str, pace: float = 1.0) -> None:
        """All intervals are divided by `pace`, so that clusters that share a machine can be queried less often."""
        self.cluster = cluster
        self.judge = judge
        self.truth = judge.truth
        self.report = judge.report
        self.seed = seed
        self.pace = pace
        self.writers = [Writer(number, self.write) for number in range(WRITER_COUNT)]
        self.watchers = [Watcher(number) for number in range(WATCHER_COUNT)]
        self._reading_threads: list[threading.Thread] = []
        self._writing_threads: list[threading.Thread] = []
        self._reading_stopped = threading.Event()
        self._writing_stopped = threading.Event()
        self._are_writers_paused = False
        self._last_writes_rng = Random(f"{seed} last writes")

    def start_reading(self) -> None:
        for node in range(self.cluster.node_count):
            thread = self.report.start_thread(f"the thread that reads {node_name(node)}", self._run_reader, node)
            self._reading_threads.append(thread)
        for watcher in self.watchers:
            thread = self.report.start_thread(f"the thread of watcher {watcher.number}", self._run_watcher, watcher)
            self._reading_threads.append(thread)

    def start_writing(self) -> None:
        for writer in self.writers:
            thread = self.report.start_thread(f"the thread of writer {writer.number}", self._run_writer, writer)
            self._writing_threads.append(thread)

    def stop_writing(self) -> None:
        self._writing_stopped.set()
        for thread in self._writing_threads:
            thread.join()

    def stop(self) -> None:
        self.stop_writing()
        self._reading_stopped.set()
        for thread in self._reading_threads:
            thread.join()

    def _random_interval(self, rng: Random, mean: float) -> float:
        return rng.uniform(0, 2 * mean) / self.pace

    # Readers.

    def _run_reader(self, node: int) -> None:
        address = self.cluster.client_address(node)
        while not self._reading_stopped.wait(READ_INTERVAL / self.pace):
            request = self.judge.begin_request(node, time.monotonic())
            if request.state.is_up:
                observation = poll(address)
                self.judge.observe(request, observation, time.monotonic())

    # Watchers.

    def watchers_have_reached(self, stamp: Stamp) -> bool:
        return all(watcher.last_stamp >= stamp for watcher in self.watchers)

    def _run_watcher(self, watcher: Watcher) -> None:
        """Watches one random node after the other, and resumes each stream from its last stamp."""
        rng = Random(f"{self.seed} watcher {watcher.number}")
        node = watcher.number % self.cluster.node_count
        while not self._reading_stopped.wait(HOP_SECONDS / self.pace):
            hop_at = time.monotonic() + self._random_interval(rng, MEAN_WATCH_SECONDS)
            with contextlib.suppress(QueryError):
                self._watch_node(watcher, node, hop_at)
            other_nodes = [other for other, state in enumerate(self.truth.states()) if state.is_up and other != node]
            node = rng.choice(other_nodes or [node])

    def _watch_node(self, watcher: Watcher, node: int, hop_at: float) -> None:
        def should_continue() -> bool:
            if self._reading_stopped.is_set():
                return False
            # After the last write, a hop would hide a node that never sends the last value.
            return self._writing_stopped.is_set() or time.monotonic() < hop_at

        for stamp in queries.watch(self.cluster.client_address(node), watcher.last_stamp, should_continue):
            self.judge.check_event(node, watcher.number, watcher.last_stamp, stamp)
            watcher.last_stamp = stamp
            watcher.event_count += 1
        # Only hops during the writes count towards a run's coverage.
        if not self._writing_stopped.is_set():
            watcher.hop_count += 1

    # Writers.

    def add_writer(self, write: WriteFunction) -> None:
        """Adds a writer that starts, pauses and stops with the others."""
        self.writers.append(Writer(len(self.writers), write))

    def pause_writers(self) -> None:
        self._are_writers_paused = True
        # Wait for the writes in progress.
        for writer in self.writers:
            with writer.lock:
                pass

    def resume_writers(self) -> None:
        self._are_writers_paused = False

    def _run_writer(self, writer: Writer) -> None:
        rng = Random(f"{self.seed} writer {writer.number}")
        while not self._writing_stopped.wait(self._random_interval(rng, MEAN_WRITE_INTERVAL)):
            node = rng.randrange(self.cluster.node_count)
            value = _random_int64(rng)
            with writer.lock:
                if self._are_writers_paused or not self.truth.state(node).is_up:
                    continue
                stamp = writer.write(node, value)
                if stamp:
                    writer.confirmed_count += 1

    def write(self, node: int, value: int) -> Stamp | None:
        """Returns the stamp that the node confirms; None if the write fails."""
        request = self.judge.begin_request(node, time.monotonic())
        self.judge.written.record_attempt(value)
        try:
            stamp = queries.write(self.cluster.client_address(node), value)
        except QueryError as error:
            self.judge.check_failed_write(request, error)
            return None
        self.judge.check_confirmed_write(request, value, stamp, time.monotonic())
        return stamp

    def write_while_stopping(self, node: int, stop: Callable[[int], None]) -> Stamp | None:
        """Writes to a node before and during `stop(node)`. Returns the greatest stamp that the node confirmed."""
        first_stamp = self.write_until_confirmed(node)
        if first_stamp is None:
            stop(node)
            return None
        stamps = [first_stamp]
        stopped = threading.Event()

        def write_until_failure() -> None:
            while not stopped.wait(LAST_WRITES_INTERVAL / self.pace):
                stamp = self.write(node, _random_int64(self._last_writes_rng))
                if stamp is None:
                    return
                stamps.append(stamp)

        description = f"the thread that writes to {node_name(node)} while it leaves"
        thread = self.report.start_thread(description, write_until_failure)
        try:
            stop(node)
        finally:
            stopped.set()
            thread.join()
        return max(stamps)

    def write_until_confirmed(self, node: int) -> Stamp | None:
        """Retries, because a process that has just started may not listen yet, nor handle a request to stop."""
        deadline = time.monotonic() + queries.WRITE_TIMEOUT
        stamp = None
        while stamp is None and time.monotonic() < deadline:
            stamp = self.write(node, _random_int64(self._last_writes_rng))
            time.sleep(LAST_WRITES_INTERVAL / self.pace)
        return stamp


def poll(address: Address) -> Observation:
    observation = Observation()
    try:
        observation.stamp = queries.stamp(address)
    except QueryError as error:
        observation.stamp_error = error
    try:
        members = queries.members(address)
        livez = queries.ask(address, "GET /livez")
        readyz = queries.ask(address, "GET /readyz")
        observation.health = Health(members, livez.status, readyz.status, readyz.text.strip())
    except QueryError as error:
        observation.health_error = error
    return observation


def _random_int64(rng: Random) -> int:
    return rng.randrange(-(2**63), 2**63)
