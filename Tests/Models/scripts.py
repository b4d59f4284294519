"""Schedules for the mistakes that random ones miss. Each is named after its mistake.

A script fails if its history is not linearizable, or if it returns False: something that had to succeed did not.
"""

from voter import blank
from world import World


def nothing(sender, name, kind):
    return False


class Stage(World):
    """A bootstrapped cluster, on a network that loses what the script says."""

    def __init__(self, bug):
        self.lose = nothing
        self.sync_times = {}  # by name
        super().__init__(1, bug, followers=1)
        self.run(200)

    def sync_time(self, voter):
        return self.sync_times.get(voter.name, 0.1)

    def send(self, sender, name, message):
        if not self.lose(sender, name, message[0]):
            super().send(sender, name, message)

    def play(self, lose=nothing, duration=200):
        self.lose = lose
        self.run(self.now + duration)

    def until(self, condition, limit=10_000):
        end = self.now + limit
        while not condition() and self.now < end:
            self.run(self.now + 1)
        return bool(condition())

    def proposer_first(self):
        return sorted(self.voters, key=lambda voter: not voter.ballot)

    def restart(self, voter, disk):
        self.voters.remove(voter)
        return self.start(voter.name, disk)

    def wipe(self, voter):
        return self.restart(voter, blank(self.unique()))

    def adds(self, *processes, timeout=10_000):
        """Each gets an `add` at the same time. Do all succeed?"""
        ops = [self.ask(process, "add", timeout=timeout) for process in processes]
        self.until(lambda: all(op.status for op in ops), timeout + 100)
        return all(op.status == 200 for op in ops)

    def slow_down(self, sync_time):
        self.sync_times = dict.fromkeys(self.names, sync_time)
        self.period = 50  # so that minutes pass quickly


def read_from_prepare(stage):
    a, b, c = stage.proposer_first()
    stage.ask(a, "add")  # Only a stores it.
    stage.play(lambda sender, name, kind: sender is a and name != a.name)
    stage.lose = lambda sender, name, kind: kind == "accept" or sender is c
    stage.ask(b, "read")  # b sees it in a's vote, but gets nobody to store it.
    stage.play(stage.lose)
    stage.voters.remove(a)
    stage.ask(stage.restart(b, b.disk), "read")  # b and c go on without it.
    stage.play()


def retry_after_reconfiguration(stage):
    a = next(voter for voter in stage.voters if not voter.ballot)
    stage.patience = stage.brief_patience = 10_000  # Nobody takes over.
    stage.lose = lambda sender, name, kind: kind in ("commit", "answer") and name == a.name
    stage.ask(a, "add")  # It is applied, but a does not hear of that.
    stage.play(stage.lose)
    stage.start(a.name, blank(stage.unique()))  # Another disk claims a's seat, and goes away again.
    stage.voters[-1].see(a.highest)
    stage.ask(stage.voters[-1], "add")
    stage.play(stage.lose)
    stage.voters.pop()
    stage.play()


def last_forwarding_token_only(stage):
    voter, follower = stage.voters[0], stage.followers[0]
    early = voter.forwarding_token()
    stage.run(stage.now + stage.forwarding_token_life / 2)
    batches = []
    for token in voter.forwarding_token(), early:  # The later token has overtaken the early one.
        follower.on_forwarding_token(voter.name, token)
        stage.ask(follower, "add", timeout=100)
        batches.append(follower.forward)
        stage.play(stage.lose)
    stage.run(early.expires + 100)
    voter.on_forward(follower.name, batches[0])  # A late copy, whose forwarding token is still valid.
    stage.play(stage.lose)


def newer_forwarding_token(stage):
    follower = stage.followers[0]
    stage.ask(follower, "add")
    stage.play(lambda sender, name, kind: kind == "verdict", duration=1000)
    voter, first = stage.voters[follower.forwarded_to], follower.forward
    follower.on_forwarding_token(voter.name, voter.forwarding_token())
    late = follower.forward
    stage.run(first.token.expires + 100)
    voter.on_forward(follower.name, late)
    stage.play()


def answer_before_sync(stage):
    a, b, c = stage.proposer_first()
    stage.sync_times = {b.name: 1000}
    stage.ask(a, "add")  # a stores it, and b begins to.
    stage.play(lambda sender, name, kind: c.name in (sender.name, name))
    stage.ask(a, "read")
    stage.play(stage.lose)
    stage.voters.remove(a)
    stage.sync_times = {}
    stage.ask(stage.restart(b, b.disk), "read")  # A power cut, and b and c go on without it.
    stage.play()


def below_known(stage):
    a, b, c = stage.proposer_first()
    backup = b.disk
    stage.lose = lambda sender, name, kind: kind == "accept" and name == c.name
    stage.adds(a, a, a)  # c shows these, but has not stored them.
    stage.play(stage.lose)
    stage.voters.remove(a)
    b = stage.restart(b, backup)
    stage.play()
    stage.ask(b, "add")  # b begins a ballot.
    stage.play()
    stage.ask(c, "add")
    stage.ask(c, "read")
    stage.play(duration=3000)
    a = stage.start(a.name, a.disk)
    return stage.adds(a, b, c) and stage.stays_above_shown()


def round_below_known(stage):
    a, b, c = stage.proposer_first()
    backup = b.disk
    for _ in range(3):  # Rounds that leave the stamp as it is. c hears of them, but does not store them.
        stage.ask(a, "add", condition=(9, 9))
        stage.play(lambda sender, name, kind: kind == "accept" and name == c.name)
    stage.voters.remove(a)
    stage.restart(b, backup)
    stage.play()
    return stage.adds(c)


def vacate_at_once(stage):
    a, b, c = stage.proposer_first()
    stage.voters.remove(c)
    empty = stage.wipe(b)
    stage.play()
    b = stage.restart(empty, b.disk)
    return stage.adds(a, b)


def forget_claim(stage):
    return stage.until(stage.wipe(stage.voters[0]).is_ready)  # Rounds are quicker than the claim is sent again.


def ready_without_seat(stage):
    stage.adds(*stage.voters)
    stage.slow_down(100)
    for voter in list(stage.voters):
        stage.until(stage.wipe(voter).is_ready)
    return stage.adds(*stage.voters)


def ready_before_commit(stage):
    a, b, c = stage.proposer_first()
    b = stage.wipe(b)
    is_filling = lambda: a.proposal and a.proposal.seats[b.name].holder == b.disk.identity
    stage.lose = lambda sender, name, kind: sender is a and kind == "accept" and is_filling() and name != b.name
    stage.until(is_filling)  # Only b stores the round that gives it its seat.
    stage.play(stage.lose, duration=1)
    stage.ask(c, "add")  # c takes over, and goes on with a from the round before.
    stage.play(lambda sender, name, kind: b.name in (sender.name, name) or sender is a and kind == "accept")
    stage.lose = nothing
    stage.until(b.is_ready)
    stage.wipe(a)
    return stage.adds(b, c)


def fixed_cap(stage):
    stage.slow_down(3000)
    return stage.adds(*stage.voters, timeout=60_000)


def failed_for_good(stage):
    a, b, c = stage.proposer_first()
    stage.voters.remove(c)
    stage.slow_down(35_000)
    stage.ask(a, "add")
    stage.play()
    stage.slow_down(0.1)
    stage.play(duration=37_000)
    return stage.adds(a, b)


def quorum_not_measured(stage):
    a, b, c = stage.proposer_first()
    stage.play(lambda sender, name, kind: sender.name != name and min(sender.name, name) >= 0, duration=5000)
    ops = [stage.ask(process, "add") for process in (a, b, stage.followers[0])]
    stage.play(stage.lose, duration=20)
    return all(op.status == 503 for op in ops)


def ballots_need_quorum(stage):
    return stage.adds(*stage.voters)  # It was never bootstrapped.


def forget_while_awaited(stage):
    stage.slow_down(5000)
    return stage.adds(stage.followers[0], timeout=60_000)


# By mistake. Some scripts catch two.
SCRIPTS = {
    script.__name__: script
    for script in (
        *(read_from_prepare, retry_after_reconfiguration, last_forwarding_token_only, answer_before_sync, below_known, vacate_at_once),
        *(ready_without_seat, ready_before_commit, fixed_cap, failed_for_good, quorum_not_measured, ballots_need_quorum),
        *(newer_forwarding_token, round_below_known, forget_claim, forget_while_awaited),
    )
} | {"datagram_without_stamp": below_known, "any_commit_resets_timeout": fixed_cap}
