"""Tests the judge of `deploy/chaos --voters` with made-up histories, both valid and invalid.

The counter is the generation, which each write raises by one; so does the end of a timer. A swap is a compare-and-set.
A read is linearizable, whereas a plain read may be stale. Times are in seconds.
"""

from dataclasses import replace

import pytest

from unum_harness.chaos.ledger import Entry, Operation, Outcome, Swap, violations
from unum_harness.chaos.report import Kind
from unum_harness.stamp import Stamp, Timer


def successful(operation, during, got, value=0):
    """A request that ran `during` (begin, end), and whose response had the generation `got`."""
    begun, ended = during
    return Entry(operation, Outcome.DONE, begun, ended, Stamp(got, value))


def add(during, got):
    return successful(Operation.ADD, during, got)


def read(during, got):
    return successful(Operation.READ, during, got)


def plain_read(during, got, value=0):
    return successful(Operation.PLAIN_READ, during, got, value)


def swap(during, expected, got):
    entry = successful(Operation.COMPARE_AND_SET, during, got)
    return replace(entry, swap=Swap(Stamp(expected, value=0), value=0))


def failed_swap(during, expected, got):
    return replace(swap(during, expected, got), outcome=Outcome.MISMATCH)


FIRST_ADD = add(during=(0, 1), got=1)
UNKNOWN_ADD = Entry(Operation.ADD, Outcome.UNKNOWN, begun=2, ended=3)
REFUSED_ADD = Entry(Operation.ADD, Outcome.NOT_APPLIED, begun=2, ended=3)
UNKNOWN_READ = Entry(Operation.READ, Outcome.UNKNOWN, begun=0, ended=1)

TIMED_SWAP = Swap(expected=Stamp(generation=0, value=0), value=7, timer=Timer(milliseconds=1000, then=0))
TIMED_WRITE = Entry(
    Operation.TIMED_WRITE, Outcome.DONE, begun=0, ended=0.1, stamp=TIMED_SWAP.new_stamp, swap=TIMED_SWAP
)
UNKNOWN_TIMED_WRITE = replace(TIMED_WRITE, outcome=Outcome.UNKNOWN, stamp=None)
REFUSED_TIMED_WRITE = replace(TIMED_WRITE, outcome=Outcome.NOT_APPLIED, stamp=None)


def history(name, *entries, final_counter):
    return pytest.param(entries, final_counter, id=name)


VALID = [
    history(
        "writes that overlap, in either order", add(during=(0, 2), got=2), add(during=(1, 3), got=1), final_counter=2
    ),
    history("an unknown write that took effect", FIRST_ADD, UNKNOWN_ADD, final_counter=2),
    history("an unknown write that had no effect", FIRST_ADD, UNKNOWN_ADD, final_counter=1),
    history(
        "an unknown write that took effect late",
        FIRST_ADD,
        UNKNOWN_ADD,
        read(during=(4, 5), got=1),
        read(during=(6, 7), got=2),
        final_counter=2,
    ),
    history("a plain read that is behind", FIRST_ADD, plain_read(during=(2, 3), got=0), final_counter=1),
    history(
        "a condition that holds, and one that fails",
        swap(during=(0, 1), expected=0, got=1),
        failed_swap(during=(2, 3), expected=0, got=1),
        final_counter=1,
    ),
    history("a timer that ended", TIMED_WRITE, read(during=(1, 2), got=2), final_counter=2),
    history("the end of an unknown timed write", UNKNOWN_TIMED_WRITE, read(during=(1, 2), got=2), final_counter=2),
]
INVENTED = [
    history("a timer that ended early", TIMED_WRITE, read(during=(0.2, 0.9), got=2), final_counter=2),
    history("the end of a refused timed write", REFUSED_TIMED_WRITE, final_counter=1),
    history("the end of a cancelled timer", TIMED_WRITE, swap(during=(0.2, 0.3), expected=1, got=2), final_counter=3),
    history("two values in one generation", FIRST_ADD, plain_read(during=(2, 3), got=1, value=7), final_counter=1),
    history("a write that counted twice", FIRST_ADD, final_counter=2),
    history("an unknown write that counted twice", FIRST_ADD, UNKNOWN_ADD, final_counter=4),
    history("a refused write that counted", FIRST_ADD, REFUSED_ADD, final_counter=2),
    history("a failed read that counted", UNKNOWN_READ, final_counter=1),
    history("a gap that only a later write could fill", add(during=(0, 1), got=2), UNKNOWN_ADD, final_counter=2),
    history("a condition that was ignored", FIRST_ADD, swap(during=(2, 3), expected=0, got=2), final_counter=2),
    history("a true condition that failed", FIRST_ADD, failed_swap(during=(2, 3), expected=1, got=1), final_counter=1),
]
LOST = [
    history("a write that is gone at the end", FIRST_ADD, final_counter=0),
    history("writes in the wrong order", add(during=(0, 1), got=2), add(during=(2, 3), got=1), final_counter=2),
    history(
        "a linearizable read that is behind",
        FIRST_ADD,
        plain_read(during=(2, 3), got=0),
        read(during=(4, 5), got=0),
        final_counter=1,
    ),
    history("a mismatch that is behind", FIRST_ADD, failed_swap(during=(2, 3), expected=1, got=0), final_counter=1),
    history(
        "a generation that was shown and taken back",
        FIRST_ADD,
        UNKNOWN_ADD,
        plain_read(during=(4, 5), got=2),
        read(during=(6, 7), got=1),
        final_counter=1,
    ),
    history(
        "a generation that was shown before it was written",
        plain_read(during=(0, 1), got=1),
        add(during=(2, 3), got=1),
        final_counter=1,
    ),
]


def assert_violations(entries, final_counter, kinds):
    """The order of the entries must not matter."""
    for ordered in (entries, entries[::-1]):
        assert {violation.kind for violation in violations(ordered, final_counter)} == kinds


@pytest.mark.parametrize("entries, final_counter", VALID)
def test_a_valid_history_has_no_violation(entries, final_counter):
    assert_violations(entries, final_counter, kinds=set())


@pytest.mark.parametrize("entries, final_counter", INVENTED)
def test_an_invented_write_is_found(entries, final_counter):
    assert_violations(entries, final_counter, kinds={Kind.INVENTED})


@pytest.mark.parametrize("entries, final_counter", LOST)
def test_a_lost_write_is_found(entries, final_counter):
    assert_violations(entries, final_counter, kinds={Kind.LOST})


def test_two_writes_with_the_same_generation_are_found():
    entries = [FIRST_ADD, swap(during=(0, 1), expected=0, got=1), UNKNOWN_ADD]

    assert_violations(entries, final_counter=2, kinds={Kind.REPEATED})
