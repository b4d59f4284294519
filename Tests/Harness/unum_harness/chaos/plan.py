"""What goes wrong, and when: a pure function of the seed.

The plan is made before the run and does not depend on anything in it, so a seed gives the same faults at the same times
on every machine. How the nodes react differs from run to run; which faults they meet does not.
"""

import heapq
import operator
from dataclasses import dataclass, field, replace

from unum_harness.chaos.bounds import Bounds

# The weight of each kind of fault. Clusters exist because of kills and cuts; the others are rarer.
FAULTS = {
    "kill": 4,  # SIGKILL; started again when the fault ends
    "stop": 2,  # SIGTERM; it leaves, and is started again when the fault ends
    "restart": 2,  # SIGTERM, and started again at once
    "pause": 3,  # frozen: it handles no packet, and then all of them at once
    "disconnect": 3,  # off the gossip network; clients still reach it
    "forget": 1,  # disconnected and then killed: what was written only there is gone
    "shape": 3,  # datagrams are lost both ways, and arrive late and reordered
    "split": 3,  # several nodes still reach each other, but nobody else
    "deafen": 1,  # packets leave the node, but none arrives
    "mute": 1,  # packets arrive at the node, but none leaves it
    "skew": 2,  # restarted with its clock an hour off, and with the right one when the fault ends
}

# Some faults are over before the others can declare the node dead. The longer ones outlast the bound within which all must
# have noticed, or that would never be checked.
SHORT = (0.3, 1.5)
LONG = (9.0, 13.0)
# A node that is cut off may take longer to notice, especially in a large cluster. So each run begins with one of these cuts,
# which outlasts that bound by BEYOND seconds. The cut leaves less room for other faults, so it happens only if the bound is
# at most the share ALONE of the run.
CUTS = ["disconnect", "forget", "split", "deafen"]
BEYOND, ALONE = (1.0, 3.0), 0.6
# How long a node is left alone after a fault: now and then long enough for all to see it alive for the whole bound.
REST = (1.0, 12.0)
# If nodes have disks, the rough interval in seconds at which all of them are killed at once.
BLACKOUT = 15
# If nodes encrypt their datagrams, the rough interval in seconds at which the cluster gets a new key.
ROTATION = 20
# A wrong time zone or a suspended virtual machine puts a clock off by an hour. Nodes promise to tolerate a day.
SKEW = 3600


@dataclass(frozen=True, order=True)
class Step:
    """One thing to do to one node, or to several at once."""

    time: float
    nodes: tuple
    action: str
    parameters: tuple = field(default=())

    def __str__(self):
        return " ".join(
            filter(None, [self.action, ",".join(f"n{node + 1}" for node in self.nodes), *map(str, self.parameters)])
        )


def make(rng, nodes, seconds, bounds=Bounds()):
    """All steps of a run, in order. At any time at least one node has no fault."""
    steps, busy_until, now = [], [0.0] * nodes, 1.0
    alone = bounds.members_alone(nodes)
    if alone <= seconds * ALONE:
        # The bound on what a node says about another counts from the last change of either, so a second node gets no fault for as
        # long.
        hit, spared = rng.sample(range(nodes), 2)
        end = now + alone + rng.uniform(*BEYOND)
        steps += steps_of(rng, rng.choice(CUTS), (hit,), now, end)
        busy_until[hit] = busy_until[spared] = end
    # About half of the nodes are in trouble at any time.
    gap = (sum(LONG) + sum(SHORT)) / 4 / nodes * 2
    while now < seconds - 1:
        idle = [node for node in range(nodes) if busy_until[node] <= now]
        in_trouble = nodes - len(idle)
        if idle and in_trouble < nodes - 1:
            kind = rng.choices(list(FAULTS), weights=list(FAULTS.values()))[0]
            end = min(now + rng.uniform(*(SHORT if rng.random() < 0.4 else LONG)), seconds)
            most = min(nodes - 1 - in_trouble, len(idle))
            # A group needs two. Where only one is left, it is cut off alone.
            size = rng.randint(2, most) if kind == "split" and most > 1 else 1
            hit = tuple(sorted(rng.sample(idle, size)))
            steps += steps_of(rng, kind, hit, now, end)
            for node in hit:
                busy_until[node] = (now if kind == "restart" else end) + rng.uniform(*REST)
        now += rng.expovariate(1 / gap)
    return sorted(steps)


def make_with_blackouts(rng, nodes, seconds, bounds=Bounds()):
    """The same in several parts. Between two of them, when all other faults are over, all nodes are killed at once."""
    parts = max(2, round(seconds / BLACKOUT))
    length, steps = seconds / parts, []
    for begin in (part * length for part in range(parts)):
        if begin:
            steps.append(Step(begin, tuple(range(nodes)), "blackout"))
        steps += [replace(step, time=begin + step.time) for step in make(rng, nodes, length, bounds)]
    return steps


def with_rotations(rng, steps, seconds):
    """The same steps, and changes of the cluster's key among them: at any moment, whatever else goes wrong then."""
    parts = max(1, round(seconds / ROTATION))
    rotations = [Step((part + rng.random()) * seconds / parts, (), "rotate") for part in range(parts)]
    # Steps at the same time keep their order: a fault may end right before a blackout.
    return list(heapq.merge(steps, rotations, key=operator.attrgetter("time")))


def steps_of(rng, kind, hit, now, end):
    """How a fault of these nodes begins and ends."""
    begin = lambda action, *parameters: Step(now, hit, action, parameters)
    over = lambda action: Step(end, hit, action)
    match kind:
        case "restart":
            return [begin("restart")]
        case "kill" | "stop":
            return [begin(kind), over("start")]
        case "pause":
            return [begin("pause"), over("resume")]
        case "disconnect":
            return [begin("disconnect"), over("connect")]
        case "forget":
            return [begin("disconnect"), over("replace")]
        case "split" | "deafen" | "mute":
            return [begin(kind), over("heal")]
        case "skew":
            return [begin("skew", f"{rng.choice([-SKEW, SKEW]):+d}s"), over("sync")]
        case _:
            loss, delay = rng.choice([10, 20, 30]), rng.choice([0, 5, 20, 50])
            return [begin("shape", f"{loss}%", f"{delay}ms"), over("clear")]
