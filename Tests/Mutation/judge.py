"""Runs the tests and the simulator's trials on mutants. Each CPU core works on one mutant at a time.

A *trial* is one simulated cluster with random faults. A mutant that neither tests nor trials catch is a *survivor*.
"""

import concurrent.futures
import dataclasses
import json
import os
import re
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

from mutant import Mutant

NO_MUTANT = 0  # in place of a mutant's number
ALL_TESTS = "UnumCoreTests"
FAILED_TEST_PREFIX = "✘ Test "
COLOUR_CODE = re.compile(r"\x1b\[[0-9;]*m")
MAXIMUM_REASON_LENGTH = 150

# The simulated time with faults in each trial. Longer trials find little more, because each seed has different faults
# from its first second on.
TRIAL_SECONDS = 10
# Trials run in batches, because most mutants that trials catch break one of the first trials.
TRIALS_PER_BATCH = 100
FIRST_SEED = 100_001

# A mutant that exceeds a limit counts as caught. The limits are in CPU time, so that other work on the machine cannot
# get a process killed. The tests take a minute or more, and a batch of trials takes some seconds.
TESTS_CPU_SECONDS = 400
TRIALS_CPU_SECONDS = 240
# A process that is blocked for ever uses no CPU time, so there is a wall-clock limit too.
WALL_CLOCK_SECONDS = 4 * 3600
MEMORY_KIB = 4 * 1024 * 1024


@dataclasses.dataclass
class Verdict:
    caught_by: Literal["tests", "trials"] | None
    reason: str = ""
    # For a survivor: the hashes of all that happened in its trials.
    trial_hashes: list[str] = dataclasses.field(default_factory=list)


def run_limited(command: list[str], mutant_number: int, cpu_seconds: int) -> tuple[int, str]:
    """Runs the command until it ends or reports a failed test. Returns its exit status and its last non-empty line."""
    environment = os.environ | {"MUTANT": str(mutant_number), "SWIFT_BACKTRACE": "enable=no", "LC_ALL": "C.UTF-8"}
    with_limits = f'ulimit -c 0 -t {cpu_seconds} && ulimit -d {MEMORY_KIB} && exec "$@"'
    process = subprocess.Popen(
        ["bash", "-c", with_limits, "bash", *command],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        env=environment,
    )
    assert process.stdout is not None
    watchdog = threading.Timer(WALL_CLOCK_SECONDS, process.kill)
    watchdog.start()

    last_line = ""
    for coloured_line in process.stdout:
        line = COLOUR_CODE.sub("", coloured_line)
        if line.strip():
            last_line = line.strip()
        if line.startswith(FAILED_TEST_PREFIX):
            process.kill()
            break
    process.stdout.close()
    status = process.wait()
    watchdog.cancel()
    return status, last_line


def describe_exit(status: int) -> str:
    if status >= 0:
        return f"ended with status {status}"
    fatal_signal = signal.Signals(-status)
    if fatal_signal in (signal.SIGXCPU, signal.SIGKILL):  # The time limits send these.
        return "ended with no end in sight"
    return f"ended with {fatal_signal.name}"


def likeliest_tests(file: str) -> str:
    """A filter for the tests that most likely catch a change in this file: those named after it, and the transcripts.

    For example, `Suspicions.swift` has `SuspicionTests`. These take a third of a second, and all tests take a minute.
    """
    subject = Path(file).stem.removesuffix("s")
    return rf"UnumCoreTests\.({subject}\w*|Transcript)Tests"


def trials_failure(report: dict) -> str | None:
    """The first failure in the simulator's JSON report."""
    if report["too_slow"]:
        return report["too_slow"]
    if report["broken"]:
        trial = report["broken"][0]
        return f"broken {trial['seed']}: {trial['detail']}"
    return None


@dataclasses.dataclass
class Judge:
    test_program: Path
    simulator: Path
    trial_count: int

    def run_tests(self, mutant_number: int, test_filter: str) -> str | None:
        """Returns why the tests failed, or None if they passed."""
        command = [str(self.test_program), "--testing-library", "swift-testing", "--filter", test_filter]
        status, last_line = run_limited(command, mutant_number, TESTS_CPU_SECONDS)
        if last_line.startswith(FAILED_TEST_PREFIX):
            return last_line.removeprefix(FAILED_TEST_PREFIX)[:MAXIMUM_REASON_LENGTH]
        if status == 0 and "Test run with" in last_line:
            return None
        return describe_exit(status)

    def trial_commands(self) -> Iterator[list[str]]:
        for first_trial in range(0, self.trial_count, TRIALS_PER_BATCH):
            count = min(TRIALS_PER_BATCH, self.trial_count - first_trial)
            seed = FIRST_SEED + first_trial
            options = f"--count {count} --seed {seed} --seconds {TRIAL_SECONDS} --json".split()
            yield [str(self.simulator), "trials", *options]
            yield [str(self.simulator), "trials", "--voters", *options]

    def run_trials(self, mutant_number: int) -> Verdict:
        hashes = []
        for command in self.trial_commands():
            status, last_line = run_limited(command, mutant_number, TRIALS_CPU_SECONDS)
            has_report = last_line.startswith("{")
            if not has_report:
                return Verdict(caught_by="trials", reason=describe_exit(status))
            report = json.loads(last_line)
            failure = trials_failure(report)
            if failure:
                return Verdict(caught_by="trials", reason=failure[:MAXIMUM_REASON_LENGTH])
            hashes.append(report["hash"])
        return Verdict(caught_by=None, trial_hashes=hashes)

    def verdict(self, mutant_number: int, test_filters: list[str]) -> Verdict:
        """Runs the tests of each filter and then the trials, up to the first failure."""
        for test_filter in test_filters:
            failure = self.run_tests(mutant_number, test_filter)
            if failure:
                return Verdict(caught_by="tests", reason=failure)
        return self.run_trials(mutant_number)

    def verdicts(self, mutants: list[Mutant]) -> Iterator[tuple[Mutant, Verdict]]:
        """Judges the mutants in parallel, and yields each as soon as it has its verdict."""
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count() or 2) as workers:
            mutant_by_future = {}
            for mutant in mutants:
                test_filters = [likeliest_tests(mutant.file), ALL_TESTS]
                future = workers.submit(self.verdict, mutant.number, test_filters)
                mutant_by_future[future] = mutant
            for future in concurrent.futures.as_completed(mutant_by_future):
                yield mutant_by_future[future], future.result()
