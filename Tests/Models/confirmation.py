"""When a voter may say `ready` after a start. Its disk may be old, so it first needs a confirmation of its stamp.

A poll or a round confirms it, and so does a datagram from a voter that says `ready`. A voter that has no evidence of a
finished bootstrap is *exempt*, because a new cluster could not start otherwise. `BlackoutStorm` checks the rule.

A node's *shown* stamp is the one that its local reads return. A comparison with `self.bug` switches on one of the
mistakes that README.md lists. In the correct protocol it is None.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from operations import INITIAL, Stamp
from polling import PollingVoter
from voter import BOOTSTRAP_ROUND, Record, State

if TYPE_CHECKING:
    from world import World


class ConfirmingVoter(PollingVoter):
    """A voter that waits for a confirmation. It votes and proposes meanwhile, and `claim_seat` asks for a round."""

    def __init__(self, world: World, name: int, disk: Record) -> None:
        super().__init__(world, name, disk)
        self.has_confirmation = self.bug == "ready_without_confirmation"
        if self.bug == "exempt_for_good":
            self.has_confirmation = self.is_exempt()

    def says_ready(self) -> bool:
        """What clients are told, and what every datagram carries. `is_ready` is the further condition of /readyz."""
        return self.has_confirmation or self.is_exempt()

    def is_exempt(self) -> bool:
        rounds = [self.record.state.round, *(response.accepted.round for response in self.recent_responses().values())]
        return self.shown == INITIAL and max(rounds) <= BOOTSTRAP_ROUND

    def on_commit(self, sender: int, state: State) -> None:
        super().on_commit(sender, state)
        self.has_confirmation = True

    def consider_confirmation(self, sender: int, stamp: Stamp, sender_says_ready: bool) -> None:
        """Takes the sender's word for the stamp that its datagram carries, if that word is good."""
        is_voter = sender in self.world.names or self.bug == "believe_follower"
        is_ready = sender_says_ready or self.bug == "believe_unconfirmed_voter"
        # A voter with an emptied disk is exempt, and says `ready` without knowing anything.
        is_written = stamp > INITIAL or self.bug == "believe_emptied_voter"
        # Our last vote may have completed a write that the sender has missed.
        covers_vote = stamp >= self.record.state.stamp or self.bug == "believe_below_own_vote"
        if is_voter and is_ready and is_written and covers_vote:
            self.has_confirmation = True
