"""Timed writes and single bits on real processes, through HTTP and the commands.

"Never early" is a lower bound, from before the write was sent until after its end was seen, so a busy machine cannot fail it.
Cuts and crashes are in the simulation's `TimedWriteTests`.
"""

import json
import time

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import ExitStatus, assert_fails, run, unum
from unum_harness.waiting import until


def post(node, target, *fields):
    response = node.ask(f"POST {target}", ACCEPT_JSON, *fields)
    assert response.status == 200, response.text
    return response


def get(node):
    return node.ask("GET /get", ACCEPT_JSON).json


def command(node, line):
    done = unum(line, UNUM_ADDR=node.url)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def write_timed(node, value, seconds, query="", *fields):
    """Writes a value with 0 to follow. Returns the stamp of its end, and the earliest time for that."""
    earliest = time.monotonic() + seconds
    response = post(node, f"/set/{value}?for={seconds}s&then=0{query}", *fields)
    return f"{response.json['generation'] + 1}.0", earliest


def await_end(nodes, stamp, earliest):
    """Asks all nodes in each round, so that it notices whichever is early."""

    def has_ended(node):
        is_over = node.etag() == stamp
        assert not is_over or time.monotonic() >= earliest, "it ended early"
        return is_over

    until(lambda: all([has_ended(node) for node in nodes]))


@pytest.fixture(scope="module")
def trio(module_loopback):
    first = module_loopback.start()
    nodes = [first, *(module_loopback.start("--join", first.address) for _ in range(2))]
    until(lambda: all(node.is_ready() and list(node.statuses().values()) == ["alive"] * 3 for node in nodes))
    return [node.await_writable() for node in nodes]


@pytest.fixture
def nodes(trio):
    """Three nodes without voters, which all hold 5 without a timer."""
    until(lambda: len({node.etag() for node in trio}) == 1)
    post(trio[0], "/set/5?wait=all&timeout=15s")
    return trio


@pytest.fixture(scope="module")
def voters(module_loopback):
    """Three voters and a follower, which no test breaks."""
    return module_loopback.voters().await_voters()


def test_a_write_goes_back_to_the_value_before_on_all_nodes_also_on_one_that_was_stopped(nodes):
    earliest = time.monotonic() + 1
    generation = json.loads(command(nodes[0], "set 0x1 --for 1s --wait all --timeout 15s --json"))["generation"]
    nodes[2].process.pause()
    try:
        await_end(nodes[:2], f"{generation + 1}.5", earliest)
    finally:
        nodes[2].process.resume()
    await_end(nodes, f"{generation + 1}.5", earliest)
    until(lambda: all(node.is_ready() and set(node.statuses().values()) == {"alive"} for node in nodes))


def test_readers_see_the_time_left_and_what_follows(nodes):
    stamp = command(nodes[0], "set 1 --for 30d --then -7 --etag")
    assert stamp.endswith(".1.2592000000.-7")
    until(lambda: nodes[1].etag() == stamp)
    response = nodes[1].ask(f"GET /get?seen={stamp}", ACCEPT_JSON)
    assert (response.etag, response.headers["unum-then"]) == (stamp, "-7")
    assert 2591900 < float(response.headers["unum-time-left"]) <= 2592000
    members = json.loads(command(nodes[1], "members --json"))
    for shown in response.json, json.loads(command(nodes[1], "get --json")), members | members["stamp"]:
        assert (
            shown["timer"] == {"for_ms": 2592000000, "then": -7, "then_text": "-7"}
            and 2591900000 < shown["left_ms"] <= 2592000000
        )
    until(lambda: get(nodes[1])["left_ms"] < response.json["left_ms"])


def test_an_event_has_the_time_left(node):
    post(node, "/set/1?for=1h")
    assert 3500000 < next(node.watch())["data"]["left_ms"] <= 3600000
    post(node, "/set/5")


def test_a_notify_carries_the_timer_to_a_node_that_is_no_member(start):
    receiver = start()
    stamp = post(start("--notify", f"127.0.0.1:{receiver.port}").await_writable(), "/set/1?for=1h&then=-7").etag
    until(lambda: receiver.etag().startswith("2."))
    assert receiver.etag() == stamp == "2.1.3600000.-7"


def test_watchers_flags_hooks_the_history_and_the_log_see_the_end(node, spawn, tmp_path):
    post(node, "/set/1?for=1h&then=0")
    hook = spawn(f"watch {node.url} --file {tmp_path}/value --exec printenv UNUM_VALUE")
    until(lambda: hook.output().splitlines()[::2] == ["1"])
    events = node.watch()
    assert node.ask("POST /ofrep/v1/evaluate/flags/on").json["value"] is True
    stamp, earliest = write_timed(node, 1, 1)
    end = next(event["data"] for event in events if event["data"].get("value") == 0)
    assert time.monotonic() >= earliest and f"{end['generation']}.0" == stamp and "timer" not in end
    until(lambda: hook.output().splitlines()[::2] == ["1", "0"])
    assert (tmp_path / "value").read_text() == "0\n"
    assert node.ask("POST /ofrep/v1/evaluate/flags/on").json["value"] is False
    until(lambda: json.loads(command(node, "history --json"))["entries"][-1]["origin"] == "timer")
    until(lambda: f"NewVal: 0 Gen: {end['generation']} Notifier: timer (the end of the timed write " in node.log())


def test_a_wrong_request_writes_nothing(node):
    stamp = post(node, "/set/5").etag
    for target in (
        "1?for=999ms",
        "1?for=31d",
        "1?for=0",
        "1?for=",
        "1?for=soon",
        "1?then=0",
        "1?for=5s&then=x",
        "bit-3/on?for=5s",
    ):
        assert node.ask(f"POST /set/{target}").status == 400, target
    assert run(["curl", "-sw", "%{http_code}", "-d", "for=5s", f"{node.url}/set/1"]).endswith("400")
    assert node.ask("POST /set/bit-64/on").status in (400, 404)
    for line in "set 1 --then 0", "set 1 --for 31d", "set 1 --for 50000m", "set --bit 64 on", "get --hex --json":
        assert_fails(unum(line, UNUM_ADDR=node.url), 64)
    assert node.etag() == stamp


def test_bits_are_changed_and_printed_but_not_while_a_timer_runs(node):
    assert [command(node, f"set {words}") for words in ("0b101", "--bit 0 off", "--bit 63 on")] == [
        "5",
        "4",
        str(4 - 2**63),
    ]
    post(node, "/set/bit-1/on")
    assert [command(node, f"get --{form}") for form in ("bits", "hex")] == ["1 2 63", "0x8000000000000006"]
    stamp = post(node, "/set/1?for=1h").etag
    assert node.ask("POST /set/bit-3/on", ACCEPT_JSON).problem == Problem(409, "timer_running")
    assert_fails(unum("set --bit 3 on", UNUM_ADDR=node.url), ExitStatus.CONFLICT)
    assert node.etag() == stamp
    post(node, "/set/5")


def test_it_ends_after_a_restart_from_disk(start, tmp_path):
    first = start("--data", tmp_path / "data").await_writable()
    end = write_timed(first, 1, 2)
    first.kill()
    await_end([start("--data", tmp_path / "data")], *end)


@pytest.mark.parametrize("options", [(), ("--voters", "a")], ids=["without voters", "a voter"])
def test_a_restart_after_a_stop_goes_on_with_the_time_that_was_left(start, tmp_path, options):
    options = *options, "--data", tmp_path / "data"
    first = start(*options, name="a").await_writable()
    post(first, "/set/1?for=1h")
    until(lambda: get(first)["left_ms"] < 3599000)
    assert first.stop() == 0
    second = start(*options, name="a")
    assert 3500000 < until(lambda: get(second).get("left_ms")) <= 3599000


def test_with_voters_a_linearizable_read_prints_the_time_left(voters):
    post(voters["a"], "/set/1?for=1h&wait=all&timeout=15s")
    assert 3500000 < json.loads(command(voters["d"], "get --linearizable --json"))["left_ms"] <= 3600000


def test_with_voters_an_early_write_of_what_follows_is_not_called_the_end(voters):
    """It makes the same stamp as the end would, as each release of a lock does."""
    post(voters["a"], "/set/1?for=1h&then=0&wait=all&timeout=15s")
    generation = post(voters["a"], "/set/0").json["generation"]

    def origins():
        entries = voters["d"].ask("GET /history", ACCEPT_JSON).json["entries"]
        return [entry["origin"] for entry in entries if entry["stamp"]["generation"] == generation]

    assert until(origins) == ["notifier"]


def test_with_voters_a_condition_includes_the_timer_and_all_see_the_end(voters):
    free = post(voters["d"], "/set/0").etag
    held = command(voters["d"], f"set 1 --for 1h --if {free} --etag")
    assert held == f"{int(free.split('.')[0]) + 1}.1.3600000.0"
    assert voters["b"].ask("POST /set/2", f'If-Match: "{held.removesuffix(".3600000.0")}"').status == 412
    for target in "/add/1", "/set/bit-3/on":
        assert voters["d"].ask(f"POST {target}", ACCEPT_JSON).problem == Problem(409, "timer_running")
    await_end(voters, *write_timed(voters["b"], 1, 1, "", f'If-Match: "{held}"'))
