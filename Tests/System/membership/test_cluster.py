"""Whole clusters as people run them: starts, writes, kills, restarts and stops, also behind port mappings."""

import random
import time

import pytest

from unum_harness.cluster import is_formed
from unum_harness.waiting import until


def counts(node, status):
    return [member["status"] for member in node.members()].count(status)


def test_three_nodes_share_a_value_through_a_kill_a_restart_and_a_stop(network):
    # Each node knows only the one before it.
    one, two, three = nodes = [
        network.host(f"10.0.0.{number}/24").start(ADVERTISE_ADDR=f"10.0.0.{number}", CLUSTER_ADDR=seed)
        for number, seed in enumerate(["", "10.0.0.1", "10.0.0.2"], 1)
    ]
    until(lambda: is_formed(nodes))
    assert one.ask("GET /set/5").successful_text == "5"
    until(lambda: two.value() == three.value() == "5")
    three.kill()
    until(lambda: counts(one, "dead") == counts(two, "dead") == 1)
    assert two.ask("GET /set/-6").successful_text == "-6"
    three.start()
    until(lambda: is_formed(nodes) and one.value() == three.value() == "-6")
    two.process.terminate()
    assert two.process.wait(5) == 0
    until(lambda: counts(one, "left") == counts(three, "left") == 1)


# The host publishes the node's port under another number, and gives its datagrams a new source port for each destination, as a
# gateway or a container engine does. So no datagram comes from the address that its sender advertises.
MAPPING = """table ip mapping {
    chain leaving { type nat hook postrouting priority srcnat; udp sport 7946 masquerade to :20000-60000 random; }
    chain arriving { type nat hook prerouting priority dstnat; udp dport 17946 redirect to :7946; }; }"""


def write_to_random_nodes(nodes, seconds, rate=48):
    """Returns the share of writes that were lost. Each write that stays has raised the generation by one."""
    first, begun = max(node.stamp() for node in nodes).generation, time.monotonic()
    for number in range(seconds * rate):
        time.sleep(max(0, begun + number / rate - time.monotonic()))
        assert random.choice(nodes).write(number)
    until(lambda: len({node.stamp() for node in nodes}) == 1)
    return 1 - (nodes[0].stamp().generation - first) / (seconds * rate)


@pytest.mark.slow
@pytest.mark.alone
def test_behind_port_mappings_nobody_is_suspected_and_few_writes_are_lost(network):
    addresses, nodes = [f"10.0.0.{number}" for number in range(1, 25)], []
    seeds = ",".join(f"{address}:17946" for address in addresses[:3])
    for address in addresses:
        host = network.host(f"{address}/24")
        host.set_firewall(MAPPING)
        nodes.append(host.start("--advertise", f"{address}:17946", "--join", seeds))
    until(lambda: is_formed(nodes))

    def total(metric):
        return sum(node.metrics()[metric] for node in nodes)

    # So many starts keep a small machine busy, so the first seconds do not count.
    write_to_random_nodes(nodes, seconds=5)
    suspicions = total("unum_suspicions_total")
    # A quiet machine loses none, and a busy one a few. Two thirds were once lost behind mappings.
    assert write_to_random_nodes(nodes, seconds=15) < 0.3
    assert (total("unum_suspicions_total"), total("unum_deaths_total")) == (suspicions, 0)
