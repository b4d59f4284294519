"""Upgrades a cluster, one node at a time or all at once. No write may be lost, and the cluster must stay one.

It needs the program of the previous release, so it runs only if this file is named:

    UNUM_PREVIOUS_BIN=/usr/bin/unum .build-system/bin/pytest Tests/System/release/test_upgrade.py
"""

import itertools
import os

import pytest

from unum_harness import alarms
from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, run
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until


@pytest.fixture
def previous_program():
    program = os.environ.get("UNUM_PREVIOUS_BIN")
    assert program, "name the program of the previous release with UNUM_PREVIOUS_BIN"
    assert run([program, "--version"]) != run([PROGRAM, "--version"])
    return program


def write_on_each(nodes, values):
    """Flips the switch on each node in turn. All nodes must confirm each write, and hold it."""
    for node in nodes:
        response = node.ask(f"POST /set/{next(values)}?wait=all&timeout=10s")
        assert response.status == 200, response
        assert [member.stamp() for member in nodes] == [response.stamp] * len(nodes)


def history_of(node):
    return node.ask("GET /history?format=json").json["entries"]


def assert_stays_one_cluster(network, nodes, **settings):
    """Splits the upgraded nodes, and gives each side a new node and a write. The sides must merge again."""
    first, *others = nodes
    sides = [[first], others]
    hosts = [network.host(f"10.0.0.{number}/24") for number in (11, 12)]
    for host in first.host, hosts[0]:
        host.drop(f"iif eth0 ip saddr != {{ {first.address}, {hosts[0].address} }}")
    for host in *(node.host for node in others), hosts[1]:
        host.drop(f"ip saddr {{ {first.address}, {hosts[0].address} }}")
    for value, (host, side) in enumerate(zip(hosts, sides)):
        newcomer = host.start("--join", side[0].address, **settings)
        until(lambda: newcomer.try_stamp() == side[0].stamp())
        last = until(lambda: newcomer.write(value))
        until(lambda: side[0].stamp() == last)
        side.append(newcomer)

    network.heal()

    everybody = list(itertools.chain(*sides))
    until(lambda: is_formed(everybody))
    until(lambda: all(node.stamp() == last for node in everybody))


@pytest.mark.parametrize("mode", ["memory", "default directory", "disks", "keys", "voters"])
def test_replacing_the_nodes_one_at_a_time_loses_no_write(network, previous_program, mode):
    settings = {
        "memory": {},
        # In 0.1.0, a node without a named directory keeps its value in memory.
        "default directory": {"default_directory": True},
        "disks": {"disks": True},
        "keys": {"disks": True, "keys": run([PROGRAM, "keygen"])},
        "voters": {"disks": True, "VOTERS": "h1,h2,h3"},
    }
    nodes = network.cluster(3, "--size", 3, program=previous_program, **settings[mode])
    alarms.await_healthy(nodes[0])
    values = itertools.cycle([1, 0])
    write_on_each(nodes, values)

    for node in nodes:
        last = node.stamp()
        assert node.stop() == ExitStatus.SUCCESS
        node.program = PROGRAM
        node.start(keep_log=True)
        nodes.await_formed()
        until(lambda: node.stamp() == last)
        if mode == "voters":
            nodes.await_voters()
        write_on_each(nodes, values)

    alarms.await_healthy(nodes[0])
    if mode != "voters":
        assert_stays_one_cluster(network, nodes, keys=settings[mode].get("keys"))
    for node in nodes:
        assert "Staying apart" not in node.log()


@pytest.mark.parametrize("settings", [{}, {"VOTERS": "h1,h2,h3"}], ids=["gossip", "voters"])
def test_the_previous_releases_directories_open_with_value_history_and_members(network, previous_program, settings):
    nodes = network.cluster(3, program=previous_program, disks=True, **settings)
    alarms.await_healthy(nodes[0])
    values = itertools.cycle([1, 0])
    write_on_each(nodes, values)
    last = nodes[0].stamp()
    histories = {node: history_of(node) for node in nodes}
    until(lambda: all((node.variables["DATA_DIR"] / "members").exists() for node in nodes))
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        assert node.process.wait(DEFAULT_TIMEOUT) == ExitStatus.SUCCESS

    for node in nodes:
        node.program = PROGRAM
        # Without seeds, only the stored members bring the nodes together.
        node.options = []
        node.start()

    nodes.await_formed()
    for node, history in histories.items():
        assert node.stamp() == last
        assert history_of(node)[: len(history)] == history
    alarms.await_healthy(nodes[0])
    write_on_each(nodes, values)
