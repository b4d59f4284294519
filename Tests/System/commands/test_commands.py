"""The client commands as a script or a person at a terminal uses them: what they print, and their exit statuses."""

import contextlib
import http.server
import json
import re
import socket
import threading

import pytest

from unum_harness.commands import assert_fails, bash_wrapper, run, unum, write_secret
from unum_harness.waiting import DEFAULT_TIMEOUT, until

NOBODY = "127.0.0.1:1"


def test_a_write_with_too_few_copies_has_its_own_status_and_a_needless_timeout_does_no_harm(start):
    node = start()
    lonely = unum(f"set -5 {node.url} --wait 2 --timeout 1ms")
    assert lonely.returncode == 5 and lonely.stderr.startswith("unum: Written: 1 of the ")
    assert unum(f"get {node.url} --json").stdout == '{"generation":1,"text":"-5","value":-5}\n'
    assert unum(f"set 1 --force --timeout 5s {node.url}").stdout == "1\n"


def test_the_next_node_is_asked_when_one_does_not_respond(node):
    assert unum(f"get {NOBODY} {node.url}/").returncode == unum("get", UNUM_ADDR=f"{NOBODY},{node.url}").returncode == 0
    assert "No node answered" in assert_fails(unum(f"get {NOBODY}"), 2)
    assert unum(f"watch {NOBODY}").returncode == 2


def test_a_write_that_may_have_been_applied_is_not_repeated_on_the_next_node(start, spawn):
    one, two = start().await_writable(), start()
    # The second timeout is longer than the silence after which a node counts as gone.
    for timeout in "1ms", "6s":
        done = unum(f"set 4 {one.url} {two.url} --wait 2 --timeout {timeout}")
        assert done.returncode == 5 and "unum: Written: " in done.stderr
    write = spawn(f"set 5 {one.url} {two.url} --wait 2 --timeout 300s")
    until(lambda: one.etag() == "4.5")
    one.kill()
    assert write.wait(DEFAULT_TIMEOUT) == 3 and "unknown" in write.output() and two.etag() == "0.42"


@contextlib.contextmanager
def fake_node(status, body, kind="application/json"):
    """The address of a server that calls itself a ready node, and gives this response to every request."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status)
            self.send_header("Unum-State", "ready")
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_the_first_node_after_a_power_cut_advises_forcing_in_the_readers_terms(start):
    node = start("--size", "3")
    cause = "Not written: n1 has just started, and reaches no other node."
    until(lambda: node.ask("POST /set/1").text == f"{cause} To write now, add ?force.\n")
    assert assert_fails(unum(f"set 1 {node.url}"), 1) == f"unum: {cause} To write now, add --force.\n"
    assert assert_fails(unum(f"set 1 {NOBODY} {node.url}"), 1).count("Not written") == 1
    assert unum(f"set 1 --force {node.url}").returncode == 0


def test_an_unconfirmed_write_without_a_receipt_is_unknown():
    with fake_node(504, json.dumps({"reason": "too_few_copies", "detail": "Too few."})) as address:
        assert "unum: Outcome unknown: " in assert_fails(unum(f"set 5 --wait 2 {address}"), 3)


def test_a_write_whose_receipt_is_hidden_is_known_by_its_shortfalls():
    problem = {"reason": "too_few_copies", "detail": "Hidden.", "shortfalls": ["too_few_copies", "of_a_later_release"]}
    with fake_node(504, json.dumps(problem)) as address:
        assert "Hidden" in assert_fails(unum(f"set 5 --wait 2 {address}"), 5)


def test_a_node_of_another_cluster_does_not_hide_that_ours_is_down():
    with fake_node(409, json.dumps({"reason": "other_cluster", "detail": "Not ours."})) as address:
        assert f". Nobody listens at {NOBODY}." in assert_fails(unum(f"get {address} {NOBODY}"), 1)


def test_watchers_show_changes_and_end_when_nobody_reads(start, spawn):
    node = start().await_writable()
    watch = spawn(f"watch {node.url} --json")
    piped = spawn(f"watch {node.url}", bash_wrapper('{ "$@"; echo "status $?" >&2; } | head -1'))
    until(lambda: watch.output().endswith('"value":42}\n') and piped.output() == "42\nstatus 0\n")
    node.ask("POST /set/5")
    until(lambda: watch.output().endswith('"value":5}\n'))


def test_a_watcher_that_changes_nodes_does_not_go_back(start, spawn):
    first, second = start().await_writable(), start().await_writable()
    first.ask("POST /set/6")
    watch = spawn(f"watch {first.url} {second.url}", bash_wrapper('exec "$@" 2> /dev/null'))
    until(lambda: watch.output().endswith("6\n"))
    first.kill()
    second.await_watchers(1)
    # The stamp 2.3 is below 2.6.
    second.ask("POST /set/3")
    second.ask("POST /set/9")
    until(lambda: watch.output().endswith("6\n9\n"))


def test_trace_says_what_a_node_did_and_starts_no_pool_of_threads(start):
    # Only NIO's shared pools would start a thread for each processor. These variables simulate 64.
    node = start(NIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT=64, NIO_SINGLETON_GROUP_LOOP_COUNT=64).await_writable()
    whole = unum(f"trace {node.url}").stdout
    assert ": set 42\n" in whole and "Nothing in this time" not in whole
    assert unum(f"trace {node.url} --about n1 --last 4s").stdout.endswith("the replay ended in the node's own state.\n")
    assert '"exact":true' in unum(f"trace {node.url} --about n1 --last 600s --json").stdout
    assert unum(f"trace {node.url} --about n9").stdout.startswith("Nothing in this time mentions n9; ")
    threads = run(f"cat /proc/{node.process.pid}/task/*/comm || true").splitlines()
    assert 0 < len(threads) < 32 and not any("SGLTN" in name for name in threads)


def test_commands_send_their_token_and_a_broken_file_changes_no_token(start, tmp_path):
    tokens = f"write {'w' * 24}\n"
    node = start(tokens=tokens + f"read {'r' * 24}\n")
    file = write_secret(tmp_path / "mine", tokens)
    node.reload("tokens", "write\n")
    until(lambda: "Keeping the old tokens: --token-file " in node.log())
    assert (
        unum(f"set 6 {node.url}", UNUM_TOKEN_FILE=file).stdout
        == unum(f"get {node.url} --token-file {file}").stdout
        == "6\n"
    )
    assert "wants a token. Name a file with one in --token-file" in assert_fails(unum(f"status {node.url}"), 1)
    wrong = write_secret(tmp_path / "wrong", f"write {'x' * 24}\n")
    assert "refused the token" in assert_fails(unum(f"status {node.url} --token-file {wrong}"), 1)


def test_health_is_one_line_for_a_ready_node_a_closed_port_and_a_silent_server(node):
    for done in unum(f"health --http 127.0.0.1:{node.port}"), unum("health", HTTP_ADDR=f"127.0.0.1:{node.port}"):
        assert (done.returncode, done.stderr) == (0, "") and re.fullmatch("ready: .*\n", done.stdout)
    done = unum(f"health --http {NOBODY}")
    assert (done.returncode, done.stdout, done.stderr) == (1, f"not ready: nobody listens at {NOBODY}\n", "")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        done = unum(f"health --http {address}")
    assert done.returncode == 1 and f"{address} timed out after 2" in done.stdout


def test_a_node_that_waits_for_others_is_alive_but_not_ready(start):
    address = f"127.0.0.1:{start('--size', '3', '--join', NOBODY).port}"
    assert unum("health", HTTP_ADDR=address).returncode == 1
    done = unum("health --live", HTTP_ADDR=address)
    assert (done.returncode, done.stderr) == (0, "") and done.stdout.startswith("alive\n")
    done = unum("health --live", HTTP_ADDR=NOBODY)
    origin = f"The node was chosen by HTTP_ADDR={NOBODY} in the environment"
    assert (done.returncode, done.stdout) == (1, f"not alive: nobody listens at {NOBODY}. {origin}.\n")
    assert "cannot be used with --voter" in unum("health --live --voter a").stderr


@pytest.mark.parametrize("command, status", [("health --http", 1), ("get", 2)])
def test_a_command_needs_twelve_files_however_many_processors_there_are(node, command, status):
    few, enough = (
        unum(
            f"{command} 127.0.0.1:{node.port}",
            wrapper=["prlimit", f"--nofile={files}"],
            NIO_SINGLETON_GROUP_LOOP_COUNT="32",
        )
        for files in (8, 12)
    )
    assert (few.returncode, enough.returncode) == (status, 0)
    assert "this process may open 8 files, and needs 12; raise ulimit -n" in few.stdout + few.stderr


def test_the_status_of_an_agreed_write_says_whether_it_was_applied(start):
    node = start("--voters", "n1", "--initial", "7.10", disk=True)
    until(lambda: node.linearizable_read().status == 200)
    for line, status, output in [
        ("add -3", 0, "7\n"),
        ("get --etag", 0, "8.7\n"),
        ("set 1 --if 7.10", 4, ""),
        ("add 1 --if 8.6", 4, ""),
        (f"add {2**63 - 1}", 4, ""),
        ("set -1 --if 8.7", 0, "-1\n"),
        ("add 3 --if 9.-1 --wait all", 0, "2\n"),
        ("get --linearizable --etag --timeout 2m", 0, "10.2\n"),
        ("add 1 --etag --timeout 1m", 0, "11.3\n"),
        ("set 5 --if 11.3 --etag --wait all --timeout 1m", 0, "12.5\n"),
    ]:
        done = unum(f"{line} {node.url}")
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (status, output, bool(status)), line
    assert '"condition_failed"' in unum(f"set 1 --if 7.10 --json {node.url}").stdout
    assert unum(f"add 1 --wait 2 --timeout 1s {node.url}").returncode == 5
    assert unum(f"add 1 {node.url}", wrapper=bash_wrapper('exec "$@" > /dev/full')).returncode == 3
    assert node.etag() == "14.7"


@pytest.mark.parametrize("options, missing", [((), "--voters"), (("--voters", "n1,bert,carl"), "bert")])
def test_a_write_that_cannot_be_agreed_says_what_is_missing(start, options, missing):
    node = start(*options, disk=True)
    until(node.is_ready)
    for line in "add 1", "set 1 --if 0.42 --timeout 1s", "get --linearizable":
        assert missing in assert_fails(unum(f"{line} {node.url}"), 1)
    assert node.etag() == "0.42"
