"""How the proposer's role goes to a voter that is near a quorum, and stays there.

A voter's quorum distance is its round trip to the farthest member of its nearest quorum. That is the time that a round
would spend on the network with this voter as the proposer. Each takeover by `is_much_nearer` more than halves the
proposer's quorum distance, so the role soon stops moving.

A comparison with `self.bug` switches on one of the mistakes that README.md lists. In the correct protocol it is None.
"""

from __future__ import annotations

import math
from collections import defaultdict
from typing import TYPE_CHECKING

from confirmation import ConfirmingVoter
from polling import Nonce, Response
from voter import Record

if TYPE_CHECKING:
    from world import World


class MeasuringVoter(ConfirmingVoter):
    """A voter that measures its distances by its polls. Polls need no sync, so slow disks do not look far."""

    def __init__(self, world: World, name: int, disk: Record) -> None:
        super().__init__(world, name, disk)
        # By name, and then by window of time.
        self.shortest_round_trips: dict[int, dict[float, float]] = defaultdict(dict)

    def current_window(self) -> float:
        return self.world.now // self.world.response_lifetime

    def on_response(self, sender: int, nonce: Nonce, response: Response) -> None:
        if nonce.process_id == self.process_id:
            self.record_round_trip(sender, self.world.now - nonce.time)
        super().on_response(sender, nonce, response)

    def record_round_trip(self, name: int, round_trip: float) -> None:
        shortest = self.shortest_round_trips[name]
        if self.bug == "last_round_trip":
            shortest.clear()
        window = self.current_window()
        if window not in shortest or round_trip < shortest[window]:
            shortest[window] = round_trip

    def distance(self, name: int) -> float:
        """The shortest round trip of this window and the one before. A busy machine only makes round trips longer."""
        shortest = self.shortest_round_trips[name]
        window = self.current_window()
        current = shortest.get(window, math.inf)
        previous = shortest.get(window - 1, math.inf)
        return min(current, previous)

    def quorum_distance(self) -> float:
        names = self.names_that_can_vote()
        if len(names) < self.world.majority:
            return math.inf
        distances = [0 if name == self.name else self.distance(name) for name in names]
        nearest_quorum = sorted(distances)[: self.world.majority]
        return nearest_quorum[-1]

    def proposer_quorum_distance(self) -> float:
        """What the proposer has lately told us. If that is unknown, it is 0, so that no voter seems nearer."""
        response = self.recent_responses().get(self.highest_ballot.proposer)
        if response is None or response.quorum_distance == math.inf:
            return 0
        return response.quorum_distance

    def is_much_nearer(self) -> bool:
        """Whether we are so much nearer to a quorum than the proposer that we should take over."""
        if self.bug == "far_proposer_stays":
            return False
        is_pausing = self.world.now < self.last_nearer_takeover + self.world.nearer_takeover_pause
        if is_pausing and self.bug != "nearer_without_pause":
            return False
        if self.bug == "nearer_without_margin":
            return self.proposer_quorum_distance() > self.quorum_distance()
        return self.proposer_quorum_distance() > 2 * self.quorum_distance() + self.world.nearer_takeover_margin

    def network_timeout(self) -> float:
        """The least wait before a takeover: twice a batch's time on the network. With less, a far voter takes over."""
        distance = self.distance(self.highest_ballot.proposer)
        if distance == math.inf or self.bug == "timeout_below_distance":
            return 0
        return 2 * (distance + self.proposer_quorum_distance())
