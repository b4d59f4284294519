"""Voters with faulty disks, faulty networks and operators' mistakes.

No number is issued twice, every node reports why writes fail, and writes resume when the fault ends.

`add` increments the value, and thereby *issues* a number. An ETag such as "1.43" is "generation.value", and a new
cluster holds 0.42. A *seat* is the right to vote, which belongs to one disk. A *follower* is a member that does not
vote.
"""

import functools
import re
import secrets
import shutil

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, unum
from unum_harness.node import copy_data_directory
from unum_harness.tools.strace import FOREVER, slow_syncs, syncs_take
from unum_harness.waiting import repeating, until

VOTERS = ["a", "b", "c"]
QUORUM = 2


@pytest.fixture
def cluster(loopback):
    """The voters a, b and c, and the follower d."""
    return loopback.voters().await_voters()


def retry_until_ok(send_request):
    """Repeats a request until its status is 200, and returns the stamp of that response."""

    def attempt():
        response = send_request()
        return response.stamp if response.status == 200 else None

    return until(attempt)


def data_directory(node):
    return node.variables["DATA_DIR"]


def voter_state_gauge(node, voter, state):
    return node.metrics()[f'unum_voter_state{{voter="{voter}",state="{state}"}}']


def status_at(node):
    return unum(f"status {node.url}")


# Disks that lose data


def test_after_a_disk_is_restored_writes_are_refused_until_a_voter_with_the_newest_value_returns(cluster, tmp_path):
    # Back up b's disk, and then write while c is down.
    backup = tmp_path / "backup"
    cluster["c"].kill()
    copy_data_directory(data_directory(cluster["b"]), backup)
    for _ in range(5):
        newest = retry_until_ok(cluster["a"].add)
    until(lambda: cluster["d"].stamp() == newest)

    # With the backup restored, b and c form a quorum that lacks those writes.
    cluster.kill(["a", "b"])
    shutil.copytree(backup, data_directory(cluster["b"]), dirs_exist_ok=True)
    cluster.start("b")
    cluster.start("c")

    for node in cluster["b"], cluster["c"], cluster["d"]:
        # This reason means that the quorum's value is older than one that a node, here d, has already seen.
        refusal = node.await_problem("below_known")
        assert "older value" in refusal.text
        assert node.add().status == 503
        assert node.stamp() == newest
    until(lambda: "have an older value than was already served" in cluster["b"].log())

    cluster.start("a")
    next_issued = retry_until_ok(cluster["d"].add)
    assert next_issued.value > newest.value


def with_zeroed_block(content, offset, block_size):
    end = min(offset + block_size, len(content))
    zeros = bytes(end - offset)
    return content[:offset] + zeros + content[end:]


@pytest.mark.parametrize("block_size", [16384, 65536])
def test_a_voter_that_loses_any_one_block_of_its_file_issues_no_number_twice(start, tmp_path, block_size):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    for _ in range(5):
        last_issued = voter.add().json["value"]
    voter.kill()
    content = (voter.directory / "data/value").read_bytes()

    damaged_voters = []
    for offset in range(0, len(content), block_size):
        directory = tmp_path / f"damaged-at-{offset}"
        directory.mkdir()
        (directory / "value").write_bytes(with_zeroed_block(content, offset, block_size))
        damaged_voters.append(start("--voters", "a", "--data", directory, name="a"))

    next_numbers = {node.ask("POST /add/1?timeout=15s").text for node in damaged_voters}
    assert next_numbers == {str(last_issued + 1)}


# Empty and copied disks


@pytest.mark.parametrize("is_template_configured", [True, False])
def test_clones_of_a_directory_that_never_voted_count_as_empty_disks(loopback, tmp_path, is_template_configured):
    cluster_name = secrets.token_hex(8)
    # Start no node yet. Each will use the data directory <name>.data.
    cluster = loopback.voters(names=[], CLUSTER_NAME=cluster_name)
    options = ["--voters", "a,b,c", "--cluster", cluster_name] if is_template_configured else []
    template = loopback.start(*options, name="template", disk=True)
    until(lambda: "Data: " in template.log())
    template.kill()

    def start_clone(name):
        shutil.copytree(template.directory / "data", tmp_path / f"{name}.data")
        cluster.start(name)

    # Clones can form a cluster, and a clone can replace a voter.
    for name in VOTERS:
        start_clone(name)
    cluster.await_voters()
    cluster.kill(["b"], wipe=True)
    start_clone("b")
    cluster.await_voters()

    # Issue a number that only the voters a and b know.
    cluster["c"].kill()
    issued = retry_until_ok(cluster["a"].add)

    # Another clone must not inherit b's seat, because together with c it would issue that number again.
    cluster["a"].kill()
    cluster.kill(["b"], wipe=True)
    cluster.start("c")
    start_clone("b")
    until(lambda: cluster["c"].inactive_voters() == {"a": "away", "b": "no_seat"})
    assert cluster["c"].add().status != 200

    cluster.start("a")
    next_issued = retry_until_ok(cluster["c"].add)
    assert next_issued.value > issued.value


def assert_serves_reads_without_a_seat(node, stamp):
    readiness = node.ask("GET /readyz")
    assert readiness.status == 503
    assert "its seat" in readiness.text

    read = node.ask("GET /get")
    assert read.stamp == stamp
    assert read.headers["unum-state"] == "ready"
    assert node.ask("POST /ofrep/v1/evaluate/flags/value").json["value"] == stamp.value

    result = unum(f"get --etag {node.url}")
    assert result.returncode == ExitStatus.SUCCESS
    assert result.stdout == f"{stamp}\n"


def test_a_voter_on_an_empty_directory_cannot_take_over_its_seat_while_another_voter_is_down(cluster):
    follower = cluster["d"]
    cluster["a"].kill()
    issued = retry_until_ok(cluster["b"].add)
    proposer = until(cluster["b"].proposer)
    # Replace the running voter that is not the proposer.
    replaced = "c" if proposer == "b" else "b"

    cluster[replaced].kill()
    # The new node has the same voter name, but its own, empty directory.
    replacement = cluster.start("replacement", name=replaced)

    running_nodes = [replacement, cluster[proposer], follower]
    expected_states = {"a": "away", replaced: "no_seat"}
    until(lambda: all(node.inactive_voters() == expected_states for node in running_nodes))

    # When this alarm is raised, the replacement has been claiming the seat for seconds.
    alarms.await_raised(replacement, "no_quorum")
    assert_serves_reads_without_a_seat(replacement, issued)

    # The original disk still holds the seat.
    replacement.kill()
    original = cluster.start(replaced)
    next_issued = retry_until_ok(original.add)
    assert next_issued.value > issued.value


@pytest.mark.slow
@pytest.mark.parametrize("check", ["readyz", "status"])
def test_a_rolling_replacement_of_slow_disks_may_proceed_as_soon_as_a_check_passes(cluster, check):
    issued = cluster["a"].add().stamp

    def passes_check(node):
        if check == "readyz":
            return node.is_ready()
        return status_at(node).returncode == ExitStatus.SUCCESS

    for name in reversed(VOTERS):
        cluster.kill([name], wipe=True)
        # With -D the node stays our child, and strace exits with it.
        replacement = cluster.start(name, wrapper=[*slow_syncs(seconds=0.1), "-D"])
        until(lambda: passes_check(replacement))

    current = retry_until_ok(cluster["a"].linearizable_read)
    assert current.value == issued.value

    # Without c, a write needs the vote of the voter that was replaced last.
    cluster.await_voters()
    cluster["c"].kill()
    response = cluster["a"].ask("POST /add/1?timeout=15s")
    assert response.etag == "2.44"  # The second addition.


def test_a_voter_on_a_copy_of_another_voters_disk_is_told_to_empty_it(cluster, tmp_path):
    # A node refuses to start on a disk that holds another voter's seat. So copy a disk that still waits for c's seat.
    second_c = cluster.start("second_c", name="c")
    issued = retry_until_ok(cluster["a"].add)
    until(lambda: second_c.stamp() == issued and "Alarm no_seat" in second_c.log())
    copy = tmp_path / "copy"
    copy_data_directory(data_directory(second_c), copy)

    # Let that disk take the seat.
    cluster["c"].kill()
    retry_until_ok(second_c.add)

    cluster.kill(["b"], wipe=True)
    shutil.copytree(copy, data_directory(cluster["b"]))
    cluster.start("b")

    until(lambda: "Restart the voter that has the copy on an empty directory" in cluster["b"].log())


# The status at a replacement, which tells an operator when to go on to the next voter


def assert_status_fails_until(node, explanation):
    """Runs the status again and again until it has this explanation. It must fail each time."""

    def explains():
        result = status_at(node)
        assert result.returncode == ExitStatus.FAILURE, result.stdout
        return explanation in result.stdout

    until(explains, description=f"the status says: {explanation}")


def kill(node):
    node.kill()


def pause(node):
    node.process.pause()


# A killed process closes its connections, so the others notice at once. A paused one is silent, like a lost machine.
with_each_kind_of_failure = pytest.mark.parametrize("fail", [kill, pause])


@with_each_kind_of_failure
def test_the_status_succeeds_at_a_replacement_that_can_vote(cluster, fail):
    fail(cluster["c"])
    replacement = cluster.start("replacement", name="c")

    until(lambda: status_at(replacement).returncode == ExitStatus.SUCCESS)

    # Without b, a write needs the replacement's vote.
    cluster["b"].kill()
    assert cluster["a"].ask("POST /add/1?timeout=15s").etag == "1.43"


@with_each_kind_of_failure
def test_the_status_fails_at_a_replacement_with_a_wrong_name(cluster, fail):
    fail(cluster["c"])

    replacement = cluster.start("typo")

    assert_status_fails_until(replacement, "c is away")
    # Only the status shows the mistake, because the node is a good follower.
    until(replacement.is_ready)
    assert_status_fails_until(replacement, "c is away")


@with_each_kind_of_failure
def test_the_status_fails_at_a_node_with_a_wrong_name_as_soon_as_the_old_voter_has_failed(cluster, fail):
    # This node joins first, so that the old voter's reply to the first status is only a moment old at the second.
    replacement = cluster.start("typo")
    until(lambda: status_at(replacement).returncode == ExitStatus.SUCCESS)

    fail(cluster["c"])

    assert_status_fails_until(replacement, "c is away")


@with_each_kind_of_failure
def test_the_status_fails_at_a_replacement_whose_disk_cannot_store_its_seat(cluster, fail):
    # This node joins first, but gets no seat while the old voter runs.
    replacement = cluster.start("replacement", name="c")
    assert_status_fails_until(replacement, "have not given it its seat")

    with syncs_take(FOREVER, [replacement]):
        fail(cluster["c"])

        assert_status_fails_until(replacement, "the disk of c hangs")


@with_each_kind_of_failure
def test_the_status_fails_at_a_replacement_that_no_quorum_can_admit(cluster, fail):
    for name in "a", "c":
        fail(cluster[name])

    replacement = cluster.start("replacement", name="c")

    assert_status_fails_until(replacement, "a is away, c has no seat")


# Slow and failed disks


@pytest.mark.slow
def test_with_slow_syncs_the_clients_of_every_voter_make_progress(cluster):
    voters = [cluster[name] for name in VOTERS]
    successful_writes = dict.fromkeys(VOTERS, 0)

    def write(voter):
        response = voter.add()
        if response.status == 200:
            successful_writes[voter.name] += 1

    clients = [functools.partial(write, voter) for voter in voters]
    with syncs_take(seconds=0.7, nodes=voters), repeating(*clients, interval=0.01):
        until(lambda: min(successful_writes.values()) >= 3, timeout=60)


@pytest.mark.slow
def test_a_long_timeout_lets_a_write_succeed_despite_syncs_that_exceed_the_default_timeouts(cluster):
    *voters, follower = cluster

    # By default, a command waits five seconds for a node.
    with syncs_take(seconds=6, nodes=voters):
        result = unum(f"add 1 --timeout 80s --etag {follower.url}")

    assert result.returncode == ExitStatus.SUCCESS
    assert result.stdout == "1.43\n"


@pytest.mark.slow
def test_hung_disks_are_reported_by_every_node_and_their_voters_recover(cluster):
    healthy_voter, *hung_voters, follower = cluster

    with syncs_take(FOREVER, hung_voters):
        assert healthy_voter.add().status != 200
        for node in cluster:
            until(lambda: node.inactive_voters() == {"b": "disk_hung", "c": "disk_hung"})
            until(lambda: voter_state_gauge(node, "b", "disk_hung") == 1)
        refusal = follower.await_problem("no_quorum")
        assert "(the disk of b hangs, the disk of c hangs)" in refusal.text

        # A disk that hangs for half a minute counts as failed.
        for voter in hung_voters:
            alarms.await_raised(voter, "disk_failed", seen_by=follower, timeout=40)
            assert not voter.is_ready()
        detail = alarms.await_raised(healthy_voter, "no_quorum", seen_by=follower)
        assert "the disk of b hangs" in detail

    cluster.await_voters()
    for voter in hung_voters:
        assert voter.add().status == 200
        assert voter_state_gauge(voter, voter.name, "voting") == 1
        alarms.await_ended(voter, "disk_failed")
    alarms.await_ended(healthy_voter, "no_quorum")
    alarms.await_healthy(follower)


def test_a_failed_disk_is_reported_by_every_node(cluster):
    value_file = data_directory(cluster["c"]) / "value"

    value_file.unlink()
    retry_until_ok(cluster["a"].add)

    for node in cluster:
        until(lambda: node.inactive_voters() == {"c": "disk_failed"})
        assert "a, b can vote; the disk of c has failed" in unum(f"members {node.url}").stdout
    detail = alarms.await_raised(cluster["c"], "disk_failed", seen_by=cluster["d"])
    assert "removed or renamed" in detail


# Unreachable voters


def reports_quorum(node):
    return node.metrics()["unum_voters_active"] >= QUORUM and not node.reports_failing_writes()


def reports_no_quorum(node):
    return node.metrics()["unum_voters_active"] < QUORUM and node.reports_failing_writes()


@pytest.mark.slow
def test_a_partition_between_only_the_voters_is_reported_by_every_node_before_any_write(network):
    nodes = network.cluster(5, "--voters", "h1,h2,h3", disks=True)
    h1, h2, h3, _, follower = nodes
    until(lambda: all(reports_quorum(node) for node in nodes))

    network.partition([h1], [h2], [h3])

    until(lambda: all(reports_no_quorum(node) for node in nodes), timeout=10)
    for node in nodes:
        response = node.add()
        assert response.problem == Problem(503, "no_quorum")
        assert "is cut off" in response.text
    until(lambda: all("no_quorum" in alarms.raised(node) for node in nodes))

    network.heal()
    until(lambda: all(reports_quorum(node) for node in nodes))
    until(lambda: follower.write(5))


def test_after_an_unknown_outcome_the_advised_conditional_retry_is_applied_once(cluster):
    voter, *other_voters, _follower = cluster
    before = voter.linearizable_read().stamp
    condition = f'If-Match: "{before}"'

    for other in other_voters:
        other.process.pause()
    response = voter.ask("POST /add/1?timeout=100ms", ACCEPT_JSON, condition)
    result = unum(f"add 1 --if {before} --timeout 100ms {voter.url}")
    for other in other_voters:
        other.process.resume()

    advice = "only if it has a condition"
    assert response.problem == Problem(504, "unknown")
    assert advice in response.text
    # The command's write may have been queued behind the first and never sent. Then its outcome is known.
    if result.returncode == ExitStatus.UNKNOWN_OUTCOME:
        assert advice in result.stderr
    # Advice to read the value would be wrong, because the write may still take effect after that read.
    assert not re.search(r"\bread\b", response.text + result.stderr, re.IGNORECASE)

    # The retry gets 412 if an earlier attempt was applied after all.
    until(lambda: voter.add(1, condition).status in (200, 412))
    cluster.await_voters()
    assert voter.linearizable_read().json["value"] == before.value + 1
