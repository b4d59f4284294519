"""What a run says: its events, the promises that were broken, what went wrong with the run itself, and the verdict.

A broken promise has a kind, a single word, so that a test with a planted bug can ask for the exact violation that the bug
must cause (`--expect`). Any other violation would show that something is wrong, but not that the check for this bug works: a
program that exits at once breaks promises too.

The run itself can fail: a watcher thread dies, or the tool that delays packets does. Then the absence of violations proves
nothing, and the run must not say OK.
"""

import threading
import time
import traceback

# The exit statuses.
HELD, BROKEN, RUN_FAILED = 0, 1, 2
# Every kind of violation, and what it means.
KINDS = {
    "invented": "a node holds, lists or confirms a value that nobody wrote",
    "lost": "a node holds less than it must",
    "repeated": "two clients of the voters got the same number",
    "behind": "a node confirmed a write in a generation that is not above what it held, or what the client had seen",
    "backwards": "a node sent a watcher, or a client that passed its ETag, an older value than it had",
    "refused": "a node refused a write, or did not answer it",
    "silent": "a node does not answer reads",
    "unready": "/readyz or /livez say no, for longer than they may",
    "unaware": "a node lists another as what it is not, for longer than it may",
    "unnoticed": "the nodes took too long to notice that processes had ended",
    "mistaken": "a node lists another as what it is not, never for long but too often",
    "phantom": "a node lists a member that does not exist",
    "late": "after healing, something took longer than it may",
    "stale": "`unum watch` did not end with its cluster's value",
    "unreported": "the status was healthy although an expected watch had been wrong for over a minute",
    "ended": "a process ended by itself, did not stop in order, or reported a crash",
    "alarm": "a node had an alarm although all faults had ended",
    "growing": "in a soak, a process uses more and more memory, descriptors or wake-ups",
}
# The changes that nodes must notice, by the judge's names for them.
CHANGES = {
    "alive": "a node's return",
    "ended": "an ended process",
    "gone": "an unreachable node",
    "alone": "the loss of all peers",
}


class Report:
    def __init__(self, file):
        self.file = file
        # What begins each printed line, where several runs share the output.
        self.prefix = ""
        self.lock = threading.Lock()
        self.begun = time.monotonic()
        self.violations, self.failures = [], []

    def say(self, text):
        with self.lock:
            line = f"{time.monotonic() - self.begun:7.2f} s  {text}"
            print(f"{self.prefix}{line}\n", end="", flush=True)
            print(line, file=self.file, flush=True)

    def violation(self, kind, text):
        """A promise was broken."""
        assert kind in KINDS, kind
        self.violations.append((kind, text))
        self.say(f"VIOLATION {kind}: {text}")

    def failure(self, text):
        """The run itself went wrong, so it proves nothing. Reported once, however often it is noticed."""
        if text not in self.failures:
            self.failures.append(text)
            self.say(f"FAILURE {text}")

    @property
    def kinds(self):
        return {kind for kind, _ in self.violations}

    def thread(self, name, work, *arguments):
        """A thread whose death is a failure of the run: unnoticed, it would look like a thread that finds nothing."""

        def guarded():
            try:
                work(*arguments)
            except BaseException as error:
                self.failure(f"the thread {name} died: {error!r} at {traceback.extract_tb(error.__traceback__)[-1]}")

        return threading.Thread(target=guarded, name=name, daemon=True)


def verdict(run, expected=None, figures=None):
    """The exit status and the last line. If a kind of violation is expected, success means finding exactly that kind."""
    violations, failures = run.report.violations, run.report.failures
    see_logs = f"See the logs of seed {run.seed} in {run.directory}"
    # A broken promise stays broken, even if the run failed later. But a failed run proves neither that the promises held nor
    # that a check works.
    if failures and (expected or not violations):
        return RUN_FAILED, f"NOTHING PROVED: {failures[0]}. {see_logs}"
    if expected:
        found = [text for kind, text in violations if kind == expected]
        if found:
            return HELD, f"FOUND: {found[0]}."
        return BROKEN, f"NOT FOUND: no violation of the kind '{expected}'. {see_logs}"
    if violations:
        _, text = violations[0]
        return BROKEN, f"FAILED: {text}. {see_logs}"
    return HELD, f"OK: {(figures or _figures)(run)}."


def _figures(run):
    lost = f"{len(run.lost)} lost with the nodes that held them" if run.lost else "none lost"
    return f"{len(run.truth.acknowledged)} writes, {lost}; all nodes agreed {run.value_after:.1f} s after healing"


def fault_counts(run):
    counts = ", ".join(f"{number} {action}" for action, number in sorted(run.faults.counts.items()))
    return f"Faults: {counts or 'none'}."


def detection_times(judge):
    """A line for each kind of change. A deadline is checked only if some change lasted long enough to break it."""
    for direction, change in CHANGES.items():
        if slowest := judge.slowest[direction]:
            yield f"Slowest to notice {change}: {slowest[0]:.1f} s ({slowest[1]})."
        if direction not in judge.outlasted:
            yield f"Not checked: the deadline to notice {change}. No case lasted that long."
