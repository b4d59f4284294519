"""How a node counts down a timed write. `Voter.end_timer` submits the end.

A timed stamp is (generation, value, duration, then), so the timer is part of every comparison, receipt and condition. Clocks do not
agree, so datagrams and disks hold the time that is left, and never a time of day.
"""

from collections import namedtuple

Timer = namedtuple("Timer", "duration then")  # In a write, `then` may be None: what the value would be without timers.
Clock = namedtuple("Clock", "rate offset")
End = namedtuple("End", "kind argument condition timer")  # the operation that ends a timed stamp


def timer_of(stamp):
    return Timer(*stamp[2:]) if len(stamp) > 2 else None


class Countdown:
    """One process's count for the newest stamp that it has shown. `end` is on its own clock, and None without a timer."""

    def __init__(self, world):
        self.world = world
        self.bug = world.bug
        self.clock = world.new_clock()
        self.stamp = ()
        self.end = None

    def now(self):
        return self.clock.offset + self.clock.rate * self.world.now

    def start(self, stamp):
        if stamp > self.stamp:
            is_renewal = stamp[1:] == self.stamp[1:]
            self.stamp = stamp
            if not (is_renewal and self.bug == "renewal_keeps_count"):
                self.count_whole_duration()

    def count_whole_duration(self):
        timer = timer_of(self.stamp)
        self.end = self.now() + timer.duration if timer else None

    def time_left(self):
        if self.end is None:
            return None
        return self.end if self.bug == "end_as_clock_time" else max(0, self.end - self.now())

    def correct(self, stamp, time_left):
        """Keeps the earliest end that a member, or the disk, gives for this very stamp."""
        if (
            self.end is not None
            and time_left is not None
            and (stamp == self.stamp or self.bug == "time_left_of_other_stamp")
        ):
            self.end = min(self.end, time_left if self.bug == "end_as_clock_time" else self.now() + time_left)

    def has_run_out(self):
        return self.end is not None and self.now() >= self.end

    def operation(self):
        condition = {"end_without_condition": None, "end_if_same_value": self.stamp[1]}.get(self.bug, self.stamp)
        return End("set", timer_of(self.stamp).then, condition, None)
