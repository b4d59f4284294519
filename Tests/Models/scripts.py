"""Fixed schedules for the mistakes that storms miss. Each is named after its mistake, which README.md explains.

A script fails if its history is not linearizable, or if it returns False because an expectation was not met.
Where the voters are called a, b and c, voter a is the proposer at the start. Times are in milliseconds.

Each script must pass with the correct protocol, and fail with its mistake switched on. A *seat* is a voter's place in
the quorum, and is held by one disk. A node's *shown* stamp is the one that its local reads return.
"""

import itertools
import math
from collections.abc import Callable
from typing import Any, NamedTuple

from check import is_linearizable_by_sweep
from forwarding import ServingVoter
from operations import CONFLICT, NOT_APPLIED, OK, Stamp, Timer
from voter import BOOTSTRAP_ROUND, Voter
from world import FAST_SYNC_TIME, Process, World

TIMER_DURATION = 10_000
TIMED_VALUE = 1
COARSE_TICK_PERIOD = 50  # so that simulated minutes pass quickly
FAR = 80  # the round trip to a far site
SLACK = 100  # time for a few ticks and rounds after a deadline
NEAR_LATENCY = 10  # A write that stays within one site takes less than this.


class Message(NamedTuple):
    sender: Process
    to: int  # the receiver's name
    kind: str


class LoadResult(NamedTuple):
    new_ballots: int
    last_latency: float  # infinite if the last writes failed


class ScriptedWorld(World):
    """A bootstrapped cluster with one follower, on a network that drops what the script says."""

    def __init__(self, bug: str | None, voters: int = 3) -> None:
        self.drop_rules: list[Callable[[Message], bool]] = []
        self.positions: dict[int, float] = {}  # by name; the round trip between two positions is their difference
        self.sync_times: dict[int, float] = {}  # by name
        self.vote_delay = 0
        super().__init__(seed=1, bug=bug, voters=voters, followers=1)
        self.settle()

    def sync_time(self, voter: Voter) -> float:
        return self.sync_times.get(voter.name, FAST_SYNC_TIME)

    def delays(self, sender: Process, receiver: Process) -> list[float]:
        round_trip = abs(self.positions.get(sender.name, 0) - self.positions.get(receiver.name, 0))
        return [round_trip / 2 + delay for delay in super().delays(sender, receiver)]

    def send(self, sender: Process, name: int, kind: str, *arguments: Any) -> None:
        if self.vote_delay and kind == "vote":
            self.call_later(self.vote_delay, super().send, sender, name, kind, *arguments)
            return
        for should_drop in self.drop_rules:
            if should_drop(Message(sender, name, kind)):
                return
        super().send(sender, name, kind, *arguments)

    # Faults.

    def drop_if(self, rule: Callable[[Message], bool]) -> None:
        """Adds a rule, which holds until `heal`."""
        self.drop_rules.append(rule)

    def drop(self, *kinds: str, sender: Process | None = None, to: Process | None = None) -> None:
        """Drops the messages that match all given filters, until `heal`. Voters also send messages to themselves."""

        def matches(message: Message) -> bool:
            kind_matches = not kinds or message.kind in kinds
            sender_matches = sender is None or message.sender is sender
            receiver_matches = to is None or message.to == to.name
            return kind_matches and sender_matches and receiver_matches

        self.drop_if(matches)

    def isolate(self, voter: Voter) -> None:
        self.drop(sender=voter)
        self.drop(to=voter)

    def heal(self) -> None:
        self.drop_rules = []

    def wipe(self, voter: ServingVoter) -> ServingVoter:
        return self.restart(voter, self.new_disk())

    def start_twin(self, voter: Voter) -> ServingVoter:
        """Starts a second process with this voter's name. It has a blank disk, and knows the current ballot."""
        twin = self.start_voter(voter.name, self.new_disk())
        twin.observe_ballot(voter.highest_ballot)
        return twin

    def set_sync_time(self, sync_time: float) -> None:
        """Applies to all disks. It also makes ticks rare, because scripts with slow disks run long."""
        self.sync_times = dict.fromkeys(self.names, sync_time)
        self.tick_period = COARSE_TICK_PERIOD

    def place_voters(self, *positions: float) -> None:
        """Moves the voters, waits until they know their distances, and makes the last voter the proposer."""
        self.positions = dict(enumerate(positions))
        self.tick_period = COARSE_TICK_PERIOD
        # A voter remembers an old round trip for up to two response lifetimes.
        self.run_for(2 * self.response_lifetime + 2 * self.poll_period)
        self.voters[-1].prepare()
        self.run_for(2000)

    # Steps and observations.

    def settle(self) -> None:
        """Runs long enough for a takeover and some rounds."""
        self.run_for(200)

    def proposer_first(self) -> list[ServingVoter]:
        proposers = [voter for voter in self.voters if voter.ballot]
        others = [voter for voter in self.voters if not voter.ballot]
        return proposers + others

    def proposer(self) -> ServingVoter:
        return self.proposer_first()[0]

    def ballot_counter(self) -> int:
        return max(voter.highest_ballot.counter for voter in self.voters)

    def add_on(self, *processes: Process, timeout: float = 10_000) -> bool:
        """Gives each process an `add` at the same time, waits, and returns whether all succeeded."""
        ops = [self.request(process, "add", timeout=timeout) for process in processes]
        self.run_until(lambda: all(op.status for op in ops), timeout + SLACK)
        return all(op.status == OK for op in ops)

    def keep_adding_on(self, *processes: Process, duration: float, pause: float = 200) -> LoadResult:
        end = self.now + duration
        first_counter = self.ballot_counter()
        while self.now < end:
            began = self.now
            succeeded = self.add_on(*processes)
            latency = self.now - began if succeeded else math.inf
            self.run_for(pause)
        return LoadResult(new_ballots=self.ballot_counter() - first_counter, last_latency=latency)

    def start_timer(self) -> float:
        """Makes a timed write, and returns when it is due to end."""
        due = self.now + TIMER_DURATION
        self.request(self.voters[0], "set", TIMED_VALUE, timer=Timer(TIMER_DURATION, then=0))
        self.settle()
        return due

    def timer_ends_by(self, time: float) -> bool:
        self.run_to(time)
        after_timer = Stamp(generation=2, value=0)  # The timed write was generation 1.
        return all(voter.shown == after_timer for voter in self.voters)


# Reads.


def read_from_prepare(world: ScriptedWorld) -> None:
    a, b, c = world.proposer_first()
    # Only voter a stores a write.
    world.request(a, "add")
    world.drop_if(lambda message: message.sender is a and message.to != a.name)
    world.settle()

    # Voter b sees the write in a's vote, but gets nobody to store it.
    world.heal()
    world.drop("accept")
    world.drop(sender=c)
    world.request(b, "read")
    world.settle()

    # Voters b and c go on without the write.
    world.stop(a)
    b = world.restart(b)
    world.request(b, "read")
    world.heal()
    world.settle()


def respond_before_sync(world: ScriptedWorld) -> None:
    a, b, c = world.proposer_first()
    # Voter a stores a write, and reads while b is still syncing it.
    world.sync_times = {b.name: 1000}
    world.request(a, "add")
    world.isolate(c)
    world.settle()
    world.request(a, "read")
    world.settle()

    # After a power cut, b and c go on without the write.
    world.stop(a)
    world.sync_times = {}
    b = world.restart(b)
    world.request(b, "read")
    world.heal()
    world.settle()


# Lost, restored and duplicate disks.


def retry_after_reconfiguration(world: ScriptedWorld) -> None:
    _, b, _ = world.proposer_first()
    # Nobody takes over.
    world.minimum_takeover_timeout = 10_000
    world.takeover_cap_if_down = 10_000

    # Voter b does not learn that its write is applied.
    world.drop("commit", "response", to=b)
    world.request(b, "add")
    world.settle()

    # Another disk claims b's seat, and goes away again.
    twin = world.start_twin(b)
    world.request(twin, "add")
    world.settle()
    world.stop(twin)
    world.heal()
    world.settle()


def count_names(world: ScriptedWorld) -> None:
    a, b, c = world.proposer_first()
    # Only a and b store a write.
    world.request(a, "add")
    world.drop(to=c)
    world.settle()

    # A majority of names remains, but none of their disks has the write.
    world.stop(a)
    world.wipe(b)
    world.request(c, "add")
    world.heal()
    world.run_for(2000)


def bootstrapped_by_majority(world: ScriptedWorld) -> None:
    """Two blank disks must not bootstrap a second cluster, which would lack the first write."""
    a, b, c = world.proposer_first()
    world.add_on(a)
    world.stop(a)
    world.settle()

    b = world.wipe(b)
    c = world.wipe(c)
    world.add_on(b, c, timeout=2000)


def ballot_without_random(world: ScriptedWorld) -> None:
    a, b, c = world.proposer_first()
    # Two ballots have the same counter and the same name.
    twin = world.start_twin(b)
    b.prepare()
    twin.prepare()
    world.run_for(5)

    # In the same round, b proposes its own write and the twin proposes c's. Each commit reaches only that submitter.
    world.drop("submit")
    world.drop("commit", to=a)
    world.drop("commit", sender=b, to=c)
    world.drop("commit", sender=twin, to=b)
    world.request(b, "add")
    b.on_submit(b.name, b.disk.identity, b.batch)
    world.request(c, "add")
    twin.on_submit(c.name, c.disk.identity, c.batch)
    world.run_for(5)


def below_known(world: ScriptedWorld) -> bool:
    """After a disk is restored from a backup, no voter may respond with a stamp below one that it has shown."""
    a, b, c = world.proposer_first()
    backup = b.disk
    # Voter c shows three writes, but has not stored them.
    world.drop("accept", to=c)
    world.add_on(a, a, a)
    world.settle()

    # After the restore, no running voter has the writes on its disk.
    world.stop(a)
    b = world.restart(b, backup)
    world.heal()
    world.settle()

    # Voter b begins a ballot, and c submits to it.
    world.request(b, "add")
    world.settle()
    world.request(c, "add")
    world.request(c, "read")
    world.run_for(3000)

    a = world.start_voter(a.name, a.disk)
    has_recovered = world.add_on(a, b, c)
    return has_recovered and world.stays_above_shown()


def round_below_known(world: ScriptedWorld) -> bool:
    """After a restore, new rounds must be numbered above those that c knows, or c would ignore their commits."""
    a, b, c = world.proposer_first()
    backup = b.disk
    # Voter c learns of three rounds, but does not store them. Their conditions fail, so the stamp stays the same.
    world.drop("accept", to=c)
    for _ in range(3):
        world.request(a, "add", condition=Stamp(generation=9, value=9))
        world.settle()

    world.stop(a)
    world.restart(b, backup)
    world.heal()
    world.settle()
    return world.add_on(c)


def vacate_at_once(world: ScriptedWorld) -> bool:
    """While c is down, a brief start of b on a blank disk must not cost b's original disk its seat."""
    a, b, c = world.proposer_first()
    original_disk = b.disk
    world.stop(c)
    b = world.wipe(b)
    world.settle()

    b = world.restart(b, original_disk)
    return world.add_on(a, b)


def forget_claim(world: ScriptedWorld) -> bool:
    """Each round ends before the claim is resent, so the proposer has to keep the claim."""
    replacement = world.wipe(world.voters[0])
    return world.run_until(replacement.is_ready)


def new_identity_after_promise(world: ScriptedWorld) -> bool:
    # Start over with a cluster that is not bootstrapped.
    world.voters.clear()
    world.settle()
    a, b, c = (world.start_voter(name, world.image) for name in world.names)

    # Voter c promises, and restarts before it has stored the bootstrap.
    world.drop("accept", to=c)
    world.run_until(lambda: a.disk.state.round == b.disk.state.round == BOOTSTRAP_ROUND)
    c = world.restart(c)
    world.heal()
    return world.add_on(a, b, c)


# Readiness.


def ready_without_seat(world: ScriptedWorld) -> bool:
    """Replacing each disk as soon as the previous voter is ready must not lose the quorum."""
    world.add_on(*world.voters)
    world.set_sync_time(100)
    for voter in list(world.voters):
        replacement = world.wipe(voter)
        world.run_until(replacement.is_ready)
    return world.add_on(*world.voters)


def ready_before_commit(world: ScriptedWorld) -> bool:
    a, b, c = world.proposer_first()
    b = world.wipe(b)

    def is_seating_b() -> bool:
        return a.proposal is not None and a.proposal.seats[b.name].holder == b.disk.identity

    def is_accept_for_others(message: Message) -> bool:
        return message.kind == "accept" and message.sender is a and message.to != b.name

    # Only b stores the round that seats b.
    world.drop_if(lambda message: is_seating_b() and is_accept_for_others(message))
    world.run_until(is_seating_b)
    world.run_for(1)

    # Voter c takes over. Voters a and c go on from the round before.
    world.request(c, "add")
    world.isolate(b)
    world.drop("accept", sender=a)
    world.settle()

    # The next disk is replaced as soon as b is ready.
    world.heal()
    world.run_until(b.is_ready)
    world.wipe(a)
    return world.add_on(b, c)


def seat_blank_disk(world: ScriptedWorld, voter: ServingVoter) -> ServingVoter:
    """Replaces the voter's disk. The new process learns that it has the seat, but gets nothing to store."""
    replacement = world.wipe(voter)
    world.drop("prepare", "accept", to=replacement)
    world.run_until(lambda: replacement.has_held_seat)
    world.settle()
    world.heal()
    return replacement


def ready_on_blank_disk(world: ScriptedWorld) -> bool:
    """Once b is ready, it must keep its seat across a restart, even while c's disk is replaced."""
    a, b, c = world.proposer_first()
    b = seat_blank_disk(world, b)
    world.run_until(b.is_ready)

    c = world.wipe(c)
    b = world.restart(b)
    return world.add_on(a, b, c)


def seated_without_round(world: ScriptedWorld) -> bool:
    """A new disk must become ready even if it has missed the round that seated it."""
    _, b, _ = world.proposer_first()
    b = seat_blank_disk(world, b)
    return world.run_until(b.is_ready)


def believe_emptied_voter(world: ScriptedWorld) -> bool:
    """A voter that has missed the first write must not take the word of a voter whose disk was emptied."""
    a, b, c = world.proposer_first()
    world.isolate(c)
    was_agreed = world.add_on(a)
    world.settle()

    # All voters stop. Voter a stays away, and b comes back empty.
    world.stop(a)
    world.wipe(b)
    c = world.restart(c)
    world.heal()
    return was_agreed and not world.run_until(c.says_ready, timeout=2000)


def believe_below_own_vote(world: ScriptedWorld) -> bool:
    """A restarted voter must not go back behind a write that it voted for, on the word of a voter that missed it."""
    a, b, c = world.proposer_first()
    world.add_on(a)
    world.settle()
    world.isolate(c)
    world.add_on(a)
    world.settle()

    # Voter c has kept running, so it still says `ready`.
    world.stop(a)
    b = world.restart(b)
    world.heal()
    return world.run_until(b.says_ready, step=0.1) and b.shown.generation == 2


# Distances.


def far_proposer_stays(world: ScriptedWorld) -> bool:
    results = [
        role_moves_to_near_voters(world.bug, positions=[0, 0, 0, FAR, FAR], sync_time=FAST_SYNC_TIME),
        role_moves_to_near_voters(world.bug, positions=[0, 0, 0, FAR, FAR], sync_time=100),
        role_moves_to_near_voters(world.bug, positions=[0, 0, 20, 20, 150], sync_time=FAST_SYNC_TIME),
        role_moves_to_near_voters(world.bug, positions=[0, 10, 90], sync_time=30),
    ]
    return all(results)


def role_moves_to_near_voters(bug: str | None, positions: list[float], sync_time: float) -> bool:
    """With clients on every site, the proposer's role must move to the quorum at positions 0 to 20, and stay there."""
    world = ScriptedWorld(bug, voters=len(positions))
    world.set_sync_time(sync_time)
    world.place_voters(*positions)
    world.keep_adding_on(*world.voters, duration=2000)

    load = world.keep_adding_on(*world.voters, duration=12_000, pause=1000)
    is_near = positions[world.proposer().name] <= 20
    is_stable = load.new_ballots == 0
    return is_near and is_stable and is_linearizable_by_sweep(world.history)


def timeout_below_distance(world: ScriptedWorld) -> bool:
    """A far voter must not take over while the response to its batch is still on its way."""
    world.place_voters(FAR, 0, 0)
    far = world.restart(world.voters[0])  # The new process does not know yet how long a batch takes.
    world.tick_period = World.tick_period
    world.run_for(1000)

    load = world.keep_adding_on(far, duration=2000)
    return load.new_ballots == 0


def nearer_without_margin(world: ScriptedWorld) -> bool:
    world.place_voters(0, 40, 80)  # Each voter is as near to a quorum as the others.
    load = world.keep_adding_on(*world.voters, duration=25_000, pause=1000)
    return load.new_ballots == 0


def last_round_trip(world: ScriptedWorld) -> bool:
    world.place_voters(0, 0, 0)
    world.minimum_takeover_timeout = 200
    world.positions = {world.proposer().name: 30}  # The proposer's machine is busy, so it seems farther away.

    load = world.keep_adding_on(*world.voters, duration=3000)
    return load.new_ballots == 0


def nearer_without_pause(world: ScriptedWorld) -> bool:
    world.place_voters(0, 0, FAR)
    near, _, far = world.voters
    world.drop("accept", sender=near)  # Its polls arrive, but its large datagrams do not.

    load = world.keep_adding_on(near, far, duration=5000)
    # The near voter may take the role once, and the far one take it back.
    return load.new_ballots <= 2 and load.last_latency < 1000


# Slow rounds and missing quorums.


def fixed_cap(world: ScriptedWorld) -> bool:
    """The takeover timeout must grow until a slow round can finish."""
    world.set_sync_time(FAST_SYNC_TIME)
    world.vote_delay = 3000  # Rounds are slow, but no voter can tell that from its own disk.
    return world.add_on(*world.voters, timeout=60_000)


def ignores_own_disk(world: ScriptedWorld) -> bool:
    """When all disks are slow, the voters must wait for the proposer instead of taking over from each other."""
    world.set_sync_time(1000)
    return world.add_on(*world.voters, timeout=4000)


def failed_for_good(world: ScriptedWorld) -> bool:
    a, b, c = world.proposer_first()
    world.stop(c)
    # Both remaining disks hang in one sync.
    hang_time = 35_000
    world.set_sync_time(hang_time)
    world.request(a, "add")
    world.settle()

    world.set_sync_time(FAST_SYNC_TIME)
    world.run_for(hang_time + 2 * world.poll_period)
    return world.add_on(a, b)


def quorum_not_measured(world: ScriptedWorld) -> bool:
    """Once polls have shown that there is no quorum, writes must be refused at once."""
    a, b, _ = world.proposer_first()
    for sender, receiver in itertools.permutations(world.voters, 2):
        world.drop(sender=sender, to=receiver)
    world.run_for(world.response_lifetime + world.poll_period)

    ops = [world.request(process, "add") for process in (a, b, world.followers[0])]
    world.run_for(20)
    return all(op.status == NOT_APPLIED for op in ops)


def ballots_need_quorum(world: ScriptedWorld) -> bool:
    """With this mistake the world was never bootstrapped, so any write fails."""
    return world.add_on(*world.voters)


# Forwarding.


def last_forwarding_token_only(world: ScriptedWorld) -> None:
    voter = world.voters[0]
    follower = world.followers[0]
    older_token = voter.forwarding_token()
    world.run_for(world.token_lifetime / 2)
    newer_token = voter.forwarding_token()

    # The tokens reach the follower in reverse order.
    batches = []
    for token in newer_token, older_token:
        follower.use_token(voter.name, token)
        world.request(follower, "add", timeout=100)
        batches.append(follower.batch)
        world.settle()

    # A copy of the first batch arrives when only the newer token is still valid.
    world.run_to(older_token.expires + SLACK)
    voter.on_forward(follower.name, batches[0])
    world.settle()


def newer_forwarding_token(world: ScriptedWorld) -> None:
    follower = world.followers[0]
    # The follower does not learn that its write is applied.
    world.request(follower, "add")
    world.drop("verdict")
    world.run_for(1000)

    # The follower gets a newer token while the batch is in flight.
    voter = world.voters[follower.forwarded_to]
    first_token = follower.batch.token
    follower.on_forwarding_token(voter.name, follower.batch_number, voter.forwarding_token())
    late_copy = follower.batch

    # A copy arrives after the voter has forgotten the batch.
    world.run_to(first_token.expires + SLACK)
    voter.on_forward(follower.name, late_copy)
    world.heal()
    world.settle()


def forget_while_awaited(world: ScriptedWorld) -> bool:
    """A write that takes longer than its forwarding token lasts must still get its result."""
    world.set_sync_time(world.token_lifetime + 1000)
    return world.add_on(world.followers[0], timeout=60_000)


def follower_stays(world: ScriptedWorld) -> bool:
    world.place_voters(FAR, 0, 0)
    # At first, only the far voter's token reaches the follower.
    for near in world.voters[1:]:
        world.drop("forwarding_token", sender=near)
    world.add_on(*world.followers)
    world.heal()

    load = world.keep_adding_on(*world.followers, duration=3000)
    return load.last_latency < NEAR_LATENCY


def late_forwarding_token(world: ScriptedWorld) -> bool:
    """The far voter's token arrives last, and must not draw the follower away from a near voter."""
    world.place_voters(FAR, 0, 0)
    load = world.keep_adding_on(*world.followers, duration=1000)
    return load.last_latency < NEAR_LATENCY


# Timed writes.


def takeover_restarts_count(world: ScriptedWorld) -> bool:
    due = world.start_timer()
    world.run_for(6000)
    world.stop(world.proposer())
    add = world.request(world.voters[0], "add")  # The request makes this voter take over.

    ends_in_time = world.timer_ends_by(due + SLACK)
    # An `add` conflicts with a running timer.
    return ends_in_time and add.status == CONFLICT


def only_proposer_ends(world: ScriptedWorld) -> bool:
    due = world.start_timer()
    world.stop(world.proposer())
    return world.timer_ends_by(due + SLACK)


def end_not_retried(world: ScriptedWorld) -> bool:
    # The timer expires while no node can reach another.
    world.start_timer()
    world.drop_if(lambda message: message.to != message.sender.name)
    world.run_for(TIMER_DURATION + 5000)
    if world.shown.value != TIMED_VALUE:
        return False

    world.heal()
    return world.timer_ends_by(world.now + 2000)


def time_left_not_sent(world: ScriptedWorld) -> bool:
    due = world.start_timer()
    # Each disk still has the whole duration, so a restarted voter must learn the time left from the others.
    for voter in list(world.voters):
        world.run_for(2000)
        world.restart(voter)
    return world.timer_ends_by(due + 2 * SLACK)


def time_left_not_stored(world: ScriptedWorld) -> bool:
    world.save_period = 500
    due = world.start_timer()
    world.run_for(6000)
    for voter in list(world.voters):
        world.restart(voter)
    return world.timer_ends_by(due + world.save_period + 2 * SLACK)


Script = Callable[[ScriptedWorld], bool | None]

SCRIPTS: list[Script] = [
    read_from_prepare,
    retry_after_reconfiguration,
    last_forwarding_token_only,
    respond_before_sync,
    below_known,
    vacate_at_once,
    ready_without_seat,
    ready_before_commit,
    fixed_cap,
    failed_for_good,
    quorum_not_measured,
    ballots_need_quorum,
    newer_forwarding_token,
    round_below_known,
    forget_claim,
    forget_while_awaited,
    ignores_own_disk,
    ballot_without_random,
    takeover_restarts_count,
    only_proposer_ends,
    end_not_retried,
    time_left_not_sent,
    time_left_not_stored,
    new_identity_after_promise,
    ready_on_blank_disk,
    seated_without_round,
    far_proposer_stays,
    timeout_below_distance,
    nearer_without_margin,
    last_round_trip,
    nearer_without_pause,
    follower_stays,
    late_forwarding_token,
    count_names,
    bootstrapped_by_majority,
    believe_emptied_voter,
    believe_below_own_vote,
]
SCRIPT_BY_MISTAKE = {script.__name__: script for script in SCRIPTS}
# These scripts catch a second mistake.
SCRIPT_BY_MISTAKE["datagram_without_stamp"] = below_known
SCRIPT_BY_MISTAKE["any_commit_resets_timeout"] = fixed_cap
