"""Joining a cluster. A node that cannot or must not join says why: its address, cluster name, version, key or data.

A *seed* is an address in `--join`. Nothing listens on port 9. A stamp or ETag such as "1.42" is "generation.value". A
new node holds 0.42, and `await_writable` writes 42 again. /notify/<value>/<generation> gives a node a stamp directly.
"""

import contextlib
import re
import socket

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, run
from unum_harness.hosts.namespaces import Host
from unum_harness.project import PROGRAM
from unum_harness.stamp import Stamp
from unum_harness.waiting import repeating, until

INITIAL_STAMP = Stamp(generation=0, value=42)
# A wrapper under which SIGHUP reloads a node's files. In a terminal, SIGHUP would stop the node.
WITHOUT_TERMINAL = ["setsid"]


def await_failed_join(node, reason):
    """Waits until the node is unready for this reason. It must refuse writes, and must not have a written value."""

    def is_unready_for_reason():
        response = node.ask("GET /readyz")
        return response.status == 503 and reason in response.text

    until(is_unready_for_reason)
    assert node.ask("POST /set/1").status == 503
    read = node.ask("GET /get")
    if "etag" in read.headers:
        assert read.stamp == INITIAL_STAMP


# Wrong addresses


def test_a_node_that_nobody_reaches_says_so_and_is_not_ready(start):
    seed = start(without_size=True)

    unreachable = start("--join", seed.address, "--advertise", "127.0.3.9:9")

    await_failed_join(unreachable, f"member {seed.address} cannot reach this node")
    detail = alarms.await_raised(unreachable, "address_unreachable")
    assert "127.0.3.9:9" in detail
    assert re.search("Alarm address_unreachable: .* Set --advertise", unreachable.log())
    assert unreachable.metrics()["unum_advertised_address_failures_total"] >= 2
    assert seed.statuses() == {seed.name: "alive"}
    assert seed.is_ready()


def test_a_seed_that_nobody_reaches_says_so_when_somebody_joins(start):
    seed = start("--advertise", "127.0.3.10:9", without_size=True)
    until(seed.is_ready)

    joiner = start("--join", seed.address)

    await_failed_join(seed, f"member {joiner.address} cannot reach")


def test_a_node_whose_only_seed_does_not_resolve_logs_the_resolvers_error(network):
    node = network.host("10.0.0.1/24").start("--join", "nowhere.invalid")

    until(lambda: re.search(r"no seed has answered \(nowhere\.invalid does not resolve: \w", node.log()))


# Other clusters and versions


# The seed responds from 127.0.0.1, even to a datagram that was sent to 127.0.0.2.
@pytest.mark.parametrize("seed_ip", ["127.0.0.1", "127.0.0.2"])
def test_a_node_with_another_cluster_name_does_not_join(start, seed_ip):
    seed = start("--advertise", "127.0.0.1", bind="0.0.0.0:0", without_size=True).await_writable()
    _, _, seed_port = seed.address.rpartition(":")
    seed_address = f"{seed_ip}:{seed_port}"

    node = start("--join", seed_address, "--cluster", "mistyped")

    await_failed_join(node, f"seed {seed_address} belongs to a cluster with another name, other voters, ")
    assert "; see --cluster (CLUSTER_NAME), --voters (VOTERS), --initial" in node.ask("GET /readyz").text
    detail = alarms.await_raised(node, "seed_incompatible")
    assert "cannot join" in detail
    assert f"error Alarm seed_incompatible: {seed_address} and {node.name} differ " in node.log()
    assert len(seed.statuses()) == 1


@contextlib.contextmanager
def fake_seed(version):
    """Yields the address of a seed that responds to each datagram with a bare header of this protocol version."""
    with socket.socket(type=socket.SOCK_DGRAM) as seed:
        seed.bind(("127.0.0.1", 0))
        seed.settimeout(0.1)
        _, port = seed.getsockname()

        def respond():
            with contextlib.suppress(TimeoutError):
                datagram, sender = seed.recvfrom(2048)
                flags = 0
                cluster_hash = datagram[2:10]  # The eight bytes after the version and the flags.
                seed.sendto(bytes([version, flags]) + cluster_hash, sender)

        with repeating(respond):
            yield f"127.0.0.1:{port}"


def test_a_node_whose_seed_speaks_another_version_waits_until_a_member_sends_it_the_value(start):
    with fake_seed(version=200) as seed_address:
        node = start("--join", seed_address)
        await_failed_join(node, f"seed {seed_address} speaks version 200 of the protocol, and this node version ")

        member = start("--join", f"{node.address},{seed_address}", "--alone")
        member.await_writable()

        until(lambda: node.try_stamp() == member.stamp())
        until(lambda: node.write(10))


def test_a_notify_is_accepted_only_by_nodes_with_the_same_cluster_name(network):
    cluster_name = "prod & ü+1"  # It must be escaped in a URL.
    sender, member = network.cluster(2, "--cluster", cluster_name)
    # Only notifies reach the member's host.
    member.host.drop("iif eth0 meta l4proto udp")

    sender.ask("GET /notify/777/1")
    until(lambda: member.etag() == "1.777")

    # A node of another cluster takes over the member's address.
    member.kill()
    other_cluster = member.host.start("--cluster", "staging")

    refusal_counter = re.compile(r'route="notify",\w+="409"')
    until(lambda: refusal_counter.search(other_cluster.ask("GET /metrics").text))
    assert other_cluster.stamp() == INITIAL_STAMP


def test_a_request_for_another_cluster_is_refused_before_authentication(start):
    write_token = "w" * 24
    read_token = "r" * 24
    node = start("--cluster", "staging", tokens=f"write {write_token}\nread {read_token}\n")
    requests_for_production = [
        "GET /notify/7/7?cluster=production",
        "GET /set/7?cluster=production",
        "GET /get?cluster=production",
        "GET /watch?cluster=production",
        "GET /readyz?cluster=production",
        "GET /get?cluster=staging&cluster=production",
    ]

    for line in requests_for_production:
        response = node.ask(line, ACCEPT_JSON)
        assert response.problem == Problem(409, "other_cluster"), line

    # The right name does not replace a token, and a token does not excuse an empty name.
    authorization = f"Authorization: Bearer {write_token}"
    assert node.ask("GET /notify/7/7?cluster=staging").status == 401
    assert node.ask("GET /set/5?cluster=", authorization).status == 409
    assert node.ask("GET /set/5?cluster=staging", authorization).status == 200


# Keys


class KeyRotation:
    """Two running nodes whose key files are changed step by step.

    A node encrypts with the first key in its file, and accepts all of them. With a line "prefer", it also accepts
    unencrypted datagrams. With "accept", it does so too, and does not encrypt its own.
    """

    def __init__(self, start, lines):
        text = "\n".join(lines) + "\n"
        self.one = start(keys=text, wrapper=WITHOUT_TERMINAL, without_size=True)
        self.two = start("--join", self.one.address, keys=text, wrapper=WITHOUT_TERMINAL)
        self.nodes = [self.one, self.two]
        self.step_count = 0
        self.active_key = until(self._agreed_key)

    def step(self, lines, switches_key):
        """Gives both nodes a key file with these lines, and checks the active key, a write, and the alarm."""
        self.step_count += 1
        for node in self.nodes:
            node.reload("keys", "\n".join(lines) + "\n")
            until(lambda: node.log().count("Reloaded the keys") == self.step_count)

        if switches_key:
            self.active_key = until(self._agreed_new_key)
        else:
            until(lambda: self._agreed_key() == self.active_key)

        write = self.one.ask(f"POST /set/{self.step_count}?wait=all")
        assert write.status == 200
        assert self.two.stamp() == write.stamp

        # A change is finished when the file has nothing but one key.
        if len(lines) == 1:
            alarms.await_ended(self.one, "key_change_unfinished", seen_by=self.two)
        else:
            alarms.await_raised(self.one, "key_change_unfinished", seen_by=self.two)

    def _agreed_key(self):
        """The name of the key that both nodes report for both members, or None while the reports differ."""
        key_names = set()
        for node in self.nodes:
            members = node.cluster_status()["members"]
            if len(members) != len(self.nodes):
                return None
            key_names.update(member.get("key", "unencrypted") for member in members)
        return key_names.pop() if len(key_names) == 1 else None

    def _agreed_new_key(self):
        key_name = self._agreed_key()
        return key_name if key_name != self.active_key else None


def test_a_running_cluster_turns_on_encryption_and_rotates_its_key_without_dropping_a_datagram(start):
    first_key = run([PROGRAM, "keygen"])
    second_key = run([PROGRAM, "keygen"])
    rotation = KeyRotation(start, [first_key, "accept"])
    assert rotation.active_key == "unencrypted"
    assert "does not encrypt ours yet" in rotation.one.log()

    # Start to encrypt, and then stop accepting unencrypted datagrams.
    rotation.step([first_key, "prefer"], switches_key=True)
    rotation.step([first_key], switches_key=False)
    # Add the second key, encrypt with it, and remove the first.
    rotation.step([first_key, second_key], switches_key=False)
    rotation.step([second_key, first_key], switches_key=True)
    rotation.step([second_key], switches_key=False)

    for node in rotation.nodes:
        metrics = node.metrics()
        for reason in "encrypted", "unencrypted", "forged", "replayed":
            assert metrics[f'unum_messages_dropped_total{{reason="{reason}"}}'] == 0
        [key_series] = [series for series in metrics if re.match(r'unum_members_keys{key="[0-9a-f]{16}"', series)]
        assert metrics[key_series] == 2, "both members use one key"
        assert " is dead" not in node.log()
        # A node with keys also refuses an unauthenticated /notify.
        assert node.ask("GET /notify/1/99").status == 401


# Former members


def test_a_killed_process_is_detected_by_its_closed_port(start):
    seed = start(without_size=True)
    survivors = [seed, start("--join", seed.address)]

    def kill_new_member():
        unique_name = f"victim{len(seed.statuses())}"
        victim = start("--join", seed.address, name=unique_name)
        until(lambda: all(victim.name in node.statuses() for node in survivors))
        # Wait for a connection from each survivor. The request for the metrics is one more.
        until(lambda: victim.metrics()["unum_http_connections"] >= len(survivors) + 1)
        victim.kill()
        until(lambda: all(node.statuses()[victim.name] == "dead" for node in survivors))
        return victim

    def next_kill_is_detected_by_port():
        victim = kill_new_member()
        message = f"{victim.address} is dead (was suspect): its port refuses connections"
        return all(message in node.log() for node in survivors)

    # Retry, because on a busy machine the missing acks may be noticed first.
    until(next_kill_is_detected_by_port, timeout=60)


def test_a_copied_directory_started_with_join_none_never_rejoins_the_original_cluster(start, tmp_path):
    seed = start(without_size=True)
    original = start("--join", seed.address, "--data", tmp_path / "data")
    until((tmp_path / "data/members").exists)
    run("cp -R data copy; cp -R data control", cwd=tmp_path)

    # `await_writable` writes to the copy. Those writes must never reach the original.
    copy = start("--join", "none", "--data", tmp_path / "copy").await_writable()
    assert "this node ignores the members of its last run (1)" in copy.log()
    copy.kill()
    restarted_copy = start("--data", tmp_path / "copy", without_size=True).await_writable()

    # A copy that never had the option does rejoin. It starts last, so the first copy has had more time to do so.
    start("--data", tmp_path / "control", name="control", without_size=True)
    until(lambda: "control" in seed.statuses())
    assert set(seed.statuses()) == {seed.name, original.name, "control"}
    assert set(restarted_copy.statuses()) == {restarted_copy.name}
    assert original.stamp() == INITIAL_STAMP


# Hosts without a network


@pytest.fixture
def offline_host(network):
    """A host that has only loopback."""
    return Host(network, "offline")


def test_a_node_can_be_stopped_while_it_waits_for_its_network(offline_host):
    node = offline_host.start("--join", "a.test", wait=False)
    message = "This machine has no address yet at which others could reach it: waiting up to 30 s for one"
    until(lambda: message in node.log())

    exit_status = node.stop()

    assert exit_status == ExitStatus.SUCCESS
    assert node.log().endswith(" Stopped\n")


@pytest.mark.parametrize("options", [[], ["--join", "127.0.0.1:9"], ["--join", "[::1]:9"]])
def test_a_node_that_needs_no_network_does_not_wait_for_one(offline_host, options):
    node = offline_host.start(*options, wait=False)

    until(lambda: " at 127.0.0.1:" in node.log())
    assert "This machine has no address" not in node.log()


@pytest.mark.usefixtures("network")  # It skips the test without root, which `unshare` needs.
def test_a_node_that_cannot_send_a_datagram_to_itself_logs_one_error_and_becomes_ready(spawn):
    # In a new network namespace, even loopback is down.
    process = spawn("--advertise 10.0.0.9:7946", wrapper=["unshare", "--net"])

    until(lambda: " Ready: " in process.output())
    pattern = r" error Cannot send a datagram to this node's .* \(Network is unreachable\): check "
    errors = re.findall(pattern, process.output())
    assert len(errors) == 1
