"""Tests the plans of `deploy/chaos`, each property with many seeds.

A plan is a list of steps, each of which applies an action to some nodes at a time. A blackout kills and starts all
nodes at once. The *bound* of an isolated node is its deadline for noticing that its peers are gone.
"""

import itertools
from random import Random

import pytest

from unum_harness.chaos import plan, voters
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.plan import Action, Step

SECONDS = 60
ISOLATING_ACTIONS = {Action.DISCONNECT, Action.SPLIT, Action.DEAFEN}
BEGIN_ACTIONS = {*ISOLATING_ACTIONS, Action.KILL, Action.STOP, Action.PAUSE, Action.SHAPE, Action.MUTE, Action.SKEW}
END_ACTIONS = {Action.START, Action.RESUME, Action.CONNECT, Action.REPLACE, Action.CLEAR, Action.HEAL, Action.SYNC}


def make_plan(seed, node_count=5):
    return plan.make(Random(seed), node_count, SECONDS)


def steps_of_many_plans(seed_count):
    for seed in range(seed_count):
        yield from make_plan(seed)


def seeds_with_node_counts(seed_count, maximum_nodes):
    node_counts = itertools.cycle(range(2, maximum_nodes + 1))
    return zip(range(seed_count), node_counts)


def faulty_nodes_after(step, faulty_nodes):
    """Also checks that a fault begins only on healthy nodes, and ends only on faulty ones."""
    targets = set(step.nodes)
    if step.action in BEGIN_ACTIONS:
        assert targets.isdisjoint(faulty_nodes)
        return faulty_nodes | targets
    if step.action in END_ACTIONS:
        assert targets <= faulty_nodes
        return faulty_nodes - targets
    return faulty_nodes


def test_the_seed_determines_the_plan():
    assert make_plan(seed="1") == make_plan(seed="1")
    assert make_plan(seed="1") != make_plan(seed="2")


def test_every_fault_ends_within_the_run_and_one_node_is_always_healthy():
    for seed, node_count in seeds_with_node_counts(seed_count=200, maximum_nodes=8):
        faulty_nodes = set()
        for step in make_plan(seed, node_count):
            faulty_nodes = faulty_nodes_after(step, faulty_nodes)
            assert step.time <= SECONDS
            assert len(faulty_nodes) < node_count
        assert not faulty_nodes


def test_both_halves_of_a_run_have_faults():
    for seed in range(50):
        steps = make_plan(seed)

        first_half = [step for step in steps if step.time < SECONDS / 2]
        second_half = [step for step in steps if step.time > SECONDS / 2]
        assert len(steps) >= 15
        assert len(first_half) >= 4
        assert len(second_half) >= 4


def test_all_actions_occur():
    actions = {step.action for step in steps_of_many_plans(seed_count=20)}

    assert actions == {*BEGIN_ACTIONS, *END_ACTIONS, Action.RESTART}


def test_splits_of_all_sizes_occur():
    splits = [step for step in steps_of_many_plans(seed_count=200) if step.action == Action.SPLIT]

    assert {len(split.nodes) for split in splits} == {1, 2, 3, 4}


def test_a_step_prints_the_names_of_its_nodes():
    assert str(Step(time=1.0, nodes=(1, 4), action=Action.SPLIT)) == "split n2,n5"


def outlasts_its_bound(isolation, steps, node_count):
    """Whether the isolated node, and a peer on the other side, stay unchanged for the whole bound."""
    deadline = isolation.time + Bounds().members_when_isolated(node_count)
    unchanged_nodes = set(range(node_count))
    for step in steps:
        if isolation.time < step.time <= deadline:
            unchanged_nodes -= set(step.nodes)
    unchanged_peers = unchanged_nodes - set(isolation.nodes)
    return isolation.nodes[0] in unchanged_nodes and len(unchanged_peers) > 0


def test_each_plan_isolates_a_node_for_longer_than_its_bound():
    for seed, node_count in seeds_with_node_counts(seed_count=50, maximum_nodes=9):
        steps = make_plan(seed, node_count)

        isolations = [step for step in steps if step.action in ISOLATING_ACTIONS]
        assert any(outlasts_its_bound(isolation, steps, node_count) for isolation in isolations), seed


def test_a_minute_has_three_blackouts_of_all_nodes():
    for seed, node_count in seeds_with_node_counts(seed_count=50, maximum_nodes=8):
        steps = plan.make_with_blackouts(Random(seed), node_count, SECONDS)

        all_nodes = tuple(range(node_count))
        assert [step.nodes for step in steps if step.action == Action.BLACKOUT] == [all_nodes] * 3


def test_all_faults_end_before_a_blackout_or_the_end_of_the_run():
    for seed, node_count in seeds_with_node_counts(seed_count=50, maximum_nodes=8):
        faulty_nodes = set()
        for step in plan.make_with_blackouts(Random(seed), node_count, SECONDS):
            faulty_nodes = faulty_nodes_after(step, faulty_nodes)
            assert step.time <= SECONDS
            if step.action == Action.BLACKOUT:
                assert not faulty_nodes
        assert not faulty_nodes


def test_a_key_rotation_is_inserted_into_each_third_of_a_minute():
    rounding_error = 1e-9
    for seed in range(50):
        faults = plan.make_with_blackouts(Random(seed), node_count=5, seconds=SECONDS)

        steps = plan.with_rotations(Random(seed), faults, SECONDS)

        first, second, third = [step.time for step in steps if str(step) == "rotate"]
        assert 0 <= first < 20
        assert 20 <= second < 40
        assert 40 <= third < 60
        assert [step for step in steps if step.action != Action.ROTATE] == faults
        for earlier, later in itertools.pairwise(steps):
            assert earlier.time <= later.time + rounding_error


def voter_plans(node_count):
    """Plans of 0 to 99 seconds, each from another seed."""
    return [voters.make_plan(Random(number), node_count, seconds=number) for number in range(100)]


@pytest.mark.parametrize("node_count", [3, 5, 9])
class TestWithVoters:
    def test_the_seed_determines_the_plan(self, node_count):
        assert voter_plans(node_count) == voter_plans(node_count)

    def test_the_steps_are_in_order(self, node_count):
        for steps in voter_plans(node_count):
            times = [step.time for step in steps]
            assert times == sorted(times)

    def test_each_plan_has_every_main_fault(self, node_count):
        for steps in voter_plans(node_count):
            actions = {step.action for step in steps}
            assert actions >= {Action.KILL, Action.PAUSE, Action.SPLIT, Action.WIPE, Action.BLACKOUT}

    def test_only_killed_voters_are_wiped(self, node_count):
        for steps in voter_plans(node_count):
            previous_action = {}
            for step in steps:
                if step.action == Action.WIPE:
                    assert step.nodes[0] < voters.VOTER_COUNT
                    assert previous_action[step.nodes] == Action.KILL
                previous_action[step.nodes] = step.action

    def test_the_cluster_recovers_between_two_wipes(self, node_count):
        for steps in voter_plans(node_count):
            actions = [step.action for step in steps if step.action in (Action.WIPE, Action.RECOVER)]
            assert (Action.WIPE, Action.WIPE) not in itertools.pairwise(actions)
