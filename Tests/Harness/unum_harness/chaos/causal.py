"""An HTTP client that passes its last ETag as `?seen=`. It must never read an older value, and must write on top of that stamp."""

import random
import time

from unum_harness.chaos import queries
from unum_harness.chaos.judge import FIRST

# The client forgets its stamp after this many `behind` responses in a row. If the stamp is lost, it would check nothing any more.
MAXIMUM_BEHIND = 3
# No run has this many writes.
UNWRITTEN = (10**9, 7)


class CausalClient:
    def __init__(self, engine, truth, judge, report, seed):
        self.engine, self.truth, self.judge, self.report = engine, truth, judge, report
        self.rng = random.Random(f"{seed} causal client")
        self.seen, self.behind = FIRST, 0
        # How often a node has met its condition during the faults. The first stamp does not count, because it is always met.
        self.met = 0

    def step(self, node, value):
        """One request during the faults: a read, or a write of this value."""
        has_condition = self.seen != FIRST
        if self.ask(node, self.rng.choice([None, value])):
            self.met += has_condition
        elif self.behind >= MAXIMUM_BEHIND:
            self.seen, self.behind = FIRST, 0

    def ask(self, node, value=None):
        """Reads, or writes the value. Returns the response's stamp, if it has one."""
        before, asked = self.truth.view()[node], time.monotonic()
        required, writes = self.truth.required(node, asked), value is not None
        if writes:
            self.judge.written.attempt(value)
        try:
            result = queries.after(self.engine.client_address(node), self.seen, value)
        except queries.Behind:
            self.behind += 1
            if writes:
                self.judge.written.refuse(value)
            if required and required >= self.seen and self.truth.view()[node].epoch == before.epoch:
                self.report.violation(
                    "refused", f"n{node + 1} must hold {required}, and says that it is behind {self.seen}"
                )
            return None
        except queries.NoResponse as error:
            result = error
        if writes:
            self.judge.wrote(node, before, required, value, result, asked, time.monotonic())
        if isinstance(result, queries.NoResponse):
            return None
        if writes and result[0] <= self.seen[0]:
            self.report.violation(
                "behind", f"n{node + 1} confirmed a write as {result} to a client that had seen {self.seen}"
            )
        elif result < self.seen:
            self.report.violation("backwards", f"n{node + 1} showed {result} to a client that had seen {self.seen}")
        self.seen, self.behind = result, 0
        return result

    def writes_in_order(self, stamp, within):
        """Writes to each node in turn, and reads at the next. Returns whether all of them responded in time.

        The cluster must be connected and hold `stamp`, and nobody else may write. So each write is the next generation.
        """
        self.seen, deadline = stamp, time.monotonic() + within
        for node in range(self.engine.count):
            last = self.seen
            while not (written := self.ask(node, self.rng.getrandbits(63))):
                if time.monotonic() > deadline:
                    return False
            while not (read := self.ask((node + 1) % self.engine.count)):
                if time.monotonic() > deadline:
                    return False
            if written[0] != last[0] + 1 or read != written:
                self.report.violation(
                    "lost", f"the only writer had {last}, wrote {written} to n{node + 1}, and then read {read}"
                )
        return True

    def pass_unwritten_stamp(self, node):
        """A node must refuse a read and a write after a stamp that it never gets. Faults bring that about only by chance."""
        for value in None, self.rng.getrandbits(63):
            self.seen, self.behind = UNWRITTEN, 0
            result = self.ask(node, value)
            if not self.behind:
                kind = "invented" if result and result >= UNWRITTEN else "refused"
                self.report.violation(
                    kind, f"n{node + 1} did not say that it is behind {UNWRITTEN}, which nobody wrote"
                )
