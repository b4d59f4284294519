"""Tests the ground truth of `deploy/chaos`: which stamp each node must hold, and from when.

A stamp is *required* of a node if the node must hold it or a greater one. A *bound* is the time that a stamp may take
to reach the peers. Two nodes are *introduced* once they have reached a seed together. A node's *epoch* counts its
changes of state, and its status is CHANGING while a fault begins or ends.
"""

import pytest

from unum_harness.chaos.truth import MAIN_SIDE, NEVER, Status, Truth
from unum_harness.stamp import Stamp

# The first three nodes are the seeds.
N1, N2, N3, N4, N5, N6, N7 = range(7)
SPREAD_BOUND = 5.0
HANDOVER_BOUND = 2.0
OTHER_SIDE = 1
THIRD_SIDE = 2
STAMP = Stamp(generation=1, value=7)


def make_truth(node_count=3, running=(N1, N2, N3), has_disks=False):
    """The running nodes start at time 0."""
    truth = Truth(node_count, SPREAD_BOUND, HANDOVER_BOUND, has_disks)
    for node in running:
        truth.change(node, Status.UP, now=0.0, new_process=True)
    return truth


@pytest.fixture
def truth():
    return make_truth()


def write(truth, node, now):
    """Lets the node acknowledge `STAMP`."""
    truth.record_write(node, truth.state(node).epoch, STAMP, now)


def read(truth, node, stamp, now):
    truth.record_read(node, truth.state(node).epoch, stamp, now)


def kill(truth, node, now):
    """Takes 0.1 s."""
    truth.change(node, Status.CHANGING, now)
    truth.record_exit(node)
    truth.change(node, Status.DOWN, now + 0.1)


def stop(truth, node, now, write_meanwhile=False):
    """Takes 0.1 s."""
    recipients = truth.handover_recipients(node, now)
    truth.change(node, Status.CHANGING, now)
    if write_meanwhile:
        write(truth, node, now)
    if recipients:
        truth.record_handover(node, recipients, now + 0.1)
    truth.record_exit(node)
    truth.change(node, Status.DOWN, now + 0.1)


def restart_isolated(truth, node, now):
    """Takes 0.1 s."""
    truth.change(node, Status.CHANGING, now)
    truth.record_exit(node)
    own_side = OTHER_SIDE + node
    truth.change(node, Status.UP, now + 0.1, side=own_side, new_process=True)


def required_of_all(truth, now):
    return [truth.required(node, now) for node in truth.nodes]


# Spreading.


def test_a_write_is_required_of_its_node_at_once_and_of_peers_after_the_bound(truth):
    write(truth, N1, now=10.0)

    assert truth.required(N1, now=10.0) == STAMP
    assert truth.required(N2, now=9.9 + SPREAD_BOUND) is None
    assert truth.required(N2, now=10.0 + SPREAD_BOUND) == STAMP


def test_a_write_may_be_lost_if_its_node_is_killed_before_it_has_spread(truth):
    write(truth, N1, now=10.0)
    kill(truth, N1, now=11.0)

    assert truth.greatest_required(now=30.0) is None


def test_a_write_that_had_time_to_spread_must_outlive_its_node(truth):
    write(truth, N1, now=10.0)
    kill(truth, N1, now=10.0 + SPREAD_BOUND)

    assert truth.greatest_required(now=30.0) == STAMP


def test_the_write_of_an_isolated_node_spreads_only_after_healing(truth):
    truth.change(N1, Status.UP, now=8.0, side=OTHER_SIDE)
    write(truth, N1, now=10.0)
    assert truth.required(N1, now=30.0) == STAMP
    assert truth.required(N2, now=30.0) is None

    truth.change(N1, Status.UP, now=31.0, side=MAIN_SIDE)
    assert truth.required(N2, now=31.0 + SPREAD_BOUND) == STAMP


def test_a_write_spreads_within_its_side_of_a_partition(truth):
    truth.change(N1, Status.UP, now=8.0, side=OTHER_SIDE)
    truth.change(N2, Status.UP, now=8.0, side=OTHER_SIDE)
    write(truth, N1, now=10.0)

    assert required_of_all(truth, now=10.0 + SPREAD_BOUND) == [STAMP, STAMP, None]


def test_the_bound_of_a_paused_peer_counts_from_when_it_resumes(truth):
    truth.change(N2, Status.PAUSED, now=9.0)
    write(truth, N1, now=10.0)
    truth.change(N2, Status.UP, now=20.0)

    assert truth.required(N2, now=19.9 + SPREAD_BOUND) is None
    assert truth.required(N2, now=20.0 + SPREAD_BOUND) == STAMP


def test_a_node_must_hold_the_greatest_stamp_that_was_read_from_it(truth):
    newer = Stamp(generation=5, value=1)
    older = Stamp(generation=4, value=9)

    read(truth, N3, newer, now=10.0)
    read(truth, N3, older, now=11.0)

    assert truth.required(N3, now=11.0) == newer


def test_a_late_acknowledgement_of_the_previous_process_does_not_bind_the_new_one(truth):
    old_epoch = truth.state(N1).epoch
    truth.change(N1, Status.UP, now=10.0, new_process=True)

    truth.record_write(N1, old_epoch, STAMP, now=11.0)

    assert truth.required(N1, now=11.0) is None
    assert truth.acknowledged == [STAMP]


# Handovers. Their bound counts from the end of the stop, which is at 10.1 for a stop at 10.0.


def test_a_stopped_node_must_hand_over_its_last_write(truth):
    write(truth, N1, now=10.0)
    stop(truth, N1, now=10.0)

    assert truth.greatest_required(now=10.0 + HANDOVER_BOUND) is None
    assert required_of_all(truth, now=10.2 + HANDOVER_BOUND) == [None, STAMP, STAMP]


def test_a_write_during_the_stop_must_be_handed_over_too(truth):
    stop(truth, N1, now=10.0, write_meanwhile=True)

    assert required_of_all(truth, now=10.2 + HANDOVER_BOUND) == [None, STAMP, STAMP]


def test_a_handover_may_be_lost_if_a_recipient_has_a_fault_within_the_bound(truth):
    write(truth, N1, now=10.0)
    stop(truth, N1, now=10.0)
    truth.change(N2, Status.PAUSED, now=11.0)

    assert truth.greatest_required(now=30.0) is None


def test_an_isolated_node_need_not_hand_over(truth):
    truth.change(N1, Status.UP, now=9.0, side=OTHER_SIDE)
    write(truth, N1, now=20.0)

    assert truth.handover_recipients(N1, now=20.0) is None


def test_a_node_that_has_just_returned_need_not_hand_over(truth):
    truth.change(N2, Status.UP, now=20.0)
    write(truth, N2, now=21.0)

    assert truth.handover_recipients(N2, now=21.0) is None


def test_a_node_hands_over_only_to_peers_that_a_seed_has_introduced():
    truth = make_truth(node_count=6, running=[N1, N4, N5])
    truth.change(N1, Status.DOWN, now=10.0)
    truth.change(N6, Status.UP, now=11.0, new_process=True)

    stop(truth, N4, now=20.0, write_meanwhile=True)

    assert truth.required(N5, now=30.0) == STAMP
    assert truth.required(N6, now=30.0) is None


def test_the_last_seed_must_hand_over_too():
    truth = make_truth(node_count=4, running=[N1, N4])

    stop(truth, N1, now=10.0, write_meanwhile=True)

    assert truth.required(N4, now=10.2 + HANDOVER_BOUND) == STAMP


# Seeds and quorums.


def test_nodes_need_a_seed_to_find_each_other():
    truth = make_truth(node_count=5, running=[N4, N5])
    write(truth, N4, now=10.0)
    assert truth.handover_recipients(N4, now=20.0) is None

    truth.change(N1, Status.UP, now=20.0, new_process=True)
    assert truth.required(N5, now=19.9 + SPREAD_BOUND) is None
    assert truth.required(N5, now=20.0 + SPREAD_BOUND) == STAMP


@pytest.mark.parametrize(
    "first_side_of_n5, required",
    [pytest.param(OTHER_SIDE, STAMP, id="always together"), pytest.param(THIRD_SIDE, None, id="briefly separated")],
)
def test_introduced_nodes_need_no_seed_until_they_are_separated(first_side_of_n5, required):
    truth = make_truth(node_count=5, running=[N1, N4, N5])
    # Both lose the seed at time 8. From time 9 at the latest, they are on the same side.
    truth.change(N4, Status.CHANGING, now=8.0)
    truth.change(N5, Status.CHANGING, now=8.0)
    truth.change(N4, Status.UP, now=8.0, side=OTHER_SIDE)
    truth.change(N5, Status.UP, now=8.0, side=first_side_of_n5)
    truth.change(N5, Status.UP, now=9.0, side=OTHER_SIDE)

    write(truth, N4, now=10.0)

    assert truth.required(N5, now=10.0 + SPREAD_BOUND) == required


def test_a_seed_that_exits_within_the_bound_introduces_nobody():
    truth = make_truth(node_count=5, running=[N1, N4, N5])

    truth.change(N1, Status.DOWN, now=SPREAD_BOUND - 0.1)

    assert truth.introduced_at(N4, N5) == NEVER


def test_a_new_process_needs_a_new_introduction():
    truth = make_truth(node_count=5, running=[N1, N4, N5])
    truth.change(N1, Status.DOWN, now=10.0)

    truth.change(N4, Status.UP, now=11.0, new_process=True)

    assert truth.introduced_at(N4, N5) == NEVER
    assert truth.introduced_at(N5, N4) == NEVER


def test_a_majority_without_a_seed_is_no_quorum():
    truth = make_truth(node_count=7, running=[N4, N5, N6, N7])

    assert truth.state(N4).quorum_since == NEVER


def test_the_quorum_of_a_new_process_counts_from_its_start(truth):
    truth.change(N1, Status.UP, now=10.0, new_process=True)

    assert truth.state(N1).quorum_since == 10.0


# Disks.


def test_a_disk_must_keep_only_the_writes_that_its_own_node_acknowledged():
    truth = make_truth(has_disks=True)
    write(truth, N1, now=10.0)
    read(truth, N2, STAMP, now=10.0)

    for node in truth.nodes:
        # Twice, because the write must survive every restart.
        restart_isolated(truth, node, now=10.1)
        restart_isolated(truth, node, now=10.3)

    assert required_of_all(truth, now=10.4) == [STAMP, None, None]
    assert truth.greatest_required(now=10.4) == STAMP


def test_with_a_disk_a_late_acknowledgement_of_the_previous_process_binds_the_new_one():
    truth = make_truth(has_disks=True)
    old_epoch = truth.state(N1).epoch
    restart_isolated(truth, N1, now=10.0)

    truth.record_write(N1, old_epoch, STAMP, now=11.0)

    assert truth.required(N1, now=11.0) == STAMP
