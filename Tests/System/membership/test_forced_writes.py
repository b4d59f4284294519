"""A forced write does not wait for the others: a node that has just started and reaches no majority takes it.

On a ready node, forcing changes nothing but a mark in the history.
"""

import time

from unum_harness.commands import ExitStatus, unum
from unum_harness.stamp import generation_at
from unum_harness.tools.clock import AdjustableClock
from unum_harness.waiting import until


def run_on(node, command):
    return unum(command, wrapper=node.host.nsenter)


def cluster_after_a_power_cut(network):
    """Three nodes that have stored 0, and are all down."""
    nodes = network.cluster(3, "--size", 3, disks=True)
    assert nodes[0].ask("POST /set/0?wait=all&timeout=10s").status == 200
    nodes.kill()
    return nodes


def test_the_force_parameter_accepts_true_and_false(start):
    node = start().await_writable()

    plain = node.ask("POST /set/0?force=false")
    invalid = node.ask("POST /set/1?force=maybe")
    forced = node.ask("POST /set/1?force=true")

    assert [plain.status, invalid.status, forced.status] == [200, 400, 200]
    entries = node.ask("GET /history?format=json").json["entries"]
    assert [(entry["stamp"]["value"], entry.get("forced")) for entry in entries[-2:]] == [(0, None), (1, True)]


def test_a_forced_write_loses_to_a_later_plain_one(network):
    one, two = nodes = network.cluster(2, "--size", 2)
    network.partition([one], [two])

    assert one.ask("POST /set/1?force").status == 200
    assert two.write(0)
    network.heal()

    nodes.await_value(0)


def test_the_first_node_back_after_a_power_cut_accepts_only_a_forced_write(network):
    first, *others = nodes = cluster_after_a_power_cut(network)
    first.start()

    assert first.ask("POST /set/1").status == 503
    # This timed write would revert to the cluster's current value, which the node cannot know yet.
    assert first.ask("POST /set/1?force&for=1h").status == 503

    result = run_on(first, "set 1 --force")
    assert result.returncode == ExitStatus.SUCCESS
    assert first.is_ready()

    for node in others:
        node.start()
    nodes.await_value(1)


def test_a_waiting_node_refuses_a_forced_write_until_its_clock_is_set(network):
    first, *_ = cluster_after_a_power_cut(network)
    # A machine without a battery boots in 1970.
    clock = AdjustableClock(network.directory, wall=3600 - time.time())
    first.start(**clock.variables)

    response = first.ask("POST /set/1?force")
    result = run_on(first, "set 1 --force")

    reason = f"{first.name} has just started, and its clock is not set"
    assert response.status == 503
    assert reason in response.text
    assert result.returncode == ExitStatus.FAILURE
    assert reason in result.stderr
    assert first.value() == "0"

    clock.set(wall=0)
    set_at = time.time()
    until(lambda: first.ask("POST /set/1?force").status == 200)
    assert first.stamp().generation >= generation_at(set_at)


def test_a_forced_write_is_refused_while_a_seed_has_another_cluster_name(network):
    network.host("10.0.0.1/24").start("--cluster", "other")
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1", "--size", 3)

    response = node.ask("POST /set/1?force")

    assert response.status == 503
