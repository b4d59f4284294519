"""What `?wait=majority` says on a node that lags, and with a size that is too small."""

import concurrent.futures
import json
import subprocess
import time

from conftest import PROGRAM, until
from unum_harness.hosts.loopback import unum


def cluster(network, size):
    """Hosts 10.0.0.1 and up, and their nodes once all are ready and know each other."""
    hosts = [network.host(f"10.0.0.{number}/24") for number in range(1, size + 1)]
    nodes = [start(host, size) for host in hosts]
    until(lambda: all(len(node.alive()) == size and node.is_ready() for node in nodes))
    return hosts, nodes


def start(host, size):
    return host.start("--join", f"10.0.0.1,10.0.0.{size}", "--size", size)


def write(node, value):
    answer = node.ask(f"/set/{value}?wait=majority&timeout=5s&format=json", "POST")
    return answer.status, json.loads(answer.text)


def test_a_write_on_a_node_that_lags_is_a_conflict(network):
    hosts, nodes = cluster(network, 3)
    hosts[2].drop("iif eth0")
    for value in (1, 2, 3):
        assert write(nodes[0], value)[0] == 200
    command = [*hosts[2].enter, PROGRAM, "set", "8", "--wait", "majority", "--timeout", "20s"]
    with concurrent.futures.ThreadPoolExecutor() as threads:
        writing = threads.submit(subprocess.run, command, capture_output=True, text=True)
        until(lambda: nodes[2].value() == "8")
        hosts[2].drop()
        done = writing.result()
    assert (done.returncode, done.stdout) == (1, "") and "a concurrent write has replaced it" in done.stderr
    assert [node.value() for node in nodes] == ["3"] * 3


def test_a_size_that_is_too_small_is_logged_and_the_members_count(network):
    nodes = [network.host(f"10.0.0.{number}/24").start("--join", "10.0.0.1", "--size", 1) for number in (1, 2, 3)]
    until(lambda: len(nodes[0].alive()) == 3 and nodes[0].is_ready())
    assert write(nodes[0], 5)[1]["wanted"] == 2
    until(lambda: "The size is too small" in nodes[0].log())


def test_all_counts_the_size_and_the_error_names_who_is_missing(network):
    _, nodes = cluster(network, 3)
    nodes[1].kill()
    until(lambda: len(nodes[0].alive()) == 2)
    answer = nodes[0].ask("/set/1?wait=all&timeout=500ms", "POST")
    assert answer.status == 504 and "2 of the 3" in answer.text and "missing: h2." in answer.text


def command(host, line):
    return unum(line, before=host.enter)


def test_a_forced_switch_stays_thrown_although_a_host_that_was_cut_off_wrote_more_often(network):
    nodes = network.cluster(3, "--size", "3", disks=True)
    nodes[2].host.drop("iif eth0")
    for _ in range(2):
        assert nodes[2].ask("/set/0", "POST").status == 200
    done = command(nodes[0].host, "set 1 --force --wait majority --timeout 10s --for 1h --then 0")
    assert (done.returncode, done.stdout, done.stderr) == (0, "1\n", "")
    nodes[2].host.drop()
    until(lambda: [node.value() for node in nodes] == ["1"] * 3)
    assert "unum_replaced_writes_total 2\n" in nodes[2].ask("/metrics").text
    assert "unum_unknown_writes_total 0\n" in nodes[2].ask("/metrics").text


def test_force_may_be_spelled_out_or_turned_off(start):
    node = start().writable()
    assert node.ask("POST /set/1?force=false").stamp == "2.1"
    assert node.ask("POST /set/1?force=no").status == 400
    before = time.time()
    assert int(node.ask("POST /set/1?force=true").stamp.split(".")[0]) >= int(before * 1000)


def test_a_write_that_cannot_be_forced_says_so_in_its_answer_and_in_the_log(network):
    (host, _), (node, _) = cluster(network, 2)
    assert node.ask(f"/notify/7/{int(time.time() + 3600) * 1000}").status == 200
    assert node.ask("/set/2?force", "POST").text.startswith("2\nCould not force")
    for options in "", "--wait 2", "--wait 3 --timeout 100ms":
        assert "s ahead of this node's clock" in command(host, f"set 1 --force {options}").stderr
    assert node.value() == "1" and "Could not force" in node.log()
