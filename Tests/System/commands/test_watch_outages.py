"""`unum watch --file` keeps running and follows its cluster, whatever happens to nodes, config files and tokens.

A watch without an address finds its node in the config file /etc/default/unum. A new node holds the value 42.
`node.start()` kills a running node, and starts it again.
"""

import contextlib
import shutil
import time

import pytest

from unum_harness import alarms
from unum_harness.commands import unum, write_secret
from unum_harness.tools.notify_socket import NotifySocket
from unum_harness.waiting import DEFAULT_TIMEOUT, until

READ_TOKEN = f"read {'r' * 24}\n"
STATUS_CLEARED = "STATUS="


@pytest.fixture
def file(tmp_path):
    """An empty file for `--file`."""
    path = tmp_path / "value"
    path.touch()
    return path


@pytest.fixture
def systemd(host):
    """Receives the notifications of a process on the host."""
    with contextlib.closing(NotifySocket("@systemd", host.socket, timeout=2 * DEFAULT_TIMEOUT)) as notify_socket:
        yield notify_socket


def await_value(file, value):
    until(lambda: file.read_text() == f"{value}\n")


def add_setting(host, setting):
    host.run(f"echo {setting} >> /etc/default/unum")


def test_a_watch_keeps_a_lost_value_and_fails_until_the_next_write(host, spawn, file, systemd):
    node = host.start("--size", "1").await_writable()
    node.write(1)
    watch = spawn(f"watch --file {file}", host.nsenter, NOTIFY_SOCKET=systemd.address)
    await_value(file, 1)

    # The node has no disk, so a restart resets it to the initial value.
    node.start()
    alarms.await_raised(node, "watch_failing")
    assert file.read_text() == "1\n"
    assert "Write the value again, or restart the watch" in watch.output()
    until(lambda: "behind this watch" in systemd.receive())

    node.write(0)
    await_value(file, 0)
    alarms.await_ended(node, "watch_failing")
    systemd.await_message(STATUS_CLEARED)


def test_a_watch_ends_the_timer_of_a_lost_write_and_goes_on_failing(host, spawn, file):
    node = host.start("--size", "1").await_writable()
    spawn(f"watch --file {file}", host.nsenter)
    # The timer outlasts the node's restart, and the five seconds before the watch fails.
    seconds = 12
    written_at = time.monotonic()
    assert node.ask(f"POST /set/1?for={seconds}s&then=7").status == 200
    await_value(file, 1)

    node.start()
    alarms.await_raised(node, "watch_failing")

    until(lambda: file.read_text() == "7\n", timeout=seconds + DEFAULT_TIMEOUT)
    assert time.monotonic() - written_at >= seconds
    # A long poll gives a faulty watch the time to withdraw its report, and shows that the node's value stays.
    assert node.ask(f"GET /get?after={node.etag()}&wait=2s").status == 204
    assert "watch_failing" in alarms.raised(node)


def test_a_watch_follows_voters_that_have_started_over(host, spawn, file):
    lost = host.start("--voters", "a", name="a", disk=True).await_writable()
    for _ in range(5):
        lost.write(0)
    spawn(f"watch --file {file}", host.nsenter)
    await_value(file, 0)

    lost.kill()
    shutil.rmtree(lost.directory / "data")
    node = lost.start().await_writable()

    # Voters count by one, so both writes have lower generations than the watch's stamp.
    for value in (1, 2):
        node.write(value)
        await_value(file, value)


def test_a_watch_without_a_node_tells_systemd_that_it_has_started_and_why_it_fails(host, spawn, file, systemd):
    watch = spawn(f"watch --file {file}", host.nsenter, NOTIFY_SOCKET=systemd.address)
    assert systemd.receive().startswith("STATUS=no node answers, still trying: nobody listens")
    assert systemd.receive().startswith("READY=1\nSTATUS=no node answers")

    host.start()

    systemd.await_message(STATUS_CLEARED)
    assert file.read_text() == "42\n"
    until(lambda: watch.output().endswith("the watch follows the cluster again\n"))


def test_a_watch_begins_at_once_with_the_value_of_an_unready_node(host, spawn, file, systemd):
    # The node has got a value, but waits for a majority. The file is older still.
    node = host.start("--size", "3")
    node.ask("POST /notify/1/9")
    until(lambda: node.value() == "1")
    file.write_text("0\n")

    spawn(f"watch --file {file}", host.nsenter, NOTIFY_SOCKET=systemd.address)

    # The unit that is ordered after the watch must find that value.
    until(lambda: systemd.receive().startswith("READY=1"))
    assert file.read_text() == "1\n"
    assert not node.is_ready()


def test_a_healthy_watch_stays_with_its_node_and_notifies_systemd_only_once(host, spawn, file, systemd):
    add_setting(host, "CLUSTER_NAME=shop")
    host.start("--cluster", "shop", "--size", "1").await_writable()
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter, NOTIFY_SOCKET=systemd.address)
    assert systemd.receive() == "READY=1"

    # The node would use this port only after a restart.
    add_setting(host, "HTTP_ADDR=:8081")
    # Let time pass: enough for several reads of the config file, and more than the 10 s that a watch's start may take.
    seconds = 12
    timed_write = unum(f"set 1 --for {seconds}s --then 7 :8080", wrapper=host.nsenter)
    assert timed_write.returncode == 0
    until(lambda: file.read_text() == "7\n", timeout=seconds + DEFAULT_TIMEOUT)

    assert "now using" not in watch.output(), "the watch has switched to another address"
    assert not systemd.has_message(), systemd.receive()


def test_a_config_error_is_cleared_from_the_status_once_the_node_responds(host, spawn, file, systemd):
    add_setting(host, "CLUSTER_NAME=shop")
    spawn(f"watch --cluster shop --file {file}", host.nsenter, NOTIFY_SOCKET=systemd.address)
    until(lambda: "no node answers" in systemd.receive())
    add_setting(host, "HTTP_ADDR=:0")
    until(lambda: "with port 0" in systemd.receive())

    host.start("--cluster", "shop", "--size", "1")

    systemd.await_message(STATUS_CLEARED)


def test_a_line_break_in_the_status_cannot_inject_a_message_to_systemd(host, spawn, systemd):
    host.start("--size", "1")

    spawn(["watch", "--exec", "/no\nSTOPPING=1\nprogram"], host.nsenter, NOTIFY_SOCKET=systemd.address)

    _, _, status = systemd.receive().partition("STATUS=")
    assert "STOPPING=1" in status
    assert "\n" not in status


def test_a_watch_waits_for_its_token_file_and_then_for_the_right_token(start, spawn, file, tmp_path):
    node = start(tokens=READ_TOKEN)
    token_file = tmp_path / "token"

    watch = spawn(f"watch {node.url} --token-file {token_file} --file {file}")
    until(lambda: "cannot be read" in watch.output())

    write_secret(token_file, f"read {'x' * 24}\n")
    until(lambda: "refused the token" in watch.output())

    write_secret(token_file, READ_TOKEN)
    await_value(file, 42)


def test_a_watch_finds_a_new_token_and_a_new_port_in_the_config_file(host, spawn, file):
    add_setting(host, "CLUSTER_NAME=shop")
    node = host.start("--cluster", "shop")
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter)
    await_value(file, 42)

    # The node restarts with tokens.
    node.kill()
    node = host.start("--cluster", "shop", "--initial", "1", tokens=READ_TOKEN)
    until(lambda: "wants a token" in watch.output())
    assert file.read_text() == "42\n"
    add_setting(host, f"TOKEN_FILE={node.directory}/tokens")
    await_value(file, 1)

    # The node restarts on another port.
    node.kill()
    host.start("--cluster", "shop", "--initial", "2", "--http", ":8081", port=8081)
    add_setting(host, "HTTP_ADDR=:8081")
    await_value(file, 2)


def test_a_watch_ignores_the_older_value_of_an_isolated_node_on_a_new_port(host, spawn, file):
    add_setting(host, "CLUSTER_NAME=shop")
    node = host.start("--cluster", "shop")
    node.write(1)
    watch = spawn(f"watch --cluster shop --file {file}", host.nsenter)
    await_value(file, 1)

    node.kill()
    host.start("--cluster", "shop", "--size", "3", "--alone", "--http", ":8081", port=8081)
    add_setting(host, "HTTP_ADDR=:8081")

    until(lambda: "is cut off" in watch.output())
    assert file.read_text() == "1\n"


def test_a_watch_accepts_a_new_cluster_name_only_before_its_first_value(host, spawn, file):
    host.run("echo CLUSTER_NAME=typo > /etc/default/unum")
    old_node = host.start("--cluster", "shop")
    watch = spawn(f"watch --file {file}", host.nsenter)
    until(lambda: "cluster" in watch.output(), description="the watch complains about the cluster's name")

    # The watch has no value yet, so it accepts the corrected name.
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    await_value(file, 42)

    # Another cluster takes over the config file. The watch follows "shop" to its new config file and port.
    new_node = host.start("--cluster", "shop", "--initial", "1", "--bind", ":7947", "--http", ":8081", port=8081)
    new_node.write(2)
    host.run("echo CLUSTER_NAME=other > /etc/default/unum")
    host.run("echo HTTP_ADDR=:8081 > /etc/default/unum@shop")
    old_node.kill()
    await_value(file, 2)


def test_a_watch_refuses_another_cluster_at_the_same_address(host, spawn, file):
    staging = host.start("--cluster", "staging")
    watch = spawn(f"watch --file {file}", host.nsenter)
    await_value(file, 42)

    staging.kill()
    production = host.start("--cluster", "production")
    production.write(7)

    until(lambda: "does not belong to the cluster" in watch.output())
    assert file.read_text() == "42\n"


def test_without_tls_a_second_stream_carries_the_token_at_once_if_the_first_has_needed_it(host, spawn, file, tmp_path):
    """Otherwise a balancer that takes turns could give its connected node only the tries without the token."""
    token_file = write_secret(tmp_path / "token", READ_TOKEN)
    fields = "Unum-State: cut_off\r\nUnum-Cluster: unum\r\nConnection: close\r\n"
    denial = f"HTTP/1.1 401 Unauthorized\r\n{fields}WWW-Authenticate: Bearer\r\nContent-Length: 0\r\n\r\n"
    stream = f'HTTP/1.1 200 OK\r\n{fields}\r\nevent: value\ndata: {{"generation":1,"value":1}}\n\n'
    had_token = []

    with host.socket() as balancer, contextlib.ExitStack() as connections:
        balancer.bind(("10.0.0.1", 8080))
        balancer.listen()
        balancer.settimeout(DEFAULT_TIMEOUT)
        spawn(f"watch 10.0.0.1 --token-file {token_file} --file {file}", host.nsenter)
        for response in denial, stream, stream:
            connection = connections.enter_context(balancer.accept()[0])
            had_token.append(b"Bearer" in connection.recv(4096))
            connection.sendall(response.encode())

    assert had_token == [False, True, True]
