"""A node with `--expect-watch` has an alarm while a watch of that name does not follow it."""

import pytest

from unum_harness import alarms
from unum_harness.project import PROGRAM
from unum_harness.tools.strace import strace
from unum_harness.waiting import until


def test_a_watch_is_missing_before_its_start_without_a_valid_token_and_after_its_stop(start, spawn, tmp_path):
    (token := tmp_path / "token").touch(0o600)
    token.write_text(f"read {'r' * 24}")
    node = start("--expect-watch", "site", tokens=token.read_text())
    other = start("--join", node.address)

    def await_missing():
        until(lambda: "watch_missing" in other.ask("GET /status").text)

    await_missing()
    watch = spawn(["watch", node.url, "--name", "site", "--token-file", token, "--file", tmp_path / "value"])
    alarms.await_healthy(other)
    node.reload("tokens", f"read {'s' * 24}")
    await_missing()
    token.write_text(f"read {'s' * 24}")
    alarms.await_healthy(other)
    watch.terminate()
    await_missing()


def test_each_name_needs_a_stream_of_its_own(start, spawn):
    node = start("--expect-watch", "a,b", "--expect-watch", "c&d")
    first = node.connect().send("GET /watch?name=a")
    assert first.head().status == 200
    for query in "", "?name=a", "?name=other":
        node.watch(query)
    first.close()
    assert node.ask("GET /watch?alive=b", "Sec-Fetch-Site: cross-site").status == 403
    assert node.ask("GET /watch?name=b", "Sec-Fetch-Site: cross-site").status == 403
    facts = alarms.await_raised(node, "watch_missing")
    assert facts == f'the watch "b" is not connected to {node.name}; the watch "c&d" is not connected to {node.name}'
    for name in "b", "c&d":
        spawn(["watch", node.url, "--name", name])
    alarms.await_ended(node, "watch_missing")


@pytest.mark.parametrize("name", ["", "a,b", " a", "none"])
def test_a_name_that_no_node_can_expect_is_refused(spawn, name):
    watch = spawn(["watch", "--name", name])
    assert watch.wait(20) == 64 and watch.output().startswith("unum: --name")


@pytest.mark.slow
def test_a_paused_watch_is_missing_but_one_with_a_slow_command_is_not(start, spawn):
    node = start("--expect-watch", "paused,slow")
    alarms.await_raised(node, "watch_missing")
    spawn(["watch", node.url, "--name", "slow", "--timeout", "10m", "--exec", "sleep", "600"])
    until(lambda: "slow" not in alarms.await_raised(node, "watch_missing"))
    watch = spawn(["watch", node.url, "--name", "paused"])
    alarms.await_healthy(node)
    watch.pause()
    facts = alarms.await_raised(node, "watch_missing", timeout=75)
    assert facts == f'the watch "paused" is connected to {node.name}, but its heartbeats do not arrive'
    watch.resume()
    alarms.await_healthy(node)


@pytest.mark.slow
def test_the_stream_of_a_host_that_has_vanished_ends_after_a_minute(network):
    node, other = network.cluster(2, EXPECT_WATCH="site")
    host = network.host("10.0.0.9/24")
    host.spawn([PROGRAM, "watch", "10.0.0.1", "--name", "site", "--exec", "false"])
    assert '"site on ' in alarms.await_raised(node, "watch_failing")
    node.host.drop("ip saddr 10.0.0.9")
    until(lambda: "watch_failing" not in alarms.raised(node), timeout=75)
    alarms.await_raised(node, "watch_missing", seen_by=other)
    network.heal()
    alarms.await_ended(node, "watch_missing", seen_by=other)


def test_a_run_that_outlasts_its_timeout_is_an_alarm_before_it_has_ended(start, spawn):
    """A process on a hung file system cannot be killed. Here the watch's signals do nothing instead."""
    node = start()
    without_signals = [*strace("kill", "retval=0"), "-D"]
    watch = spawn(f"watch {node.url} --timeout 1s --exec sleep 60", wrapper=without_signals)
    alarms.await_raised(node, "watch_failing")
    assert "trying again" not in watch.output()
