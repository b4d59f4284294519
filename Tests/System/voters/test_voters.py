"""Clusters with voters: what clients are told, and what happens when voters fail, return or are replaced.

Nodes run on loopback, and a restarted node gets a new address, as a Kubernetes pod does. `test_voter_faults.py` covers
faulty disks and operators' mistakes, and `deploy/chaos --voters` covers partitions.

A *seat* is the right to vote, which belongs to one disk. A *follower* is a member that does not vote. The *proposer* is
the voter that leads the rounds of consensus. An ETag such as "1.43" is "generation.value", and a new cluster holds
0.42. `add()` adds 1.
"""

import functools
import signal
import socket
import struct
import time

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.commands import ExitStatus, run, unum
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM
from unum_harness.stamp import Stamp
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash, crc32c

VOTERS = ["a", "b", "c"]
INITIAL_VALUE = 42
INT64_MAX = 2**63 - 1


@pytest.fixture
def cluster(loopback):
    """The voters a, b and c, and the follower d."""
    return loopback.voters().await_voters()


@pytest.fixture(scope="module")
def shared_cluster(module_loopback):
    """Like `cluster`, for tests that break nothing. It holds whatever the previous test wrote."""
    return module_loopback.voters().await_voters()


@pytest.fixture(params=["b", "d"], ids=["at a voter", "at a follower"])
def member(request, shared_cluster):
    """The node of the shared cluster that gets the test's requests."""
    return shared_cluster[request.param]


def command(node, arguments):
    """Runs a command that must succeed, and returns its output."""
    result = unum(f"{arguments} {node.url}")
    assert result.returncode == ExitStatus.SUCCESS, result.stderr
    return result.stdout.strip()


def dropped_messages(node, reason):
    return node.metrics()[f'unum_messages_dropped_total{{reason="{reason}"}}']


# What clients are told


def test_simultaneous_writes_share_one_round_and_each_gets_its_own_result(shared_cluster, member):
    connections = [member.connect() for _ in range(50)]

    def latest_round():
        return max(shared_cluster[name].metrics()["unum_consensus_round"] for name in VOTERS)

    def count_rounds_of_simultaneous_adds():
        # Make sure that the node has accepted every connection.
        for connection in connections:
            assert connection.ask("GET /get").status == 200
        assert member.write(0)
        round_before = latest_round()

        member.send_while_paused((connection, request("POST /add/1")) for connection in connections)

        sums = [int(connection.response().text) for connection in connections]
        assert sorted(sums) == list(range(1, len(connections) + 1))
        return latest_round() - round_before

    # Retry, because on a busy machine a new proposer or a stall may add rounds.
    until(lambda: count_rounds_of_simultaneous_adds() == 1, description="fifty adds take one round")


def test_each_write_increments_the_generation_and_is_readable_on_every_node_at_once(shared_cluster, member):
    generation = member.linearizable_read().stamp.generation
    expected_stamps = {
        "POST /set/5": Stamp(generation + 1, value=5),
        "POST /add/2": Stamp(generation + 2, value=7),
        "POST /add/-10": Stamp(generation + 3, value=-3),
        "POST /add/0": Stamp(generation + 4, value=-3),
    }

    for line, expected in expected_stamps.items():
        write = member.ask(line)
        local_read = member.ask("GET /get")
        linearizable_reads = [node.ask("GET /get?linearizable") for node in shared_cluster]

        for response in [write, local_read, *linearizable_reads]:
            assert response.successful_text == str(expected.value)
            assert response.stamp == expected


@pytest.mark.parametrize("line", ["POST /set/7", "POST /add/1"])
def test_a_condition_matches_once_and_a_wildcard_always(member, line):
    before = member.write(0)
    condition = f'If-Match: "{before}"'

    first = member.ask(line, condition, ACCEPT_JSON)
    second = member.ask(line, condition, ACCEPT_JSON)

    assert first.status == 200
    assert second.problem == Problem(412, "condition_failed")
    assert second.etag == first.etag
    assert second.json["value"] == first.json["value"]
    assert member.linearizable_read().etag == first.etag

    with_wildcard = member.ask(line, "If-Match: *")
    assert with_wildcard.status == 200


@pytest.mark.parametrize("value, amount", [(INT64_MAX, 1), (-2, -INT64_MAX)])
def test_an_add_that_overflows_writes_nothing(member, value, amount):
    before = member.write(value)

    response = member.add(amount)

    assert response.problem == Problem(409, "overflow")
    assert response.stamp == before
    assert member.linearizable_read().stamp == before


def test_an_add_that_a_client_might_retry_automatically_is_refused(member):
    before = member.linearizable_read().etag

    with_get = member.ask("GET /add/1")
    with_idempotency_key = member.add(1, "Idempotency-Key: abc")

    assert with_get.status == 405
    assert with_idempotency_key.problem == Problem(400, "idempotency_key")
    assert member.linearizable_read().etag == before


def test_a_stamp_from_a_client_cannot_bypass_the_voters(member):
    before = member.linearizable_read().etag

    # Both requests claim that the value 9 has the generation 999999999.
    notify = member.ask("POST /notify/9/999999999", ACCEPT_JSON)
    read = member.ask("GET /get?seen=999999999.9")

    assert notify.problem == Problem(409, "not_agreed")
    assert read.etag == before
    assert member.linearizable_read().etag == before


@pytest.mark.parametrize(
    "line, header",
    [
        ("POST /add/1", None),
        ("POST /set/1", 'If-Match: "1.42"'),
        ("GET /get?linearizable", None),
    ],
)
def test_a_node_without_voters_refuses_requests_that_need_them(node, line, header):
    before = node.etag()

    response = node.ask(line, header, ACCEPT_JSON)

    assert response.problem == Problem(400, "no_voters")
    assert "--voters" in response.text
    assert node.etag() == before


def test_a_write_can_wait_until_the_follower_has_it_too(shared_cluster):
    response = shared_cluster["a"].ask("POST /add/0?wait=all&timeout=10s", ACCEPT_JSON)

    assert response.status == 200
    assert response.json["copies"] == len(shared_cluster)
    assert shared_cluster["d"].etag() == response.etag


def test_the_member_list_and_the_metrics_agree_on_the_roles(shared_cluster):
    def reports_agree():
        proposer = shared_cluster.proposer()
        expected_roles = {"a": "voter", "b": "voter", "c": "voter", "d": "follower"}
        expected_roles[proposer] = "proposer"

        roles = {member["name"]: member["role"] for member in shared_cluster["a"].members()}
        proposers_in_metrics = [node.name for node in shared_cluster if node.metrics()["unum_is_proposer"]]
        all_know_proposer = all(node.proposer() == proposer for node in shared_cluster)
        return roles == expected_roles and proposers_in_metrics == [proposer] and all_know_proposer

    # Retry, because on a busy machine the proposer may change between two requests.
    until(reports_agree)


def test_the_metrics_count_operations_and_voters(shared_cluster):
    completed_operations = 'unum_consensus_operations_total{outcome="done"}'

    for node in shared_cluster:
        before = node.metrics()
        node.add(0)
        after = node.metrics()

        assert after[completed_operations] == before[completed_operations] + 1
        assert after["unum_voters"] == 3
        assert after["unum_voters_active"] == 3


def test_the_commands_add_write_conditionally_and_report_conflicts(member):
    assert command(member, "set 5") == "5"
    assert command(member, "add -2") == "3"
    etag = command(member, "get --linearizable --etag")
    assert command(member, f"set {INT64_MAX} --if {etag}") == str(INT64_MAX)

    # Now the ETag is stale, and adding 1 would overflow.
    for arguments in f"set 1 --if {etag}", f"add -1 --if {etag}", "add 1":
        result = unum(f"{arguments} {member.url}")
        assert result.returncode == ExitStatus.CONFLICT
        assert result.stdout == ""
        assert str(INT64_MAX) in result.stderr
    assert command(member, "get --linearizable") == str(INT64_MAX)


def test_a_conditional_write_with_too_few_copies_is_reported_as_applied(shared_cluster):
    node = shared_cluster["a"]
    stamp = node.write(1)

    # Four nodes can never make nine copies.
    result = unum(f"set 2 --if {stamp} --wait 9 --timeout 1s {node.url}")

    assert result.returncode == ExitStatus.NOT_AS_ASKED
    assert node.linearizable_read().json["value"] == 2


def test_a_local_cluster_with_voters_creates_and_removes_its_data_directories(network, tmp_path):
    temporary_directory = tmp_path / "tmp"
    temporary_directory.mkdir()
    host = network.host("10.0.0.1/24")
    local_cluster = host.start("local", "--voters", 3, TMPDIR=temporary_directory)
    until(lambda: "Ctrl-C" in local_cluster.log())
    # The welcome comes before the nodes have met, and until then they refuse writes.
    until(lambda: unum("status", wrapper=host.nsenter).returncode == ExitStatus.SUCCESS)

    assert host.run(f"{PROGRAM} add 1") == "43"
    assert host.run(f"{PROGRAM} add 1 127.0.0.1:8084") == "44"  # The fifth node, a follower.
    assert list(temporary_directory.iterdir()) != []

    assert local_cluster.stop() == ExitStatus.SUCCESS
    assert list(temporary_directory.iterdir()) == []


# Configuration mistakes


def test_when_a_replaced_voter_returns_each_voter_says_to_stop_it_and_not_its_replacement(cluster):
    a, b, old, _ = cluster
    old.kill()
    replacement = cluster.start("replacement", name="c")
    until(lambda: replacement.add().status == 200)

    old.start()

    advice = f"{replacement.address} holds the seat. Stop {old.address}."
    for voter in a, b, replacement, old:
        until(lambda: advice in voter.ask("GET /status").text)


def test_a_second_node_with_a_voters_name_is_reported_and_gets_no_seat_while_the_first_runs(cluster):
    a, b, c, _ = cluster

    # The duplicate has the voter name "c", but its own, empty directory.
    duplicate = cluster.start("duplicate", name="c")

    detail = alarms.await_raised(a, "duplicate_voter", seen_by=b)
    assert duplicate.address in detail
    assert c.address in detail
    assert duplicate.add().status == 503
    sums = [voter.add().json["value"] for voter in (a, b, c)]
    assert sums == [43, 44, 45]
    assert a.log().count("the same voter's name") == 1
    alarms.await_raised(duplicate, "no_seat", seen_by=a)

    c.kill()

    alarms.await_ended(duplicate, "no_seat")
    alarms.await_ended(a, "duplicate_voter", seen_by=b)
    # Both nodes ran at the same time, so the first one is listed as dead rather than as replaced.
    members = a.cluster_status()["members"]
    statuses_of_c = [member["status"] for member in members if member["name"] == "c"]
    assert sorted(statuses_of_c) == ["alive", "dead"]
    assert duplicate.add().json["value"] == 46


def test_a_voter_cannot_start_on_another_voters_directory(cluster):
    cluster.kill(["b", "c"])
    environment_of_b = cluster["b"].variables  # It includes DATA_DIR.

    result = unum(f"--name c --voters a,b,c {ANY_PORTS}", **environment_of_b)

    assert result.returncode == ExitStatus.WRONG_DISK
    assert "holds the votes of b, and this node is c" in result.stderr


# Failures


@pytest.mark.slow
@pytest.mark.parametrize("failure_signal", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "stopped"])
def test_when_the_proposer_fails_clients_of_the_other_voters_see_only_a_short_delay(cluster, failure_signal):
    proposer = cluster[cluster.proposer()]
    survivors = [name for name in VOTERS if name != proposer.name]
    responses = []
    latencies = []

    def write(name):
        start_time = time.monotonic()
        responses.append(cluster[name].add())
        latencies.append(time.monotonic() - start_time)

    clients = [functools.partial(write, name) for name in survivors]
    with repeating(*clients, interval=0.005):
        until(lambda: len(responses) > 20)
        proposer.process.send_signal(failure_signal)
        until(lambda: all(cluster[name].inactive_voters() == {proposer.name: "away"} for name in survivors))

    assert {response.status for response in responses} == {200}
    final_value = INITIAL_VALUE + len(responses)
    sums = sorted(response.json["value"] for response in responses)
    assert sums == list(range(INITIAL_VALUE + 1, final_value + 1))
    # A second is far more than a failover takes on an idle machine, but less than gossip needs to detect a pause.
    assert max(latencies) < 1
    cluster.await_voters([*survivors, "d"])

    if failure_signal == signal.SIGSTOP:
        # The resumed node still believes that it is the proposer, but must not return its stale value.
        proposer.process.resume()
        first_read = until(lambda: proposer.ask("GET /get?linearizable").successful_text)
        assert first_read == str(final_value)


def assert_refused_within_a_second(node, line, cause):
    start_time = time.monotonic()
    response = node.ask(line, ACCEPT_JSON)
    latency = time.monotonic() - start_time

    assert latency < 1
    assert response.problem == Problem(503, "no_quorum")
    assert "retry-after" in response.headers
    assert cause in response.text


@pytest.mark.slow
def test_without_a_majority_writes_are_refused_promptly_and_local_reads_continue(cluster):
    voter = cluster["a"]
    follower = cluster["d"]
    before = voter.add().etag
    until(lambda: follower.etag() == before)

    cluster.kill(["b", "c"])

    for node in voter, follower:
        until(lambda: node.inactive_voters() == {"b": "away", "c": "away"} and node.reports_failing_writes())
        # The last request names a newer stamp than the node has, so it needs the voters too.
        for line in "POST /add/1", "POST /set/1", "GET /get?linearizable", "GET /get?seen=999999.9":
            assert_refused_within_a_second(node, line, cause="(b is away, c is away)")
        assert unum(f"add 1 {node.url}").returncode == ExitStatus.FAILURE
        assert unum(f"get --linearizable {node.url}").returncode == ExitStatus.FAILURE
        assert node.etag() == before
        assert node.is_ready()
        assert node.metrics()["unum_voters_active"] == 1

    # None of the refused writes takes effect when the majority is back.
    cluster.start("b")
    cluster.await_voters(["a", "b", "d"])
    assert follower.linearizable_read().etag == before


@pytest.mark.slow
def test_clients_of_a_follower_see_no_error_during_a_rolling_restart_of_the_voters(cluster):
    follower = cluster["d"]
    responses = []

    def write():
        responses.append(follower.add())

    clients = [write] * 4
    with repeating(*clients):
        for name in VOTERS:
            cluster[name].stop()
            cluster.start(name)
            cluster.await_voters()

    assert {response.status for response in responses} == {200}
    assert follower.linearizable_read().json["value"] == INITIAL_VALUE + len(responses)


def test_after_a_majority_of_disks_is_lost_nothing_is_written(cluster):
    survivor = cluster["a"]
    before = survivor.add().etag

    cluster.kill(["b", "c"], wipe=True)
    cluster.start("b")
    cluster.start("c")

    survivor.await_problem("disks_lost")
    until(lambda: cluster["d"].inactive_voters() == {"b": "no_seat", "c": "no_seat"})
    assert cluster["b"].add().status == 503
    assert cluster["c"].add().status == 503
    assert command(survivor, "get --etag") == before

    # The surviving disk cannot be reused with another list of voters.
    cluster.kill()
    result = unum(f"--voters b,c,d --initial {before} {ANY_PORTS}", **survivor.variables)
    assert result.returncode == ExitStatus.WRONG_DISK
    assert "Runbooks.md" in result.stderr


# Nodes that are not members


def count_drop_reasons(node):
    """For how many different reasons the node has dropped messages."""
    nonzero_series = [series for series, value in node.metrics().items() if value > 0]
    return len([series for series in nonzero_series if series.startswith("unum_messages_dropped_total")])


def test_a_node_without_the_clusters_key_cannot_take_the_seat_of_a_voter_that_is_down(loopback):
    cluster_key = run([PROGRAM, "keygen"])
    wrong_key = run([PROGRAM, "keygen"])
    cluster = loopback.voters(keys=cluster_key).await_voters()
    cluster["c"].kill()

    without_key = cluster.start("without_key", name="c", keys=None)
    with_wrong_key = cluster.start("with_wrong_key", name="c", keys=wrong_key)

    # Unencrypted and wrongly encrypted messages are dropped for different reasons.
    until(lambda: count_drop_reasons(cluster["a"]) >= 2, description="the messages of both impostors are dropped")
    until(lambda: cluster["a"].inactive_voters() == {"c": "away"})
    assert without_key.add().status == 503
    assert with_wrong_key.add().status == 503
    cluster.await_voters(["a", "b", "d"])
    assert cluster["d"].add().etag == "1.43"

    # The real voter's disk still holds the seat, so it forms a majority with one other voter.
    cluster["b"].kill()
    cluster.start("c")
    cluster.await_voters(["a", "c", "d"])
    assert cluster["c"].add().etag == "2.44"


# Forged datagrams. Their format is described in Wire.swift and Wire+Consensus.swift.

WIRE_VERSION = 2
CONSENSUS_KIND = 13
AUTHORITATIVE_FLAG = 1
IPV4_FAMILY = 4
# A ballot, round or generation that is valid, but far ahead of any real one.
FAR_AHEAD = 10**9
FORGED_VALUE = 666


def uint8(number):
    return struct.pack(">B", number)


def uint16(number):
    return struct.pack(">H", number)


def uint64(number):
    return struct.pack(">Q", number)


def parse_address(address):
    host, port = address.split(":")
    return host, int(port)


def forged_messages():
    """The consensus messages with which the voter c would write the forged value, by their names."""
    disk_identities = {"a": 1, "b": 2, "c": 3}
    seat_of_c = VOTERS.index("c")
    # A proposer's ID has eight bytes, of which the first is its seat.
    proposer = uint8(seat_of_c) + bytes(7)
    ballot = uint64(FAR_AHEAD) + proposer

    round_number = uint64(FAR_AHEAD)
    stamp = uint64(FAR_AHEAD) + uint64(FORGED_VALUE)
    state = uint8(len(VOTERS)) + round_number + stamp
    for name in VOTERS:
        state += uint64(disk_identities[name])  # The seat's holder.
        state += uint64(1)  # The seat's round.
        state += bytes(24)  # The seat's batch and stamp.

    # The first byte is the message's tag. A vote has a promised and an accepted ballot.
    return {
        "prepare": uint8(1) + ballot,
        "accept": uint8(2) + ballot + state,
        "vote": uint8(3) + uint64(disk_identities["c"]) + ballot + ballot + state,
        "commit": uint8(4) + state,
    }


def forged_datagram(message, receiver, sender_address, incarnation):
    """A datagram that is valid except for its cookie, which only a member could know."""
    initial_stamp = f"0.{INITIAL_VALUE}"
    cluster_identity = "\n".join([receiver.variables["CLUSTER_NAME"], initial_stamp, *VOTERS])
    host, port = parse_address(sender_address)
    fields = [
        uint8(WIRE_VERSION),
        uint8(0),  # Not encrypted.
        uint64(cluster_hash(cluster_identity)),
        uint8(WIRE_VERSION),  # The sender's highest version.
        uint8(CONSENSUS_KIND),
        uint8(AUTHORITATIVE_FLAG),
        uint64(incarnation),
        uint64(FAR_AHEAD),  # The generation.
        uint64(FORGED_VALUE),
        bytes(42),  # The age, the clock, the digest, the nonce, the cookie and two spare bytes.
        uint8(IPV4_FAMILY),
        socket.inet_aton(host),
        uint16(port),
        uint16(len(message)),
        message,
        uint8(0),  # No member records.
    ]
    content = b"".join(fields)
    return content + struct.pack(">I", crc32c(content))


def deliver_forgeries(receiver, voter_address, incarnation):
    """Sends each forged message under the voter's address and under our own, and waits until all were processed."""
    messages = forged_messages()
    malformed_before = dropped_messages(receiver, "malformed")

    with socket.socket(type=socket.SOCK_DGRAM) as attacker:
        attacker.connect(parse_address(receiver.address))
        _, own_port = attacker.getsockname()
        for sender_address in voter_address, f"127.0.0.1:{own_port}":
            for message in messages.values():
                attacker.send(forged_datagram(message, receiver, sender_address, incarnation))

        # End with a malformed datagram. If the node counts only that one, it has decoded all the others.
        truncated_message = messages["prepare"][:-1]
        attacker.send(forged_datagram(truncated_message, receiver, voter_address, incarnation=1))
        until(lambda: dropped_messages(receiver, "malformed") > malformed_before)
        assert dropped_messages(receiver, "malformed") == malformed_before + 1


def test_datagrams_from_a_non_member_change_nothing_even_in_a_voters_name(shared_cluster):
    a, b, c, follower = shared_cluster
    before = a.add(0).etag
    [record_of_c] = [member for member in c.members() if member["name"] == "c"]

    for node in a, b, follower:
        deliver_forgeries(node, record_of_c["address"], int(record_of_c["incarnation"]))

        assert node.linearizable_read().etag == before
        assert node.etag() == before
        assert node.metrics()["unum_consensus_ballot"] < FAR_AHEAD
    assert follower.add(0).status == 200
