"""Replaces the nodes of a running cluster one at a time, as an upgrade does. No write may be lost.

It needs the program of the previous release, so it runs only if this file is named:

    UNUM_PREVIOUS_BIN=/usr/bin/unum .build-system/bin/pytest Tests/System/release/test_upgrade.py
"""

import itertools
import os

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, run
from unum_harness.project import PROGRAM
from unum_harness.waiting import until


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


@pytest.mark.parametrize("mode", ["memory", "disks", "keys", "voters"])
def test_replacing_the_nodes_one_at_a_time_loses_no_write(network, previous_program, mode):
    settings = {
        "memory": {},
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
        node.start()
        nodes.await_formed()
        until(lambda: node.stamp() == last)
        if mode == "voters":
            nodes.await_voters()
        write_on_each(nodes, values)

    alarms.await_healthy(nodes[0])
