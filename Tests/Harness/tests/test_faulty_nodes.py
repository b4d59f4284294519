"""Lets the chaos script watch faulty nodes, each of which lies in its own way, and expects the matching violation.

The plan, HTTP and the script's own threads are real; the nodes (fakes.py) and the clock (virtual_time.py) are not. So a run is the
same every time. Liars meet bounds ten times smaller than usual, so that they miss them soon. Whatever must hold has the usual ones.
"""

import re
import subprocess
from dataclasses import replace
from unittest import mock

import pytest

from tests import fakes, virtual_time  # noqa: TID251
from unum_harness.chaos import queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.causal import UNWRITTEN, CausalClient
from unum_harness.chaos.plan import Step
from unum_harness.chaos.report import BROKEN, HELD, RUN_FAILED, detection_times, verdict
from unum_harness.chaos.run import Run

# Ten times as many questions, and bounds of a tenth.
PACE = 10
USUAL = Bounds()
SMALL = replace(
    USUAL,
    **{
        name: getattr(USUAL, name) / PACE
        for name in (
            "spread",
            "members",
            "members_alone_each",
            "copies_each",
            "response",
            "ready",
            "last_write",
            "start",
            "follow",
        )
    },
)
FAULTS = [
    Step(0.3, (1,), "kill"),
    Step(0.6, (1,), "start"),
    Step(0.7, (0, 1), "split"),
    Step(0.9, (0, 1), "heal"),
    Step(1.0, (2,), "pause"),
    Step(1.2, (2,), "resume"),
    Step(1.3, (1,), "stop"),
    Step(1.4, (1,), "start"),
]
BLACKOUT = Step(0.8, (0, 1, 2), "blackout")


@pytest.fixture
def chaos(tmp_path, monkeypatch):
    """The run of a cluster whose first node is of this kind, and its events. `patch` replaces parts of the script."""
    clock = virtual_time.install(monkeypatch)

    def attempt(
        kind=fakes.Honest, steps=(), seconds=1, bounds=USUAL, before=lambda engine: None, patch=None, **settings
    ):
        for name, value in (patch or {}).items():
            monkeypatch.setattr(f"unum_harness.chaos.{name}", value)
        engine = fakes.FakeEngine(kind, tmp_path, clock, **settings)
        monkeypatch.setattr(queries, "_BoundedSocket", lambda: fakes.Socket(engine))
        run = Run(engine, 1, seconds, bounds, tmp_path, steps, PACE)
        try:
            before(engine)
            run.attempt()
        finally:
            run.close(keep=True)
        return run, (tmp_path / "events.log").read_text()

    return attempt


def test_an_honest_cluster_holds_through_every_fault_and_two_changes_of_its_key(chaos):
    run, events = chaos(
        steps=sorted([*FAULTS, Step(0.5, (), "rotate"), Step(1.05, (), "rotate")]), seconds=2, encrypts=True
    )
    status, line = verdict(run)
    assert (status, line[:3], verdict(run, "lost")[0]) == (HELD, "OK:", BROKEN)
    assert events.count(" is removed: after ") == 2


def test_an_honest_cluster_with_disks_holds_when_all_nodes_end_at_once(chaos):
    status, line = verdict(chaos(steps=[*FAULTS, replace(BLACKOUT, time=1.6)], seconds=2, keeps=True)[0])
    assert status == HELD and re.fullmatch(
        r"OK: \d+ writes, none lost; all nodes agreed [\d.]+ s after healing\.", line
    )


def test_without_disks_a_node_may_forget(chaos):
    assert verdict(chaos(fakes.IgnoresDisk, [Step(0.5, (0,), "kill"), Step(0.8, (0,), "start")])[0])[0] == HELD


def test_a_client_whose_stamp_is_lost_forgets_it_and_goes_on_checking(chaos):
    def with_lost_stamp(*arguments):
        client = CausalClient(*arguments)
        client.seen = UNWRITTEN
        return client

    assert verdict(chaos(patch={"run.CausalClient": with_lost_stamp})[0])[0] == HELD
    status, line = verdict(chaos(patch={"run.CausalClient": with_lost_stamp, "causal.MAXIMUM_BEHIND": 10**6})[0])
    assert status == RUN_FAILED and "only 0 answers to the client that passes its ETag" in line


def lie(kind, violation, words="", **how):
    return pytest.param(kind, violation, words, {"bounds": SMALL} | how, id=kind.__name__)


@pytest.mark.parametrize(
    "kind, violation, words, how",
    [
        lie(fakes.InventsValues, "invented"),
        lie(fakes.InventsMemberStamps, "invented"),
        lie(fakes.BodyContradictsHeader, "invented", r"\A(?!.*VIOLATION silent)"),
        lie(fakes.SkipsGenerations, "invented", "VIOLATION lost: the only writer had"),
        lie(fakes.InventsTimers, "invented"),
        lie(fakes.InventsEvents, "invented"),
        lie(fakes.ConfirmsOldGenerations, "behind"),
        lie(fakes.ReusesGenerations, "behind"),
        lie(fakes.ForgetsValue, "lost"),
        # The others still hold the value, and bring it back soon.
        lie(
            fakes.IgnoresDisk,
            "lost",
            "each node, still alone, holds what it acknowledged",
            steps=[BLACKOUT],
            keeps=True,
        ),
        lie(fakes.ConfirmsBeforeSync, "lost", steps=[BLACKOUT], keeps=True),
        lie(fakes.SkipsHandover, "lost", "VIOLATION lost: not within 0.2 s: n1 stopped, and the others hold its last"),
        # The same long before the end. Nobody else writes: a later write would hide the loss.
        lie(
            fakes.SkipsHandover,
            "lost",
            "VIOLATION lost: n[23] holds.* healed",
            steps=[Step(0.8, (0,), "stop"), Step(1.5, (0,), "start")],
            seconds=2,
            bounds=replace(SMALL, writes=0, conditions=0),
            patch={"watch.WRITE_INTERVAL": 1000},
        ),
        # No time after a change excuses a refusal.
        lie(fakes.RefusesWrites, "refused", bounds=USUAL),
        lie(fakes.DropsWrites, "refused"),
        lie(fakes.FlapsMembers, "mistaken", seconds=3, bounds=replace(USUAL, responses=SMALL.responses)),
        lie(fakes.DropsReads, "silent", seconds=2, bounds=USUAL),
        lie(fakes.RarelyReady, "unready", seconds=3, bounds=USUAL),
        lie(fakes.NeverReady, "unready"),
        lie(fakes.InventsMembers, "phantom", "10.77.0.249"),
        lie(fakes.KeepsMembersDead, "unaware", steps=FAULTS[:2]),
        lie(fakes.RespondsLate, "late"),
        lie(fakes.IgnoresMemberStamps, "late", r"VIOLATION late: not within \S+ s: all nodes know that all hold it"),
        lie(fakes.KeepsOldKeys, "late", "n1 uses its new keys", steps=[Step(0.3, (), "rotate")], encrypts=True),
        # Watchers that do not hop are with this node when the last value comes.
        lie(
            fakes.StopsSendingEvents,
            "late",
            r"VIOLATION late: not within \S+ s: all watchers have the last value",
            bounds=replace(SMALL, watched_each=0),
            patch={"watch.STAY": 1000},
        ),
        # While it is cut off, the others have newer values.
        lie(fakes.SendsOldEvents, "backwards", steps=[Step(0.3, (0,), "disconnect"), Step(0.9, (0,), "connect")]),
        lie(fakes.IgnoresSeen, "backwards", "VIOLATION behind: n1 confirmed a write as .* to a client that had seen"),
        lie(fakes.MergesSeen, "invented", "VIOLATION invented: n1 did not say that it is behind"),
        lie(fakes.AlwaysBehind, "refused", "says that it is behind.*VIOLATION late: .* each node serves a client"),
        lie(fakes.WritesWhileBehind, "invented", "VIOLATION lost: .* the last write of a client that passes its ETag"),
    ],
)
def test_a_lie_is_found(chaos, kind, violation, words, how):
    run, events = chaos(kind, **how)
    assert (verdict(run)[0], verdict(run, violation)[0]) == (BROKEN, HELD)
    assert re.search(words, events, re.S)


@pytest.mark.parametrize(
    "kind, words",
    [
        (fakes.FrozenWatch, "healed.*VIOLATION stale"),
        (fakes.RisingWatch, "start over.*VIOLATION stale"),
        (fakes.EndedWatch, "VIOLATION ended: watch-all ended by itself with status 0"),
    ],
    ids=["frozen", "never goes back", "ended"],
)
def test_a_faulty_watch_is_found(chaos, kind, words):
    run, events = chaos(watch_kind=kind, bounds=replace(USUAL, follow=SMALL.follow))
    assert verdict(run)[0] == BROKEN and re.search(words, events, re.S)


def test_the_verdict_has_the_value_on_which_all_agreed_and_claims_nothing_that_the_run_could_not_see(chaos):
    agree, results = Run._is_agreed, []

    def once(run):
        """From the first agreement on, somebody misses every read."""
        results.append(not any(results) and agree(run))
        return results[-1]

    run, _ = chaos(patch={"run.Run._is_agreed": once})
    assert verdict(run)[0] == HELD and run.final
    # Every run ends with a restart of each node, which may be seen or not. But nobody was cut off.
    assert "Not checked: the deadline to notice an unreachable node. No case lasted that long." in detection_times(
        run.judge
    )


def test_a_process_that_ends_by_itself_is_not_the_bug_that_was_asked_for(chaos):
    run, _ = chaos(before=lambda engine: engine.kill(1), bounds=replace(USUAL, start=SMALL.start))
    assert "ended" in run.report.kinds and verdict(run, "lost")[0] != HELD


def test_watchers_that_never_get_through_are_no_success(chaos):
    run, events = chaos(bounds=SMALL, patch={"queries.watch": mock.Mock(side_effect=queries.Refused)})
    assert verdict(run)[0] != HELD and "FAILURE only 0 events of the watcher that got fewest" in events


def with_ended_delay(engine):
    engine.delays[2] = subprocess.Popen(["false"])
    engine.delays[2].wait()


@pytest.mark.parametrize(
    "why, how",
    [
        (
            "the thread of writer . died: .*no such thing",
            {"patch": {"queries.write": mock.Mock(side_effect=RuntimeError("no such thing"))}},
        ),
        ("fewer than", {"patch": {"watch.READ_INTERVAL": 100}}),
        # The nodes still get the writes of the last restarts, which prove nothing about the faults.
        ("only 0 acknowledged writes", {"patch": {"watch.WRITE_INTERVAL": 100}}),
        ("only 0 hops", {"patch": {"watch.STAY": 1000}}),
        ("n3 ended by itself with status 1", {"before": with_ended_delay}),
    ],
    ids=["a dead thread", "few observations", "few writes", "no hops", "no delay"],
)
def test_a_run_that_saw_too_little_is_not_mistaken_for_one_that_found_nothing(chaos, why, how):
    status, line = verdict(chaos(**how)[0])
    assert status == RUN_FAILED and re.match(f"NOTHING PROVED: .*{why}", line)
