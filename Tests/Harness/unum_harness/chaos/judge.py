"""Compares the nodes' responses with the ground truth, and reports the guarantees that they break.

The judge sends no requests and knows no engine, so a test can give it whatever a faulty node might return.

Some wrong responses are tolerated for a while (see `tolerance.py`). A wrong value is a violation at once, because no
delay can explain a value that nobody wrote, or a stamp that goes down.

The later write must win: it must get a greater stamp than all that any node had acknowledged or shown when it began.
The lower bounds in `truth.py` then make all nodes end with the last acknowledged write. That leaves three other ends:
a write that overlapped it, one of unknown outcome that nobody had seen when it began, and, without disks, an earlier
write if all processes that had the last one were killed. (`_check_order` says what a wrong clock excuses.)

If a fault has begun or ended at a node during a request (`truth.has_changed`), most checks are skipped, because it is
unknown which state the response belongs to. A node's *epoch* counts those changes.
"""

import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass

from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.detection import DetectionJudge
from unum_harness.chaos.nodes import INITIAL_STAMP, node_name
from unum_harness.chaos.queries import Contradiction, Member, QueryError, Refused
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.tolerance import Check, Tolerance
from unum_harness.chaos.truth import LONG_AGO, State, Truth
from unum_harness.stamp import Stamp, generation_at


@dataclass(frozen=True)
class Request:
    """The ground truth at the moment when a request was sent to a node."""

    node: int
    sent_at: float
    states: list[State]
    # The least stamp that the node must hold.
    required: Stamp | None

    @property
    def node_name(self) -> str:
        return node_name(self.node)

    @property
    def state(self) -> State:
        return self.states[self.node]


@dataclass(frozen=True)
class Health:
    """A node's responses to /members, /livez and /readyz."""

    members: Sequence[Member]
    livez_status: int
    readyz_status: int
    readyz_text: str

    @property
    def is_ready(self) -> bool:
        return self.readyz_status == 200


@dataclass
class Observation:
    """The results of polling a node once. A missing result has an error instead."""

    stamp: Stamp | None = None
    stamp_error: QueryError | None = None
    health: Health | None = None
    health_error: QueryError | None = None


class WrittenValues:
    """All values that clients tried to write. Each is random and sent once, so it can have only one generation.

    A generation may be at most `clock_error` seconds ahead of the true time.
    """

    def __init__(self, clock_error: float) -> None:
        self._clock_error = clock_error
        self._lock = threading.Lock()
        self._attempted: set[int] = set()
        self._refused: set[int] = set()
        self._generation_by_value: dict[int, int] = {}

    def record_attempt(self, value: int) -> None:
        with self._lock:
            self._attempted.add(value)

    def record_refusal(self, value: int) -> None:
        """Records a node's promise that it has not written the value."""
        with self._lock:
            self._refused.add(value)

    def is_possible(self, stamp: Stamp) -> bool:
        """Whether a correct cluster can have this stamp. The first stamp with a value fixes that value's generation."""
        if stamp == INITIAL_STAMP:
            return True
        # No client sets a timer.
        if stamp.timer:
            return False
        with self._lock:
            if stamp.value not in self._attempted or stamp.value in self._refused:
                return False
            if not 1 <= stamp.generation <= generation_at(time.time() + self._clock_error):
                return False
            first_generation = self._generation_by_value.setdefault(stamp.value, stamp.generation)
            return stamp.generation == first_generation


class Judge:
    """All observations of one node must come from the same thread."""

    def __init__(
        self, truth: Truth, bounds: Bounds, report: Report, member_addresses: Sequence[str] = (), has_size: bool = True
    ) -> None:
        self.truth = truth
        # Whether the nodes know the cluster's size.
        self.has_size = has_size
        self.bounds = bounds
        self.report = report
        # Each node's address, as the member lists show it.
        self.member_addresses = member_addresses
        self.written = WrittenValues(bounds.clock_error)
        self.detection = DetectionJudge(truth, bounds, report)
        self.observation_counts = [0 for _ in truth.nodes]
        self._tolerance = Tolerance(bounds, report)
        # For each node, the last time that a new process of it became ready.
        self._became_ready_at = [LONG_AGO for _ in truth.nodes]

    def begin_request(self, node: int, now: float) -> Request:
        return Request(node, now, self.truth.states(), self.truth.required(node, now))

    # Writes.

    def check_confirmed_write(self, request: Request, value: int, stamp: Stamp, now: float) -> None:
        if stamp.value != value or not self.written.is_possible(stamp):
            self.report.violation(Kind.INVENTED, f"{request.node_name} was given {value} and confirmed {stamp.parts}")
            return
        self._check_order(request, stamp)
        self.truth.record_write(request.node, request.state.epoch, stamp, now)
        if request.required is None or self.truth.has_changed(request.node, request.state):
            return
        # A greater stamp is not enough: in the same generation, it would take the place of the previous write.
        if stamp.generation <= request.required.generation:
            self.report.violation(
                Kind.BEHIND,
                f"{request.node_name} confirmed a write as {stamp.parts}, "
                f"though it held {request.required.parts} or a greater one",
            )

    def _check_order(self, request: Request, stamp: Stamp) -> None:
        """Only a wrong clock can excuse a write that loses to an earlier one."""
        # A generation that a wrong clock has put ahead stays ahead for twice as long, because writes count on from it.
        were_clocks_right = self.truth.wrong_clock_until <= request.sent_at - 2 * self.bounds.clock_error
        margin = 0.0 if were_clocks_right else self.bounds.clock_error
        earlier = self.truth.greatest_known(request.sent_at - margin)
        if earlier is None or stamp >= earlier:
            return
        text = f"{request.node_name} confirmed a write as {stamp.parts}, which loses to the earlier {earlier.parts}"
        if self._may_follow_slow_clock(request):
            self.report.log(f"{text}; a slow clock may be one of only two that it has compared")
        else:
            self._tolerance.report_once(Kind.REORDERED, text, key=(request.node, "order", request.state.epoch))

    def _may_follow_slow_clock(self, request: Request) -> bool:
        """Of two clocks, a process goes by the earlier. It is sure to know a third only while it has a majority."""
        state = request.state
        has_lived_with_slow_clock = state.started_at <= self.truth.slow_clock_until
        has_heard_majority = state.quorum_since <= request.sent_at - self.bounds.members
        return has_lived_with_slow_clock and not has_heard_majority

    def check_failed_write(self, request: Request, error: QueryError) -> None:
        if self.truth.has_changed(request.node, request.state):
            return
        if self._may_await_quorum(request.node, request.sent_at):
            return
        # A process that starts or resumes may need a moment to respond. But once it responds, it must take writes.
        must_respond = request.sent_at - request.state.since >= self.bounds.response
        if must_respond or isinstance(error, Refused):
            self.report.violation(Kind.REFUSED, f"{request.node_name} is {request.state} and took no write: {error}")

    def _may_await_quorum(self, node: int, now: float) -> bool:
        """Whether a new process may still refuse requests at this time, because it has lacked a majority.

        A process with a value on its disk stops waiting after a minute. That is ignored here: no fault lasts so long.
        """
        state = self.truth.state(node)
        was_ready = state.started_at <= self._became_ready_at[node] <= now
        always_had_quorum = state.quorum_since <= state.started_at
        had_time_to_join = self._could_join_since(node) <= now - self.bounds.ready
        return not (was_ready or always_had_quorum or had_time_to_join)

    def _could_join_since(self, node: int) -> float:
        """Since when nothing has kept the process from becoming ready. With a value and no size, it needs no peer."""
        state = self.truth.state(node)
        if state.is_up and not self.has_size and self.truth.has_stored_write(node):
            return min(state.since, state.quorum_since)
        return state.quorum_since

    # Events.

    def check_event(self, node: int, watcher: int, previous: Stamp, stamp: Stamp) -> None:
        """Checks a stamp that a node sent to a watcher. The previous stamp may have come from another node."""
        text = f"{node_name(node)} sent {stamp.parts} to watcher {watcher}"
        key = (node, "watcher", watcher)
        if not self.written.is_possible(stamp):
            self._tolerance.report_once(Kind.INVENTED, f"{text}, which nobody wrote", key)
        if stamp < previous:
            self._tolerance.report_once(Kind.BACKWARDS, f"{text}, which had {previous.parts}", key)

    # Reads.

    def observe(self, request: Request, observation: Observation, now: float) -> None:
        if self.truth.has_changed(request.node, request.state):
            return
        if isinstance(observation.stamp_error, Contradiction):
            self.observation_counts[request.node] += 1
            text = f"{request.node_name} contradicts itself: {observation.stamp_error}"
            self._tolerance.report_once(Kind.INVENTED, text, key=(request.node, "contradiction"))
            return
        error = self._unexcused_error(request, observation, now)
        self._check_responsiveness(request, error, now)
        if error:
            return

        self.observation_counts[request.node] += 1
        if observation.stamp:
            self._check_stamp(request, observation.stamp, now)
        if observation.health:
            self._check_liveness(request, observation.health)
            self._check_readiness(request, observation.health, now)
            self._check_members(request, observation.health.members, now)

    def _unexcused_error(self, request: Request, observation: Observation, now: float) -> QueryError | None:
        if observation.health_error:
            return observation.health_error
        # A node that waits for a majority and has no value yet cannot serve /get.
        if request.required is None and self._may_await_quorum(request.node, now):
            return None
        return observation.stamp_error

    def _check_responsiveness(self, request: Request, error: QueryError | None, now: float) -> None:
        text = f"{request.node_name} does not answer: {error}"
        check = Check(key=(request.node, "response"), is_right=error is None, time=now, text=text)
        streak = self._tolerance.streak(check.key, request.state.epoch, request.state.since)
        # Read this first, because `limit_duration` adds the check to the streak.
        had_responded = streak.has_been_right
        self._tolerance.limit_duration(Kind.SILENT, check, streak, self.bounds.response)
        if had_responded:
            self._tolerance.limit_error_rate(Kind.SILENT, check)

    def _check_stamp(self, request: Request, stamp: Stamp, now: float) -> None:
        key = (request.node, "stamp", request.state.epoch)
        if request.required and stamp < request.required:
            text = f"{request.node_name} holds {stamp.parts} but must hold {request.required.parts} or a greater one"
            self._tolerance.report_once(Kind.LOST, text, key)
        if self.written.is_possible(stamp):
            self.truth.record_read(request.node, request.state.epoch, stamp, now)
        else:
            text = f"{request.node_name} holds {stamp.parts}, which nobody wrote"
            self._tolerance.report_once(Kind.INVENTED, text, key)

    def _check_liveness(self, request: Request, health: Health) -> None:
        if health.livez_status != 200:
            text = f"{request.node_name} is {request.state}, and /livez answers {health.livez_status}"
            self._tolerance.report_once(Kind.UNREADY, text, key=(request.node, "livez", request.state.epoch))

    def _check_readiness(self, request: Request, health: Health, now: float) -> None:
        """A process must become ready soon after it can join. Later it may be unready briefly and rarely."""
        node = request.node
        state = request.state
        text = f"{request.node_name} is {state}, and /readyz answers {health.readyz_status}: {health.readyz_text}"
        was_ready = self._became_ready_at[node] >= state.started_at
        if was_ready:
            check = Check(key=(node, "readyz"), is_right=health.is_ready, time=now, text=text)
            streak = self._tolerance.streak(check.key, state.epoch, since=now)
            self._tolerance.limit_duration(Kind.UNREADY, check, streak, self.bounds.ready)
            self._tolerance.limit_error_rate(Kind.UNREADY, check)
        elif health.is_ready:
            self._became_ready_at[node] = now
        else:
            # Use the current state, because a peer's fault may have ended the quorum since the request.
            waited = now - self._could_join_since(node)
            if waited >= self.bounds.ready:
                key = (node, "start", state.started_at)
                self._tolerance.report_once(Kind.UNREADY, f"{text} ({waited:.1f} s)", key)

    def _check_members(self, request: Request, members: Sequence[Member], now: float) -> None:
        listed_statuses: dict[int, str] = {}
        for member in members:
            key = (request.node, "member", member.address)
            listing = f"{request.node_name} lists {member.address} as {member.status}"
            if member.address not in self.member_addresses:
                self._tolerance.report_once(Kind.PHANTOM, f"{listing}, which does not exist", key)
                continue
            peer = self.member_addresses.index(member.address)
            if peer in listed_statuses:
                self._tolerance.report_once(Kind.PHANTOM, f"{listing}, which it lists already", key)
                continue
            listed_statuses[peer] = member.status
            if member.stamp and not self.written.is_possible(member.stamp):
                text = f"{request.node_name} says that {node_name(peer)} holds {member.stamp.parts}, which nobody wrote"
                self._tolerance.report_once(Kind.INVENTED, text, key)
        self.detection.observe(request.node, request.states, listed_statuses, now)
