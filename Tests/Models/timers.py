"""How a node counts down a timed write. `Voter.end_timer` submits the write that ends it.

Clocks do not agree, so datagrams and disks hold the time that is left, and never a time of day.

A comparison with `self.bug` switches on one of the mistakes that README.md lists. In the correct protocol it is None.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from operations import INITIAL, Op, Stamp

if TYPE_CHECKING:
    from world import World


class Clock(NamedTuple):
    rate: float
    offset: float


class Countdown:
    """One process's countdown for the newest stamp that it has shown."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.bug = world.bug
        self.clock = world.new_clock()
        self.stamp = INITIAL
        self.end: float | None = None  # on our own clock; None without a timer

    def now(self) -> float:
        return self.clock.offset + self.clock.rate * self.world.now

    def start(self, stamp: Stamp) -> None:
        if stamp <= self.stamp:
            return
        is_renewal = stamp.value == self.stamp.value and stamp.timer == self.stamp.timer
        self.stamp = stamp
        if is_renewal and self.bug == "renewal_keeps_count":
            return
        self.restart()

    def restart(self) -> None:
        timer = self.stamp.timer
        self.end = self.now() + timer.duration if timer else None

    def time_left(self) -> float | None:
        if self.end is None:
            return None
        if self.bug == "end_as_clock_time":
            return self.end
        return max(0, self.end - self.now())

    def correct(self, stamp: Stamp, time_left: float | None) -> None:
        """Keeps the earliest end that a member, or the disk, reports for our stamp."""
        if self.end is None or time_left is None:
            return
        if stamp != self.stamp and self.bug != "time_left_of_other_stamp":
            return
        reported_end = time_left if self.bug == "end_as_clock_time" else self.now() + time_left
        self.end = min(self.end, reported_end)

    def has_expired(self) -> bool:
        return self.end is not None and self.now() >= self.end

    def ending_write(self) -> Op:
        if self.bug == "end_without_condition":
            return Op("set", self.stamp.then)
        if self.bug == "end_if_same_value":
            return Op("set", self.stamp.then, condition=self.stamp.value)
        return Op("set", self.stamp.then, condition=self.stamp)
