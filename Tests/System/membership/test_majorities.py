"""What `?wait=majority` says on a node that lags, and with a size that is too small."""

import concurrent.futures
import json
import time

from unum_harness.commands import ExitStatus, unum
from unum_harness.waiting import until


def write(node, value):
    response = node.ask(f"POST /set/{value}?wait=majority&timeout=5s&format=json")
    return response.status, response.json


def test_a_write_on_a_node_that_lags_is_a_conflict(network):
    nodes = network.cluster(3, "--size", 3)
    nodes[2].host.drop("iif eth0")
    for value in (1, 2, 3):
        assert write(nodes[0], value)[0] == 200
    with concurrent.futures.ThreadPoolExecutor() as threads:
        writing = threads.submit(unum, "set 8 --wait majority --timeout 20s", wrapper=nodes[2].host.nsenter)
        until(lambda: nodes[2].value() == "8")
        nodes[2].host.drop()
        done = writing.result()
    assert (done.returncode, done.stdout) == (1, "") and "a concurrent write has replaced it" in done.stderr
    assert [node.value() for node in nodes] == ["3"] * 3


def test_a_size_that_is_too_small_is_logged_and_the_members_count(network):
    nodes = [network.host(f"10.0.0.{number}/24").start("--join", "10.0.0.1", "--size", 1) for number in (1, 2, 3)]
    until(lambda: len(nodes[0].alive_addresses()) == 3 and nodes[0].is_ready())
    assert write(nodes[0], 5)[1]["wanted"] == 2
    until(lambda: "The size is too small" in nodes[0].log())


def test_all_counts_the_size_and_the_error_names_who_is_missing(network):
    nodes = network.cluster(3, "--size", 3)
    nodes[1].kill()
    until(lambda: len(nodes[0].alive_addresses()) == 2)
    response = nodes[0].ask("POST /set/1?wait=all&timeout=500ms")
    assert response.status == 504 and "2 of the 3" in response.text and ". h2 did not," in response.text


def test_a_forced_switch_stays_thrown_although_a_host_that_was_cut_off_wrote_more_often(network):
    nodes = network.cluster(3, "--size", "3", disks=True)
    nodes[2].host.drop("iif eth0")
    for _ in range(2):
        assert nodes[2].ask("POST /set/0").status == 200
    done = unum("set 1 --force --wait majority --timeout 10s --for 1h --then 0", wrapper=nodes[0].host.nsenter)
    assert (done.returncode, done.stdout, done.stderr) == (0, "1\n", "")
    nodes[2].host.drop()
    nodes.await_value(1)
    assert "unum_replaced_writes_total 2\n" in nodes[2].ask("GET /metrics").text
    assert "unum_unknown_writes_total 0\n" in nodes[2].ask("GET /metrics").text


def test_force_may_be_spelled_out_or_turned_off(start):
    node = start().await_writable()
    assert node.ask("POST /set/1?force=false").etag == "2.1"
    assert node.ask("POST /set/1?force=maybe").status == 400
    before = time.time()
    assert int(node.ask("POST /set/1?force=true").etag.split(".")[0]) >= int(before * 1000)


def test_a_write_that_cannot_be_forced_says_so_in_its_response_and_in_the_log(network):
    node, _ = network.cluster(2, "--size", 2)
    assert node.ask(f"GET /notify/7/{int(time.time() + 3600) * 1000}").status == 200
    assert node.ask("POST /set/2?force").text.startswith("2\nWritten, but not forced")
    for options, others in ("", []), ("--wait 2 --timeout 20s", []), ("--wait 3 --timeout 100ms", ["too_few_copies"]):
        done = unum(f"set 1 --force {options}", wrapper=node.host.nsenter)
        assert done.returncode == ExitStatus.NOT_AS_ASKED and "s ahead of the clock of " in done.stderr
        done = unum(f"set 1 --force --json {options}", wrapper=node.host.nsenter)
        assert (done.returncode, json.loads(done.stdout)["shortfalls"]) == (
            ExitStatus.NOT_AS_ASKED,
            ["not_forced", *others],
        )
    assert node.value() == "1" and "Could not force" in node.log()
