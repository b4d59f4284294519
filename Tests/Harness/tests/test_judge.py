"""The parts of deploy/chaos, each alone: the plan of a seed, the stamps that nodes must hold, the judge, keys and clocks."""

import random
import subprocess
import sys
import time
from unittest import mock

import pytest

from tests import virtual_time  # noqa: TID251
from unum_harness.chaos import plan, queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.engines import docker
from unum_harness.chaos.engines.base import SEEDS, Engine
from unum_harness.chaos.judge import Judge, Observation, Streak
from unum_harness.chaos.keys import Keys, name
from unum_harness.chaos.truth import CHANGING, DOWN, NEVER, PAUSED, TOGETHER, UP, Truth
from unum_harness.chaos.watch import Watch
from unum_harness.client import Response
from unum_harness.tools import clock

BOUND, HANDOVER = 5.0, 2.0
BEGINNINGS = {"kill", "stop", "pause", "disconnect", "shape", "split", "deafen", "mute", "skew"}


def test_a_seed_is_the_same_plan_every_time():
    make = lambda seed: plan.make(random.Random(seed), 5, 60)
    assert make("1") == make("1")
    assert make("1") != make("2")


def test_every_fault_ends_within_the_run_and_one_node_is_always_sound():
    for seed in range(200):
        nodes, seconds, faulty = 2 + seed % 7, 60, set()
        for step in plan.make(random.Random(seed), nodes, seconds):
            assert step.time <= seconds
            hit = set(step.nodes)
            if step.action in BEGINNINGS:
                assert not hit & faulty
                faulty |= hit
            elif step.action != "restart":
                assert hit <= faulty
                faulty -= hit
            # Steps at the same time may come in either order.
            assert len(faulty) <= nodes - 1
        assert faulty == set()


def test_faults_come_from_the_beginning_to_the_end():
    for seed in range(50):
        times = [step.time for step in plan.make(random.Random(seed), 5, 60)]
        assert len(times) >= 15
        assert min(map(len, ([t for t in times if t < 30], [t for t in times if t > 30]))) >= 4


def test_all_kinds_of_faults_come():
    actions = {step.action for seed in range(20) for step in plan.make(random.Random(seed), 5, 60)}
    assert actions == {*BEGINNINGS, "restart", "start", "resume", "connect", "replace", "clear", "heal", "sync"}


def test_each_run_has_a_cut_long_enough_for_a_node_alone_to_miss_its_bound():
    for seed in range(50):
        nodes = 2 + seed % 8
        steps, bound = plan.make(random.Random(seed), nodes, 60), Bounds().members_alone(nodes)
        cuts = [step for step in steps if step.action in {"disconnect", "split", "deafen"}]
        # Neither the node nor somebody else whom it should miss may change meanwhile.
        changed = lambda node, since: any(node in step.nodes and since < step.time <= since + bound for step in steps)
        assert any(
            not changed(cut.nodes[0], cut.time) and not changed(node, cut.time)
            for cut in cuts
            for node in range(nodes)
            if node not in cut.nodes
        ), seed


def test_nodes_with_disks_are_killed_all_at_once_several_times_when_all_other_faults_are_over():
    for seed in range(50):
        nodes, faulty, blackouts = 2 + seed % 7, set(), 0
        for step in plan.make_with_blackouts(random.Random(seed), nodes, 60):
            assert step.time <= 60
            if step.action == "blackout":
                assert (step.nodes, faulty) == (tuple(range(nodes)), set())
                blackouts += 1
            elif step.action in BEGINNINGS:
                faulty |= set(step.nodes)
            else:
                faulty -= set(step.nodes)
        assert (faulty, blackouts) == (set(), 3)


def test_the_key_changes_several_times_among_the_same_faults():
    for seed in range(50):
        faults = plan.make_with_blackouts(random.Random(seed), 5, 60)
        steps = plan.with_rotations(random.Random(seed), faults, 60)
        assert [step for step in steps if step.action != "rotate"] == faults
        times = [step.time for step in steps if str(step) == "rotate"]
        assert [time // 20 for time in times] == [0, 1, 2]
        for before, after in zip(steps, steps[1:]):
            assert before.time <= after.time + 1e-09


def test_a_split_leaves_several_nodes_together_on_one_side():
    steps = [step for seed in range(200) for step in plan.make(random.Random(seed), 5, 60) if step.action == "split"]
    assert {len(step.nodes) for step in steps} == {1, 2, 3, 4}
    assert str(plan.Step(1.0, (1, 4), "split")) == "split n2,n5"


class TestTruth:
    def setup_method(self):
        self.truth = Truth(3, BOUND, HANDOVER)
        for node in range(3):
            self.truth.change(node, UP, 0.0, new_process=True)

    def epoch(self, node):
        return self.truth.view()[node].epoch

    def acknowledge(self, node, stamp, now):
        self.truth.acknowledge(node, self.epoch(node), stamp, now)

    def test_a_node_must_hold_what_it_acknowledged_at_once_and_others_after_the_bound(self):
        self.acknowledge(0, (1, 7), 10.0)
        assert self.truth.required(0, 10.0) == (1, 7)
        assert self.truth.required(1, 10.0 + BOUND - 0.1) is None
        assert self.truth.required(1, 10.0 + BOUND) == (1, 7)

    def test_a_killed_node_takes_along_what_it_had_no_time_to_pass_on(self):
        self.acknowledge(0, (1, 7), 10.0)
        self.truth.change(0, CHANGING, 11.0)
        self.truth.ended(0)
        self.truth.change(0, DOWN, 11.1)
        assert self.truth.floor(30.0) is None

    def test_what_had_the_time_to_spread_outlives_who_acknowledged_it(self):
        self.acknowledge(0, (1, 7), 10.0)
        self.truth.change(0, CHANGING, 10.0 + BOUND)
        self.truth.ended(0)
        self.truth.change(0, DOWN, 10.1 + BOUND)
        assert self.truth.floor(30.0) == (1, 7)

    def test_only_a_node_that_is_cut_off_must_hold_its_writes(self):
        self.truth.change(0, UP, 8.0, side=1)
        self.acknowledge(0, (1, 7), 10.0)
        assert self.truth.required(0, 30.0) == (1, 7)
        assert self.truth.required(1, 30.0) is None
        self.truth.change(0, UP, 31.0, side=TOGETHER)
        assert self.truth.required(1, 31.0 + BOUND) == (1, 7)

    def test_nodes_that_are_cut_off_together_must_hold_the_same_stamp(self):
        for node in (0, 1):
            self.truth.change(node, UP, 8.0, side=1)
        self.acknowledge(0, (1, 7), 10.0)
        assert [self.truth.required(node, 10.0 + BOUND) for node in range(3)] == [(1, 7), (1, 7), None]

    def leave(self, node, now, last=None):
        """Asks a node to stop, which takes a tenth of a second. Meanwhile it may take a last write."""
        handover = self.truth.stops(node, now)
        self.truth.change(node, CHANGING, now)
        if last:
            self.acknowledge(node, last, now)
        if handover:
            self.truth.left(node, handover, now + 0.1)
        self.truth.ended(node)
        self.truth.change(node, DOWN, now + 0.1)
        return handover

    def test_who_was_asked_to_stop_leaves_its_last_write_to_the_others(self):
        self.acknowledge(0, (1, 7), 10.0)
        self.leave(0, 10.0)
        assert self.truth.floor(10.0 + HANDOVER) is None
        assert [self.truth.required(node, 10.2 + HANDOVER) for node in range(3)] == [None, (1, 7), (1, 7)]

    def test_what_a_node_takes_while_it_stops_is_left_to_the_others_too(self):
        self.leave(0, 10.0, last=(1, 7))
        assert [self.truth.required(node, 10.2 + HANDOVER) for node in range(3)] == [None, (1, 7), (1, 7)]

    def test_no_bound_rises_if_a_recipient_fails_before_it_can_pass_on_what_it_got(self):
        self.acknowledge(0, (1, 7), 10.0)
        self.leave(0, 10.0)
        self.truth.change(1, PAUSED, 11.0)
        assert self.truth.floor(30.0) is None

    def test_who_is_cut_off_or_just_came_leaves_nothing(self):
        self.truth.change(0, UP, 9.0, side=1)
        self.acknowledge(0, (1, 7), 20.0)
        assert self.leave(0, 20.0) is None
        self.truth.change(1, UP, 20.0)
        self.acknowledge(1, (1, 7), 21.0)
        assert self.leave(1, 21.0) is None

    def test_time_counts_from_when_both_were_there(self):
        self.truth.change(1, PAUSED, 9.0)
        self.acknowledge(0, (1, 7), 10.0)
        self.truth.change(1, UP, 20.0)
        assert self.truth.required(1, 20.0 + BOUND - 0.1) is None
        assert self.truth.required(1, 20.0 + BOUND) == (1, 7)

    def test_what_was_seen_must_be_held_and_never_less(self):
        self.truth.saw(2, self.epoch(2), (5, 1), 10.0)
        self.truth.saw(2, self.epoch(2), (4, 9), 11.0)
        assert self.truth.required(2, 11.0) == (5, 1)

    def test_a_response_of_an_earlier_state_counts_for_no_later_one(self):
        before = self.epoch(0)
        self.truth.change(0, UP, 10.0, new_process=True)
        self.truth.acknowledge(0, before, (1, 7), 11.0)
        assert self.truth.required(0, 11.0) is None
        assert self.truth.acknowledged == [(1, 7)]

    def test_nodes_need_a_seed_to_find_each_other(self):
        self.start(SEEDS + 2, (SEEDS, SEEDS + 1))
        self.acknowledge(SEEDS, (1, 7), 10.0)
        assert self.truth.stops(SEEDS, 20.0) is None
        self.truth.change(0, UP, 20.0, new_process=True)
        assert self.truth.required(SEEDS + 1, 20.0 + BOUND - 0.1) is None
        assert self.truth.required(SEEDS + 1, 20.0 + BOUND) == (1, 7)

    @pytest.mark.parametrize("sides, required", [((1, 1), (1, 7)), ((1, 2), None)])
    def test_nodes_that_have_met_need_no_seed_until_they_lose_each_other(self, sides, required):
        pair = SEEDS, SEEDS + 1
        self.start(SEEDS + 2, (0, *pair))
        for node in pair:
            self.truth.change(node, CHANGING, 8.0)
        for node, side in zip(pair, sides):
            self.truth.change(node, UP, 8.0, side=side)
        self.truth.change(SEEDS + 1, UP, 9.0, side=1)
        self.acknowledge(SEEDS, (1, 7), 10.0)
        assert self.truth.required(SEEDS + 1, 10.0 + BOUND) == required

    def start(self, count, nodes):
        self.truth = Truth(count, BOUND, HANDOVER)
        for node in nodes:
            self.truth.change(node, UP, 0.0, new_process=True)

    def test_a_seed_that_is_gone_at_once_has_introduced_nobody(self):
        self.start(SEEDS + 2, (0, SEEDS, SEEDS + 1))
        self.truth.change(0, DOWN, BOUND - 0.1)
        assert self.truth.introduced_at(SEEDS, SEEDS + 1) == NEVER

    def test_a_new_process_knows_nobody(self):
        self.start(SEEDS + 2, (0, SEEDS, SEEDS + 1))
        self.truth.change(0, DOWN, 10.0)
        self.truth.change(SEEDS, UP, 11.0, new_process=True)
        assert self.truth.introduced_at(SEEDS, SEEDS + 1) == self.truth.introduced_at(SEEDS + 1, SEEDS) == NEVER

    def test_a_node_leaves_its_write_only_to_those_that_it_knows(self):
        self.start(SEEDS + 3, (0, SEEDS, SEEDS + 1))
        self.truth.change(0, DOWN, 10.0)
        self.truth.change(SEEDS + 2, UP, 11.0, new_process=True)
        self.leave(SEEDS, 20.0, last=(1, 7))
        assert [self.truth.required(node, 30.0) for node in (SEEDS + 1, SEEDS + 2)] == [(1, 7), None]

    def test_the_last_seed_leaves_its_write_to_the_others(self):
        self.start(SEEDS + 1, (0, SEEDS))
        self.leave(0, 10.0, last=(1, 7))
        assert self.truth.required(SEEDS, 10.2 + HANDOVER) == (1, 7)

    def test_a_majority_without_a_seed_cannot_meet(self):
        self.start(2 * SEEDS + 1, range(SEEDS, 2 * SEEDS + 1))
        assert self.truth.view()[SEEDS].quorum_since == NEVER

    def test_a_new_process_must_meet_the_majority_again(self):
        self.truth.change(0, UP, 10.0, new_process=True)
        assert self.truth.view()[0].quorum_since == 10.0

    # With disks.

    def restart(self, node, now):
        self.truth.change(node, CHANGING, now)
        self.truth.ended(node)
        self.truth.change(node, UP, now + 0.1, side=1 + node, new_process=True)

    def test_a_node_with_a_disk_must_hold_what_it_acknowledged_after_every_restart(self):
        self.truth.keeps = True
        self.acknowledge(0, (1, 7), 10.0)
        self.truth.saw(1, self.epoch(1), (1, 7), 10.0)
        for node in range(3):
            self.restart(node, 10.1)
            self.restart(node, 10.3)
        # What a node got from others is on their disks.
        assert [self.truth.required(node, 10.4) for node in range(3)] == [(1, 7), None, None]
        assert self.truth.floor(10.4) == (1, 7)

    def test_a_response_of_an_earlier_process_counts_if_the_node_has_a_disk(self):
        self.truth.keeps, before = True, self.epoch(0)
        self.restart(0, 10.0)
        self.truth.acknowledge(0, before, (1, 7), 11.0)
        assert self.truth.required(0, 11.0) == (1, 7)


class TestJudge:
    """Two nodes, the first of which is asked."""

    PEER = {"address": "10.0.0.2:7946", "status": "alive", "generation": None, "value": None}

    def setup_method(self):
        self.truth, self.found = Truth(2, BOUND, HANDOVER), []
        self.judge = Judge(self.truth, Bounds(), ["10.0.0.1", "10.0.0.2"], lambda kind, text: self.found.append(kind))
        self.truth.change(0, UP, 0.0, new_process=True)

    def ask(self, now, ready=200, members=()):
        self.judge.observe(Observation(0, self.truth.view(), None, ready=ready, members=members), now)

    def test_no_honest_stamp_has_a_timer(self):
        self.judge.written.attempt(7)
        assert [self.judge.written.can_be(stamp) for stamp in [(1, 7, 1000, 0), (1, 7)]] == [False, True]

    def test_only_what_outlasts_its_bound_was_checked(self):
        self.truth.change(1, UP, 0.0, new_process=True)
        self.ask(Bounds().members - 0.1, members=[self.PEER])
        assert (self.judge.outlasted, self.judge.slowest["gone"]) == (set(), None)
        self.ask(Bounds().members, members=[self.PEER])
        assert self.judge.outlasted == {"alive"}

    def test_half_of_the_ends_must_be_noticed_soon(self):
        self.truth = Truth(3, BOUND, HANDOVER)
        self.judge = Judge(
            self.truth, Bounds(), ["10.0.0.1", "10.0.0.2", "10.0.0.3"], lambda kind, text: self.found.append(kind)
        )
        for node in range(3):
            self.truth.change(node, UP, 0.0, new_process=True)
        other = {**self.PEER, "address": "10.0.0.3:7946"}
        for now, took in [(20.0, 0.5), (40.0, 5.0), (60.0, 0.75)]:
            self.truth.change(1, DOWN, now)
            self.ask(now + took, members=[{**self.PEER, "status": "dead"}, other])
            self.judge.judge_ends()
            self.truth.change(1, UP, now + 10, new_process=True)
        assert self.found == []
        self.truth.change(1, DOWN, 80.0)
        self.ask(82.0, members=[{**self.PEER, "status": "dead"}, other])
        self.judge.judge_ends()
        assert self.found == ["unnoticed"]

    def test_a_node_must_list_another_only_once_a_seed_is_with_them(self):
        self.truth = Truth(SEEDS + 2, BOUND, HANDOVER)
        addresses = [f"10.0.0.{node + 1}" for node in range(SEEDS + 2)]
        self.judge = Judge(self.truth, Bounds(), addresses, lambda _, text: self.found.append(text))
        for node in SEEDS, SEEDS + 1:
            self.truth.change(node, UP, 0.0, new_process=True)
        ask = lambda now, *members: self.judge.observe(
            Observation(SEEDS, self.truth.view(), None, members=members), now
        )
        self.truth.change(1, UP, 1.0, new_process=True)
        ask(1.5, self.PEER)
        self.truth.change(1, DOWN, 2.0)
        ask(19.9)
        self.truth.change(1, UP, 20.0, new_process=True)
        ask(25.9, self.PEER)
        assert self.found == []
        ask(26.1, self.PEER)
        assert self.found == ["n4 is up and lists n5, which is up, as unknown (6.1 s)"]

    def test_the_time_to_list_another_counts_from_when_it_came(self):
        self.truth.change(1, UP, 20.0)
        self.ask(25.9)
        assert self.found == []

    def test_a_node_is_alone_if_all_others_are_cut_off(self):
        self.truth.change(1, UP, 0.0, side=1)
        self.ask(Bounds().members_alone(2) - 0.1, members=[self.PEER])
        assert self.found == []
        self.ask(Bounds().members_alone(2), members=[self.PEER])
        assert self.found == ["unaware"]

    def test_a_mute_node_may_list_whom_it_hears(self):
        self.truth.change(1, UP, 0.0)
        self.truth.change(0, UP, 0.0, side=1, is_mute=True)
        for now in range(100):
            self.ask(now, members=[self.PEER] * (now // 10 % 2))
        assert self.found == []

    def test_who_was_ready_gets_the_whole_bound_again(self):
        self.ask(1.0, 200)
        self.truth.change(0, UP, 20.0, side=1)
        self.ask(20.1, 503)
        self.ask(26.0, 503)
        assert self.found == []
        self.ask(26.2, 503)
        assert self.found == ["unready"]

    def test_who_was_never_ready_has_the_time_since_its_start(self):
        self.truth.change(1, UP, 0.0)
        self.ask(1.0, 503, [self.PEER])
        self.truth.change(0, UP, 5.0)
        self.ask(5.9, 503, [self.PEER])
        assert self.found == []
        self.ask(6.1, 503, [self.PEER])
        assert self.found == ["unready"]

    def test_a_new_process_cannot_meet_a_majority_while_it_is_paused(self):
        self.truth.change(0, PAUSED, 5.0)
        self.truth.change(1, UP, 6.0)
        self.truth.change(0, UP, 20.0)
        self.write(20.1, queries.Refused())
        self.ask(25.9, 503, [self.PEER])
        assert self.found == []
        self.ask(26.1, 503, [self.PEER])
        assert self.found == ["unready"]

    def write(self, now, result, required=None):
        self.judge.wrote(0, self.truth.view()[0], required, 5, result, now, now)

    def test_a_node_with_a_value_on_its_disk_may_wait_for_a_majority_too(self):
        self.write(20.0, queries.Refused(), required=(7, 5))
        assert self.found == []

    def test_a_process_that_has_had_a_majority_since_its_start_refuses_no_write(self):
        self.truth.change(1, UP, 0.0)
        self.write(1.0, queries.Refused())
        assert self.found == ["refused"]

    def test_a_process_that_was_ready_refuses_no_write_that_began_later(self):
        self.truth.change(1, UP, 5.0)
        self.ask(5.5, members=[self.PEER])
        self.write(5.4, queries.Refused())
        assert self.found == []
        self.write(5.6, queries.Refused())
        assert self.found == ["refused"]

    def test_a_new_process_may_wait_though_the_one_before_it_was_ready(self):
        self.ask(1.0)
        self.truth.change(0, UP, 2.0, new_process=True)
        self.write(3.0, queries.Refused())
        assert self.found == []

    def test_the_time_without_a_majority_does_not_count_after_a_heal(self):
        self.truth.change(1, UP, 0.0)
        self.truth.change(0, UP, 0.5, side=1)
        self.ask(19.9, 503)
        self.truth.change(0, UP, 20.0, side=TOGETHER)
        self.ask(20.1, 503, [self.PEER])
        assert self.found == []
        self.ask(26.0, 503, [self.PEER])
        assert self.found == ["unready"]

    def test_a_new_process_that_has_missed_a_change_of_keys_may_wait_until_it_has_them(self):
        self.truth.change(1, UP, 0.0)
        self.truth.set_old_keys({0}, 1.0)
        self.write(20.0, queries.Refused())
        self.truth.set_old_keys(set(), 20.0)
        self.write(25.9, queries.Refused())
        assert self.found == []
        self.write(26.2, queries.Refused())
        assert self.found == ["refused"]

    def test_a_node_without_a_value_may_wait_for_a_majority_but_no_longer(self):
        self.ask(1.0, 503)
        self.ask(20.0, 503)
        self.write(20.0, queries.Refused())
        self.truth.change(1, UP, 20.0)
        self.ask(20.1, 503, [self.PEER])
        self.write(25.9, queries.Refused())
        assert self.found == []
        self.ask(26.2, 503, [self.PEER])
        self.write(26.2, queries.Refused())
        assert self.found == ["unready", "refused"]

    def fail_to_read(self, now, required=None, **others):
        self.judge.observe(Observation(0, self.truth.view(), required, queries.Refused(), ready=503, **others), now)

    def test_a_node_without_a_value_may_refuse_reads_as_long_as_writes(self):
        self.fail_to_read(20.0)
        self.truth.change(1, UP, 20.0)
        self.fail_to_read(25.9, members=[self.PEER])
        assert self.found == []
        self.fail_to_read(26.1, members=[self.PEER])
        self.fail_to_read(31.2, members=[self.PEER])
        assert self.found == ["silent"]

    def test_a_node_that_must_hold_a_value_serves_reads_without_a_majority(self):
        self.fail_to_read(20.0, required=(7, 5))
        assert self.found == ["silent"]

    def test_a_node_that_was_ready_serves_reads_without_a_majority(self):
        self.ask(1.0)
        self.fail_to_read(2.0)
        self.fail_to_read(7.0)
        assert self.found == ["silent"]

    def test_a_node_without_a_value_responds_to_all_else(self):
        self.fail_to_read(1.0, live=503)
        self.fail_to_read(2.0, failure=queries.NoResponse())
        self.fail_to_read(7.0, failure=queries.NoResponse())
        assert self.found == ["unready", "silent"]

    @pytest.mark.parametrize("members", [[[]], queries.NoResponse])
    def test_a_node_that_waits_may_not_contradict_itself(self, members):
        watch = Watch(mock.Mock(count=2), self.truth, self.judge, mock.Mock(), seed=1)
        watch.reading_ends.wait = mock.Mock(side_effect=[False, True])
        with mock.patch.multiple(
            queries,
            stamp=mock.Mock(side_effect=queries.Contradiction),
            members=mock.Mock(side_effect=members),
            ask=lambda *_: Response(200, {}),
        ):
            watch._read(0)
        assert self.found == ["invented"]


class FilesEngine(Engine):
    """Nodes that only read their files of keys. After each change it checks that all can decrypt what all others encrypt."""

    def __init__(self, directory):
        super().__init__(3, directory, encrypts=True)
        self.rings, self.told, self.apart = {}, [], []

    def file(self, node):
        return self.path(node, "keys") / "keys"

    def hang_up(self, node):
        self.told.append(node)
        self.rings[node] = self.file(node).read_text().split()
        rings = self.rings.values()
        self.apart += [(one, other) for one in rings for other in rings if one[0] not in other]

    def client_address(self, node):
        return None

    def logs(self, node):
        first, *others = self.rings[node]
        return f"Keys: {name(first)} encrypts all datagrams, and others are dropped" + (
            f"; {len(others)} more key is accepted" if others else ""
        )


class TestKeys:
    @pytest.fixture(autouse=True)
    def three_nodes_with_a_key(self, tmp_path, monkeypatch):
        virtual_time.install(monkeypatch)
        self.engine = FilesEngine(tmp_path)
        monkeypatch.setattr(queries, "ask", mock.Mock(return_value=Response(200, {})))
        self.truth, self.report = Truth(3, BOUND, HANDOVER), mock.Mock()
        self.keys = Keys(self.engine, self.truth, self.report, BOUND)
        self.keys.hand_out()
        for node in range(3):
            self.truth.change(node, UP, 0.0, new_process=True)
            self.engine.hang_up(node)
        self.engine.told.clear()
        self.first = self.keys.key

    def test_a_key_has_the_name_that_the_program_gives_it(self):
        assert name("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=") == "eed088f731ee6970"

    def test_the_key_changes_in_three_steps_and_all_nodes_decrypt_what_all_others_encrypt(self):
        self.keys.rotate()
        assert self.keys.key != self.first
        assert self.engine.rings == dict.fromkeys(range(3), [self.keys.key])
        assert (self.engine.apart, sorted(self.engine.told)) == ([], [0, 0, 0, 1, 1, 1, 2, 2, 2])
        self.report.violation.assert_not_called()

    def test_nobody_but_its_user_reads_a_file_of_keys(self):
        assert {self.engine.file(node).stat().st_mode & 511 for node in range(3)} == {384}

    def test_a_node_that_is_down_gets_the_file_and_no_signal(self):
        self.truth.change(1, DOWN, 1.0)
        self.keys.rotate()
        assert (self.engine.file(1).read_text().split(), set(self.engine.told)) == ([self.keys.key], {0, 2})

    def test_a_node_that_is_paused_is_told_once_it_goes_on(self):
        self.truth.change(1, PAUSED, 1.0)

        def hang_up(node):
            assert self.truth.view()[node].name == UP
            assert self.truth.with_old_keys == ({1} if len(self.engine.told) >= 2 else set())
            FilesEngine.hang_up(self.engine, node)
            if len(self.engine.told) == 6:
                self.truth.change(1, UP, 2.0)

        with mock.patch.object(self.engine, "hang_up", hang_up):
            self.keys.rotate()
        assert (self.engine.rings[1], self.engine.told.count(1), self.truth.with_old_keys) == (
            [self.keys.key],
            1,
            set(),
        )


@pytest.mark.parametrize(
    "said, has_clock",
    [
        ("unum: HTTP_ADDR=none: this is not an address", True),
        ("", False),
        (
            "unum: /lib/x86_64-linux-gnu/libc.so.6: version `GLIBC_2.38' not found (required by /clock/libfaketime.so)",
            False,
        ),
        (
            "ERROR: ld.so: object '/clock/libfaketime.so' cannot be preloaded: ignored.\nunum: HTTP_ADDR=none: this is not an address",
            False,
        ),
    ],
)
def test_containers_get_a_wrong_clock_only_if_the_program_is_seen_to_run_with_the_library(tmp_path, said, has_clock):
    with (
        mock.patch.object(clock, "library", return_value=__file__),
        mock.patch.object(docker, "output_of", return_value=said),
    ):
        assert ("skew" not in docker.DockerEngine(1, "unum", tmp_path).cannot()) == has_clock


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_only_the_wall_clock_is_wrong_and_timers_still_fire(tmp_path):
    program = """if True:
        import ctypes, select, time
        c = ctypes.CDLL(None)
        timer = c.timerfd_create(time.CLOCK_BOOTTIME, 0)
        # The flag says that the time is a deadline. This one is long past: a second after boot.
        c.timerfd_settime(timer, 1, (ctypes.c_long * 4)(0, 0, 1, 0), None)
        print(round(time.time()), bool(select.select([timer], [], [], 10)[0]))
    """
    environment = clock.variables(LD_PRELOAD=clock.copy_library(tmp_path / "library.so"), FAKETIME="-3600s")
    now, fired = subprocess.check_output([sys.executable, "-c", program], env=environment, text=True).split()
    assert (round((time.time() - int(now)) / 3600), fired) == (1, "True")


def test_only_what_is_wrong_without_a_pause_adds_up():
    streak = Streak()
    assert streak.record("a", 0.0, False, 3.0) == (3.0, False)
    assert streak.record("a", 0.0, True, 4.0) == (0.0, True)
    assert streak.record("a", 0.0, False, 5.0) == (0.0, False)
    assert streak.record("a", 0.0, False, 9.0) == (4.0, False)
    assert streak.record("b", 9.5, False, 10.0) == (0.5, False)
