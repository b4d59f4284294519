"""Timed writes and writes of single bits on real processes, through HTTP and the commands.

To check that a timer never ends early, the tests measure from before the write is sent until after its end is seen.
A busy machine can only make that longer. The simulation's `TimedWriteTests` cover partitions and crashes.

`/set/1?for=1h&then=0` holds 1 for an hour, and then 0 in the next generation. Its ETag is
"generation.value.milliseconds.then".
"""

import dataclasses
import json
import time

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, assert_fails, run, unum
from unum_harness.stamp import Stamp, Timer
from unum_harness.tools.clock import AdjustableClock
from unum_harness.waiting import until

SECOND_MS = 1000
HOUR_MS = 3600 * SECOND_MS
THIRTY_DAYS_MS = 30 * 24 * HOUR_MS
# How much of a long timer may elapse while a test runs.
TOLERANCE_MS = 100 * SECOND_MS


@dataclasses.dataclass
class TimerEnd:
    """The stamp that follows a timed write, and the earliest monotonic time at which a node may show it."""

    stamp: Stamp
    earliest: float


def post(node, target, *headers):
    """Sends a write that must succeed, and returns its stamp."""
    response = node.ask(f"POST {target}", ACCEPT_JSON, *headers)
    assert response.status == 200, response.text
    return response.stamp


def command(node, arguments):
    """Runs a command that must succeed, and returns its output."""
    result = unum(arguments, UNUM_ADDR=node.url)
    assert result.returncode == ExitStatus.SUCCESS, result.stderr
    return result.stdout.strip()


def json_command(node, arguments):
    return json.loads(command(node, f"{arguments} --json"))


def time_left_ms(node):
    return node.ask("GET /get", ACCEPT_JSON).json.get("left_ms")


def assert_just_started(left_ms, duration_ms):
    assert duration_ms - TOLERANCE_MS < left_ms <= duration_ms


def write_1_then_0(node, *headers, seconds):
    earliest = time.monotonic() + seconds
    written = post(node, f"/set/1?for={seconds}s&then=0", *headers)
    return TimerEnd(Stamp(written.generation + 1, value=0), earliest)


def await_end(nodes, end):
    """Waits until the timer has ended on all nodes. Each poll asks every node, to catch any that is early."""

    def has_ended_everywhere():
        ended_count = 0
        for node in nodes:
            if node.stamp() == end.stamp:
                assert time.monotonic() >= end.earliest, f"the timer ended early on {node.name}"
                ended_count += 1
        return ended_count == len(nodes)

    until(has_ended_everywhere)


def cancel_timer(node):
    """Makes a plain write, so that the next test finds no timer on a shared node."""
    post(node, "/set/5")


@pytest.fixture(scope="module")
def shared_nodes(module_loopback):
    seed = module_loopback.start(without_size=True)
    others = [module_loopback.start("--join", seed.address) for _ in range(2)]
    nodes = [seed, *others]
    until(lambda: is_formed(nodes))
    for node in nodes:
        node.await_writable()
    return nodes


@pytest.fixture
def nodes(shared_nodes):
    """Three nodes without voters, which all hold 5 without a timer."""
    one, two, three = shared_nodes
    until(lambda: one.etag() == two.etag() == three.etag())
    post(one, "/set/5?wait=all&timeout=15s")
    return shared_nodes


@pytest.fixture(scope="module")
def voters(module_loopback):
    """The voters a, b and c, and the follower d. The tests share them, so none may break them."""
    return module_loopback.voters().await_voters()


def test_a_timed_write_reverts_to_the_previous_value_on_all_nodes_including_a_paused_one(nodes):
    writer, other, paused = nodes
    earliest = time.monotonic() + 1
    written = json_command(writer, "set 0x1 --for 1s --wait all --timeout 15s")
    end = TimerEnd(Stamp(written["generation"] + 1, value=5), earliest)

    paused.process.pause()
    try:
        await_end([writer, other], end)
    finally:
        paused.process.resume()

    await_end(nodes, end)
    # Let the shared cluster recover for the next test.
    until(lambda: is_formed(nodes))


def test_readers_see_the_time_left_and_the_next_value(nodes):
    writer, reader, _ = nodes
    expected_timer = {"for_ms": THIRTY_DAYS_MS, "then": -7, "then_text": "-7"}

    etag = command(writer, "set 1 --for 30d --then -7 --etag")
    assert etag.endswith(f".1.{THIRTY_DAYS_MS}.-7")
    until(lambda: reader.etag() == etag)

    response = reader.ask(f"GET /get?seen={etag}", ACCEPT_JSON)
    assert response.etag == etag
    assert response.headers["unum-then"] == "-7"
    seconds_left = float(response.headers["unum-time-left"])
    assert_just_started(seconds_left * SECOND_MS, THIRTY_DAYS_MS)
    assert response.json["timer"] == expected_timer
    assert_just_started(response.json["left_ms"], THIRTY_DAYS_MS)

    get_output = json_command(reader, "get")
    assert get_output["timer"] == expected_timer
    assert_just_started(get_output["left_ms"], THIRTY_DAYS_MS)

    members_output = json_command(reader, "members")
    assert members_output["stamp"]["timer"] == expected_timer
    assert_just_started(members_output["left_ms"], THIRTY_DAYS_MS)

    until(lambda: time_left_ms(reader) < response.json["left_ms"], description="the timer counts down")


def test_an_event_has_the_time_left(node):
    post(node, "/set/1?for=1h")

    event = next(node.watch())

    assert_just_started(event["data"]["left_ms"], HOUR_MS)
    cancel_timer(node)


def test_a_notify_carries_the_timer_to_a_member_that_gets_no_datagrams(network):
    sender, receiver = network.cluster(2)
    sender.await_writable()
    receiver.host.drop("iif eth0 meta l4proto udp")

    written = post(sender, "/set/1?for=1h&then=-7")

    assert written == Stamp(written.generation, value=1, timer=Timer(HOUR_MS, then=-7))
    until(lambda: receiver.stamp().generation == written.generation)
    assert receiver.stamp() == written


def test_the_end_of_a_timer_reaches_streams_hooks_flags_the_history_and_the_log(node, spawn, tmp_path):
    post(node, "/set/1?for=1h&then=0")
    watch = spawn(f"watch {node.url} --file {tmp_path}/value --exec printenv UNUM_VALUE")

    def watched_values():
        # The hook prints each value, and the watch then reports the hook's success. Skip those reports.
        return watch.output().splitlines()[::2]

    def flag_value():
        return node.ask("POST /ofrep/v1/evaluate/flags/on").json["value"]

    def last_history_entry():
        return json_command(node, "history")["entries"][-1]

    until(lambda: watched_values() == ["1"])
    events = (event["data"] for event in node.watch())
    assert flag_value() is True

    end = write_1_then_0(node, seconds=1)

    end_event = next(event for event in events if event.get("value") == 0)
    assert time.monotonic() >= end.earliest
    assert end_event["generation"] == end.stamp.generation
    assert "timer" not in end_event
    until(lambda: watched_values() == ["1", "0"])
    assert (tmp_path / "value").read_text() == "0\n"
    assert flag_value() is False
    until(lambda: last_history_entry()["origin"] == "timer")
    until(lambda: f"NewVal: 0 Gen: {end.stamp.generation} Notifier: timer (the end of the timed write " in node.log())


@pytest.mark.parametrize(
    "target",
    [
        # A timer lasts from one second to 30 days.
        "/set/1?for=999ms",
        "/set/1?for=31d",
        "/set/1?for=0",
        "/set/1?for=",
        "/set/1?for=soon",
        "/set/1?then=0",
        "/set/1?for=5s&then=x",
    ],
)
def test_an_invalid_request_writes_nothing(node, target):
    before = post(node, "/set/5")

    response = node.ask(f"POST {target}")

    assert response.status == 400
    assert node.stamp() == before


def test_a_duration_in_the_request_body_is_refused(node):
    before = post(node, "/set/5")

    output = run(["curl", "--silent", "--write-out", "%{http_code}", "--data", "for=5s", f"{node.url}/set/1"])

    assert output.endswith("400")
    assert node.stamp() == before


@pytest.mark.parametrize("arguments", ["set 1 --then 0", "set 1 --for 31d", "set 1 --for 50000m", "set --bit 64 on"])
def test_an_invalid_command_writes_nothing(node, arguments):
    before = post(node, "/set/5")

    result = unum(arguments, UNUM_ADDR=node.url)

    assert_fails(result, ExitStatus.USAGE)
    assert node.stamp() == before


@pytest.mark.parametrize(
    "before, arguments, warns",
    [
        ("set 1", "set 1 --for 1h", True),
        ("set 1", "set 1 --for 1h --wait 2 --timeout 10ms", True),
        ("set 0", "set 1 --for 1h", False),
        ("set 1", "set 1 --for 1h --then 1", False),
        ("set 1 --for 1h --then 0", "set 1 --for 2h", False),
    ],
)
def test_a_timed_write_warns_if_its_own_value_follows_unasked(node, before, arguments, warns):
    command(node, before)

    result = unum(arguments, UNUM_ADDR=node.url)

    assert ("warning: the same value, 1, follows when the timer ends" in result.stderr) == warns


@pytest.mark.parametrize(
    "before, arguments, stderr",
    [
        ("set 0", "set 1 --for 1h", "unum: note: when the timer ends, the value returns to 0\n"),
        ("set 1 --for 1h --then 7", "set 1 --for 30m", "unum: note: when the timer ends, the value returns to 7\n"),
        ("set 0", "set 1 --for 1h --then 0", ""),
        ("set 0", "set 1", ""),
    ],
)
def test_a_timed_write_names_the_value_that_follows_unless_it_was_given(node, before, arguments, stderr):
    command(node, before)

    result = unum(arguments, UNUM_ADDR=node.url)

    assert result.stdout == "1\n"
    assert result.stderr == stderr
    cancel_timer(node)


def test_without_voters_bits_can_be_read_but_not_set_singly(node):
    assert command(node, "set 0b101") == "5"
    before = node.stamp()

    response = node.ask("POST /set/bit-1/on", ACCEPT_JSON)
    result = unum("set --bit 1 on", UNUM_ADDR=node.url)

    assert response.problem == Problem(400, "no_voters")
    assert "--voters" in assert_fails(result, ExitStatus.FAILURE)
    assert node.stamp() == before
    assert command(node, "get --bits") == "0 2"


def test_with_voters_single_bits_can_be_set_and_printed(voters):
    node = voters["d"]
    assert command(node, "set 0b101") == "5"
    assert command(node, "set --bit 0 off") == "4"
    assert command(node, "set --bit 63 on") == str(4 - 2**63)  # Bit 63 is the sign bit.
    post(node, "/set/bit-1/on")

    assert command(node, "get --bits") == "1 2 63"
    assert command(node, "get --hex") == "0x8000000000000006"


@pytest.mark.parametrize("target", ["/set/bit-3/on?for=5s", "/set/bit-64/on", "/set/bit-3"])
def test_with_voters_an_invalid_request_for_a_bit_writes_nothing(voters, target):
    node = voters["a"]
    before = post(node, "/set/5")

    response = node.ask(f"POST {target}")

    assert response.status == 400
    assert node.stamp() == before


def test_with_voters_a_bit_cannot_be_set_while_a_timer_runs(voters):
    node = voters["a"]
    before = post(node, "/set/1?for=1h")

    response = node.ask("POST /set/bit-3/on", ACCEPT_JSON)
    result = unum("set --bit 3 on", UNUM_ADDR=node.url)

    assert response.problem == Problem(409, "timer_running")
    assert_fails(result, ExitStatus.CONFLICT)
    assert node.stamp() == before
    cancel_timer(node)


def test_a_timer_survives_a_crash(start, tmp_path):
    node = start("--data", tmp_path / "data").await_writable()
    end = write_1_then_0(node, seconds=2)

    node.kill()
    restarted = start("--data", tmp_path / "data")

    await_end([restarted], end)


def test_a_timer_runs_while_no_node_does(start):
    node = start(disk=True).await_writable()
    post(node, "/set/1?for=1h&then=0")
    node.kill()

    node.start(**AdjustableClock(node.directory, wall=2 * HOUR_MS / SECOND_MS).variables)

    until(lambda: node.ask("GET /get").text == "0")


@pytest.mark.parametrize("options", [[], ["--voters", "a"]], ids=["without voters", "a voter"])
def test_after_a_graceful_restart_a_timer_resumes_with_the_time_left(start, options):
    node = start(*options, name="a", disk=True).await_writable()
    post(node, "/set/1?for=1h")
    left_before_stop = HOUR_MS - SECOND_MS
    until(lambda: time_left_ms(node) < left_before_stop)

    assert node.stop() == ExitStatus.SUCCESS
    node.start()

    left_after_restart = until(lambda: time_left_ms(node))
    assert HOUR_MS - TOLERANCE_MS < left_after_restart <= left_before_stop


def test_with_voters_a_linearizable_read_prints_the_time_left(voters):
    post(voters["a"], "/set/1?for=1h&wait=all&timeout=15s")

    output = json_command(voters["d"], "get --linearizable")

    assert_just_started(output["left_ms"], HOUR_MS)


def test_with_voters_writing_the_next_value_early_is_not_attributed_to_the_timer(voters):
    """Such a write has the same stamp as the timer's end would have. It happens whenever a lock is released."""
    post(voters["a"], "/set/1?for=1h&then=0&wait=all&timeout=15s")

    written = post(voters["a"], "/set/0")

    def origins_at_follower():
        entries = voters["d"].ask("GET /history", ACCEPT_JSON).json["entries"]
        return [entry["origin"] for entry in entries if entry["stamp"]["generation"] == written.generation]

    origins = until(origins_at_follower)
    assert origins == ["notifier"], "the value came from another node, and not from the timer"


def test_with_voters_a_condition_must_include_the_timer(voters):
    voter = voters["b"]
    follower = voters["d"]
    before = post(follower, "/set/0")
    timed = Stamp(before.generation + 1, value=1, timer=Timer(HOUR_MS, then=0))
    etag = command(follower, f"set 1 --for 1h --if {before} --etag")
    assert etag == str(timed)

    without_timer = Stamp(timed.generation, timed.value)
    response = voter.ask("POST /set/2", f'If-Match: "{without_timer}"')
    assert response.status == 412

    # Relative writes are refused too.
    for line in "POST /add/1", "POST /set/bit-3/on":
        assert follower.ask(line, ACCEPT_JSON).problem == Problem(409, "timer_running")

    end = write_1_then_0(voter, f'If-Match: "{timed}"', seconds=1)
    await_end(voters, end)
