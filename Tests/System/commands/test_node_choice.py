"""Which node a command uses if some are cut off from their cluster, are silent, or have moved."""

import contextlib
import itertools
import json
import socket
import threading
import time

import pytest

from unum_harness.certificates import AUTHORITY, Certificate, tls_options
from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, Outcome, outcome, unum
from unum_harness.waiting import DEFAULT_TIMEOUT, until

NODE_ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
WITH_TIMEOUT = ["timeout", DEFAULT_TIMEOUT]
STALE_VALUE = 5
CURRENT_VALUE = 6
UNUSED_NAME = "unum: warning: an address is unused: cannot look up the name of"
REMOVAL_ADVICE = "Correct or remove it"
# The end of a watch's output once it has left an isolated node.
WATCH_RECOVERED = f"\n{CURRENT_VALUE}\nunum: the watch follows the cluster again\n"


class LoadBalancer:
    """A round-robin TCP proxy on 127.0.0.1:8080."""

    def __init__(self, backend):
        self.balance_over(backend)
        self._listener = socket.create_server(("127.0.0.1", 8080))
        threading.Thread(target=self._accept_connections, daemon=True).start()

    def balance_over(self, *backends):
        """Forwards new connections to these socket addresses in turn, beginning with the first."""
        self._backends = itertools.cycle(backends)

    def _accept_connections(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                server = socket.create_connection(next(self._backends))
                threading.Thread(target=self._forward, args=(client, server), daemon=True).start()
                threading.Thread(target=self._forward, args=(server, client), daemon=True).start()

    @staticmethod
    def _forward(source, destination):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                destination.sendall(data)
            destination.shutdown(socket.SHUT_WR)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)  # This interrupts `accept`.
        self._listener.close()


def isolate(network, node, peers):
    """Cuts a node off from its peers, but not from clients. It keeps `STALE_VALUE`, and they get `CURRENT_VALUE`."""
    until(lambda: peers[0].try_ask(f"POST /set/{STALE_VALUE}?wait=3").status == 200)
    network.partition([node], peers)
    until(lambda: node.ask("GET /readyz").headers["unum-state"] == "cut_off", timeout=60)
    until(lambda: peers[0].try_ask(f"POST /set/{CURRENT_VALUE}?wait=2").status == 200)


def unum_on(host, arguments):
    return unum(arguments, wrapper=WITH_TIMEOUT + host.nsenter)


def assert_avoids_isolated_node(client, addresses):
    for command in ("get", f"set {CURRENT_VALUE}"):
        result = unum_on(client, f"{command} {addresses}")
        assert outcome(result) == Outcome(status=0, stdout=str(CURRENT_VALUE), stderr="")


def test_commands_use_an_isolated_node_only_if_there_is_no_other(network, spawn, tmp_path):
    certificate = Certificate("nodes", issuer=AUTHORITY)
    tls = tls_options(tmp_path, certificate.chain, certificate.key_text())
    cluster = network.cluster(3, "--https", "0.0.0.0", *tls)
    isolated, *peers = cluster
    client = network.host("10.0.0.9/24")
    client.set_names({"nodes": NODE_ADDRESSES, "single": [isolated.address]})

    watch_of_all = spawn("watch nodes", client.nsenter)
    watch_of_one = spawn("watch single", client.nsenter)
    until(lambda: watch_of_all.output() and watch_of_one.output())
    # A watch follows two nodes if it can, so `watch_of_all` has two streams, and `watch_of_one` has one.
    until(lambda: sum(node.metrics()["unum_http_watchers"] for node in cluster) == 3)

    isolate(network, isolated, peers)

    # Commands that have a choice avoid the isolated node.
    all_addresses = " ".join(NODE_ADDRESSES)
    assert_avoids_isolated_node(client, all_addresses)
    # A name's addresses come in random order, so one try would prove little.
    for _ in range(4):
        assert_avoids_isolated_node(client, "nodes")
        assert_avoids_isolated_node(client, f"--ca-file {tmp_path}/root.pem https://nodes:8443")
    assert isolated.value() == str(STALE_VALUE)
    members = unum_on(client, f"members {all_addresses}")
    assert members.returncode == 0, members.stderr
    assert f"Value {CURRENT_VALUE}" in members.stdout

    # Commands that have no choice use it, and warn. No node runs at the client's address.
    for command in ("get", "members", f"set {STALE_VALUE}"):
        result = unum_on(client, f"{command} {isolated.address} {client.address}")
        assert result.returncode == 0, result.stderr
        assert f"{isolated.address}:8080 is cut off" in result.stderr

    # A script sees that in the JSON.
    for command in ("get", f"set {STALE_VALUE}", "health"):
        result = unum_on(client, f"{command} --json {isolated.address}")
        assert json.loads(result.stdout)["state"] == "cut_off", command

    # The same holds for watches.
    until(lambda: watch_of_all.output().endswith(f"{CURRENT_VALUE}\n"))
    until(lambda: "cut off" in watch_of_one.output())
    assert "cut off" not in watch_of_all.output()

    # A watch leaves the isolated node as soon as it has a choice, but keeps that node's later write until the next one.
    client.set_names({"single": NODE_ADDRESSES})
    until(lambda: "is behind this watch" in watch_of_one.output())
    peers[0].write(CURRENT_VALUE)
    until(lambda: watch_of_one.output().endswith(WATCH_RECOVERED))


@pytest.mark.parametrize("scheme, port", [("http", 8080), ("https", 8443)])
def test_a_watch_leaves_an_isolated_node_behind_a_round_robin_balancer(network, spawn, tmp_path, scheme, port):
    cluster = network.cluster(3, "--https", "0.0.0.0", *tls_options(tmp_path))
    isolated, *peers = cluster
    # `join` moves this thread onto the client's host, so the balancer listens on that host's loopback.
    client = network.join("10.0.0.9/24")
    until(lambda: is_formed(cluster))

    with contextlib.closing(LoadBalancer((isolated.address, port))) as balancer:
        watch = spawn(f"watch {scheme}://127.0.0.1:8080 --ca-file {tmp_path}/root.pem", client.nsenter)
        until(watch.output)
        isolate(network, isolated, peers)
        until(lambda: "cut off" in watch.output())

        # A probe before each stream would always take the connected node's turn.
        balancer.balance_over((peers[0].address, port), (isolated.address, port))

        until(lambda: watch.output().endswith(WATCH_RECOVERED))


def test_a_watch_follows_a_host_name_to_its_new_address(network, spawn):
    old = network.host("10.0.0.1/24").start()
    new = network.host("10.0.0.2/24").start()
    client = network.host("10.0.0.9/24")
    client.set_names({"moving": [old.address]})
    watch = spawn("watch moving", client.nsenter)
    until(watch.output)

    new.write(7)
    client.set_names({"moving": [new.address]})
    old.kill()

    until(lambda: "\n7\n" in watch.output())


def test_a_read_skips_a_silent_node(node, silent_address):
    result = unum(f"get {silent_address} {node.url}", wrapper=WITH_TIMEOUT)

    assert result.returncode == 0, result.stderr
    assert result.stdout == f"{node.value()}\n"


@pytest.mark.parametrize(
    "command, cluster",
    [
        ("set 1", "node"),
        ("set 1 --force", "node"),
        ("set 1 --for 1s --then 0", "node"),
        ("set --bit 0 on", "voter"),
        ("add 1", "voter"),
    ],
)
def test_a_write_does_not_wait_for_the_timeout_of_a_silent_address(request, silent_address, command, cluster):
    node = request.getfixturevalue(cluster)
    # The shortest timeout that a command has for an address, in seconds. One that waits for it is never faster.
    timeout = 2

    def seconds_to_write():
        started = time.monotonic()
        result = unum(f"{command} --cluster unum {silent_address} {node.url}")
        assert result.returncode == ExitStatus.SUCCESS, result.stderr
        return time.monotonic() - started

    # Retry, because a busy machine can make any one attempt slow.
    until(lambda: seconds_to_write() < timeout)
    node.write(0)  # Leave no timer on the shared node.


def test_a_command_works_despite_a_dead_name_server(network):
    node = network.host("10.0.0.1/24").start()
    node.host.serve_names({"one": [node.address], "two": [node.address]})
    client = network.host("10.0.0.9/24")
    dead_server = network.host("10.0.0.53/24")
    dead_server.drop("udp dport 53")

    def get(*addresses):
        result = unum_on(client, ["get", *addresses])
        return result.stdout + result.stderr

    # Each lookup takes 3 s, until the second name server is asked. Only the last address leads to a node.
    client.resolv_conf.write_text(f"nameserver {dead_server.address}\nnameserver {node.address}\noptions timeout:3\n")
    assert get(client.address, "one:1", "two") == "42\n"
    assert "cannot look up the name of three:8080" in get("three")

    # Now lookups hang. A command that also has an IP address waits only a second for them, after its work.
    client.resolv_conf.write_text(f"nameserver {dead_server.address}\noptions timeout:30\n")
    assert get(node.address, "one").startswith(f"42\n{UNUSED_NAME} one:8080")
    assert get("one", node.address).startswith(f"42\n{UNUSED_NAME} one:8080")
    assert REMOVAL_ADVICE not in get(node.address, "one")

    # The resolver reports a name server that cannot be reached as it does a timeout, but at once.
    client.resolv_conf.write_text("nameserver 127.0.0.1\n")
    output = get(node.address, "one")
    assert UNUSED_NAME in output
    assert REMOVAL_ADVICE not in output


def test_a_word_that_may_be_meant_as_a_locks_name_is_said_to_be_a_host(network):
    client = network.host("10.0.0.9/24")

    assert "Locks have no names; job was taken for a host." in unum_on(client, "lock job -- true").stderr
    assert "Locks have no names" not in unum_on(client, "lock job:8080 -- true").stderr


def test_each_command_names_an_unknown_host_once(network, spawn):
    node = network.host("10.0.0.1/24").start().await_writable()
    node.host.serve_names({"one": [node.address]})
    client = network.host("10.0.0.9/24")
    client.resolv_conf.write_text(f"nameserver {node.address}\n")
    watch = spawn("watch one typo", client.nsenter)

    for command in ("get one", "set 5 one", "health one", "status one", "get one:1"):
        result = unum_on(client, f"{command} typo")
        assert (result.stdout + result.stderr).count("look up the name of typo") == 1, command
    until(lambda: f"{UNUSED_NAME} typo" in watch.output())
    assert REMOVAL_ADVICE in watch.output()


def test_a_command_that_needs_voters_refuses_a_node_of_another_cluster(node):
    result = unum(f"add 1 --cluster other {node.url}")

    assert result.returncode == ExitStatus.FAILURE
    assert "does not belong to the cluster" in result.stderr


def test_a_write_whose_first_address_is_stale_changes_no_cluster_and_asks_for_the_name(start, node):
    stale = start("--cluster", "staging").await_writable()
    stamps = (stale.stamp(), node.stamp())

    unnamed = unum(f"set 3 --force {stale.url} {node.url}")

    assert unnamed.returncode == ExitStatus.FAILURE
    facts = f"Not written: {stale.url} belongs to the cluster staging, but {node.url} to unum."
    assert unnamed.stderr.startswith(f"unum: {facts}")
    assert "add --cluster" in unnamed.stderr
    assert (stale.stamp(), node.stamp()) == stamps


def test_a_stale_address_after_two_that_agree_blocks_no_write(start):
    first = start().await_writable()
    second = start("--join", first.address)
    stale = start("--cluster", "staging").await_writable()
    until(second.is_ready)

    # Retry, because on a busy machine the stale address may answer before the second.
    until(lambda: unum(f"set 3 {first.url} {second.url} {stale.url}").returncode == ExitStatus.SUCCESS)

    until(lambda: first.value() == "3")
    assert stale.value() == "42"
