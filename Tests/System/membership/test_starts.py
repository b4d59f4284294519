"""What nodes answer after a start: never an invented value, and no old one before they have asked the others.

Unless a test says otherwise, the nodes have the tutorial's two variables, and so the default directory. A new cluster
holds 42. A *seed* is an address in CLUSTER_ADDR.
"""

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.cluster import is_formed
from unum_harness.waiting import until

# No host has this address.
ABSENT_SEED = "10.0.0.99"


@pytest.fixture
def hosts(network):
    return [network.host(f"10.0.0.{number}/24") for number in (1, 2, 3, 4)]


def start_chain(hosts, value):
    """Starts nodes that each name only the one before, and waits until all have stored the value."""
    nodes = [hosts[0].start_with_defaults()]
    for host in hosts[1:]:
        nodes.append(host.start_with_defaults(nodes[-1].address))
    until(lambda: is_formed(nodes))
    assert nodes[0].ask(f"POST /set/{value}?wait=all&timeout=10s").status == 200
    return nodes


def test_the_value_outlasts_a_kill_of_all_nodes(hosts):
    nodes = start_chain(hosts[:3], value=1)
    written = nodes[0].stamp()
    for node in nodes:
        node.kill()

    for node in nodes:
        node.start()

    assert [until(node.try_stamp) for node in nodes] == [written] * len(nodes)
    until(lambda: is_formed(nodes))


@pytest.mark.slow
def test_a_node_that_restarts_on_an_old_disk_asks_before_it_answers(hosts):
    seed, node = start_chain(hosts[:2], value=0)
    node.stop()
    assert seed.write(1)
    # The reads must arrive before the node has heard from its seed.
    node.host.drop("iif eth0")

    node.start()
    read = node.connect().send("GET /get")
    check = node.connect().send("GET /check/1")
    assert not node.is_ready()
    node.host.clear_firewall()

    assert read.response().successful_text == "1"
    assert check.response().status == 200


def test_new_nodes_have_no_value_until_the_seed_of_their_chain_is_back(hosts):
    [seed] = start_chain(hosts[:1], value=1)
    seed.kill()

    second = hosts[1].start_with_defaults(seed.address)
    third = hosts[2].start_with_defaults(second.address)
    fourth = hosts[3].start_with_defaults(third.address)

    members_seed = f"a seed of {second.name}"
    causes = {second: f"its seed {seed.address}", third: members_seed, fourth: members_seed}
    until(lambda: all("does not answer" in node.ask("GET /readyz").text for node in causes))
    # All requests wait at the same time.
    lines = ["GET /get", "POST /set/0"]
    requests = [(node, node.connect().send(line, ACCEPT_JSON)) for node in causes for line in lines]
    for node, connection in requests:
        response = connection.response()
        assert response.problem == Problem(503, "not_ready")
        assert f"{node.name} has no value, and {causes[node]}" in response.text
    assert seed.address in alarms.await_raised(second, "cut_off")

    seed.start()

    assert [until(node.try_stamp).value for node in causes] == [1, 1, 1]
    alarms.await_ended(second, "cut_off")


def test_a_forced_write_a_size_or_alone_starts_a_cluster_without_its_seed(hosts):
    # Three clusters start at once, and share the wait.
    forced = hosts[0].start_with_defaults(ABSENT_SEED)
    member = hosts[1].start_with_defaults(forced.address)
    sized = hosts[2].start_with_defaults(ABSENT_SEED, CLUSTER_SIZE=1)
    alone = hosts[3].start_with_defaults(ABSENT_SEED, ALONE="true")

    until(lambda: sized.is_ready() and alone.is_ready())
    assert sized.value() == alone.value() == "42"
    assert not forced.is_ready()

    assert forced.ask("POST /set/1?force").status == 200
    until(lambda: is_formed([forced, member]))
    assert member.value() == "1"
