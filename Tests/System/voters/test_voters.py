"""Agreed writes on real processes: what clients are told, and what happens when voters fail, return or are replaced.

Nodes run on loopback, and a node that restarts has a new address, as a pod has. Faults of disks and operators are in
`test_voter_faults.py`, and partitions in `deploy/chaos --voters`.
"""

import collections
import re
import secrets
import shutil
import signal
import socket
import struct
import subprocess
import time

import pytest
from test_encryption import cluster_hash

from unum_harness.hosts.loopback import ENVIRONMENT, JSON, PROGRAM, meanwhile, run, until

LARGEST = 2**63 - 1
# A ballot, round or generation far ahead of any real one, and still below the ceiling.
FAR = 10**9
# The program's exit statuses.
NOT_APPLIED, UNKNOWN, REFUSED, WRONG_DISK = 1, 3, 4, 65


class Cluster(dict):
    """Nodes by name, of which a, b and c vote. Each has a directory that outlives its process."""

    def __init__(self, start, directory, names="abcd", keys=None):
        self.launch, self.directory, self.keys = start, directory, keys
        # A node asks for members where they were last, and by then the port may belong to another test.
        self.name = secrets.token_hex(8)
        for name in names:
            self.start(name)

    def start(self, name, *options, voters="a,b,c", place=None, **settings):
        """Starts a node that joins all that run. `place` is its directory and its key here, if that is not its name."""
        seeds = [word for node in self.values() if node.process.poll() is None for word in ("--join", node.address)]
        self[place or name] = self.launch(
            "--cluster", self.name, "--voters", voters, "--data", self.directory / f"{place or name}.data", *seeds, *options,
            name=name, **{"keys": self.keys} | settings)
        return self[place or name]

    def settle(self, names=None):
        """Waits until these nodes, or all, are ready, get answers from the voters, and see all voters among them vote."""
        for node in map(self.get, names or self):
            until(lambda: is_ready(node) and read(node).status == 200 and not unable(node).keys() & set(names or self))
        return self

    def kill(self, names, wipe=False):
        for name in names:
            self[name].kill()
            if wipe:
                shutil.rmtree(self.directory / f"{name}.data")

    def proposer(self):
        add(self["a"], 0)
        return consensus(self["a"])["proposer"]


def add(node, amount=1, *fields):
    return node.ask(f"POST /add/{amount}", JSON, *fields)


def read(node):
    return node.ask("GET /get?linearizable", JSON)


def consensus(node):
    return node.ask("GET /members", JSON).json["consensus"]


def unable(node):
    """The states of the voters that cannot vote, as this node sees them."""
    return {voter["name"]: voter["state"] for voter in consensus(node)["voters"] if voter["state"] != "voting"}


def is_ready(node):
    return node.ask("GET /readyz").status == 200


def await_problem(node, reason):
    """The first answer to a read that fails for this reason."""
    return until(lambda: (answer := read(node)).status == 503 and answer.json["reason"] == reason and answer)


def unum(*words, node=None):
    """The exit status, the output and the complaints of a command."""
    done = subprocess.run([PROGRAM, *map(str, words), *([node.url] if node else [])], env=ENVIRONMENT, capture_output=True, text=True,
                          timeout=90)
    return done.returncode, done.stdout.strip(), done.stderr.strip()


@pytest.fixture(scope="module")
def shared(start_shared, tmp_path_factory):
    """A cluster that no test breaks. It holds whatever the test before wrote."""
    cluster = Cluster(start_shared, tmp_path_factory.mktemp("voters"))
    yield cluster.settle()
    cluster.kill(cluster)


@pytest.fixture(params=["b", "d"], ids=["at a voter", "at a follower"])
def asked(request, shared):
    return shared[request.param]


@pytest.fixture
def cluster(start, tmp_path):
    return Cluster(start, tmp_path).settle()


# What clients are told.


def test_each_write_raises_the_generation_by_one_and_every_node_reads_it_at_once(shared, asked):
    generation = int(read(asked).stamp.split(".")[0])
    for step, (line, value) in enumerate([("POST /set/5", 5), ("POST /add/2", 7), ("POST /add/-10", -3), ("POST /add/0", -3)], 1):
        expected = (200, str(value), f"{generation + step}.{value}")
        answers = [asked.ask(line), asked.ask("GET /get"), *(node.ask("GET /get?linearizable") for node in shared.values())]
        assert [(answer.status, answer.text.strip(), answer.stamp) for answer in answers] == [expected] * len(answers)


def test_a_condition_holds_once_and_a_star_always(asked):
    for line in "POST /set/7", "POST /add/1":
        condition = f'If-Match: "{read(asked).stamp}"'
        first, second = (asked.ask(line, condition, JSON) for _ in range(2))
        assert (first.status, second.problem) == (200, (412, "condition_failed"))
        assert (second.stamp, second.json["value"], read(asked).stamp) == (first.stamp, first.json["value"], first.stamp)
        assert asked.ask(line, "If-Match: *").status == 200


@pytest.mark.parametrize("value, amount", [(LARGEST, 1), (-2, -LARGEST)])
def test_a_sum_that_overflows_writes_nothing(asked, value, amount):
    before, answer = asked.ask(f"POST /set/{value}").stamp, add(asked, amount)
    assert (answer.problem, answer.stamp, read(asked).stamp) == ((409, "overflow"), before, before)


def test_what_could_count_twice_or_go_around_the_voters_is_refused(asked):
    before = read(asked).stamp
    assert asked.ask("GET /add/1").status == 405
    assert add(asked, 1, "Idempotency-Key: abc").problem == (400, "idempotency_key")
    assert asked.ask("POST /notify/9/999999999", JSON).problem == (409, "not_agreed")
    assert asked.ask("GET /get?seen=999999999.9").stamp == read(asked).stamp == before


@pytest.mark.parametrize("line, field", [("POST /add/1", None), ("POST /set/1", 'If-Match: "1.42"'), ("GET /get?linearizable", None)])
def test_without_voters_these_requests_are_told_what_to_do(node, line, field):
    before, answer = node.stamp(), node.ask(line, field, JSON)
    assert (answer.problem, node.stamp()) == ((400, "no_voters"), before) and "--voters" in answer.text


def test_a_write_can_wait_until_the_follower_has_it_too(shared):
    answer = shared["a"].ask("POST /add/0?wait=all&timeout=10s", JSON)
    assert (answer.status, answer.json["copies"], shared["d"].stamp()) == (200, 4, answer.stamp)


def test_members_and_metrics_say_who_votes_and_who_proposes(shared):
    def agree():
        proposer, members = shared.proposer(), shared["a"].ask("GET /members", JSON).json["members"]
        roles = {"a": "voter", "b": "voter", "c": "voter", "d": "follower", proposer: "proposer"}
        proposing = [name for name, node in shared.items() if node.metrics()["unum_is_proposer"]]
        named = {consensus(node)["proposer"] for node in shared.values()}
        return {member["name"]: member["role"] for member in members} == roles and proposing == [*named] == [proposer]

    # On a busy machine the proposer may change between two questions.
    until(agree)
    done = 'unum_consensus_operations_total{outcome="done"}'
    for node in shared.values():
        before, _, after = node.metrics(), add(node, 0), node.metrics()
        assert (after[done] - before[done], after["unum_voters"], after["unum_voters_active"]) == (1, 3, 3)


def test_the_command_line_adds_compares_and_reads(asked):
    assert unum("set", 5, node=asked)[:2] == (0, "5")
    assert unum("add", -2, node=asked)[:2] == (0, "3")
    stamp = unum("get", "--linearizable", "--etag", node=asked)[1]
    assert unum("set", LARGEST, "--if", stamp, node=asked)[:2] == (0, str(LARGEST))
    for refused in ("set", 1, "--if", stamp), ("add", -1, "--if", stamp), ("add", 1):
        status, output, complaint = unum(*refused, node=asked)
        assert (status, output) == (REFUSED, "") and str(LARGEST) in complaint
    assert unum("get", "--linearizable", node=asked)[:2] == (0, str(LARGEST))


def test_a_conditional_write_that_was_applied_never_has_the_status_of_one_that_was_not(shared):
    node = shared["a"]
    stamp = node.ask("POST /set/1").stamp
    status = unum("set", 2, "--if", stamp, "--wait", 9, "--timeout", "1s", node=node)[0]
    assert (status, read(node).json["value"]) == (UNKNOWN, 2)


def test_a_local_cluster_with_voters_needs_no_set_up_and_leaves_nothing(network, tmp_path):
    (disks := tmp_path / "disks").mkdir()
    first = network.host("10.0.0.1/24").start("local", "--voters", 3, TMPDIR=str(disks))
    until(lambda: "Ctrl-C" in first.log())
    assert [unum_at(first.host, "add", 1, *address) for address in ([], ["127.0.0.1:8084"])] == ["43", "44"]
    assert list(disks.iterdir()) and first.stop() == 0 and not list(disks.iterdir())


def unum_at(host, *words):
    return run([*host.enter, PROGRAM, *map(str, words)])


# Mistakes in the set-up.


def test_a_second_node_with_a_voters_name_is_reported_and_gets_no_seat(cluster):
    twin = cluster.start("c", place="twin")
    line = until(lambda: re.search(r".*the same voter's name, c;.*", cluster["a"].log()))[0]
    assert twin.address in line and cluster["c"].address in line and consensus(cluster["a"])["duplicated"] == ["c"]
    assert add(twin).status == 503
    assert [add(cluster[name]).json["value"] for name in "abc"] == [43, 44, 45]
    assert cluster["a"].log().count("the same voter's name") == 1


# Failures.


@pytest.mark.slow
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "stopped"])
def test_clients_of_the_other_voters_see_no_error_and_hardly_a_pause_when_the_proposer_fails(cluster, how):
    proposer, answers = cluster.proposer(), []
    others = [name for name in "abc" if name != proposer]

    def write(name):
        begun = time.monotonic()
        answers.append((add(cluster[name]), time.monotonic() - begun))

    with meanwhile(*(lambda name=name: write(name) for name in others), pause=0.005):
        until(lambda: len(answers) > 20)
        cluster[proposer].process.send_signal(how)
        until(lambda: all(unable(cluster[name]) == {proposer: "away"} for name in others))
    assert collections.Counter(answer.status for answer, _ in answers).keys() == {200}
    assert sorted(answer.json["value"] for answer, _ in answers) == list(range(43, 43 + len(answers)))
    # Far more than it takes on a quiet machine, and less than the members need to notice a stopped process.
    assert max(seconds for _, seconds in answers) < 1
    cluster.settle([*others, "d"])
    if how == signal.SIGSTOP:
        # It still takes itself for the proposer.
        cluster[proposer].process.send_signal(signal.SIGCONT)
        assert until(lambda: (answer := read(cluster[proposer])).status == 200 and answer).json["value"] == 42 + len(answers)


@pytest.mark.slow
def test_without_a_majority_writes_are_refused_promptly_and_reads_go_on(cluster):
    before = add(cluster["a"]).stamp
    until(lambda: cluster["d"].stamp() == before)
    cluster.kill("bc")
    for node in cluster["a"], cluster["d"]:
        until(lambda: unable(node) == {"b": "away", "c": "away"} and consensus(node)["problem"])
        for line in "POST /add/1", "POST /set/1", "GET /get?linearizable", "GET /get?seen=999999.9":
            begun, answer = time.monotonic(), node.ask(line, JSON)
            assert time.monotonic() - begun < 1 and answer.problem == (503, "no_majority")
            assert "retry-after" in answer.fields and "(b is away, c is away)" in answer.text
        assert unum("add", 1, node=node)[0] == unum("get", "--linearizable", node=node)[0] == NOT_APPLIED
        assert (node.stamp(), node.ask("GET /readyz").status, node.metrics()["unum_voters_active"]) == (before, 200, 1)
    cluster.start("b")
    assert read(cluster.settle("abd")["d"]).stamp == before


@pytest.mark.slow
def test_clients_of_a_follower_see_no_error_while_the_voters_are_restarted_in_turn(cluster):
    answers = []
    with meanwhile(*[lambda: answers.append(add(cluster["d"]).status)] * 4):
        for name in "abc":
            cluster[name].process.terminate()
            cluster[name].process.wait()
            cluster.start(name)
            cluster.settle()
    assert (set(answers), read(cluster["d"]).json["value"]) == ({200}, 42 + len(answers))


def test_a_copy_of_one_voters_directory_cannot_start_as_another(cluster):
    cluster.kill("bc")
    options = "--cluster", cluster.name, "--voters", "a,b,c", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0"
    status, _, complaint = unum("--name", "c", "--data", cluster.directory / "b.data", *options)
    assert status == WRONG_DISK and "holds the votes of b, and this node is c" in complaint


def test_after_a_lost_majority_of_disks_only_the_procedure_helps_and_it_can_change_the_list(cluster):
    stamp = add(cluster["a"]).stamp
    cluster.kill("bc", wipe=True)
    for name in "bc":
        cluster.start(name)
    await_problem(cluster["a"], "disks_lost")
    until(lambda: unable(cluster["d"]) == {"b": "no_seat", "c": "no_seat"})
    assert [add(cluster[name]).status for name in "bc"] == [503, 503]
    assert unum("get", "--etag", node=cluster["a"])[1] == stamp

    cluster.kill(cluster)
    options = "--cluster", cluster.name, "--voters", "b,c,d", "--initial", stamp, "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0"
    status, _, complaint = unum("--name", "a", "--data", cluster.directory / "a.data", *options)
    assert status == WRONG_DISK and "empty directories" in complaint
    cluster.kill(cluster, wipe=True)
    for name in "abcd":
        cluster.start(name, "--initial", stamp, voters="b,c,d")
    assert add(cluster.settle()["a"]).stamp == "2.44"


# Nodes that are not members.


def test_with_keys_a_node_without_the_key_cannot_take_the_seat_of_a_voter_that_is_away(start, tmp_path):
    cluster = Cluster(start, tmp_path, keys=run([PROGRAM, "keygen"])).settle()
    cluster.kill("c")
    outsiders = [cluster.start("c", place=place, keys=keys) for place, keys in (("plain", None), ("other", run([PROGRAM, "keygen"])))]
    refused = lambda: [count for name, count in cluster["a"].metrics().items() if name.startswith("unum_messages_dropped_total") and count]
    until(lambda: len(refused()) >= 2 and unable(cluster["a"]) == {"c": "away"})
    assert [add(node).status for node in outsiders] == [503, 503]
    assert add(cluster.settle("abd")["d"]).stamp == "1.43"
    # The old disk still has the seat: it makes a majority with one other voter.
    cluster.kill("b")
    cluster.start("c")
    assert add(cluster.settle("acd")["c"]).stamp == "2.44"


def crc32c(data):
    number = 0xFFFFFFFF
    for byte in data:
        number ^= byte
        for _ in range(8):
            number = number >> 1 ^ 0x82F63B78 * (number & 1)
    return number ^ 0xFFFFFFFF


def forged(cluster, address, incarnation, body):
    """A datagram of the kind `consensus`, as `Wire.swift` describes it. Only a member could know the cookie."""
    host, port = address.split(":")
    head = struct.pack(">BBQBBBQQq40x", 2, 0, cluster_hash(f"{cluster.name}\n0.42\na\nb\nc"), 2, 13, 1, incarnation, FAR, 666)
    data = head + struct.pack(">B4sHH", 4, socket.inet_aton(host), int(port), len(body)) + body + b"\0"
    return data + struct.pack(">I", crc32c(data))


def test_datagrams_from_a_non_member_change_nothing_even_in_a_voters_name(shared):
    before = add(shared["a"], 0).stamp
    ballot = struct.pack(">QB7x", FAR, 2)
    state = struct.pack(">BQQq", 3, FAR, FAR, 666) + b"".join(struct.pack(">QQ24x", holder, 1) for holder in (1, 2, 3))
    # Prepare, accept, vote and commit.
    bodies = [b"\1" + ballot, b"\2" + ballot + state, b"\3" + struct.pack(">Q", 3) + 2 * ballot + state, b"\4" + state]
    (voter,) = (member for member in shared["c"].ask("GET /members", JSON).json["members"] if member["name"] == "c")
    for node in map(shared.get, "abd"):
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
        assert read(node).stamp == node.stamp() == before and consensus(node)["ballot"] < FAR
    assert add(shared["d"], 0).status == 200
