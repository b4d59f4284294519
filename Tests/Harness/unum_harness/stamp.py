"""The whole state of a cluster: a generation, a value, and perhaps a timer. It mirrors `Stamp` in UnumTypes.

Without voters, a write's generation is the cluster's clock in microseconds since 1970. Voters count by one.
"""

import dataclasses
import datetime
import functools


def generation_at(unix_time: float) -> int:
    """The generation that a cluster without voters gives a write at this time, such as `time.time()`."""
    return int(unix_time * 1_000_000)


@dataclasses.dataclass(frozen=True, order=True)
class Timer:
    """How long the value of a timed write holds, and which value follows."""

    milliseconds: int
    then: int


@functools.total_ordering
@dataclasses.dataclass(frozen=True)
class Stamp:
    """Ordered by generation, then by value, then by timer. A stamp without a timer comes first."""

    generation: int
    value: int
    timer: Timer | None = None

    @staticmethod
    def parse(text: str) -> "Stamp":
        """Parses the text of an ETag or an event's ID: `7.42`, or with a timer `7.42.1000.0`."""
        return Stamp.from_parts([int(part) for part in text.split(".")])

    @staticmethod
    def from_parts(parts: list[int]) -> "Stamp":
        match parts:
            case [generation, value]:
                return Stamp(generation, value)
            case [generation, value, milliseconds, then]:
                return Stamp(generation, value, Timer(milliseconds, then))
        raise ValueError(f"{parts} is not a stamp")

    def __str__(self) -> str:
        if self.timer is None:
            return f"{self.generation}.{self.value}"
        return f"{self.generation}.{self.value}.{self.timer.milliseconds}.{self.timer.then}"

    def __lt__(self, other: "Stamp") -> bool:
        return self.parts < other.parts

    @property
    def written(self) -> str:
        """The generation as the time that people see, such as "2027-01-05T12:00:00.123Z"."""
        time = datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=self.generation)
        return time.isoformat(timespec="milliseconds") + "Z"

    @property
    def parts(self) -> tuple[int, ...]:
        """The two or four numbers, as `deploy/chaos` prints them."""
        if self.timer is None:
            return self.generation, self.value
        return self.generation, self.value, self.timer.milliseconds, self.timer.then
