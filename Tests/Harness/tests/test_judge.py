"""Tests the judge of `deploy/chaos` with made-up responses.

The times follow from the default `Bounds`: a node has 6 s to list a peer or to become ready, and 5 s to respond.

`truth` records what has really happened to the nodes, and `required` is the least stamp that a node must hold. A
violation is UNAWARE if a member list is wrong for too long, and SILENT if reads fail for too long.
"""

import io
import time
from dataclasses import replace
from unittest import mock

import pytest

from unum_harness.chaos import observer, plan, queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.detection import Change
from unum_harness.chaos.judge import Health, Judge, Observation, WrittenValues
from unum_harness.chaos.nodes import INITIAL_STAMP
from unum_harness.chaos.plan import Action, Step
from unum_harness.chaos.queries import Member
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.tolerance import Streak, Tolerance
from unum_harness.chaos.truth import MAIN_SIDE, NEVER, Status, Truth
from unum_harness.client import Response
from unum_harness.stamp import Stamp, Timer, generation_at

BOUNDS = Bounds()
# The first three nodes are the seeds.
N1, N2, N3, N4, N5 = range(5)
ADDRESSES = [f"10.0.0.{number}:7946" for number in range(1, 6)]
N2_ALIVE = Member(ADDRESSES[N2], "alive")
N2_DEAD = Member(ADDRESSES[N2], "dead")
N3_ALIVE = Member(ADDRESSES[N3], "alive")
OTHER_SIDE = 1
STORED_STAMP = Stamp(generation=7, value=5)


class Scenario:
    """Feeds a judge with the responses of one node, which starts at time 0."""

    def __init__(self, node_count, node, has_disks=False, has_size=True):
        self.node = node
        self.truth = Truth(node_count, BOUNDS.spread, BOUNDS.handover, has_disks)
        self.report = Report(io.StringIO())
        self.judge = Judge(self.truth, BOUNDS, self.report, ADDRESSES[:node_count], has_size)
        self.start(node, now=0.0)

    @property
    def violations(self):
        return [violation.kind for violation in self.report.violations]

    def start(self, node, now):
        self.truth.change(node, Status.UP, now, new_process=True)

    def respond(self, now, readyz=200, members=()):
        health = Health(members, livez_status=200, readyz_status=readyz, readyz_text="")
        self.observe(Observation(INITIAL_STAMP, health=health), now)

    def refuse_read(self, now, required=None, livez=200, members=()):
        health = Health(members, livez_status=livez, readyz_status=503, readyz_text="")
        self.observe(Observation(stamp_error=queries.Refused(), health=health), now, required)

    def confirm_write(self, node, stamp, begun, ended):
        self.judge.written.record_attempt(stamp.value)
        self.judge.check_confirmed_write(self.judge.begin_request(node, begun), stamp.value, stamp, ended)

    def refuse_write(self, now, required=None):
        self.judge.check_failed_write(self._request(now, required), queries.Refused())

    def observe(self, observation, now, required=None):
        self.judge.observe(self._request(now, required), observation, now)

    def _request(self, now, required):
        return replace(self.judge.begin_request(self.node, now), required=required)


@pytest.fixture
def scenario():
    """A cluster of two nodes. n1 is judged, and lacks a majority until a test starts n2."""
    return Scenario(node_count=2, node=N1)


# Values.


def test_a_stamp_with_a_timer_is_impossible():
    """No client of such a run sets a timer."""
    written = WrittenValues(BOUNDS.clock_error)
    written.record_attempt(7)

    assert not written.is_possible(Stamp(generation=1, value=7, timer=Timer(milliseconds=1000, then=0)))
    assert written.is_possible(Stamp(generation=1, value=7))


def test_a_generation_ahead_of_the_true_time_is_impossible():
    written = WrittenValues(BOUNDS.clock_error)
    written.record_attempt(7)

    assert not written.is_possible(Stamp(generation_at(time.time() + 3600), value=7))
    assert written.is_possible(Stamp(generation_at(time.time()), value=7))


@pytest.mark.parametrize("members_error", [None, queries.NoResponse])
def test_a_contradiction_is_a_violation_even_without_a_majority(scenario, monkeypatch, members_error):
    """In a contradiction, the body and the ETag of one response have different values."""
    monkeypatch.setattr(queries, "stamp", mock.Mock(side_effect=queries.Contradiction))
    monkeypatch.setattr(queries, "members", mock.Mock(return_value=[], side_effect=members_error))
    monkeypatch.setattr(queries, "ask", mock.Mock(return_value=Response(200, headers={})))

    observation = observer.poll(mock.sentinel.address)
    scenario.observe(observation, now=20.0)

    assert scenario.violations == [Kind.INVENTED]


# The order of writes. n2 is cut off from n1, so neither must hold the other's write.

SMALLER = Stamp(generation=1, value=1)
GREATER = Stamp(generation=2, value=0)


@pytest.fixture
def partition(scenario):
    scenario.truth.change(N2, Status.UP, now=0.0, side=OTHER_SIDE, new_process=True)
    return scenario


@pytest.mark.parametrize("first, second, expected", [(SMALLER, GREATER, []), (GREATER, SMALLER, [Kind.REORDERED])])
def test_the_later_write_must_win_across_a_partition(partition, first, second, expected):
    partition.confirm_write(N1, first, begun=10.0, ended=10.001)
    partition.confirm_write(N2, second, begun=10.002, ended=10.003)

    assert partition.violations == expected


def test_either_of_two_overlapping_writes_may_win(partition):
    partition.confirm_write(N1, GREATER, begun=10.0, ended=10.002)
    partition.confirm_write(N2, SMALLER, begun=10.001, ended=10.003)

    assert partition.violations == []


@pytest.mark.parametrize("seen_at, expected", [(9.0, [Kind.REORDERED]), (10.5, [])])
def test_a_write_of_unknown_outcome_may_win_unless_it_was_seen_before(partition, seen_at, expected):
    partition.judge.written.record_attempt(GREATER.value)
    partition.observe(Observation(GREATER), now=seen_at)

    partition.confirm_write(N2, SMALLER, begun=10.0, ended=11.0)

    assert partition.violations == expected


def test_the_death_of_the_earlier_writer_excuses_no_wrong_order(partition):
    partition.confirm_write(N1, GREATER, begun=10.0, ended=10.1)
    partition.start(N1, now=11.0)

    partition.confirm_write(N1, SMALLER, begun=12.0, ended=12.1)

    assert partition.violations == [Kind.REORDERED]


@pytest.mark.parametrize(
    "until, gap, expected",
    [(NEVER, 0.4, []), (NEVER, 0.6, [Kind.REORDERED]), (9.9, 0.4, []), (9.0, 0.4, [Kind.REORDERED])],
)
def test_a_fast_clock_excuses_only_half_a_second_and_only_while_it_matters(partition, until, gap, expected):
    partition.truth.record_skew(3600, until)

    partition.confirm_write(N1, GREATER, begun=9.9, ended=10.0)
    partition.confirm_write(N2, SMALLER, begun=10.0 + gap, ended=11.0)

    assert partition.violations == expected


@pytest.mark.parametrize(
    "until, majority_since, expected",
    [(NEVER, 14.1, []), (NEVER, 13.9, [Kind.REORDERED]), (5.1, 14.1, []), (4.9, 14.1, [Kind.REORDERED])],
)
def test_a_slow_clock_excuses_only_a_process_that_may_have_heard_no_third_clock(until, majority_since, expected):
    scenario = Scenario(node_count=5, node=N1)
    scenario.truth.record_skew(-3600, until)
    scenario.start(N2, now=5.0)
    scenario.start(N3, now=majority_since)

    scenario.confirm_write(N1, GREATER, begun=18.0, ended=18.1)
    scenario.confirm_write(N2, SMALLER, begun=20.0, ended=20.1)

    assert scenario.violations == expected


def test_a_node_must_end_with_the_last_write_once_it_has_had_time_to_spread(partition):
    partition.confirm_write(N1, SMALLER, begun=1.0, ended=1.1)
    partition.confirm_write(N2, GREATER, begun=2.0, ended=2.1)
    partition.truth.change(N2, Status.UP, now=3.0, side=MAIN_SIDE)

    for now, expected in [(7.9, []), (8.1, [Kind.LOST])]:
        partition.judge.observe(partition.judge.begin_request(N1, now), Observation(SMALLER), now)
        assert partition.violations == expected


@pytest.mark.parametrize(
    "node_count, expected",
    [(3, "restart restart restart restart"), (4, "skew restart sync restart")],
)
def test_a_plan_has_one_wrong_clock_at_a_time_and_only_if_a_majority_outvotes_it(node_count, expected):
    steps = [
        Step(1.0, (N1,), Action.SKEW),
        Step(2.0, (N2,), Action.SKEW),
        Step(3.0, (N1,), Action.SYNC),
        Step(4.0, (N2,), Action.SYNC),
    ]

    actions = [step.action for step in plan.with_few_wrong_clocks(steps, node_count)]

    assert actions == expected.split()


# Member lists.


def test_a_bound_counts_as_checked_only_once_a_change_has_outlasted_it(scenario):
    detection = scenario.judge.detection
    scenario.start(N2, now=0.0)

    scenario.respond(now=BOUNDS.members - 0.1, members=[N2_ALIVE])
    assert not detection.checked_changes
    assert Change.UNREACHABLE not in detection.slowest

    scenario.respond(now=BOUNDS.members, members=[N2_ALIVE])
    assert detection.checked_changes == {Change.RETURN}


def test_the_median_time_to_notice_an_exit_must_be_within_a_second():
    scenario = Scenario(node_count=3, node=N1)
    scenario.start(N2, now=0.0)
    scenario.start(N3, now=0.0)

    def crash_n2(now, noticed_after):
        scenario.truth.change(N2, Status.DOWN, now)
        scenario.respond(now + noticed_after, members=[N2_DEAD, N3_ALIVE])
        scenario.judge.detection.check_exits()
        scenario.start(N2, now + 10)

    crash_n2(now=20.0, noticed_after=0.5)
    crash_n2(now=40.0, noticed_after=5.0)
    crash_n2(now=60.0, noticed_after=0.75)
    assert scenario.violations == []

    # This raises the median from 0.75 s to 1.375 s.
    crash_n2(now=80.0, noticed_after=2.0)
    assert scenario.violations == [Kind.UNNOTICED]


def test_a_node_must_list_a_peer_only_once_a_seed_has_introduced_them():
    scenario = Scenario(node_count=5, node=N4)
    scenario.start(N5, now=0.0)

    # The seed runs too briefly to introduce n5.
    scenario.start(N2, now=1.0)
    scenario.respond(now=1.5, members=[N2_ALIVE])
    scenario.truth.change(N2, Status.DOWN, now=2.0)
    scenario.respond(now=19.9, members=[])

    # The bound counts from the seed's return.
    scenario.start(N2, now=20.0)
    scenario.respond(now=25.9, members=[N2_ALIVE])
    assert scenario.violations == []

    scenario.respond(now=26.1, members=[N2_ALIVE])
    [violation] = scenario.report.violations
    assert violation.text == "n4 is up and lists n5, which is up, as unknown (6.1 s)"


def test_the_time_to_list_a_peer_counts_from_its_start(scenario):
    scenario.start(N2, now=20.0)

    scenario.respond(now=25.9, members=[])

    assert scenario.violations == []


def test_a_node_gets_the_bound_for_isolation_if_all_its_peers_are_cut_off(scenario):
    bound = BOUNDS.members_when_isolated(node_count=2)
    scenario.truth.change(N2, Status.UP, now=0.0, side=OTHER_SIDE)

    scenario.respond(now=bound - 0.1, members=[N2_ALIVE])
    assert scenario.violations == []

    scenario.respond(now=bound, members=[N2_ALIVE])
    assert scenario.violations == [Kind.UNAWARE]


def test_a_mute_node_may_list_its_peer_or_not(scenario):
    """It hears that its peer is alive, but its own pings are dropped."""
    scenario.start(N2, now=0.0)
    scenario.truth.change(N1, Status.UP, now=0.0, side=OTHER_SIDE, is_mute=True)

    # The peer is missing for ten seconds, then listed for ten, and so on.
    for second in range(100):
        members = [] if second % 20 < 10 else [N2_ALIVE]
        scenario.respond(now=second, members=members)

    assert scenario.violations == []


# Readiness.


def test_a_node_that_was_ready_may_be_unready_for_the_whole_bound(scenario):
    scenario.respond(now=1.0, readyz=200)
    scenario.truth.change(N1, Status.UP, now=20.0, side=OTHER_SIDE)

    scenario.respond(now=20.1, readyz=503)
    scenario.respond(now=26.0, readyz=503)
    assert scenario.violations == []

    scenario.respond(now=26.2, readyz=503)
    assert scenario.violations == [Kind.UNREADY]


def test_a_change_of_state_does_not_extend_the_time_to_become_ready(scenario):
    scenario.start(N2, now=0.0)
    scenario.respond(now=1.0, readyz=503, members=[N2_ALIVE])
    # This counts as a change, although the node stays up.
    scenario.truth.change(N1, Status.UP, now=5.0)

    scenario.respond(now=5.9, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == []

    scenario.respond(now=6.1, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == [Kind.UNREADY]


def test_the_time_to_become_ready_counts_from_the_end_of_a_pause(scenario):
    scenario.truth.change(N1, Status.PAUSED, now=5.0)
    scenario.start(N2, now=6.0)
    scenario.truth.change(N1, Status.UP, now=20.0)

    scenario.refuse_write(now=20.1)
    scenario.respond(now=25.9, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == []

    scenario.respond(now=26.1, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == [Kind.UNREADY]


def test_the_time_to_become_ready_counts_from_the_end_of_a_partition(scenario):
    scenario.start(N2, now=0.0)
    scenario.truth.change(N1, Status.UP, now=0.5, side=OTHER_SIDE)
    scenario.respond(now=19.9, readyz=503)
    scenario.truth.change(N1, Status.UP, now=20.0, side=MAIN_SIDE)

    scenario.respond(now=20.1, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == []

    scenario.respond(now=26.0, readyz=503, members=[N2_ALIVE])
    assert scenario.violations == [Kind.UNREADY]


# Restarts with a disk. n1 is alone.


def restarted_after_a_write(has_size):
    scenario = Scenario(node_count=2, node=N1, has_disks=True, has_size=has_size)
    scenario.confirm_write(N1, STORED_STAMP, begun=1.0, ended=1.1)
    scenario.truth.record_exit(N1)
    scenario.start(N1, now=10.0)
    return scenario


@pytest.mark.parametrize("stamp, expected", [(STORED_STAMP, []), (INITIAL_STAMP, [Kind.LOST])])
def test_a_node_with_a_disk_must_come_back_with_its_write(stamp, expected):
    scenario = restarted_after_a_write(has_size=False)

    scenario.judge.observe(scenario.judge.begin_request(N1, now=13.0), Observation(stamp), now=13.0)

    assert scenario.violations == expected


@pytest.mark.parametrize("has_size, expected", [(True, []), (False, [Kind.UNREADY, Kind.REFUSED])])
def test_a_node_with_a_stored_write_may_wait_for_a_majority_only_if_it_has_a_size(has_size, expected):
    scenario = restarted_after_a_write(has_size)

    scenario.respond(now=15.9, readyz=503)
    scenario.refuse_write(now=15.9)
    assert scenario.violations == []

    scenario.respond(now=16.1, readyz=503)
    scenario.refuse_write(now=16.1)
    assert scenario.violations == expected


def test_a_node_without_a_value_may_wait_for_its_seeds_although_it_has_no_size():
    scenario = Scenario(node_count=2, node=N1, has_disks=True, has_size=False)

    scenario.refuse_read(now=20.0)
    scenario.refuse_write(now=20.0)

    assert scenario.violations == []


# Refused writes.


def test_a_new_process_may_wait_for_a_majority_but_no_longer(scenario):
    scenario.respond(now=1.0, readyz=503)
    scenario.respond(now=20.0, readyz=503)
    scenario.refuse_write(now=20.0)

    scenario.start(N2, now=20.0)
    scenario.respond(now=20.1, readyz=503, members=[N2_ALIVE])
    scenario.refuse_write(now=25.9)
    assert scenario.violations == []

    scenario.respond(now=26.2, readyz=503, members=[N2_ALIVE])
    scenario.refuse_write(now=26.2)
    assert scenario.violations == [Kind.UNREADY, Kind.REFUSED]


def test_a_new_process_with_a_stored_value_may_wait_for_a_majority_too(scenario):
    scenario.refuse_write(now=20.0, required=STORED_STAMP)

    assert scenario.violations == []


def test_a_new_process_may_wait_although_the_previous_one_was_ready(scenario):
    scenario.respond(now=1.0, readyz=200)
    scenario.start(N1, now=2.0)

    scenario.refuse_write(now=3.0)

    assert scenario.violations == []


def test_a_new_process_that_has_missed_a_key_rotation_may_wait_until_it_has_the_keys(scenario):
    scenario.start(N2, now=0.0)
    scenario.truth.set_nodes_with_old_keys([N1], now=1.0)
    scenario.refuse_write(now=20.0)

    scenario.truth.set_nodes_with_old_keys([], now=20.0)
    scenario.refuse_write(now=25.9)
    assert scenario.violations == []

    scenario.refuse_write(now=26.2)
    assert scenario.violations == [Kind.REFUSED]


def test_a_process_that_has_always_had_a_majority_must_not_refuse_writes(scenario):
    scenario.start(N2, now=0.0)

    scenario.refuse_write(now=1.0)

    assert scenario.violations == [Kind.REFUSED]


def test_a_process_may_refuse_only_writes_that_were_sent_before_it_was_ready(scenario):
    scenario.start(N2, now=5.0)
    scenario.respond(now=5.5, readyz=200, members=[N2_ALIVE])

    scenario.refuse_write(now=5.4)
    assert scenario.violations == []

    scenario.refuse_write(now=5.6)
    assert scenario.violations == [Kind.REFUSED]


# Refused reads.


def test_a_node_without_a_value_may_refuse_reads_while_it_waits_for_a_majority(scenario):
    scenario.refuse_read(now=20.0)
    scenario.start(N2, now=20.0)
    scenario.refuse_read(now=25.9, members=[N2_ALIVE])
    assert scenario.violations == []

    # After 6 s with a majority, refusals count. After 5 s more, they are a violation.
    scenario.refuse_read(now=26.1, members=[N2_ALIVE])
    scenario.refuse_read(now=31.2, members=[N2_ALIVE])
    assert scenario.violations == [Kind.SILENT]


def test_a_node_with_a_stored_value_must_serve_reads_without_a_majority(scenario):
    scenario.refuse_read(now=20.0, required=STORED_STAMP)

    assert scenario.violations == [Kind.SILENT]


def test_a_node_that_was_ready_must_serve_reads_without_a_majority(scenario):
    scenario.respond(now=1.0, readyz=200)

    scenario.refuse_read(now=2.0)
    scenario.refuse_read(now=7.0)

    assert scenario.violations == [Kind.SILENT]


def test_a_node_without_a_value_must_still_serve_its_health_routes(scenario):
    scenario.refuse_read(now=1.0, livez=503)
    assert scenario.violations == [Kind.UNREADY]

    no_health = Observation(stamp_error=queries.Refused(), health_error=queries.NoResponse())
    scenario.observe(no_health, now=2.0)
    scenario.observe(no_health, now=7.0)
    assert scenario.violations == [Kind.UNREADY, Kind.SILENT]


# A streak is a series of wrong responses, and `record` returns its seconds so far. The epoch counts a node's changes.


def test_a_right_response_ends_a_streak():
    streak = Streak(epoch=1, wrong_since=0.0)
    assert streak.record(is_right=False, now=3.0) == 3.0
    assert not streak.has_been_right

    assert streak.record(is_right=True, now=4.0) == 0.0
    assert streak.record(is_right=False, now=5.0) == 0.0
    assert streak.record(is_right=False, now=9.0) == 4.0
    assert streak.has_been_right


def test_a_new_epoch_begins_a_new_streak():
    tolerance = Tolerance(BOUNDS, Report(io.StringIO()))
    old_streak = tolerance.streak("readyz", epoch=1, since=0.0)
    old_streak.record(is_right=True, now=4.0)
    old_streak.record(is_right=False, now=5.0)

    new_streak = tolerance.streak("readyz", epoch=2, since=9.5)
    wrong_seconds = new_streak.record(is_right=False, now=10.0)

    assert wrong_seconds == 0.5
    assert not new_streak.has_been_right
