"""Runs the code of `deploy/chaos` against fake nodes with bugs, and expects the matching violations.

The script's threads and its HTTP are real, but the nodes and the clock are not. So a run is the same every time.

`Bounds` are the deadlines and rates that a run demands. The *causal client* passes the last stamp that it has seen with
each request. A run's verdict can *expect* a kind of violation, and then passes only if that kind was found.
"""

import re
import subprocess
from dataclasses import replace
from unittest import mock

import pytest

from tests import fake_nodes, virtual_time  # noqa: TID251
from tests.fake_engine import FakeEngine, FakeSocket  # noqa: TID251
from unum_harness.chaos import causal, observer, queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.gossip import GossipRun
from unum_harness.chaos.plan import Action, Step
from unum_harness.chaos.report import Kind, RunStatus
from unum_harness.stamp import Stamp

N1, N2, N3 = range(3)
# The nodes are queried ten times as often as usual.
PACE = 10
USUAL = Bounds()
# Most faulty nodes get these bounds, so that they miss them soon.
TIGHT = Bounds(
    spread=USUAL.spread / PACE,
    members=USUAL.members / PACE,
    isolated_per_peer=USUAL.isolated_per_peer / PACE,
    copies_per_peer=USUAL.copies_per_peer / PACE,
    response=USUAL.response / PACE,
    ready=USUAL.ready / PACE,
    handover=USUAL.handover / PACE,
    start=USUAL.start / PACE,
    watch=USUAL.watch / PACE,
)
LONGER_THAN_THE_RUN = 1000
# No node has this stamp, so to a client that has seen it, the cluster seems to have lost it.
LOST_STAMP = causal.UNWRITTEN_STAMP

KILL_AND_START_N2 = [Step(0.3, (N2,), Action.KILL), Step(0.6, (N2,), Action.START)]
MIXED_FAULTS = [
    *KILL_AND_START_N2,
    Step(0.7, (N1, N2), Action.SPLIT),
    Step(0.9, (N1, N2), Action.HEAL),
    Step(1.0, (N3,), Action.PAUSE),
    Step(1.2, (N3,), Action.RESUME),
    Step(1.3, (N2,), Action.STOP),
    Step(1.4, (N2,), Action.START),
]


def blackout(time):
    return Step(time, (N1, N2, N3), Action.BLACKOUT)


def rotation(time):
    return Step(time, nodes=(), action=Action.ROTATE)


@pytest.fixture
def make_run(tmp_path, monkeypatch, request):
    """Prepares a run of three fake nodes, in which n1 is of the given class."""
    clock = virtual_time.install(monkeypatch)

    def make(node_class=fake_nodes.CorrectNode, steps=(), seconds=1, bounds=USUAL, **engine_options):
        engine = FakeEngine(tmp_path, clock, node_class, **engine_options)
        monkeypatch.setattr(queries, "_BoundedSocket", lambda: FakeSocket(engine))
        run = GossipRun(engine, seed=1, seconds=seconds, bounds=bounds, pace=PACE)
        run.steps = steps
        request.addfinalizer(lambda: run.close(keep_files=True))
        return run

    return make


def event_log(run):
    return (run.directory / "events.log").read_text()


def assert_logged(run, pattern):
    assert re.search(pattern, event_log(run), re.DOTALL)


def assert_found(run, kind):
    """The run fails, unless it is told to expect this kind of violation."""
    assert run.verdict().status == RunStatus.FAILED
    assert run.verdict(expected=kind).status == RunStatus.PASSED


def assert_inconclusive(run, reason):
    assert run.verdict().status == RunStatus.INCONCLUSIVE
    assert re.match(f"NOTHING PROVED: .*{reason}", run.verdict().line)


# Correct clusters.


def test_a_correct_cluster_passes_with_faults_and_two_key_rotations(make_run):
    steps = sorted([*MIXED_FAULTS, rotation(time=0.5), rotation(time=1.05)])
    run = make_run(steps=steps, seconds=2, is_encrypted=True)

    run.execute()

    assert run.verdict().status == RunStatus.PASSED
    assert run.verdict().line.startswith("OK:")
    removed_key_count = event_log(run).count(" is removed: after ")
    assert removed_key_count == 2
    # Expecting a violation that never came makes the same run fail.
    assert run.verdict(expected=Kind.LOST).status == RunStatus.FAILED


def test_a_correct_cluster_with_disks_passes_a_blackout(make_run):
    run = make_run(steps=[*MIXED_FAULTS, blackout(time=1.6)], seconds=2, has_disks=True)

    run.execute()

    assert run.verdict().status == RunStatus.PASSED
    assert re.fullmatch(r"OK: \d+ writes, none lost; all nodes agreed [\d.]+ s after healing\.", run.verdict().line)


def test_a_node_without_a_disk_may_lose_its_value_when_it_is_killed(make_run):
    run = make_run(fake_nodes.IgnoresDisk, steps=[Step(0.5, (N1,), Action.KILL), Step(0.8, (N1,), Action.START)])

    run.execute()

    assert run.verdict().status == RunStatus.PASSED


def test_the_causal_client_forgets_a_lost_stamp_and_goes_on_checking(make_run):
    run = make_run()
    run.causal_client.seen = LOST_STAMP

    run.execute()

    assert run.verdict().status == RunStatus.PASSED


def test_the_first_agreement_counts_even_if_later_reads_would_fail(make_run):
    run = make_run()
    agreed = Stamp(generation=3, value=7)
    # The nodes agree only at the second of three polls.
    run._common_stamp = mock.Mock(side_effect=[None, agreed, None])

    run._await_agreement()

    assert run.final_stamp == agreed
    assert run.verdict().status == RunStatus.PASSED


def test_a_run_without_faults_passes_but_names_the_deadline_that_it_could_not_check(make_run):
    run = make_run()

    run.execute()

    assert run.verdict().status == RunStatus.PASSED
    assert run.final_stamp
    summary = list(run.judge.detection.summary_lines())
    assert "Not checked: the deadline to notice an unreachable node. No case lasted that long." in summary


# Faulty nodes and watches.


def bug(node_class, kind, logged="", bounds=TIGHT, **run_options):
    """The run must find a violation of `kind`. Its log must match `logged`, which may be a second violation."""
    return pytest.param(node_class, kind, logged, bounds, run_options, id=node_class.__name__)


BUGS = [
    bug(fake_nodes.InventsValues, Kind.INVENTED),
    bug(fake_nodes.InventsMemberStamps, Kind.INVENTED),
    bug(fake_nodes.SkipsGenerations, Kind.INVENTED, logged="VIOLATION lost: the only writer had"),
    bug(fake_nodes.InventsTimers, Kind.INVENTED),
    bug(fake_nodes.InventsEvents, Kind.INVENTED),
    bug(fake_nodes.ConfirmsOldGenerations, Kind.BEHIND),
    bug(fake_nodes.ReusesGenerations, Kind.BEHIND),
    bug(fake_nodes.ForgetsValue, Kind.LOST),
    # This loss shows only while the node is alone, because its peers soon bring the value back.
    bug(
        fake_nodes.IgnoresDisk,
        Kind.LOST,
        logged="each node, still alone, holds what it acknowledged",
        steps=[blackout(time=0.8)],
        has_disks=True,
    ),
    bug(fake_nodes.ConfirmsBeforeSync, Kind.LOST, steps=[blackout(time=0.8)], has_disks=True),
    bug(
        fake_nodes.SkipsHandover,
        Kind.LOST,
        logged="VIOLATION lost: not within 0.2 s: n1 stopped, and the others hold its last",
    ),
    # A refusal is a violation at once, however long the bounds are.
    bug(fake_nodes.RefusesWrites, Kind.REFUSED, bounds=USUAL),
    bug(fake_nodes.DropsWrites, Kind.REFUSED),
    # With the usual bounds, only the error rate reveals the next three.
    bug(fake_nodes.FlapsMembers, Kind.MISTAKEN, seconds=3, bounds=USUAL),
    bug(fake_nodes.DropsReads, Kind.SILENT, seconds=2, bounds=USUAL),
    bug(fake_nodes.RarelyReady, Kind.UNREADY, seconds=3, bounds=USUAL),
    bug(fake_nodes.NeverReady, Kind.UNREADY),
    bug(fake_nodes.InventsMembers, Kind.PHANTOM, logged=fake_nodes.PHANTOM_IPS[-1]),
    bug(fake_nodes.KeepsMembersDead, Kind.UNAWARE, steps=KILL_AND_START_N2),
    bug(fake_nodes.RespondsLate, Kind.LATE),
    bug(
        fake_nodes.IgnoresMemberStamps,
        Kind.LATE,
        logged=r"VIOLATION late: not within \S+ s: all nodes know that all hold it",
    ),
    bug(
        fake_nodes.KeepsOldKeys, Kind.LATE, logged="n1 uses its new keys", steps=[rotation(time=0.3)], is_encrypted=True
    ),
    # While n1 is cut off, its peers have newer values.
    bug(
        fake_nodes.SendsOldEvents,
        Kind.BACKWARDS,
        steps=[Step(0.3, (N1,), Action.DISCONNECT), Step(0.9, (N1,), Action.CONNECT)],
    ),
    bug(
        fake_nodes.IgnoresSeen,
        Kind.BACKWARDS,
        logged="VIOLATION behind: n1 confirmed a write as .* to a client that had seen",
    ),
    bug(fake_nodes.MergesSeen, Kind.INVENTED, logged="VIOLATION invented: n1 did not say that it is behind"),
    bug(
        fake_nodes.AlwaysBehind,
        Kind.REFUSED,
        logged="says that it is behind.*VIOLATION late: .* each node serves a client",
    ),
    bug(
        fake_nodes.WritesWhileBehind,
        Kind.INVENTED,
        logged="VIOLATION lost: .* the last write of a client that passes its ETag",
    ),
]


@pytest.mark.parametrize("node_class, kind, logged, bounds, run_options", BUGS)
def test_a_faulty_node_is_found(make_run, node_class, kind, logged, bounds, run_options):
    run = make_run(node_class, bounds=bounds, **run_options)

    run.execute()

    assert_found(run, kind)
    assert_logged(run, logged)


def test_a_contradictory_response_counts_as_invented_and_not_as_missing(make_run):
    run = make_run(fake_nodes.BodyContradictsHeader, bounds=TIGHT)

    run.execute()

    assert_found(run, Kind.INVENTED)
    assert Kind.SILENT not in run.report.kinds


def test_a_skipped_handover_is_found_before_healing(make_run, monkeypatch):
    # The usual writers stay idle, because a later write would hide the loss.
    monkeypatch.setattr(observer, "MEAN_WRITE_INTERVAL", LONGER_THAN_THE_RUN)
    bounds = replace(TIGHT, minimum_write_rate=0, minimum_causal_rate=0)
    steps = [Step(0.8, (N1,), Action.STOP), Step(1.5, (N1,), Action.START)]
    run = make_run(fake_nodes.SkipsHandover, steps, seconds=2, bounds=bounds)

    run.execute()

    assert_found(run, Kind.LOST)
    assert_logged(run, "VIOLATION lost: n[23] holds.* healed")


def test_a_node_that_stops_sending_events_is_found(make_run, monkeypatch):
    # Watchers never switch nodes, so some are sure to be connected to n1 when the last value comes.
    monkeypatch.setattr(observer, "MEAN_WATCH_SECONDS", LONGER_THAN_THE_RUN)
    run = make_run(fake_nodes.StopsSendingEvents, bounds=replace(TIGHT, minimum_watcher_rate=0))

    run.execute()

    assert_found(run, Kind.LATE)
    assert_logged(run, r"VIOLATION late: not within \S+ s: all watchers have the last value")


@pytest.mark.parametrize(
    "watch_class, logged",
    [
        (fake_nodes.FrozenWatch, "healed.*VIOLATION stale"),
        # A run ends by killing all nodes, which "start over" with the initial value. A watch must go back to it too.
        (fake_nodes.MonotonicWatch, "start over.*VIOLATION stale"),
        (fake_nodes.ExitedWatch, "VIOLATION ended: watch-all ended by itself with status 0"),
    ],
)
def test_a_faulty_watch_is_found(make_run, watch_class, logged):
    run = make_run(watch_class=watch_class, bounds=replace(USUAL, watch=TIGHT.watch))

    run.execute()

    assert run.verdict().status == RunStatus.FAILED
    assert_logged(run, logged)


def test_an_unexpected_exit_does_not_count_as_the_expected_violation(make_run):
    run = make_run(bounds=replace(USUAL, start=TIGHT.start))
    run.engine.kill(N2)

    run.execute()

    assert Kind.ENDED in run.report.kinds
    assert run.verdict(expected=Kind.LOST).status != RunStatus.PASSED


# Runs that prove nothing.


def test_a_run_does_not_pass_if_its_watchers_are_always_refused(make_run, monkeypatch):
    monkeypatch.setattr(queries, "watch", mock.Mock(side_effect=queries.Refused))
    run = make_run(bounds=TIGHT)

    run.execute()

    assert run.verdict().status != RunStatus.PASSED
    assert_logged(run, "FAILURE only 0 events of the watcher that got fewest")


@pytest.mark.parametrize(
    "interval, seconds, reason",
    [
        ("READ_INTERVAL", 100, "fewer than"),
        # The writes of the rolling restart must not count, because they prove nothing about the faults.
        ("MEAN_WRITE_INTERVAL", 100, "only 0 acknowledged writes"),
        # A hop is a watcher's switch to another node.
        ("MEAN_WATCH_SECONDS", 1000, "only 0 hops"),
    ],
)
def test_a_run_is_inconclusive_if_its_clients_are_too_slow(make_run, monkeypatch, interval, seconds, reason):
    monkeypatch.setattr(observer, interval, seconds)
    run = make_run()

    run.execute()

    assert_inconclusive(run, reason)


def test_a_run_is_inconclusive_if_the_causal_client_keeps_a_lost_stamp(make_run, monkeypatch):
    # The client never forgets its stamp, however many nodes respond that they are behind.
    monkeypatch.setattr(causal, "MAXIMUM_BEHIND", 10**6)
    run = make_run()
    run.causal_client.seen = LOST_STAMP

    run.execute()

    assert_inconclusive(run, "only 0 answers to the client that passes its ETag")


def test_a_run_is_inconclusive_if_a_thread_dies(make_run, monkeypatch):
    monkeypatch.setattr(queries, "write", mock.Mock(side_effect=RuntimeError("no such thing")))
    run = make_run()

    run.execute()

    assert_inconclusive(run, r"the thread of writer \d died: .*no such thing")


def test_a_run_is_inconclusive_if_a_delay_process_dies(make_run):
    """A delay process holds back a node's packets. Without it, the node meets fewer faults than planned."""
    dead_process = subprocess.Popen(["false"])
    dead_process.wait()
    run = make_run()
    run.engine.delay_processes[N3] = dead_process

    run.execute()

    assert_inconclusive(run, "n3 ended by itself with status 1")
