"""What "all" means without a size, for nodes that have restarted or have just joined.

The nodes have the tutorial's two variables, and so the default directory. The first two are the seeds.
"""

import json

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.cluster import is_formed
from unum_harness.waiting import until

SEEDS = ("10.0.0.1", "10.0.0.2")


@pytest.fixture
def nodes(network):
    """Three nodes that hold a write, and have stored each other."""
    started = [network.host(f"10.0.0.{number}/24").start_with_defaults(*SEEDS) for number in (1, 2, 3)]
    until(lambda: is_formed(started))
    assert started[0].ask("POST /set/1?wait=all&timeout=10s").status == 200
    until(lambda: all(stored_member_count(node) == 2 for node in started))
    return started


def stored_member_count(node):
    return sum(len(json.loads(file.read_text())) for file in node.host.home.rglob("names"))


def assert_one_is_missing(node, total):
    response = node.ask("POST /set/0?wait=all&timeout=500ms", ACCEPT_JSON)
    status = node.cluster_status()

    assert response.problem == Problem(504, "too_few_copies")
    assert f"of the {total} required" in response.text
    assert (status["healthy"], status["count"]["all"]) == (False, total)


@pytest.mark.parametrize("is_orderly", [False, True])
def test_a_member_that_is_down_counts_after_all_others_have_restarted(nodes, is_orderly):
    # The node that stops last starts first, so only its count remains.
    for node in reversed(nodes[:2]):
        if is_orderly:
            node.stop()
        else:
            node.kill()
    nodes[2].kill()
    for node in nodes[:2]:
        node.start()
    until(lambda: is_formed(nodes[:2]))

    for node in nodes[:2]:
        assert_one_is_missing(node, total=3)
    assert [nodes[2].name] in [node.cluster_status()["count"]["gone"] for node in nodes[:2]]

    nodes[2].start()
    assert nodes[0].ask("POST /set/1?wait=all&timeout=10s").status == 200


def test_a_newcomer_counts_a_member_that_died_before_it_came(network, nodes):
    nodes[2].kill()
    until(lambda: all(node.statuses()[nodes[2].name] == "dead" for node in nodes[:2]))

    newcomer = network.host("10.0.0.4/24").start_with_defaults(*SEEDS)
    until(lambda: is_formed([*nodes[:2], newcomer]))

    assert_one_is_missing(newcomer, total=4)


def test_a_dead_member_counts_after_all_others_have_stopped_in_order(nodes):
    nodes[2].kill()
    until(lambda: all(node.statuses()[nodes[2].name] == "dead" for node in nodes[:2]))

    for node in nodes[:2]:
        node.stop()
    for node in nodes[:2]:
        node.start()
    until(lambda: is_formed(nodes[:2]))

    assert_one_is_missing(nodes[0], total=3)


def test_a_member_that_left_while_a_node_was_stopped_does_not_count(nodes):
    nodes[0].stop()
    nodes[2].stop()

    nodes[0].start()

    assert nodes[0].ask("POST /set/0?wait=all&timeout=10s").status == 200
    until(lambda: all(node.cluster_status()["healthy"] for node in nodes[:2]))
