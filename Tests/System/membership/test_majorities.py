"""Writes with `?wait=majority` or `?wait=all`: on a lagging node, with too small a size, and with dead members.

`--size` is the expected number of members.
"""

import concurrent.futures

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, unum
from unum_harness.waiting import until


def write_to_majority(node, value):
    return node.ask(f"POST /set/{value}?wait=majority&timeout=5s&format=json")


def test_a_majority_write_on_a_lagging_node_wins_over_the_writes_that_it_has_missed(network):
    nodes = network.cluster(3, "--size", 3)
    current, _, lagging = nodes
    lagging.host.drop("iif eth0")
    for value in 0, 1, 0:
        assert write_to_majority(current, value).status == 200

    with concurrent.futures.ThreadPoolExecutor() as pool:
        command = pool.submit(unum, "set 1 --wait majority --timeout 20s", wrapper=lagging.host.nsenter)
        until(lambda: lagging.value() == "1")
        lagging.host.clear_firewall()
        result = command.result()

    assert result.returncode == ExitStatus.SUCCESS, result.stderr
    assert result.stdout == "1\n"
    nodes.await_value(1)


def test_if_the_size_is_too_small_a_majority_is_counted_from_the_members(network):
    hosts = [network.host(f"10.0.0.{number}/24") for number in (1, 2, 3)]
    seed, _, _ = [host.start("--join", "10.0.0.1", "--size", 1) for host in hosts]
    until(lambda: len(seed.alive_addresses()) == 3 and seed.is_ready())

    response = write_to_majority(seed, 5)

    assert response.json["wanted"] == 2, "the write waits for two copies: a majority of three"
    until(lambda: "The size is too small" in seed.log())


def test_waiting_for_all_needs_the_full_size_and_names_the_missing_member(network):
    h1, h2, _ = network.cluster(3, "--size", 3)
    h2.kill()
    until(lambda: len(h1.alive_addresses()) == 2)

    response = h1.ask("POST /set/1?wait=all&timeout=500ms")

    assert response.status == 504
    assert "2 of the 3" in response.text
    assert ". h2 did not." in response.text


def test_without_a_size_waiting_for_all_counts_the_dead_members(start):
    survivor = start(without_size=True, disk=True)
    others = [start("--join", survivor.address) for _ in range(2)]
    until(lambda: len(survivor.alive_addresses()) == 3)
    for node in others:
        node.kill()
    until(lambda: all(survivor.statuses()[node.name] == "dead" for node in others))

    response = survivor.ask("POST /set/1?wait=all&timeout=200ms", ACCEPT_JSON)
    result = unum(f"set 0 --wait all --timeout 500ms {survivor.url}")

    assert response.problem == Problem(504, "too_few_copies")
    assert "1 of the 3" in response.text
    assert result.returncode == ExitStatus.NOT_AS_ASKED

    # After a restart it lists no dead members, but it remembers that it was not alone.
    until(survivor.start().is_ready)
    response = survivor.ask("POST /set/1?wait=all&timeout=200ms", ACCEPT_JSON)
    assert response.problem == Problem(504, "too_few_copies")
