"""The ground truth of a run: the state in which the faults have left each node, and which stamp it must hold.

Each process has a *lower bound*: until it exits, it must hold that stamp or a greater one. A stamp raises the bound if:

* the node acknowledged the stamp as a write, or was seen to hold it;
* a peer must hold the stamp, and the two have been connected for the time in which a value must spread;
* a connected peer had to hold the stamp and was stopped gracefully, so that it could hand the stamp over.

Two nodes that reach each other may not know each other's address. They count as connected only once they are
*introduced*, which means that a seed has been within their reach.

A database in memory cannot promise more. If a node is killed before it can pass on a write, the write may be lost; the
verdict counts such writes. Killing a node resets only its own lower bound. So a value that had time to spread must
survive, unless all nodes that held it are killed.

With disks, no acknowledged write may be lost. A node acknowledges a write only once it is on its disk, so all later
processes of the node must hold that stamp from their start.
"""

import bisect
import enum
import math
import threading
from collections.abc import Iterable
from dataclasses import dataclass, replace

from unum_harness.chaos.nodes import SEED_COUNT
from unum_harness.stamp import Stamp

# The side of the network on which nodes are by default. Nodes that are cut off together share another number.
MAIN_SIDE = 0
# Times that are later and earlier than any other.
NEVER = math.inf
LONG_AGO = -math.inf


class Status(enum.StrEnum):
    UP = "up"
    DOWN = "down"
    PAUSED = "paused"
    # A fault is just beginning or ending, so the true status is unknown.
    CHANGING = "changing"


@dataclass(frozen=True)
class State:
    status: Status = Status.CHANGING
    side: int = MAIN_SIDE
    # When the state last changed.
    since: float = 0.0
    # Counts the changes, so that a response from before a change is not judged by the state after it.
    epoch: int = 0
    # When the current process started.
    started_at: float = 0.0
    # Since when the process has continuously had a seed, a majority and the current keys; NEVER while it lacks one.
    quorum_since: float = NEVER
    # Whether the node is cut off in one direction only, and still receives packets.
    is_mute: bool = False

    @property
    def is_up(self) -> bool:
        return self.status == Status.UP

    @property
    def is_cut_off(self) -> bool:
        return self.side != MAIN_SIDE

    def reaches(self, other: "State") -> bool:
        return self.is_up and other.is_up and self.side == other.side

    def __str__(self) -> str:
        if self.is_up and self.is_cut_off:
            return "up but cut off"
        return str(self.status)


class LowerBound:
    """The least stamp that one process may hold, as a function of time."""

    def __init__(self) -> None:
        self._times: list[float] = []
        self._stamps: list[Stamp] = []

    def raise_to(self, stamp: Stamp, time: float) -> None:
        if self._stamps:
            if stamp <= self._stamps[-1]:
                return
            # Two threads may report out of order, but the times must stay sorted.
            time = max(time, self._times[-1])
        self._times.append(time)
        self._stamps.append(stamp)

    def at(self, time: float) -> Stamp | None:
        index = bisect.bisect_right(self._times, time)
        return self._stamps[index - 1] if index > 0 else None


@dataclass(frozen=True)
class Recipients:
    """The peers to which a stopping node may hand over its stamp."""

    # The epoch of each peer within its reach.
    epochs: dict[int, int]
    # The peers among them that have been introduced to the node.
    introduced: set[int]


@dataclass(frozen=True)
class Handover:
    """The last stamp of a stopped node, which its peers must hold from the time `due`."""

    recipients: Recipients
    stamp: Stamp
    due: float


class Truth:
    """The nodes' states and lower bounds. It is thread-safe, and never blocks while it holds its lock.

    `spread_bound` and `handover_bound` are the seconds within which a stamp must spread, or be handed over.
    """

    def __init__(self, node_count: int, spread_bound: float, handover_bound: float, has_disks: bool = False) -> None:
        self.nodes = range(node_count)
        self.spread_bound = spread_bound
        self.handover_bound = handover_bound
        self.has_disks = has_disks
        self.acknowledged: list[Stamp] = []
        # The nodes that were paused during a step of a key rotation, and have not loaded the new keys since.
        self.nodes_with_old_keys: set[int] = set()
        self._lock = threading.Lock()
        self._states = [State() for _ in self.nodes]
        self._lower_bounds = [LowerBound() for _ in self.nodes]
        self._handovers: list[Handover] = []
        # The greatest stamp that each node with a disk has acknowledged.
        self._stored: dict[int, Stamp] = {}
        # When each pair of nodes was introduced.
        self._introductions: dict[tuple[int, int], float] = {}
        # The greatest stamp that any node has acknowledged or shown, even if it was lost later.
        self._greatest_known = LowerBound()
        # Until when a clock was wrong, and until when one was slow; NEVER while that lasts. At most one is wrong.
        self.wrong_clock_until = LONG_AGO
        self.slow_clock_until = LONG_AGO

    # States.

    def states(self) -> list[State]:
        """A snapshot of all nodes."""
        with self._lock:
            return list(self._states)

    def state(self, node: int) -> State:
        return self.states()[node]

    def has_changed(self, node: int, earlier: State) -> bool:
        return self.state(node).epoch != earlier.epoch

    def introduced_at(self, node: int, peer: int) -> float:
        """When the two were introduced since they last came within reach; NEVER if they were not."""
        return self._introductions.get((node, peer), NEVER)

    def change(
        self,
        node: int,
        status: Status,
        now: float,
        *,
        side: int | None = None,
        is_mute: bool = False,
        new_process: bool = False,
    ) -> None:
        """Records a node's new state. Without a `side`, its connectivity stays the same."""
        with self._lock:
            self._propagate(now)
            previous = self._states[node]
            state = replace(previous, status=status, since=now, epoch=previous.epoch + 1)
            if side is not None:
                state = replace(state, side=side, is_mute=is_mute)
            if new_process:
                state = replace(state, started_at=now, quorum_since=NEVER)
                self._reset_lower_bound(node)
                self._introductions = {pair: time for pair, time in self._introductions.items() if node not in pair}
            self._states[node] = state
            self._update_connectivity(now)

    def set_nodes_with_old_keys(self, nodes: Iterable[int], now: float) -> None:
        with self._lock:
            self.nodes_with_old_keys = set(nodes)
            self._update_connectivity(now)

    def record_skew(self, seconds: float, until: float) -> None:
        """Records that a node's clock is this far ahead. `until` is NEVER at first, and later the time of the end."""
        self.wrong_clock_until = until
        if seconds < 0:
            self.slow_clock_until = until

    def _reachable_from(self, node: int) -> set[int]:
        """Includes the node itself, if it is up."""
        return {peer for peer in self.nodes if self._states[node].reaches(self._states[peer])}

    def _update_connectivity(self, now: float) -> None:
        for node, state in enumerate(self._states):
            reachable = self._reachable_from(node)
            has_seed = any(peer < SEED_COUNT for peer in reachable)
            has_majority = len(reachable) > len(self.nodes) / 2
            has_quorum = has_seed and has_majority and node not in self.nodes_with_old_keys
            # NEVER is infinite, so this keeps the start of an existing quorum, and begins a new one now.
            quorum_since = min(state.quorum_since, now) if has_quorum else NEVER
            self._states[node] = replace(state, quorum_since=quorum_since)

            for peer in self.nodes:
                if has_seed and peer in reachable:
                    self._introductions.setdefault((node, peer), now)
                elif not self._stay_introduced(node, peer, now):
                    self._introductions.pop((node, peer), None)

    def _stay_introduced(self, node: int, peer: int, now: float) -> bool:
        """Whether two nodes still know each other without a seed."""
        seed_had_enough_time = self.introduced_at(node, peer) <= now - self.spread_bound
        if not seed_had_enough_time:
            return False
        state = self._states[node]
        peer_state = self._states[peer]
        # During a change it is still open whether the two end up on the same side.
        is_changing = Status.CHANGING in (state.status, peer_state.status)
        return is_changing or state.reaches(peer_state)

    # Lower bounds.

    def required(self, node: int, now: float) -> Stamp | None:
        """The node's lower bound, if it has one."""
        with self._lock:
            self._propagate(now)
            return self._lower_bounds[node].at(now)

    def has_stored_write(self, node: int) -> bool:
        with self._lock:
            return node in self._stored

    def greatest_required(self, now: float) -> Stamp | None:
        """The greatest lower bound of any node."""
        with self._lock:
            self._propagate(now)
            return self._greatest_bound(self.nodes, now)

    def greatest_known(self, time: float) -> Stamp | None:
        """The greatest stamp that any node had acknowledged or shown by that time."""
        with self._lock:
            return self._greatest_known.at(time)

    def record_write(self, node: int, epoch: int, stamp: Stamp, now: float) -> None:
        """Records that the node has acknowledged a write that was sent to it in this epoch."""
        with self._lock:
            self.acknowledged.append(stamp)
            self._greatest_known.raise_to(stamp, now)
            if self.has_disks:
                if node not in self._stored or stamp > self._stored[node]:
                    self._stored[node] = stamp
            # After a change, the acknowledgement may come from the previous process. Then only a disk has the write.
            if self.has_disks or self._states[node].epoch == epoch:
                self._lower_bounds[node].raise_to(stamp, now)

    def record_read(self, node: int, epoch: int, stamp: Stamp, now: float) -> None:
        """Records that the node was seen to hold the stamp in this epoch."""
        with self._lock:
            self._greatest_known.raise_to(stamp, now)
            if self._states[node].epoch == epoch:
                self._lower_bounds[node].raise_to(stamp, now)

    def record_exit(self, node: int) -> None:
        """Resets the node's lower bound to what its disk has."""
        with self._lock:
            self._reset_lower_bound(node)

    def handover_recipients(self, node: int, now: float) -> Recipients | None:
        """The peers of a node that is about to stop; None if it may not know any of them yet."""
        with self._lock:
            self._propagate(now)
            peers = self._reachable_from(node) - {node}
            if not any(self._connected_since(node, peer) <= now - self.spread_bound for peer in peers):
                return None
            return Recipients(
                epochs={peer: self._states[peer].epoch for peer in peers},
                introduced={peer for peer in peers if self.introduced_at(node, peer) != NEVER},
            )

    def record_handover(self, node: int, recipients: Recipients, now: float) -> None:
        """Records that the node has stopped. The recipients must soon hold even the writes that it took last."""
        with self._lock:
            stamp = self._lower_bounds[node].at(now)
            if stamp:
                self._handovers.append(Handover(recipients, stamp, due=now + self.handover_bound))

    def _connected_since(self, node: int, peer: int) -> float:
        return max(self._states[node].since, self._states[peer].since, self.introduced_at(node, peer))

    def _reset_lower_bound(self, node: int) -> None:
        self._lower_bounds[node] = LowerBound()
        if node in self._stored:
            self._lower_bounds[node].raise_to(self._stored[node], LONG_AGO)

    def _greatest_bound(self, nodes: Iterable[int], time: float) -> Stamp | None:
        bounds = [self._lower_bounds[node].at(time) for node in nodes]
        return max((bound for bound in bounds if bound), default=None)

    def _propagate(self, now: float) -> None:
        """Raises each node's lower bound to the stamps that must have spread to it by now."""
        # What a node had to hold at this time has since reached all peers that stayed connected to it.
        spread_start = now - self.spread_bound
        stable_nodes = [node for node, state in enumerate(self._states) if state.is_up and state.since <= spread_start]

        due_handovers = [handover for handover in self._handovers if handover.due <= now]
        for handover in due_handovers:
            self._handovers.remove(handover)
            self._apply_handover(handover, stable_nodes)

        for node in stable_nodes:
            peers = [peer for peer in stable_nodes if self.introduced_at(node, peer) <= spread_start]
            stamp = self._greatest_bound(peers, spread_start)
            if stamp:
                self._lower_bounds[node].raise_to(stamp, now)

    def _apply_handover(self, handover: Handover, stable_nodes: list[int]) -> None:
        # A node hands its stamp to at most three peers, and we do not know which. If any peer has had a fault since,
        # it may have been the only one with the stamp.
        for peer, epoch in handover.recipients.epochs.items():
            if self._states[peer].epoch != epoch:
                return
        for peer in handover.recipients.introduced.intersection(stable_nodes):
            self._lower_bounds[peer].raise_to(handover.stamp, handover.due)
