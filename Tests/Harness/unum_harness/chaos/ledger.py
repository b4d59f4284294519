"""The judge of a run with voters: it records all requests to one counter, and checks that the responses are consistent.

The counter is the generation. Every write raises it by one, so each response names its place in the order of all
writes, and one pass over the responses checks that order. A general search for a linearization is too slow for long
runs; `Tests/Histories` does one for short runs.
"""

import bisect
import collections
import enum
import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TextIO

from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.report import Kind, Violation
from unum_harness.client import Json
from unum_harness.stamp import Stamp, Timer


class Operation(enum.StrEnum):
    ADD = "add"
    COMPARE_AND_SET = "compare-and-set"
    SET_BIT = "write of a bit"
    TIMED_WRITE = "timed write"  # A compare-and-set with a timer.
    TIMER_END = "end of a timer"  # A write that the cluster makes by itself.
    READ = "linearizable read"
    PLAIN_READ = "plain read"  # It may return an old stamp.


class Outcome(enum.StrEnum):
    DONE = "done"
    MISMATCH = "mismatch"  # The condition failed, or a running timer prevented an add or the write of a bit.
    NOT_APPLIED = "not applied"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Swap:
    """The arguments of a conditional write."""

    expected: Stamp
    value: int
    timer: Timer | None = None

    @property
    def new_stamp(self) -> Stamp:
        return Stamp(self.expected.generation + 1, self.value, self.timer)


@dataclass(frozen=True)
class Bit:
    """The arguments of `SET_BIT`."""

    index: int
    is_on: bool


@dataclass(frozen=True)
class Entry:
    """One request and its response. The times are seconds since the start of the run."""

    operation: Operation
    outcome: Outcome
    begun: float
    ended: float
    # The stamp of the response, if the outcome is `DONE` or `MISMATCH`.
    stamp: Stamp | None = None
    swap: Swap | None = None
    bit: Bit | None = None
    node: int = 0

    @property
    def is_write(self) -> bool:
        return self.operation not in (Operation.READ, Operation.PLAIN_READ)

    @property
    def has_written(self) -> bool:
        return self.is_write and self.outcome == Outcome.DONE

    @property
    def result(self) -> Stamp:
        """The stamp of an entry that is known to have one."""
        assert self.stamp, f"{self} has no stamp"
        return self.stamp

    @property
    def generation(self) -> int:
        return self.result.generation

    @property
    def generation_before(self) -> int:
        """The generation that the request found."""
        return self.generation - 1 if self.has_written else self.generation

    def __str__(self) -> str:
        return f"the {self.operation} at {node_name(self.node)} from {self.begun:.3f} to {self.ended:.3f} s"


def writes(entries: Iterable[Entry], outcome: Outcome) -> list[Entry]:
    return [entry for entry in entries if entry.is_write and entry.outcome == outcome]


def timer_ends(entries: Iterable[Entry]) -> Iterator[Entry]:
    """The end of each timer that may have been set, as a conditional write with an unknown outcome."""
    for entry in entries:
        if entry.swap is None or entry.swap.timer is None:
            continue
        if entry.outcome in (Outcome.DONE, Outcome.UNKNOWN):
            due = entry.begun + entry.swap.timer.milliseconds / 1000
            swap = Swap(expected=entry.swap.new_stamp, value=entry.swap.timer.then)
            yield Entry(Operation.TIMER_END, Outcome.UNKNOWN, begun=due, ended=due, swap=swap)


# The checks.


def violations(entries: Sequence[Entry], final_counter: int) -> Iterator[Violation]:
    acknowledged = writes(entries, Outcome.DONE)
    unknown = writes(entries, Outcome.UNKNOWN) + _uncancelled_timer_ends(entries)
    answered = [entry for entry in entries if entry.stamp]
    answered.sort(key=lambda entry: entry.ended)

    yield from _check_final_counter(final_counter, len(acknowledged), len(unknown))
    yield from _check_one_write_per_generation(acknowledged)
    yield from _check_one_stamp_per_generation(answered)
    yield from _check_conditions(answered)
    yield from _check_real_time_order(answered)
    yield from _check_enough_writes(answered, acknowledged, unknown)


def _uncancelled_timer_ends(entries: Sequence[Entry]) -> list[Entry]:
    """A timer was cancelled if a client's write got the generation that the timer's end would have had."""
    taken = {write.generation for write in writes(entries, Outcome.DONE)}
    return [end for end in timer_ends(entries) if end.swap and end.swap.new_stamp.generation not in taken]


def _check_final_counter(counter: int, acknowledged: int, unknown: int) -> Iterator[Violation]:
    if counter < acknowledged:
        yield Violation(Kind.LOST, f"the counter is {counter}, but {acknowledged} writes were acknowledged")
    if counter > acknowledged + unknown:
        text = f"the counter is {counter}, but only {acknowledged} writes were acknowledged, and {unknown} are unknown"
        yield Violation(Kind.INVENTED, text)


def _check_one_write_per_generation(acknowledged: list[Entry]) -> Iterator[Violation]:
    by_generation = collections.defaultdict(list)
    for entry in acknowledged:
        by_generation[entry.generation].append(entry)
    for generation, entries in by_generation.items():
        if len(entries) > 1:
            yield Violation(Kind.REPEATED, f"{entries[0]} got {generation}, and so did {entries[1]}")


def _check_one_stamp_per_generation(answered: list[Entry]) -> Iterator[Violation]:
    first_by_generation: dict[int, Entry] = {}
    for entry in answered:
        first = first_by_generation.setdefault(entry.generation, entry)
        if first.result != entry.result:
            yield Violation(Kind.INVENTED, f"{first} got {first.result.parts}, but {entry} got {entry.result.parts}")


def _check_conditions(answered: list[Entry]) -> Iterator[Violation]:
    for entry in answered:
        if entry.swap is None:
            continue
        should_have_written = entry.generation_before == entry.swap.expected.generation
        if entry.has_written != should_have_written:
            text = f"{entry} expected {entry.swap.expected.parts}, and was told: {entry.outcome}, {entry.result.parts}"
            yield Violation(Kind.INVENTED, text)


def _check_real_time_order(answered: list[Entry]) -> Iterator[Violation]:
    """A linearizable request must find at least the generation of every response that came before it began."""
    # The responses that showed a higher generation than any before them, in order.
    peaks: list[Entry] = []
    for entry in answered:
        if not peaks or entry.generation > peaks[-1].generation:
            peaks.append(entry)
    peak_times = [peak.ended for peak in peaks]

    for entry in answered:
        earlier_peak_count = bisect.bisect_left(peak_times, entry.begun)
        if entry.operation == Operation.PLAIN_READ or earlier_peak_count == 0:
            continue
        peak = peaks[earlier_peak_count - 1]
        if entry.generation_before < peak.generation:
            yield Violation(Kind.LOST, f"{entry} found {entry.generation_before}, but {peak} had got {peak.generation}")


def _check_enough_writes(answered: list[Entry], acknowledged: list[Entry], unknown: list[Entry]) -> Iterator[Violation]:
    """Generation N needs N writes: acknowledged ones up to N, or unknown ones that began before the response."""
    acknowledged_generations = sorted(entry.generation for entry in acknowledged)
    unknown_start_times = sorted(entry.begun for entry in unknown)
    for entry in answered:
        acknowledged_count = bisect.bisect_right(acknowledged_generations, entry.generation)
        unknown_count = bisect.bisect_right(unknown_start_times, entry.ended)
        maximum = acknowledged_count + unknown_count
        if entry.generation > maximum:
            text = f"{entry} got {entry.generation}, but at most {maximum} writes can have led there"
            yield Violation(Kind.INVENTED, text)


# The file of `--history` has a line of JSON for each entry. Its "argument" is [index, is on] for a bit. For a
# conditional write, it is the new stamp without its generation.


def dump(entries: Iterable[Entry], file: TextIO) -> None:
    for entry in entries:
        print(json.dumps(_encode(entry)), file=file)


def load(file: TextIO) -> list[Entry]:
    return [_decode(json.loads(line)) for line in file]


def _encode(entry: Entry) -> Json:
    argument = None
    if entry.swap:
        argument = _encode_swap(entry.swap)
    elif entry.bit:
        argument = [entry.bit.index, entry.bit.is_on]
    return {
        "kind": entry.operation,
        "outcome": entry.outcome,
        "begun": entry.begun,
        "ended": entry.ended,
        "stamp": entry.stamp.parts if entry.stamp else None,
        "expected": entry.swap.expected.parts if entry.swap else None,
        "argument": argument,
        "node": entry.node,
    }


def _encode_swap(swap: Swap) -> list[int]:
    _generation, value, *timer_parts = swap.new_stamp.parts
    return [value, *timer_parts]


def _decode(record: Json) -> Entry:
    operation = Operation(record["kind"])
    return Entry(
        operation,
        Outcome(record["outcome"]),
        record["begun"],
        record["ended"],
        stamp=Stamp.from_parts(record["stamp"]) if record["stamp"] else None,
        swap=_decode_swap(record) if record["expected"] else None,
        bit=Bit(*record["argument"]) if operation == Operation.SET_BIT else None,
        node=record["node"],
    )


def _decode_swap(record: Json) -> Swap:
    value, *timer_parts = record["argument"]
    timer = Timer(*timer_parts) if timer_parts else None
    return Swap(Stamp.from_parts(record["expected"]), value, timer)
