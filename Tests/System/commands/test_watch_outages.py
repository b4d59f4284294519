"""`unum watch --file`, with its defaults, follows its cluster and keeps running, whatever happens to nodes and secrets."""

import select
import socket

import pytest

from unum_harness.commands import unum, write_secret
from unum_harness.waiting import DEFAULT_TIMEOUT, until

TOKENS = f"read {'r' * 24}\n"


@pytest.fixture
def host(network):
    return network.host("10.0.0.1/24")


@pytest.fixture
def file(tmp_path):
    (tmp_path / "value").touch()
    return tmp_path / "value"


@pytest.fixture
def manager(host):
    """Stands in for systemd, at `@manager`."""
    with host.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("\0manager")
        manager.settimeout(2 * DEFAULT_TIMEOUT)
        yield manager


def test_it_follows_a_cluster_that_starts_over_and_the_next_write(host, spawn, file):
    node = host.start("--size", "1")
    node.write(5), node.write(1)
    watch = spawn(f"watch --file {file}", host.nsenter)
    until(lambda: file.read_text() == "1\n")
    node.start()
    until(lambda: file.read_text() == "42\n")
    assert "the cluster has lost" in watch.output()
    assert unum("set 0 --etag", wrapper=host.nsenter).stdout == "1.0\n"
    until(lambda: file.read_text() == "0\n")


def test_without_a_node_it_tells_systemd_that_it_has_started_and_why_it_fails(host, spawn, file, manager):
    watch = spawn(f"watch --file {file}", host.nsenter, NOTIFY_SOCKET="@manager")
    assert manager.recv(999).startswith(b"STATUS=no node answers, still trying: nobody listens")
    assert manager.recv(999).startswith(b"READY=1\nSTATUS=no node answers")
    host.start()
    until(lambda: manager.recv(999) == b"STATUS=")
    assert file.read_text() == "42\n"
    until(lambda: watch.output().endswith("the watch follows the cluster again\n"))


def test_while_all_is_well_it_stays_with_its_node_and_tells_systemd_nothing_more(host, spawn, file, manager):
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    host.start("--cluster", "shop", "--size", "1").await_writable()
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter, NOTIFY_SOCKET="@manager")
    assert manager.recv(999) == b"READY=1"
    # The node takes this port only at its next start.
    host.run("echo HTTP_ADDR=:8081 >> /etc/default/unum")
    # The timer outlasts several searches for the node, and the ten seconds after which a start counts as late.
    assert unum("set 1 --for 12s --then 7 :8080", wrapper=host.nsenter).returncode == 0
    until(lambda: file.read_text() == "7\n" or "now using" in watch.output(), timeout=12 + DEFAULT_TIMEOUT)
    assert "now using" not in watch.output()
    assert not select.select([manager], [], [], 0)[0], manager.recv(999)


def test_a_failed_search_for_its_node_leaves_the_status_once_the_node_is_back(host, spawn, file, manager):
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    spawn(f"watch --cluster shop --file {file}", host.nsenter, NOTIFY_SOCKET="@manager")
    until(lambda: b"no node answers" in manager.recv(999))
    host.run("echo HTTP_ADDR=:0 >> /etc/default/unum")
    until(lambda: b"with port 0" in manager.recv(999))
    host.start("--cluster", "shop", "--size", "1")
    until(lambda: manager.recv(999) == b"STATUS=")


def test_a_line_break_in_its_status_is_no_second_message_to_systemd(host, spawn, manager):
    host.start("--size", "1")
    spawn(["watch", "--exec", "/no\nSTOPPING=1\nprogram"], host.nsenter, NOTIFY_SOCKET="@manager")
    status = manager.recv(999).partition(b"STATUS=")[2]
    assert b"STOPPING=1" in status and b"\n" not in status


def test_it_waits_for_its_token_file_and_then_for_the_right_token(start, spawn, file, tmp_path):
    node = start(tokens=TOKENS)
    watch = spawn(f"watch {node.url} --token-file {tmp_path}/mine --file {file}")
    until(lambda: "cannot be read" in watch.output())
    write_secret(tmp_path / "mine", f"read {'x' * 24}\n")
    until(lambda: "refused the token" in watch.output())
    write_secret(tmp_path / "mine", TOKENS)
    until(lambda: file.read_text() == "42\n")


def test_it_finds_the_new_token_and_the_new_port_of_its_node(host, spawn, file):
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    node = host.start("--cluster", "shop")
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter)
    until(lambda: file.read_text() == "42\n")
    node.kill()
    node = host.start("--cluster", "shop", "--initial", "1", tokens=TOKENS)
    until(lambda: "wants a token" in watch.output())
    assert file.read_text() == "42\n"
    host.run(f"echo TOKEN_FILE={node.directory}/tokens >> /etc/default/unum")
    until(lambda: file.read_text() == "1\n")
    node.kill()
    host.start("--cluster", "shop", "--initial", "2", "--http", ":8081", port=8081)
    host.run("echo HTTP_ADDR=:8081 >> /etc/default/unum")
    until(lambda: file.read_text() == "2\n")


def test_at_a_new_port_it_does_not_go_back_for_a_node_that_is_cut_off(host, spawn, file):
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    node = host.start("--cluster", "shop")
    node.write(1)
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter)
    until(lambda: file.read_text() == "1\n")
    node.kill()
    host.start("--cluster", "shop", "--size", "3", "--alone", "--http", ":8081", port=8081)
    host.run("echo HTTP_ADDR=:8081 >> /etc/default/unum")
    until(lambda: "is cut off" in watch.output())
    assert file.read_text() == "1\n"


def test_it_takes_a_new_name_from_the_units_file_only_until_its_first_value(host, spawn, file):
    host.run("echo CLUSTER_NAME=typo > /etc/default/unum")
    node = host.start("--cluster", "shop")
    watch = spawn(f"watch --file {file}", host.nsenter)
    until(lambda: "cluster" in watch.output())
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    until(lambda: file.read_text() == "42\n")
    host.start("--cluster", "shop", "--initial", "1", "--bind", ":7947", "--http", ":8081", port=8081).write(2)
    host.run("cd /etc/default; echo CLUSTER_NAME=other > unum; echo HTTP_ADDR=:8081 > unum@shop")
    node.kill()
    until(lambda: file.read_text() == "2\n")


def test_it_keeps_to_its_cluster(host, spawn, file):
    node = host.start("--cluster", "staging")
    watch = spawn(f"watch --file {file}", host.nsenter)
    until(lambda: file.read_text() == "42\n")
    node.kill()
    host.start("--cluster", "production").write(7)
    until(lambda: "does not belong to the cluster" in watch.output())
    assert file.read_text() == "42\n"
