"""The bounds of a run, with reasons: how soon promises must hold, how often a node may be wrong, how much a run must see.

All times are in seconds and allow for a machine that is not idle. The protocol needs about 2 s to declare a death (a period
until the probe, 1.4 s to refute), up to 1 s to contact a node that came back, and milliseconds to spread a value. After a
long fault a node has a poor local health score and is several times slower. Tighter bounds would find more, but raise false alarms on busy
machines.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Bounds:
    # The time until all nodes that reach each other hold a value.
    spread: float = 5.0
    # The time until all nodes list a node with its true status.
    members: float = 6.0
    # The same for a process that ended, as a median. Its kernel tells the nodes that watch it, and here all nodes know after
    # 0.1 to 0.5 s. With pings alone it takes 1.5 s. A single case may take that long if packets are lost or a node is unhealthy.
    members_ended: float = 1.0
    # The median is judged only if at least this many processes ended: a single one may end during heavy loss.
    ends: int = 3
    # A node that hears nobody first suspects a fault of its own (Lifeguard's local health). Its probes become up to nine times as slow,
    # 3.6 s for each of the others, so that it does not hastily blame others for its own trouble.
    members_alone_each: float = 3.6
    # The time until the lists also show who holds which stamp. A member's stamp comes with its packets, and an idle node
    # hears from each of the others about once in a round of probes, 0.4 s for each. This is three times that, and comes on
    # top of `members`.
    copies_each: float = 1.2
    response: float = 5.0
    ready: float = 6.0
    # A write to healed nodes reaches all of them within milliseconds. So does the last write of a node that is asked to
    # stop, because it hands that over before it ends. A longer bound would find fewer lost writes: if one of the others
    # fails within it, the write may be lost with that one, and no node is required to hold it.
    last_write: float = 2.0
    start: float = 20.0
    # The time until `unum watch` has its cluster's value. It may have to connect again, and waits 5 s before it goes back.
    follow: float = 20.0

    # Once a node has given a right response, at most this share of the later ones may be wrong: its lists of another node, its
    # /readyz, and reads that it does not respond to. Under loss and on a stalled machine an active member is a suspect now and
    # then. A node that is wrong most of the time, but never for long enough to miss a bound, is useless all the same.
    mistaken: float = 0.2
    # That share is judged only after this many responses, some seven seconds' worth: with fewer, one suspicion would decide it.
    responses: int = 20

    # The script reads every node three times a second, and nodes acknowledge about ten writes a second. A run that saw less
    # than a sixth of that has checked nothing, whatever it found.
    observations_each: float = 0.5
    writes: float = 1.5
    # Events and hops of each watcher. It hops more than once a second and gets several events, but far fewer are enough:
    # with some planted bugs the stamp hardly rises, and the run must still count.
    watched_each: float = 0.05
    # Responses to the client that passes its last ETag. It gets two or three a second, but few if a planted bug keeps nodes behind.
    conditions: float = 0.05

    def copies(self, count):
        """The time until all lists show what all members hold, in a cluster of `count` nodes."""
        return self.members + self.copies_each * (count - 1)

    def members_alone(self, count):
        """The time until a node that hears nobody lists all others as gone, in a cluster of `count` nodes."""
        return self.members + self.members_alone_each * (count - 1)
