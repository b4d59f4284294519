"""What `?wait=majority` says on a node that lags, and with a size that is too small."""

import concurrent.futures
import json
import subprocess

from conftest import PROGRAM, until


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
