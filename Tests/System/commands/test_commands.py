"""The client commands as a script or a person at a terminal uses them: what they print, and their exit statuses.

A stamp or ETag such as "0.42" is "generation.value". A new node holds 0.42. `await_writable` writes 42.
`start` names its nodes n1, n2 and so on.
"""

import json
import re

import pytest

from unum_harness.commands import ExitStatus, assert_fails, bash_wrapper, unum, write_secret
from unum_harness.waiting import DEFAULT_TIMEOUT, until

CLOSED_ADDRESS = "127.0.0.1:1"
INT64_MAX = 2**63 - 1


def assert_prints(result, stdout):
    assert result.returncode == 0, result
    assert result.stdout == stdout
    assert result.stderr == ""


# Nodes that do not respond


def test_get_and_watch_fail_if_no_node_responds():
    get = unum(f"get {CLOSED_ADDRESS}")
    watch = unum(f"watch {CLOSED_ADDRESS}")

    assert "No node answered" in assert_fails(get, ExitStatus.NO_RESPONSE)
    assert watch.returncode == ExitStatus.NO_RESPONSE


@pytest.mark.parametrize("arguments, reason", [(CLOSED_ADDRESS, "unavailable"), ("30m", "usage")])
def test_the_json_of_a_failed_status_is_not_healthy(arguments, reason):
    failure = json.loads(unum(f"status --json {arguments}").stdout)

    assert failure["healthy"] is False
    assert failure["reason"] == reason


@pytest.mark.parametrize("command", ["get", "set 1", "status", "history", "members", "health"])
def test_the_json_of_a_command_at_another_cluster_has_that_reason(node, command):
    failure = json.loads(unum(f"{command} --json --cluster other {node.url}").stdout)

    assert failure["reason"] == "other_cluster"


# Writes


def test_a_write_with_too_few_copies_is_applied_and_has_its_own_exit_status(start):
    node = start()

    result = unum(f"set -5 {node.url} --wait 2 --timeout 1ms")

    assert result.returncode == ExitStatus.NOT_AS_ASKED
    assert result.stderr.startswith("unum: Written: 1 of the ")
    expected = f'{{"generation":{node.stamp().generation},"state":"ready","text":"-5","value":-5}}\n'
    assert unum(f"get {node.url} --json").stdout == expected


def test_the_json_of_a_write_with_too_few_copies_has_its_receipt(start):
    node = start()

    failure = json.loads(unum(f"set 5 {node.url} --wait 2 --timeout 1ms --json").stdout)

    assert failure["reason"] == "too_few_copies"
    assert failure["state"] == "ready"
    assert failure["shortfalls"] == ["too_few_copies"]
    assert (failure["value"], failure["copies"], failure["wanted"]) == (5, 1, 2)


def test_a_write_that_may_have_been_applied_is_not_repeated_on_the_next_node(start, spawn):
    first = start().await_writable()
    second = start()

    # The nodes are separate clusters, so `--wait 2` never gets its second copy. The command must not fail over, even
    # though 6 s is longer than it usually waits for a silent node.
    for timeout in ("1ms", "6s"):
        result = unum(f"set 4 {first.url} {second.url} --wait 2 --timeout {timeout}")
        assert result.returncode == ExitStatus.NOT_AS_ASKED
        assert "unum: Written: " in result.stderr

    # The first node dies before it responds.
    write = spawn(f"set 5 {first.url} {second.url} --wait 2 --timeout 300s")
    until(lambda: first.value() == "5")
    first.kill()
    assert write.wait(DEFAULT_TIMEOUT) == ExitStatus.UNKNOWN_OUTCOME
    assert "unknown" in write.output()

    assert second.etag() == "0.42"


def test_advice_to_force_a_write_names_the_option_instead_of_the_query_parameter(start):
    # One node of three is no majority, so it refuses plain writes.
    node = start("--size", "3")
    cause = "Not written: n1 has just started, and reaches no other node."
    until(lambda: node.ask("POST /set/1").text == f"{cause} To write now, add ?force.\n")

    refused = unum(f"set 1 {node.url}")
    assert assert_fails(refused, ExitStatus.FAILURE) == f"unum: {cause} To write now, add --force.\n"

    with_two_addresses = unum(f"set 1 {CLOSED_ADDRESS} {node.url}")
    error = assert_fails(with_two_addresses, ExitStatus.FAILURE)
    assert error.count("Not written") == 1

    forced = unum(f"set 1 --force {node.url}")
    assert forced.returncode == 0


def test_a_forced_write_accepts_a_timeout_that_it_does_not_need(start):
    node = start()

    result = unum(f"set 1 --force --timeout 5s {node.url}")

    assert result.stdout == "1\n"


def test_the_exit_status_of_an_agreed_write_says_whether_it_was_applied(start):
    node = start("--voters", "n1", "--initial", "7.10", disk=True)
    until(lambda: node.linearizable_read().status == 200)

    def expect_output(arguments, stdout):
        result = unum(f"{arguments} {node.url}")
        assert_prints(result, stdout)

    def expect_conflict(arguments):
        result = unum(f"{arguments} {node.url}")
        assert_fails(result, ExitStatus.CONFLICT)

    expect_output("add -3", "7\n")
    expect_output("get --etag", "8.7\n")
    expect_conflict("set 1 --if 7.10")
    expect_conflict("add 1 --if 8.6")
    expect_conflict(f"add {INT64_MAX}")  # It would overflow.
    expect_output("set -1 --if 8.7", "-1\n")
    expect_output("add 3 --if 9.-1 --wait all", "2\n")
    expect_output("get --linearizable --etag --timeout 2m", "10.2\n")
    expect_output("add 1 --etag --timeout 1m", "11.3\n")
    expect_output("set 5 --if 11.3 --etag --wait all --timeout 1m", "12.5\n")

    conflict = json.loads(unum(f"set 1 --if 7.10 --json {node.url}").stdout)
    assert (conflict["reason"], conflict["generation"], conflict["value"]) == ("condition_failed", 12, 5)

    # Both of these additions are applied, although the commands fail.
    too_few_copies = unum(f"add 1 --wait 2 --timeout 1s {node.url}")
    output_lost = unum(f"add 1 {node.url}", wrapper=bash_wrapper('exec "$@" > /dev/full'))
    assert too_few_copies.returncode == ExitStatus.NOT_AS_ASKED
    assert output_lost.returncode == ExitStatus.UNKNOWN_OUTCOME
    assert node.etag() == "14.7"


@pytest.mark.parametrize(
    "options, missing",
    [
        pytest.param([], "--voters", id="no voters"),
        pytest.param(["--voters", "n1,bert,carl"], "bert", id="no quorum"),
    ],
)
def test_a_command_that_needs_a_quorum_says_what_is_missing(start, options, missing):
    node = start(*options, disk=True)
    until(node.is_ready)

    for arguments in ("add 1", "set --bit 0 on", "set 1 --if 0.42 --timeout 1s", "get --linearizable"):
        result = unum(f"{arguments} {node.url}")
        assert missing in assert_fails(result, ExitStatus.FAILURE)

    assert node.etag() == "0.42"


# unum watch


def test_watch_prints_each_change_as_json(node, spawn):
    node.write(42)
    watch = spawn(f"watch {node.url} --json")
    until(lambda: watch.output().endswith('"value":42}\n'))

    node.write(5)

    until(lambda: watch.output().endswith('"value":5}\n'))


def test_watch_exits_when_its_reader_closes_the_pipe(node, spawn):
    node.write(42)

    pipeline = spawn(f"watch {node.url}", bash_wrapper('{ "$@"; echo "status $?" >&2; } | head -1'))

    until(lambda: pipeline.output() == "42\nstatus 0\n")


def test_a_watch_that_changes_nodes_skips_older_stamps(start, spawn):
    first = start().await_writable()
    second = start().await_writable()
    seen = first.write(6)
    watch = spawn(f"watch {first.url} {second.url}", bash_wrapper('exec "$@" 2> /dev/null'))
    until(lambda: watch.output().endswith("6\n"))

    first.kill()
    second.await_watchers(1)
    second.ask(f"POST /notify/3/{seen.generation - 1}")
    assert second.value() == "3"
    second.write(9)

    until(lambda: watch.output().endswith("6\n9\n"))


# unum health


def test_health_prints_one_line_for_a_ready_node(node):
    with_option = unum(f"health --http 127.0.0.1:{node.port}")
    with_variable = unum("health", HTTP_ADDR=f"127.0.0.1:{node.port}")

    for result in (with_option, with_variable):
        assert result.returncode == 0
        assert re.fullmatch("ready: .*\n", result.stdout)
        assert result.stderr == ""


def test_health_prints_one_line_for_a_closed_port():
    result = unum(f"health --http {CLOSED_ADDRESS}")

    assert result.returncode == ExitStatus.FAILURE
    assert result.stdout == f"not ready: nobody listens at {CLOSED_ADDRESS}\n"
    assert result.stderr == ""


def test_the_json_of_health_says_whether_the_check_has_passed(node):
    ready = json.loads(unum(f"health --json {node.url}").stdout)
    closed = json.loads(unum(f"health --json {CLOSED_ADDRESS}").stdout)
    wrong_usage = json.loads(unum(f"health --json --http {CLOSED_ADDRESS} {node.url}").stdout)

    assert (ready["passed"], ready["alarms"]) == (True, [])
    assert (closed["passed"], closed["reason"]) == (False, "unavailable")
    assert (wrong_usage["passed"], wrong_usage["reason"]) == (False, "usage")


def test_health_times_out_on_a_silent_server(silent_address):
    result = unum(f"health --http {silent_address}")

    assert result.returncode == ExitStatus.FAILURE
    assert f"{silent_address} timed out after 2" in result.stdout


def test_a_node_that_waits_for_others_is_alive_but_not_ready(start):
    node = start("--size", "3", "--join", CLOSED_ADDRESS)

    readiness = unum("health", HTTP_ADDR=f"127.0.0.1:{node.port}")
    liveness = unum("health --live", HTTP_ADDR=f"127.0.0.1:{node.port}")

    assert readiness.returncode == ExitStatus.FAILURE
    assert liveness.returncode == 0
    assert liveness.stdout.startswith("alive\n")
    assert liveness.stderr == ""


def test_a_failed_liveness_check_says_where_the_address_came_from():
    result = unum("health --live", HTTP_ADDR=CLOSED_ADDRESS)

    origin = f"The node was chosen by HTTP_ADDR={CLOSED_ADDRESS} in the environment"
    assert result.returncode == ExitStatus.FAILURE
    assert result.stdout == f"not alive: nobody listens at {CLOSED_ADDRESS}. {origin}.\n"


# All commands


def test_commands_authenticate_with_tokens_that_survive_a_failed_reload(start, tmp_path):
    write_token = f"write {'w' * 24}\n"
    read_token = f"read {'r' * 24}\n"
    right_file = write_secret(tmp_path / "right", write_token)
    wrong_file = write_secret(tmp_path / "wrong", f"write {'x' * 24}\n")
    node = start(tokens=write_token + read_token)
    node.reload("tokens", "write\n")  # The line lacks its token.
    until(lambda: "Keeping the old tokens: --token-file " in node.log())

    with_variable = unum(f"set 6 {node.url}", UNUM_TOKEN_FILE=right_file)
    with_option = unum(f"get {node.url} --token-file {right_file}")
    without_token = unum(f"status {node.url}")
    with_wrong_token = unum(f"status {node.url} --token-file {wrong_file}")

    assert with_variable.stdout == "6\n"
    assert with_option.stdout == "6\n"
    assert "wants a token. Name a file with one in --token-file" in assert_fails(without_token, ExitStatus.FAILURE)
    assert "refused the token" in assert_fails(with_wrong_token, ExitStatus.FAILURE)


@pytest.mark.parametrize(
    "command, failure_status", [("health --http", ExitStatus.FAILURE), ("get", ExitStatus.NO_RESPONSE)]
)
def test_a_command_needs_twelve_files_however_many_processors_there_are(node, command, failure_status):
    arguments = f"{command} 127.0.0.1:{node.port}"
    many_processors = {"NIO_SINGLETON_GROUP_LOOP_COUNT": "32"}

    too_few = unum(arguments, wrapper=["prlimit", "--nofile=8"], **many_processors)
    enough = unum(arguments, wrapper=["prlimit", "--nofile=12"], **many_processors)

    assert too_few.returncode == failure_status
    assert "this process may open 8 files, and needs 12; raise ulimit -n" in too_few.stdout + too_few.stderr
    assert enough.returncode == 0
