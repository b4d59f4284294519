"""Without voters, a generation is the time of its write: how that is shown, and which generations a node takes.

A generation counts microseconds since 1970. One before the day of the release is no time, but a count from version 0.1
or from a notify (`/notify/<value>/<generation>`). The *ceiling* is the highest generation that a node accepts.
"""

import re
import time

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import unum
from unum_harness.stamp import Stamp, generation_at
from unum_harness.tools import clock
from unum_harness.waiting import until

RELEASE_DAY = 1_795_219_200_000_000
YEAR_SECONDS = 365.25 * 24 * 3600


def notify(node, stamp, notifier=""):
    return node.ask(f"POST /notify/{stamp.value}/{stamp.generation}?notifier={notifier}", ACCEPT_JSON)


def cell(table, heading, row_pattern):
    """The first word below a heading, in the last row that begins with the pattern."""
    header = next(line for line in table.splitlines() if heading in line.split())
    *_, row = re.findall(rf"^{row_pattern}.*", table, re.MULTILINE)
    return row[header.index(heading) :].split()[0]


def member_cell(node, heading):
    return cell(unum(f"members {node.url}").stdout, heading, row_pattern=f"{node.name} ")


def last_history_cell(node, heading):
    return cell(unum(f"history {node.url}").stdout, heading, row_pattern=r"\d")


# Writes


@pytest.mark.parametrize("query", ["", "?force", "?wait=1", "?for=1h"])
@pytest.mark.parametrize("disk", [False, True])
def test_the_generation_of_a_write_is_its_time(start, disk, query):
    node = start(disk=disk).await_writable()

    earliest = generation_at(time.time())
    response = node.ask(f"POST /set/1{query}")
    latest = generation_at(time.time())

    assert earliest <= response.stamp.generation <= latest


def test_a_burst_of_writes_does_not_get_ahead_of_the_clock(start):
    node = start().await_writable()

    node.write_many(5000)

    assert node.stamp().generation <= generation_at(time.time())


def test_with_voters_generations_count_by_one(start):
    node = start("--voters", "n1", disk=True).await_writable()

    stamps = [node.ask(f"POST {target}").stamp for target in ("/set/1", "/set/0?force")]

    assert stamps == [Stamp(generation=2, value=1), Stamp(generation=3, value=0)]


# What people see


def test_the_status_the_members_and_the_history_say_when_the_value_was_written(start):
    node = start()
    # The node gets the value an hour after it was written.
    stamp = Stamp(generation_at(time.time() - 3600), value=1)

    notify(node, stamp)

    assert f"\nValue 1, written {stamp.written}: on 1 of 1 nodes" in unum(f"status {node.url}").stdout
    assert f"\nValue 1, written {stamp.written}." in unum(f"members {node.url}").stdout
    assert member_cell(node, "WRITTEN") == stamp.written
    assert last_history_cell(node, "TIME") == stamp.written
    assert f"written {stamp.written}" in node.ask("GET /").text
    for path in "/", "/status", "/members", "/history":
        assert str(stamp.generation) not in node.ask(f"GET {path}").text, path
    # Programs and the tutorial's log line get the number.
    assert node.cluster_status()["stamp"]["generation"] == stamp.generation
    until(lambda: f"NewVal: 1 Gen: {stamp.generation} " in node.log())


@pytest.mark.parametrize(
    "generation, in_status, in_members",
    [
        (0, "generation 0", "-"),
        (7, "generation 7", "7"),
        (RELEASE_DAY - 1, f"generation {RELEASE_DAY - 1}", str(RELEASE_DAY - 1)),
        (RELEASE_DAY, "written 2026-11-21T00:00:00.000Z", "2026-11-21T00:00:00.000Z"),
    ],
)
def test_a_generation_is_shown_as_a_time_from_the_day_of_the_release(start, generation, in_status, in_members):
    node = start()

    notify(node, Stamp(generation, value=42))

    assert f"\nValue 42, {in_status}: " in unum(f"status {node.url}").stdout
    assert member_cell(node, "WRITTEN") == in_members


def test_the_history_has_the_time_at_which_a_timer_has_ended(start):
    node = start().await_writable()

    written = node.ask("POST /set/1?for=1s&then=0").stamp

    until(lambda: node.value() == "0")
    # The end has the next generation, which is only a microsecond after the write. Times in this form sort as text.
    earliest_end = Stamp(written.generation + 1_000_000, value=0)
    until(lambda: last_history_cell(node, "VALUE") == "0")
    assert last_history_cell(node, "TIME") >= earliest_end.written


def test_with_voters_a_generation_is_shown_as_a_number_even_if_it_could_be_a_time(start):
    generation = generation_at(time.time())
    node = start("--voters", "n1", "--initial", f"{generation - 1}.0", disk=True).await_writable()

    assert f"\nValue 42, generation {generation}: " in unum(f"status {node.url}").stdout
    assert member_cell(node, "GENERATION") == str(generation)
    assert last_history_cell(node, "GENERATION") == str(generation)


# Notifies that lose


def ignored_notifies(node):
    """The log's lines about them. It first writes, because a later line shows that the log is up to date."""
    marker = node.write(7)
    until(lambda: f"NewVal: 7 Gen: {marker.generation} " in node.log())
    return [line for line in node.log().splitlines() if "Ignored the notify" in line]


def test_of_several_notifies_with_a_count_only_the_first_is_logged_with_the_advice_to_write(start):
    node = start().await_writable()
    before = node.stamp()

    statuses = {notify(node, Stamp(generation, value=5), "script").status for generation in (7, 8, 9)}

    assert statuses == {200}
    assert node.stamp() == before
    [line] = ignored_notifies(node)
    assert " notice " in line
    assert "5 of generation 7" in line
    assert "Write with /set" in line


def test_a_notify_that_wins_or_has_a_time_or_names_a_member_is_not_logged_as_ignored(start):
    node = start(without_size=True)
    member = start("--join", node.address)
    until(lambda: len(node.alive_addresses()) == 2)

    notify(node, Stamp(generation=7, value=1), "script")
    assert node.value() == "1"
    node.await_writable()
    notify(node, Stamp(RELEASE_DAY, value=1), "script")
    notify(node, Stamp(generation=7, value=1), member.name)

    assert node.value() == "42"
    assert ignored_notifies(node) == []


# The ceilings


def test_a_notify_more_than_25_years_ahead_is_refused(start):
    node = start().await_writable()
    before = node.stamp()

    response = notify(node, Stamp(generation_at(time.time() + 25.1 * YEAR_SECONDS), value=1))

    assert response.problem == Problem(400, "generation_too_high")
    assert node.stamp() == before


def test_a_notify_just_below_the_ceiling_raises_an_alarm_and_later_writes_still_win(start):
    node = start().await_writable()
    ahead = Stamp(generation_at(time.time() + 24.9 * YEAR_SECONDS), value=1)

    notify(node, ahead)

    assert node.stamp() == ahead
    detail = alarms.await_raised(node, "clock_wrong")
    assert "the next generation is more than a second ahead of the clock of n1" in detail
    assert ahead < node.write(0) < node.write(1)


@pytest.mark.skipif(not clock.library(), reason="it needs libfaketime")
@pytest.mark.parametrize("years, is_accepted", [(49, True), (51, False)])
def test_a_members_stamp_may_be_50_years_ahead(start, tmp_path, years, is_accepted):
    wrong_clock = clock.variables(LD_PRELOAD=clock.copy_library(tmp_path / "faketime.so"), FAKETIME=f"+{years}y")
    ahead = start(without_size=True, **wrong_clock).await_writable()
    assert ahead.stamp().generation > generation_at(time.time() + (years - 0.1) * YEAR_SECONDS)

    node = start("--join", ahead.address)

    if is_accepted:
        until(lambda: node.try_stamp() == ahead.stamp())
    else:
        until(lambda: re.search(r"Messages dropped in the last .* stamp", node.log()))
        assert node.try_stamp() != ahead.stamp()
