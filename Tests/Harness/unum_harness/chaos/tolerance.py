"""Decides when wrong responses amount to a violation: if they go on for too long, or come too often.

A single wrong member list proves nothing, because nodes suspect each other under loss, and machines stall. The same
goes for a read without a response, and for /readyz.

A *question* is one thing that is checked again and again, such as whether n1 is ready. An *epoch* is a period in which
the right response to it stays the same.
"""

import collections
from collections.abc import Hashable
from dataclasses import dataclass

from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.report import Kind, Report


@dataclass(frozen=True)
class Check:
    """The result of checking one response."""

    # Identifies the question, such as a node and "readyz".
    key: Hashable
    is_right: bool
    time: float
    # What to report if the response is wrong.
    text: str


@dataclass
class Streak:
    """How long the responses to one question have been continuously wrong, within one epoch."""

    epoch: Hashable
    wrong_since: float | None
    has_been_right: bool = False
    is_reported: bool = False

    def record(self, is_right: bool, now: float) -> float:
        """Returns the length of the streak in seconds."""
        if is_right:
            self.wrong_since = None
            self.has_been_right = True
            return 0.0
        if self.wrong_since is None:
            self.wrong_since = now
        return now - self.wrong_since


class Tolerance:
    def __init__(self, bounds: Bounds, report: Report) -> None:
        self.bounds = bounds
        self.report = report
        self._streaks: dict[Hashable, Streak] = {}
        self._total_counts: collections.Counter[Hashable] = collections.Counter()
        self._wrong_counts: collections.Counter[Hashable] = collections.Counter()
        self._reported: set[tuple[Kind, Hashable]] = set()

    def streak(self, key: Hashable, epoch: Hashable, since: float) -> Streak:
        """The question's streak. Each epoch gets a new one, which counts from `since` until a response is right."""
        if key not in self._streaks or self._streaks[key].epoch != epoch:
            self._streaks[key] = Streak(epoch, wrong_since=since)
        return self._streaks[key]

    def limit_duration(self, kind: Kind, check: Check, streak: Streak, bound: float) -> None:
        """Adds the check to the streak, and reports a violation when the streak reaches the bound."""
        wrong_seconds = streak.record(check.is_right, check.time)
        if check.is_right or streak.is_reported:
            return
        if wrong_seconds >= bound:
            streak.is_reported = True
            self.report.violation(kind, f"{check.text} ({wrong_seconds:.1f} s)")

    def limit_error_rate(self, kind: Kind, check: Check) -> None:
        """Counts the check, and reports a violation when too many responses to its question have been wrong."""
        self._total_counts[check.key] += 1
        if check.is_right:
            return
        self._wrong_counts[check.key] += 1
        total = self._total_counts[check.key]
        wrong = self._wrong_counts[check.key]
        if total >= self.bounds.minimum_responses and wrong > total * self.bounds.error_rate:
            self.report_once(kind, f"{check.text}, and was wrong in {wrong} of {total} answers", key=check.key)

    def report_once(self, kind: Kind, text: str, key: Hashable) -> None:
        """Reports a violation, unless one with the same kind and key has been reported."""
        if (kind, key) not in self._reported:
            self._reported.add((kind, key))
            self.report.violation(kind, text)
