"""Whole clusters as people run them: starts, writes, kills, restarts and stops, also behind port mappings."""

import random
import time

import pytest

from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus
from unum_harness.waiting import until

WRITES_PER_SECOND = 48
# Like a gateway or a container engine, the host publishes the node's port as 17946, and picks a new source port for
# each destination. So no datagram comes from the address that its sender advertises.
PORT_MAPPING = """
table ip mapping {
    chain outgoing { type nat hook postrouting priority srcnat; udp sport 7946 masquerade to :20000-60000 random; }
    chain incoming { type nat hook prerouting priority dstnat; udp dport 17946 redirect to :7946; }
}
"""


def count_members(node, status):
    statuses = [member["status"] for member in node.members()]
    return statuses.count(status)


def test_three_nodes_share_a_value_through_a_kill_a_restart_and_a_stop(network):
    # Each node knows only the one before it.
    one = network.host("10.0.0.1/24").start(ADVERTISE_ADDR="10.0.0.1", CLUSTER_ADDR="")
    two = network.host("10.0.0.2/24").start(ADVERTISE_ADDR="10.0.0.2", CLUSTER_ADDR="10.0.0.1")
    three = network.host("10.0.0.3/24").start(ADVERTISE_ADDR="10.0.0.3", CLUSTER_ADDR="10.0.0.2")
    until(lambda: is_formed([one, two, three]))

    assert one.ask("GET /set/5").successful_text == "5"
    until(lambda: two.value() == three.value() == "5")

    three.kill()
    until(lambda: count_members(one, "dead") == count_members(two, "dead") == 1)

    # The restarted node catches up on a write that it has missed.
    assert two.ask("GET /set/-6").successful_text == "-6"
    three.start()
    until(lambda: is_formed([one, two, three]))
    until(lambda: one.value() == three.value() == "-6")

    two.process.terminate()
    assert two.process.wait(timeout=5) == ExitStatus.SUCCESS
    until(lambda: count_members(one, "left") == count_members(three, "left") == 1)


def start_behind_port_mappings(network, count):
    addresses = [f"10.0.0.{number}" for number in range(1, count + 1)]
    seeds = ",".join(f"{address}:17946" for address in addresses[:3])
    nodes = []
    for address in addresses:
        host = network.host(f"{address}/24")
        host.set_firewall(PORT_MAPPING)
        nodes.append(host.start("--advertise", f"{address}:17946", "--join", seeds))
    until(lambda: is_formed(nodes))
    return nodes


def write_to_random_nodes(nodes, seconds):
    """Writes at a steady rate, and returns the fraction of the writes whose node still lacked the write before."""
    write_count = seconds * WRITES_PER_SECOND
    previous = max(node.stamp() for node in nodes)
    stale_count = 0
    start_time = time.monotonic()
    for index in range(write_count):
        due_time = start_time + index / WRITES_PER_SECOND
        time.sleep(max(0, due_time - time.monotonic()))
        node = random.choice(nodes)
        stale_count += node.stamp() != previous
        stamp = node.write(index % 2)
        assert stamp > previous
        previous = stamp
    until(lambda: all(node.stamp() == previous for node in nodes), description="all nodes hold the last write")
    return stale_count / write_count


def total(nodes, metric):
    return sum(node.metrics()[metric] for node in nodes)


@pytest.mark.slow
@pytest.mark.alone
def test_behind_port_mappings_nobody_is_suspected_and_writes_spread_at_once(network):
    nodes = start_behind_port_mappings(network, count=24)
    # Warm up, because starting so many nodes keeps a small machine busy for a while.
    write_to_random_nodes(nodes, seconds=5)
    suspicions_before = total(nodes, "unum_suspicions_total")

    stale_fraction = write_to_random_nodes(nodes, seconds=15)

    # On an idle machine each write spreads before the next, and on a busy one most do. If the mappings hinder gossip,
    # two thirds do not.
    assert stale_fraction < 0.3
    assert total(nodes, "unum_suspicions_total") == suspicions_before
    assert total(nodes, "unum_deaths_total") == 0
