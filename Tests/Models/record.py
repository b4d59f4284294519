"""Prints what the roles of each voter are given and what they decide, for `ModelTests.swift` to replay on the core.

A line has a process's number, an input, and after each `|` one decision. All are words and whole numbers. A line that
begins with `#` names a run.

The runs are the fixed schedules of scripts.py, and some random ones, called storms.
"""

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

from forwarding import ServingVoter
from operations import Op, Stamp, Verdict
from polling import Nonce, Poll, Response
from scripts import SCRIPTS, ScriptedWorld
from voter import BLANK_ROUND, Ballot, Batch, Record, Request, State
from world import Storm, TimedStorm, World

# Enough for every kind of decision to occur, and few enough to take only seconds.
STORMS = 20
TIMED_STORMS = 5


def words(*parts: object) -> str:
    return " ".join(map(str, parts))


class Line:
    """An input, and the decisions that it has caused so far."""

    def __init__(self, *parts: object) -> None:
        self.text = words(*parts)

    def add_decision(self, *parts: object) -> None:
        self.text += " | " + words(*parts)


lines: list[Line] = []


def format_list(items: list) -> str:
    return words(len(items), *items)


def format_time(time: float) -> str:
    """A whole number, in units so small that different times stay different."""
    return str(round(time * 1e9))


@functools.cache
def format_ballot(ballot: Ballot) -> str:
    """The core packs the proposer into 64 bits: its seat in the top byte, and random bits below."""
    proposer = (ballot.proposer << 56) | (ballot.nonce >> 8)
    return words(ballot.counter, proposer)


@functools.cache
def format_stamp(stamp: Stamp | None) -> str:
    """Where the model has no stamp, the core has a stamp of zeros."""
    if stamp is None:
        return "0 0 0 0"
    return words(stamp.generation, stamp.value, stamp.duration, stamp.then)


@functools.cache
def format_state(state: State) -> str:
    stamp = None if state.round == BLANK_ROUND else state.stamp
    seats = [words(seat.holder, seat.round, seat.batch, format_stamp(seat.before)) for seat in state.seats]
    return words(state.round, format_stamp(stamp), format_list(seats))


@functools.cache
def format_record(record: Record) -> str:
    ballots = words(format_ballot(record.promised), format_ballot(record.accepted))
    return words(record.identity, ballots, format_state(record.state))


def format_op(op: Op) -> str:
    """An optional field is written as a list with at most one item."""
    condition = [format_stamp(op.condition)] if isinstance(op.condition, Stamp) else []
    if not op.timer:
        return words(op.kind, op.argument, format_list(condition))
    then = [] if op.timer.then is None else [op.timer.then]
    return words("timed", op.argument, op.timer.duration, format_list(then), format_list(condition))


def format_ops(ops: list[Op]) -> str:
    return format_list([format_op(op) for op in ops])


def format_verdict(request_index: int, verdict: Verdict) -> str:
    if isinstance(verdict, Stamp):
        return words("applied", request_index, format_stamp(verdict))
    return words(verdict, request_index)


class RecordingVoter(ServingVoter):
    """A voter that adds a line for each input of a role, and notes the role's decisions on that line."""

    def __init__(self, world: World, name: int, disk: Record) -> None:
        super().__init__(world, name, disk)
        self.process_number = len(lines)  # unique, because each process adds a line
        # The lines that decisions go to now. One input can reach several roles.
        self.paxos_line: Line | None = None  # for the acceptor and the proposer
        self.submitter_line: Line | None = None
        self.poller_line: Line | None = None

        self.last_batch_id: int | None = None
        self.completed_requests: set[int] = set()  # of the last batch, by index
        self.was_poll_confirmed = False
        self.add_line("start", name, len(world.names), format_record(self.disk))

    def add_line(self, *parts: object) -> Line:
        line = Line(self.process_number, *parts)
        lines.append(line)
        return line

    @contextlib.contextmanager
    def recording(self, *parts: object) -> Iterator[None]:
        """Adds a line for an input of the acceptor or the proposer. Their decisions in the block go to that line."""
        self.paxos_line = self.add_line(*parts)
        yield
        self.paxos_line = None

    def send(self, name: int, kind: str, *arguments: Any) -> None:
        if self.paxos_line and kind == "vote":
            self.paxos_line.add_decision("vote", name, format_record(*arguments))
        elif self.paxos_line and kind == "commit":
            self.paxos_line.add_decision("commit", name, format_state(*arguments))
        super().send(name, kind, *arguments)

    # Acceptor.

    def on_prepare(self, sender: int, ballot: Ballot) -> None:
        with self.recording("prepare", sender, format_ballot(ballot)):
            super().on_prepare(sender, ballot)

    def on_accept(self, sender: int, ballot: Ballot, state: State) -> None:
        with self.recording("accept", sender, format_ballot(ballot), format_state(state)):
            super().on_accept(sender, ballot, state)

    def synced(self, record: Record) -> None:
        with self.recording("synced"):
            super().synced(record)

    def sync(self) -> None:
        was_idle = self.sync_began is None
        super().sync()
        if was_idle and self.sync_began is not None:
            self.paxos_line.add_decision("store", format_record(self.record))

    # Proposer. Its inputs are recorded only while the voter has that role.

    def prepare(self) -> None:
        if self.paxos_line:  # We are within an input of the proposer, so it has itself given up its ballot.
            self.paxos_line.add_decision("overtaken")
        super().prepare()
        self.add_line("ballot", format_ballot(self.ballot), format_stamp(self.shown))

    def on_vote(self, sender: int, record: Record) -> None:
        # A vote for a higher ballot ends the proposer's role, so it is no input of the proposer.
        if not self.ballot or record.promised > self.ballot:
            super().on_vote(sender, record)
            return
        with self.recording("vote", format_stamp(self.shown), sender, format_record(record)):
            super().on_vote(sender, record)

    def on_submit(self, sender: int, identity: int, batch: Batch) -> None:
        if not self.ballot:
            super().on_submit(sender, identity, batch)
            return
        ops = []
        for request in batch.requests:
            ops += request.ops
        formatted_batch = words(batch.id, batch.after, format_ops(ops))
        with self.recording("submit", format_stamp(self.shown), sender, identity, formatted_batch):
            super().on_submit(sender, identity, batch)

    def propose(self, state: State) -> None:
        self.paxos_line.add_decision("propose", format_state(state))
        super().propose(state)

    # Submitter.

    def submit(self) -> None:
        if self.batch.id != self.last_batch_id:
            self.record_new_batch()
        super().submit()

    def record_new_batch(self) -> None:
        self.last_batch_id = self.batch.id
        self.completed_requests = set()
        requests = [self.with_recorded_verdict(index, request) for index, request in enumerate(self.batch.requests)]
        self.batch = self.batch._replace(requests=requests)

        formatted_requests = [words(format_time(request.deadline), format_ops(request.ops)) for request in requests]
        line = self.add_line("batch", self.batch.id, format_list(formatted_requests))
        line.add_decision("after", self.batch.after)

    def with_recorded_verdict(self, index: int, request: Request) -> Request:
        """Wraps the request to record the submitter's verdict in this batch. A client gets only the first verdict."""
        batch_id = self.batch.id

        def reply(verdict: Verdict) -> None:
            is_from_submitter = self.submitter_line is not None and batch_id == self.last_batch_id
            if is_from_submitter and index not in self.completed_requests:
                self.completed_requests.add(index)
                self.submitter_line.add_decision(format_verdict(index, verdict))
            request.reply(verdict)

        return request._replace(reply=reply)

    def on_commit(self, sender: int, state: State) -> None:
        if state.round > self.learned.round:
            self.submitter_line = self.add_line("commit", format_state(state))
        super().on_commit(sender, state)
        self.submitter_line = None

    def retry(self, batch: Batch) -> None:
        open_request_count = len(batch.requests) - len(self.completed_requests)
        self.submitter_line.add_decision("retry", open_request_count)
        self.submitter_line = None
        super().retry(batch)

    def expire_batch(self) -> None:
        if any(self.world.now > request.deadline for request in self.batch.requests):
            self.submitter_line = self.add_line("expire", format_time(self.world.now))
        super().expire_batch()
        self.submitter_line = None

    # Poller.

    def begin_poll(self) -> None:
        super().begin_poll()
        self.add_line("poll", self.poll.nonce.number, format_record(self.disk), format_stamp(self.shown))
        self.was_poll_confirmed = False

    def on_response(self, sender: int, nonce: Nonce, response: Response) -> None:
        if nonce.process_id == self.process_id:
            accepted = words(format_ballot(response.accepted.ballot), response.accepted.round)
            self.poller_line = self.add_line("answer", nonce.number, sender, response.identity, accepted)
        super().on_response(sender, nonce, response)

    def is_confirmed(self, poll: Poll) -> bool:
        is_confirmed = super().is_confirmed(poll)
        if is_confirmed and not self.was_poll_confirmed:
            self.was_poll_confirmed = True
            self.poller_line.add_decision("read", format_stamp(poll.record.state.stamp))
        return is_confirmed


def overtaken(world: ScriptedWorld) -> None:
    """A script in which a proposer learns of a later stamp by gossip, but not of the ballot that committed it."""
    a, b, c = world.proposer_first()
    # Voter b overtakes voter a, which has already committed in its ballot.
    world.drop_if(lambda message: message.to == a.name and message.sender is not a)
    world.add_on(b)
    a.show(b.shown)
    world.request(a, "add")
    world.run_for(1)
    world.heal()
    world.settle()

    # Voter b overtakes voter c, which still waits for promises.
    world.vote_delay = 100
    c.prepare()
    world.run_for(1)
    world.vote_delay = 0
    world.drop(to=c)
    b.prepare()
    world.add_on(b)
    c.show(b.shown)
    world.settle()


def record_storms(storm_type: type[Storm], count: int) -> None:
    for seed in range(count):
        lines.append(Line("#", storm_type.__name__, seed))
        # Every fourth storm restores disks. That mistake is the operator's, so the voters must still match the core.
        bug = "restored_backup" if seed % 4 == 3 else None
        storm_type(seed, bug)


def main() -> None:
    World.voter_type = RecordingVoter
    for script in [*SCRIPTS, overtaken]:
        lines.append(Line("# script", script.__name__))
        script(ScriptedWorld(bug=None))
    record_storms(Storm, STORMS)
    record_storms(TimedStorm, TIMED_STORMS)
    print("\n".join(line.text for line in lines))


if __name__ == "__main__":
    main()
