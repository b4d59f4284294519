"""Judges samples of applications that get their value from `unum watch`. It checks two rules:

1. Once faults and writes stop, each application has the cluster's value.
2. An expected watch that stays wrong for over a minute makes the status unhealthy, unless its command is still within
   its `--timeout`.

An *expected* watch is one that the nodes' `--expect-watch` names. A wrong application is *reported* in a sample if the
status is unhealthy.
"""

from dataclasses import dataclass

from unum_harness.chaos.report import Kind, Violation
from unum_harness.stamp import Stamp

# An application is *overdue* if it has been wrong for longer than this, and no running command excuses that.
MAXIMUM_WRONG_SECONDS = 60
# When a long fault ends, the status may be healthy before the watch acts: it may have to reconnect first.
# Samples are at least a second apart. Counting samples instead of seconds makes a stall of the machine count only once.
MAXIMUM_UNREPORTED_SAMPLES = 15


@dataclass(frozen=True)
class Application:
    value: int | None  # None before it has read a value.
    run: int | None = None  # While the watch's command runs, the number of that run.


@dataclass(frozen=True)
class Sample:
    time: float
    stamps: list[Stamp | None]  # For each node; None if it serves no value.
    is_healthy: bool | None  # None without a response.
    applications: dict[str, Application]  # By the name of the host.

    @property
    def values(self) -> set[int]:
        return {stamp.value for stamp in self.stamps if stamp}

    def is_wrong(self, host: str) -> bool:
        """Whether the application has a value that no node has. If no node has any, it cannot be wrong."""
        if not self.values:
            return False
        return self.applications[host].value not in self.values


def final_violation(sample: Sample) -> Violation | None:
    """Checks the first rule on a sample that was taken after faults and writes have stopped."""
    stamp = sample.stamps[0]
    if stamp is None or len(set(sample.stamps)) > 1:
        stamps = ", ".join(map(str, sample.stamps))
        return Violation(Kind.LATE, f"the nodes hold {stamps}")
    if stamp.timer:
        return Violation(Kind.LATE, f"the timer of {stamp} still runs")
    for host, application in sample.applications.items():
        if application.value != stamp.value:
            text = f"the application on {host} has {application.value}, but the cluster has {stamp.value}"
            return Violation(Kind.STALE, text)
        if application.run is not None:
            return Violation(Kind.LATE, f"the command on {host} still runs")
    # A status that is never healthy would satisfy the second rule trivially.
    if not sample.is_healthy:
        return Violation(Kind.ALARM, "the status is not healthy")
    return None


@dataclass
class WrongPeriod:
    """The time since an application was last right. Only samples in which it was overdue are counted."""

    since: float
    reported_samples: int = 0
    unreported_samples: int = 0


class StatusJudge:
    """Checks the second rule. `timeout` is the watches' `--timeout` in seconds."""

    def __init__(self, timeout: float) -> None:
        self.timeout = timeout
        self._wrong_periods: dict[str, WrongPeriod] = {}
        # When each run of a command was first seen, by host and number.
        self._run_starts: dict[tuple[str, int], float] = {}

    def observe(self, sample: Sample) -> list[str]:
        """Returns the texts of the current violations."""
        for host in sample.applications:
            self._count(host, sample)
        return [
            f"the status is healthy, but the application on {host} has been wrong "
            f"for {sample.time - period.since:.0f} s"
            for host, period in self._wrong_periods.items()
            if period.unreported_samples > MAXIMUM_UNREPORTED_SAMPLES
        ]

    def is_exercised_by(self, host: str) -> bool:
        """Whether the application has been reported for so long that a healthy status would have been a violation."""
        period = self._wrong_periods.get(host)
        return period is not None and period.reported_samples > MAXIMUM_UNREPORTED_SAMPLES

    def _count(self, host: str, sample: Sample) -> None:
        # This comes first, because it also notes when a run begins, even while the application is right.
        is_excused = self._is_within_timeout(host, sample)
        if not sample.is_wrong(host):
            self._wrong_periods.pop(host, None)
            return
        period = self._wrong_periods.setdefault(host, WrongPeriod(since=sample.time))
        is_overdue = sample.time - period.since > MAXIMUM_WRONG_SECONDS and not is_excused
        if not is_overdue or sample.is_healthy is None:
            return
        if sample.is_healthy:
            period.unreported_samples += 1
        else:
            period.reported_samples += 1

    def _is_within_timeout(self, host: str, sample: Sample) -> bool:
        run = sample.applications[host].run
        if run is None:
            return False
        started_at = self._run_starts.setdefault((host, run), sample.time)
        return sample.time - started_at <= self.timeout
