"""How the proposer's role goes to a voter that is near a quorum, and stays there.

A voter's quorum distance is its round trip to the farthest member of its nearest quorum, which is what a round of its own would spend
on the network. Each takeover by `is_much_nearer` more than halves the proposer's quorum distance, so the role comes to rest.
"""

import math

from polling import Poller


class Locator(Poller):
    """A voter that measures its distances by its polls. Polls need no sync, so slow disks do not look far."""

    def __init__(self, world, name, disk):
        super().__init__(world, name, disk)
        self.round_trips = {}  # the shortest, by name and window of time

    def window(self):
        return self.world.now // self.world.silence

    def on_response(self, sender, nonce, response):
        if nonce.process == self.process:
            key = (sender, self.window())
            if self.bug == "last_round_trip":
                self.round_trips = {it: time for it, time in self.round_trips.items() if it[0] != sender}
            self.round_trips[key] = min(self.round_trips.get(key, math.inf), self.world.now - nonce.time)
        super().on_response(sender, nonce, response)

    def distance(self, name):
        """The shortest round trip of this window and the one before. A busy machine only makes round trips longer."""
        window = self.window()
        return min(self.round_trips.get((name, window), math.inf), self.round_trips.get((name, window - 1), math.inf))

    def quorum_distance(self):
        """Infinite without a quorum."""
        voting = [name for name, response in self.recent().items() if response.disk_works and response.is_seated]
        if len(voting) < self.world.majority:
            return math.inf
        return sorted(0 if name == self.name else self.distance(name) for name in voting)[self.world.majority - 1]

    def proposer_quorum_distance(self):
        """What the proposer has lately told us, or else 0."""
        time, response = self.heard.get(self.highest[1], (-math.inf, None))
        return (
            response.quorum_distance
            if self.world.now < time + self.world.silence and response.quorum_distance < math.inf
            else 0
        )

    def is_much_nearer(self):
        is_pausing = (
            self.world.now < self.took_over_as_nearer + self.world.takeover_pause and self.bug != "nearer_without_pause"
        )
        if is_pausing or self.bug == "far_proposer_stays":
            return False
        own = self.quorum_distance()
        return self.proposer_quorum_distance() > (
            own if self.bug == "nearer_without_margin" else 2 * own + self.world.margin
        )

    def minimum_timeout(self):
        """Twice the time that a batch spends on the network, so that a far voter does not take the role back."""
        distance = self.distance(self.highest[1])
        if distance == math.inf or self.bug == "timeout_below_distance":
            return 0
        return 2 * (distance + self.proposer_quorum_distance())
