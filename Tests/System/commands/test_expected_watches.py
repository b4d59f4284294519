"""A node with `--expect-watch NAME` raises an alarm while no watch of that name is connected.

A watch holds a *stream* open: a request for /watch?name=NAME. It sends its heartbeats to /watch?alive=NAME.
"""

import os

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, bash_wrapper, write_secret
from unum_harness.project import PROGRAM
from unum_harness.tools.strace import strace
from unum_harness.waiting import DEFAULT_TIMEOUT, until

# In seconds. A node gives up on a silent watch after a minute.
SILENT_WATCH_TIMEOUT = 75


def test_a_watch_is_missing_unless_it_runs_with_a_valid_token(start, spawn, tmp_path):
    old_token = f"read {'r' * 24}"
    new_token = f"read {'s' * 24}"
    token_file = write_secret(tmp_path / "token", old_token)
    node = start("--expect-watch", "site", tokens=old_token, without_size=True)
    peer = start("--join", node.address)

    def await_missing():
        until(lambda: "watch_missing" in peer.ask("GET /status").text)

    await_missing()

    watch = spawn(f"watch {node.url} --name site --token-file {token_file} --file {tmp_path}/value")
    alarms.await_healthy(peer)

    node.reload("tokens", new_token)
    await_missing()

    token_file.write_text(new_token)
    alarms.await_healthy(peer)

    watch.terminate()
    await_missing()


def test_each_expected_name_needs_its_own_stream(start, spawn):
    node = start("--expect-watch", "a,b", "--expect-watch", "c&d")

    # "a" opens two streams and closes one, so it stays connected. Streams with no name or another name do not count.
    first_stream = node.connect().send("GET /watch?name=a")
    assert first_stream.head().status == 200
    node.watch()
    node.watch("?name=a")
    node.watch("?name=other")
    first_stream.close()

    # A web page on another site cannot pose as "b".
    for query in ("alive=b", "name=b"):
        response = node.ask(f"GET /watch?{query}", "Sec-Fetch-Site: cross-site")
        assert response.status == 403

    detail = alarms.await_raised(node, "watch_missing")
    assert detail == 'the watch "b" is not connected to n1; the watch "c&d" is not connected to n1'

    spawn(f"watch {node.url} --name b")
    spawn(f"watch {node.url} --name c&d")
    alarms.await_ended(node, "watch_missing")


# `--expect-watch` takes a list with commas and optional spaces, or the word "none".
@pytest.mark.parametrize("name", ["", "a,b", " a", "none"])
def test_a_name_that_no_node_can_expect_is_refused(spawn, name):
    watch = spawn(["watch", "--name", name])

    assert watch.wait(DEFAULT_TIMEOUT) == ExitStatus.USAGE
    assert watch.output().startswith("unum: --name")


def test_a_watch_counts_from_its_first_success_and_through_the_first_run_after_a_restart(start, spawn, tmp_path):
    node = start("--expect-watch", "site,other")
    gate = tmp_path / "gate"
    command = ["watch", node.url, "--name", "site", "--exec", "sh", "-c", f"until rm {gate}; do sleep 0.1; done"]
    only_the_other = 'the watch "other" is not connected to n1'

    def detail():
        return alarms.await_raised(node, "watch_missing")

    watch = spawn(command)
    until(lambda: 'the watch "site" is connected to n1, but' in detail())

    gate.touch()
    until(lambda: detail() == only_the_other)

    watch.terminate()
    until(lambda: 'the watch "site" is not connected' in detail())
    spawn(command)
    until(lambda: detail() == only_the_other)

    # The run has a process group of its own, so it would outlive the test.
    gate.touch()
    until(lambda: not gate.exists())


@pytest.mark.slow
def test_a_paused_watch_is_missing_but_one_with_a_slow_command_is_not(start, spawn):
    node = start("--expect-watch", "paused,slow")
    alarms.await_raised(node, "watch_missing")

    def is_slow_watch_connected():
        detail = alarms.await_raised(node, "watch_missing")
        return "slow" not in detail

    # The slow watch connects first, so it would also be the first to time out.
    slow_after_first_run = '[ -z "$UNUM_PREVIOUS" ] || sleep 600'
    spawn(["watch", node.url, "--name", "slow", "--timeout", "10m", "--exec", "sh", "-c", slow_after_first_run])
    until(is_slow_watch_connected)
    assert node.ask("POST /set/1").status == 200
    watch = spawn(f"watch {node.url} --name paused")
    alarms.await_ended(node, "watch_missing")
    assert [problem["kind"] for problem in node.cluster_status()["problems"]] == ["not_applied"]

    watch.pause()
    detail = alarms.await_raised(node, "watch_missing", timeout=SILENT_WATCH_TIMEOUT)
    assert detail == 'the watch "paused" is connected to n1, but its heartbeats do not arrive'

    watch.resume()
    alarms.await_ended(node, "watch_missing")


@pytest.mark.slow
def test_a_watch_is_missing_while_nobody_reads_its_output(start, spawn, tmp_path):
    node = start("--expect-watch", "site")
    alarms.await_raised(node, "watch_missing")
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    spawn(f"watch {node.url} --name site", wrapper=bash_wrapper(f'exec "$@" > {pipe}'))

    with pipe.open() as reader:
        alarms.await_healthy(node)
        alarms.await_raised(node, "watch_missing", timeout=SILENT_WATCH_TIMEOUT)

        assert reader.readline() == "42\n"
        alarms.await_healthy(node)


@pytest.mark.slow
def test_the_stream_of_an_unreachable_host_ends_after_a_minute(network, tmp_path):
    node, peer = network.cluster(2, EXPECT_WATCH="site")
    client = network.host("10.0.0.9/24")
    # The command fails after its first run, so `watch_failing` is raised for as long as the stream lasts.
    command = f'touch {tmp_path}/has-run; [ -z "$UNUM_PREVIOUS" ]'
    client.spawn([PROGRAM, "watch", node.address, "--name", "site", "--exec", "sh", "-c", command])
    until((tmp_path / "has-run").exists)
    assert node.ask("POST /set/1").status == 200
    detail = alarms.await_raised(node, "watch_failing")
    assert '"site on ' in detail

    node.host.drop(f"ip saddr {client.address}")
    until(lambda: "watch_failing" not in alarms.raised(node), timeout=SILENT_WATCH_TIMEOUT)
    alarms.await_raised(node, "watch_missing", seen_by=peer)

    network.heal()
    alarms.await_ended(node, "watch_missing", seen_by=peer)


def test_a_run_that_times_out_raises_an_alarm_even_if_it_cannot_be_killed(start, spawn):
    """A process on a hung file system cannot be killed. To simulate that, strace turns `kill` into a no-op."""
    node = start()
    without_kill = [*strace("kill", "retval=0"), "--daemonize"]

    watch = spawn(f"watch {node.url} --timeout 1s --exec sleep 60", wrapper=without_kill)

    alarms.await_raised(node, "watch_failing")
    # The watch prints this when a run has ended, so the alarm has come while the run was still going.
    assert "trying again" not in watch.output()
