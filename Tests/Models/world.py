"""Networks, disks and clients in virtual time, which is in milliseconds. The same seed gives the same run.

A node's *shown* stamp is the one that its local reads return. A follower is a node that does not vote. A comparison
with `self.bug` switches on one of the mistakes that README.md lists. In the correct protocol it is None.
"""

import enum
import heapq
import itertools
import random
from collections.abc import Callable
from typing import Any, NamedTuple

from forwarding import Follower, ServingVoter
from operations import CONFLICT, INITIAL, LOCAL_READ_START, OK, Kind, Op, Stamp, Timer, Verdict, apply
from timers import Clock
from voter import BOOTSTRAP_ROUND, Record, Voter, blank_disk

Process = Voter | Follower

# The least time between two events, so that a history orders all of them.
EPSILON = 1e-9
FAST_SYNC_TIME = 0.1


class Event(NamedTuple):
    time: float
    sequence_number: int
    owner: Process | None  # The event is dropped if this process has stopped.
    action: Callable[..., None]
    arguments: tuple


class Header(NamedTuple):
    """What every datagram says about its sender."""

    name: int
    shown: Stamp
    time_left: float | None
    says_ready: bool


class World:
    """A cluster without faults. The names of voters are 0, 1, 2 and so on; those of followers are negative."""

    voter_type = ServingVoter
    batch_limit = 100
    tick_period = 5
    request_timeout = 2000

    minimum_takeover_timeout = 20
    takeover_cap = 120_000  # the longest takeover timeout
    takeover_cap_if_down = 1000  # the same, if polls show that the proposer is down
    nearer_takeover_margin = 5  # what a nearer voter must gain, beyond halving the quorum distance
    nearer_takeover_pause = 10_000  # between two such takeovers by one voter

    poll_period = 1000
    response_lifetime = 4000  # how long the response to a poll counts
    maximum_sync_time = 8000  # A disk that takes longer counts as hung.

    token_lifetime = 4000
    reselect_period = 2000  # how long a follower keeps to one voter

    save_period = 60_000  # how often a timer's time left goes to the disk
    drift = 0.0  # A timer's clock runs at a rate of 1, plus or minus this.

    def __init__(self, seed: int, bug: str | None = None, voters: int = 3, followers: int = 0) -> None:
        self.random = random.Random(seed)
        self.bug = bug
        self.names = range(voters)
        self.majority = voters // 2 + 1

        self.now = 0.0
        self.queue: list[Event] = []
        self.sequence_numbers = itertools.count()

        self.history: list[Op] = []
        self.shown = INITIAL  # the newest stamp that any voter has shown
        self.shown_at_start: dict[Op, Stamp] = {}  # what each operation's node showed when the operation arrived

        self.saved_timers: dict[int, tuple[Stamp, float | None]] = {}  # by disk: a timed stamp, and its time left
        self.image = blank_disk(self.unique_id())  # a machine image in which the service has run, but never voted
        self.voters: list[ServingVoter] = []
        self.followers: list[Follower] = []
        for name in self.names:
            self.start_voter(name, self.new_disk())
        for name in range(-followers, 0):
            self.start_follower(name)

    def unique_id(self) -> int:
        """A random ID that is never 0."""
        return self.random.getrandbits(63) + 1

    # Subclasses override these to add faults.

    def new_disk(self) -> Record:
        return blank_disk(self.unique_id())

    def new_clock(self) -> Clock:
        return Clock(rate=1, offset=0)

    def sync_time(self, voter: Voter) -> float:
        return FAST_SYNC_TIME

    def delays(self, sender: Process, receiver: Process) -> list[float]:
        """The delay of each copy of one datagram that arrives."""
        if sender is receiver:
            return [0]
        return [self.random.uniform(0.1, 0.2)]

    # Time.

    def call_later(self, delay: float, action: Callable, *arguments: Any, owner: Process | None = None) -> None:
        event = Event(self.now + delay + EPSILON, next(self.sequence_numbers), owner, action, arguments)
        heapq.heappush(self.queue, event)

    def run_to(self, time: float) -> None:
        while self.queue and self.queue[0].time < time:
            event = heapq.heappop(self.queue)
            self.now = max(event.time, self.now + EPSILON)
            if event.owner is None or event.owner in self.processes():
                event.action(*event.arguments)
        self.now = max(self.now, time)

    def run_for(self, duration: float) -> None:
        self.run_to(self.now + duration)

    def run_until(self, condition: Callable[[], bool], timeout: float = 10_000, step: float = 1) -> bool:
        """Returns whether the condition holds in the end."""
        deadline = self.now + timeout
        while not condition() and self.now < deadline:
            self.run_for(step)
        return condition()

    # Processes.

    def processes(self) -> list[Process]:
        return [*self.voters, *self.followers]

    def start_voter(self, name: int, disk: Record, address: int | None = None) -> ServingVoter:
        voter = self.voter_type(self, name, disk)
        voter.address = address or self.unique_id()
        self.voters.append(voter)
        if disk.identity in self.saved_timers:
            stamp, time_left = self.saved_timers[disk.identity]
            voter.restore_time_left(stamp, time_left)
        self.start_ticking(voter)
        return voter

    def stop(self, voter: ServingVoter) -> None:
        self.voters.remove(voter)

    def restart(self, voter: ServingVoter, disk: Record | None = None) -> ServingVoter:
        """Restarts the voter on its own disk or on `disk`. Datagrams in flight reach the new process."""
        self.stop(voter)
        return self.start_voter(voter.name, disk or voter.disk, voter.address)

    def start_follower(self, name: int) -> None:
        follower = Follower(self, name)
        self.followers.append(follower)
        self.start_ticking(follower)

    def start_ticking(self, process: Process) -> None:
        self.call_later(self.random.random() * self.tick_period, self.tick, process, owner=process)

    def tick(self, process: Process) -> None:
        process.tick()
        self.call_later(self.tick_period, self.tick, process, owner=process)

    # The network.

    def send(self, sender: Process, name: int, kind: str, *arguments: Any) -> None:
        """Sends a datagram to each process with this name."""
        header = Header(sender.name, sender.shown, sender.countdown.time_left(), sender.says_ready())
        for receiver in self.processes():
            if receiver.name != name:
                continue
            for delay in self.delays(sender, receiver):
                self.call_later(delay, self.deliver, receiver.address, header, kind, arguments)

    def deliver(self, address: int, header: Header, kind: str, arguments: tuple) -> None:
        for receiver in self.processes():
            if receiver.address != address:
                continue
            if self.bug != "datagram_without_stamp":
                receiver.show(header.shown)
            if self.bug != "time_left_not_sent":
                receiver.countdown.correct(header.shown, header.time_left)
            if isinstance(receiver, ServingVoter):
                receiver.consider_confirmation(header.name, header.shown, header.says_ready)
            handler = getattr(receiver, "on_" + kind)
            handler(header.name, *arguments)

    # Clients and their history.

    def request(
        self,
        process: Process,
        kind: Kind,
        argument: int = 1,
        condition: Stamp | None = None,
        timer: Timer | None = None,
        timeout: float | None = None,
    ) -> Op:
        """Gives a client's operation to the process, and does not wait for the response."""
        if timeout is None:
            timeout = self.request_timeout
        op = Op(kind, argument, condition, timer, start=self.now, deadline=self.now + timeout)
        self.shown_at_start[op] = process.shown
        self.history.append(op)
        process.request(op)
        return op

    def respond(self, ops: list[Op], verdict: Verdict) -> None:
        """Gives each operation the response that follows from the verdict."""
        if isinstance(verdict, Stamp):
            stamp = verdict
            for op in ops:
                status, stamp = apply(op, stamp)
                self.complete(op, status, stamp)
        else:
            for op in ops:
                self.complete(op, status=verdict, stamp=None)

    def complete(self, op: Op, status: int, stamp: Stamp | None) -> None:
        """Only the first response reaches the client."""
        if op.status is None:
            op.end = self.now
            op.status = status
            op.stamp = stamp

    def record_local_read(self, stamp: Stamp) -> None:
        """Adds a local read to the history when the first voter shows this stamp."""
        if stamp <= self.shown:
            return
        self.shown = stamp
        self.history.append(Op("read", start=LOCAL_READ_START, end=self.now, status=OK, stamp=stamp))
        if stamp.timer:
            self.allow_ending_write(stamp)

    def allow_ending_write(self, stamp: Stamp) -> None:
        """Adds one write without a response to the history, in place of all ending writes that the voters submit.

        So the history is not linearizable if the timer ends early by the fastest clock, ends twice, or undoes a later
        write.
        """
        earliest_end = self.now + stamp.duration / (1 + self.drift)
        self.history.append(Op("set", stamp.then, condition=stamp, start=earliest_end))

    def stays_above_shown(self) -> bool:
        """Whether no result is older than its node's shown stamp, and each write's is newer, even after a restore."""
        for op, shown in self.shown_at_start.items():
            if op.status != OK:
                continue
            if op.stamp < shown:
                return False
            if op.kind == "add" and op.stamp == shown:
                return False
        return True


class Outcome(enum.Enum):
    """How a cluster fares after a storm. Only STUCK is a failure of the protocol."""

    RECOVERED = "recovered"
    LOST_BOOTSTRAP_DISK = "lost a disk during the bootstrap"
    LOST_MAJORITY = "lost a majority of disks"
    STUCK = "stuck"


class Storm(World):
    """A run with random settings, clients and faults. The constructor runs it.

    The faults are loss, duplicates, long delays, one-way partitions, power cuts, wiped and cloned disks, far voters,
    and two disks with one name. In a list of choices, a repeated entry is more likely.
    """

    duration = 250
    mean_request_interval = 2
    duplicate_rate = 0.1
    normal_delay = 1  # at most
    long_delay = 40  # at most
    far_delay = 2  # added between a far voter and the others
    maximum_extra_voters = 2  # processes that share a name with another
    recovery_step = 50  # between two checks whether the cluster has recovered
    fault_mixes = [
        ["partition"],
        ["partition", "crash"],
        ["partition", "partition", "wipe"],
        ["partition", "partition", "crash", "crash", "wipe"],
    ]

    def __init__(self, seed: int, bug: str | None = None) -> None:
        # The settings have their own generator, because `self.random` does not exist before `super().__init__`.
        pick = random.Random(-seed).choice
        self.loss_rate = pick([0, 0.05, 0.3])
        self.long_delay_rate = pick([0, 0.05, 0.3])
        self.slowest_sync = pick([0.2, 5])
        self.minimum_takeover_timeout = pick([1, 4, 15])
        self.batch_limit = pick([1, 3])
        self.request_timeout = pick([15, 100])
        self.faults = pick(self.fault_mixes)
        self.mean_fault_interval = pick([4, 15])
        self.takeover_cap_if_down = self.minimum_takeover_timeout * pick([1, 8])
        self.takeover_cap = self.takeover_cap_if_down * pick([1, 8])
        self.poll_period = pick([10, 40])
        self.response_lifetime = 4 * self.poll_period
        self.late_copy_rate = pick([0.1, 0.5])
        self.token_lifetime = pick([8, 30, 150])
        self.nearer_takeover_margin = pick([0, 5])
        self.nearer_takeover_pause = pick([10, 100])
        self.reselect_period = pick([10, 100])
        self.far_name = pick([None, None, 0])

        self.cut_links: set[tuple[int, int]] = set()  # the names of sender and receiver
        self.wiped_names: set[int] = set()
        self.backups: dict[int, Record] = {}  # by identity: each disk as it was at its first crash
        super().__init__(seed, bug, voters=pick([3, 3, 3, 5]), followers=pick([0, 1, 2]))

        self.call_later(0, self.next_request)
        first_fault_time = pick([0, 60])
        self.call_later(first_fault_time, self.next_fault)
        self.run_to(self.duration)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def new_disk(self) -> Record:
        return self.random.choice([self.image, super().new_disk()])

    def sync_time(self, voter: Voter) -> float:
        return self.random.random() * self.slowest_sync

    def delays(self, sender: Process, receiver: Process) -> list[float]:
        if sender is receiver:
            return [0]
        link = (sender.name, receiver.name)
        if link in self.cut_links or self.chance(self.loss_rate):
            return []
        copies = 2 if self.chance(self.duplicate_rate) else 1
        is_far = self.far_name in link and sender.name != receiver.name
        base_delay = self.far_delay if is_far else 0
        delays = [base_delay + self.random_delay() for _ in range(copies)]

        involves_follower = isinstance(sender, Follower) or isinstance(receiver, Follower)
        if involves_follower and self.chance(self.late_copy_rate):
            # Half of these copies come after their token has expired.
            delays.append(self.random.random() * 2 * self.token_lifetime)
        return delays

    def random_delay(self) -> float:
        fraction = self.random.random()
        limit = self.long_delay if self.chance(self.long_delay_rate) else self.normal_delay
        return fraction * limit

    def next_request(self) -> None:
        self.random_request()
        self.call_later(self.random.expovariate(1 / self.mean_request_interval), self.next_request)

    def random_request(self) -> None:
        kind: Kind = self.random.choice(["read", "add", "add"])
        is_conditional = kind == "add" and self.chance(0.4)
        condition = self.shown if is_conditional else None
        process = self.random.choice(self.processes() + self.followers)  # A follower is twice as likely as a voter.
        timeout = self.request_timeout * self.random.choice([0.3, 1, 1])
        self.request(process, kind, condition=condition, timeout=timeout)

    def next_fault(self) -> None:
        fault = self.random.choice(self.faults)
        process = self.random.choice(self.voters + self.followers)
        if fault == "partition":
            self.repartition(process)
        elif isinstance(process, Follower):  # Without a disk, both a crash and a wipe are a restart.
            self.followers.remove(process)
            self.start_follower(process.name)
        elif fault == "crash":
            self.crash(process)
        elif self.may_wipe(process.name):
            self.wipe(process)
        self.call_later(self.random.expovariate(1 / self.mean_fault_interval), self.next_fault)

    def repartition(self, process: Process) -> None:
        """Heals the network, isolates this process, or cuts random links."""
        all_names = range(-len(self.followers), len(self.names))
        links = list(itertools.permutations(all_names, 2))
        links_of_process = {link for link in links if process.name in link}
        random_links = {link for link in links if self.chance(0.3)}
        self.cut_links = self.random.choice([set(), links_of_process, random_links])

    def crash(self, voter: ServingVoter) -> None:
        if self.bug == "restored_backup":
            backup = self.backups.setdefault(voter.disk.identity, voter.disk)
            self.restart(voter, backup)
        else:
            self.restart(voter)

    def wipe(self, voter: ServingVoter) -> None:
        """Starts a process with this voter's name and a new disk. Sometimes the old process keeps running."""
        self.wiped_names.add(voter.name)
        if self.chance(0.7):
            self.stop(voter)
        self.start_voter(voter.name, self.new_disk())

    def may_wipe(self, name: int) -> bool:
        """Another name must remember the cluster, because blank disks under all names would bootstrap a new one."""
        if len(self.voters) >= len(self.names) + self.maximum_extra_voters:
            return False
        other_names = set(self.names) - {name}
        names_without_state = {voter.name for voter in self.voters if voter.disk.state.round <= BOOTSTRAP_ROUND}
        names_with_state = other_names - names_without_state
        names_never_wiped = other_names - self.wiped_names
        return bool(names_with_state or names_never_wiped)

    def recover(self) -> Outcome:
        """Ends the faults, and checks that every node serves writes again."""
        self.end_faults()
        self.run_for(300)  # The last late copy has arrived by then.
        # An unfinished bootstrap waits for a takeover, and clients get NOT_APPLIED meanwhile.
        self.run_until(self.all_measure_quorum, timeout=2 * self.takeover_cap_if_down, step=self.recovery_step)
        # The first attempt may get UNKNOWN, from a voter that does not know yet that it has lost its seat.
        self.add_on_every_node()
        ops = self.add_on_every_node()
        if all(op.status in (OK, CONFLICT) for op in ops):
            return Outcome.RECOVERED
        return self.diagnose()

    def end_faults(self) -> None:
        self.queue = [event for event in self.queue if event.action not in (self.next_request, self.next_fault)]
        heapq.heapify(self.queue)
        # Of the processes that share a name, only the newest keeps running.
        newest_by_name = {voter.name: voter for voter in self.voters}
        self.voters = list(newest_by_name.values())
        self.loss_rate = 0
        self.long_delay_rate = 0
        self.late_copy_rate = 0
        self.cut_links = set()

        self.minimum_takeover_timeout = World.minimum_takeover_timeout
        self.takeover_cap_if_down = World.takeover_cap_if_down
        self.takeover_cap = World.takeover_cap
        self.request_timeout = World.request_timeout
        self.token_lifetime = World.token_lifetime

    def all_measure_quorum(self) -> bool:
        return all(voter.measures_quorum() for voter in self.voters)

    def add_on_every_node(self) -> list[Op]:
        ops = [self.request(process, "add") for process in self.processes()]
        self.run_until(lambda: all(op.status for op in ops), timeout=1500, step=self.recovery_step)
        return ops

    def diagnose(self) -> Outcome:
        """Why the cluster has not recovered."""
        disks = {voter.disk.identity: voter.disk for voter in self.voters}
        newest = max(disks.values(), key=lambda disk: disk.proposal_id).state
        surviving_seats = [seat for seat in newest.seats if seat.holder in disks]
        if newest.round == BOOTSTRAP_ROUND and len(surviving_seats) < len(self.names):
            return Outcome.LOST_BOOTSTRAP_DISK
        if newest.round > BOOTSTRAP_ROUND and len(surviving_seats) < self.majority:
            return Outcome.LOST_MAJORITY
        return Outcome.STUCK


class BlackoutStorm(Storm):
    """A storm in which all voters sometimes stop at once. A voter's disk has a stamp that it showed some time ago.

    After each step it checks that no voter says `ready` with a stamp from before the last blackout's newest write.
    """

    mean_request_interval = 6  # Requests are rarer, so that a restarted voter often hears a peer before any round.
    blackout_rate = 0.5  # the share of crashes that hit all voters
    store_rate = 0.3  # the share of ticks at which a voter stores its shown stamp
    wipe_rate = 0.2  # the share of disks that a blackout empties
    fault_mixes = [["partition", "crash"], ["partition", "partition", "crash", "wipe"]]

    def __init__(self, seed: int, bug: str | None = None) -> None:
        self.stored_stamps: dict[int, Stamp] = {}  # by disk identity
        self.agreed_before_blackout = INITIAL
        self.was_ready_with_old_stamp = False
        self.was_ready_after_blackout = False  # which shows that the check had something to judge
        super().__init__(seed, bug)

    def start_voter(self, name: int, disk: Record, address: int | None = None) -> ServingVoter:
        voter = super().start_voter(name, disk, address)
        voter.show(self.stored_stamps.get(voter.disk.identity, INITIAL))
        return voter

    def tick(self, process: Process) -> None:
        super().tick(process)
        if isinstance(process, Voter) and self.chance(self.store_rate):
            self.stored_stamps[process.disk.identity] = process.shown
        self.check_ready_voters()

    def deliver(self, address: int, header: Header, kind: str, arguments: tuple) -> None:
        super().deliver(address, header, kind, arguments)
        self.check_ready_voters()

    def check_ready_voters(self) -> None:
        if self.agreed_before_blackout == INITIAL:
            return
        for voter in self.voters:
            # No rule can help a voter whose disk and stamp are those of a new cluster.
            looks_new = voter.shown == INITIAL and voter.disk.state.round <= BOOTSTRAP_ROUND
            if voter.says_ready() and not looks_new:
                self.was_ready_after_blackout = True
                self.was_ready_with_old_stamp |= voter.shown < self.agreed_before_blackout

    def crash(self, voter: ServingVoter) -> None:
        if self.chance(self.blackout_rate):
            self.black_out()
        else:
            super().crash(voter)

    def black_out(self) -> None:
        """All voters restart, some on an emptied disk. The followers keep running, with whatever stamp they have."""
        self.agreed_before_blackout = self.shown
        # The program believes only members that have answered its own ping, which no stopped process can do.
        if self.bug != "believe_stopped_process":
            self.queue = [event for event in self.queue if event.action != self.deliver]
            heapq.heapify(self.queue)
        for voter in list(self.voters):
            restarted = self.restart(voter)
            if self.chance(self.wipe_rate) and self.may_wipe(voter.name):
                self.wipe(restarted)

    def recover(self) -> Outcome:
        """Ends the faults and the requests. Every voter must then get its confirmation without any client's help."""
        self.end_faults()
        deadline = self.now + 10 * self.takeover_cap_if_down
        while not all(voter.says_ready() for voter in self.voters):
            has_lost_disks = self.diagnose() != Outcome.STUCK
            if has_lost_disks or self.now > deadline:
                return self.diagnose()
            self.run_for(self.recovery_step)
        return Outcome.RECOVERED


class TimedStorm(Storm):
    """A storm with timed writes, on clocks that differ and drift."""

    mean_request_interval = 10  # Requests are rarer, so that timers expire and the history is quick to search.
    save_period = 10
    drift = 0.1
    timer_durations = [5, 20, 60]

    def new_clock(self) -> Clock:
        rate = 1 + self.drift * self.random.choice([-1, 0, 1])
        return Clock(rate, offset=self.random.uniform(0, 100))

    def random_request(self) -> None:
        pick = self.random.choice
        kind: Kind = pick(["read", "add", "set", "set", "set"])
        condition = None if kind == "read" else pick([None, None, self.shown])
        argument = self.random.randrange(1000)
        timer = self.random_timer() if kind == "set" else None
        can_renew = timer and self.shown.timer
        if can_renew and self.chance(0.5):
            argument = self.shown.value
            timer = self.shown.timer
        self.request(pick(self.processes()), kind, argument, condition, timer)

    def random_timer(self) -> Timer | None:
        pick = self.random.choice
        reverting = Timer(pick(self.timer_durations), then=None)
        clearing = Timer(pick(self.timer_durations), then=0)
        return pick([None, reverting, clearing])

    def recover(self) -> Outcome:
        """The last timer must end too. The only writes meanwhile are `add`s, which cannot cancel it."""
        outcome = super().recover()
        if outcome != Outcome.RECOVERED:
            return outcome
        deadline = self.now + 2 * self.takeover_cap_if_down
        while any(voter.shown.timer for voter in self.voters):
            if self.now > deadline:
                return Outcome.STUCK
            self.run_for(self.recovery_step)
        return Outcome.RECOVERED
