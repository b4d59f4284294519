"""What a newcomer types: `unum local` and then a command, mistyped words, and paths that do not exist yet."""

import json
import os
import re
import signal
import stat

import pytest

from unum_harness.commands import ExitStatus, unum, write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

# These variables start with UNUM_ and are not settings, but must not cause a warning.
HARMLESS_VARIABLES = {
    "UNUM_EMPTY": "",
    # `unum watch --exec` sets these.
    "UNUM_VALUE": "1",
    "UNUM_GENERATION": "1",
    "UNUM_PREVIOUS": "0",
    # Kubernetes sets these for the services "unum" and "unum-peers".
    "UNUM_SERVICE_HOST": "10.0.0.1",
    "UNUM_SERVICE_PORT_HTTP": "80",
    "UNUM_PORT": "tcp://10.0.0.1:80",
    "UNUM_PEERS_PORT_7946_UDP_ADDR": "10.0.0.1",
}


def json_log_entries(node, containing):
    return [json.loads(line) for line in node.log().splitlines() if containing in line]


@pytest.mark.parametrize(
    "options, port, get_pattern",
    [
        pytest.param([], 8080, "get", id="default port"),
        pytest.param(["--http", "127.0.0.1:9000"], 9000, "get 127.0.0.1:9000", id="other port"),
        pytest.param(["--http", ":8080"], 8080, "get", id="all addresses"),
    ],
)
def test_the_commands_that_a_local_cluster_suggests_work(host, options, port, get_pattern):
    local = host.start("local", "--nodes", 2, *options, port=port)
    until(lambda: "Ctrl-C" in local.log())

    get_command, status_command = re.findall(r"^  unum (.*)", local.log(), re.MULTILINE)

    assert re.fullmatch(get_pattern, get_command)
    until(lambda: unum(get_command, wrapper=host.nsenter).stdout == "42\n")
    assert "on 2 of 2 nodes" in host.run(f"{PROGRAM} {status_command}")


@pytest.mark.parametrize("http", [":8080", "10.0.0.1"])
def test_a_local_cluster_serves_other_hosts_if_its_address_says_so(network, http):
    client = network.host("10.0.0.2/24")
    local = network.host("10.0.0.1/24").start("local", "--nodes", 2, "--http", http, wait=False)
    until(lambda: "Ctrl-C" in local.log())

    client.run(f"{PROGRAM} set 5 --wait all 10.0.0.1:8080")

    assert client.run(f"{PROGRAM} get 10.0.0.1:8081") == "5"


@pytest.mark.parametrize("voters", [[], ["--voters", "1"]])
def test_a_write_waits_for_the_nodes_of_a_local_cluster_to_meet(host, voters):
    # Keep the nodes apart until the write has arrived. The first node waits for three seconds.
    host.drop("meta l4proto udp")
    local = host.start("local", "--nodes", 2, *voters, wait=False)
    until(lambda: "Ctrl-C" in local.log())
    connection = local.connect().send("POST /set/5")

    host.clear_firewall()

    assert connection.response().text == "5"


@pytest.mark.parametrize(
    "arguments, advice",
    [
        ("memebrs", "memebrs: no such command; use one of serve, local, "),
        ("help wacth", "wacth: no such command"),
        ("set 5 --wiat majority", "Did you mean '--wait'? (see unum help set)"),
        ("add --timeuot=1s -5", "Did you mean '--timeout'?"),
        ("set 5 -- --help", "Unexpected option '--help'"),
        ("set 5 --thn 3", "Did you mean '--then'?"),
        ("health --port 1", "an argument"),
        ("get --linearisable", "Did you mean '--linearizable'?"),
        ("get --token-f a", "Did you mean '--token-file'?"),
        ("get --seeds a", "Unknown option '--seeds'"),
        ("get --port 1", "an argument such as"),
        ("--data-dir x", "use --data <dir>"),
        ("--token a", "use --token-file"),
        ("set 5 --token a", "use --token-file"),
        ("--tls", "use --https"),
        ("get --tls", "https://"),
        ("get --http :1", "an argument such as"),
        ("set 5 --when 3", "'--then'?"),
        ("--voices a", "Unknown option '--voices' (see"),
        ("set 1 30m :1", "30m: a duration is not an address; give a time with --for"),
        ("set 1 :1 2hours", "2hours: a duration is not an address"),
        ("set 1 :1 00:30:00", "00:30:00: a duration is not an address; give a time with --for"),
        ("add 1 0x10 :1", "0x10: a number is not an address"),
        ("watch :1 -- true", "write --exec in its place"),
        ("get https://me:pass/word@a:1/b?token=c", "'https://…@a:1/…' is not the address"),
    ],
)
def test_a_mistyped_word_gets_advice_that_fits_the_command(arguments, advice):
    result = unum(arguments)

    assert result.returncode == ExitStatus.USAGE, result.stderr
    assert advice in result.stderr
    assert result.stderr.count("\n") == 1


def test_a_client_warns_of_unknown_variables_without_printing_their_values(node):
    unknown = {"UNUM_ADDRESS": "a", "UNUM_CACHE": "b", "UNUM_JSON": "1", "UNUM_TOKEN": "secret"}

    result = unum("get", UNUM_ADDR=node.url, **unknown, **HARMLESS_VARIABLES)

    assert result.returncode == 0
    assert result.stdout == f"{node.stamp().value}\n"
    for name, warning in zip(unknown, result.stderr.splitlines(), strict=True):
        assert warning.startswith(f"unum: {name} ")
    assert "secret\n" not in result.stderr
    assert "; clients read UNUM_ADDR, " in result.stderr


def test_the_variables_in_the_help_cause_no_warning():
    help_text = unum("--experimental-dump-help").stdout
    variables = {name: "x" for name in re.findall(r"UNUM_[A-Z_]+", help_text)}
    assert len(variables) > 5, "the pattern no longer finds the variables"

    result = unum("keygen", **variables)

    assert "is ignored" not in result.stderr


def test_a_plain_number_in_unum_port_is_not_mistaken_for_a_kubernetes_variable(node):
    result = unum(f"get {node.url}", UNUM_PORT="9000")

    assert "UNUM_PORT is ignored" in result.stderr


def test_a_node_logs_unknown_variables_and_suggests_the_right_ones(start):
    suggestions = {
        "UNUM_JOIN": "CLUSTER_ADDR",
        "UNUM_LOG_LEVEL": "LOG_LEVEL",
        "UNUM_SEEDS": "CLUSTER_ADDR",
        "UNUM_TOKEN_FILE": "TOKEN_FILE",
    }
    unknown = {name: "x" for name in suggestions}

    # UNUM_ADDR is meant for clients, and causes no warning.
    node = start("--log-format", "json", UNUM_ADDR="x", **unknown, **HARMLESS_VARIABLES)

    warnings = json_log_entries(node, containing="UNUM_")
    for name, warning in zip(unknown, warnings, strict=True):
        assert warning["message"].startswith(f"{name} ")
        # The warning ends by asking whether the suggested variable was meant.
        assert warning["message"].endswith(f" {suggestions[name]}?")


def test_a_json_log_line_has_an_event_and_fields(start):
    node = start("--log-format", "json", name="one")

    [entry] = json_log_entries(node, containing=f"UDP {node.address}, HTTP")

    assert entry["event"] == "started"
    assert entry["member"] == "one"
    assert entry["address"] == node.address


@pytest.mark.parametrize(
    "arguments, variables",
    [
        pytest.param("--http {taken} --bind 127.0.0.1:0", {"LOG_FORMAT": "json"}, id="a port in use"),
        pytest.param("serve --size x --log-format json", {}, id="a wrong value"),
        pytest.param("--log-format=json --unknown", {"LOG_FORMAT": "text"}, id="an unknown option"),
        pytest.param("local --nodes 0", {"LOG_FORMAT": "json"}, id="a local cluster"),
    ],
)
def test_a_json_log_has_the_reason_of_a_failed_start(node, arguments, variables):
    result = unum(arguments.format(taken=f"127.0.0.1:{node.port}"), **variables)

    *_, last = map(json.loads, result.stderr.splitlines())
    assert result.returncode != 0
    assert (last["level"], last["event"]) == ("error", "failed")


def test_a_client_beside_a_node_with_a_json_log_prints_its_error_as_text():
    assert unum("set x", LOG_FORMAT="json").stderr.startswith("unum: ")


def test_every_line_of_a_json_log_has_an_event(start, tmp_path):
    tokens = tmp_path / "tokens"
    write_secret(tokens, f"admin {'a' * 32}")
    node = start("--token-file", tokens, LOG_FORMAT="json", UNUM_SEEDS="x", NOTIFY_SOCKET=str(tmp_path / "missing"))

    write_secret(tokens, "not a token")
    until(lambda: "Keeping the old tokens" in node.log())
    write_secret(tokens, f"admin {'b' * 32}")
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the tokens" in node.log())
    node.stop()

    entries = [json.loads(line) for line in node.log().splitlines()]
    assert [entry for entry in entries if "event" not in entry] == []


def test_missing_directories_are_created(start, spawn, tmp_path):
    data_directory = tmp_path / "a/b/data"
    value_file = tmp_path / "c/d/value"

    node = start("--data", data_directory).await_writable()
    spawn(f"watch {node.url} --file {value_file}")

    assert stat.S_IMODE(data_directory.stat().st_mode) == 0o700
    until(value_file.exists)


@pytest.mark.parametrize(
    "arguments, message",
    [
        ("--data file/a/b", "file is not a directory"),
        ("--data file", "file is not a directory"),
        ("--data no-entry/a/b", "may not enter no-entry"),
        ("--data read-only/a/b", "may not write in read-only"),
        ("--token-file read-only/a/b", "there is no directory read-only/a"),
        ("get https://127.0.0.1:1 --ca-file file/ca", "file is not a directory"),
    ],
)
def test_an_error_names_the_part_of_the_path_that_is_wrong(tmp_path, arguments, message):
    (tmp_path / "file").touch()
    (tmp_path / "no-entry").mkdir(mode=0o600)
    (tmp_path / "read-only").mkdir(mode=0o500)
    wrapper = []
    if os.geteuid() == 0:
        # Drop the capabilities that let root ignore permissions.
        wrapper = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]

    result = unum(arguments, directory=tmp_path, wrapper=wrapper, BIND_ADDR="127.0.0.1:0", HTTP_ADDR="127.0.0.1:0")

    assert result.returncode != 0, result.stderr
    assert message in result.stderr
