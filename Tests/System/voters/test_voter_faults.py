"""Voters on real processes, when disks and operators go wrong: no number is issued twice, writes come back, and every node says why not."""

import re
import secrets
import shutil
from dataclasses import astuple
from unittest.mock import ANY

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, Outcome, outcome, unum
from unum_harness.tools.strace import FOREVER, slow_syncs, syncs_take
from unum_harness.waiting import repeating, until


@pytest.fixture
def cluster(loopback):
    return loopback.voters().await_voters()


def succeeds(ask, timeout=20):
    """The first response with status 200."""
    return until(lambda: (response := ask()).status == 200 and response, timeout=timeout)


def state_is(node, voter, state):
    return node.metrics()[f'unum_voter_state{{voter="{voter}",state="{state}"}}'] == 1


# Disks that lose something.


def test_with_a_restored_disk_the_voters_refuse_to_write_until_one_with_the_newest_value_is_back(cluster, tmp_path):
    disk, copy = cluster["b"].variables["DATA_DIR"], tmp_path / "copy"
    cluster.kill("c")
    shutil.copytree(disk, copy)
    newest = [succeeds(cluster["a"].add) for _ in range(5)][-1]
    until(lambda: cluster["d"].etag() == newest.etag)
    cluster.kill("ab")
    shutil.copytree(copy, disk, dirs_exist_ok=True)
    for name in "bc":
        cluster.start(name)
    for name in "bcd":
        assert "older value" in cluster[name].await_problem("below_known").text
        assert cluster[name].add().status == 503 and cluster[name].etag() == newest.etag
    until(lambda: "hold an older value than nodes have shown" in cluster["b"].log())
    cluster.start("a")
    assert succeeds(cluster["d"].add).json["value"] > newest.json["value"]


@pytest.mark.parametrize("block", [16384, 65536])
def test_a_voter_that_loses_any_one_block_of_its_file_issues_no_number_twice(start, tmp_path, block):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    issued = [voter.add().json["value"] for _ in range(5)][-1]
    voter.kill()
    content, copies = (voter.directory / "data/value").read_bytes(), []
    for offset in range(0, len(content), block):
        (directory := tmp_path / f"without{offset}").mkdir()
        (directory / "value").write_bytes((content[:offset] + bytes(block) + content[offset + block :])[: len(content)])
        copies.append(start("--voters", "a", "--data", directory, name="a"))
    assert {node.ask("POST /add/1?timeout=15s").text for node in copies} == {str(issued + 1)}


# Empty disks.


@pytest.mark.parametrize("is_configured", [True, False])
def test_clones_of_a_directory_that_never_voted_count_as_empty_disks(loopback, tmp_path, is_configured):
    unique = secrets.token_hex(8)
    cluster = loopback.voters(names="", CLUSTER_NAME=unique)
    options = ["--voters", "a,b,c", "--cluster", unique] if is_configured else []
    image = loopback.start(*options, name="builder", disk=True)
    until(lambda: "Data: " in image.log())
    image.kill()

    def start_clone(name):
        shutil.copytree(image.directory / "data", tmp_path / f"{name}.data")
        return cluster.start(name)

    for name in "abc":
        start_clone(name)
    cluster.await_voters().kill("b", wipe=True)
    start_clone("b")
    cluster.await_voters().kill("c")
    issued = succeeds(cluster["a"].add).json["value"]
    # Only a and the first clone know that number. The next clone must not vote in that one's place.
    cluster.kill("a")
    cluster.kill("b", wipe=True)
    cluster.start("c")
    start_clone("b")
    until(lambda: cluster["c"].inactive_voters() == {"a": "away", "b": "no_seat"})
    assert cluster["c"].add().status != 200
    cluster.start("a")
    assert succeeds(cluster["c"].add).json["value"] > issued


def test_a_start_on_an_empty_directory_while_a_voter_is_away_gets_no_seat_and_takes_none(cluster):
    cluster.kill("a")
    before = succeeds(cluster["b"].add)
    proposer = until(lambda: cluster["b"].proposer())
    name = "bc".replace(proposer, "")
    cluster.kill(name)
    empty = cluster.start("empty", name=name)
    # The other nodes may not have noticed yet that this is another process.
    assert unum(f"health --voter {name} {cluster['d'].url}").returncode == 1
    until(
        lambda: all(
            node.inactive_voters() == {"a": "away", name: "no_seat"}
            for node in (empty, cluster[proposer], cluster["d"])
        )
    )
    assert outcome(unum(f"health --voter {name} {cluster['d'].url}")) == Outcome(
        1, f"not voting: {name} has no seat", stderr=ANY
    )

    # It has been asking for the seat for seconds by the time that it says so. It serves the value all the same.
    alarms.await_raised(empty, "no_quorum")
    ready, value = empty.ask("GET /readyz"), empty.ask("GET /get")
    assert (ready.status, value.etag, value.headers["unum-state"]) == (
        503,
        before.etag,
        "ready",
    ) and "its seat" in ready.text
    assert empty.ask("POST /ofrep/v1/evaluate/flags/value").json["value"] == before.json["value"]
    assert outcome(unum(f"get --etag {empty.url}")) == Outcome(0, before.etag, stderr=ANY)

    empty.kill()
    cluster.start(name)
    assert succeeds(cluster[name].add).json["value"] > before.json["value"]


@pytest.mark.slow
@pytest.mark.parametrize("check", ["readyz", "health"])
def test_voters_with_slow_disks_are_replaced_each_as_soon_as_the_last_one_passes_its_check(cluster, check):
    before = cluster["a"].add().json["value"]
    for name in "cba":
        cluster.kill(name, wipe=True)
        # With -D the node stays our child, and strace ends with it.
        node = cluster.start(name, wrapper=[*slow_syncs(0.1), "-D"])
        until(
            lambda: (
                node.is_ready()
                if check == "readyz"
                else unum(f"health --voter {name} {cluster['d'].url}").returncode == 0
            )
        )
    assert succeeds(cluster["a"].linearizable_read).json["value"] == before
    # The newest disk counts as a vote.
    cluster.await_voters().kill("c")
    assert cluster["a"].ask("POST /add/1?timeout=15s").etag == "2.44"


def test_the_check_of_a_seat_asks_the_voter_itself_and_says_why_it_fails(cluster, node):
    for asked in "bd":
        assert outcome(unum(f"health --voter b {cluster[asked].url}")) == Outcome(
            0, "voting: b holds its seat", stderr=ANY
        )
    assert unum(f"health --voter b --http 127.0.0.1:{cluster['a'].port}").returncode == 0
    assert outcome(unum(f"health --voter d {cluster['d'].url}")) == Outcome(
        1, "not voting: d is not among the voters, which are a, b, c", stderr=ANY
    )
    assert outcome(unum(f"health --voter b {node.url}")) == Outcome(
        1, "not voting: the cluster has no voters (VOTERS)", stderr=ANY
    )
    cluster.kill("bc")
    until(
        lambda: (
            outcome(unum(f"health --voter b {cluster['d'].url}"))
            == Outcome(1, "not voting: b is down or unreachable", stderr=ANY)
        )
    )
    # Its own disk says that it has the seat, but no majority can confirm that.
    status, line, _ = astuple(outcome(unum(f"health --voter a {cluster['d'].url}")))
    assert status == 1 and "no quorum" in line


# Slow disks.


@pytest.mark.slow
def test_with_syncs_of_most_of_a_second_clients_at_all_voters_keep_writing(cluster):
    responses = {name: [] for name in "abc"}
    clients = [lambda name=name: responses[name].append(cluster[name].add().status) for name in responses]
    with syncs_take(0.7, [cluster[name] for name in "abc"]), repeating(*clients, interval=0.01):
        until(lambda: all(statuses.count(200) >= 3 for statuses in responses.values()), timeout=60)


@pytest.mark.slow
def test_with_syncs_longer_than_any_default_a_client_that_waits_long_enough_writes(cluster):
    # The command line gives a node five seconds by itself.
    with syncs_take(6, [cluster[name] for name in "abc"]):
        assert outcome(unum(f"add 1 --timeout 80s --etag {cluster['d'].url}")) == Outcome(0, "1.43", stderr=ANY)


@pytest.mark.slow
def test_disks_that_pause_for_half_a_minute_show_everywhere_and_then_work_again(cluster):
    hung = [cluster["b"], cluster["c"]]
    with syncs_take(FOREVER, hung):
        assert cluster["a"].add().status != 200
        for node in cluster:
            until(
                lambda: (
                    node.inactive_voters() == {"b": "disk_hung", "c": "disk_hung"} and state_is(node, "b", "disk_hung")
                )
            )
        assert "(the disk of b hangs, the disk of c hangs)" in cluster["d"].await_problem("no_majority").text
        for node in hung:
            alarms.await_raised(node, "disk_failed", seen_by=cluster["d"], timeout=40)
            assert not node.is_ready()
        assert "the disk of b hangs" in alarms.await_raised(cluster["a"], "no_quorum", seen_by=cluster["d"])
    cluster.await_voters()
    for name in "bc":
        assert cluster[name].add().status == 200 and state_is(cluster[name], name, "voting")
        alarms.await_ended(cluster[name], "disk_failed")
    alarms.await_ended(cluster["a"], "no_quorum")
    alarms.await_healthy(cluster["d"])


def test_a_disk_that_reports_an_error_shows_at_every_node(cluster):
    (cluster["c"].variables["DATA_DIR"] / "value").unlink()
    succeeds(cluster["a"].add)
    for node in cluster:
        until(lambda: node.inactive_voters() == {"c": "disk_failed"})
        assert "a, b can vote; the disk of c has failed" in unum(f"members {node.url}").stdout
    assert "removed or renamed" in alarms.await_raised(cluster["c"], "disk_failed", seen_by=cluster["d"])


# The network.


@pytest.mark.slow
def test_a_firewall_between_the_voters_alone_shows_at_every_node_although_nobody_writes(network):
    nodes = network.cluster(5, "--voters", "h1,h2,h3", disks=True)

    def all_show(failing):
        return all(
            node.reports_failing_writes() == (node.metrics()["unum_voters_active"] < 2) == failing for node in nodes
        )

    until(lambda: all_show(False))
    network.partition(*([voter] for voter in nodes[:3]))
    until(lambda: all_show(True), timeout=10)
    for node in nodes:
        response = node.add()
        assert response.problem == Problem(503, "no_majority") and "is cut off" in response.text
    until(lambda: all("no_quorum" in alarms.raised(node) for node in nodes))
    network.heal()
    until(lambda: all_show(False) and nodes[4].write(5))


def test_the_advice_after_an_unknown_outcome_is_a_condition_and_following_it_counts_once(cluster):
    before = cluster["a"].linearizable_read()
    condition = f'If-Match: "{before.etag}"'
    for name in "bc":
        cluster[name].process.pause()
    response = cluster["a"].ask("POST /add/1?timeout=100ms", ACCEPT_JSON, condition)
    status, _, complaint = astuple(outcome(unum(f"add 1 --if {before.etag} --timeout 100ms {cluster['a'].url}")))
    for name in "bc":
        cluster[name].process.resume()
    assert response.problem == Problem(504, "unknown") and "only if it has a condition" in response.text
    # The second write may have waited behind the first, and then it was never sent.
    assert status != ExitStatus.UNKNOWN_OUTCOME or "only if it has a condition" in complaint
    assert not re.search(r"\bread\b", response.text + complaint, re.I)
    until(lambda: cluster["a"].add(1, condition).status in (200, 412))
    assert cluster.await_voters()["a"].linearizable_read().json["value"] == before.json["value"] + 1


def test_a_voter_on_a_copy_of_anothers_disk_is_told_to_empty_it(cluster, tmp_path):
    # A node refuses to start on a disk that holds another's seat, so copy one that is still waiting for it.
    twin = cluster.start("twin", name="c")
    issued = succeeds(cluster["a"].add).etag
    until(lambda: twin.etag() == issued and "Alarm no_seat" in twin.log())
    shutil.copytree(tmp_path / "twin.data", tmp_path / "copy", ignore=shutil.ignore_patterns("*.new"))
    cluster.kill("c")
    succeeds(twin.add)
    cluster.kill("b", wipe=True)
    shutil.copytree(tmp_path / "copy", tmp_path / "b.data")
    copy = cluster.start("b")
    until(lambda: "Restart the voter that has the copy on an empty directory" in copy.log())
