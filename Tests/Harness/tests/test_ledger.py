"""The judge and the plan of `deploy/chaos --voters`, without nodes: histories that can be true, and one for each lie."""

import collections
import random
from dataclasses import replace

import pytest

from unum_harness.chaos import voters
from unum_harness.chaos.ledger import (
    ADD,
    DONE,
    MISMATCH,
    NOT_APPLIED,
    PLAIN_READ,
    READ,
    SWAP,
    TIMED,
    UNKNOWN,
    Entry,
    violations,
)


def done(kind, begun, ended, number, expected=None):
    return Entry(kind, DONE, begun, ended, (number, 0), None if expected is None else (expected, 0))


FIRST_ADD = done(ADD, 0, 1, 1)
LOST_RESPONSE = Entry(ADD, UNKNOWN, 2, 3)
TIMER = Entry(TIMED, DONE, 0, 0.1, (1, 7, 1000, 0), (0, 0), (7, 1000, 0))
# The requests, the final counter, and the kinds of violation.
HISTORIES = {
    "writes that overlap, in either order": ([done(ADD, 0, 2, 2), done(ADD, 1, 3, 1)], 2, ""),
    "an unknown write that took effect": ([FIRST_ADD, LOST_RESPONSE], 2, ""),
    "an unknown write that did not": ([FIRST_ADD, LOST_RESPONSE], 1, ""),
    "an unknown write that took effect late": (
        [FIRST_ADD, LOST_RESPONSE, done(READ, 4, 5, 1), done(READ, 6, 7, 2)],
        2,
        "",
    ),
    "a plain read that is behind": ([FIRST_ADD, done(PLAIN_READ, 2, 3, 0)], 1, ""),
    "a condition that holds, and one that fails": (
        [done(SWAP, 0, 1, 1, 0), Entry(SWAP, MISMATCH, 2, 3, (1, 0), (0, 0))],
        1,
        "",
    ),
    "a timer that ended": ([TIMER, done(READ, 1, 2, 2)], 2, ""),
    "a timer that ended early": ([TIMER, done(READ, 0.2, 0.9, 2)], 2, "invented"),
    "the end of an unknown timed write": ([replace(TIMER, outcome=UNKNOWN, stamp=None), done(READ, 1, 2, 2)], 2, ""),
    "the end of a refused timed write": ([replace(TIMER, outcome=NOT_APPLIED, stamp=None)], 1, "invented"),
    "a timer that ended after it was cancelled": ([TIMER, done(SWAP, 0.2, 0.3, 2, 1)], 3, "invented"),
    "two values in one generation": ([FIRST_ADD, Entry(PLAIN_READ, DONE, 2, 3, (1, 7))], 1, "invented"),
    "a write that is gone at the end": ([FIRST_ADD], 0, "lost"),
    "a write that counted twice": ([FIRST_ADD], 2, "invented"),
    "an unknown write that counted twice": ([FIRST_ADD, LOST_RESPONSE], 4, "invented"),
    "a refused write that counted": ([FIRST_ADD, Entry(ADD, NOT_APPLIED, 2, 3)], 2, "invented"),
    "a read that failed, and counted": ([Entry(READ, UNKNOWN, 0, 1)], 1, "invented"),
    "one number for two clients": ([FIRST_ADD, done(SWAP, 0, 1, 1, 0), LOST_RESPONSE], 2, "repeated"),
    "writes in the wrong order": ([done(ADD, 0, 1, 2), done(ADD, 2, 3, 1)], 2, "lost"),
    "a linearizable read that is behind": ([FIRST_ADD, done(PLAIN_READ, 2, 3, 0), done(READ, 4, 5, 0)], 1, "lost"),
    "a failed condition that is behind": ([FIRST_ADD, Entry(SWAP, MISMATCH, 2, 3, (0, 0), (1, 0))], 1, "lost"),
    "a number that was shown and taken back": (
        [FIRST_ADD, LOST_RESPONSE, done(PLAIN_READ, 4, 5, 2), done(READ, 6, 7, 1)],
        1,
        "lost",
    ),
    "a number that was shown before it was written": ([done(PLAIN_READ, 0, 1, 1), done(ADD, 2, 3, 1)], 1, "lost"),
    "a gap that only a later write could fill": ([done(ADD, 0, 1, 2), LOST_RESPONSE], 2, "invented"),
    "a condition that was ignored": ([FIRST_ADD, done(SWAP, 2, 3, 2, 0)], 2, "invented"),
    "a condition that failed although it held": (
        [FIRST_ADD, Entry(SWAP, MISMATCH, 2, 3, (1, 0), (1, 0))],
        1,
        "invented",
    ),
}


@pytest.mark.parametrize("entries, final, kinds", HISTORIES.values(), ids=HISTORIES)
def test_the_judge_finds_exactly_what_is_wrong(entries, final, kinds):
    for order in entries, entries[::-1]:
        assert {kind for kind, _ in violations(order, final)} == set(kinds.split())


@pytest.mark.parametrize("nodes", [3, 5, 9])
def test_a_plan_has_every_main_fault_and_empties_only_one_stopped_voters_disk_at_a_time(nodes):
    for seed in range(100):
        steps = voters.make_plan(random.Random(seed), nodes, seed)
        assert steps == voters.make_plan(random.Random(seed), nodes, seed)
        assert [step.time for step in steps] == sorted(step.time for step in steps)
        assert set(voters.FAULTS) <= {step.action for step in steps}
        last, is_empty = collections.defaultdict(str), False
        for step in steps:
            if step.action == "wipe":
                assert step.nodes[0] < voters.VOTERS and last[step.nodes] == "kill" and not is_empty
            last[step.nodes], is_empty = step.action, step.action == "wipe" or is_empty and step.action != "recover"
