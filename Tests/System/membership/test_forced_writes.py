"""Forced writes as operators make them: on several hosts at once, with a wrong clock, and after a power cut."""

import concurrent.futures

import pytest

from unum_harness.commands import unum
from unum_harness.tools import clock
from unum_harness.waiting import until


def writes(node):
    """The value, the mark and the outcome of each write that the node has accepted."""
    entries = node.ask("GET /history?format=json").json["entries"]
    return [
        (entry["stamp"]["value"], entry.get("forced"), entry.get("outcome"))
        for entry in entries
        if entry["origin"] == "client"
    ]


@pytest.mark.parametrize("disks", [False, True])
def test_all_hosts_may_throw_the_switch_at_once(network, disks):
    nodes = network.cluster(3, "--size", 3, disks=disks)
    # The second write is on top of the first, the third is concurrent, and all three wait.
    network.partition(nodes[:2], nodes[2:])
    with concurrent.futures.ThreadPoolExecutor() as threads:
        commands = []
        for node in nodes:
            commands.append(threads.submit(unum, "set 1 --force --wait all --timeout 20s", wrapper=node.host.nsenter))
            until(lambda node=node: writes(node) and nodes[1].value() == "1")
        for node in nodes:
            node.host.drop()
        assert [command.result().returncode for command in commands] == [0, 0, 0]
    assert [writes(node) for node in nodes] == [[(1, True, None)]] * 3


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_a_forced_write_that_loses_to_a_fast_clock_is_reported(network):
    nodes = network.cluster(3, "--size", 3)
    nodes[2].stop()
    nodes[2].start(
        **clock.variables(LD_PRELOAD=clock.copy_library(network.directory / "faketime.so"), FAKETIME="+120s")
    )
    nodes.await_formed()
    assert nodes[0].ask("POST /set/5?wait=all&timeout=10s").status == 200
    network.partition(nodes[:2], nodes[2:])
    assert nodes[2].ask("POST /set/0?force").status == nodes[0].ask("POST /set/1?force").status == 200
    for node in nodes:
        node.host.drop()
    nodes.await_value(0)
    until(lambda: "Overwritten write" in nodes[0].log())
    assert writes(nodes[0]) == [(5, None, "replaced"), (1, True, "overwritten")]
    until(lambda: nodes[0].ask("GET /history").text.count(", forced") == 2)


def test_the_only_host_that_is_back_takes_a_forced_write(network):
    nodes = network.cluster(3, "--size", 3, disks=True)
    assert nodes[0].ask("POST /set/0?wait=all&timeout=10s").status == 200
    nodes.kill()
    nodes[0].start()
    assert [nodes[0].ask(f"POST /set/1{query}").status for query in ("", "?force&for=1h")] == [503, 503]
    assert unum("set 1 --force", wrapper=nodes[0].host.nsenter).returncode == 0
    assert nodes[0].is_ready()
    for node in nodes[1:]:
        node.start()
    nodes.await_value(1)


def test_a_forced_write_is_refused_while_a_seed_has_another_cluster_name(network):
    network.host("10.0.0.1/24").start("--cluster", "other")
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1", "--size", 3)
    assert node.ask("POST /set/1?force").status == 503
