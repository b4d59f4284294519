"""An alarm begins with its cause, reaches the other members, and ends with its cause.

Where another file's test already waits for a fault, as of a disk, a voter, an address or a secret, that test checks the alarm too.
"""

import time

import pytest

from unum_harness import alarms
from unum_harness.commands import run, unum, write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import until


def test_two_of_five_are_cut_off_together_and_stay_ready(network):
    one, two, *others = network.cluster(5, "--size", 5)
    network.partition([one, two], others)
    assert f"{one.name} cannot reach " in alarms.await_raised(one, "cut_off", seen_by=two, timeout=40)
    assert one.is_ready() and unum("health", wrapper=one.host.nsenter).returncode == 0
    assert [node.ask("GET /get").headers["unum-state"] for node in (one, others[0])] == ["alone", "ready"]
    assert not any(map(alarms.raised, others))
    network.heal()
    alarms.await_ended(one, "cut_off")
    alarms.await_healthy(two)


@pytest.mark.parametrize("copy", [None, "disk", "member"])
def test_a_cut_off_node_warns_if_it_stops_with_the_only_copy_of_its_write(start, copy):
    node = start("--size", "5", "--alone", disk=copy == "disk")
    if copy == "member":
        start("--join", node.address)
    until(node.is_ready)
    response = node.ask("POST /set/7?wait=2&timeout=10s" if copy == "member" else "POST /set/7")
    assert (response.status, response.headers["unum-state"], node.stop()) == (200, "alone", 0)
    assert ("may have the only copy" in node.log()) == (copy is None)


def test_nodes_that_wait_for_a_majority_are_cut_off(start):
    one = start("--size", 5)
    two = start("--size", 5, "--join", one.address)
    assert "only 1 other node, so it is not ready (a majority is 3 nodes)" in alarms.await_raised(
        one, "cut_off", seen_by=two
    )
    start("--size", 5, "--join", one.address)
    alarms.await_ended(one, "cut_off", seen_by=two)


def test_a_fence_around_an_old_member_is_no_fault_in_a_cluster_of_full_size(network):
    one, _, old = network.cluster(3, "--size", 2)
    one.host.set_firewall(
        f"table inet test {{ chain leaving {{ type filter hook output priority 0; ip daddr {old.address} drop; }}; }}"
    )
    alarms.await_raised(one, "send_refused")
    old.kill()
    alarms.await_ended(one, "send_refused")


def test_a_fence_around_an_old_member_does_not_hide_one_around_a_live_member(network):
    one, old, _, live = network.cluster(4, "--size", 3)
    rule = f"ip daddr {{ {old.address}, {live.address} }} drop"
    one.host.set_firewall(f"table inet test {{ chain leaving {{ type filter hook output priority 0; {rule}; }}; }}")
    until(lambda: f"send datagrams to {old.address}" in one.log())
    old.kill()
    until(lambda: f"send datagrams to {live.address}" in one.ask("GET /members").text)


def test_a_firewall_that_refuses_datagrams_to_one_member_shows_at_another(network):
    one, two, three = network.cluster(3)
    one.host.set_firewall(
        f"table inet test {{ chain leaving {{ type filter hook output priority 0; ip daddr {three.address} drop; }}; }}"
    )
    assert three.address in alarms.await_raised(one, "send_refused", seen_by=two)
    network.heal()
    alarms.await_ended(one, "send_refused")
    alarms.await_healthy(two)


@pytest.mark.parametrize("variable, words", [("CLUSTER_NAME", "another name"), ("KEY_FILE", "uses a key that")])
def test_a_seed_that_returns_with_another_name_or_key_shows_at_ready_nodes_too(network, tmp_path, variable, words):
    right, wrong = (write_secret(tmp_path / name, run([PROGRAM, "keygen"])) for name in ("right", "wrong"))
    one, two, seed = network.cluster(3, "--size", 3, KEY_FILE=right)
    seed.start(**{variable: wrong if variable == "KEY_FILE" else "mistyped"})
    facts = alarms.await_raised(one, "seed_incompatible", seen_by=two)
    assert seed.address in facts and words in facts and one.is_ready()
    assert words in alarms.await_raised(seed, "seed_incompatible") and not seed.is_ready()
    seed.start()
    alarms.await_ended(one, "seed_incompatible")
    alarms.await_healthy(two)


def test_no_node_can_force_a_write_until_the_clock_has_reached_the_generation(network):
    one, two = network.cluster(2, "--size", 2)
    # Enough time for a busy machine to show the alarm, which takes up to two seconds on a quiet one.
    end = int(time.time()) + 8
    assert two.ask(f"POST /notify/7/{end * 1000}").status == 200
    assert time.strftime("until %Y-%m-%dT%H:%M:%S", time.gmtime(end)) in alarms.await_raised(
        one, "cannot_force", seen_by=two
    )
    alarms.await_ended(one, "cannot_force")
    assert one.ask("POST /set/1?force").successful_text == "1"
    alarms.await_healthy(two)
