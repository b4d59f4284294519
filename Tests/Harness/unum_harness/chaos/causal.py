"""A client that passes its last ETag as `?seen=`. It must never read an older stamp, and must write a newer one.

A node that has not reached that stamp must refuse the request, with the reason `behind`.
"""

import time
from random import Random

from unum_harness.chaos import queries
from unum_harness.chaos.judge import Judge, Request
from unum_harness.chaos.nodes import INITIAL_STAMP, node_name
from unum_harness.chaos.report import Kind
from unum_harness.stamp import Stamp, generation_at

# The client forgets its stamp after this many `behind` responses in a row. The cluster may have lost that stamp, and
# then the client would check nothing any more.
MAXIMUM_BEHIND = 3
# A week from now. No run lasts so long.
UNWRITTEN_STAMP = Stamp(generation_at(time.time() + 7 * 24 * 3600), value=7)


class CausalClient:
    def __init__(self, cluster: queries.Endpoints, judge: Judge, seed: int) -> None:
        self.cluster = cluster
        self.judge = judge
        self.report = judge.report
        self.seen = INITIAL_STAMP
        # The successful requests during the faults, except those with the initial stamp, which every node has reached.
        self.served_count = 0
        self._behind_count = 0
        self._rng = Random(f"{seed} causal client")

    def read_or_write(self, node: int, value: int) -> None:
        """Sends one random request during the faults."""
        had_stamp = self.seen != INITIAL_STAMP
        should_write = self._rng.choice([False, True])
        stamp = self._write(node, value) if should_write else self._read(node)
        if stamp and had_stamp:
            self.served_count += 1
        if self._behind_count >= MAXIMUM_BEHIND:
            self._set_seen(INITIAL_STAMP)

    def check_write_order(self, stamp: Stamp, timeout: float) -> bool:
        """Writes to each node in turn, and reads at the next. Returns whether all nodes responded in time.

        The cluster must be healed and hold `stamp`, and nobody else may write. So each read must show the last write.
        """
        self.seen = stamp
        deadline = time.monotonic() + timeout
        for node in range(self.cluster.node_count):
            previous = self.seen
            while not self._write(node, self._random_value()):
                if time.monotonic() > deadline:
                    return False
            written = self.seen

            next_node = (node + 1) % self.cluster.node_count
            while not self._read(next_node):
                if time.monotonic() > deadline:
                    return False
            if self.seen != written:
                self.report.violation(
                    Kind.LOST,
                    f"the only writer had {previous.parts}, wrote {written.parts} to {node_name(node)}, "
                    f"and then read {self.seen.parts}",
                )
        return True

    def check_unwritten_stamp(self, node: int) -> None:
        """Checks that a node refuses requests with a stamp that it never gets. Faults cause that only by chance."""
        self._set_seen(UNWRITTEN_STAMP)
        result = self._read(node)
        self._expect_behind(node, result)

        self._set_seen(UNWRITTEN_STAMP)
        result = self._write(node, self._random_value())
        self._expect_behind(node, result)

    def _expect_behind(self, node: int, result: Stamp | None) -> None:
        was_refused_as_behind = self._behind_count > 0
        if was_refused_as_behind:
            return
        has_adopted_stamp = result is not None and result >= UNWRITTEN_STAMP
        kind = Kind.INVENTED if has_adopted_stamp else Kind.REFUSED
        text = f"{node_name(node)} did not say that it is behind {UNWRITTEN_STAMP.parts}, which nobody wrote"
        self.report.violation(kind, text)

    def _read(self, node: int) -> Stamp | None:
        request = self.judge.begin_request(node, time.monotonic())
        try:
            stamp = queries.ask_after(self.cluster.client_address(node), "GET /get", self.seen)
        except queries.Behind:
            self._handle_behind(request)
            return None
        except queries.QueryError:
            return None
        if stamp < self.seen:
            text = f"{node_name(node)} showed {stamp.parts} to a client that had seen {self.seen.parts}"
            self.report.violation(Kind.BACKWARDS, text)
        self._set_seen(stamp)
        return stamp

    def _write(self, node: int, value: int) -> Stamp | None:
        request = self.judge.begin_request(node, time.monotonic())
        self.judge.written.record_attempt(value)
        try:
            stamp = queries.ask_after(self.cluster.client_address(node), f"POST /set/{value}", self.seen)
        except queries.Behind:
            self.judge.written.record_refusal(value)
            self._handle_behind(request)
            return None
        except queries.QueryError as error:
            self.judge.check_failed_write(request, error)
            return None
        self.judge.check_confirmed_write(request, value, stamp, time.monotonic())
        if stamp.generation <= self.seen.generation:
            text = f"{node_name(node)} confirmed a write as {stamp.parts} to a client that had seen {self.seen.parts}"
            self.report.violation(Kind.BEHIND, text)
        self._set_seen(stamp)
        return stamp

    def _handle_behind(self, request: Request) -> None:
        """The refusal is wrong if the node must hold our stamp, unless a fault has hit it since the request."""
        self._behind_count += 1
        if self.judge.truth.has_changed(request.node, request.state):
            return
        required = request.required
        if required and required >= self.seen:
            text = f"{request.node_name} must hold {required.parts}, and says that it is behind {self.seen.parts}"
            self.report.violation(Kind.REFUSED, text)

    def _set_seen(self, stamp: Stamp) -> None:
        self.seen = stamp
        self._behind_count = 0

    def _random_value(self) -> int:
        return self._rng.getrandbits(63)
