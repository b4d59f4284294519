"""Networks, disks and clients in virtual time, which is in milliseconds. The same seed is the same run."""

import heapq
import itertools
import random

from check import Op
from forwarding import Follower, Host
from timers import Clock, Timer, timer_of
from voter import INITIAL, blank, run


class World:
    """A quiet network, and disks. The names of voters are 0, 1, 2 and so on; those of followers are negative."""

    batch_limit, period, timeout, forwarding_token_life = 100, 5, 2000, 4000
    # A takeover's minimum timeout, its cap if the proposer is down, and if not.
    patience, brief_patience, maximum_patience = 20, 1000, 120_000
    poll_period, silence, maximum_sync_time = (
        1000,
        4000,
        8000,
    )  # A response counts for `silence`; after `maximum_sync_time` a disk is hung.
    margin, takeover_pause = (
        5,
        10_000,
    )  # of a takeover by a nearer voter: what it must gain beyond a half, and how seldom it tries
    follower_stay = 2000  # how long a follower keeps to one voter
    save_period = 60_000  # how often the time left goes to the disk
    voter_type = Host
    drift = 0  # A timer's clock runs at a rate of 1, plus or minus this.

    def __init__(self, seed, bug=None, size=3, followers=0):
        self.random, self.bug, self.names, self.majority = random.Random(seed), bug, range(size), size // 2 + 1
        self.now, self.queue, self.order, self.history, self.shown = 0, [], itertools.count(), [], INITIAL
        self.voters, self.followers = [], []
        self.floors = {}  # for each operation, what its node showed when it came
        self.times_left = {}  # by disk: a timed stamp, and the time that it had left
        self.image = blank(self.unique())  # a machine image in which the service has run, but never voted
        for name in self.names:
            self.start(name, self.new_disk())
        for name in range(-followers, 0):
            self.follow(name)

    def unique(self):
        return self.random.getrandbits(63) + 1

    def new_disk(self):
        return blank(self.unique())

    def new_clock(self):
        return Clock(1, 0)

    def sync_time(self, voter):
        return 0.1

    def delays(self, sender, receiver):
        """When the copies of one datagram arrive."""
        return [0 if sender is receiver else self.random.uniform(0.1, 0.2)]

    def later(self, delay, process, action, *arguments):
        heapq.heappush(self.queue, (self.now + delay + 1e-9, next(self.order), process, action, arguments))

    def run(self, until):
        while self.queue and self.queue[0][0] < until:
            time, _, process, action, arguments = heapq.heappop(self.queue)
            self.now = max(time, self.now + 1e-9)
            if process is None or process in self.voters or process in self.followers:
                action(*arguments)
        self.now = max(self.now, until)

    def start(self, name, disk, address=None):
        voter = self.voter_type(self, name, disk)
        voter.address = address or self.unique()
        self.voters.append(voter)
        if disk.identity in self.times_left:
            voter.restore_time_left(*self.times_left[disk.identity])
        self.later(self.random.random() * self.period, voter, self.tick, voter)
        return voter

    def restart(self, voter, disk):
        """The new process gets the datagrams that are on their way to the old one."""
        self.voters.remove(voter)
        return self.start(voter.name, disk, voter.address)

    def follow(self, name):
        self.followers.append(Follower(self, name))
        self.later(self.random.random() * self.period, self.followers[-1], self.tick, self.followers[-1])

    def tick(self, process):
        process.tick()
        self.later(self.period, process, self.tick, process)

    def send(self, sender, name, message):
        for receiver in self.voters + self.followers:
            if receiver.name == name:
                for delay in self.delays(sender, receiver):
                    self.later(
                        delay,
                        None,
                        self.deliver,
                        receiver.address,
                        sender.name,
                        sender.shown,
                        sender.countdown.time_left(),
                        message,
                    )

    def deliver(self, address, sender, shown, time_left, message):
        for receiver in self.voters + self.followers:  # perhaps a later process
            if receiver.address == address:
                if self.bug != "datagram_without_stamp":
                    receiver.show(shown)
                if self.bug != "time_left_not_sent":
                    receiver.countdown.correct(shown, time_left)
                getattr(receiver, "on_" + message[0])(sender, *message[1:])

    def ask(self, process, kind, condition=None, timeout=None, argument=1, timer=None):
        op = Op(kind, argument, condition, self.now, self.now + (timeout or self.timeout), timer)
        self.floors[op] = process.shown
        self.history.append(op)
        process.request(op)
        return op

    def decide(self, ops, verdict):
        """Responds to clients. The verdict is the stamp before their operations, 503 or 504."""
        for op in ops:
            status, stamp = (verdict, None) if verdict in (503, 504) else run(op, verdict)
            verdict = stamp or verdict
            if op.status is None:
                op.end, op.status, op.stamp = self.now, status, stamp

    def show(self, stamp):
        """A local read, on the first node that shows this stamp."""
        if stamp > self.shown:
            self.shown = stamp
            self.history.append(Op("read", 0, None, -1))
            self.decide(self.history[-1:], stamp)
            self.allow_end(stamp)

    def allow_end(self, stamp):
        """The history has none of the ends that voters submit, but this one write without a response for each timed stamp.

        So an end that comes early by the fastest clock, comes twice, or undoes a write on top is not linearizable.
        """
        if timer := timer_of(stamp):
            self.history.append(Op("set", timer.then, stamp, self.now + timer.duration / (1 + self.drift)))

    def stays_above_shown(self):
        """No node has issued a stamp at or below one that it showed, or read one below. This holds even if disks are restored."""
        return all(
            op.stamp > floor if op.kind == "add" else op.stamp >= floor
            for op, floor in self.floors.items()
            if op.status == 200
        )


class Storm(World):
    """Loss, duplicates, long delays, one-way partitions, power cuts, wiped and cloned disks, far voters, and two disks with one name."""

    def __init__(self, seed, bug=None):
        pick = random.Random(-seed).choice
        self.loss, self.tail, self.slow_disk = pick([0, 0.05, 0.3]), pick([0, 0.05, 0.3]), pick([0.2, 5])
        self.patience, self.batch_limit, self.timeout = pick([1, 4, 15]), pick([1, 3]), pick([15, 100])
        self.faults = pick(
            [["cut"], ["cut", "crash"], ["cut", "cut", "wipe"], ["cut", "cut", "crash", "crash", "wipe"]]
        )
        self.calm, self.cut, self.wiped, self.backups = pick([4, 15]), set(), set(), {}
        self.brief_patience = self.patience * pick([1, 8])
        self.maximum_patience = self.brief_patience * pick([1, 8])
        self.poll_period = pick([10, 40])
        self.silence = 4 * self.poll_period
        self.echoes, self.forwarding_token_life = pick([0.1, 0.5]), pick([8, 30, 150])
        self.margin, self.takeover_pause, self.follower_stay = pick([0, 5]), pick([10, 100]), pick([10, 100])
        self.far = pick([(), (), (0,)])
        super().__init__(seed, bug, size=pick([3, 3, 3, 5]), followers=pick([0, 1, 2]))
        self.later(0, None, self.client)
        self.later(pick([0, 60]), None, self.fault)
        self.run(250)

    def new_disk(self):
        return self.random.choice([self.image, blank(self.unique())])

    def sync_time(self, voter):
        return self.random.random() * self.slow_disk

    def delays(self, sender, receiver):
        if sender is receiver:
            return [0]
        if (sender.name, receiver.name) in self.cut or self.random.random() < self.loss:
            return []
        copies = 1 + (self.random.random() < 0.1)
        distance = 2 * ((sender.name in self.far) != (receiver.name in self.far))
        delays = [
            distance + self.random.random() * (40 if self.random.random() < self.tail else 1) for _ in range(copies)
        ]
        if min(sender.name, receiver.name) < 0 and self.random.random() < self.echoes:
            delays.append(
                self.random.random() * 2 * self.forwarding_token_life
            )  # Half of these come after their token has expired.
        return delays

    def client(self):
        kind = self.random.choice(["read", "add", "add"])
        condition = self.shown if kind == "add" and self.random.random() < 0.4 else None
        self.ask(
            self.random.choice(self.voters + 2 * self.followers),
            kind,
            condition,
            self.timeout * self.random.choice([0.3, 1, 1]),
        )
        self.later(self.random.expovariate(1 / 2), None, self.client)

    def fault(self):
        fault, process = self.random.choice(self.faults), self.random.choice(self.voters + self.followers)
        if fault == "cut":
            pairs = list(itertools.permutations(range(-len(self.followers), len(self.names)), 2))
            alone = {pair for pair in pairs if process.name in pair}
            self.cut = self.random.choice([set(), alone, {pair for pair in pairs if self.random.random() < 0.3}])
        elif process in self.followers:
            self.followers.remove(process)
            self.follow(process.name)
        elif fault == "crash":
            backup = self.backups.setdefault(process.disk.identity, process.disk)
            self.restart(process, backup if self.bug == "restored_backup" else process.disk)
        elif self.may_wipe(process.name) and len(self.voters) < len(self.names) + 2:
            self.wiped.add(process.name)
            if self.random.random() < 0.7:
                self.voters.remove(process)
            self.start(process.name, self.new_disk())
        self.later(self.random.expovariate(1 / self.calm), None, self.fault)

    def may_wipe(self, name):
        """Any disk may go, as long as some name remembers the cluster: blank disks of all names found a new one."""
        others = set(self.names) - {name} - {voter.name for voter in self.voters if voter.disk.state.round < 2}
        return others or len(self.wiped | {name}) < len(self.names)

    def recovers(self):
        """The faults end. Does every node serve again, and if not, why not?"""
        self.queue = [event for event in self.queue if event[3] not in (self.client, self.fault)]
        heapq.heapify(self.queue)
        self.voters = list({voter.name: voter for voter in self.voters}.values())
        self.loss, self.tail, self.echoes, self.cut = 0, 0, 0, set()
        # Those of a quiet network hold again.
        del self.patience, self.brief_patience, self.maximum_patience, self.timeout, self.forwarding_token_life
        self.run(self.now + 300)  # The last echo has come by then.
        until = (
            self.now + 2 * self.brief_patience
        )  # An unfinished bootstrap waits for a takeover, and clients get 503 meanwhile.
        while self.now < until and not all(voter.measures_quorum() for voter in self.voters):
            self.run(self.now + 50)
        for _ in range(2):  # The first may get a 504, from a voter that lost its seat without hearing of it.
            ops = [self.ask(process, "add") for process in self.voters + self.followers]
            until = self.now + 1500
            while self.now < until and not all(op.status for op in ops):
                self.run(self.now + 50)
        if all(op.status in (200, 409) for op in ops):
            return "recovered"
        disks = {voter.disk.identity: voter.disk for voter in self.voters}
        newest = max(disks.values(), key=lambda disk: (disk.accepted, disk.state.round)).state
        present = sum(seat.holder in disks for seat in newest.seats)
        if newest.round == 1 and present < len(self.names):
            return "lost a disk during the bootstrap"
        return "lost a majority of disks" if newest.round > 1 and present < self.majority else "stuck"


class TimedStorm(Storm):
    """A storm with timed writes, on clocks that differ and drift. It has fewer clients, so that timers run out and a search is quick."""

    save_period = 10
    drift = 0.1

    def new_clock(self):
        return Clock(1 + self.drift * self.random.choice([-1, 0, 1]), self.random.uniform(0, 100))

    def client(self):
        pick = self.random.choice
        kind = pick(["read", "add", "set", "set", "set"])
        condition = None if kind == "read" else pick([None, None, self.shown])
        argument = self.random.randrange(1000)
        timer = pick([None, Timer(pick([5, 20, 60]), None), Timer(pick([5, 20, 60]), 0)]) if kind == "set" else None
        if timer and timer_of(self.shown) and self.random.random() < 0.5:  # a renewal
            argument = self.shown[1]
            timer = timer_of(self.shown)
        self.ask(pick(self.voters + self.followers), kind, condition, argument=argument, timer=timer)
        self.later(self.random.expovariate(1 / 10), None, self.client)

    def recovers(self):
        """The last timer must end too. Only `add` is asked meanwhile, which cannot cancel it."""
        ending = super().recovers()
        until = self.now + 2 * self.brief_patience
        while ending == "recovered" and any(timer_of(voter.shown) for voter in self.voters):
            if self.now > until:
                return "stuck"
            self.run(self.now + 50)
        return ending
