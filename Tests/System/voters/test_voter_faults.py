"""Voters on real processes, when disks and operators go wrong: no number is issued twice, writes come back, and every node says why not.

strace makes syncs slow. Rejected: a preloaded library, which a static program would ignore.
"""

import contextlib
import json
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
from test_voters import UNKNOWN, Cluster, add, await_problem, consensus, is_ready, read, unable, unum

from unum_harness.hosts.loopback import JSON, meanwhile, tool, until

# Seconds that no test waits for.
FOR_EVER = 1000


@pytest.fixture
def cluster(start, tmp_path):
    return Cluster(start, tmp_path).settle()


def strace(calls, fault):
    """A command that injects a fault into these system calls."""
    return [tool("strace"), "-f", "-qq", "-o", "/dev/null", "-e", f"trace={calls}", "-e", f"inject={calls}:{fault}"]


def slow_syncs(seconds):
    """A command that delays each sync by this long."""
    return strace("fsync,fdatasync", f"delay_enter={int(seconds * 1000)}ms")


def is_traced(node):
    threads = pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/status")
    return all("TracerPid:\t0\n" not in thread.read_text() for thread in threads)


@contextlib.contextmanager
def attached(command, nodes):
    """Runs a command of strace on these nodes. At the end, calls that wait go on."""
    tracer = subprocess.Popen([*command, *(f"--attach={node.process.pid}" for node in nodes)])
    try:
        until(lambda: tracer.poll() is not None or all(map(is_traced, nodes)))
        if tracer.poll() is not None:
            pytest.skip("strace may not attach to other processes")
        yield
    finally:
        tracer.terminate()
        tracer.wait()


def syncs_take(seconds, nodes):
    return attached(slow_syncs(seconds), nodes)


def succeeds(ask, within=20):
    """The first answer with status 200."""
    return until(lambda: (answer := ask()).status == 200 and answer, within)


def state_is(node, voter, state):
    return node.metrics()[f'unum_voter_state{{voter="{voter}",state="{state}"}}'] == 1


# Disks that lose something.


def test_with_a_restored_disk_the_voters_refuse_to_write_until_one_with_the_newest_value_is_back(cluster):
    disk, copy = cluster.directory / "b.data", cluster.directory / "copy"
    cluster.kill("c")
    shutil.copytree(disk, copy)
    newest = [succeeds(lambda: add(cluster["a"])) for _ in range(5)][-1]
    until(lambda: cluster["d"].stamp() == newest.stamp)
    cluster.kill("ab")
    shutil.copytree(copy, disk, dirs_exist_ok=True)
    for name in "bc":
        cluster.start(name)
    for name in "bcd":
        assert "older value" in await_problem(cluster[name], "below_known").text
        assert add(cluster[name]).status == 503 and cluster[name].stamp() == newest.stamp
    until(lambda: "a disk was restored from a copy" in cluster["b"].log())
    cluster.start("a")
    assert succeeds(lambda: add(cluster["d"])).json["value"] > newest.json["value"]


@pytest.mark.parametrize("block", [16384, 65536])
def test_a_voter_that_loses_any_one_block_of_its_file_issues_no_number_twice(start, tmp_path, block):
    voter = start("--voters", "a", name="a", disk=True).writable()
    issued = [add(voter).json["value"] for _ in range(5)][-1]
    voter.kill()
    content, copies = (voter.directory / "data/value").read_bytes(), []
    for offset in range(0, len(content), block):
        (directory := tmp_path / f"without{offset}").mkdir()
        (directory / "value").write_bytes((content[:offset] + bytes(block) + content[offset + block:])[:len(content)])
        copies.append(start("--voters", "a", "--data", directory, name="a"))
    assert {node.ask("POST /add/1?timeout=15s").text for node in copies} == {str(issued + 1)}


# Empty disks.


@pytest.mark.parametrize("is_configured", [True, False])
def test_clones_of_a_directory_that_never_voted_count_as_empty_disks(start, tmp_path, is_configured):
    cluster = Cluster(start, tmp_path, names="")
    image = start(*["--voters", "a,b,c", "--cluster", cluster.name] * is_configured, name="builder", disk=True)
    until(lambda: "Data: " in image.log())
    image.kill()

    def start_clone(name):
        shutil.copytree(image.directory / "data", tmp_path / f"{name}.data")
        return cluster.start(name)

    for name in "abc":
        start_clone(name)
    cluster.settle().kill("b", wipe=True)
    start_clone("b")
    cluster.settle().kill("c")
    issued = succeeds(lambda: add(cluster["a"])).json["value"]
    # Only a and the first clone know that number. The next clone must not vote in that one's place.
    cluster.kill("a")
    cluster.kill("b", wipe=True)
    cluster.start("c")
    start_clone("b")
    until(lambda: unable(cluster["c"]) == {"a": "away", "b": "no_seat"})
    assert add(cluster["c"]).status != 200
    cluster.start("a")
    assert succeeds(lambda: add(cluster["c"])).json["value"] > issued


def test_a_start_on_an_empty_directory_while_a_voter_is_away_gets_no_seat_and_takes_none(cluster):
    cluster.kill("a")
    before = succeeds(lambda: add(cluster["b"]))
    proposer = until(lambda: consensus(cluster["b"])["proposer"])
    name = "bc".replace(proposer, "")
    cluster.kill(name)
    empty = cluster.start(name, place="empty")
    # The other nodes may not have noticed yet that this is another process.
    assert unum("health", "--voter", name, node=cluster["d"])[0] == 1
    until(lambda: all(unable(node) == {"a": "away", name: "no_seat"} for node in (empty, cluster[proposer], cluster["d"])))
    assert unum("health", "--voter", name, node=cluster["d"])[:2] == (1, f"not voting: {name} reports its own state as no seat")

    # It has been asking for the seat for seconds by the time that it says so. It serves the value all the same.
    until(lambda: "Voters: writes and linearizable reads fail" in empty.log())
    ready, value = empty.ask("GET /readyz"), empty.ask("GET /get")
    assert (ready.status, value.stamp, value.fields["unum-state"]) == (503, before.stamp, "ready") and "its seat" in ready.text
    assert empty.ask("POST /ofrep/v1/evaluate/flags/value").json["value"] == before.json["value"]
    assert unum("get", "--etag", node=empty)[:2] == (0, before.stamp)

    empty.kill()
    cluster.start(name)
    assert succeeds(lambda: add(cluster[name])).json["value"] > before.json["value"]


@pytest.mark.slow
@pytest.mark.parametrize("check", ["readyz", "health"])
def test_voters_with_slow_disks_are_replaced_each_as_soon_as_the_last_one_passes_its_check(cluster, check):
    before = add(cluster["a"]).json["value"]
    for name in "cba":
        cluster.kill(name, wipe=True)
        # With -D the node stays our child, and strace ends with it.
        node = cluster.start(name, wrapper=[*slow_syncs(0.1), "-D"])
        until(lambda: is_ready(node) if check == "readyz" else unum("health", "--voter", name, node=cluster["d"])[0] == 0)
    assert succeeds(lambda: read(cluster["a"])).json["value"] == before
    # The newest disk counts as a vote.
    cluster.settle().kill("c")
    assert cluster["a"].ask("POST /add/1?timeout=15s").stamp == "2.44"


def test_the_check_of_a_seat_asks_the_voter_itself_and_says_why_it_fails(cluster, node):
    for asked in "bd":
        assert unum("health", "--voter", "b", node=cluster[asked])[:2] == (0, "voting: b holds its seat")
    assert unum("health", "--voter", "b", "--http", f"127.0.0.1:{cluster['a'].port}")[0] == 0
    assert unum("health", "--voter", "d", node=cluster["d"])[:2] == (1, "not voting: d is not among the voters, which are a, b, c")
    assert unum("health", "--voter", "b", node=node)[:2] == (1, "not voting: the cluster has no voters (VOTERS)")
    cluster.kill("bc")
    until(lambda: unum("health", "--voter", "b", node=cluster["d"])[:2] == (1, "not voting: b is away"))
    # Its own disk says that it has the seat, but no majority can confirm that.
    status, line, _ = unum("health", "--voter", "a", node=cluster["d"])
    assert status == 1 and "no quorum" in line


# Slow disks.


@pytest.mark.slow
def test_with_syncs_of_most_of_a_second_clients_at_all_voters_keep_writing(cluster):
    answers = {name: [] for name in "abc"}
    clients = [lambda name=name: answers[name].append(add(cluster[name]).status) for name in answers]
    with syncs_take(0.7, [cluster[name] for name in "abc"]), meanwhile(*clients, pause=0.01):
        until(lambda: all(statuses.count(200) >= 3 for statuses in answers.values()), within=60)


@pytest.mark.slow
def test_with_syncs_longer_than_any_default_a_client_that_waits_long_enough_writes(cluster):
    # The command line gives a node five seconds by itself.
    with syncs_take(6, [cluster[name] for name in "abc"]):
        assert unum("add", 1, "--timeout", "80s", "--etag", node=cluster["d"])[:2] == (0, "1.43")


@pytest.mark.slow
def test_disks_that_pause_for_half_a_minute_show_everywhere_and_then_work_again(cluster):
    with syncs_take(FOR_EVER, [cluster["b"], cluster["c"]]):
        assert add(cluster["a"]).status != 200
        for node in cluster.values():
            until(lambda: unable(node) == {"b": "disk_hung", "c": "disk_hung"} and state_is(node, "b", "disk_hung"))
        assert "(the disk of b hangs, the disk of c hangs)" in await_problem(cluster["d"], "no_majority").text
        until(lambda: all(cluster[name].metrics()["unum_disk_failed"] and not is_ready(cluster[name]) for name in "bc"), within=40)
    cluster.settle()
    for name in "bc":
        assert add(cluster[name]).status == 200 and cluster[name].metrics()["unum_disk_failed"] == 0
        assert state_is(cluster[name], name, "voting") and "The disk has recovered" in cluster[name].log()


def test_a_disk_that_reports_an_error_shows_at_every_node(cluster):
    (cluster.directory / "c.data/value").unlink()
    succeeds(lambda: add(cluster["a"]))
    for node in cluster.values():
        until(lambda: unable(node) == {"c": "disk_failed"})
        assert "a, b can vote; the disk of c has failed" in unum("members", node=node)[1]


# The network.


@pytest.mark.slow
def test_a_firewall_between_the_voters_alone_shows_at_every_node_although_nobody_writes(network):
    nodes = network.cluster(5, "--voters", "h1,h2,h3", disks=True)

    def all_show(failing):
        metrics = [node.metrics() for node in nodes]
        return all((one["unum_consensus_failing"], one["unum_voters_active"] < 2) == (failing, failing) for one in metrics)

    until(lambda: all_show(False))
    for node in nodes[:3]:
        node.host.drop("ip saddr 10.0.0.1-10.0.0.3")
    until(lambda: all_show(True), within=10)
    for node in nodes:
        status, text = node.ask("/add/1?format=json", "POST")
        assert (status, json.loads(text)["reason"]) == (503, "no_majority") and "is cut off" in text
    for node in nodes[:3]:
        node.host.drop()
    until(lambda: all_show(False) and nodes[4].write(5))


def test_the_advice_after_an_unknown_outcome_is_a_condition_and_following_it_counts_once(cluster):
    before = read(cluster["a"])
    condition = f'If-Match: "{before.stamp}"'
    for name in "bc":
        cluster[name].process.send_signal(signal.SIGSTOP)
    answer = cluster["a"].ask("POST /add/1?timeout=100ms", JSON, condition)
    status, _, complaint = unum("add", 1, "--if", before.stamp, "--timeout", "100ms", node=cluster["a"])
    for name in "bc":
        cluster[name].process.send_signal(signal.SIGCONT)
    assert answer.problem == (504, "unknown") and "only if it has a condition" in answer.text
    # The second write may have waited behind the first, and then it was never sent.
    assert status != UNKNOWN or "only if it has a condition" in complaint
    assert not re.search(r"\bread\b", answer.text + complaint, re.I)
    until(lambda: add(cluster["a"], 1, condition).status in (200, 412))
    assert read(cluster.settle()["a"]).json["value"] == before.json["value"] + 1
