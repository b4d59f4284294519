"""One run: start the nodes, follow the plan while clients write and everything is watched, heal, judge, restart all."""

import operator
import random
import re
import shutil
import subprocess
import time
import traceback

from unum_harness.chaos import plan, queries
from unum_harness.chaos.causal import CausalClient
from unum_harness.chaos.faults import Faults
from unum_harness.chaos.judge import FIRST, Judge
from unum_harness.chaos.keys import Keys
from unum_harness.chaos.report import Report
from unum_harness.chaos.truth import CHANGING, DOWN, UP, Truth
from unum_harness.chaos.watch import Watch
from unum_harness.commands import CommandError

# Words that a process prints only when it crashes.
CRASH = re.compile(
    r"Fatal error|Precondition failed|Assertion failed|Program crashed|Segmentation fault|Illegal instruction"
    r"|Sanitizer:"
)
# The action that ends each fault that may be unavailable. Without the fault there is nothing to end.
ENDS = {"shape": "clear", "split": "heal", "deafen": "heal", "mute": "heal", "skew": "sync"}


class Run:
    def __init__(self, engine, seed, seconds, bounds, directory, steps=None, pace=1.0):
        """`steps` replaces the plan of the seed, and `pace` says how much more often than usual the nodes are asked."""
        self.engine, self.seed, self.seconds, self.bounds, self.directory = engine, seed, seconds, bounds, directory
        self.report = Report((directory / "events.log").open("w"))
        self.truth = Truth(engine.count, bounds.spread, bounds.last_write, engine.keeps)
        addresses = [engine.gossip_address(node) for node in range(engine.count)]
        self.judge = Judge(self.truth, bounds, addresses, self.report.violation)
        self.watch = Watch(engine, self.truth, self.judge, self.report, seed, pace)
        self.causal = CausalClient(engine, self.truth, self.judge, self.report, seed)
        self.watch.add_writer(self.causal.step)
        make = plan.make_with_blackouts if engine.keeps else plan.make
        self.steps = make(random.Random(f"{seed} faults"), engine.count, seconds, bounds) if steps is None else steps
        self.pace = pace
        if engine.encrypts and steps is None:
            # Rotations have their own random numbers, so that all other faults of a seed stay the same.
            self.steps = plan.with_rotations(random.Random(f"{seed} rotations"), self.steps, seconds)
        self.keys = Keys(engine, self.truth, self.report, bounds.response, pace)
        self.faults = Faults(engine, self.truth, self.report, self.watch, self.keys, seed)
        # Figures for the verdict.
        self.final, self.lost, self.value_after = None, [], 0.0

    # The course of a run.

    def attempt(self):
        """Does the run. If the engine or this script fails, that is noted as a failure, because the nodes are not to
        blame."""
        try:
            self._start()
            self.go()
            self._check_logs()
            self._check_coverage()
        except (CommandError, OSError, subprocess.TimeoutExpired) as error:
            self.report.failure(" ".join(str(error).split()))
        except Exception as error:
            traceback.print_exc()
            self.report.failure(f"an error in the script itself: {error!r}")

    def _start(self):
        voters = f"{self.engine.voters} vote, " if self.engine.voters else ""
        self.report.say(
            f"seed {self.seed}: {self.engine.count} nodes, {voters}{self.seconds} s of faults, events in {self.directory}"
        )
        if self.engine.encrypts:
            self.keys.hand_out()
        self.engine.up()
        # The engine may have had to take another subnet than the first.
        self.judge.locate([self.engine.gossip_address(node) for node in range(self.engine.count)])
        for node in range(self.engine.count):
            self.truth.change(node, UP, time.monotonic(), new_process=True)

    def go(self):
        self.watch.start_reading()
        try:
            self._await("all nodes know each other", self._is_fully_joined, self.bounds.start)
            self._start_watches()
            self.watch.start_writing()
            self._inject_faults()
            self._heal()
            self.watch.stop_writing()
            self._judge()
            if self.final:
                self._await_watches()
                self._check_conditions()
            if self.report.kinds:
                # A restarted node no longer knows what it did before.
                self._keep_traces()
            self._restart_all()
        finally:
            self.watch.stop()
        if not self.report.kinds:
            self._await_watches()
            if not self.engine.keeps:
                self._start_over()
        self._check_watches()

    def _possible_steps(self):
        missing = self.engine.cannot()
        for action, why in missing.items():
            self.report.say(f"skipping the fault {action}: {why}")
        left_out = {*missing, *(ENDS.get(action) for action in missing)}
        return [step for step in self.steps if step.action not in left_out]

    def _inject_faults(self):
        steps, started = self._possible_steps(), time.monotonic()
        for step in steps:
            self._pass_time(started + step.time)
            self.faults.do(step)
            if step.action == "blackout":
                self._recover()
        self._pass_time(started + self.seconds)
        self.faults.finish_all()

    def _recover(self):
        """After a blackout, each node alone must hold what it ever acknowledged; then all must hold the greatest of those
        stamps."""
        nodes = range(self.engine.count)
        required = [self.truth.required(node, time.monotonic()) or FIRST for node in nodes]
        self._await(
            "each node, still alone, holds what it acknowledged",
            lambda: all(map(operator.ge, self._stamps(nodes), required)),
            self.bounds.response,
            kind="lost",
        )
        for node in nodes:
            self.faults.apply("connect", (node,))
        greatest = max(self.truth.acknowledged, default=FIRST)
        self._await(
            f"all nodes hold {greatest}, the greatest acknowledged write, or a greater one",
            lambda: min(self._stamps(nodes)) >= greatest,
            self.bounds.spread,
            kind="lost",
        )
        self.watch.resume_writers()

    def _pass_time(self, until):
        """Waits, and meanwhile checks that the processes are still running."""
        while True:
            self._check_processes()
            left = until - time.monotonic()
            if left <= 0:
                return
            time.sleep(min(left, 1.0))

    def _check_processes(self):
        for text in self.engine.failures():
            self.report.failure(text)
        for node, state in enumerate(self.truth.view()):
            if state.name in (DOWN, CHANGING) or (status := self.engine.ended(node)) is None:
                continue
            # Somebody may have asked it to stop while we checked.
            if self.truth.view()[node].epoch != state.epoch:
                continue
            self.truth.change(node, DOWN, time.monotonic())
            self.truth.ended(node)
            self.report.violation("ended", f"n{node + 1} ended by itself with status {status}")

    # Healing and judging.

    def _heal(self):
        """The plan ends all its faults, so a node that is still down has ended by itself."""
        for node, state in enumerate(self.truth.view()):
            if state.name == DOWN:
                self.faults.apply("start", (node,))
        self.report.say("healed")

    def _judge(self):
        self.judge.judge_ends()
        now = time.monotonic()
        self.value_after = self._await("all nodes hold the same value", self._is_agreed, self.bounds.spread)
        self._await("all nodes know each other", self._is_fully_joined, self.bounds.members, since=now)
        if self.final:
            # Without disks a watcher may have a greater stamp, which was lost with the processes that held it.
            self._await(
                "all watchers have the last value", lambda: min(self.watch.seen) >= self.final, self.bounds.spread
            )
            self._await(
                "all nodes know that all hold it", self._is_known, self.bounds.copies(self.engine.count), since=now
            )
        floor = self.truth.floor(time.monotonic())
        if self.final and floor and self.final < floor:
            self.report.violation("lost", f"all hold {self.final}, but {floor} was acknowledged and must be there")
        self.lost = [it for it in self.truth.acknowledged if self.final and it > self.final]
        if self.lost:
            self.report.say(
                f"{len(self.lost)} acknowledged writes ended with the processes that held them, up to {max(self.lost)}"
            )

    def _check_conditions(self):
        """Comes after the judgement of the last value, because these writes would hide a loss."""
        bound, nodes = self.bounds.spread, range(self.engine.count)
        if not self.causal.writes_in_order(self.final, bound):
            return self.report.violation(
                "late", f"not within {bound:g} s: each node serves a client that passes its ETag"
            )
        last = self.causal.seen
        self.causal.pass_unwritten_stamp(0)
        self._await(
            f"all nodes hold {last}, the last write of a client that passes its ETag",
            lambda: set(self._stamps(nodes)) == {last},
            bound,
            kind="lost",
        )

    def _restart_all(self):
        """Restarts one node after the other, as an upgrade does, while a client writes to it.

        Every node must take writes, a stopping node must pass the value on, and a returning node must get it back.
        """
        rng = random.Random(f"{self.seed} restarts")
        nodes = range(self.engine.count)
        for node in rng.sample(nodes, len(nodes)):
            if stamp := self.faults.stop((node,)):
                others = [other for other in nodes if other != node]
                self._await(
                    f"n{node + 1} stopped, and the others hold its last write, {stamp}",
                    lambda: min(self._stamps(others)) >= stamp,
                    self.bounds.last_write,
                    kind="lost",
                )
            self.faults.apply("start", (node,))
            if stamp:
                self._await(
                    f"n{node + 1} is back and holds {stamp}",
                    lambda: min(self._stamps((node,))) >= stamp,
                    self.bounds.ready,
                    kind="lost",
                )

    def _start_over(self):
        """A cluster without disks loses its value, so the watches must go back. After other faults, later writes spare them that."""
        nodes = range(self.engine.count)
        self.faults.apply("kill", nodes)
        for node in nodes:
            self.faults.apply("start", (node,))
        self._await(
            f"all nodes were killed, and start over with {FIRST}",
            lambda: set(self._stamps(nodes)) == {FIRST},
            self.bounds.start,
        )
        self._await_watches()

    def _start_watches(self):
        """One `unum watch` can choose among all nodes, and one depends on a single node, as a sidecar does."""
        self.engine.start_watch("watch-all", range(self.engine.count))
        self.engine.start_watch("watch-n1", (0,))
        self._await("each `unum watch` has a value", lambda: None not in self._watched_values(), self.bounds.start)

    def _watched_values(self):
        """The last value that each watch printed; None if it has printed none."""
        for name in self.engine.watches:
            values = re.findall(r"^(-?\d+)\n", self.engine.watch_output(name), re.M)
            yield int(values[-1]) if values else None

    def _await_watches(self):
        is_so = lambda: (
            len({*self._watched_values(), *(stamp[1] for stamp in self._stamps(range(self.engine.count)))}) == 1
        )
        self._await("each `unum watch` has the value of all nodes", is_so, self.bounds.follow, kind="stale")

    def _check_watches(self):
        for name in self.engine.watches:
            if (status := self.engine.watch_ended(name)) is not None:
                self.report.violation("ended", f"{name} ended by itself with status {status}")

    def _await(self, what, condition, bound, since=None, kind="late"):
        """The time until the condition held. If that is longer than the bound, it is a violation, even though the condition
        held."""
        since = since or time.monotonic()
        while True:
            is_so = condition()
            taken = time.monotonic() - since
            if taken > bound:
                self.report.violation(kind, f"not within {bound:g} s: {what}")
                return taken
            if is_so:
                self.report.say(f"{what}: after {taken:.2f} s")
                return taken
            self._check_processes()
            time.sleep(0.02 / self.pace)

    def _stamps(self, nodes):
        """What these nodes hold; something less than any stamp for one that does not respond."""
        for node in nodes:
            try:
                yield queries.stamp(self.engine.client_address(node))
            except queries.NoResponse:
                yield (-1, 0)

    def _is_agreed(self):
        """Whether all nodes respond and hold the same stamp, which is the final one then: nobody writes any more."""
        stamps = set(self._stamps(range(self.engine.count)))
        if len(stamps) == 1 and min(stamps) >= (0, 0):
            self.final = stamps.pop()
        return self.final is not None

    def _is_fully_joined(self):
        """Whether every node is ready and lists every node as alive."""
        wanted = set(self.judge.by_address)
        try:
            for node in range(self.engine.count):
                address = self.engine.client_address(node)
                alive = {it["address"] for it in queries.members(address) if it["status"] == "alive"}
                if not wanted <= alive or queries.ask(address, "GET /readyz").status != 200:
                    return False
        except queries.NoResponse:
            return False
        return True

    def _is_known(self):
        """Whether every node's list shows that every node holds the final stamp."""
        wanted = {(address, self.final) for address in self.judge.by_address}
        try:
            return all(
                wanted <= {(it["address"], (it["generation"], it["value"])) for it in queries.members(address)}
                for address in map(self.engine.client_address, range(self.engine.count))
            )
        except queries.NoResponse:
            return False

    def _check_logs(self):
        for node in range(self.engine.count):
            for line in self.engine.logs(node).splitlines():
                if CRASH.search(line):
                    self.report.violation("ended", f"n{node + 1} wrote: {line.strip()[:200]}")

    def _check_coverage(self):
        """A run that hardly asked anything would find nothing."""
        for what, seen, least in (
            (
                "observations of nodes",
                sum(self.judge.observations),
                self.bounds.observations_each * self.engine.count * self.seconds,
            ),
            ("acknowledged writes", sum(self.watch.confirmed), self.bounds.writes * self.seconds),
            ("observations of the node that was seen least", min(self.judge.observations), 1),
            ("events of the watcher that got fewest", min(self.watch.events), self.bounds.watched_each * self.seconds),
            ("hops of the watcher that hopped least", min(self.watch.hops), self.bounds.watched_each * self.seconds),
            ("answers to the client that passes its ETag", self.causal.met, self.bounds.conditions * self.seconds),
        ):
            if seen < least:
                self.report.failure(f"only {seen} {what}, fewer than the {least:g} that a run needs")

    def keep_evidence(self):
        """Leaves each node's log and trace, and each watch's output, in the directory."""
        for node in range(len(self.engine.nodes)):
            self.engine.path(node, "log").write_text(self.engine.logs(node))
        for name in self.engine.watches:
            (self.directory / f"{name}.log").write_text(self.engine.watch_output(name))
        self._keep_traces()

    def _keep_traces(self):
        """What each node did lately, by its own replay."""
        for node in range(len(self.engine.nodes)):
            try:
                if not (path := self.engine.path(node, "trace")).exists():
                    path.write_text(queries.trace(self.engine.client_address(node)))
            except queries.NoResponse as error:
                self.report.say(f"no trace of n{node + 1}: {error}")

    def close(self, keep):
        self.report.file.close()
        if not keep:
            shutil.rmtree(self.directory, ignore_errors=True)
