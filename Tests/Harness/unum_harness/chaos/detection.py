"""Judges failure detection: whether each node lists each peer with its true status, and how soon after a change.

A *bound* is the deadline for noticing a change. A node's *epoch* counts the changes of its state.
"""

import collections
import enum
import statistics
from collections.abc import Iterator
from dataclasses import dataclass

from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.tolerance import Check, Tolerance
from unum_harness.chaos.truth import LONG_AGO, NEVER, State, Status, Truth


class Change(enum.StrEnum):
    """What a node must notice about a peer."""

    RETURN = "a node's return"
    # The kernel announces the exit of a process, whereas a node that is paused or cut off just goes silent.
    EXIT = "an ended process"
    UNREACHABLE = "an unreachable node"
    ISOLATION = "the loss of all peers"


@dataclass(frozen=True, order=True)
class Detection:
    """How long a node took to notice a change of a peer."""

    seconds: float
    node: int
    peer: int

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s (by {node_name(self.node)} of {node_name(self.peer)})"


@dataclass(frozen=True)
class Listing:
    """How a node lists a peer, and the true states of both."""

    node: int
    node_state: State
    peer: int
    peer_state: State
    listed_status: str | None

    @property
    def is_reachable(self) -> bool:
        return self.node_state.reaches(self.peer_state)

    @property
    def is_right(self) -> bool:
        if self.is_reachable:
            return self.listed_status == "alive"
        return self.listed_status in ("dead", "left", "replaced", None)

    def __str__(self) -> str:
        return (
            f"{node_name(self.node)} is {self.node_state} and lists {node_name(self.peer)}, "
            f"which is {self.peer_state}, as {self.listed_status or 'unknown'}"
        )


class DetectionJudge:
    def __init__(self, truth: Truth, bounds: Bounds, report: Report) -> None:
        self.truth = truth
        self.bounds = bounds
        self.report = report
        self.slowest: dict[Change, Detection] = {}
        # The kinds of change whose deadline was really tested, because one such change lasted that long.
        self.checked_changes: set[Change] = set()
        self._tolerance = Tolerance(bounds, report)
        self._last_isolated_at = [LONG_AGO for _ in truth.nodes]
        # How long the peers took to notice each exit, by node and epoch.
        self._exit_delays: dict[tuple[int, int], list[float]] = collections.defaultdict(list)

    def observe(self, node: int, states: list[State], listed_statuses: dict[int, str], now: float) -> None:
        """Checks a node's member list against the states at the time of the request."""
        peers = [peer for peer in self.truth.nodes if peer != node]
        listings = [Listing(node, states[node], peer, states[peer], listed_statuses.get(peer)) for peer in peers]
        if not any(listing.is_reachable for listing in listings):
            self._last_isolated_at[node] = now
        for listing in listings:
            if not self._is_ambiguous(listing):
                self._check(listing, now)

    def check_exits(self) -> None:
        """Checks the median time to notice an exit, at the end of a run."""
        if len(self._exit_delays) < self.bounds.minimum_exits:
            return
        all_delays = []
        # Iterate over a copy, because the threads that read the nodes still add entries.
        for delays in list(self._exit_delays.values()):
            all_delays += delays
        median = statistics.median(all_delays)
        if median > self.bounds.median_exit_detection:
            text = f"half of the nodes noticed the end of a process only after {median:.1f} s or more"
            self.report.violation(Kind.UNNOTICED, text)

    def summary_lines(self) -> Iterator[str]:
        for change in Change:
            if change in self.slowest:
                yield f"Slowest to notice {change}: {self.slowest[change]}."
            if change not in self.checked_changes:
                yield f"Not checked: the deadline to notice {change}. No case lasted that long."

    def _is_ambiguous(self, listing: Listing) -> bool:
        """Whether any status would be right."""
        if listing.peer_state.status == Status.CHANGING or self.truth.has_changed(listing.peer, listing.peer_state):
            return True
        # A mute node hears that its peers are alive, but none of them acknowledges its pings.
        return listing.node_state.is_mute and listing.peer_state.is_up

    def _check(self, listing: Listing, now: float) -> None:
        since = self._noticeable_since(listing)
        if since == NEVER:
            return
        change = self._classify(listing, now)
        bound = self._bound(change)
        if now - since >= bound:
            self.checked_changes.add(change)

        check = Check(key=(listing.node, listing.peer), is_right=listing.is_right, time=now, text=str(listing))
        # The streak of wrong listings starts anew whenever one of these three changes.
        situation = (listing.node_state.epoch, listing.peer_state.epoch, since)
        streak = self._tolerance.streak(check.key, situation, since)
        # Read this first, because `limit_duration` adds the check to the streak.
        had_noticed = streak.has_been_right
        self._tolerance.limit_duration(Kind.UNAWARE, check, streak, bound)
        if had_noticed:
            self._tolerance.limit_error_rate(Kind.MISTAKEN, check)
        elif listing.is_right:
            self._record_detection(listing, change, seconds=now - since)

    def _noticeable_since(self, listing: Listing) -> float:
        last_change = max(listing.node_state.since, listing.peer_state.since)
        if listing.is_reachable:
            # A node cannot list a peer before a seed has introduced the two.
            return max(last_change, self.truth.introduced_at(listing.node, listing.peer))
        return last_change

    def _classify(self, listing: Listing, now: float) -> Change:
        if listing.is_reachable:
            return Change.RETURN
        # A node that has lately reached no peer still probes slowly, until its local health has recovered.
        was_just_isolated = now - self._last_isolated_at[listing.node] < self.bounds.members
        if listing.node_state.is_cut_off or was_just_isolated:
            return Change.ISOLATION
        if listing.peer_state.status == Status.DOWN:
            return Change.EXIT
        return Change.UNREACHABLE

    def _bound(self, change: Change) -> float:
        if change == Change.ISOLATION:
            return self.bounds.members_when_isolated(len(self.truth.nodes))
        return self.bounds.members

    def _record_detection(self, listing: Listing, change: Change, seconds: float) -> None:
        detection = Detection(seconds, listing.node, listing.peer)
        if change not in self.slowest or detection > self.slowest[change]:
            self.slowest[change] = detection
        if change == Change.EXIT:
            self._exit_delays[listing.peer, listing.peer_state.epoch].append(seconds)
