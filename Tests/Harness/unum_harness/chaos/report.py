"""The output of a run: its events, violations and failures, and the verdict.

A *violation* is a guarantee that the nodes have broken. It has a kind, so that a test with a planted bug can demand
the violation that this bug must cause (`--expect`). Just any violation would not show that the check for this bug
works: a program that exits at once breaks guarantees too.

A *failure* is a problem of the run itself, such as the death of a client thread. After a failure, the absence of
violations proves nothing.
"""

import enum
import threading
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from typing import TextIO


class Kind(enum.StrEnum):
    """The kinds of violation."""

    INVENTED = "invented"  # A node holds, lists or confirms a value that nobody wrote.
    LOST = "lost"  # A node holds an older stamp than it must.
    REPEATED = "repeated"  # The voters gave two writes the same generation.
    BEHIND = "behind"  # A write's generation is not above what the node held, or what the client had seen.
    REORDERED = "reordered"  # A write got a smaller stamp than one that had been made before it began.
    BACKWARDS = "backwards"  # A watcher, or a client that passed its ETag, got an older stamp than it had.
    REFUSED = "refused"  # A node refused a write, or did not respond to it.
    SILENT = "silent"  # A node does not respond to reads.
    UNREADY = "unready"  # /readyz or /livez fails for too long.
    UNAWARE = "unaware"  # A node lists a member with the wrong status for too long.
    UNNOTICED = "unnoticed"  # The nodes took too long to notice that processes had exited.
    MISTAKEN = "mistaken"  # A node lists a member with the wrong status only briefly, but too often.
    PHANTOM = "phantom"  # A node lists a member that does not exist.
    LATE = "late"  # After healing, something took too long.
    STALE = "stale"  # `unum watch` did not end with its cluster's value.
    UNREPORTED = "unreported"  # The status was healthy although an expected watch had been wrong for over a minute.
    ENDED = "ended"  # A process exited by itself, did not stop cleanly, or reported a crash.
    ALARM = "alarm"  # A node had an alarm although all faults had ended.
    GROWING = "growing"  # In a soak, a process uses more and more memory, descriptors or wake-ups.


@dataclass(frozen=True)
class Violation:
    kind: Kind
    text: str


class RunStatus(enum.IntEnum):
    """The exit status of a run."""

    PASSED = 0
    FAILED = 1
    INCONCLUSIVE = 2


@dataclass(frozen=True)
class Verdict:
    status: RunStatus
    line: str


class Report:
    """Collects violations and failures, and logs events to the standard output and to a file."""

    def __init__(self, file: TextIO) -> None:
        self.file = file
        # Begins each printed line, to tell apart runs that share the output.
        self.prefix = ""
        self.started_at = time.monotonic()
        self.violations: list[Violation] = []
        self.failures: list[str] = []
        self._lock = threading.Lock()

    @property
    def kinds(self) -> set[Kind]:
        return {violation.kind for violation in self.violations}

    def elapsed(self) -> float:
        return time.monotonic() - self.started_at

    def log(self, text: str) -> None:
        with self._lock:
            line = f"{self.elapsed():7.2f} s  {text}"
            # The newline is part of the one write, so that lines of parallel runs do not mix.
            print(f"{self.prefix}{line}\n", end="", flush=True)
            print(line, file=self.file, flush=True)

    def violation(self, kind: Kind, text: str) -> None:
        self.violations.append(Violation(kind, text))
        self.log(f"VIOLATION {kind}: {text}")

    def failure(self, text: str) -> None:
        """Records each distinct failure once."""
        if text not in self.failures:
            self.failures.append(text)
            self.log(f"FAILURE {text}")

    def start_thread(self, description: str, work: Callable[..., object], *arguments: object) -> threading.Thread:
        """Starts a thread whose death fails the run. Otherwise a dead thread would look like one that finds nothing."""

        def guarded() -> None:
            try:
                work(*arguments)
            except BaseException as error:
                location = traceback.extract_tb(error.__traceback__)[-1]
                self.failure(f"{description} died: {error!r} at {location}")

        thread = threading.Thread(target=guarded, name=description, daemon=True)
        thread.start()
        return thread
