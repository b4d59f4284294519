"""Polls. A voter keeps asking all voters what they have on disk, which costs no sync.

The responses serve linearizable reads, and say whether a write could be agreed and whether the proposer works.

A *seat* is a voter's place in the quorum, and is held by one disk, which has a random *identity*. `self.disk` is what
has been synced, and `self.record` what will be. A node's *shown* stamp is the one that its local reads return. A
comparison with `self.bug` switches on one of the mistakes that README.md lists. In the correct protocol it is None.
"""

from __future__ import annotations

import itertools
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from operations import NOT_APPLIED, Stamp
from voter import BLANK_ROUND, BOOTSTRAP_ROUND, Ballot, ProposalID, Record, Request, State, Voter, holds_seat

if TYPE_CHECKING:
    from world import World


class Nonce(NamedTuple):
    process_id: int
    number: int
    time: float  # so that any response gives the round trip, even after a later poll has begun


class Response(NamedTuple):
    identity: int
    disk_works: bool
    accepted: ProposalID  # what is on the disk
    is_seated: bool
    highest_ballot: Ballot
    is_proposing: bool  # in `highest_ballot`
    responsive_names: set[int]  # the voters that have lately responded to the sender
    quorum_distance: float


@dataclass
class Poll:
    nonce: Nonce
    began: float
    record: Record  # our disk when the poll began
    shown: Stamp  # our shown stamp when the poll began
    reads: list[Request]
    responses: dict[int, Response] = field(default_factory=dict)  # by name
    matching_disks: set[int] = field(default_factory=set)  # those that have accepted the same proposal as `record`


class PollingVoter(Voter):
    def __init__(self, world: World, name: int, disk: Record) -> None:
        super().__init__(world, name, disk)
        self.started_at = world.now
        self.process_id = world.unique_id()
        self.poll_numbers = itertools.count()
        # This placeholder is so old that the first real poll is due at once.
        self.poll = Poll(self.new_nonce(), began=-world.poll_period, record=self.disk, shown=self.shown, reads=[])
        self.waiting_reads: list[Request] = []  # for the next poll
        self.last_responses: dict[int, tuple[float, Response]] = {}  # by name, each with the time when it expires
        self.has_held_seat = False
        self.has_disk_ever_hung = False

    def tick(self) -> None:
        refuse_all = self.is_refusing()
        self.waiting_reads = self.refuse_expired(self.waiting_reads, refuse_all)
        self.poll.reads = self.refuse_expired(self.poll.reads, refuse_all)
        self.waiting = self.refuse_expired(self.waiting, refuse_all)
        for name in self.world.names:
            if name not in self.poll.responses:
                self.send(name, "poll", self.poll.nonce)
        self.next_poll()
        super().tick()

    # Reads.

    def enqueue(self, request: Request) -> None:
        if self.is_refusing():
            request.reply(NOT_APPLIED)
        elif not request.is_read_only or self.bug in ("leader_reads_locally", "read_from_prepare"):
            super().enqueue(request)
        elif self.bug == "join_running_poll" and self.poll.reads:
            self.poll.reads.append(request)
        else:
            self.waiting_reads.append(request)
            self.next_poll()

    def new_nonce(self) -> Nonce:
        return Nonce(self.process_id, next(self.poll_numbers), self.world.now)

    def next_poll(self) -> None:
        can_start_reads = self.waiting_reads and not self.poll.reads
        is_due = self.world.now >= self.poll.began + self.world.poll_period
        if can_start_reads or is_due:
            self.submit_unconfirmed_reads()
            self.begin_poll()

    def begin_poll(self) -> None:
        self.poll = Poll(self.new_nonce(), self.world.now, self.disk, self.shown, self.waiting_reads)
        self.waiting_reads = []
        self.broadcast("poll", self.poll.nonce)

    def on_poll(self, sender: int, nonce: Nonce) -> None:
        record = self.record if self.bug == "respond_before_sync" else self.disk
        response = Response(
            identity=record.identity,
            disk_works=self.disk_works(),
            accepted=record.proposal_id,
            is_seated=holds_seat(record.identity, record.state),
            highest_ballot=self.highest_ballot,
            is_proposing=self.ballot is not None,
            responsive_names=set(self.recent_responses()),
            quorum_distance=self.quorum_distance(),
        )
        self.send(sender, "response", nonce, response)

    def on_response(self, sender: int, nonce: Nonce, response: Response) -> None:
        self.observe_ballot(response.highest_ballot)
        expires = self.world.now + self.world.response_lifetime
        self.last_responses[sender] = (expires, response)
        poll = self.poll
        if nonce != poll.nonce and self.bug != "poll_without_nonce":
            return

        poll.responses[sender] = response
        if response.accepted == poll.record.proposal_id:
            poll.matching_disks.add(response.identity)
        if self.is_confirmed(poll):
            self.on_commit(sender, poll.record.state)
            while poll.reads:
                read = poll.reads.pop()
                read.reply(poll.record.state.stamp)
        if len(poll.responses) >= self.world.majority:  # The rest may be dead, so reads do not wait for them.
            self.submit_unconfirmed_reads()
            self.claim_seat()
        self.next_poll()

    def is_confirmed(self, poll: Poll) -> bool:
        """Whether a quorum has the state that we had when the poll began. Then that state is committed and current."""
        state = poll.record.state
        if state.round <= BOOTSTRAP_ROUND or self.is_below(state, poll.shown):
            return False
        if self.bug == "newest_response":
            newest = max(response.accepted for response in poll.responses.values())
            return len(poll.responses) >= self.world.majority and poll.record.proposal_id >= newest
        matching_seats = [seat for seat in state.seats if seat.holder in poll.matching_disks]
        return len(matching_seats) >= self.world.majority

    def submit_unconfirmed_reads(self) -> None:
        """Reads that the poll could not serve go through a round, as writes do."""
        while self.poll.reads:
            read = self.poll.reads.pop(0)
            super().enqueue(read)

    # Seats.

    def claim_seat(self) -> None:
        """Submits an empty batch, which bootstraps the cluster or claims our seat.

        A read would not do, because a poll can serve it without a round.
        """
        # If we have missed the round that seated us, we need another round. This checks `record` and not `disk`,
        # because a slow disk would otherwise ask for round after round during its sync.
        has_accepted = self.record.state.round > BLANK_ROUND or self.bug == "seated_without_round"
        if has_accepted and holds_seat(self.disk.identity, self.learned):
            return
        if not self.batch and self.may_prepare():
            deadline = self.world.now + self.world.request_timeout
            super().enqueue(Request(ops=[], deadline=deadline, reply=lambda verdict: None))

    def on_commit(self, sender: int, state: State) -> None:
        super().on_commit(sender, state)
        if holds_seat(self.disk.identity, state):
            self.has_held_seat = True

    def is_ready(self) -> bool:
        if self.bug == "ready_without_seat":
            return True
        if self.bug == "ready_before_commit":
            return holds_seat(self.disk.identity, self.disk.state)
        # A blank disk may get a new identity at the next start, and would lose its seat with the old one.
        identity_survives_restart = self.disk.state.round > BLANK_ROUND or self.bug == "ready_on_blank_disk"
        return self.has_held_seat and identity_survives_restart

    # Health.

    def disk_works(self) -> bool:
        is_syncing = self.sync_began is not None
        if is_syncing and self.world.now > self.sync_began + self.world.maximum_sync_time:
            self.has_disk_ever_hung = True
            return False
        if self.bug == "failed_for_good":
            return not self.has_disk_ever_hung
        return True

    def recent_responses(self) -> dict[int, Response]:
        now = self.world.now
        return {name: response for name, (expires, response) in self.last_responses.items() if now < expires}

    def names_that_can_vote(self) -> list[int]:
        responses = self.recent_responses()
        return [name for name, response in responses.items() if response.disk_works and response.is_seated]

    def measures_quorum(self) -> bool:
        return len(self.names_that_can_vote()) >= self.world.majority

    def may_prepare(self) -> bool:
        """Whether a majority has working disks. Seats are not required, because nobody has one before the bootstrap."""
        if self.bug == "ballots_need_quorum":
            return self.measures_quorum()
        working = [response for response in self.recent_responses().values() if response.disk_works]
        return len(working) >= self.world.majority

    def is_proposer_down(self) -> bool:
        """Whether the proposer says that it no longer proposes, or responds to no voter that we can reach."""
        proposer = self.highest_ballot.proposer
        responses = self.recent_responses()
        if proposer in responses:
            response = responses[proposer]
            return response.highest_ballot == self.highest_ballot and not response.is_proposing
        return not any(proposer in response.responsive_names for response in responses.values())

    def is_refusing(self) -> bool:
        """Whether requests fail at once, because polls show that no quorum could agree on them."""
        if self.bug == "quorum_not_measured":
            return False
        has_polled_long_enough = self.world.now > self.started_at + self.world.response_lifetime
        return has_polled_long_enough and not self.measures_quorum()
