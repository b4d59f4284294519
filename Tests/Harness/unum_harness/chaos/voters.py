"""A run with voters: clients raise one counter at every node while faults go on, and `ledger.py` checks the responses.

During a fault, a node may refuse any request, as long as it reports the outcome correctly. Afterwards, every node must
take writes again. Failure detection is checked only by the run without voters.
"""

import collections
import math
import time
from random import Random

from unum_harness.chaos import ledger, plan
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.counter_clients import CounterClients
from unum_harness.chaos.engines.base import Engine
from unum_harness.chaos.ledger import Operation, Outcome
from unum_harness.chaos.plan import Action, Fault, Step, Uniform
from unum_harness.chaos.report import Kind
from unum_harness.chaos.run import Run

# The first nodes vote, and the others forward their requests.
VOTER_COUNT = 3
# Each round has each of these faults once. A blackout hits all nodes, and the others hit a voter.
MAIN_FAULTS = [Fault.KILL, Fault.PAUSE, Fault.SPLIT, Fault.WIPE, Fault.BLACKOUT]
# One of these may hit another node meanwhile, which often leaves no quorum.
CONCURRENT_FAULTS = [Fault.KILL, Fault.STOP, Fault.PAUSE, Fault.DISCONNECT, Fault.DEAFEN, Fault.MUTE, Fault.SHAPE]
CONCURRENT_FAULT_CHANCE = 0.5
# Some faults end before a request's deadline of 2 s, and some after it, when the peers have declared the node dead.
FAULT_SECONDS = Uniform(0.2, 3.5)
REST_SECONDS = Uniform(0.2, 0.8)

# A run proves nothing unless it sees each of these responses.
REQUIRED_RESPONSES = [
    (Operation.ADD, Outcome.DONE),
    (Operation.COMPARE_AND_SET, Outcome.DONE),
    (Operation.COMPARE_AND_SET, Outcome.MISMATCH),
    (Operation.READ, Outcome.DONE),
    (Operation.PLAIN_READ, Outcome.DONE),
]
# How often per second a run must see each of them. The rarest, a successful compare-and-set, comes ten times as often.
MINIMUM_RESPONSE_RATE = 0.2
# One violation causes hundreds more, so only the first few of each kind are reported.
MAXIMUM_REPORTED = 5


def make_plan(rng: Random, node_count: int, seconds: float) -> list[Step]:
    """Whole rounds of faults, for at least this many seconds. Each main fault ends before the next one begins."""
    steps: list[Step] = []
    now = plan.MARGIN
    while not steps or now < seconds:
        for fault in rng.sample(MAIN_FAULTS, len(MAIN_FAULTS)):
            end = now + FAULT_SECONDS.draw(rng)
            steps += _plan_main_fault(rng, fault, node_count, now, end)
            # If a second disk were wiped before the first node votes again, the quorum would be lost permanently.
            if fault in (Fault.WIPE, Fault.BLACKOUT):
                steps.append(Step(end, nodes=(), action=Action.RECOVER))
            now = end + REST_SECONDS.draw(rng)
    return steps


def _plan_main_fault(rng: Random, fault: Fault, node_count: int, begin: float, end: float) -> list[Step]:
    if fault == Fault.BLACKOUT:
        return [Step(begin, tuple(range(node_count)), Action.BLACKOUT)]
    targets = _choose_targets(rng, fault, node_count)
    if fault == Fault.WIPE:
        steps = plan.steps_of(rng, Fault.KILL, targets, begin, end)
        steps.append(Step((begin + end) / 2, targets, Action.WIPE))
    else:
        steps = plan.steps_of(rng, fault, targets, begin, end)
    if rng.random() < CONCURRENT_FAULT_CHANCE:
        other_nodes = [node for node in range(node_count) if node not in targets]
        steps += _plan_concurrent_fault(rng, other_nodes, Uniform(begin, end))
    return sorted(steps)


def _choose_targets(rng: Random, fault: Fault, node_count: int) -> tuple[int, ...]:
    targets = [rng.randrange(VOTER_COUNT)]
    if fault == Fault.SPLIT:
        # Each node that does not vote ends up on a random side.
        targets += [node for node in range(VOTER_COUNT, node_count) if rng.random() < 0.5]
    return tuple(targets)


def _plan_concurrent_fault(rng: Random, candidates: list[int], period: Uniform) -> list[Step]:
    node = rng.choice(candidates)
    fault = rng.choice(CONCURRENT_FAULTS)
    times = [period.draw(rng), period.draw(rng)]
    return plan.steps_of(rng, fault, (node,), begin=min(times), end=max(times))


class VotersRun(Run):
    def __init__(self, engine: Engine, seed: int, seconds: int, bounds: Bounds, has_phases: bool = False) -> None:
        self.steps = make_plan(Random(f"{seed} faults"), engine.node_count, seconds)
        planned_seconds = math.ceil(self.steps[-1].time)
        if engine.is_encrypted:
            self.steps = plan.with_rotations(Random(f"{seed} rotations"), self.steps, planned_seconds)
        super().__init__(engine, seed, planned_seconds, bounds)
        engine.voter_count = VOTER_COUNT
        self.clients = CounterClients(engine, self.report, seed, has_phases=has_phases)
        # How long it took until every node took writes: after the start, and then after faults.
        self._seconds_until_writable: list[float] = []

    def run_scenario(self) -> None:
        self.clients.start()
        try:
            is_writable = self._await_writes()
            if is_writable:
                self._start_watches()
                self._inject_faults()
                self._heal()
                self._await_writes()
        finally:
            self.clients.stop()
        self._check_ledger()
        self._await_watches()
        self._check_watches_still_run()

    def check_coverage(self) -> None:
        counts = collections.Counter((entry.operation, entry.outcome) for entry in self.clients.entries)
        minimum = MINIMUM_RESPONSE_RATE * self.seconds
        for operation, outcome in REQUIRED_RESPONSES:
            count = counts[operation, outcome]
            if count < minimum:
                self.report.failure(
                    f"only {count} '{operation}' requests ended as '{outcome}'; a run needs {minimum:g}"
                )

    def summary(self) -> str:
        count = len(ledger.writes(self.clients.entries, Outcome.DONE))
        _start, *recoveries = self._seconds_until_writable
        return f"{count} writes, none lost or repeated; all nodes took writes again within {max(recoveries):.1f} s"

    def _inject_faults(self) -> None:
        # The plan's clock stands still during a step, so that a slow engine does not shorten the faults.
        plan_time = 0.0
        for step in self._supported_steps(self.steps):
            time.sleep(step.time - plan_time)
            plan_time = step.time
            if step.action == Action.RECOVER:
                has_recovered = self._await_writes()
                if not has_recovered:
                    break
            else:
                self.faults.perform(step)
        self.faults.await_all_actions()
        self._check_processes()

    def _await_writes(self) -> bool:
        """Waits until every node has taken a new write. Returns whether that happened in time."""
        since = time.monotonic()
        bound = self.bounds.start
        elapsed = self._await("every node takes writes", lambda: self.clients.all_nodes_took_writes(since), bound)
        self._seconds_until_writable.append(elapsed)
        return elapsed <= bound

    def _check_ledger(self) -> None:
        counter = self._read_final_counter()
        entries = self.clients.entries
        (self.directory / "ledger.log").write_text("".join(f"{entry!r}\n" for entry in entries))
        counts: collections.Counter[Kind] = collections.Counter()
        for violation in ledger.violations(entries, counter):
            counts[violation.kind] += 1
            if counts[violation.kind] <= MAXIMUM_REPORTED:
                self.report.violation(violation.kind, violation.text)

    def _read_final_counter(self) -> int:
        # A write may still take effect after its client has given up, so the nodes must agree first.
        self._await_agreement()
        self._await(
            "a linearizable read is answered", lambda: self.clients.linearizable_read(node=0), self.bounds.response
        )
        # If that read has failed, use the last linearizable response, so that the ledger may still show the cause.
        for entry in reversed(self.clients.entries):
            if entry.stamp and entry.operation != Operation.PLAIN_READ:
                return entry.generation
        return 0
