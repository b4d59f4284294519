"""Plans which faults a run injects, and when. All times are in seconds.

The plan is a pure function of the random seed, so a seed gives the same faults at the same times on every machine.
Tests rely on particular seeds: adding or reordering a random draw changes the faults that they meet.
"""

import enum
import heapq
from dataclasses import dataclass, replace
from random import Random

from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.nodes import node_name


class Action(enum.StrEnum):
    KILL = "kill"  # Send SIGKILL.
    STOP = "stop"  # Send SIGTERM, so that the node leaves.
    START = "start"
    RESTART = "restart"  # Stop, and start again at once.
    PAUSE = "pause"  # Freeze the process. Its packets queue up.
    RESUME = "resume"
    DISCONNECT = "disconnect"  # Take the node off the gossip network. Clients still reach it.
    CONNECT = "connect"
    REPLACE = "replace"  # Kill a disconnected node, connect it, and start it.
    SHAPE = "shape"  # Drop, delay and reorder some packets.
    CLEAR = "clear"
    SPLIT = "split"  # Let the nodes reach only each other.
    DEAFEN = "deafen"  # Drop all incoming packets.
    MUTE = "mute"  # Drop all outgoing packets.
    HEAL = "heal"
    SKEW = "skew"  # Restart with a wrong clock.
    SYNC = "sync"  # Restart with the right clock.
    WIPE = "wipe"  # Empty the disk of a node that is down.
    BLACKOUT = "blackout"  # Kill all nodes at once, and start them again.
    ROTATE = "rotate"  # Change the cluster's key.
    RECOVER = "recover"  # Wait until every node takes writes.


class Fault(enum.Enum):
    """A fault is an action that begins it, and usually another that ends it."""

    KILL = (Action.KILL, Action.START)
    STOP = (Action.STOP, Action.START)
    RESTART = (Action.RESTART, None)
    PAUSE = (Action.PAUSE, Action.RESUME)
    DISCONNECT = (Action.DISCONNECT, Action.CONNECT)
    # Loses the writes that the node took while it was disconnected, unless it has a disk.
    FORGET = (Action.DISCONNECT, Action.REPLACE)
    SHAPE = (Action.SHAPE, Action.CLEAR)
    SPLIT = (Action.SPLIT, Action.HEAL)
    DEAFEN = (Action.DEAFEN, Action.HEAL)
    MUTE = (Action.MUTE, Action.HEAL)
    SKEW = (Action.SKEW, Action.SYNC)
    WIPE = (Action.WIPE, None)
    BLACKOUT = (Action.BLACKOUT, None)

    def __init__(self, begin_action: Action, end_action: Action | None) -> None:
        self.begin_action = begin_action
        self.end_action = end_action


@dataclass(frozen=True, order=True)
class Step:
    """One action, on one node or on several at once."""

    time: float
    nodes: tuple[int, ...]
    action: Action
    # Only for `SHAPE`.
    loss_percent: int = 0
    delay_ms: int = 0
    # Only for `SKEW`.
    skew_seconds: int = 0

    def __str__(self) -> str:
        words = [str(self.action)]
        if self.nodes:
            words.append(",".join(map(node_name, self.nodes)))
        if self.action == Action.SHAPE:
            words.append(f"{self.loss_percent}% {self.delay_ms}ms")
        if self.action == Action.SKEW:
            words.append(f"{self.skew_seconds:+d}s")
        return " ".join(words)


@dataclass(frozen=True)
class Uniform:
    """A uniform distribution."""

    low: float
    high: float

    @property
    def mean(self) -> float:
        return (self.low + self.high) / 2

    def draw(self, rng: Random) -> float:
        return rng.uniform(self.low, self.high)


# Clusters exist to survive crashes and partitions, so those are the most frequent faults.
FAULT_WEIGHTS = {
    Fault.KILL: 4,
    Fault.STOP: 2,
    Fault.RESTART: 2,
    Fault.PAUSE: 3,
    Fault.DISCONNECT: 3,
    Fault.FORGET: 1,
    Fault.SHAPE: 3,
    Fault.SPLIT: 3,
    Fault.DEAFEN: 1,
    Fault.MUTE: 1,
    Fault.SKEW: 2,
}
# No fault begins this close to the start or the end of a run.
MARGIN = 1.0
# A short fault ends before the peers can declare the node dead.
SHORT_FAULT = Uniform(0.3, 1.5)
SHORT_FAULT_SHARE = 0.4
# A long fault outlasts the bound within which all peers must notice it. Otherwise that bound would never be checked.
LONG_FAULT = Uniform(9.0, 13.0)
# A node's time between two faults. It is sometimes long enough to check the bound for noticing the node's return.
REST = Uniform(1.0, 12.0)
# Roughly this share of the nodes has a fault at any time.
FAULTY_SHARE = 0.5

# An isolated node has a later deadline for noticing that its peers are gone, especially in a large cluster. To test it,
# a run begins with one of these faults, which lasts ISOLATION_OVERTIME longer than that deadline.
ISOLATING_FAULTS = [Fault.DISCONNECT, Fault.FORGET, Fault.SPLIT, Fault.DEAFEN]
ISOLATION_OVERTIME = Uniform(1.0, 3.0)
# The isolation leaves less room for other faults, so it is skipped if the deadline exceeds this share of the run.
MAXIMUM_ISOLATION_SHARE = 0.6

BLACKOUT_INTERVAL = 15
ROTATION_INTERVAL = 20
LOSS_PERCENTAGES = [10, 20, 30]
DELAYS_MS = [0, 5, 20, 50]
# A wrong time zone or a suspended virtual machine puts a clock off by an hour. Nodes promise to tolerate a day.
SKEWS = [-3600, 3600]


def make(rng: Random, node_count: int, seconds: float) -> list[Step]:
    """All steps of a run, in order. At any time, at least one node has no fault."""
    planner = _Planner(rng, node_count, seconds)
    now = MARGIN
    planner.add_long_isolation(now)

    typical_duration = (LONG_FAULT.mean + SHORT_FAULT.mean) / 2
    concurrent_faults = node_count * FAULTY_SHARE
    # For that many faults to overlap, that many must begin within the duration of one.
    mean_gap = typical_duration / concurrent_faults
    while now < seconds - MARGIN:
        planner.add_random_fault(now)
        now += rng.expovariate(1 / mean_gap)
    return sorted(planner.steps)


class _Planner:
    def __init__(self, rng: Random, node_count: int, seconds: float) -> None:
        self.rng = rng
        self.nodes = range(node_count)
        self.seconds = seconds
        self.steps: list[Step] = []
        # For each node, the earliest time of its next fault.
        self.busy_until = [0.0] * node_count

    def add_long_isolation(self, now: float) -> None:
        bound = Bounds().members_when_isolated(len(self.nodes))
        if bound > self.seconds * MAXIMUM_ISOLATION_SHARE:
            return
        isolated, peer = self.rng.sample(self.nodes, 2)
        end = now + bound + ISOLATION_OVERTIME.draw(self.rng)
        fault = self.rng.choice(ISOLATING_FAULTS)
        self.steps += steps_of(self.rng, fault, (isolated,), now, end)
        self.busy_until[isolated] = end
        # The bound for a pair of nodes starts anew when either changes, so one peer gets no fault meanwhile.
        self.busy_until[peer] = end

    def add_random_fault(self, now: float) -> None:
        idle_nodes = [node for node in self.nodes if self.busy_until[node] <= now]
        if len(idle_nodes) <= 1:
            return
        [fault] = self.rng.choices(list(FAULT_WEIGHTS), weights=list(FAULT_WEIGHTS.values()))
        duration = SHORT_FAULT if self.rng.random() < SHORT_FAULT_SHARE else LONG_FAULT
        end = min(now + duration.draw(self.rng), self.seconds)
        targets = self._choose_targets(fault, idle_nodes)
        self.steps += steps_of(self.rng, fault, targets, now, end)

        rest_begins = end if fault.end_action else now
        for node in targets:
            self.busy_until[node] = rest_begins + REST.draw(self.rng)

    def _choose_targets(self, fault: Fault, idle_nodes: list[int]) -> tuple[int, ...]:
        """Chooses one node, or for a split several if possible. One idle node is always spared."""
        maximum_count = len(idle_nodes) - 1
        count = 1
        if fault == Fault.SPLIT and maximum_count >= 2:
            count = self.rng.randint(2, maximum_count)
        return tuple(sorted(self.rng.sample(idle_nodes, count)))


def make_with_blackouts(rng: Random, node_count: int, seconds: float) -> list[Step]:
    """Several short plans in a row. Between two of them, when all other faults have ended, comes a blackout."""
    part_count = max(2, round(seconds / BLACKOUT_INTERVAL))
    part_seconds = seconds / part_count
    steps = []
    for part in range(part_count):
        offset = part * part_seconds
        if part > 0:
            steps.append(Step(offset, tuple(range(node_count)), Action.BLACKOUT))
        for step in make(rng, node_count, part_seconds):
            steps.append(replace(step, time=offset + step.time))
    return steps


def with_few_wrong_clocks(steps: list[Step], node_count: int) -> list[Step]:
    """Turns skews into plain restarts, so that only one clock is wrong at a time, and any majority outvotes it.

    Otherwise the later write would not have to win. Two fast clocks that meet put all later generations ahead.
    """
    majority = node_count // 2 + 1
    may_skew = majority >= 3
    skewed = None
    result = []
    for step in steps:
        if step.action == Action.SKEW and may_skew and skewed is None:
            skewed = step.nodes
        elif step.action == Action.SYNC and step.nodes == skewed:
            skewed = None
        elif step.action in (Action.SKEW, Action.SYNC):
            step = Step(step.time, step.nodes, Action.RESTART)
        result.append(step)
    return result


def with_rotations(rng: Random, steps: list[Step], seconds: float) -> list[Step]:
    """Cuts the run into equal parts, and adds a key rotation at a random time in each, regardless of the faults."""
    part_count = max(1, round(seconds / ROTATION_INTERVAL))
    # A position of 1.5 is the middle of the second part.
    positions = [part + rng.random() for part in range(part_count)]
    times = [position * seconds / part_count for position in positions]
    rotations = [Step(time, nodes=(), action=Action.ROTATE) for time in times]
    # Simultaneous steps must keep their order, because a fault may end right before a blackout.
    return list(heapq.merge(steps, rotations, key=lambda step: step.time))


def steps_of(rng: Random, fault: Fault, nodes: tuple[int, ...], begin: float, end: float) -> list[Step]:
    """The steps that begin and end a fault of these nodes."""
    first = Step(begin, nodes, fault.begin_action)
    if fault == Fault.SHAPE:
        first = replace(first, loss_percent=rng.choice(LOSS_PERCENTAGES), delay_ms=rng.choice(DELAYS_MS))
    if fault == Fault.SKEW:
        first = replace(first, skew_seconds=rng.choice(SKEWS))
    if fault.end_action is None:
        return [first]
    return [first, Step(end, nodes, fault.end_action)]
