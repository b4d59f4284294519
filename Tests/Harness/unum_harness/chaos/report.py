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
    faults = ", ".join(f"{number} {action}" for action, number in sorted(run.faults.counts.items()))
    head = f"seed {run.seed}, {run.engine.count} nodes, {run.seconds} s ({faults})"
    logs = f"logs in {run.directory}"
    # A broken promise stays broken, even if the run failed later. But a failed run proves neither that the promises held nor
    # that a check works.
    if failures and (expected or not violations):
        return RUN_FAILED, f"NOTHING PROVED {head}: {failures[0]}; {logs}"
    if expected:
        found = [text for kind, text in violations if kind == expected]
        if found:
            return HELD, f"FOUND {head}: {len(found)} violations of the kind {expected}, the first: {found[0]}"
        others = ", ".join(sorted(run.report.kinds)) or "nothing"
        return BROKEN, f"NOT FOUND {head}: no violation of the kind {expected}; found was {others}; {logs}"
    if violations:
        kind, text = violations[0]
        return BROKEN, f"FAILED {head}: {len(violations)} violations, the first: {kind}: {text}; {logs}"
    return HELD, f"OK {head}: {(figures or _figures)(run)}"


def _figures(run):
    judge = run.judge
    excuse = "" if run.engine.keeps else " because every process that held them died"
    noticed = {direction: _noticed(judge, direction) for direction in judge.slowest}
    return (
        f"{len(run.truth.acknowledged)} writes acknowledged, {len(run.lost)} of them lost{excuse}; after healing "
        f"all hold generation {run.final[0]} within {run.value_after:.1f} s, know each other "
        f"within {run.members_after:.1f} s, and know that all hold it within {run.copies_after:.1f} s; "
        f"{len(run.watch.hops)} watchers hopped {sum(run.watch.hops)} times, never saw the value go back, and had the last "
        f"one within {run.watchers_after:.1f} s; a client that passed its ETag got {run.causal.met} answers, none of them older; "
        f"each `unum watch` ended with the cluster's value; {sum(judge.observations)} "
        f"checks of value, members, readyz and livez; longest time until noticed: a return {noticed['alive']}, an "
        f"ended process {noticed['ended']}, another loss {noticed['gone']}, a loss on a node alone {noticed['alone']}; "
        f"{judge.false_alarms} false alarms, and no node was "
        f"wrong about another in more than {100 * judge.most_mistaken:.0f} % of its member lists; no process ended on its own")


def _noticed(judge, direction):
    """The slowest case, and whether any lasted long enough to break the promise."""
    slowest = judge.slowest[direction]
    text = f"{slowest[0]:.1f} s ({slowest[1]})" if slowest else "never seen"
    return text if direction in judge.outlasted else f"{text} (not checked: none outlasted its bound)"
