"""Prints what the roles of each voter are given and what they decide, for `ModelTests.swift` to replay on the core.

A line is a process's number, an input, and after each `|` one decision. All are words and whole numbers. A line that begins with `#`
names a run.
"""

from forwarding import Host
from scripts import SCRIPTS, ScriptedWorld
from timers import timer_of
from world import Storm, TimedStorm, World

# Enough for every kind of decision to occur, and few enough for a few seconds.
STORMS, TIMED_STORMS = 20, 5
lines = []


def words(*parts):
    return " ".join(map(str, parts))


def of_list(items):
    return words(len(items), *items)


def of_time(time):
    """So fine that different times stay different."""
    return round(time * 1e9)


def of_ballot(ballot):
    return words(ballot[0], ballot[1] << 56 | ballot[2] >> 8)


def of_stamp(stamp):
    """The core has one stamp, all zeros, for the model's None."""
    return words(*stamp[:2], *(timer_of(stamp) or (0, 0))) if stamp else "0 0 0 0"


def of_state(state):
    seats = [words(seat.holder, seat.round, seat.batch, of_stamp(seat.before)) for seat in state.seats]
    return words(state.round, of_stamp(state.round and state.stamp), of_list(seats))


def of_record(record):
    return words(record.identity, of_ballot(record.promised), of_ballot(record.accepted), of_state(record.state))


def of_op(op):
    change = words(op.kind, op.argument)
    if op.timer:
        change = words(
            "timed", op.argument, op.timer.duration, of_list([] if op.timer.then is None else [op.timer.then])
        )
    return words(change, of_list([of_stamp(op.condition)] if op.condition else []))


def of_verdict(index, verdict):
    return words(verdict, index) if verdict in (503, 504) else words("applied", index, of_stamp(verdict))


class Recorder(Host):
    """A voter that adds a line for each input of a role, and notes the role's decisions on it."""

    def __init__(self, world, name, disk):
        super().__init__(world, name, disk)
        self.number = len(lines)
        self.decisions = None  # the line that takes the messages that are sent now
        self.batch_line = self.response_line = None  # the lines that take verdicts, and the result of a poll
        self.last_begun, self.completed = (
            None,
            set(),
        )  # the last batch, and which of its requests have had their verdict
        self.was_confirmed = False
        self.emit("start", name, len(world.names), of_record(self.disk))

    def emit(self, *parts):
        lines.append([words(self.number, *parts)])
        return lines[-1]

    def during(self, line, action, *arguments):
        self.decisions = line
        action(*arguments)
        self.decisions = None

    def send(self, name, kind, *arguments):
        if self.decisions and kind in ("vote", "commit"):
            self.decisions.append(words(kind, name, (of_record if kind == "vote" else of_state)(*arguments)))
        super().send(name, kind, *arguments)

    # Acceptor.

    def on_prepare(self, sender, ballot):
        self.during(self.emit("prepare", sender, of_ballot(ballot)), super().on_prepare, sender, ballot)

    def on_accept(self, sender, ballot, state):
        self.during(
            self.emit("accept", sender, of_ballot(ballot), of_state(state)), super().on_accept, sender, ballot, state
        )

    def synced(self, record):
        self.during(self.emit("synced"), super().synced, record)

    def sync(self):
        was_idle = self.sync_began is None
        super().sync()
        if was_idle and self.sync_began is not None:
            self.decisions.append(words("store", of_record(self.record)))

    # Proposer.

    def prepare(self):
        if self.decisions:
            self.decisions.append("overtaken")
        super().prepare()
        self.emit("ballot", of_ballot(self.ballot), of_stamp(self.shown))

    def on_vote(self, sender, record):
        line = (
            self.ballot
            and self.ballot >= record.promised
            and self.emit("vote", of_stamp(self.shown), sender, of_record(record))
        )
        self.during(line, super().on_vote, sender, record)

    def on_submit(self, sender, identity, batch):
        ops = of_list([of_op(op) for request in batch.requests for op in request.ops])
        line = self.ballot and self.emit("submit", of_stamp(self.shown), sender, identity, batch.id, batch.after, ops)
        self.during(line, super().on_submit, sender, identity, batch)

    def propose(self, state):
        self.decisions.append(words("propose", of_state(state)))
        super().propose(state)

    # Submitter.

    def submit(self):
        if self.batch.id != self.last_begun:
            self.last_begun, self.completed = self.batch.id, set()
            self.batch = self.batch._replace(requests=[self.watched(*it) for it in enumerate(self.batch.requests)])
            requests = [
                words(of_time(it.deadline), of_list([of_op(op) for op in it.ops])) for it in self.batch.requests
            ]
            self.emit("batch", self.batch.id, of_list(requests)).append(words("after", self.batch.after))
        super().submit()

    def watched(self, index, request):
        """Only the first verdict reaches a client, and only while the batch is in flight is a verdict the submitter's."""
        batch, completed = self.batch.id, self.completed

        def reply(verdict):
            if self.batch_line and batch == self.last_begun and index not in completed:
                completed.add(index)
                self.batch_line.append(of_verdict(index, verdict))
            request.reply(verdict)

        return request._replace(reply=reply)

    def on_commit(self, sender, state):
        if state.round > self.known.round:
            self.batch_line = self.emit("commit", of_state(state))
        super().on_commit(sender, state)
        self.batch_line = None

    def retry(self, batch):
        self.batch_line.append(words("retry", len(batch.requests) - len(self.completed)))
        self.batch_line = None
        super().retry(batch)

    def expire_batch(self):
        if any(self.world.now > request.deadline for request in self.batch.requests):
            self.batch_line = self.emit("expire", of_time(self.world.now))
        super().expire_batch()
        self.batch_line = None

    # Poller.

    def begin_poll(self):
        self.emit("poll", self.poll.nonce.number + 1, of_record(self.disk), of_stamp(self.shown))
        self.was_confirmed = False
        super().begin_poll()

    def on_response(self, sender, nonce, response):
        if nonce.process == self.process:
            ballot, round_number = response.accepted
            self.response_line = self.emit(
                "answer", nonce.number, sender, response.identity, of_ballot(ballot), round_number
            )
        super().on_response(sender, nonce, response)

    def is_confirmed(self, poll):
        is_confirmed = super().is_confirmed(poll)
        if is_confirmed and not self.was_confirmed:
            self.was_confirmed = True
            self.response_line.append(words("read", of_stamp(poll.record.state.stamp)))
        return is_confirmed


def overtaken(world):
    """Two proposers hear of a later stamp by gossip, and not of its ballot: one has committed, and one still awaits promises."""
    a, b, c = world.proposer_first()
    world.lose = lambda sender, name, kind: name == a.name != sender.name
    world.adds(b)
    a.show(b.shown)
    world.ask(a, "add")
    world.play(world.lose, duration=1)
    world.play()
    world.vote_delay = 100
    c.prepare()
    world.play(duration=1)
    world.vote_delay, world.lose = 0, lambda sender, name, kind: name == c.name
    b.prepare()
    world.adds(b)
    c.show(b.shown)
    world.play(world.lose)


def main():
    World.voter_type = Recorder
    for script in *dict.fromkeys(SCRIPTS.values()), overtaken:
        lines.append([words("# script", script.__name__)])
        script(ScriptedWorld(None))
    for kind, count in (Storm, STORMS), (TimedStorm, TIMED_STORMS):
        for seed in range(count):
            lines.append([words("#", kind.__name__, seed)])
            kind(
                seed, "restored_backup" if seed % 4 == 3 else None
            )  # That is a fault of the world, and not of the voters.
    print("\n".join(" | ".join(line) for line in lines))


main()
