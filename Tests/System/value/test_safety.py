"""A node never gives a wrong response in silence, and shows what decides its safety."""

import re
import socket

import pytest

from unum_harness.certificates import Certificate
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, assert_fails, run, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def test_a_node_that_waits_for_the_value_shows_none_until_it_has_it(start):
    node = start("--size", "2")
    events, read = node.watch(), node.connect().send("GET /get", ACCEPT_JSON)
    assert (
        read.response().problem
        == node.ask("GET /readyz", ACCEPT_JSON).problem
        == node.ask("POST /set/5", ACCEPT_JSON).problem
        == Problem(503, "not_ready")
    )
    for line in "/get?after=0.1", "/check/42?else=403", "/check/1?else=403":
        assert node.ask(f"GET {line}").status == 503
    assert (
        not {"unum_value", "unum_generation"} & node.metrics().keys()
        and "stamp" not in node.ask("GET /members", ACCEPT_JSON).json
    )
    page = node.ask("GET /", "Accept: text/html").text.partition("<main>")[2].partition("<ol")[0]
    assert not re.search(r"\b42\b", page + node.ask("GET /").text + node.ask("GET /members").text)
    node.ask("POST /notify/7/3")
    assert next(events)["id"] == "3.7"
    response = node.ask("GET /get")
    assert (response.text, response.headers["unum-state"]) == ("7", "unready")


def test_a_read_waits_for_a_node_that_starts_and_a_stream_then_gets_the_initial_value(start):
    node = start("--join", "127.0.0.1:9")
    events = node.watch()
    assert node.ask("GET /get").headers["unum-state"] == "alone" and next(events)["id"] == "0.42"


def test_an_outgrown_size_and_a_refused_file_show_in_the_members_the_page_the_metrics_and_the_status(start, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{tmp_path.name}-{id(manager)}")
        manager.settimeout(DEFAULT_TIMEOUT)
        node = start(
            "--size",
            "1",
            tokens=f"write {'w' * 24}",
            wrapper=["setsid"],
            NOTIFY_SOCKET=f"@{tmp_path.name}-{id(manager)}",
        )
        start("--join", node.address)
        until(lambda: b"more than the size" in manager.recv(999))
        node.reload("tokens", "")
        warnings = "2 members are active, which is more than the size", "cannot use the new tokens"
        until(lambda: all(map(manager.recv(999).decode().__contains__, warnings)))
    for text in unum(f"members {node.url}").stdout, node.ask("GET /", "Accept: text/html").text.partition("<table>")[0]:
        assert all(warning in text for warning in warnings)
    assert (node.metrics()["unum_cluster_size"], node.metrics()['unum_alarm{alarm="secrets_refused"}']) == (1, 1)
    node.reload("tokens", f"write {'x' * 24}")
    until(lambda: node.metrics()['unum_alarm{alarm="secrets_refused"}'] == 0)


@pytest.mark.parametrize("option", ["--size=3", "--alone"], ids=["not ready", "ready"])
def test_the_log_and_the_health_check_say_that_the_machine_refuses_to_send(network, option):
    host = network.host("10.0.0.1/24")
    host.set_firewall("table inet test { chain leaving { type filter hook output priority 0; oifname != lo drop; }; }")
    node = host.start(option, "--join", "10.0.0.2", "--report-interval", "0")
    words = "host refuses to send datagrams to 10.0.0.2:7946 (Operation not permitted)"
    until(lambda: f"{node.name}'s {words}" in node.log() and node.is_ready() == (option == "--alone"))
    assert f"; its {words}" in unum("health", wrapper=host.nsenter).stdout


def test_a_directory_takes_another_cluster_only_without_a_write_and_members(start, tmp_path):
    data = ["--data", tmp_path / "my data"]
    start(*data).kill()
    start(*data, "--cluster", "old").await_writable().kill()
    message = assert_fails(unum([*ANY_PORTS.split(), *data, "--cluster", "new"]), ExitStatus.WRONG_DISK)
    assert "the name old" in message and "the name new" in message
    run(message.partition(" run ")[2])
    node = start(*data, "--cluster", "new")
    assert node.etag() == "0.42"
    start("--cluster", "new", "--join", node.address)
    until((tmp_path / "my data/members").exists)
    node.kill()
    assert_fails(unum([*ANY_PORTS.split(), *data]), ExitStatus.WRONG_DISK)


def test_a_voters_directory_is_refused_under_a_name_that_does_not_vote(start):
    (voter := start("--voters", "a", name="a", disk=True).await_writable()).kill()
    message = assert_fails(
        unum(f"{ANY_PORTS} --voters a --name a.example --data {voter.directory}/data"), ExitStatus.WRONG_DISK
    )
    assert "holds the votes of a," in message and "--name" in message


@pytest.mark.parametrize("name", ["lock", "value", "value.new", "cluster.new"])
def test_no_file_of_the_data_directory_is_opened_through_a_link(spawn, tmp_path, name):
    (other := tmp_path / "other").write_text("precious")
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / name).symlink_to(other)
    node = spawn(f"{ANY_PORTS} --data {tmp_path}/data")
    until(lambda: ("HTTP" if name.endswith(".new") else "it is a symbolic link") in node.output())
    assert other.read_text() == "precious"


@pytest.mark.parametrize("token", ["kX9v/Qe2LmZ7+aTb4RcY8wNd3HsJ6uPf", "unum_0f1e2d3c4b5a69788796a5b4c3d2e1f0"])
def test_no_message_shows_a_token(node, token):
    lines = [
        "{}",
        "set {}",
        "set 5 --for {} " + node.url,
        "get --secrets-dir {}",
        "get --ca-file {} " + node.url,
        "get http://me:{}@127.0.0.1",
        "get http://127.0.0.1?token={}",
        "get --token={}",
        "--secrets-dir {}",
        "--size {}",
        "serve {}",
    ]
    for line in lines:
        done = unum(line.replace("{}", token), node.directory)
        assert done.returncode != 0 and token[8:] not in done.stdout + done.stderr, line
    assert token[8:] not in node.ask(f"POST /set/{token}").text


def test_names_that_look_like_tokens_are_shown_whole(start):
    cluster, name = "ProdEuWest1KillSwitchV2", "3f2b8c1e-7a4d-4e9b-b1c6-5d8e2f7a9c30"
    first = start("--cluster", cluster, name=name)
    second = start("--cluster", cluster, "--join", first.address)
    until(lambda: all(name in node.log() and cluster in node.log() for node in (first, second)))
    assert cluster in unum(f"get --cluster {cluster} {start().url}").stderr


def test_with_a_certificate_from_any_source_no_token_goes_to_another_machine_in_cleartext(tmp_path):
    (tmp_path / "ca.crt").write_text(Certificate("localhost").chain)
    write_secret(tmp_path / "tokens", f"admin {'x' * 24}")
    for options, variables in [("--ca-file ca.crt", {}), ("--secrets-dir .", {}), ("", {"UNUM_CA_FILE": "ca.crt"})]:
        assert "without TLS" in assert_fails(
            unum(f"get {options} 192.0.2.1", tmp_path, UNUM_TOKEN_FILE="tokens", **variables), 64
        )
    assert "without TLS" in assert_fails(
        unum("health --http 192.0.2.1:8080 --token-file tokens --ca-file ca.crt", tmp_path), 64
    )


def test_on_a_nodes_machine_every_command_works_with_its_secrets_and_no_address(network, tmp_path):
    run(
        [
            "sh",
            "-ec",
            f"""{PROGRAM} keygen secrets; cd secrets; openssl req -x509 -newkey ed25519 -nodes -subj /CN=unum \
        -addext subjectAltName=DNS:h1,DNS:h2,DNS:h3 -keyout tls.key -out tls.crt""",
        ],
        cwd=tmp_path,
    )
    options = "--secrets-dir", tmp_path / "secrets", "--https", ":8443", "--voters", "h1,h2,h3", "--join", "10.0.0.1"
    nodes = [
        network.host(f"10.0.0.{number}/24").start(*options, "--data", tmp_path / f"d{number}") for number in (1, 2, 3)
    ]
    until(lambda: all(node.is_ready() for node in nodes))

    def ask(node, line):
        return unum(line, wrapper=node.host.nsenter, UNUM_SECRETS_DIR=str(tmp_path / "secrets"))

    assert ask(nodes[1], "set 0").stdout == "0\n"
    for line in "get", "add 0", "lock -- true", "members", "trace", "health", "health --voter h2":
        assert ask(nodes[0], line).returncode == 0, line
    until(lambda: ask(nodes[0], "status").returncode == 0)
    nodes[0].host.set_names({"h1": ["10.0.0.1"]})
    assert ask(nodes[0], "trace https://h1:8443").returncode == 0
    done = ask(nodes[0], "history")
    assert done.returncode == 0 and re.search("h2 +written by 127.0.0.1 as admin", done.stdout)
    nodes[1].host.set_firewall(
        "table inet test { chain arriving { type filter hook input priority 0; tcp dport 8443 reject; }; }"
    )
    done = ask(nodes[0], "history")
    assert done.returncode == 1 and "incomplete: cannot ask h2" in done.stderr


def test_a_watch_says_that_it_is_refused_and_goes_on(start, spawn, tmp_path):
    node = start(tokens=f"write {'w' * 24}", wrapper=["setsid"])
    without = spawn(f"watch {node.url}")
    stale = spawn(f"watch {node.url} --token-file {write_secret(tmp_path / 'old', 'write ' + 'w' * 24)}")
    node.await_watchers(2)
    node.reload("tokens", f"read {'r' * 24}")
    until(lambda: "wants a token" in without.output())
    until(lambda: "the nodes refuse this watch" in stale.output())
    node.kill()
    until(lambda: all("no node answers" in watch.output() for watch in (stale, without)))


def test_short_forms_of_addresses_and_times(node):
    assert unum(f"set 1 --for 1h30m --then 0 --etag :{node.port}").stdout.endswith(".1.5400000.0\n")
    assert (
        node.ask("POST /set/1?for=1d1s").etag.endswith(".86401000.0") and node.ask("POST /set/1?for=1h30").status == 400
    )
    assert f"write :{node.port}" in assert_fails(unum(f"get {node.port}"), 64)
    assert unum(f"members :{node.port}").stdout.startswith("Cluster unum\n")
