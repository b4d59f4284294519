"""The judge of applications that get their value from `unum watch`. It has no clock and no processes, only samples.

Once faults and writes stop, each application has the cluster's value. Until then, an expected watch that stays wrong for over a minute
makes the status unhealthy, unless its command is still within its `--timeout`.
"""

import collections
import dataclasses

# The rule's minute. An application is *overdue* if it has been wrong for longer, and no run of its command excuses that.
MAXIMUM_WRONG_SECONDS = 60
# When a long fault ends, the status may be healthy before the watch acts, which waits five seconds if it has to go back.
# Samples are at least a second apart. The judge counts them and not seconds, so that a stall of the machine counts only once.
MAXIMUM_UNREPORTED_SAMPLES = 15


@dataclasses.dataclass(frozen=True)
class Application:
    value: int | None  # None before it has read one.
    run: int | None = None  # The number of the command's run, while one is under way.


@dataclasses.dataclass(frozen=True)
class Sample:
    time: float
    stamps: list  # Each node's generation, value and any timer; None if it serves no value.
    is_healthy: bool | None  # None without a response.
    applications: dict  # By name.

    @property
    def values(self):
        return {stamp[1] for stamp in self.stamps if stamp}

    def is_wrong(self, name):
        """While the nodes disagree, the value of any of them is right."""
        return bool(self.values) and self.applications[name].value not in self.values


def unsettled(sample):
    """What must still change once faults and writes have stopped, as the kind and the text of a violation; None if nothing must."""
    if None in sample.stamps or len(set(sample.stamps)) > 1:
        return "late", f"the nodes hold {sample.stamps}"
    _, value, *timer = sample.stamps[0]
    if timer:
        return "late", f"the timer of {sample.stamps[0]} still runs"
    for name, application in sample.applications.items():
        if application.value != value:
            return "stale", f"the application on {name} has {application.value}, but the cluster has {value}"
        if application.run is not None:
            return "late", f"the command on {name} still runs"
    # A status that is never healthy would keep the rest of the rule for free.
    if not sample.is_healthy:
        return "alarm", "the status is not healthy"
    return None


class StatusJudge:
    """Whether the status reports overdue applications. `timeout` is the watches' `--timeout` in seconds."""

    def __init__(self, timeout):
        self.timeout = timeout
        self.wrong_since, self.run_starts = {}, {}
        # For each application, since it was last right: the samples in which it was overdue, with an unhealthy or a healthy status.
        self.reported, self.unreported = collections.Counter(), collections.Counter()

    def observe(self, sample):
        """Returns the texts of the violations that stand with this sample."""
        for name in sample.applications:
            self._count(name, sample)
        return [
            f"the status is healthy, but the application on {name} has been wrong for {sample.time - self.wrong_since[name]:.0f} s"
            for name, count in self.unreported.items()
            if count > MAXIMUM_UNREPORTED_SAMPLES
        ]

    def is_exercised_by(self, name):
        """Whether the status has reported this application for so long that a healthy one would have been a violation."""
        return self.reported[name] > MAXIMUM_UNREPORTED_SAMPLES

    def _count(self, name, sample):
        is_excused = self._is_within_timeout(name, sample)
        if not sample.is_wrong(name):
            self.wrong_since.pop(name, None)
            self.reported[name] = self.unreported[name] = 0
            return
        wrong_seconds = sample.time - self.wrong_since.setdefault(name, sample.time)
        if wrong_seconds <= MAXIMUM_WRONG_SECONDS or is_excused or sample.is_healthy is None:
            return
        counts = self.unreported if sample.is_healthy else self.reported
        counts[name] += 1

    def _is_within_timeout(self, name, sample):
        if (run := sample.applications[name].run) is None:
            return False
        return sample.time - self.run_starts.setdefault((name, run), sample.time) <= self.timeout
