"""Schedules for the mistakes that random ones miss. Each is named after its mistake.

A script fails if its history is not linearizable, or if it returns False: something that had to succeed did not.
"""

import math

from check import by_generation
from timers import Timer
from voter import blank
from world import World


def nothing(sender, name, kind):
    return False


class ScriptedWorld(World):
    """A bootstrapped cluster, on a network that loses what the script says."""

    def __init__(self, bug, size=3):
        self.lose = nothing
        self.places = {}  # by name, on a line: the round trip between two places is their difference
        self.sync_times, self.vote_delay = {}, 0  # by name; for each vote
        super().__init__(1, bug, size, followers=1)
        self.run(200)

    def sync_time(self, voter):
        return self.sync_times.get(voter.name, 0.1)

    def delays(self, sender, receiver):
        distance = abs(self.places.get(sender.name, 0) - self.places.get(receiver.name, 0))
        return [distance / 2 + delay for delay in super().delays(sender, receiver)]

    def send(self, sender, name, message):
        if self.vote_delay and message[0] == "vote":
            self.later(self.vote_delay, None, super().send, sender, name, message)
        elif not self.lose(sender, name, message[0]):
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

    def wipe(self, voter):
        return self.restart(voter, blank(self.unique()))

    def adds(self, *processes, timeout=10_000):
        """Each gets an `add` at the same time. Do all succeed?"""
        ops = [self.ask(process, "add", timeout=timeout) for process in processes]
        self.until(lambda: all(op.status for op in ops), timeout + 100)
        return all(op.status == 200 for op in ops)

    def start_timer(self):
        """Sets 1 for 10 s, then 0, and returns when that was."""
        began = self.now
        self.ask(self.voters[0], "set", timer=Timer(10_000, 0))
        self.play()
        return began

    def ends_by(self, time):
        self.run(time)
        return all(voter.shown == (2, 0) for voter in self.voters)

    def slow_down(self, sync_time):
        self.sync_times = dict.fromkeys(self.names, sync_time)
        self.period = 50  # so that minutes pass quickly

    def spread(self, *places):
        """Moves the voters to these places, and waits until they know their distances. The last voter proposes."""
        self.places = dict(enumerate(places))
        self.period = 50
        self.play(duration=2 * self.silence + 2 * self.poll_period)
        self.voters[-1].prepare()
        self.play(duration=2000)

    def keep_adding(self, processes, duration, pause=200):
        """Returns how many ballots began meanwhile, and how long the last `adds` took."""
        end, first = self.now + duration, max(voter.highest[0] for voter in self.voters)
        while self.now < end:
            began = self.now
            taken = self.now - began if self.adds(*processes) else math.inf
            self.play(self.lose, pause)
        return max(voter.highest[0] for voter in self.voters) - first, taken


def read_from_prepare(world):
    a, b, c = world.proposer_first()
    world.ask(a, "add")  # Only a stores it.
    world.play(lambda sender, name, kind: sender is a and name != a.name)
    world.lose = lambda sender, name, kind: kind == "accept" or sender is c
    world.ask(b, "read")  # b sees it in a's vote, but gets nobody to store it.
    world.play(world.lose)
    world.voters.remove(a)
    world.ask(world.restart(b, b.disk), "read")  # b and c go on without it.
    world.play()


def retry_after_reconfiguration(world):
    a = next(voter for voter in world.voters if not voter.ballot)
    world.patience = world.brief_patience = 10_000  # Nobody takes over.
    world.lose = lambda sender, name, kind: kind in ("commit", "response") and name == a.name
    world.ask(a, "add")  # It is applied, but a does not hear of that.
    world.play(world.lose)
    world.start(a.name, blank(world.unique()))  # Another disk claims a's seat, and goes away again.
    world.voters[-1].see(a.highest)
    world.ask(world.voters[-1], "add")
    world.play(world.lose)
    world.voters.pop()
    world.play()


def count_names(world):
    a, b, c = world.proposer_first()
    world.ask(a, "add")  # a and b store it, and c hears nothing.
    world.play(lambda sender, name, kind: name == c.name)
    world.voters.remove(a)
    world.wipe(b)
    world.ask(c, "add")
    world.play(duration=2000)


def bootstrapped_by_majority(world):
    a, b, c = world.proposer_first()
    world.adds(a)
    world.voters.remove(a)
    world.play()
    world.adds(world.wipe(b), world.wipe(c), timeout=2000)


def ballot_without_random(world):
    _, b, c = world.proposer_first()
    twin = world.start(b.name, blank(world.unique()))  # A second process has b's name.
    twin.see(b.highest)
    b.prepare()
    twin.prepare()  # Both ballots have the same counter and the same seat.
    world.play(duration=5)
    world.lose = lambda sender, name, kind: (
        kind == "submit" or kind == "commit" and name != (b if sender is b else c).name
    )
    for proposer, voter in (b, b), (twin, c):  # Each proposes another write in the same round.
        world.ask(voter, "add")
        proposer.on_submit(voter.name, voter.disk.identity, voter.batch)
    world.play(world.lose, duration=5)


def last_forwarding_token_only(world):
    voter, follower = world.voters[0], world.followers[0]
    early = voter.forwarding_token()
    world.run(world.now + world.forwarding_token_life / 2)
    batches = []
    for token in voter.forwarding_token(), early:  # The later token has overtaken the early one.
        follower.take(voter.name, token)
        world.ask(follower, "add", timeout=100)
        batches.append(follower.forward)
        world.play(world.lose)
    world.run(early.expires + 100)
    voter.on_forward(follower.name, batches[0])  # A late copy, whose forwarding token is still valid.
    world.play(world.lose)


def newer_forwarding_token(world):
    follower = world.followers[0]
    world.ask(follower, "add")
    world.play(lambda sender, name, kind: kind == "verdict", duration=1000)
    voter, first = world.voters[follower.forwarded_to], follower.forward
    follower.on_forwarding_token(voter.name, follower.number, voter.forwarding_token())
    late = follower.forward
    world.run(first.token.expires + 100)
    voter.on_forward(follower.name, late)
    world.play()


def respond_before_sync(world):
    a, b, c = world.proposer_first()
    world.sync_times = {b.name: 1000}
    world.ask(a, "add")  # a stores it, and b begins to.
    world.play(lambda sender, name, kind: c.name in (sender.name, name))
    world.ask(a, "read")
    world.play(world.lose)
    world.voters.remove(a)
    world.sync_times = {}
    world.ask(world.restart(b, b.disk), "read")  # A power cut, and b and c go on without it.
    world.play()


def below_known(world):
    a, b, c = world.proposer_first()
    backup = b.disk
    world.lose = lambda sender, name, kind: kind == "accept" and name == c.name
    world.adds(a, a, a)  # c shows these, but has not stored them.
    world.play(world.lose)
    world.voters.remove(a)
    b = world.restart(b, backup)
    world.play()
    world.ask(b, "add")  # b begins a ballot.
    world.play()
    world.ask(c, "add")
    world.ask(c, "read")
    world.play(duration=3000)
    a = world.start(a.name, a.disk)
    return world.adds(a, b, c) and world.stays_above_shown()


def round_below_known(world):
    a, b, c = world.proposer_first()
    backup = b.disk
    for _ in range(3):  # Rounds that leave the stamp as it is. c hears of them, but does not store them.
        world.ask(a, "add", condition=(9, 9))
        world.play(lambda sender, name, kind: kind == "accept" and name == c.name)
    world.voters.remove(a)
    world.restart(b, backup)
    world.play()
    return world.adds(c)


def vacate_at_once(world):
    a, b, c = world.proposer_first()
    world.voters.remove(c)
    empty = world.wipe(b)
    world.play()
    b = world.restart(empty, b.disk)
    return world.adds(a, b)


def forget_claim(world):
    return world.until(world.wipe(world.voters[0]).is_ready)  # Rounds are quicker than the claim is sent again.


def ready_without_seat(world):
    world.adds(*world.voters)
    world.slow_down(100)
    for voter in list(world.voters):
        world.until(world.wipe(voter).is_ready)
    return world.adds(*world.voters)


def ready_before_commit(world):
    a, b, c = world.proposer_first()
    b = world.wipe(b)
    is_filling = lambda: a.proposal and a.proposal.seats[b.name].holder == b.disk.identity
    world.lose = lambda sender, name, kind: sender is a and kind == "accept" and is_filling() and name != b.name
    world.until(is_filling)  # Only b stores the round that gives it its seat.
    world.play(world.lose, duration=1)
    world.ask(c, "add")  # c takes over, and goes on with a from the round before.
    world.play(lambda sender, name, kind: b.name in (sender.name, name) or sender is a and kind == "accept")
    world.lose = nothing
    world.until(b.is_ready)
    world.wipe(a)
    return world.adds(b, c)


def new_identity_after_promise(world):
    world.voters.clear()  # Another cluster begins. One voter promises, and restarts before it has stored the bootstrap.
    world.play()
    a, b, c = (world.start(name, world.image) for name in world.names)
    world.lose = lambda sender, name, kind: kind == "accept" and name == c.name
    world.until(lambda: a.disk.state.round == b.disk.state.round == 1)
    c = world.restart(c, c.disk)
    world.lose = nothing
    return world.adds(a, b, c)


def seat_blank_disk(world):
    """Replaces a disk. The new one hears that it has the seat, but gets nothing to store."""
    a, b, c = world.proposer_first()
    b = world.wipe(b)
    world.lose = lambda sender, name, kind: kind in ("prepare", "accept") and name == b.name
    world.until(lambda: b.has_held_seat)
    world.play(world.lose)
    return a, b, c


def ready_on_blank_disk(world):
    a, b, c = seat_blank_disk(world)
    world.lose = nothing
    world.until(b.is_ready)
    c = world.wipe(c)
    return world.adds(a, world.restart(b, b.disk), c)


def seated_without_round(world):
    _, b, _ = seat_blank_disk(world)
    world.lose = nothing
    return world.until(b.is_ready)


def far_proposer_stays(world):
    """Clients on every site. The role must move to the voters that are near each other, and stay."""
    results = []
    for places, sync_time in (
        ((0, 0, 0, 80, 80), 0.1),
        ((0, 0, 0, 80, 80), 100),
        ((0, 0, 20, 20, 150), 0.1),
        ((0, 10, 90), 30),
    ):
        sites = type(world)(world.bug, size=len(places))
        sites.slow_down(sync_time)
        sites.spread(*places)
        sites.keep_adding(sites.voters, 2000)
        ballots, _ = sites.keep_adding(sites.voters, 12_000, pause=1000)
        results += [ballots == 0, places[sites.proposer_first()[0].name] <= 20, by_generation(sites.history)]
    return all(results)


def timeout_below_distance(world):
    world.spread(80, 0, 0)
    far = world.restart(world.voters[0], world.voters[0].disk)  # It has not seen yet how long a batch takes.
    world.period = 5
    world.play(duration=1000)
    ballots, _ = world.keep_adding([far], 2000)
    return ballots == 0


def nearer_without_margin(world):
    world.spread(0, 40, 80)  # Each voter is as near to a quorum as the others.
    ballots, _ = world.keep_adding(world.voters, 25_000, pause=1000)
    return ballots == 0


def last_round_trip(world):
    world.spread(0, 0, 0)
    world.patience, world.places = 200, {2: 30}  # The proposer's machine is busy for a while.
    ballots, _ = world.keep_adding(world.voters, 3000)
    return ballots == 0


def nearer_without_pause(world):
    world.spread(0, 0, 80)
    near, _, far = world.voters
    world.lose = lambda sender, name, kind: (
        sender is near and kind == "accept"
    )  # Its polls arrive, but its large datagrams do not.
    ballots, duration = world.keep_adding([near, far], 5000)
    return ballots <= 2 and duration < 1000


def follower_stays(world):
    world.spread(80, 0, 0)
    world.lose = lambda sender, name, kind: kind == "forwarding_token" and sender.name != 0
    world.adds(*world.followers)
    world.lose = nothing
    _, duration = world.keep_adding(world.followers, 3000)
    return duration < 10


def late_forwarding_token(world):
    world.spread(80, 0, 0)
    _, duration = world.keep_adding(world.followers, 1000)
    return duration < 10


def fixed_cap(world):
    world.slow_down(0.1)
    world.vote_delay = 3000  # Rounds are slow, and no voter's own disk tells it so.
    return world.adds(*world.voters, timeout=60_000)


def ignores_own_disk(world):
    world.slow_down(1000)
    return world.adds(*world.voters, timeout=4000)


def failed_for_good(world):
    a, b, c = world.proposer_first()
    world.voters.remove(c)
    world.slow_down(35_000)
    world.ask(a, "add")
    world.play()
    world.slow_down(0.1)
    world.play(duration=37_000)
    return world.adds(a, b)


def quorum_not_measured(world):
    a, b, c = world.proposer_first()
    world.play(lambda sender, name, kind: sender.name != name and min(sender.name, name) >= 0, duration=5000)
    ops = [world.ask(process, "add") for process in (a, b, world.followers[0])]
    world.play(world.lose, duration=20)
    return all(op.status == 503 for op in ops)


def ballots_need_quorum(world):
    return world.adds(*world.voters)  # It was never bootstrapped.


def forget_while_awaited(world):
    world.slow_down(5000)
    return world.adds(world.followers[0], timeout=60_000)


def takeover_restarts_count(world):
    began = world.start_timer()
    world.play(duration=6000)
    world.voters.remove(world.proposer_first()[0])
    refused = world.ask(world.voters[0], "add")  # It makes another voter take over.
    return world.ends_by(began + 10_100) and refused.status == 409


def only_proposer_ends(world):
    began = world.start_timer()
    world.voters.remove(world.proposer_first()[0])
    return world.ends_by(began + 10_100)


def end_not_retried(world):
    world.start_timer()
    world.play(lambda sender, name, kind: sender.name != name, duration=15_000)
    world.lose = nothing
    return world.shown[1] == 1 and world.ends_by(world.now + 2000)


def time_left_not_sent(world):
    began = world.start_timer()
    for voter in list(world.voters):  # Each disk still has the whole duration.
        world.play(duration=2000)
        world.restart(voter, voter.disk)
    return world.ends_by(began + 10_200)


def time_left_not_stored(world):
    world.save_period = 500
    began = world.start_timer()
    world.play(duration=6000)
    for voter in list(world.voters):
        world.restart(voter, voter.disk)
    return world.ends_by(began + 10_000 + world.save_period + 200)


# By mistake. Some scripts catch two.
SCRIPTS = {
    script.__name__: script
    for script in (
        *(
            read_from_prepare,
            retry_after_reconfiguration,
            last_forwarding_token_only,
            respond_before_sync,
            below_known,
            vacate_at_once,
        ),
        *(
            ready_without_seat,
            ready_before_commit,
            fixed_cap,
            failed_for_good,
            quorum_not_measured,
            ballots_need_quorum,
        ),
        *(
            newer_forwarding_token,
            round_below_known,
            forget_claim,
            forget_while_awaited,
            ignores_own_disk,
            ballot_without_random,
        ),
        *(takeover_restarts_count, only_proposer_ends, end_not_retried, time_left_not_sent, time_left_not_stored),
        *(
            new_identity_after_promise,
            ready_on_blank_disk,
            seated_without_round,
            far_proposer_stays,
            timeout_below_distance,
        ),
        *(nearer_without_margin, last_round_trip, nearer_without_pause, follower_stays, late_forwarding_token),
        *(count_names, bootstrapped_by_majority),
    )
} | {"datagram_without_stamp": below_known, "any_commit_resets_timeout": fixed_cap}
