"""Fake nodes and watches: a correct one of each, and subclasses with one bug each, which `deploy/chaos` must find.

A correct node passes a write to all reachable peers before it confirms it, so it meets any bound, however small.
`fake_engine.py` puts the nodes behind HTTP.

Real nodes with planted bugs (test_chaos.py) are no substitute: they take minutes to build, and fail only now and then.
"""

from dataclasses import replace

from unum_harness.chaos.nodes import INITIAL_STAMP, UDP_PORT
from unum_harness.chaos.truth import MAIN_SIDE
from unum_harness.stamp import Stamp, Timer

# Clients write random 64-bit numbers, so in practice never this one.
UNWRITTEN_VALUE = 7
# Addresses in the gossip network at which no node runs.
PHANTOM_IPS = [f"10.77.0.{number}" for number in range(200, 250)]


class CorrectNode:
    def __init__(self, engine, address):
        self.engine = engine
        self.address = address
        self.stamp = INITIAL_STAMP
        self.side = MAIN_SIDE
        self.is_running = True
        self.is_paused = False
        self.is_stopping = False
        self.keys = []

    @property
    def is_up(self):
        return self.is_running and not self.is_paused

    def reaches(self, other):
        return self.is_up and other.is_up and self.side == other.side

    def merge(self, stamp):
        self.stamp = max(self.stamp, stamp)

    def gossip(self):
        for peer in self.engine.nodes:
            if self.reaches(peer):
                self.merge(peer.stamp)
                peer.merge(self.stamp)

    def read(self):
        return self.stamp

    def response_body(self, stamp):
        return str(stamp.value)

    def write(self, value):
        """Returns the stamp to confirm, or None to refuse the write."""
        stamp = Stamp(self.next_generation(value), value)
        self.stamp = stamp
        self.spread_write()
        return stamp

    def next_generation(self, value):
        return self.stamp.generation + 1

    def spread_write(self):
        self.gossip()

    def has_reached(self, seen):
        return self.stamp >= seen

    def handle_refused_write(self, value):
        """Called for a write whose `?seen=` the node has not reached."""

    def next_event(self, seen):
        """The stamp to send to a watcher that has `seen`, if any."""
        return self.stamp if self.stamp > seen else None

    def member_statuses(self):
        return {node.address: self.status_of(node) for node in self.engine.nodes}

    def status_of(self, node):
        return "alive" if self.reaches(node) else "dead"

    def member_stamp(self, address):
        stamps = {node.address: node.stamp for node in self.engine.nodes}
        return stamps.get(address, INITIAL_STAMP)

    def is_ready(self):
        return True

    def stamp_on_disk(self):
        return self.stamp

    def load_keys(self, keys):
        self.keys = keys


# Bugs in reads.


class InventsValues(CorrectNode):
    read_count = 0

    def read(self):
        self.read_count += 1
        if self.read_count % 5 == 0:
            return Stamp(self.stamp.generation + 1, UNWRITTEN_VALUE)
        return self.stamp


class ForgetsValue(CorrectNode):
    read_count = 0

    def read(self):
        self.read_count += 1
        return INITIAL_STAMP if self.read_count % 5 == 0 else self.stamp


class DropsReads(CorrectNode):
    """Responds to only one read in ten."""

    read_count = 0

    def read(self):
        self.read_count += 1
        if self.read_count % 10 == 0:
            return self.stamp
        raise ConnectionAbortedError


class InventsTimers(CorrectNode):
    def read(self):
        return replace(self.stamp, timer=Timer(milliseconds=1000, then=UNWRITTEN_VALUE))


class RespondsLate(CorrectNode):
    """A read takes longer than the tests' tight bounds for a response and for agreement, which are 0.5 s."""

    def read(self):
        self.engine.clock.sleep(0.7)
        return self.stamp


class BodyContradictsHeader(CorrectNode):
    def response_body(self, stamp):
        return str(UNWRITTEN_VALUE)


# Bugs in writes.


class SkipsGenerations(CorrectNode):
    def next_generation(self, value):
        return self.stamp.generation + 1000


class ReusesGenerations(CorrectNode):
    """After the first few writes, it lets a greater value take the place of the previous write."""

    def next_generation(self, value):
        if self.stamp.generation >= 5 and value > self.stamp.value:
            return self.stamp.generation
        return super().next_generation(value)


class ConfirmsOldGenerations(CorrectNode):
    """After the first few writes, it confirms each write with an old generation, and discards it."""

    def write(self, value):
        if self.stamp.generation >= 5:
            return Stamp(self.stamp.generation - 3, value)
        return super().write(value)


class RefusesWrites(CorrectNode):
    """Refuses every other write."""

    should_refuse = False

    def write(self, value):
        self.should_refuse = not self.should_refuse
        return None if self.should_refuse else super().write(value)


class DropsWrites(RefusesWrites):
    """Closes the connection on every other write."""

    def write(self, value):
        stamp = super().write(value)
        if stamp is None:
            raise ConnectionAbortedError
        return stamp


class SkipsHandover(CorrectNode):
    """Does not pass on the writes that it takes while it stops."""

    def spread_write(self):
        if not self.is_stopping:
            self.gossip()


# Bugs in the member list.


class InventsMemberStamps(CorrectNode):
    def member_stamp(self, address):
        return Stamp(generation=3, value=UNWRITTEN_VALUE)


class IgnoresMemberStamps(CorrectNode):
    def member_stamp(self, address):
        return INITIAL_STAMP


class FlapsMembers(CorrectNode):
    """Lists its peers as dead for 0.4 s of every 0.5 s: most of the time, but too briefly to miss a bound."""

    def status_of(self, node):
        tenths_of_seconds = int(self.engine.clock.monotonic() / 0.1)
        if node is self or tenths_of_seconds % 5 == 0:
            return super().status_of(node)
        return "dead"


class InventsMembers(CorrectNode):
    def member_statuses(self):
        phantoms = {f"{ip}:{UDP_PORT}": "alive" for ip in PHANTOM_IPS}
        return super().member_statuses() | phantoms


class KeepsMembersDead(CorrectNode):
    once_dead = frozenset()

    def status_of(self, node):
        if not self.reaches(node):
            self.once_dead |= {node}
        return "dead" if node in self.once_dead else "alive"


# Bugs in event streams.


class SendsOldEvents(CorrectNode):
    """Sends its stamp even to a watcher that has a newer one."""

    def next_event(self, seen):
        return self.stamp if self.stamp != seen else None


class StopsSendingEvents(CorrectNode):
    """Sends each watcher only its first event."""

    def next_event(self, seen):
        return super().next_event(seen) if seen == INITIAL_STAMP else None


class InventsEvents(CorrectNode):
    def next_event(self, seen):
        return Stamp(seen.generation + 1, UNWRITTEN_VALUE)


# Bugs in `?seen=`.


class IgnoresSeen(CorrectNode):
    def has_reached(self, seen):
        return True


class MergesSeen(CorrectNode):
    def has_reached(self, seen):
        self.merge(seen)
        return True


class AlwaysBehind(CorrectNode):
    def has_reached(self, seen):
        return False


class WritesWhileBehind(CorrectNode):
    def handle_refused_write(self, value):
        self.write(value)


# Bugs in disks, keys and readiness.


class IgnoresDisk(CorrectNode):
    def stamp_on_disk(self):
        return INITIAL_STAMP


class ConfirmsBeforeSync(CorrectNode):
    """Its disk always lacks the last write."""

    stored = INITIAL_STAMP

    def write(self, value):
        self.stored = self.stamp
        return super().write(value)

    def stamp_on_disk(self):
        return self.stored


class KeepsOldKeys(CorrectNode):
    def load_keys(self, keys):
        if not self.keys:
            self.keys = keys


class NeverReady(CorrectNode):
    def is_ready(self):
        return False


class RarelyReady(CorrectNode):
    """Is ready for 0.4 s of each second: often enough for any bound, and long enough for a slow observer to see it."""

    def is_ready(self):
        return self.engine.clock.monotonic() % 1 < 0.4


# Stand-ins for `unum watch`.


class CorrectWatch:
    exit_status = None

    def __init__(self, nodes):
        self.nodes = nodes

    def stamp(self):
        return max(node.stamp for node in self.nodes)


class FrozenWatch(CorrectWatch):
    def stamp(self):
        return INITIAL_STAMP


class MonotonicWatch(CorrectWatch):
    """Keeps a stamp that its cluster has lost."""

    greatest = INITIAL_STAMP

    def stamp(self):
        self.greatest = max(self.greatest, super().stamp())
        return self.greatest


class ExitedWatch(CorrectWatch):
    exit_status = 0
