"""What all kinds of run share: starting the cluster, waiting within bounds, checking processes, and the verdict."""

import abc
import re
import shutil
import subprocess
import time
import traceback
from collections.abc import Callable, Iterable

from unum_harness.chaos import queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.engines.base import Engine
from unum_harness.chaos.faults import Faults
from unum_harness.chaos.keys import Keys
from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.plan import Step
from unum_harness.chaos.report import Kind, Report, RunStatus, Verdict
from unum_harness.chaos.truth import Status, Truth
from unum_harness.commands import CommandError
from unum_harness.stamp import Stamp

# Words that a process prints only when it crashes.
CRASH = re.compile(
    r"Fatal error|Precondition failed|Assertion failed|Program crashed|Segmentation fault|Illegal instruction"
    r"|Sanitizer:"
)
# Seconds between two tries of an awaited condition.
POLL_INTERVAL = 0.02
# Seconds between two checks that the processes still run, while nothing else happens.
PROCESS_CHECK_INTERVAL = 1.0


class Run(abc.ABC):
    def __init__(self, engine: Engine, seed: int, seconds: int, bounds: Bounds) -> None:
        self.engine = engine
        self.seed = seed
        self.seconds = seconds
        self.bounds = bounds
        self.directory = engine.directory
        self.nodes = range(engine.node_count)
        self.report = Report((self.directory / "events.log").open("w"))
        self.truth = Truth(engine.node_count, bounds.spread, bounds.handover, engine.has_disks)
        self.keys = Keys(engine, self.truth, self.report, bounds.response)
        self.faults = Faults(engine, self.truth, self.report, self.keys, seed)
        # The stamp on which all nodes agreed after the faults.
        self.final_stamp: Stamp | None = None

    @abc.abstractmethod
    def run_scenario(self) -> None:
        """Runs clients and injects faults, once the nodes have been started."""

    @abc.abstractmethod
    def check_coverage(self) -> None:
        """Reports a failure if the run has observed too little to prove anything."""

    @abc.abstractmethod
    def summary(self) -> str:
        """The figures for the verdict of a run that has passed."""

    def execute(self) -> None:
        """An error of the engine or of this script is reported as a failure, because the nodes are not to blame."""
        try:
            self._start_cluster()
            self.run_scenario()
            self._check_logs()
            self.check_coverage()
        except (CommandError, OSError, subprocess.TimeoutExpired) as error:
            single_line = " ".join(str(error).split())
            self.report.failure(single_line)
        except Exception as error:
            traceback.print_exc()
            self.report.failure(f"an error in the script itself: {error!r}")

    def verdict(self, expected: Kind | None = None) -> Verdict:
        """If a kind of violation is expected, the run passes only by finding that kind."""
        violations = self.report.violations
        see_logs = f"See the logs of seed {self.seed} in {self.directory}"
        # A violation counts even if the run itself has failed.
        if violations and expected is None:
            return Verdict(RunStatus.FAILED, f"FAILED: {violations[0].text}. {see_logs}")
        if self.report.failures:
            return Verdict(RunStatus.INCONCLUSIVE, f"NOTHING PROVED: {self.report.failures[0]}. {see_logs}")
        if expected is None:
            return Verdict(RunStatus.PASSED, f"OK: {self.summary()}.")
        for violation in violations:
            if violation.kind == expected:
                return Verdict(RunStatus.PASSED, f"FOUND: {violation.text}.")
        return Verdict(RunStatus.FAILED, f"NOT FOUND: no violation of the kind '{expected}'. {see_logs}")

    def close(self, keep_files: bool) -> None:
        self.report.file.close()
        if not keep_files:
            shutil.rmtree(self.directory, ignore_errors=True)

    # Starting and healing.

    def _start_cluster(self) -> None:
        cluster = f"{self.engine.node_count} nodes"
        if self.engine.voter_count:
            cluster += f", {self.engine.voter_count} vote"
        self.report.log(f"seed {self.seed}: {cluster}, {self.seconds} s of faults, events in {self.directory}")
        if self.engine.is_encrypted:
            self.keys.install_first_key()
        self.engine.up()
        for node in self.nodes:
            self.truth.change(node, Status.UP, time.monotonic(), new_process=True)

    def _supported_steps(self, steps: list[Step]) -> list[Step]:
        for fault, reason in self.engine.unsupported_faults().items():
            self.report.log(f"skipping the fault {fault.begin_action}: {reason}")
            steps = [step for step in steps if step.action not in (fault.begin_action, fault.end_action)]
        return steps

    def _heal(self) -> None:
        """Starts the nodes that have exited by themselves. The plan has already ended all its own faults."""
        for node, state in enumerate(self.truth.states()):
            if state.status == Status.DOWN:
                self.faults.start(node)
        self.report.log("healed")

    # Waiting.

    def _await(
        self,
        description: str,
        condition: Callable[[], object],
        bound: float,
        *,
        since: float | None = None,
        kind: Kind = Kind.LATE,
    ) -> float:
        """Waits for the condition, and returns the elapsed seconds. Exceeding the bound is a violation of `kind`."""
        if since is None:
            since = time.monotonic()
        while True:
            is_met = condition()
            elapsed = time.monotonic() - since
            if elapsed > bound:
                self.report.violation(kind, f"not within {bound:g} s: {description}")
                return elapsed
            if is_met:
                self.report.log(f"{description}: after {elapsed:.2f} s")
                return elapsed
            self._check_processes()
            time.sleep(POLL_INTERVAL)

    def _sleep_until(self, deadline: float) -> None:
        while True:
            self._check_processes()
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                return
            time.sleep(min(remaining, PROCESS_CHECK_INTERVAL))

    def _await_agreement(self) -> float:
        """Sets `final_stamp` if the nodes come to agree, and returns the elapsed seconds. Writes must have stopped."""

        def nodes_agree() -> bool:
            self.final_stamp = self._common_stamp()
            return self.final_stamp is not None

        return self._await("all nodes hold the same value", nodes_agree, self.bounds.spread)

    # Queries.

    def _stamps(self, nodes: Iterable[int]) -> list[Stamp | None]:
        """The stamp of each node; None for a node that does not respond."""
        return [queries.try_stamp(self.engine.client_address(node)) for node in nodes]

    def _common_stamp(self) -> Stamp | None:
        """The stamp that all nodes hold; None if they disagree, or if one does not respond."""
        stamps = set(self._stamps(self.nodes))
        return stamps.pop() if len(stamps) == 1 else None

    def _is_fully_joined(self) -> bool:
        """Whether every node is ready and lists every node as alive."""
        try:
            return all(self._has_joined(node) for node in self.nodes)
        except queries.QueryError:
            return False

    def _has_joined(self, node: int) -> bool:
        address = self.engine.client_address(node)
        alive = {member.address for member in queries.members(address) if member.status == "alive"}
        if not alive.issuperset(self.engine.member_addresses()):
            return False
        return queries.ask(address, "GET /readyz").status == 200

    # The processes of `unum watch`.

    def _start_watches(self) -> None:
        """One watch can choose among all nodes. The other depends on a single node, as a sidecar does."""
        self.engine.start_watch("watch-all", self.nodes)
        self.engine.start_watch("watch-n1", nodes=[0])
        self._await("each `unum watch` has a value", lambda: None not in self._watched_values(), self.bounds.start)

    def _watched_values(self) -> set[int | None]:
        return {self._last_printed_value(name) for name in self.engine.watches}

    def _last_printed_value(self, watch: str) -> int | None:
        values = re.findall(r"^(-?\d+)\n", self.engine.watch_output(watch), re.MULTILINE)
        return int(values[-1]) if values else None

    def _await_watches(self) -> None:
        description = "each `unum watch` has the value of all nodes"
        self._await(description, self._watches_are_current, self.bounds.watch, kind=Kind.STALE)

    def _watches_are_current(self) -> bool:
        # Only without disks may the cluster lose a write that a watch has.
        followers = [name for name in self.engine.watches if self.engine.has_disks or not self._is_ahead(name)]
        watched_values = {self._last_printed_value(name) for name in followers}
        stamps = self._stamps(self.nodes)
        if None in stamps:
            return False
        node_values = {stamp.value for stamp in stamps if stamp}
        return len(node_values) == 1 and watched_values <= node_values

    def _is_ahead(self, watch: str) -> bool:
        """Whether the watch's last message says that it keeps a value which the nodes lack."""
        messages: list[str] = re.findall(r"^unum: .*", self.engine.watch_output(watch), re.MULTILINE)
        return bool(messages) and "is behind this watch" in messages[-1]

    def _check_watches_still_run(self) -> None:
        for name in self.engine.watches:
            status = self.engine.watch_exit_status(name)
            if status is not None:
                self.report.violation(Kind.ENDED, f"{name} ended by itself with status {status}")

    # Crashes and evidence.

    def _check_processes(self) -> None:
        for failure in self.engine.failures():
            self.report.failure(failure)
        for node, state in enumerate(self.truth.states()):
            if state.status in (Status.DOWN, Status.CHANGING):
                continue
            exit_status = self.engine.exit_status(node)
            # Another thread may have stopped the node meanwhile.
            if exit_status is None or self.truth.has_changed(node, state):
                continue
            self.truth.change(node, Status.DOWN, time.monotonic())
            self.truth.record_exit(node)
            self.report.violation(Kind.ENDED, f"{node_name(node)} ended by itself with status {exit_status}")

    def _check_logs(self) -> None:
        for node in self.nodes:
            for line in self.engine.logs(node).splitlines():
                if CRASH.search(line):
                    self.report.violation(Kind.ENDED, f"{node_name(node)} wrote: {line.strip()[:200]}")

    def save_evidence(self) -> None:
        """Saves each node's log and each watch's output in the run's directory."""
        for node in self.engine.created_nodes():
            self.engine.path(node, "log").write_text(self.engine.logs(node))
        for name in self.engine.watches:
            (self.directory / f"{name}.log").write_text(self.engine.watch_output(name))
