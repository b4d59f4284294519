"""What a newcomer types: `unum local` and then a command, mistyped words, and paths that do not exist yet."""

import json
import os
import re

import pytest

from unum_harness.commands import run, unum
from unum_harness.project import PROGRAM
from unum_harness.waiting import until


@pytest.mark.parametrize("options", [(), ("--http-port", 9000)])
def test_the_commands_in_the_greeting_of_a_local_cluster_find_it(network, options):
    local = network.host("10.0.0.1/24").start("local", "--nodes", 2, *options, port=options[-1] if options else 8080)
    until(lambda: "Ctrl-C" in local.log())
    get, members = (line.split()[1:] for line in local.log().splitlines() if line.startswith("  unum "))
    assert options or get == ["get"]
    until(lambda: unum(get, wrapper=local.host.nsenter).stdout == "42\n")
    assert "node1" in run([*local.host.nsenter, PROGRAM, *members])


@pytest.mark.parametrize(
    "line, advice",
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
        ("get https://me:pass/word@a:1/b?token=c", "'https://…@a:1/…' is not the address"),
    ],
)
def test_a_mistyped_word_gets_one_of_that_commands_own(line, advice):
    done = unum(line)
    assert done.returncode == 64 and advice in done.stderr and done.stderr.count("\n") == 1, done.stderr


NO_MISTAKES = {
    "UNUM_VALUE": "1",
    "UNUM_GENERATION": "1",
    "UNUM_PREVIOUS": "0",
    "UNUM_EMPTY": "",
    "UNUM_SERVICE_HOST": "10.0.0.1",
    "UNUM_SERVICE_PORT_HTTP": "80",
    "UNUM_PORT": "tcp://10.0.0.1:80",
    "UNUM_PEERS_PORT_7946_UDP_ADDR": "10.0.0.1",
}


def test_a_client_warns_of_unknown_variables_without_their_values_and_goes_on(node):
    done = unum(
        "get", UNUM_ADDR=node.url, UNUM_ADDRESS="a", UNUM_CACHE="b", UNUM_JSON="1", UNUM_TOKEN="secret", **NO_MISTAKES
    )
    assert (done.returncode, done.stdout) == (0, f"{node.etag().split('.')[1]}\n")
    assert [line.split()[1] for line in done.stderr.splitlines()] == [
        "UNUM_ADDRESS",
        "UNUM_CACHE",
        "UNUM_JSON",
        "UNUM_TOKEN",
    ]
    assert "secret\n" not in done.stderr and "; clients read UNUM_ADDR, " in done.stderr


def test_no_variable_that_a_help_names_gets_a_warning():
    named = set(re.findall(r"UNUM_[A-Z_]+", unum("--experimental-dump-help").stdout))
    assert len(named) > 5 and "is ignored" not in unum("keygen", **dict.fromkeys(named, "x")).stderr


def test_a_port_number_is_not_taken_for_a_variable_of_kubernetes(node):
    assert "UNUM_PORT is ignored" in unum(f"get {node.url}", UNUM_PORT="9000").stderr


def test_a_node_warns_in_its_log_and_names_its_own_variables(start):
    variables = NO_MISTAKES | dict.fromkeys(
        ["UNUM_ADDR", "UNUM_JOIN", "UNUM_LOG_LEVEL", "UNUM_SEEDS", "UNUM_TOKEN_FILE"], "x"
    )
    node = start("--log-format", "json", **variables)
    words = [json.loads(line)["message"].split() for line in node.log().splitlines() if "UNUM_" in line]
    assert [(line[0], line[-1]) for line in words] == [
        ("UNUM_JOIN", "CLUSTER_ADDR?"),
        ("UNUM_LOG_LEVEL", "LOG_LEVEL?"),
        ("UNUM_SEEDS", "CLUSTER_ADDR?"),
        ("UNUM_TOKEN_FILE", "TOKEN_FILE?"),
    ]


def test_a_log_line_in_json_has_its_event_and_fields(start):
    node = start("--log-format", "json", name="one")
    (line,) = [json.loads(line) for line in node.log().splitlines() if f"UDP {node.address}, HTTP" in line]
    assert line.items() >= {"event": "started", "member": "one", "address": node.address}.items()


def test_directories_are_made_as_needed(start, spawn, tmp_path):
    node = start("--data", tmp_path / "a/b/data").await_writable()
    assert (tmp_path / "a/b/data").stat().st_mode & 0o777 == 0o700
    spawn(f"watch {node.url} --file {tmp_path}/c/d/value")
    until((tmp_path / "c/d/value").exists)


@pytest.mark.parametrize(
    "line, words",
    [
        ("--data file/a/b", "file is not a directory"),
        ("--data file", "file is not a directory"),
        ("--data shut/a/b", "may not enter shut"),
        ("--data fixed/a/b", "may not write in fixed"),
        ("--token-file fixed/a/b", "there is no directory fixed/a"),
        ("get https://127.0.0.1:1 --ca-file file/ca", "file is not a directory"),
    ],
)
def test_an_error_names_the_part_of_the_path_that_is_wrong(tmp_path, line, words):
    (tmp_path / "file").touch()
    (tmp_path / "shut").mkdir(0o600)
    (tmp_path / "fixed").mkdir(0o500)
    ordinary = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    done = unum(line, tmp_path, ordinary, BIND_ADDR="127.0.0.1:0", HTTP_ADDR="127.0.0.1:0")
    assert done.returncode != 0 and words in done.stderr, done.stderr
