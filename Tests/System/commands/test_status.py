"""`unum status` and `/status`, and the other commands that show the same count and alarms.

`--size` is the expected number of members. A node becomes ready once it has met a majority of them, or without a
majority if it has `--alone`. `start` names its nodes n1, n2 and so on.
"""

import json
import socket

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import ExitStatus, Outcome, assert_fails, outcome, unum, write_secret
from unum_harness.tools import clock
from unum_harness.waiting import until

READ_TOKEN = f"read {'r' * 24}\n"


@pytest.fixture
def oversized_cluster(start):
    """Three nodes with `--size 2`, which all hold 5."""
    n1 = start("--size", "2")
    n2 = start("--size", "2", "--join", n1.address)
    n3 = start("--size", "2", "--join", n1.address)
    until(lambda: n1.ask("POST /set/5?wait=3").status == 200)
    return [n1, n2, n3]


def unum_status(*nodes, **variables):
    urls = [node.url for node in nodes]
    return unum(["status", *urls], **variables)


def status_text(node):
    return node.ask("GET /status").text


def await_status(node, *phrases):
    """Waits until one response of /status has all the phrases, and returns its text."""

    def matching_text():
        text = status_text(node)
        return text if all(phrase in text for phrase in phrases) else None

    return until(matching_text)


def test_the_command_succeeds_once_the_cluster_is_complete_and_agrees_with_the_route(start):
    node = start("--size", "2", "--alone").await_writable()
    incomplete = unum_status(node)
    assert incomplete.returncode == ExitStatus.FAILURE
    assert ": on 1 of 2 nodes." in incomplete.stdout

    start("--size", "2", "--join", node.address)
    until(lambda: unum_status(node).returncode == 0)
    complete = unum_status(node)
    assert complete.stdout == status_text(node)
    assert complete.stdout.startswith("Cluster unum is healthy.\n")

    # Their JSON agrees too, including the fields of a timed write.
    timed_write = node.ask("POST /set/7?for=1h")
    assert timed_write.status == 200
    from_command = json.loads(unum(f"status --json {node.url}").stdout)
    from_route = node.cluster_status()
    assert from_command.keys() == from_route.keys()
    assert from_command["stamp"] == from_route["stamp"]
    assert from_command["left_ms"] > 0
    assert from_command["summary"] == "on 2 of 2 nodes"


def test_a_node_that_is_not_ready_gives_one_reason_and_shows_no_value(start):
    node = start("--size", "3")

    result = unum_status(node)

    assert result.returncode == ExitStatus.FAILURE
    assert "NOT healthy.\nn1 is not ready: " in result.stdout
    assert "Value" not in result.stdout
    # Later, an alarm replaces that reason.
    await_status(node, "NOT healthy.\nAlarm cut_off: ")


def test_status_gives_up_on_a_hung_node_after_five_seconds(start):
    node = start()
    node.process.pause()

    result = unum_status(node)

    assert "timed out after 5" in assert_fails(result, ExitStatus.NO_RESPONSE)


def test_a_pending_status_request_survives_a_half_close_and_a_shutdown(oversized_cluster):
    n1, n2, n3 = oversized_cluster

    # The client half-closes while n1 waits for n3.
    n3.process.pause()
    connection = n1.connect().send("GET /status").half_close()
    text = connection.response().text
    # The wording depends on whether n1 has declared n3 dead by now.
    assert "n3 did not answer n1." in text or "unreachable: n3." in text

    # n1 shuts down while it waits for n2. The response to /livez shows that n1 is reading the connection.
    n2.process.pause()
    write = n1.ask("POST /set/6")
    assert write.status == 200
    connection = n1.connect().send("GET /livez").send("GET /status")
    assert connection.response().status == 200
    exit_status = n1.stop()
    assert exit_status == 0
    assert connection.response().status in (200, 503), "the pending /status still gets a response"


@pytest.mark.parametrize("size, exit_status", [("1", 0), ("3", ExitStatus.FAILURE)], ids=["ready", "not ready"])
def test_health_shows_alarms_only_with_a_token_and_they_do_not_change_its_exit_status(
    start, tmp_path, size, exit_status
):
    # A key file with two keys raises the alarm `key_change_unfinished`.
    two_keys = unum("keygen").stdout + unum("keygen").stdout
    node = start("--size", size, tokens=READ_TOKEN, keys=two_keys)
    token_file = write_secret(tmp_path / "token", READ_TOKEN)
    health = f"health --http 127.0.0.1:{node.port}"
    until(lambda: "key_change_unfinished" in node.log())
    until(lambda: unum(health).returncode == exit_status)

    with_option = unum(f"{health} --token-file {token_file}")
    with_variable = unum(health, UNUM_TOKEN_FILE=token_file)
    for result in (with_option, with_variable):
        assert result.returncode == exit_status
        assert "\nAlarm key_change_unfinished: n1 accepts" in result.stdout

    without_token = unum(health)
    with_missing_file = unum(health, UNUM_TOKEN_FILE="/missing")
    with_token_for_another_node = unum(health, UNUM_TOKEN_FILE=token_file, UNUM_ADDR="elsewhere")
    for result in (without_token, with_missing_file, with_token_for_another_node):
        assert result.returncode == exit_status
        assert "Alarm" not in result.stdout
        assert result.stdout.count("\n") == 1
        assert result.stderr == ""


def test_the_origin_of_a_value_is_the_member_that_brought_it(start):
    n1 = start(without_size=True).await_writable()
    n2 = start("--join", n1.address)
    until(lambda: n2.stamp() == n1.stamp())

    def origin_on_n1():
        membership = n1.ask("GET /members", ACCEPT_JSON).json
        return membership["node"].get("origin")

    until(lambda: n2.write(7))

    until(lambda: origin_on_n1() == "brought by n2")


# Missing members


def test_a_dead_surplus_member_is_named_but_the_cluster_stays_healthy(oversized_cluster):
    n1, _, n3 = oversized_cluster
    write_before = unum(f"set 6 --wait all {n1.url}")
    assert outcome(write_before) == Outcome(status=0, stdout="6", stderr="")

    n3.kill()
    until(lambda: n1.statuses() == {"n1": "alive", "n2": "alive", "n3": "dead"})

    write_after = unum(f"set 7 --wait all {n1.url}")
    assert write_after.returncode == 0
    assert write_after.stdout == "7\n"
    assert "dead members may lack the write: n3;" in write_after.stderr

    status = n1.cluster_status()
    assert status["healthy"]
    assert status["summary"] == "on 2 of 2 nodes; down or unreachable: n3"
    assert [member["value"] for member in status["members"]] == [7, 7, None]


def test_a_node_that_has_lost_all_peers_is_unhealthy_even_before_its_alarm(start):
    node = start(without_size=True)
    peer = start("--join", node.address)
    until(lambda: len(node.alive_addresses()) == 2)

    peer.kill()
    until(lambda: len(node.alive_addresses()) == 1)

    text = status_text(node)
    assert "NOT healthy" in text
    assert "n1 is cut off, so its value may be out of date" in text


def test_without_a_size_neither_side_of_a_partition_is_healthy(network):
    def dead_members(node):
        return [member for member in node.members() if member["status"] == "dead"]

    one, two, three, four = network.cluster(4)

    network.partition([one, two], [three, four])

    for node in (one, three):
        until(lambda: len(dead_members(node)) == 2)
        text = status_text(node)
        assert "NOT healthy" in text
        assert "If gone for good, back up the value, and set --size (CLUSTER_SIZE) to 2" in text
        # Only /status judges the cluster. /members must say neither "healthy" nor "NOT healthy".
        assert "healthy" not in node.ask("GET /members").text


def test_a_member_that_left_is_named_only_while_the_cluster_is_too_small(oversized_cluster, start):
    n1, n2, n3 = oversized_cluster
    n2.kill()
    until(lambda: n1.statuses()["n2"] == "dead")

    n3.stop()
    # The most recent loss comes first.
    await_status(n1, "is down or unreachable (some of n3, n2)")

    start("--size", "2", "--join", n1.address)
    until(lambda: n1.cluster_status()["summary"] == "on 2 of 2 nodes; down or unreachable: n2")


def test_a_member_that_left_is_named_even_if_others_have_the_same_name(start):
    first = start("--size", "3", name="web")
    start("--size", "3", "--join", first.address, name="web")
    third = start("--size", "3", "--join", first.address, name="web")
    alarms.await_healthy(first)

    third.stop()

    await_status(first, "on 2 of 3 nodes", "\nweb was stopped. Start it")


def test_the_last_node_says_that_the_others_were_stopped(start):
    first = start("--size", "2")
    second = start("--size", "2", "--join", first.address)
    alarms.await_healthy(first)

    second.stop()

    await_status(first, "cannot reach n2 (stopped)", 'If gone for good, follow "Retire a host"')


def test_a_follower_that_cannot_reach_the_voters_does_not_make_the_quorum_seem_lost(network):
    nodes = network.cluster(5, "--size", 5, "--voters", "h1,h2,h3", disks=True).await_voters()
    *voters, follower, bridge = nodes
    # The follower stays a member through the bridge. Commands run on the bridge's host, and reach all nodes.
    network.partition(voters, [follower])
    alarms.await_raised(follower, "no_quorum", timeout=60)

    addresses = [node.host.address for node in (follower, *voters, bridge)]
    result = unum(["status", "--json", *addresses], wrapper=bridge.host.nsenter)

    states = [voter["state"] for voter in json.loads(result.stdout)["voters"]]
    assert result.returncode == ExitStatus.FAILURE
    assert states.count("voting") >= 2


# Stray nodes: the command gets their addresses, but they have not joined the cluster.


@pytest.mark.parametrize("options, state", [(["--alone"], "cut off"), ([], "not ready")])
def test_status_fails_for_a_stray_node_in_either_order_of_addresses(start, options, state):
    healthy = start().await_writable()
    stray = start("--size", "3", *options)
    until(lambda: "starting" not in stray.ask("GET /readyz").text)

    stray_last = unum_status(healthy, stray)
    stray_first = unum_status(stray, healthy)

    for result in (stray_last, stray_first):
        assert result.returncode == ExitStatus.FAILURE
        assert f"NOT healthy.\nn2 at {stray.url} is {state}." in result.stdout


def test_status_fails_for_a_stray_node_that_is_ready(start):
    first = start(without_size=True).await_writable()
    stray = start().await_writable()
    second = start("--join", first.address)
    until(lambda: unum_status(first, second).returncode == 0)

    result = unum_status(stray, first, second)

    assert result.returncode == ExitStatus.FAILURE
    assert f"n2 at {stray.url} runs apart from n1." in result.stdout


def test_status_fails_for_a_stray_node_that_refuses_the_token(start, tmp_path):
    token_file = write_secret(tmp_path / "token", READ_TOKEN)
    healthy = start(tokens=READ_TOKEN)
    stray = start(tokens=f"read {'x' * 24}\n")
    until(lambda: healthy.is_ready() and stray.is_ready())

    result = unum_status(healthy, stray, UNUM_TOKEN_FILE=token_file)

    assert result.returncode == ExitStatus.FAILURE
    assert f"{stray.url} refused a token that n1 accepts. Compare their token files." in result.stdout


def test_status_names_every_stray_node(start):
    healthy = start().await_writable()
    strays = [start("--size", "3"), start("--size", "3")]

    result = unum_status(healthy, *strays)

    for stray in strays:
        assert f"{stray.name} at {stray.url} is not ready." in result.stdout


# Addresses that do not answer


def test_an_address_at_which_nobody_listens_fails_the_status_in_json_too(start):
    node = start().await_writable()

    # No member has this IP address.
    result = unum(f"status --json {node.url} 127.0.0.2:1")

    status = json.loads(result.stdout)
    (problem,) = status["problems"]
    assert result.returncode == ExitStatus.FAILURE
    assert not status["healthy"]
    assert status["reason"] == "unhealthy"
    assert problem["kind"] == "address_fails"
    assert problem["nodes"] == ["127.0.0.2:1"]
    assert "nobody listens at 127.0.0.2:1." in problem["detail"]


def test_a_stalled_handshake_is_not_blamed_on_a_firewall(start):
    node = start().await_writable()

    with socket.create_server(("127.0.0.1", 0)) as silent_server:
        _, port = silent_server.getsockname()
        result = unum(f"status https://127.0.0.1:{port} {node.url}")

    assert result.returncode == ExitStatus.FAILURE
    assert f"the TLS handshake with https://127.0.0.1:{port} timed out" in result.stdout
    assert "firewall" not in result.stdout
    assert "MTU" not in result.stdout


# Notes and warnings, which leave the cluster healthy


def test_more_members_than_the_size_are_only_a_note(oversized_cluster):
    text = await_status(oversized_cluster[0], "is healthy.\n")

    assert "\nNote: 3 members are active, which is more than the size." in text


def test_a_cluster_of_one_warns_once_of_silent_seeds_and_is_healthy(start):
    node = start("--size", "1", "--join", "127.0.0.1:9")
    until(lambda: "no seed has answered (127.0.0.1:9)" in node.log())

    assert unum_status(node).returncode == 0
    assert node.log().count("no seed has answered") == 1


def test_a_draining_node_is_still_healthy(start):
    node = start("--drain", "600").await_writable()

    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)

    assert node.cluster_status()["healthy"]


@pytest.mark.skipif(not clock.library(), reason="it needs libfaketime")
def test_a_clock_that_is_days_ahead_is_a_note(start, tmp_path):
    node = start(without_size=True)
    library = clock.copy_library(tmp_path / "faketime.so")
    three_days_ahead = clock.variables(LD_PRELOAD=library, FAKETIME="+3d")

    start("--join", node.address, **three_days_ahead)

    await_status(node, "\nNote: A member's clock is or was days ahead")
