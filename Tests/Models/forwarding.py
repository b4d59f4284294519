"""How a node that does not vote passes operations to a voter, so that they take effect at most once.

A datagram may come twice, or much later, so the voter remembers each follower's last batch. It cannot remember for
ever, or across a restart, so each batch carries a forwarding token. A token is valid only for the process that issued
it, and only for a limited time.

A message of the kind "x" arrives at the method `on_x`. A comparison with `self.bug` switches on one of the mistakes
that README.md lists. In the correct protocol it is None.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from distances import MeasuringVoter
from operations import INITIAL, NOT_APPLIED, UNKNOWN, Op, Stamp, Verdict
from timers import Countdown
from voter import Record, Request

if TYPE_CHECKING:
    from world import World


class ForwardingToken(NamedTuple):
    process_id: int  # the voter's
    expires: float  # on the voter's clock


class ForwardedBatch(NamedTuple):
    process_id: int  # the follower's
    number: int  # Each process counts its batches from 1.
    token: ForwardingToken
    timeout: float  # until the last of the operations' deadlines
    ops: list[Op]


@dataclass
class Session:
    """What a voter remembers about the last batch of a follower's process."""

    batch_number: int
    expires: float
    verdict: Verdict | None = None  # None while the batch is in progress


class ServingVoter(MeasuringVoter):
    """The complete voter, which also serves followers."""

    def __init__(self, world: World, name: int, disk: Record) -> None:
        super().__init__(world, name, disk)
        self.sessions: dict[int, Session] = {}  # by the follower's process ID

    def forwarding_token(self) -> ForwardingToken:
        return ForwardingToken(self.process_id, self.world.now + self.world.token_lifetime)

    def on_forwarding_token_wanted(self, sender: int, batch_number: int) -> None:
        self.send(sender, "forwarding_token", batch_number, self.forwarding_token())

    def is_valid(self, token: ForwardingToken) -> bool:
        is_ours = token.process_id == self.process_id or self.bug == "any_process"
        is_current = self.world.now < token.expires or self.bug == "expired_forwarding_token"
        return is_ours and is_current

    def on_forward(self, sender: int, batch: ForwardedBatch) -> None:
        session = self.sessions.get(batch.process_id)
        if session and batch.number < session.batch_number:
            return  # The follower no longer waits for this batch.
        if session and batch.number == session.batch_number:
            if session.verdict:
                self.send_verdict(sender, batch, session.verdict)
        elif self.is_valid(batch.token):
            self.admit(sender, batch)
        else:
            # Another copy of the batch may have been admitted, and forgotten since.
            verdict = NOT_APPLIED if self.bug == "refused_means_not_applied" else UNKNOWN
            self.send_verdict(sender, batch, verdict)

    def admit(self, follower: int, batch: ForwardedBatch) -> None:
        def reply(verdict: Verdict) -> None:
            session = self.sessions.get(batch.process_id)
            if session and session.batch_number == batch.number:
                session.verdict = verdict
            self.send_verdict(follower, batch, verdict)

        self.sessions[batch.process_id] = Session(batch.number, self.session_expiry(batch))
        self.enqueue(Request(batch.ops, self.world.now + batch.timeout, reply))

    def session_expiry(self, batch: ForwardedBatch) -> float:
        """A session lasts while any of its tokens is valid, and while the follower waits."""
        expires = batch.token.expires
        # Tokens can be reordered too, so an earlier batch may have had a token that lasts longer.
        previous = self.sessions.get(batch.process_id)
        if previous and self.bug != "last_forwarding_token_only":
            expires = max(expires, previous.expires)
        if self.bug == "forget_early":
            return expires - self.world.token_lifetime / 2
        if self.bug == "forget_while_awaited":
            return expires
        return max(expires, self.world.now + batch.timeout)

    def send_verdict(self, follower: int, batch: ForwardedBatch, verdict: Verdict) -> None:
        self.send(follower, "verdict", batch.process_id, batch.number, verdict, self.forwarding_token())

    def tick(self) -> None:
        now = self.world.now
        self.sessions = {process_id: session for process_id, session in self.sessions.items() if now < session.expires}
        super().tick()


class Follower:
    """A node that does not vote. It has no disk, and keeps one batch in flight."""

    def __init__(self, world: World, name: int) -> None:
        self.world = world
        self.bug = world.bug
        self.name = name
        self.address = name
        self.process_id = 1 if self.bug == "follower_without_random" else world.unique_id()
        self.shown = INITIAL
        self.countdown = Countdown(world)  # A follower ends no timer, and only passes on the time left.

        self.waiting: list[Op] = []
        self.batch: ForwardedBatch | None = None  # in flight
        self.batch_number = 0
        self.forwarded_to: int | None = None

        self.token: ForwardingToken | None = None  # for the next batch
        self.token_issuer: int | None = None
        self.token_usable_until = 0.0
        self.reselect_voter_at = 0.0  # Then we ask all voters again, because a nearer one may be back.

    def show(self, stamp: Stamp) -> None:
        self.shown = max(self.shown, stamp)
        self.countdown.start(self.shown)

    def says_ready(self) -> bool:
        """A follower needs no confirmation, so it may say this with an old stamp."""
        return True

    def request(self, op: Op) -> None:
        self.waiting.append(op)
        # If others were waiting already, a batch or a request for a token is under way.
        if len(self.waiting) == 1:
            self.next_batch()

    def next_batch(self) -> None:
        if self.batch or not self.waiting:
            return
        if self.world.now >= self.token_usable_until:
            for name in self.world.names:
                self.world.send(self, name, "forwarding_token_wanted", self.batch_number)
            return
        ops = self.waiting[: self.world.batch_limit]
        self.waiting = self.waiting[self.world.batch_limit :]
        timeout = max(op.deadline for op in ops) - self.world.now
        self.batch_number += 1
        self.batch = ForwardedBatch(self.process_id, self.batch_number, self.token, timeout, ops)
        self.forwarded_to = self.token_issuer
        self.token_usable_until = 0  # A token serves one batch.
        self.send_batch()

    def send_batch(self) -> None:
        self.world.send(self, self.forwarded_to, "forward", self.batch)

    def on_forwarding_token(self, sender: int, batch_number: int, token: ForwardingToken) -> None:
        """Uses the first token that was requested since our last batch, because it comes from the nearest voter."""
        if self.batch:
            # Only a mistake changes the token or the voter of a batch in flight.
            mistake = "newer_forwarding_token" if sender == self.forwarded_to else "second_voter"
            if self.bug == mistake:
                self.batch = self.batch._replace(token=token)
                self.forwarded_to = sender
            return
        is_awaited = self.waiting and batch_number == self.batch_number
        if is_awaited or self.bug == "late_forwarding_token":
            self.reselect_voter_at = self.world.now + self.world.reselect_period
            self.use_token(sender, token)

    def use_token(self, issuer: int, token: ForwardingToken) -> None:
        self.token = token
        self.token_issuer = issuer
        # This is a guess, because `token.expires` is on the voter's clock. A wrong guess only causes an UNKNOWN.
        self.token_usable_until = self.world.now + self.world.token_lifetime / 2
        self.next_batch()

    def on_verdict(self, sender: int, process_id: int, number: int, verdict: Verdict, token: ForwardingToken) -> None:
        is_for_last_batch = process_id == self.process_id and number == self.batch_number
        if not self.batch or not is_for_last_batch:
            return
        self.world.respond(self.batch.ops, verdict)
        self.batch = None
        # A verdict brings the next token. Ignoring that token makes `next_batch` ask all voters again.
        if self.world.now < self.reselect_voter_at or self.bug == "follower_stays":
            self.use_token(sender, token)
        self.next_batch()

    def respond_to_expired(self, ops: list[Op], verdict: Verdict) -> None:
        expired = [op for op in ops if self.world.now > op.deadline]
        self.world.respond(expired, verdict)

    def tick(self) -> None:
        """Handles deadlines, and resends what is in flight."""
        if self.batch:
            verdict = NOT_APPLIED if self.bug == "503_after_forwarding" else UNKNOWN
            self.respond_to_expired(self.batch.ops, verdict)
            if all(op.status for op in self.batch.ops):
                self.batch = None
        self.respond_to_expired(self.waiting, NOT_APPLIED)
        self.waiting = [op for op in self.waiting if op.status is None]
        if self.batch:
            self.send_batch()
        self.next_batch()
