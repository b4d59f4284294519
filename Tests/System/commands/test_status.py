"""`unum status` and `/status`, and the other commands that show the same count and alarms."""

import json

import pytest

from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import Outcome, assert_fails, outcome, unum, write_secret
from unum_harness.tools import clock
from unum_harness.waiting import until


@pytest.fixture
def three(start):
    """Three nodes of a cluster of size 2, which all hold 5."""
    first = start("--size", "2")
    nodes = [first, *(start("--size", "2", "--join", first.address) for _ in range(2))]
    until(lambda: first.ask("POST /set/5?wait=3").status == 200)
    return nodes


def test_the_command_and_the_route_say_the_same_and_the_status_follows_the_count(start):
    first = start("--size", "2", "--alone").await_writable()
    done = unum(["status", first.url])
    assert done.returncode == 1 and ": on 1 of 2 nodes." in done.stdout
    start("--size", "2", "--join", first.address)
    until(lambda: unum(["status", first.url]).returncode == 0)
    text = unum(["status", first.url]).stdout
    assert text == first.ask("GET /status").text and text.startswith("Cluster unum is healthy.\n")
    assert first.ask("POST /set/7?for=1h").status == 200
    ours, its = json.loads(unum(["status", "--json", first.url]).stdout), first.ask("GET /status", ACCEPT_JSON).json
    assert ours.keys() == its.keys() and ours["stamp"] == its["stamp"] and ours["left_ms"] > 0
    assert ours["summary"] == "on 2 of 2 nodes"


def test_a_node_that_is_not_ready_says_why_once_and_shows_no_value(start):
    node = start("--size", "3")
    done = unum(["status", node.url])
    assert done.returncode == 1 and "NOT healthy.\nNot ready: " in done.stdout and "Value" not in done.stdout
    until(lambda: "NOT healthy.\nAlarm cut_off: " in node.ask("GET /status").text)


def test_a_node_that_hangs_costs_only_a_probe(start):
    node = start()
    node.process.pause()
    assert "timed out after 5" in assert_fails(unum(["status", node.url]), 2)


def test_a_dead_member_beyond_the_size_is_named_without_its_value(three):
    node = three[0]
    assert outcome(unum(f"set 6 --wait all {node.url}")) == Outcome(0, "6", "")
    three[2].kill()
    until(lambda: len(node.alive_addresses()) == 2 and node.statuses()["n3"] == "dead")
    done = unum(f"set 7 --wait all {node.url}")
    assert (done.returncode, done.stdout) == (0, "7\n") and "dead members may lack the write: n3;" in done.stderr
    status = node.ask("GET /status", ACCEPT_JSON).json
    assert status["healthy"] and status["summary"] == "on 2 of 2 nodes; down or unreachable: n3"
    assert [member["value"] for member in status["members"]] == [7, 7, None]


def test_a_waiting_status_outlasts_a_half_close_and_gets_its_response_in_a_stop(three):
    node = three[0]
    three[2].process.pause()
    text = node.connect().send("GET /status").half_close().response().text
    assert "n3 did not answer n1." in text or "unreachable: n3." in text
    three[1].process.pause()
    assert node.ask("POST /set/6").status == 200
    connection = node.connect().send("GET /livez").send("GET /status")
    assert connection.response().status == 200
    assert node.stop() == 0 and connection.response().status in (200, 503)


@pytest.mark.parametrize("size, status", [("1", 0), ("3", 1)])
def test_health_shows_alarms_only_to_readers_and_keeps_its_status(start, tmp_path, size, status):
    tokens = f"read {'r' * 24}"
    node = start("--size", size, tokens=tokens, keys=unum("keygen").stdout + unum("keygen").stdout)
    line, file = f"health --http 127.0.0.1:{node.port}", str(write_secret(tmp_path / "token", tokens))
    until(lambda: "key_change_unfinished" in node.log() and unum(line).returncode == status)
    for done in unum(f"{line} --token-file {file}"), unum(line, UNUM_TOKEN_FILE=file):
        assert done.returncode == status and f"\nAlarm key_change_unfinished: {node.name} accepts" in done.stdout
    for done in (
        unum(line),
        unum(line, UNUM_TOKEN_FILE="/missing"),
        unum(line, UNUM_TOKEN_FILE=file, UNUM_ADDR="elsewhere"),
    ):
        assert (done.returncode, done.stdout.count("\n"), done.stderr) == (status, 1, "")


def test_a_node_that_has_lost_all_others_is_unhealthy_before_its_alarm(start):
    node = start()
    other = start("--join", node.address)
    until(lambda: len(node.alive_addresses()) == 2)
    other.kill()
    until(lambda: len(node.alive_addresses()) == 1)
    text = node.ask("GET /status").text
    assert "NOT healthy" in text and "n1 is cut off, so its value may be out of date" in text


def test_without_a_size_neither_side_of_a_partition_is_healthy(network):
    nodes = list(network.cluster(4))
    until(lambda: all(len(node.alive_addresses()) == 4 for node in nodes))
    network.partition(nodes[:2], nodes[2:])
    for node in nodes[0], nodes[2]:
        until(lambda: list(node.statuses().values()).count("dead") == 2)
        text = node.ask("GET /status").text
        assert "NOT healthy" in text and "If gone for good, set --size (CLUSTER_SIZE) to 2" in text
        assert "healthy" not in node.ask("GET /members").text


def test_more_members_than_the_size_are_only_a_note(three):
    text = until(lambda: "is healthy.\n" in (text := three[0].ask("GET /status").text) and text)
    assert "\nNote: 3 members are active, which is more than the size." in text


def test_while_members_are_missing_it_names_those_that_left_too_and_the_latest_first(three, start):
    node = three[0]
    three[1].kill()
    until(lambda: node.statuses()["n2"] == "dead")
    three[2].stop()
    until(lambda: "n3, n2 are down or unreachable" in node.ask("GET /status").text)
    start("--size", "2", "--join", node.address)
    until(lambda: node.ask("GET /status", ACCEPT_JSON).json["summary"] == "on 2 of 2 nodes; down or unreachable: n2")


@pytest.mark.parametrize("options, words", [(["--alone"], "cut off"), ([], "not ready")])
def test_it_fails_and_names_a_node_that_the_healthy_ones_have_never_met(start, options, words):
    good, stray = start().await_writable(), start("--size", "3", *options)
    for order in (good, stray), (stray, good):
        done = unum(["status", *(node.url for node in order)])
        assert done.returncode == 1
        assert f"NOT healthy.\nThe node at {stray.url} is {words}." in done.stdout


def test_it_fails_beside_a_ready_node_that_is_no_member(start):
    first, stray = start().await_writable(), start().await_writable()
    second = start("--join", first.address)
    until(lambda: unum(["status", first.url, second.url]).returncode == 0)
    done = unum(["status", first.url, second.url, stray.url])
    assert done.returncode == 1 and f"{stray.url} is not an active member at {first.url}. Compare" in done.stdout


def test_it_fails_beside_a_node_that_refuses_the_token(start, tmp_path):
    tokens = f"read {'r' * 24}\n"
    good, stray = start(tokens=tokens), start(tokens=f"read {'x' * 24}\n")
    until(lambda: good.is_ready() and stray.is_ready())
    done = unum(["status", good.url, stray.url], UNUM_TOKEN_FILE=write_secret(tmp_path / "mine", tokens))
    assert done.returncode == 1 and f"{stray.url} refused the token, so its membership cannot be checked" in done.stdout


def test_it_names_every_stray_node(start):
    good, strays = start().await_writable(), [start("--size", "3") for _ in range(2)]
    text = unum(["status", good.url, *(stray.url for stray in strays)]).stdout
    assert all(f"The node at {stray.url} is not ready." in text for stray in strays)


def test_it_names_a_member_that_left_beside_its_namesakes_and_says_what_to_do(start):
    first = start("--size", "3", name="w")
    others = [start("--size", "3", "--join", first.address, name="w") for _ in range(2)]
    until(lambda: first.ask("GET /status", ACCEPT_JSON).json["healthy"])
    others[1].stop()
    words = "on 2 of 3 nodes", "\nw is down or unreachable. Start it"
    until(lambda: all(word in first.ask("GET /status").text for word in words))


def test_after_a_power_cut_it_names_the_address_of_the_node_that_did_not_return(start, tmp_path):
    data = tmp_path / "survivor"
    first = start("--size", "2", "--alone", "--data", str(data))
    other = start("--size", "2", "--join", first.address)
    address = other.address
    until(lambda: (data / "members").exists() and address in (data / "members").read_text())
    first.kill()
    other.kill()
    first.start()
    until(lambda: address in unum(["status", first.url]).stdout)


def test_it_warns_of_a_named_node_that_does_not_respond(start):
    done = unum(["status", start().url, "127.0.0.1:1"])
    assert (done.returncode, done.stderr) == (0, "unum: warning: nobody listens at 127.0.0.1:1\n")


def test_a_cluster_of_one_warns_of_silent_seeds_and_is_healthy(start):
    node = start("--size", "1", "--join", "127.0.0.1:9")
    until(lambda: "no seed has answered (127.0.0.1:9)" in node.log())
    assert unum(["status", node.url]).returncode == 0
    assert node.log().count("no seed has answered") == 1


def test_a_node_that_drains_is_still_healthy(start):
    node = start("--drain", "600").await_writable()
    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)
    assert node.ask("GET /status", ACCEPT_JSON).json["healthy"]
    node.kill()


def test_the_origin_of_a_value_is_the_member_that_brought_it(start):
    node = start().await_writable()
    other = start("--join", node.address)
    until(lambda: other.etag() == node.etag() and other.write(7))
    until(lambda: node.ask("GET /members", ACCEPT_JSON).json["node"].get("origin") == "brought by n2")


@pytest.mark.skipif(not clock.library(), reason="it needs libfaketime")
def test_a_clock_that_is_days_ahead_is_a_note(start, tmp_path):
    node = start()
    start(
        "--join",
        node.address,
        **clock.variables(LD_PRELOAD=clock.copy_library(tmp_path / "faketime.so"), FAKETIME="+3d"),
    )
    until(lambda: "\nNote: A member's clock is or was days ahead" in node.ask("GET /status").text)
