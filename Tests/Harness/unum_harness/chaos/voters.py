"""A run with voters: clients raise one counter at every node while faults go on, and `ledger.py` judges what they were told.

Who is alive, and how soon all know it, is checked by the other kind of run. Here a node may refuse any request during a
fault, as long as it reports the outcome correctly, and every node must take writes again afterwards.
"""

import collections
import math
import random
import threading
import time

from unum_harness.chaos import ledger, plan, queries
from unum_harness.chaos.faults import Faults
from unum_harness.chaos.judge import FIRST
from unum_harness.chaos.ledger import (
    ADD,
    BIT,
    DONE,
    MISMATCH,
    NOT_APPLIED,
    PLAIN_READ,
    READ,
    SWAP,
    TIMED,
    UNKNOWN,
    Entry,
    has_timer,
)
from unum_harness.chaos.plan import Step
from unum_harness.chaos.run import Run

# The first nodes vote, and the others forward their requests.
VOTERS = 3
# Each round has each of these once. All but the last hit a voter.
FAULTS = ["kill", "pause", "split", "wipe", "blackout"]
# Half of the time one of these hits another node meanwhile, which often leaves no quorum.
CONCURRENT_FAULTS = ["kill", "stop", "pause", "disconnect", "deafen", "mute", "shape"]
# Some faults end before a request's deadline of 2 s, and some after it, when the others have declared the node dead.
LENGTH = (0.2, 3.5)
REST = (0.2, 0.8)
# Each client stays with its node, or a paused node would soon hold them all. Two make batches of more than one operation.
CLIENTS_EACH = 2
# The longest pause between two requests of a client: ten clients leave most of two cores to the nodes.
THINK_TIME = 0.04
# A client waits this long after a failure. Each unknown write makes the upper bound of the counter one weaker.
BACKOFF = 0.2
# A quorum read succeeds only while no write is under way, and a timer ends only if nobody writes on top of it. So phases of writes,
# of timers and of reads take turns. They are about as long as faults, so most faults meet more than one.
PHASE_SECONDS = 2.0
# The share of writes in a read phase: a few a second, because no read can be stale while nothing changes.
RARE_WRITES = 0.01
# A timer phase spares one timer in so many, and writes on top of the others at once. More leave less time for timers to end.
SPARED_ONE_IN = 5
# The share of writes on top of a spared timer: about one in two seconds, so that a few race with its end, and most timers end.
RARE_CANCELLATIONS = 0.002
# The shortest duration that a node takes, for the most ends in a run.
TIMER_MILLISECONDS = 1000
# Adds never reach these bits. Two can overwrite each other, and more make the search for a linearization longer.
BITS = (40, 41)
# A run must see each kind of response this often in a second. The rarest, a condition that holds, comes ten times as often.
MINIMUM_EACH = 0.2
# One violation causes hundreds more, so only the first few of each kind are reported.
MAXIMUM_REPORTED = 5


def make_plan(rng, nodes, seconds):
    """Whole rounds of faults, for at least this many seconds. Each fault is over before the next one begins."""
    steps, now = [], 1.0
    while not steps or now < seconds:
        for kind in rng.sample(FAULTS, len(FAULTS)):
            end = now + rng.uniform(*LENGTH)
            steps += sorted(_fault(rng, kind, nodes, now, end))
            # A second empty disk before the first has been added as a voter would lose the quorum permanently.
            if kind in ("wipe", "blackout"):
                steps.append(Step(end, (), "recover"))
            now = end + rng.uniform(*REST)
    return steps


def _fault(rng, kind, nodes, now, end):
    if kind == "blackout":
        return [Step(now, tuple(range(nodes)), "blackout")]
    voter = rng.randrange(VOTERS)
    # Those that do not vote may end up on either side of a split.
    hit = (voter, *(node for node in range(VOTERS, nodes) if kind == "split" and rng.random() < 0.5))
    steps = plan.steps_of(rng, "kill" if kind == "wipe" else kind, hit, now, end)
    if kind == "wipe":
        steps.append(Step((now + end) / 2, hit, "wipe"))
    if rng.random() < 0.5:
        other = rng.choice([node for node in range(nodes) if node not in hit])
        steps += plan.steps_of(
            rng, rng.choice(CONCURRENT_FAULTS), (other,), *sorted(rng.uniform(now, end) for _ in range(2))
        )
    return steps


class VoterEpisodes(Faults):
    """The clients never pause here, and nobody else writes."""

    def _departure(self, node):
        return lambda: self.engine.stop(node)

    def blackout(self, nodes):
        self.apply("kill", nodes)
        for node in nodes:
            self.apply("start", (node,))


class Clients:
    """They add, compare and set, and read, and enter every request in the ledger."""

    def __init__(self, engine, report, seed, first=FIRST):
        self.engine, self.report, self.first, self.entries = engine, report, first, []
        # For each node, when its last acknowledged write began.
        self.written = [0.0] * engine.count
        self.has_phases = False
        self.ends = threading.Event()
        self.threads = [
            report.thread(
                f"of client {number}", self._work, number % engine.count, random.Random(f"{seed} client {number}")
            )
            for number in range(CLIENTS_EACH * engine.count)
        ]

    def start(self):
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.ends.set()
        for thread in filter(threading.Thread.is_alive, self.threads):
            thread.join()

    def _work(self, node, rng):
        known, pause = self.first, 0
        while not self.ends.wait(pause):
            kind = self._next_kind(rng, known)
            entry = self.ask(node, kind, *_arguments(rng, kind, known))
            # The counter moves quickly, so only a client that tries again at once has a chance. A timer stops the counter.
            if entry.outcome == MISMATCH and not has_timer(entry.stamp):
                entry = self.ask(node, kind, *_arguments(rng, kind, entry.stamp))
            known, pause = (entry.stamp, rng.uniform(0, THINK_TIME)) if entry.stamp else (known, BACKOFF)

    def _next_kind(self, rng, known):
        usual = [ADD, ADD, SWAP, READ, PLAIN_READ]
        if not self.has_phases:
            return rng.choice(usual)
        phase = ("writes", "timers", "reads")[int((time.monotonic() - self.report.begun) / PHASE_SECONDS) % 3]
        if phase == "writes":
            return rng.choice([*usual, BIT, TIMED])
        if phase == "reads":
            return ADD if rng.random() < RARE_WRITES else READ
        if not has_timer(known):
            return TIMED
        # What follows a timer is random, and the same for all clients.
        is_spared = known[3] % SPARED_ONE_IN == 0 and rng.random() > RARE_CANCELLATIONS
        return rng.choice([ADD, BIT, READ, PLAIN_READ] if is_spared else [SWAP, TIMED])

    def ask(self, node, kind, expected=None, argument=None):
        begun = time.monotonic()
        outcome, stamp = self._exchange(node, kind, expected, argument)
        entry = Entry(
            kind,
            outcome,
            begun - self.report.begun,
            time.monotonic() - self.report.begun,
            stamp,
            expected,
            argument,
            node,
        )
        self.entries.append(entry)
        if entry.has_written:
            self.written[node] = begun
        return entry

    def _exchange(self, node, kind, expected, argument):
        """The outcome, and the stamp if the response has it."""
        line = f"{'GET' if kind in (READ, PLAIN_READ) else 'POST'} {_path(kind, argument)}"
        condition = expected and f'If-Match: "{".".join(map(str, expected))}"'
        try:
            response = queries.ask(self.engine.client_address(node), line, condition, within=queries.WRITE_TIMEOUT)
        except queries.Refused as error:
            self.report.violation("refused", f"n{node + 1} gave a malformed answer to {error}")
            return UNKNOWN, None
        except queries.NoResponse as error:
            return NOT_APPLIED if isinstance(error.__cause__, ConnectionRefusedError) else UNKNOWN, None
        status, tag = response.status, queries.tag(response)
        if status in (503, 504):
            return NOT_APPLIED if status == 503 else UNKNOWN, None
        said = f"n{node + 1} answered {line} with {queries.summary(response)}"
        if not tag or status not in (200, 412 if expected else 409 if kind in (ADD, BIT) and has_timer(tag) else 200):
            self.report.violation("refused", said)
            return UNKNOWN, None
        # An add or a swap raises both the generation and the value by one. `Tests/Histories` checks the values of other writes.
        if not self.has_phases and tag != (tag[0], self.first[1] + tag[0]):
            self.report.violation("invented", said)
        return DONE if status == 200 else MISMATCH, tag


def _arguments(rng, kind, known):
    """The condition and the argument of a request. What follows a timer is random, so that no other write looks like its end."""
    if kind in (SWAP, TIMED):
        return known, (known[1] + 1, *((TIMER_MILLISECONDS, rng.getrandbits(32)) if kind == TIMED else ()))
    return None, (rng.choice(BITS), rng.random() < 0.5) if kind == BIT else None


def _path(kind, argument):
    if kind == BIT:
        return f"/set/bit-{argument[0]}/{'on' if argument[1] else 'off'}"
    paths = {
        ADD: "/add/1",
        SWAP: "/set/{}",
        TIMED: "/set/{}?for={}ms&then={}",
        READ: "/get?linearizable",
        PLAIN_READ: "/get",
    }
    return paths[kind].format(*argument or ())


class VotersRun(Run):
    def __init__(self, engine, seed, seconds, bounds, directory):
        steps = make_plan(random.Random(f"{seed} faults"), engine.count, seconds)
        seconds = math.ceil(steps[-1].time)
        if engine.encrypts:
            steps = plan.with_rotations(random.Random(f"{seed} rotations"), steps, seconds)
        super().__init__(engine, seed, seconds, bounds, directory, steps)
        engine.voters = VOTERS
        self.faults = VoterEpisodes(engine, self.truth, self.report, None, self.keys, seed)
        self.clients = Clients(engine, self.report, seed)
        self.recoveries, self.counter = [], 0

    def go(self):
        self.clients.start()
        try:
            if self._recover():
                self._start_watches()
                self._inject_faults()
                self._heal()
                self._recover()
        finally:
            self.clients.stop()
        self._judge()
        self._await_watches()
        self._check_watches()

    def _inject_faults(self):
        """The plan's clock stands still during a step, so that a slow engine does not shorten the faults."""
        now = 0.0
        for step in self._possible_steps():
            time.sleep(step.time - now)
            now = step.time
            if step.action != "recover":
                self.faults.do(step)
            elif not self._recover():
                break
        self.faults.finish_all()
        self._check_processes()

    def _recover(self):
        """Waits until every node has taken a new write, and says whether that was in time."""
        since = time.monotonic()
        self.recoveries.append(
            self._await("every node takes writes", lambda: min(self.clients.written) > since, self.bounds.start)
        )
        return self.recoveries[-1] <= self.bounds.start

    def _judge(self):
        # A write whose client gave up may still take effect, so the counter is read when all nodes agree.
        self._await("all nodes hold the same value", self._is_agreed, self.bounds.spread)
        self._await(
            "a linearizable read is answered", lambda: self.clients.ask(0, READ).outcome == DONE, self.bounds.response
        )
        entries, reported = self.clients.entries, collections.Counter()
        (self.directory / "ledger.log").write_text("".join(f"{entry!r}\n" for entry in entries))
        # Without that read the run has failed already, but the ledger may still say why.
        self.counter = next(
            (it.number for it in reversed(entries) if it.kind != PLAIN_READ and it.number is not None), 0
        )
        for kind, text in ledger.violations(entries, self.counter):
            reported[kind] += 1
            if reported[kind] <= MAXIMUM_REPORTED:
                self.report.violation(kind, text)

    def _check_coverage(self):
        seen = collections.Counter((entry.kind, entry.outcome) for entry in self.clients.entries)
        for kind, outcome in (ADD, DONE), (SWAP, DONE), (SWAP, MISMATCH), (READ, DONE), (PLAIN_READ, DONE):
            if seen[kind, outcome] < (least := MINIMUM_EACH * self.seconds):
                self.report.failure(
                    f"only {seen[kind, outcome]} '{kind}' requests ended as '{outcome}'; a run needs {least:g}"
                )

    def figures(self):
        done = len(ledger.writes(self.clients.entries, DONE))
        return (
            f"{done} writes, none lost or repeated; all nodes took writes again within {max(self.recoveries[1:]):.1f} s"
        )
