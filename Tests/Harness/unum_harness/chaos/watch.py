"""The threads that ask the nodes, and hand what they hear to the judge: a reader for each node, writers, and watchers."""

import random
import threading
import time

from unum_harness.chaos import queries
from unum_harness.chaos.judge import FIRST, Observation
from unum_harness.chaos.truth import UP

# Three checks a second per node: often enough to see each state, and rare enough to leave the machine to the nodes.
READ_INTERVAL = 0.33
# The number of threads that write (several, so that writes collide), and the interval between the writes of each.
WRITERS, WRITE_INTERVAL = 3, 0.25
# A node that is asked to stop gets writes much more often, so that it takes one just before it closes its port.
LAST_WRITES_INTERVAL = 0.02
# How many clients watch the value, how long each stays with a node on average, and how soon it asks the next one.
WATCHERS, STAY, HOP = 10, 0.5, 0.1


class Watch:
    def __init__(self, engine, truth, judge, report, seed, pace=1.0):
        """`pace` divides the intervals: tests with small bounds ask more often."""
        self.engine, self.truth, self.judge, self.seed, self.pace = engine, truth, judge, seed, pace
        self.report = report
        self.reading_ends, self.writing_ends = threading.Event(), threading.Event()
        # Whether the writers are paused; each holds its lock while it writes.
        self.are_writers_paused, self.turns = False, [threading.Lock() for _ in range(WRITERS)]
        # How many writes each writer got confirmed.
        self.confirmed = [0] * WRITERS
        # For each watcher the stamp that it got last, how many it got, and how often it hopped until the writers ended.
        self.seen, self.events, self.hops = [FIRST] * WATCHERS, [0] * WATCHERS, [0] * WATCHERS
        self.last_values = random.Random(f"{seed} last writes")
        self.readers = [report.thread(f"that reads n{node + 1}", self._read, node) for node in range(engine.count)]
        self.writers = [
            report.thread(f"of writer {number}", self._write, number, self.write) for number in range(WRITERS)
        ]
        self.watchers = [report.thread(f"of watcher {number}", self._follow, number) for number in range(WATCHERS)]

    def add_writer(self, write):
        """One more writer, which calls `write(node, value)`. It starts, pauses and stops with the others."""
        number = len(self.writers)
        self.turns.append(threading.Lock())
        self.confirmed.append(0)
        self.writers.append(self.report.thread(f"of writer {number}", self._write, number, write))

    def start_reading(self):
        for thread in self.readers + self.watchers:
            thread.start()

    def start_writing(self):
        for thread in self.writers:
            thread.start()

    def stop_writing(self):
        self._stop(self.writing_ends, self.writers)

    def stop(self):
        self.stop_writing()
        self._stop(self.reading_ends, self.readers + self.watchers)

    def _stop(self, event, threads):
        event.set()
        for thread in threads:
            if thread.is_alive():
                thread.join()

    def _read(self, node):
        address = self.engine.client_address(node)
        while not self.reading_ends.wait(READ_INTERVAL / self.pace):
            states = self.truth.view()
            if states[node].name != UP:
                continue
            required = self.truth.required(node, time.monotonic())
            try:
                stamp = queries.stamp(address)
            except queries.NoResponse as error:
                stamp = error
            try:
                members = queries.members(address)
                live = queries.ask(address, "GET /livez").status
                ready, why = queries.ask(address, "GET /readyz").brief
                observation = Observation(node, states, required, stamp, members, live, ready, why)
            except queries.NoResponse as error:
                observation = Observation(node, states, required, stamp, failure=error)
            self.judge.observe(observation, time.monotonic())

    def _follow(self, number):
        """Watches one random live node after the other, and tells each what it got last.

        Once nobody writes any more, it stays until the stream ends: another node would hide that this one never sends the
        last value.
        """
        rng, node = random.Random(f"{self.seed} watcher {number}"), number % self.engine.count
        while not self.reading_ends.wait(HOP / self.pace):
            leaves = time.monotonic() + rng.uniform(0, 2 * STAY) / self.pace
            stays = lambda: not self.reading_ends.is_set() and (self.writing_ends.is_set() or time.monotonic() < leaves)
            try:
                for stamp in queries.watch(self.engine.client_address(node), self.seen[number], stays):
                    self.judge.sent(node, number, self.seen[number], stamp)
                    self.seen[number] = stamp
                    self.events[number] += 1
                self.hops[number] += not self.writing_ends.is_set()
            except queries.NoResponse:
                pass
            living = [other for other, state in enumerate(self.truth.view()) if state.name == UP]
            node = rng.choice([other for other in living if other != node] or living or [node])

    def _write(self, number, write):
        """Writes values to random live nodes until told to stop."""
        rng = random.Random(f"{self.seed} writer {number}")
        while not self.writing_ends.wait(rng.uniform(0, 2 * WRITE_INTERVAL) / self.pace):
            node, value = rng.randrange(self.engine.count), _value(rng)
            with self.turns[number]:
                if not self.are_writers_paused and self.truth.view()[node].name == UP and write(node, value):
                    self.confirmed[number] += 1

    def pause_writers(self):
        """Pauses the writers until further notice, and returns when none is in the middle of a write."""
        self.are_writers_paused = True
        for turn in self.turns:
            with turn:
                pass

    def resume_writers(self):
        self.are_writers_paused = False

    def write(self, node, value):
        """Writes a value to a node and returns the stamp that it was given; None if it was not taken."""
        before, asked = self.truth.view()[node], time.monotonic()
        required = self.truth.required(node, asked)
        self.judge.written.attempt(value)
        try:
            result = queries.write(self.engine.client_address(node), value)
        except queries.NoResponse as error:
            result = error
        self.judge.wrote(node, before, required, value, result, asked, time.monotonic())
        return None if isinstance(result, queries.NoResponse) else result

    def write_during(self, act, node):
        """Writes to a node before and while something is done to it; returns the last stamp that the node confirmed.

        A process that has only just started may not listen yet. Then it could not be asked to do anything either.
        """
        confirmed, is_done = [], threading.Event()
        deadline = time.monotonic() + queries.WRITE_TIMEOUT
        while not any(confirmed) and time.monotonic() < deadline:
            confirmed.append(self.write(node, _value(self.last_values)))
            time.sleep(LAST_WRITES_INTERVAL / self.pace)

        def go_on():
            while confirmed[-1] and not is_done.wait(LAST_WRITES_INTERVAL / self.pace):
                confirmed.append(self.write(node, _value(self.last_values)))

        client_ = self.report.thread(f"that writes to n{node + 1} while it leaves", go_on)
        client_.start()
        try:
            act()
        finally:
            is_done.set()
            client_.join()
        return max(filter(None, confirmed), default=None)


def _value(rng):
    return rng.randrange(-(1 << 63), 1 << 63)
