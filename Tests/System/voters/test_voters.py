"""Agreed writes on real processes: what clients are told, and what happens when voters fail, return or are replaced.

Nodes run on loopback, and a node that restarts has a new address, as a pod has. Faults of disks and operators are in
`test_voter_faults.py`, and partitions in `deploy/chaos --voters`.
"""

import collections
import signal
import socket
import struct
import time
from dataclasses import astuple
from unittest.mock import ANY

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.commands import ExitStatus, Outcome, outcome, run, unum
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash, crc32c

LARGEST = 2**63 - 1
# A ballot, round or generation far ahead of any real one, and still below the ceiling.
FAR = 10**9


@pytest.fixture(scope="module")
def shared(module_loopback):
    """A cluster that no test breaks. It holds whatever the test before wrote."""
    return module_loopback.voters().await_voters()


@pytest.fixture(params=["b", "d"], ids=["at a voter", "at a follower"])
def asked(request, shared):
    return shared[request.param]


@pytest.fixture
def cluster(loopback):
    return loopback.voters().await_voters()


# What clients are told.


def test_writes_that_arrive_in_one_turn_share_a_round_and_each_gets_its_own_result(shared, asked):
    connections = [asked.connect() for _ in range(50)]

    def last_round():
        return max(shared[name].metrics()["unum_consensus_round"] for name in "abc")

    def rounds_taken():
        assert all(connection.ask("GET /get").status == 200 for connection in connections)
        assert asked.write(0)
        before = last_round()
        asked.send_while_paused((connection, request("POST /add/1")) for connection in connections)
        assert sorted(int(connection.response().text) for connection in connections) == list(range(1, 51))
        return last_round() - before

    # On a busy machine, a takeover or a stall may add rounds.
    until(lambda: rounds_taken() == 1, description="fifty adds take one round")


def test_each_write_raises_the_generation_by_one_and_every_node_reads_it_at_once(shared, asked):
    generation = int(asked.linearizable_read().etag.split(".")[0])
    for step, (line, value) in enumerate(
        [("POST /set/5", 5), ("POST /add/2", 7), ("POST /add/-10", -3), ("POST /add/0", -3)], 1
    ):
        expected = (200, str(value), f"{generation + step}.{value}")
        responses = [asked.ask(line), asked.ask("GET /get"), *(node.ask("GET /get?linearizable") for node in shared)]
        assert [(response.status, response.text.strip(), response.etag) for response in responses] == [expected] * len(
            responses
        )


def test_a_condition_holds_once_and_a_star_always(asked):
    for line in "POST /set/7", "POST /add/1":
        condition = f'If-Match: "{asked.linearizable_read().etag}"'
        first, second = (asked.ask(line, condition, ACCEPT_JSON) for _ in range(2))
        assert (first.status, second.problem) == (200, Problem(412, "condition_failed"))
        assert (second.etag, second.json["value"], asked.linearizable_read().etag) == (
            first.etag,
            first.json["value"],
            first.etag,
        )
        assert asked.ask(line, "If-Match: *").status == 200


@pytest.mark.parametrize("value, amount", [(LARGEST, 1), (-2, -LARGEST)])
def test_a_sum_that_overflows_writes_nothing(asked, value, amount):
    before, response = asked.ask(f"POST /set/{value}").etag, asked.add(amount)
    assert (response.problem, response.etag, asked.linearizable_read().etag) == (
        Problem(409, "overflow"),
        before,
        before,
    )


def test_what_could_count_twice_or_go_around_the_voters_is_refused(asked):
    before = asked.linearizable_read().etag
    assert asked.ask("GET /add/1").status == 405
    assert asked.add(1, "Idempotency-Key: abc").problem == Problem(400, "idempotency_key")
    assert asked.ask("POST /notify/9/999999999", ACCEPT_JSON).problem == Problem(409, "not_agreed")
    assert asked.ask("GET /get?seen=999999999.9").etag == asked.linearizable_read().etag == before


@pytest.mark.parametrize(
    "line, field", [("POST /add/1", None), ("POST /set/1", 'If-Match: "1.42"'), ("GET /get?linearizable", None)]
)
def test_without_voters_these_requests_are_told_what_to_do(node, line, field):
    before, response = node.etag(), node.ask(line, field, ACCEPT_JSON)
    assert (response.problem, node.etag()) == (Problem(400, "no_voters"), before) and "--voters" in response.text


def test_a_write_can_wait_until_the_follower_has_it_too(shared):
    response = shared["a"].ask("POST /add/0?wait=all&timeout=10s", ACCEPT_JSON)
    assert (response.status, response.json["copies"], shared["d"].etag()) == (200, 4, response.etag)


def test_members_and_metrics_say_who_votes_and_who_proposes(shared):
    def agree():
        proposer, members = shared.proposer(), shared["a"].members()
        roles = {"a": "voter", "b": "voter", "c": "voter", "d": "follower", proposer: "proposer"}
        proposing = [node.name for node in shared if node.metrics()["unum_is_proposer"]]
        named = {node.proposer() for node in shared}
        return {member["name"]: member["role"] for member in members} == roles and proposing == [*named] == [proposer]

    # On a busy machine the proposer may change between two questions.
    until(agree)
    done = 'unum_consensus_operations_total{outcome="done"}'
    for node in shared:
        before, _, after = node.metrics(), node.add(0), node.metrics()
        assert (after[done] - before[done], after["unum_voters"], after["unum_voters_active"]) == (1, 3, 3)


def test_the_command_line_adds_compares_and_reads(asked):
    assert outcome(unum(f"set 5 {asked.url}")) == Outcome(0, "5", stderr=ANY)
    assert outcome(unum(f"add -2 {asked.url}")) == Outcome(0, "3", stderr=ANY)
    stamp = unum(f"get --linearizable --etag {asked.url}").stdout.strip()
    assert outcome(unum(f"set {LARGEST} --if {stamp} {asked.url}")) == Outcome(0, str(LARGEST), stderr=ANY)
    for refused in f"set 1 --if {stamp}", f"add -1 --if {stamp}", "add 1":
        status, output, complaint = astuple(outcome(unum(f"{refused} {asked.url}")))
        assert (status, output) == (ExitStatus.CONFLICT, "") and str(LARGEST) in complaint
    assert outcome(unum(f"get --linearizable {asked.url}")) == Outcome(0, str(LARGEST), stderr=ANY)


def test_a_conditional_write_that_was_applied_never_has_the_status_of_one_that_was_not(shared):
    node = shared["a"]
    stamp = node.ask("POST /set/1").etag
    status = unum(f"set 2 --if {stamp} --wait 9 --timeout 1s {node.url}").returncode
    assert (status, node.linearizable_read().json["value"]) == (ExitStatus.NOT_AS_ASKED, 2)


def test_a_local_cluster_with_voters_needs_no_set_up_and_leaves_nothing(network, tmp_path):
    (disks := tmp_path / "disks").mkdir()
    first = network.host("10.0.0.1/24").start("local", "--voters", 3, TMPDIR=disks)
    until(lambda: "Ctrl-C" in first.log())
    assert [first.host.run(f"{PROGRAM} add 1 {address}") for address in ("", "127.0.0.1:8084")] == ["43", "44"]
    assert list(disks.iterdir()) and first.stop() == 0 and not list(disks.iterdir())


# Mistakes in the set-up.


def test_a_second_node_with_a_voters_name_is_reported_and_gets_no_seat_while_the_first_runs(cluster):
    twin = cluster.start("twin", name="c")
    line = alarms.await_raised(cluster["a"], "duplicate_voter", seen_by=cluster["b"])
    assert twin.address in line and cluster["c"].address in line
    assert twin.add().status == 503
    assert [cluster[name].add().json["value"] for name in "abc"] == [43, 44, 45]
    assert cluster["a"].log().count("the same voter's name") == 1
    alarms.await_raised(twin, "no_seat", seen_by=cluster["a"])
    cluster.kill("c")
    alarms.await_ended(twin, "no_seat")
    alarms.await_ended(cluster["a"], "duplicate_voter", seen_by=cluster["b"])
    # The first node ran beside its namesake, so it does not count as replaced.
    members = cluster["a"].ask("GET /status", ACCEPT_JSON).json["members"]
    assert sorted(member["status"] for member in members if member["name"] == "c") == ["alive", "dead"]
    assert twin.add().json["value"] == 46


# Failures.


@pytest.mark.slow
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "stopped"])
def test_clients_of_the_other_voters_see_no_error_and_hardly_a_pause_when_the_proposer_fails(cluster, how):
    proposer, responses = cluster.proposer(), []
    others = [name for name in "abc" if name != proposer]

    def write(name):
        begun = time.monotonic()
        responses.append((cluster[name].add(), time.monotonic() - begun))

    with repeating(*(lambda name=name: write(name) for name in others), interval=0.005):
        until(lambda: len(responses) > 20)
        cluster[proposer].process.send_signal(how)
        until(lambda: all(cluster[name].inactive_voters() == {proposer: "away"} for name in others))
    assert collections.Counter(response.status for response, _ in responses).keys() == {200}
    assert sorted(response.json["value"] for response, _ in responses) == list(range(43, 43 + len(responses)))
    # Far more than it takes on a quiet machine, and less than the members need to notice a stopped process.
    assert max(seconds for _, seconds in responses) < 1
    cluster.await_voters([*others, "d"])
    if how == signal.SIGSTOP:
        # It still takes itself for the proposer.
        cluster[proposer].process.resume()
        assert until(lambda: (response := cluster[proposer].linearizable_read()).status == 200 and response).json[
            "value"
        ] == 42 + len(responses)


@pytest.mark.slow
def test_without_a_majority_writes_are_refused_promptly_and_reads_go_on(cluster):
    before = cluster["a"].add().etag
    until(lambda: cluster["d"].etag() == before)
    cluster.kill("bc")
    for node in cluster["a"], cluster["d"]:
        until(lambda: node.inactive_voters() == {"b": "away", "c": "away"} and node.reports_failing_writes())
        for line in "POST /add/1", "POST /set/1", "GET /get?linearizable", "GET /get?seen=999999.9":
            begun, response = time.monotonic(), node.ask(line, ACCEPT_JSON)
            assert time.monotonic() - begun < 1 and response.problem == Problem(503, "no_majority")
            assert "retry-after" in response.headers and "(b is away, c is away)" in response.text
        assert (
            unum(f"add 1 {node.url}").returncode
            == unum(f"get --linearizable {node.url}").returncode
            == ExitStatus.FAILURE
        )
        assert (node.etag(), node.ask("GET /readyz").status, node.metrics()["unum_voters_active"]) == (before, 200, 1)
    cluster.start("b")
    assert cluster.await_voters("abd")["d"].linearizable_read().etag == before


@pytest.mark.slow
def test_clients_of_a_follower_see_no_error_while_the_voters_are_restarted_in_turn(cluster):
    responses = []
    with repeating(*[lambda: responses.append(cluster["d"].add().status)] * 4):
        for name in "abc":
            cluster[name].stop()
            cluster.start(name)
            cluster.await_voters()
    assert (set(responses), cluster["d"].linearizable_read().json["value"]) == ({200}, 42 + len(responses))


def test_a_copy_of_one_voters_directory_cannot_start_as_another(cluster):
    cluster.kill("bc")
    status, _, complaint = astuple(outcome(unum(f"--name c --voters a,b,c {ANY_PORTS}", **cluster["b"].variables)))
    assert status == ExitStatus.WRONG_DISK and "holds the votes of b, and this node is c" in complaint


def test_after_a_lost_majority_of_disks_nothing_is_written_and_the_old_disk_refuses_another_list(cluster):
    stamp = cluster["a"].add().etag
    cluster.kill("bc", wipe=True)
    for name in "bc":
        cluster.start(name)
    cluster["a"].await_problem("disks_lost")
    until(lambda: cluster["d"].inactive_voters() == {"b": "no_seat", "c": "no_seat"})
    assert [cluster[name].add().status for name in "bc"] == [503, 503]
    assert unum(f"get --etag {cluster['a'].url}").stdout.strip() == stamp

    cluster.kill()
    status, _, complaint = astuple(
        outcome(unum(f"--voters b,c,d --initial {stamp} {ANY_PORTS}", **cluster["a"].variables))
    )
    assert status == ExitStatus.WRONG_DISK and "Runbooks.md" in complaint


# Nodes that are not members.


def test_with_keys_a_node_without_the_key_cannot_take_the_seat_of_a_voter_that_is_away(loopback):
    cluster = loopback.voters(keys=run([PROGRAM, "keygen"])).await_voters()
    cluster.kill("c")
    outsiders = [
        cluster.start(place, name="c", keys=keys)
        for place, keys in (("plain", None), ("other", run([PROGRAM, "keygen"])))
    ]
    refused = lambda: [
        count
        for name, count in cluster["a"].metrics().items()
        if name.startswith("unum_messages_dropped_total") and count
    ]
    until(lambda: len(refused()) >= 2 and cluster["a"].inactive_voters() == {"c": "away"})
    assert [node.add().status for node in outsiders] == [503, 503]
    assert cluster.await_voters("abd")["d"].add().etag == "1.43"
    # The old disk still has the seat: it makes a majority with one other voter.
    cluster.kill("b")
    cluster.start("c")
    assert cluster.await_voters("acd")["c"].add().etag == "2.44"


def forged(cluster, address, incarnation, body):
    """A datagram of the kind `consensus`, as `Wire.swift` describes it. Only a member could know the cookie."""
    host, port = address.split(":")
    name = cluster["a"].variables["CLUSTER_NAME"]
    head = struct.pack(">BBQBBBQQq40x", 2, 0, cluster_hash(f"{name}\n0.42\na\nb\nc"), 2, 13, 1, incarnation, FAR, 666)
    data = head + struct.pack(">B4sHH", 4, socket.inet_aton(host), int(port), len(body)) + body + b"\0"
    return data + struct.pack(">I", crc32c(data))


def test_datagrams_from_a_non_member_change_nothing_even_in_a_voters_name(shared):
    before = shared["a"].add(0).etag
    ballot = struct.pack(">QB7x", FAR, 2)
    state = struct.pack(">BQQq", 3, FAR, FAR, 666) + b"".join(struct.pack(">QQ24x", holder, 1) for holder in (1, 2, 3))
    # Prepare, accept, vote and commit.
    bodies = [b"\1" + ballot, b"\2" + ballot + state, b"\3" + struct.pack(">Q", 3) + 2 * ballot + state, b"\4" + state]
    (voter,) = (member for member in shared["c"].members() if member["name"] == "c")
    for node in map(shared.nodes.get, "abd"):
        host, port = node.address.split(":")
        with socket.socket(type=socket.SOCK_DGRAM) as outsider:
            outsider.connect((host, int(port)))
            count = lambda reason: node.metrics()[f'unum_messages_dropped_total{{reason="{reason}"}}']
            malformed = count("malformed")
            for address in voter["address"], f"127.0.0.1:{outsider.getsockname()[1]}":
                for body in bodies:
                    outsider.send(forged(shared, address, int(voter["incarnation"]), body))
            # Only this one has a flaw. Once it is counted, the node has read the others, and understood them.
            outsider.send(forged(shared, voter["address"], 1, bodies[0][:-1]))
            assert until(lambda: count("malformed") - malformed) == 1
        assert node.linearizable_read().etag == node.etag() == before and node.metrics()["unum_consensus_ballot"] < FAR
    assert shared["d"].add(0).status == 200
