"""An alarm is raised when its cause appears, is visible to the other members, and ends when its cause is gone.

Alarms about disks, voters, addresses and secrets are checked by the tests that already cause those faults.

`--size` is the expected number of members. A node is *cut off* while it reaches no majority of them, and its header
Unum-State is then "cut_off". With `--alone`, a new node becomes ready without a majority.
"""

import time

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, run, unum, write_secret
from unum_harness.project import PROGRAM
from unum_harness.stamp import generation_at
from unum_harness.waiting import until

ONLY_COPY_WARNING = "may have the only copy"


# Nodes that are cut off


def test_the_minority_of_a_partition_raises_an_alarm_but_stays_ready(network):
    one, two, *majority = network.cluster(5, "--size", 5)

    network.partition([one, two], majority)

    detail = alarms.await_raised(one, "cut_off", seen_by=two, timeout=40)
    assert f"{one.name} cannot reach " in detail
    assert one.is_ready()
    assert unum("health", wrapper=one.host.nsenter).returncode == ExitStatus.SUCCESS
    assert one.ask("GET /get").headers["unum-state"] == "cut_off"
    assert majority[0].ask("GET /get").headers["unum-state"] == "ready"
    for node in majority:
        assert not alarms.raised(node)

    network.heal()
    alarms.await_ended(one, "cut_off")
    alarms.await_healthy(two)


def test_new_nodes_count_as_cut_off_until_a_majority_has_joined(start):
    one = start("--size", 5)
    two = start("--size", 5, "--join", one.address)

    detail = alarms.await_raised(one, "cut_off", seen_by=two)
    assert "expects 5 nodes, but knows only 2, so it is not ready (a majority is 3 nodes)" in detail

    start("--size", 5, "--join", one.address)
    alarms.await_ended(one, "cut_off", seen_by=two)


def write_while_cut_off_and_stop(node, query=""):
    until(node.is_ready)
    response = node.ask(f"POST /set/7{query}")
    assert response.status == 200
    assert response.headers["unum-state"] == "cut_off"
    assert node.stop() == ExitStatus.SUCCESS


def test_a_cut_off_node_warns_if_it_stops_with_the_only_copy_of_its_write(start):
    node = start("--size", 5, "--alone")

    write_while_cut_off_and_stop(node)

    assert ONLY_COPY_WARNING in node.log()


def test_a_cut_off_node_does_not_warn_if_its_write_is_on_disk(start):
    node = start("--size", 5, "--alone", disk=True)

    write_while_cut_off_and_stop(node)

    assert ONLY_COPY_WARNING not in node.log()


def test_a_cut_off_node_does_not_warn_if_another_member_has_its_write(start):
    node = start("--size", 5, "--alone")
    start("--join", node.address)

    write_while_cut_off_and_stop(node, query="?wait=2&timeout=10s")

    assert ONLY_COPY_WARNING not in node.log()


# Firewalls that block outgoing datagrams


def block_sending(sender, to):
    addresses = ", ".join(node.address for node in to)
    sender.host.drop_outgoing("ip daddr { " + addresses + " }")


def test_a_blocked_destination_raises_an_alarm_until_the_firewall_opens(network):
    sender, observer, blocked = network.cluster(3)

    block_sending(sender, to=[blocked])
    detail = alarms.await_raised(sender, "send_refused", seen_by=observer)
    assert blocked.address in detail

    network.heal()
    alarms.await_ended(sender, "send_refused")
    alarms.await_healthy(observer)


def test_the_alarm_ends_when_the_blocked_member_dies_and_the_cluster_still_has_its_size(network):
    sender, _, retired = network.cluster(3, "--size", 2)
    block_sending(sender, to=[retired])
    alarms.await_raised(sender, "send_refused")

    retired.kill()

    alarms.await_ended(sender, "send_refused")


def test_a_blocked_dead_member_does_not_hide_a_blocked_live_member(network):
    sender, retired, _, live = network.cluster(4, "--size", 3)
    block_sending(sender, to=[retired, live])
    until(lambda: f"send datagrams to {retired.address}" in sender.log())

    retired.kill()

    until(lambda: f"send datagrams to {live.address}" in sender.ask("GET /members").text)


# Incompatible seeds, and generations that are ahead of the clock


def new_key_file(path):
    return write_secret(path, run([PROGRAM, "keygen"]))


@pytest.mark.parametrize("mistake, reason", [("wrong name", "cluster name"), ("wrong key", "different key")])
def test_a_seed_that_restarts_misconfigured_raises_an_alarm_on_both_sides(network, tmp_path, mistake, reason):
    one, two, seed = network.cluster(3, "--size", 3, KEY_FILE=new_key_file(tmp_path / "right"))

    if mistake == "wrong name":
        seed.start(CLUSTER_NAME="mistyped")
    else:
        seed.start(KEY_FILE=new_key_file(tmp_path / "wrong"))

    detail = alarms.await_raised(one, "seed_incompatible", seen_by=two)
    assert detail.startswith(seed.name)
    assert reason in detail
    assert one.is_ready()

    detail = alarms.await_raised(seed, "seed_incompatible")
    assert reason in detail
    assert not seed.is_ready()

    # Restart with the original settings.
    seed.start()
    alarms.await_ended(one, "seed_incompatible")
    alarms.await_healthy(two)


def test_a_generation_in_the_future_raises_an_alarm_until_the_clock_has_reached_it(network):
    one, two = network.cluster(2, "--size", 2)
    # The alarm takes up to two seconds to show on an idle machine. Ten are enough for a busy one.
    future_generation = generation_at(time.time() + 10)

    # Give the cluster the value 0 with that generation.
    assert two.ask(f"POST /notify/0/{future_generation}").status == 200
    detail = alarms.await_raised(one, "clock_wrong", seen_by=two)
    assert f"the next generation is more than a second ahead of the clock of {one.name}" in detail
    assert one.is_ready()
    # A write still wins over the stamp that its node holds.
    assert one.write(1).generation > future_generation

    # The generation goes on at half the clock's speed, so the clock needs twice the lead to catch up.
    until(lambda: not alarms.raised(one), timeout=40)
    alarms.await_ended(one, "clock_wrong")
    alarms.await_healthy(two)
