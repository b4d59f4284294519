"""A node never silently serves a wrong value, uses a wrong directory or leaks a token, and it reports unsafe states.

A stamp or ETag such as "0.42" is "generation.value". A new node holds 0.42. `await_writable` writes 42.
"""

import contextlib
import re
import secrets

import pytest

from unum_harness import alarms
from unum_harness.certificates import Certificate
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, assert_fails, run, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM
from unum_harness.stamp import Stamp, Timer
from unum_harness.tools.notify_socket import NotifySocket
from unum_harness.waiting import until

TOKEN = "w" * 24
OTHER_TOKEN = "x" * 24
# A wrapper under which SIGHUP reloads a node's files. In a terminal, SIGHUP would stop the node.
WITHOUT_TERMINAL = ["setsid"]


def page_before(node, tag):
    """The HTML of the node's page, up to the first such tag."""
    html = node.ask("GET /", "Accept: text/html").text
    before_tag, _, _ = html.partition(tag)
    return before_tag


# Nodes that have no value yet


def assert_no_report_shows_a_value(node):
    assert "unum_value" not in node.metrics()
    assert "unum_generation" not in node.metrics()
    assert "stamp" not in node.ask("GET /members", ACCEPT_JSON).json

    initial_value = re.compile(r"\b42\b")
    # Search only the top of the page, because 42 may appear by chance in its styles or further down.
    _head, _, page_content = page_before(node, "<ol").partition("<main>")
    assert page_content
    assert not initial_value.search(page_content)
    assert not initial_value.search(node.ask("GET /").text)
    assert not initial_value.search(node.ask("GET /members").text)


def test_a_node_that_waits_for_the_clusters_value_does_not_serve_its_initial_value(start):
    node = start("--size", "2")
    events = node.watch()

    for line in "GET /get", "GET /readyz", "POST /set/5":
        assert node.ask(line, ACCEPT_JSON).problem == Problem(503, "not_ready")
    for line in "GET /get?after=0.1", "GET /check/42?else=403", "GET /check/1?else=403":
        assert node.ask(line).status == 503
    assert_no_report_shows_a_value(node)

    # The node serves a written value as soon as it learns one, here 7 of generation 3.
    node.ask("POST /notify/7/3")
    assert next(events)["id"] == "3.7"
    response = node.ask("GET /get")
    assert response.text == "7"
    assert response.headers["unum-state"] == "unready"


def test_a_new_node_whose_seed_is_silent_serves_no_value_until_a_write_is_forced(start):
    node = start("--join", "127.0.0.1:9")
    events = node.watch()

    response = node.ask("GET /get", ACCEPT_JSON)

    assert response.problem == Problem(503, "not_ready")
    until(lambda: "its seed 127.0.0.1:9 does not answer" in node.ask("GET /readyz").text)
    assert_no_report_shows_a_value(node)

    forced_write = node.ask("POST /set/5?force")
    assert next(events)["id"] == forced_write.etag
    assert node.ask("GET /get").headers["unum-state"] == "cut_off"


# Warnings


def await_notification(systemd, *phrases):
    def next_has_all_phrases():
        notification = systemd.receive()
        return all(phrase in notification for phrase in phrases)

    until(next_has_all_phrases)


def test_an_exceeded_size_and_an_invalid_token_file_show_in_every_report(start):
    size_warning = "2 members are active, which is more than the size"
    token_warning = "cannot use the new tokens"

    with contextlib.closing(NotifySocket(f"@{secrets.token_hex(8)}")) as systemd:
        node = start("--size", "1", tokens=f"write {TOKEN}", wrapper=WITHOUT_TERMINAL, NOTIFY_SOCKET=systemd.address)
        start("--join", node.address)
        await_notification(systemd, size_warning)
        node.reload("tokens", "")  # An empty token file is invalid.
        await_notification(systemd, size_warning, token_warning)

    members_output = unum(f"members {node.url}").stdout
    top_of_page = page_before(node, "<table>")
    for warning in size_warning, token_warning:
        assert warning in members_output
        assert warning in top_of_page
    assert node.metrics()["unum_cluster_size"] == 1
    assert node.metrics()['unum_alarm{alarm="secrets_refused"}'] == 1

    node.reload("tokens", f"write {OTHER_TOKEN}")
    until(lambda: alarms.gauges(node)["secrets_refused"] == 0)


@pytest.mark.parametrize("option, is_ready", [("--size=3", False), ("--alone", True)])
def test_the_log_and_the_health_check_report_that_the_host_refuses_to_send(network, option, is_ready):
    host = network.host("10.0.0.1/24")
    host.drop_outgoing("oifname != lo")

    node = host.start(option, "--join", "10.0.0.2", "--report-interval", "0")

    warning = "host refuses to send datagrams to 10.0.0.2:7946 (Operation not permitted)"
    until(lambda: f"{node.name}'s {warning}" in node.log())
    until(lambda: node.is_ready() == is_ready)
    assert f"; its {warning}" in unum("health", wrapper=host.nsenter).stdout


def test_a_watch_reports_that_it_is_refused_and_keeps_retrying(start, spawn, tmp_path):
    node = start(tokens=f"write {TOKEN}", wrapper=WITHOUT_TERMINAL)
    old_token_file = write_secret(tmp_path / "old", f"write {TOKEN}")
    # Reads need no token until the node has a read token.
    without_token = spawn(f"watch {node.url}")
    with_old_token = spawn(f"watch {node.url} --token-file {old_token_file}")
    node.await_watchers(2)

    node.reload("tokens", f"read {OTHER_TOKEN}")
    until(lambda: "wants a token" in without_token.output())
    until(lambda: "the nodes refuse this watch" in with_old_token.output())

    node.kill()
    until(lambda: "no node answers" in without_token.output())
    until(lambda: "no node answers" in with_old_token.output())


# Data directories


def assert_directory_is_refused(data, *options):
    """Asserts that a node with these options does not start on the directory, and returns the error message."""
    result = unum([*ANY_PORTS.split(), "--data", data, *options])
    return assert_fails(result, ExitStatus.WRONG_DISK)


def test_a_directory_is_tied_to_its_cluster_once_it_holds_a_write_or_members(start, tmp_path):
    data = tmp_path / "my data"

    # A directory with neither may be used under another cluster name.
    start("--data", data).kill()
    node = start("--data", data, "--cluster", "old")

    # A write ties it to that name.
    node.await_writable().kill()
    error = assert_directory_is_refused(data, "--cluster", "new")
    assert "the name old" in error
    assert "the name new" in error

    # The error ends with a command that resets the directory. It must work despite the space in the path.
    _, _, suggested_command = error.partition(" run ")
    run(suggested_command)
    node = start("--data", data, "--cluster", "new", without_size=True)
    assert node.etag() == "0.42"

    # A list of members ties the directory too.
    start("--cluster", "new", "--join", node.address)
    until((data / "members").exists)
    node.kill()
    assert_directory_is_refused(data)


def test_a_voters_directory_is_refused_under_a_name_that_does_not_vote(start):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    voter.kill()

    error = assert_directory_is_refused(voter.directory / "data", "--voters", "a", "--name", "a.example")

    assert "holds the votes of a," in error
    assert "--name" in error


@pytest.mark.parametrize(
    "name, expected_output",
    [
        ("lock", "it is a symbolic link"),
        ("value", "it is a symbolic link"),
        # A link in place of a temporary file does not prevent the start, so the node logs its HTTP port.
        ("value.new", "HTTP"),
        ("cluster.new", "HTTP"),
    ],
)
def test_no_file_of_the_data_directory_is_opened_through_a_link(spawn, tmp_path, name, expected_output):
    link_target = tmp_path / "target"
    link_target.write_text("unchanged")
    data = tmp_path / "data"
    data.mkdir()
    (data / name).symlink_to(link_target)

    process = spawn(f"{ANY_PORTS} --data {data}")

    until(lambda: expected_output in process.output())
    assert link_target.read_text() == "unchanged"


# Secrets


@pytest.mark.parametrize("token", ["kX9v/Qe2LmZ7+aTb4RcY8wNd3HsJ6uPf", "unum_0f1e2d3c4b5a69788796a5b4c3d2e1f0"])
def test_an_error_shows_at_most_the_start_of_a_misplaced_token(node, token):
    visible_length = 8
    secret_part = token[visible_length:]
    commands = [
        token,
        f"set {token}",
        f"set 5 --for {token} {node.url}",
        f"get --secrets-dir {token}",
        f"get --ca-file {token} {node.url}",
        f"get http://me:{token}@127.0.0.1",
        f"get http://127.0.0.1?token={token}",
        f"get --token={token}",
        f"set --json {token}",
        f"status {node.url} {token}",
        f"status --json {node.url} {token}",
        f"--secrets-dir {token}",
        f"--size {token}",
        f"serve {token}",
    ]

    for command in commands:
        result = unum(command, directory=node.directory)
        assert result.returncode != ExitStatus.SUCCESS, command
        assert secret_part not in result.stdout + result.stderr, command
    assert secret_part not in node.ask(f"POST /set/{token}").text


def test_names_that_look_like_tokens_are_not_redacted(start):
    cluster_name = "ProdEuWest1KillSwitchV2"
    node_name = "3f2b8c1e-7a4d-4e9b-b1c6-5d8e2f7a9c30"

    first = start("--cluster", cluster_name, name=node_name, without_size=True)
    second = start("--cluster", cluster_name, "--join", first.address)
    for node in first, second:
        until(lambda: node_name in node.log() and cluster_name in node.log())

    node_of_other_cluster = start()
    result = unum(f"get --cluster {cluster_name} {node_of_other_cluster.url}")
    assert cluster_name in result.stderr


@pytest.mark.parametrize(
    "command, variables",
    [
        ("get --ca-file ca.crt 192.0.2.1", {"UNUM_TOKEN_FILE": "tokens"}),
        ("get --secrets-dir . 192.0.2.1", {"UNUM_TOKEN_FILE": "tokens"}),
        ("get 192.0.2.1", {"UNUM_TOKEN_FILE": "tokens", "UNUM_CA_FILE": "ca.crt"}),
        ("health --http 192.0.2.1:8080 --token-file tokens --ca-file ca.crt", {}),
    ],
)
def test_a_command_with_a_ca_certificate_sends_no_token_to_another_host_in_cleartext(tmp_path, command, variables):
    (tmp_path / "ca.crt").write_text(Certificate("localhost").chain)
    write_secret(tmp_path / "tokens", f"admin {TOKEN}")

    result = unum(command, directory=tmp_path, **variables)

    error = assert_fails(result, ExitStatus.USAGE)
    assert "without TLS" in error


def start_voters_with_secrets(network, secrets_directory):
    """Creates keys, tokens and a self-signed certificate, and starts the voters h1, h2 and h3 with them."""
    run([PROGRAM, "keygen", secrets_directory])
    run(
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=unum"
        " -addext subjectAltName=DNS:h1,DNS:h2,DNS:h3 -keyout tls.key -out tls.crt",
        cwd=secrets_directory,
    )
    options = ["--secrets-dir", secrets_directory, "--https", ":8443", "--voters", "h1,h2,h3", "--join", "10.0.0.1"]
    nodes = [network.host(f"10.0.0.{number}/24").start(*options, disk=True) for number in (1, 2, 3)]
    until(lambda: all(node.is_ready() for node in nodes))
    return nodes


def test_on_a_nodes_host_every_command_needs_only_the_secrets_directory(network, tmp_path):
    secrets_directory = tmp_path / "secrets"
    h1, h2, _ = start_voters_with_secrets(network, secrets_directory)

    def run_on(node, command):
        return unum(command, wrapper=node.host.nsenter, UNUM_SECRETS_DIR=secrets_directory)

    assert run_on(h2, "set 0").stdout == "0\n"
    for command in "get", "add 0", "lock -- true", "members", "health":
        assert run_on(h1, command).returncode == ExitStatus.SUCCESS, command
    until(lambda: run_on(h1, "status").returncode == ExitStatus.SUCCESS)

    h1.host.set_names({"h1": ["10.0.0.1"]})
    assert run_on(h1, "members https://h1:8443").returncode == ExitStatus.SUCCESS

    result = run_on(h1, "history")
    assert result.returncode == ExitStatus.SUCCESS
    assert re.search("h2 +written by 127.0.0.1 as admin", result.stdout)

    # If a member's HTTPS port is blocked, `history` does not fall back to HTTP.
    h2.host.set_firewall(
        "table inet test { chain incoming { type filter hook input priority 0; tcp dport 8443 reject; }; }"
    )
    result = run_on(h1, "history")
    assert result.returncode == ExitStatus.FAILURE
    assert "incomplete: cannot ask h2" in result.stderr


# Short forms


def test_a_duration_may_have_several_parts_if_each_has_a_unit(node):
    result = unum(f"set 1 --for 1h30m --then 0 --etag :{node.port}")
    stamp = Stamp.parse(result.stdout)
    assert stamp.value == 1
    assert stamp.timer == Timer(milliseconds=90 * 60 * 1000, then=0)

    # Without `then`, this write inherits the 0 from the running timer.
    response = node.ask("POST /set/1?for=1d1s")
    assert response.stamp.timer == Timer(milliseconds=(24 * 3600 + 1) * 1000, then=0)

    response = node.ask("POST /set/1?for=1h30")
    assert response.status == 400

    node.write(0)  # Leave no timer on the shared node.


def test_a_port_without_a_host_needs_a_colon(node):
    with_colon = unum(f"members :{node.port}")
    without_colon = unum(f"get {node.port}")

    assert with_colon.stdout.startswith("Cluster unum\n")
    error = assert_fails(without_colon, ExitStatus.USAGE)
    assert f"write :{node.port}" in error
