"""What a run says: its events, the promises that were broken, and what went wrong with the run itself.

A broken promise has a kind, a single word, so that a test with a planted bug can ask for the exact violation that the bug
must cause (`--expect`). Any other violation would show that something is wrong, but not that the check for this bug works: a
program that exits at once breaks promises too.

The run itself can fail: a watcher thread dies, or the tool that delays packets does. Then the absence of violations proves
nothing, and the run must not say OK.
"""

import threading
import time
import traceback

# Every kind of violation, and what it means.
KINDS = {
    "invented": "a node holds, lists or confirms a value that nobody wrote",
    "lost": "a node holds less than it must",
    "repeated": "two clients of the voters got the same number",
    "behind": "a node confirmed a write in a generation that is not above what it held",
    "backwards": "a node sent a watcher an older value than it had",
    "refused": "a node refused a write, or did not answer it",
    "silent": "a node does not answer reads",
    "unready": "/readyz or /livez say no, for longer than they may",
    "unaware": "a node lists another as what it is not, for longer than it may",
    "unnoticed": "the nodes took too long to notice that processes had ended",
    "mistaken": "a node lists another as what it is not, never for long but too often",
    "phantom": "a node lists a member that does not exist",
    "late": "after healing, something took longer than it may",
    "ended": "a process ended by itself, did not stop in order, or reported a crash",
}


class Report:
    def __init__(self, file):
        self.file = file
        self.lock = threading.Lock()
        self.begun = time.monotonic()
        self.violations, self.failures = [], []

    def say(self, text):
        with self.lock:
            line = f"{time.monotonic() - self.begun:7.2f} s  {text}"
            print(line, flush=True)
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
