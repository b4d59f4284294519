"""Polls. A voter keeps asking all voters what they have on disk, which costs no sync.

The responses serve linearizable reads, and say whether a write could be agreed and whether the proposer works.
"""

import itertools
from collections import namedtuple
from dataclasses import dataclass, field

from voter import Request, Voter, holds_seat

# accepted: the ballot and round on the disk; proposes: in the ballot `highest`; hears: the names that have lately responded to it.
Response = namedtuple("Response", "identity disk_works accepted is_seated highest proposes hears quorum_distance")
Nonce = namedtuple("Nonce", "process number time")  # Any response tells the round trip, even if a later poll has begun.


@dataclass
class Poll:
    nonce: Nonce
    began: float
    record: tuple  # the asker's disk, and
    shown: tuple  # its stamp, when the poll began
    reads: list
    responses: dict = field(default_factory=dict)  # by name
    matching: set = field(default_factory=set)  # the disks that have the asker's state


class Poller(Voter):
    """A voter that polls."""

    def __init__(self, world, name, disk):
        super().__init__(world, name, disk)
        self.started = world.now
        self.process = world.unique()
        self.polls = itertools.count()
        self.poll = Poll(self.new_nonce(), -world.poll_period, self.disk, self.shown, [])
        self.reads = []  # for the next poll
        self.heard = {}  # by name: when it last responded, and with what
        self.has_held_seat = False
        self.has_failed = False

    # Reads.

    def enqueue(self, request):
        if self.is_refusing():
            request.reply(503)
        elif any(op.kind != "read" for op in request.ops) or self.bug in ("leader_reads_locally", "read_from_prepare"):
            super().enqueue(request)
        elif self.bug == "join_running_poll" and self.poll.reads:
            self.poll.reads.append(request)
        else:
            self.reads.append(request)
            self.next_poll()

    def new_nonce(self):
        return Nonce(self.process, next(self.polls), self.world.now)

    def next_poll(self):
        if self.reads and not self.poll.reads or self.world.now >= self.poll.began + self.world.poll_period:
            self.read_by_round()
            self.begin_poll()

    def begin_poll(self):
        self.poll = Poll(self.new_nonce(), self.world.now, self.disk, self.shown, self.reads)
        self.reads = []
        self.broadcast("poll", self.poll.nonce)

    def on_poll(self, sender, nonce):
        record = self.record if self.bug == "respond_before_sync" else self.disk
        accepted = (record.accepted, record.state.round)
        is_seated = holds_seat(record.identity, record.state)
        status = (self.highest, bool(self.ballot), set(self.recent()), self.quorum_distance())
        self.send(sender, "response", nonce, Response(record.identity, self.disk_works(), accepted, is_seated, *status))

    def on_response(self, sender, nonce, response):
        self.see(response.highest)
        self.heard[sender] = (self.world.now, response)
        poll = self.poll
        if nonce != poll.nonce and self.bug != "poll_without_nonce":
            return
        poll.responses[sender] = response
        if response.accepted == (poll.record.accepted, poll.record.state.round):
            poll.matching.add(response.identity)
        if self.is_confirmed(poll):
            self.on_commit(sender, poll.record.state)
            while poll.reads:
                poll.reads.pop().reply(poll.record.state.stamp)
        if len(poll.responses) >= self.world.majority:  # The rest may be dead, so reads do not wait for them.
            self.read_by_round()
            self.claim_seat()
        self.next_poll()

    def is_confirmed(self, poll):
        state = poll.record.state
        own = (poll.record.accepted, state.round)
        if state.round < 2 or self.is_below(state, poll.shown):
            return False
        if self.bug == "newest_response":
            return len(poll.responses) >= self.world.majority and own >= max(
                response.accepted for response in poll.responses.values()
            )
        return sum(seat.holder in poll.matching for seat in state.seats) >= self.world.majority

    def read_by_round(self):
        while self.poll.reads:
            super().enqueue(self.poll.reads.pop(0))

    # Seats.

    def claim_seat(self):
        """An empty batch bootstraps the cluster, or claims the seat. A read would not: the others' responses can confirm it."""
        # We may have missed the round that gave us the seat. The sync is not awaited, or a slow disk would ask for round after round.
        has_accepted = self.record.state.round > 0 or self.bug == "seated_without_round"
        if not (holds_seat(self.disk.identity, self.known) and has_accepted) and not self.batch and self.may_prepare():
            super().enqueue(Request([], self.world.now + self.world.timeout, lambda verdict: None))

    def on_commit(self, sender, state):
        super().on_commit(sender, state)
        self.has_held_seat |= holds_seat(self.disk.identity, state)

    def is_ready(self):
        if self.bug == "ready_before_commit":
            return holds_seat(self.disk.identity, self.disk.state)
        keeps_identity = self.disk.state.round > 0 or self.bug == "ready_on_blank_disk"
        return self.has_held_seat and keeps_identity or self.bug == "ready_without_seat"

    # Health.

    def disk_works(self):
        is_hung = self.sync_began is not None and self.world.now > self.sync_began + self.world.maximum_sync_time
        self.has_failed = is_hung or self.has_failed and self.bug == "failed_for_good"
        return not self.has_failed

    def recent(self):
        return {
            name: response
            for name, (time, response) in self.heard.items()
            if self.world.now < time + self.world.silence
        }

    def measures_quorum(self):
        return (
            sum(response.disk_works and response.is_seated for response in self.recent().values())
            >= self.world.majority
        )

    def may_prepare(self):
        """Names are enough, because before the bootstrap nobody has a seat."""
        if self.bug == "ballots_need_quorum":
            return self.measures_quorum()
        return sum(response.disk_works for response in self.recent().values()) >= self.world.majority

    def is_proposer_down(self):
        recent = self.recent()
        response = recent.get(self.highest[1])
        if response:
            return response.highest == self.highest and not response.proposes
        return not any(self.highest[1] in response.hears for response in recent.values())

    def is_refusing(self):
        can_know = self.world.now > self.started + self.world.silence
        return can_know and not self.measures_quorum() and self.bug != "quorum_not_measured"

    def tick(self):
        is_refusing = self.is_refusing()
        self.reads = self.refuse(self.reads, is_refusing)
        self.poll.reads = self.refuse(self.poll.reads, is_refusing)
        self.waiting = self.refuse(self.waiting, is_refusing)
        for name in self.world.names:
            if name not in self.poll.responses:
                self.send(name, "poll", self.poll.nonce)
        self.next_poll()
        super().tick()
