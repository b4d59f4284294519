"""Forced writes as operators make them: on several hosts at once, with a wrong clock, and after a power cut.

A forced write uses the time in milliseconds as its generation, so it wins over earlier writes that it has not seen.

The history calls a plain write "replaced" if a forced write has superseded it, and a write "overwritten" if it has lost
to a concurrent one. A *shortfall* is something that an applied write has not achieved.
"""

import concurrent.futures
import dataclasses
import json
import time

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, unum
from unum_harness.tools import clock
from unum_harness.waiting import until


@dataclasses.dataclass
class Write:
    """An entry of a node's history. A field that the entry omits is None."""

    value: int
    forced: bool | None = None
    outcome: str | None = None


def accepted_writes(node):
    """The writes that the node has accepted from its own clients."""
    entries = node.ask("GET /history?format=json").json["entries"]
    from_clients = [entry for entry in entries if entry["origin"] == "client"]
    return [Write(entry["stamp"]["value"], entry.get("forced"), entry.get("outcome")) for entry in from_clients]


def run_on(node, command):
    return unum(command, wrapper=node.host.nsenter)


def test_the_force_parameter_accepts_true_and_false(start):
    node = start().await_writable()

    plain = node.ask("POST /set/1?force=false")
    invalid = node.ask("POST /set/1?force=maybe")
    now_ms = int(time.time() * 1000)
    forced = node.ask("POST /set/1?force=true")

    assert plain.etag == "2.1"  # Just the next generation, 2, with the value 1.
    assert invalid.status == 400
    assert forced.stamp.generation >= now_ms


@pytest.mark.parametrize("disks", [False, True])
def test_all_hosts_may_force_the_same_value_at_once(network, disks):
    nodes = network.cluster(3, "--size", 3, disks=disks)
    one, two, three = nodes
    network.partition([one, two], [three])

    with concurrent.futures.ThreadPoolExecutor() as pool:

        def begin_write(node):
            command = pool.submit(run_on, node, "set 1 --force --wait all --timeout 20s")
            until(lambda: accepted_writes(node))
            return command

        # The second write builds on the first, and the third is concurrent. All wait until the partition heals.
        first = begin_write(one)
        until(lambda: two.value() == "1")
        second = begin_write(two)
        third = begin_write(three)
        network.heal()

    for command in first, second, third:
        assert command.result().returncode == ExitStatus.SUCCESS
    for node in nodes:
        assert accepted_writes(node) == [Write(1, forced=True)]


def test_a_forced_write_wins_over_a_cut_off_node_that_has_written_more_often(network):
    nodes = network.cluster(3, "--size", 3, disks=True)
    writer, _, cut_off = nodes
    cut_off.host.drop("iif eth0")
    for _ in range(2):
        assert cut_off.write(0)

    result = run_on(writer, "set 1 --force --wait majority --timeout 10s --for 1h --then 0")
    network.heal()

    assert result.returncode == ExitStatus.SUCCESS
    assert result.stdout == "1\n"
    assert result.stderr == ""
    nodes.await_value(1)
    assert cut_off.metrics()["unum_replaced_writes_total"] == 2
    assert cut_off.metrics()["unum_unknown_writes_total"] == 0


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_a_forced_write_that_loses_to_a_fast_clock_is_reported(network):
    nodes = network.cluster(3, "--size", 3)
    one, two, fast = nodes
    faketime = clock.copy_library(network.directory / "faketime.so")
    fast.stop()
    fast.start(**clock.variables(LD_PRELOAD=faketime, FAKETIME="+120s"))
    nodes.await_formed()
    assert one.ask("POST /set/5?wait=all&timeout=10s").status == 200

    network.partition([one, two], [fast])
    # The earlier write gets the higher generation, because its clock is two minutes ahead.
    assert fast.ask("POST /set/0?force").status == 200
    assert one.ask("POST /set/1?force").status == 200
    network.heal()

    nodes.await_value(0)
    until(lambda: "Overwritten write" in one.log())
    assert accepted_writes(one) == [Write(5, outcome="replaced"), Write(1, forced=True, outcome="overwritten")]
    until(lambda: one.ask("GET /history").text.count(", forced") == 2, description="both forced writes are listed")


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_a_forced_write_passes_over_a_node_that_cannot_force(network):
    nodes = network.cluster(2, "--size", 2)
    slow, sound = nodes
    faketime = clock.copy_library(network.directory / "faketime.so")
    slow.stop()
    slow.start(**clock.variables(LD_PRELOAD=faketime, FAKETIME="-600s"))
    nodes.await_formed()
    assert sound.ask("POST /set/0?force&wait=all&timeout=10s").status == 200
    alarms.await_raised(slow, "cannot_force")

    result = run_on(slow, f"set 1 --force {slow.host.address} {sound.host.address}")

    assert result.returncode == ExitStatus.SUCCESS, result.stderr
    assert accepted_writes(sound)[-1] == Write(1, forced=True)


def test_a_write_that_cannot_be_forced_is_reported_to_the_client_and_in_the_log(network):
    node, _ = network.cluster(2, "--size", 2)
    generation_an_hour_ahead = int(time.time() + 3600) * 1000
    # Give the node the value 7 with a generation that the clock cannot beat.
    assert node.ask(f"GET /notify/7/{generation_an_hour_ahead}").status == 200

    response = node.ask("POST /set/2?force")
    assert response.text.startswith("2\nWritten, but not forced")

    shortfalls_by_command = {
        "set 1 --force": ["not_forced"],
        "set 1 --force --wait 2 --timeout 20s": ["not_forced"],
        "set 1 --force --wait 3 --timeout 100ms": ["not_forced", "too_few_copies"],
    }
    for command, shortfalls in shortfalls_by_command.items():
        result = run_on(node, command)
        assert result.returncode == ExitStatus.NOT_AS_ASKED
        assert "s ahead of the clock of " in result.stderr

        result = run_on(node, f"{command} --json")
        assert result.returncode == ExitStatus.NOT_AS_ASKED
        failure = json.loads(result.stdout)
        assert failure["shortfalls"] == shortfalls
        assert failure["reason"] == shortfalls[-1]

    assert node.value() == "1"
    assert "Could not force" in node.log()


def test_the_first_node_back_after_a_power_cut_accepts_only_a_forced_write(network):
    nodes = network.cluster(3, "--size", 3, disks=True)
    first, *others = nodes
    assert first.ask("POST /set/0?wait=all&timeout=10s").status == 200
    nodes.kill()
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


def test_a_forced_write_is_refused_while_a_seed_has_another_cluster_name(network):
    network.host("10.0.0.1/24").start("--cluster", "other")
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1", "--size", 3)

    response = node.ask("POST /set/1?force")

    assert response.status == 503
