"""Which node a command uses, when one of those that it can reach is cut off from the others."""

import contextlib
import socket
import threading

import pytest

from unum_harness.certificates import AUTHORITY, Certificate, tls_options
from unum_harness.cluster import is_formed
from unum_harness.commands import run, unum
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until

ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]


def cut_off(network, node, others):
    """Parts the first node from the others, but not from clients. It then holds 5, and they hold 6."""
    until(lambda: others[0].try_ask("POST /set/5?wait=3").status == 200)
    network.partition([node], others)
    until(lambda: node.ask("GET /readyz").headers["unum-state"] == "alone", timeout=60)
    until(lambda: others[0].try_ask("POST /set/6?wait=2").status == 200)


def test_commands_use_a_node_that_is_cut_off_only_if_there_is_no_other(network, spawn, tmp_path):
    certificate = Certificate("peers", issuer=AUTHORITY)
    alone, *others = network.cluster(
        3, "--https", "0.0.0.0", *tls_options(tmp_path, certificate.chain, certificate.key_text())
    )
    client = network.host("10.0.0.9/24")
    client.set_names({"peers": ADDRESSES, "moving": ADDRESSES[:1]})

    def ask(*arguments):
        done = unum(arguments, wrapper=["timeout", str(DEFAULT_TIMEOUT), *client.nsenter])
        assert done.returncode == 0, done.stderr
        return done.stdout.strip(), done.stderr

    watched = spawn("watch peers", client.nsenter).output
    moved = spawn("watch moving", client.nsenter).output
    until(lambda: watched() and moved())
    until(lambda: sum(node.metrics()["unum_http_watchers"] for node in [alone, *others]) == 2 + 1)
    cut_off(network, alone, others)

    # Names come in random order, so one try would prove little.
    for addresses in [ADDRESSES] + [["peers"], ["--ca-file", tmp_path / "root.pem", "https://peers:8443"]] * 4:
        assert ask("get", *addresses) == ask("set", "6", *addresses) == ("6", "")
    assert alone.value() == "5" and "Value 6" in ask("members", *ADDRESSES)[0]
    for command in ["get"], ["members"], ["set", "5"]:
        assert "10.0.0.1:8080 is cut off" in ask(*command, "10.0.0.1", "10.0.0.9")[1]
    until(lambda: watched().endswith("6\n") and "cut off" in moved())
    assert "cut off" not in watched()
    client.set_names({"moving": ADDRESSES})
    until(lambda: moved().endswith("\n6\nunum: the watch follows the cluster again\n"))


def test_a_watch_leaves_a_node_that_is_cut_off_behind_a_load_balancer(network, spawn):
    alone, *others = nodes = network.cluster(3)
    client, target = network.join("10.0.0.9/24"), ADDRESSES[:1]

    def copy(source, sink):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def balance():
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection((target[0], 8080))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=copy, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 8080)) as listener:
        threading.Thread(target=balance, daemon=True).start()
        watched = spawn("watch", client.nsenter).output
        until(lambda: watched() and is_formed(nodes))
        cut_off(network, alone, others)
        until(lambda: "cut off" in watched())
        target[0] = ADDRESSES[1]
        until(lambda: watched().endswith("\n6\nunum: the watch follows the cluster again\n"))
        listener.shutdown(socket.SHUT_RDWR)


def test_a_command_that_keeps_running_follows_a_name_to_other_addresses(network, spawn):
    old, new = (network.host(f"{address}/24").start() for address in ADDRESSES[:2])
    client = network.host("10.0.0.9/24")
    client.set_names({"moving": ["10.0.0.1"]})
    watched = spawn("watch moving", client.nsenter).output
    until(watched)
    new.write(7)
    client.set_names({"moving": ["10.0.0.2"]})
    old.kill()
    until(lambda: "\n7\n" in watched())


def test_a_read_goes_on_to_the_next_node_if_one_takes_the_request_and_stays_silent(node):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        value = run(
            [PROGRAM, "get", f"127.0.0.1:{silent.getsockname()[1]}", node.url], timeout=DEFAULT_TIMEOUT, env=ENVIRONMENT
        )
    assert value == node.ask("GET /get").text


def test_a_dead_name_server_makes_a_command_slow_unless_it_has_an_address_and_is_named_as_the_cause(network):
    node = network.host("10.0.0.1/24").start()
    node.host.serve_names({name: ["10.0.0.1"] for name in ("one", "two")})
    client = network.host("10.0.0.9/24")
    network.host("10.0.0.53/24").drop("udp dport 53")

    def get(*addresses):
        done = unum(["get", *addresses], wrapper=["timeout", str(DEFAULT_TIMEOUT), *client.nsenter])
        return done.stdout + done.stderr

    client.resolv_conf.write_text("nameserver 10.0.0.53\nnameserver 10.0.0.1\noptions timeout:3\n")
    assert get("10.0.0.9", "one:1", "two") == "42\n" and "cannot look up the name of three:8080" in get("three")
    client.resolv_conf.write_text("nameserver 10.0.0.53\noptions timeout:30\n")
    assert get("10.0.0.1", "one") == get("one", "10.0.0.1") == "42\n"


@pytest.mark.parametrize(
    "command", ["get", "set 5", "add 1", "watch", "members", "history", "trace", "status", "health --voter a"]
)
def test_each_command_keeps_to_the_cluster_that_it_is_given(node, command):
    before, done = node.etag(), unum(f"{command} --cluster other {node.url}")
    assert done.returncode == 1 and "does not belong to the cluster" in done.stderr and node.etag() == before
