"""The true state of the nodes, as far as the script that breaks them can know it, and which stamps they must hold.

Each process has a lower bound: a stamp that it must hold, or a greater one, until it ends. A stamp raises that bound if:

* the node acknowledged the stamp as a write, or was seen to hold it;
* it has been up, together with another node that must hold the stamp, for the time in which a value must spread;
* a node within its reach that had to hold the stamp was asked to stop, and so had the time to pass it on.

Two nodes that come within reach may not know each other's address, so they are together only once a seed could introduce them.

A database that keeps one integer in memory cannot promise more. If a node acknowledged a write while it was alone, or was
killed before it could pass the write on, the write may be gone with that process. The script does not excuse such a write
silently: the verdict counts it. When a node is killed, its lower bound is reset, but not those of others. So a value that had
time to spread cannot be lost unnoticed, unless all nodes that held it were killed.

Where nodes keep the value on disk, no acknowledged write may be lost. A node acknowledges a write only after it is on its disk,
so all its later processes must hold that stamp as well, from the moment they start.
"""

import bisect
import threading
from dataclasses import dataclass, field, replace

from unum_harness.chaos.engines.base import SEEDS

UP, DOWN, PAUSED, CHANGING = "up", "down", "paused", "changing"
# The side of a node that no cut keeps from the others. Nodes that are cut off together share another number.
TOGETHER = 0
NEVER = float("inf")


@dataclass(frozen=True)
class State:
    name: str = CHANGING
    side: int = TOGETHER
    since: float = 0.0
    # Counts changes of state, so that a response from before a change is not judged by the state after it.
    epoch: int = 0
    # When the process started.
    started_at: float = 0.0
    # Since when this process has had a seed, a majority and the current keys without a break; NEVER while it lacks one.
    quorum_since: float = NEVER
    # Nobody hears the node, but it hears the others.
    is_mute: bool = False

    @property
    def is_cut_off(self):
        return self.side != TOGETHER

    def reaches(self, other):
        return self.name == other.name == UP and self.side == other.side

    def __str__(self):
        return f"{self.name} but cut off" if self.is_cut_off and self.name == UP else self.name


@dataclass
class LowerBound:
    """The least stamp that one process may hold, and since when."""

    times: list = field(default_factory=list)
    stamps: list = field(default_factory=list)

    def add(self, time, stamp):
        if self.stamps and stamp <= self.stamps[-1]:
            return
        # Two threads may report in reverse order; then the older report counts from the newer one's time.
        self.times.append(max(time, self.times[-1]) if self.times else time)
        self.stamps.append(stamp)

    def at(self, time):
        """The bound at that time; None if there was none."""
        index = bisect.bisect_right(self.times, time)
        return self.stamps[index - 1] if index else None


@dataclass
class Handover:
    """What a node had to hold when it was asked to stop, and which nodes must hold it some time later.

    The node hands its value to up to three others. We do not know which, so all nodes that were within its reach must stay as
    they were until then. If one of them fails, it may have been the only recipient, so no bound is raised.
    """

    recipients: dict
    # Those of them that the node knows, or is about to.
    introduced: set
    stamp: tuple = None
    due: float = NEVER


class Truth:
    """The nodes' states and lower bounds. One lock guards all of it, and nobody waits for anything else under it."""

    def __init__(self, count, spread_bound, handover_bound, keeps=False):
        """`keeps` says that nodes have disks."""
        self.states = [State() for _ in range(count)]
        self.lower_bounds = [LowerBound() for _ in range(count)]
        self.handovers = []
        # The greatest stamp that each node ever acknowledged, which its disk must have; None without disks.
        self.keeps, self.disks = keeps, [None] * count
        self.spread_bound, self.handover_bound = spread_bound, handover_bound
        self.lock = threading.Lock()
        self.acknowledged = []
        # The nodes that were paused during a step of a key's change, and have not loaded their new keys since.
        self.with_old_keys = frozenset()
        # For each pair of nodes within reach of each other, when a seed first was with them.
        self.introductions = {}

    def change(self, node, name, now, side=None, new_process=False, is_mute=False):
        """A node's state changed, or begins to change. A new process must hold only what its disk has."""
        with self.lock:
            self._propagate(now)
            it = self.states[node]
            if new_process:
                it = replace(it, started_at=now, quorum_since=NEVER)
                self._reset_lower_bound(node)
                self.introductions = {pair: time for pair, time in self.introductions.items() if node not in pair}
            self.states[node] = replace(
                it,
                name=name,
                side=it.side if side is None else side,
                since=now,
                epoch=it.epoch + 1,
                is_mute=it.is_mute if side is None else is_mute,
            )
            self._update_reach(now)

    def set_old_keys(self, nodes, now):
        with self.lock:
            self.with_old_keys = frozenset(nodes)
            self._update_reach(now)

    def _update_reach(self, now):
        """A change of one node also changes whom the others can meet."""
        for node, it in enumerate(self.states):
            reached = [it.reaches(other) for other in self.states]
            has_seed = any(reached[:SEEDS])
            has_quorum = has_seed and 2 * sum(reached) > len(reached) and node not in self.with_old_keys
            self.states[node] = replace(it, quorum_since=min(it.quorum_since, now) if has_quorum else NEVER)
            for other, state in enumerate(self.states):
                are_apart = not reached[other] and CHANGING not in (it.name, state.name)
                if reached[other] and has_seed:
                    self.introductions.setdefault((node, other), now)
                # A seed needs some time to introduce them.
                elif are_apart or self.introduced_at(node, other) > now - self.spread_bound:
                    self.introductions.pop((node, other), None)

    def introduced_at(self, node, other):
        """When a seed could introduce these nodes, since they last came within reach; NEVER if none could."""
        return self.introductions.get((node, other), NEVER)

    def ended(self, node):
        """The process has ended, so its lower bound falls to what its disk has."""
        with self.lock:
            self._reset_lower_bound(node)

    def _reset_lower_bound(self, node):
        self.lower_bounds[node] = LowerBound()
        if stamp := self.disks[node]:
            self.lower_bounds[node].add(0.0, stamp)

    def stops(self, node, now):
        """A node will be asked to stop: returns who must hold its value once `left` says that it is gone."""
        with self.lock:
            self._propagate(now)
            leaving, then = self.states[node], now - self.spread_bound
            recipients = {
                other: it.epoch for other, it in enumerate(self.states) if other != node and leaving.reaches(it)
            }
            # Somebody must have been there for long enough to be known to the node.
            known = [
                other for other in recipients if max(self.states[other].since, self.introduced_at(node, other)) <= then
            ]
            introduced = {other for other in recipients if self.introduced_at(node, other) != NEVER}
            return Handover(recipients, introduced) if known and leaving.since <= then else None

    def left(self, node, handover, now):
        """The process is gone. The others must hold its last stamp, which includes the writes that it took while it left."""
        with self.lock:
            handover.stamp, handover.due = self.lower_bounds[node].at(now), now + self.handover_bound
            if handover.stamp:
                self.handovers.append(handover)

    def view(self):
        """The states of all nodes at one moment."""
        with self.lock:
            return list(self.states)

    def acknowledge(self, node, epoch, stamp, now):
        with self.lock:
            self.acknowledged.append(stamp)
            if self.keeps:
                self.disks[node] = max(self.disks[node] or stamp, stamp)
            # An acknowledgement that arrives around a change may come from the previous process. Then only a disk has it.
            if self.keeps or self.states[node].epoch == epoch:
                self.lower_bounds[node].add(now, stamp)

    def saw(self, node, epoch, stamp, now):
        """The node was seen to hold this stamp."""
        with self.lock:
            if self.states[node].epoch == epoch:
                self.lower_bounds[node].add(now, stamp)

    def required(self, node, now):
        """What the node must hold now; None if nothing."""
        with self.lock:
            self._propagate(now)
            return self.lower_bounds[node].at(now)

    def floor(self, now):
        """The greatest stamp that any process must hold."""
        with self.lock:
            self._propagate(now)
            return max((d for lower_bound in self.lower_bounds if (d := lower_bound.at(now)) is not None), default=None)

    def _propagate(self, now):
        """Nodes that reached each other for the whole spread time must hold what any of them had to hold at its start."""
        then = now - self.spread_bound
        settled = [node for node, it in enumerate(self.states) if it.name == UP and it.since <= then]
        for handover in [it for it in self.handovers if it.due <= now]:
            self.handovers.remove(handover)
            if all(self.states[recipient].epoch == epoch for recipient, epoch in handover.recipients.items()):
                for recipient in handover.introduced & set(settled):
                    self.lower_bounds[recipient].add(handover.due, handover.stamp)
        for node in settled:
            group = [other for other in settled if self.introduced_at(node, other) <= then]
            if required := [d for other in group if (d := self.lower_bounds[other].at(then)) is not None]:
                self.lower_bounds[node].add(now, max(required))
