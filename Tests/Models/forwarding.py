"""How a node that does not vote passes operations to a voter, so that they take effect at most once.

A datagram may come twice, or much later. So the voter remembers what it has taken. It cannot remember for ever, or across a
restart, so each batch carries a forwarding token: it names one process of one voter, and a time on that voter's own clock.
"""

from collections import namedtuple

from distances import Locator
from timers import Countdown
from voter import INITIAL, Request

ForwardingToken = namedtuple("ForwardingToken", "process expires")
# The follower's process numbers its batches upwards. timeout: how long the most patient of the operations can still wait.
Forward = namedtuple("Forward", "process number token timeout ops")
Memory = namedtuple("Memory", "number verdict until")  # a follower's last batch; the verdict is None while it is open


class Host(Locator):
    """A voter that also takes the batches of followers."""

    def __init__(self, world, name, disk):
        super().__init__(world, name, disk)
        self.memories = {}

    def forwarding_token(self):
        return ForwardingToken(self.process, self.world.now + self.world.forwarding_token_life)

    def on_forwarding_token_wanted(self, sender, number):
        self.send(sender, "forwarding_token", number, self.forwarding_token())

    def on_forward(self, sender, forward):
        last = self.memories.get(forward.process, Memory(0, None, 0))
        is_ours = forward.token.process == self.process or self.bug == "any_process"
        is_valid = self.world.now < forward.token.expires or self.bug == "expired_forwarding_token"
        if forward.number == last.number and last.verdict:
            self.tell(sender, forward, last.verdict)
        elif forward.number <= last.number:
            pass  # It is still open, or nobody waits for it any more.
        elif is_ours and is_valid:
            self.take(sender, forward, last)
        else:  # Another copy of it may have been taken, and forgotten since.
            self.tell(sender, forward, 503 if self.bug == "refused_means_not_applied" else 504)

    def take(self, sender, forward, last):
        def reply(verdict):
            memory = self.memories.get(forward.process)
            if memory and memory.number == forward.number:
                self.memories[forward.process] = memory._replace(verdict=verdict)
            self.tell(sender, forward, verdict)

        # Forwarding tokens overtake each other too, so an earlier batch may have had a token that lasts longer.
        until = max(forward.token.expires, 0 if self.bug == "last_forwarding_token_only" else last.until)
        if self.bug == "forget_early":
            until -= self.world.forwarding_token_life / 2
        elif self.bug != "forget_while_awaited":
            until = max(until, self.world.now + forward.timeout)
        self.memories[forward.process] = Memory(forward.number, None, until)
        self.enqueue(Request(forward.ops, self.world.now + forward.timeout, reply))

    def tell(self, follower, forward, verdict):
        self.send(follower, "verdict", forward.process, forward.number, verdict, self.forwarding_token())

    def tick(self):
        self.memories = {process: memory for process, memory in self.memories.items() if self.world.now < memory.until}
        super().tick()


class Follower:
    """A node that does not vote. It has no disk, and keeps one batch in flight."""

    def __init__(self, world, name):
        self.world, self.bug, self.name, self.address = world, world.bug, name, name
        self.process, self.number = 1 if self.bug == "follower_without_random" else world.unique(), 0
        self.waiting, self.forward, self.forwarded_to = [], None, None
        self.voter, self.token, self.fresh_until = None, None, 0
        self.stays_until = 0  # Then it asks all voters again, because a nearer one may be back.
        self.shown = INITIAL
        self.countdown = Countdown(world)  # It only passes the time left on.

    def show(self, stamp):
        self.shown = max(self.shown, stamp)
        self.countdown.start(self.shown)

    def request(self, op):
        self.waiting.append(op)
        if len(self.waiting) == 1:
            self.next_batch()

    def next_batch(self):
        if self.forward or not self.waiting:
            return
        if self.world.now >= self.fresh_until:
            for name in self.world.names:
                self.world.send(self, name, ("forwarding_token_wanted", self.number))
            return
        ops, self.waiting = self.waiting[: self.world.batch_limit], self.waiting[self.world.batch_limit :]
        self.number, self.fresh_until = self.number + 1, 0
        timeout = max(op.deadline for op in ops) - self.world.now
        self.forward, self.forwarded_to = Forward(self.process, self.number, self.token, timeout, ops), self.voter
        self.send_batch()

    def send_batch(self):
        self.world.send(self, self.forwarded_to, ("forward", self.forward))

    def on_forwarding_token(self, sender, number, token):
        """The first response to a question since our last batch comes from the nearest voter."""
        if self.forward and self.bug == ("newer_forwarding_token" if sender == self.forwarded_to else "second_voter"):
            self.forward, self.forwarded_to = self.forward._replace(token=token), sender
        if not self.forward and (self.waiting and number == self.number or self.bug == "late_forwarding_token"):
            self.stays_until = self.world.now + self.world.follower_stay
            self.take(sender, token)

    def take(self, voter, token):
        # Our clock says nothing about the voter's. A wrong guess here costs a 504, and no more.
        self.voter, self.token, self.fresh_until = voter, token, self.world.now + self.world.forwarding_token_life / 2
        self.next_batch()

    def on_verdict(self, sender, process, number, verdict, token):
        if self.forward and (process, number) == (self.process, self.number):
            self.finish(verdict)
            if self.world.now < self.stays_until or self.bug == "follower_stays":
                self.take(sender, token)
            self.next_batch()

    def finish(self, verdict):
        self.world.decide(self.forward.ops, verdict)
        self.forward = None

    def tick(self):
        """Deadlines, and sending again."""
        now = self.world.now
        if self.forward:
            self.world.decide(
                [op for op in self.forward.ops if now > op.deadline], 503 if self.bug == "503_after_forwarding" else 504
            )
            if all(op.status for op in self.forward.ops):
                self.forward = None
        self.world.decide([op for op in self.waiting if now > op.deadline], 503)
        self.waiting = [op for op in self.waiting if not op.status]
        if self.forward:
            self.send_batch()
        self.next_batch()
