"""The limits of a run: how soon guarantees must hold, how often a node may be wrong, and how much a run must observe.

All times are in seconds. The protocol needs about 2 s to declare a node dead (a period until the probe, and 1.4 s to
refute), up to 1 s to contact a node that has returned, and milliseconds to spread a value. After a long fault, a node
has a poor local health score and is several times slower. Tighter bounds would find more bugs, but raise false alarms
on busy machines.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Bounds:
    # The time until all nodes that reach each other hold a value.
    spread: float = 5.0
    # The time until all nodes list a node with its true status.
    members: float = 6.0
    # The median time to notice that a process has exited. Its kernel tells its peers, so all nodes know after 0.1 to
    # 0.5 s. Pings alone take 1.5 s, and so may a single case if packets are lost or a node is unhealthy.
    median_exit_detection: float = 1.0
    # That median is checked only after this many exits, because a single one may happen during heavy loss.
    minimum_exits: int = 3
    # The extra time that an isolated node needs for each peer. It first suspects a fault of its own (Lifeguard's local
    # health), and probes up to nine times more slowly.
    isolated_per_peer: float = 3.6
    # The extra time for each peer until the member lists also show who holds which stamp. A member's stamp comes with
    # its packets, and a round of probes takes 0.4 s per peer. This allows for three rounds.
    copies_per_peer: float = 1.2
    # How long a running node may fail to respond.
    response: float = 5.0
    # How long a starting node asks the others for the value, before it serves the one on its disk.
    asking: float = 3.0
    # How long a node may be unready if it reaches a majority, or has a value on its disk and no size.
    ready: float = 6.0
    # The time until the peers of a stopped node hold its last write, which it hands over before it exits. A longer
    # bound would find fewer lost writes, because a loss is excused if a peer fails within the bound.
    handover: float = 2.0
    # The time until a new cluster works.
    start: float = 20.0
    # The time until `unum watch` has its cluster's value. It may have to reconnect, and waits 5 s before it warns.
    watch: float = 20.0
    # How far the cluster's clock may be off while a node's clock is wrong. That node knows the others' clocks only to
    # within half a round trip, and this allows for a round trip of a second.
    clock_error: float = 0.5

    # The share of a node's responses that may be wrong or missing, after the first right one. Under loss or on a
    # stalled machine, a live member is suspected now and then. But a node that is wrong most of the time is useless,
    # even if it is never wrong for long.
    error_rate: float = 0.2
    # The error rate is checked only after this many responses, or about 7 s. With fewer, one suspicion would decide it.
    minimum_responses: int = 20

    # A run proves nothing unless it reaches the following rates, all per second.
    # Observations of each node: a sixth of the usual three.
    minimum_observation_rate: float = 0.5
    # Acknowledged writes: about a sixth of the usual ten.
    minimum_write_rate: float = 1.5
    # Each watcher's events, and its switches to another node. More than one of each is usual, but with some planted
    # bugs the stamp hardly rises.
    minimum_watcher_rate: float = 0.05
    # Responses to the client that passes its ETag. Two or three are usual, but a planted bug may keep nodes behind.
    minimum_causal_rate: float = 0.05

    def copies(self, node_count: int) -> float:
        """The time until all member lists show what all members hold."""
        return self.members + self.copies_per_peer * (node_count - 1)

    def members_when_isolated(self, node_count: int) -> float:
        """The time until an isolated node lists all its peers as gone."""
        return self.members + self.isolated_per_peer * (node_count - 1)
