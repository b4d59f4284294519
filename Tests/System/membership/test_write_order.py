"""The later write wins: across a partition, beside a wrong clock, and against the end of an earlier timer.

The values are those of a switch, 0 and 1, because a write that repeats an earlier value is the hardest to tell from it.
Where a write must lose to an earlier one, its node has to say so.
"""

import random
import time

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.stamp import generation_at
from unum_harness.tools.clock import AdjustableClock
from unum_harness.waiting import until

# All times are in seconds.
HOUR = 3600
YEAR = 365 * 24 * HOUR
# A node with a wrong clock knows the others' clocks to within half a round trip, which may be long on a busy machine.
CLOCK_ERROR = 0.5


@pytest.fixture
def nodes(network):
    return network.cluster(3, "--size", 3, "--initial", 0, disks=True)


def write(node, value, query=""):
    """Writes a value, and returns the new stamp."""
    response = node.ask(f"POST /set/{value}?{query}")
    assert response.status == 200, response
    return response.stamp


def await_stamp(nodes, stamp):
    until(lambda: all(node.stamp() == stamp for node in nodes), description=f"all nodes hold {stamp}")


def await_age(stamp, seconds):
    until(lambda: generation_at(time.time() - seconds) > stamp.generation)


def reported_losses(nodes):
    """How many writes the nodes have counted as overwritten or unknown."""
    metrics = [node.metrics() for node in nodes]
    return sum(each["unum_overwritten_writes_total"] + each["unum_unknown_writes_total"] for each in metrics)


def restart_with_clock(nodes, node, wall):
    """Restarts a node with a wall clock that is this far ahead, and returns that clock."""
    clock = AdjustableClock(node.directory, wall)
    node.start(**clock.variables)
    nodes.await_formed()
    return clock


def await_outvoted(node):
    """Waits until the node goes by the clocks of the others, and returns the detail of its alarm."""
    return alarms.await_raised(node, "clock_wrong")


# Writes that are late


@pytest.mark.parametrize("options", [[], ["--voters", "a"]], ids=["without voters", "a voter"])
def test_a_write_that_was_sent_over_a_second_ago_is_refused(start, options):
    node = start("--initial", 0, *options, name="a", disk=True).await_writable()
    before = node.stamp()

    def send(age):
        return node.ask("POST /set/1", f"Unum-Sent: {generation_at(time.time() - age)}", ACCEPT_JSON)

    assert send(age=1.1).problem == Problem(503, "stalled")
    assert node.ask("POST /set/1", "Unum-Sent: today", ACCEPT_JSON).problem == Problem(400, "bad_request")
    assert node.stamp() == before
    assert send(age=-HOUR).status == 200
    until(lambda: send(age=0.5).status == 200)


def test_a_write_that_has_waited_for_its_node_undoes_no_later_one(network, nodes):
    one, two, starting = nodes
    starting.stop()
    network.partition([one, two], [starting])
    starting.start()
    waiting = starting.connect().send("POST /set/1")
    # The node has read that write once it has answered a later request.
    starting.ask("GET /livez")

    later = write(one, 0)
    network.heal()

    waiting.response()
    await_stamp(nodes, later)
    assert reported_losses(nodes) == 0
    assert "NewVal: 1 " not in starting.log()


# Right clocks


@pytest.mark.parametrize("last", [0, 1])
def test_the_later_write_wins_after_a_partition_although_the_other_side_wrote_more_often(network, nodes, last):
    one, two, cut_off = nodes
    network.partition([one, two], [cut_off])

    write(one, last)
    write(one, 1 - last)
    stamp = write(cut_off, last)
    network.heal()

    await_stamp(nodes, stamp)
    assert reported_losses(nodes) == 0


def test_the_end_of_an_earlier_timer_does_not_undo_a_later_write(network, nodes):
    one, two, cut_off = nodes
    network.partition([one, two], [cut_off])

    timed = write(one, 1, "for=2s&then=0")
    stamp = write(cut_off, 1)
    until(lambda: one.stamp() > timed and one.value() == "0", description="the timer ends")
    network.heal()

    await_stamp(nodes, stamp)
    assert reported_losses(nodes) == 0


def test_a_stream_of_writes_to_random_nodes_loses_none(network):
    # Without disks, the client is quick enough to write to nodes that lack its previous write.
    nodes = network.cluster(3, "--size", 3)
    connections = [node.connect() for node in nodes]

    stamps = [random.choice(connections).ask(f"POST /set/{index % 2}").stamp for index in range(1000)]

    assert stamps == sorted(set(stamps))
    await_stamp(nodes, stamps[-1])
    assert sum(node.metrics()["unum_overwritten_writes_total"] for node in nodes) == 0


def test_hosts_that_set_one_timed_value_at_once_all_succeed(nodes):
    request = "POST /set/1?for=30m&then=0&wait=all&timeout=10s"
    connections = [node.connect() for node in nodes]

    for _ in range(20):
        for connection in connections:
            connection.send(request)
        responses = [connection.response() for connection in connections]

        assert [response.status for response in responses] == [200, 200, 200], responses


def test_writes_of_one_value_on_both_sides_of_a_partition_all_get_their_copies(network, nodes):
    one, two, three = nodes
    network.partition([one, two], [three])

    waits = []
    for node in nodes:
        waits.append(node.connect().send("POST /set/1?wait=all&timeout=15s"))
        until(lambda: node.metrics()["unum_sets_total"] == 1)
    network.heal()

    assert [wait.response().status for wait in waits] == [200, 200, 200]
    assert reported_losses(nodes) == 0


# Wrong clocks


@pytest.mark.parametrize("skew, later_on_skewed", [(-HOUR, True), (HOUR, False)], ids=["slow", "fast"])
def test_the_later_write_wins_although_one_clock_is_wrong(network, nodes, skew, later_on_skewed):
    one, two, skewed = nodes
    restart_with_clock(nodes, skewed, skew)
    await_outvoted(skewed)
    network.partition([one, two], [skewed])
    earlier, later = (one, skewed) if later_on_skewed else (skewed, one)

    write(earlier, 1)
    await_age(write(earlier, 0), CLOCK_ERROR)
    stamp = write(later, 1)
    network.heal()

    await_stamp(nodes, stamp)
    assert reported_losses(nodes) == 0


def test_a_write_on_a_node_whose_clock_is_years_ahead_spoils_no_later_one(network, nodes):
    one, two, fast = nodes
    restart_with_clock(nodes, fast, 8 * YEAR)
    await_outvoted(fast)

    stamp = write(fast, 0, "wait=all&timeout=10s")
    assert stamp.generation < generation_at(time.time() + CLOCK_ERROR)

    # All nodes restart with right clocks, so they have only what is on their disks.
    nodes.kill()
    for node in nodes:
        node.start()
    nodes.await_formed()
    network.partition([one, two], [fast])
    write(fast, 1)
    write(fast, 0)
    last = write(one, 1)
    network.heal()

    await_stamp(nodes, last)
    alarms.await_healthy(one)


def test_a_host_with_a_wrong_clock_gains_no_votes_by_restarting_at_new_addresses(network):
    one, two = network.cluster(2)
    clock = AdjustableClock(network.directory, wall=8 * YEAR)

    for number in range(3, 7):
        crashing = network.host(f"10.0.0.{number}/24").start("--join", one.address, **clock.variables)
        await_outvoted(crashing)
        until(lambda: one.metrics()["unum_members_clock_ahead"] > 0)
        crashing.kill()
        until(lambda: len(one.alive_addresses()) == 2)

    assert write(one, 1).generation <= generation_at(time.time())


def test_a_jump_of_one_hosts_uptime_puts_no_write_ahead(nodes):
    one, _, jumping = nodes
    clock = restart_with_clock(nodes, jumping, wall=0)
    write(one, 0, "wait=all&timeout=10s")

    # The host takes the value for a day older than it is, and tells the others in its acks.
    clock.set(wall=0, uptime=24 * HOUR)
    acks = 'unum_datagrams_total{kind="ack",direction="sent"}'
    sent_before = jumping.metrics()[acks]
    until(lambda: jumping.metrics()[acks] >= sent_before + 6)

    assert write(one, 1).generation <= generation_at(time.time())


def test_a_machine_that_resumes_with_its_clocks_stopped_reports_its_write_as_overwritten(network, nodes):
    one, two, resumed = nodes
    clock = restart_with_clock(nodes, resumed, wall=0)
    network.partition([one, two], [resumed])
    saved_at = time.time()
    resumed.process.pause()

    # The machine must write before its clocks have reached the time of the others' write.
    until(lambda: time.time() > saved_at + 3)
    earlier = write(one, 0)
    await_age(earlier, seconds=1)
    stopped_seconds = time.time() - saved_at
    clock.set(wall=-stopped_seconds, uptime=-stopped_seconds)
    resumed.process.resume()
    wait = resumed.connect().send("POST /set/1?wait=majority&timeout=15s", "Accept: application/json")
    until(lambda: resumed.value() == "1")
    network.heal()

    assert wait.response().json["reason"] == "overwritten"
    await_stamp(nodes, earlier)
    until(lambda: resumed.metrics()["unum_overwritten_writes_total"] == 1)
    until(lambda: "Overwritten write: 1 of generation " in resumed.log())
    entries = resumed.ask("GET /history?format=json").json["entries"]
    assert [entry.get("outcome") for entry in entries if entry["origin"] == "client"] == ["overwritten"]


# The alarm


@pytest.mark.parametrize(
    "skew, detail",
    [
        (-HOUR, "is more than a second behind the cluster's clock"),
        (HOUR, "is more than a second ahead of the cluster's clock"),
        (HOUR - time.time(), "is not set"),
    ],
    ids=["slow", "fast", "unset"],
)
def test_a_wrong_clock_raises_an_alarm_until_it_is_corrected(nodes, skew, detail):
    one, _, skewed = nodes
    clock = restart_with_clock(nodes, skewed, wall=0)

    clock.set(wall=skew)
    assert f"the clock of {skewed.name} {detail}" in alarms.await_raised(skewed, "clock_wrong", seen_by=one)
    assert alarms.raised(one) == set()
    assert skewed.is_ready()

    clock.set(wall=0)
    alarms.await_ended(skewed, "clock_wrong", seen_by=one)
    alarms.await_healthy(one)
