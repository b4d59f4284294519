"""What an idle cluster costs, and how soon all nodes detect a crash."""

import dataclasses
import random
import time
from collections.abc import Iterator, Sequence
from typing import Literal

from scenarios import lan
from scenarios.measuring import sent
from unum_harness.hosts.namespaces import Host
from unum_harness.waiting import until

KILL_COUNT = 8  # Few, because the simulation measures the rare slow cases. Real kills only confirm its results.
SETTLE_SECONDS = 10  # Gossip about the joins goes on for a few seconds.
IDLE_SECONDS = 30  # In this time Unum uses each monitored connection, and Serf exchanges its whole state, once.


@dataclasses.dataclass(frozen=True)
class Usage:
    sent_bytes: float  # Including Ethernet headers.
    sent_packets: float
    cpu_seconds: float


def total_usage(nodes: Sequence[lan.Member]) -> Usage:
    interfaces = [sent("eth0", node.process.pid) for node in nodes]
    return Usage(
        sent_bytes=sum(interface.bytes for interface in interfaces),
        sent_packets=sum(interface.packets for interface in interfaces),
        cpu_seconds=sum(node.process.cpu_seconds() for node in nodes),
    )


def idle_usage(nodes: Sequence[lan.Member]) -> Usage:
    """The mean usage of one node in one idle second."""
    start = time.monotonic()
    before = total_usage(nodes)
    time.sleep(IDLE_SECONDS)
    node_seconds = (time.monotonic() - start) * len(nodes)
    after = total_usage(nodes)
    return Usage(
        sent_bytes=(after.sent_bytes - before.sent_bytes) / node_seconds,
        sent_packets=(after.sent_packets - before.sent_packets) / node_seconds,
        cpu_seconds=(after.cpu_seconds - before.cpu_seconds) / node_seconds,
    )


def set_switch_port(host: Host, state: Literal["up", "down"]) -> None:
    host.sandbox.switch.run(f"ip link set {host.name}-eth0 {state}")


def time_kill(victim: lan.Member, survivors: Sequence[lan.Member]) -> float:
    """Kills the victim, and returns the seconds until the last survivor has declared it dead."""

    def times_of_death() -> list[float]:
        return [node.time_of_death(victim.name) for node in survivors]

    killed_at = time.time()
    victim.kill()
    # The times come from the logs. Polling more often would take CPU time that the nodes need.
    time.sleep(1)
    description = f"all log that {victim.name} is dead"
    until(lambda: min(times_of_death()) > killed_at, timeout=60, description=description, interval=1)
    return max(times_of_death()) - killed_at


def detection_times(nodes: Sequence[lan.Member], vanish: bool = False) -> Iterator[float]:
    """Kills and restarts random nodes, and yields the seconds until all others have detected each kill.

    With `vanish`, the victim's host is disconnected first, so that its kernel cannot close the connections.
    """
    for victim in random.choices(nodes, k=KILL_COUNT):
        if vanish:
            set_switch_port(victim.host, "down")
        survivors = [node for node in nodes if node is not victim]
        seconds = time_kill(victim, survivors)

        set_switch_port(victim.host, "up")
        lan.start([victim], cluster=nodes)
        # Let the gossip about the restart end, and put the next kill at a random moment of the probe period.
        time.sleep(random.uniform(2, 3))
        yield seconds
