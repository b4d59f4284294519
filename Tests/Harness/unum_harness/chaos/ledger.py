"""The judge of a run with voters: what clients asked of one counter, what they were told, and whether that can be true.

The counter is the generation. Every write raises it by one, so each response names its place in the order of all writes, and one
pass over the responses checks that order. A general search for a linearization is too slow for long runs;
`Tests/Histories` does one for short ones.
"""

import bisect
import collections
import json
import operator
from dataclasses import asdict, dataclass

# What a client asks. `SWAP` sets the value to one more, if the stamp is still the expected one. `PLAIN_READ` is a plain /get, which
# may be behind.
ADD, SWAP, READ, PLAIN_READ = "add", "compare-and-set", "linearizable read", "plain read"
# `TIMED` is a `SWAP` with a timer. No client asks for the `END` of that timer.
BIT, TIMED, END = "write of a bit", "timed write", "end of a timer"
# What comes of it. `MISMATCH` is a failed condition, or the refusal of an add or a bit while a timer runs.
DONE, MISMATCH, NOT_APPLIED, UNKNOWN = "done", "mismatch", "not applied", "unknown"


@dataclass(frozen=True)
class Entry:
    """One request. `stamp` is from its response, if there is one. `argument` is (bit, is on), or the new stamp without its generation."""

    kind: str
    outcome: str
    begun: float
    ended: float
    stamp: tuple | None = None
    expected: tuple | None = None
    argument: tuple | None = None
    node: int = 0

    @property
    def number(self):
        return self.stamp and self.stamp[0]

    @property
    def is_write(self):
        return self.kind not in (READ, PLAIN_READ)

    @property
    def has_written(self):
        return self.is_write and self.outcome == DONE

    def __str__(self):
        return f"the {self.kind} at n{self.node + 1} from {self.begun:.3f} to {self.ended:.3f} s"


def dump(entries, file):
    file.writelines(json.dumps(asdict(entry)) + "\n" for entry in entries)


def load(file):
    return [
        Entry(**{key: tuple(it) if isinstance(it, list) else it for key, it in json.loads(line).items()})
        for line in file
    ]


def writes(entries, outcome):
    return [entry for entry in entries if entry.is_write and entry.outcome == outcome]


def has_timer(stamp):
    return len(stamp) > 2


def timer_ends(entries):
    """The end of a timer is a write with an unknown outcome. It begins after the whole duration, and expects the timed stamp."""
    for entry in entries:
        if entry.kind == TIMED and entry.outcome in (DONE, UNKNOWN):
            _, milliseconds, then = entry.argument
            due = entry.begun + milliseconds / 1000
            yield Entry(END, UNKNOWN, due, due, expected=(entry.expected[0] + 1, *entry.argument), argument=(then,))


def violations(entries, final):
    """The kind and the words of each broken promise. `final` is the counter after all requests have ended."""
    done, unknown = writes(entries, DONE), writes(entries, UNKNOWN)
    taken = {entry.number for entry in done}
    unknown += [end for end in timer_ends(entries) if end.expected[0] + 1 not in taken]
    completed = sorted((entry for entry in entries if entry.number is not None), key=operator.attrgetter("ended"))
    if final < len(done):
        yield "lost", f"the counter is {final}, but {len(done)} writes were acknowledged"
    if final > len(done) + len(unknown):
        yield (
            "invented",
            f"the counter is {final}, but only {len(done)} writes were acknowledged, and {len(unknown)} are unknown",
        )
    yield from _repeated(done)
    yield from _two_stamps(completed)
    yield from _wrong_conditions(completed)
    yield from _stale(completed)
    yield from _unexplained(completed, done, unknown)


def _repeated(done):
    by_number = collections.defaultdict(list)
    for entry in done:
        by_number[entry.number].append(entry)
    for number, (first, *others) in by_number.items():
        if others:
            yield "repeated", f"{first} got {number}, and so did {others[0]}"


def _two_stamps(completed):
    by_number = {}
    for entry in completed:
        if (first := by_number.setdefault(entry.number, entry)).stamp != entry.stamp:
            yield "invented", f"{first} got {first.stamp}, but {entry} got {entry.stamp}"


def _wrong_conditions(completed):
    for entry in (entry for entry in completed if entry.expected):
        found = entry.number - entry.has_written
        if (found == entry.expected[0]) != entry.has_written:
            yield "invented", f"{entry} expected {entry.expected}, and was told: {entry.outcome}, {entry.stamp}"


def _stale(completed):
    """A request finds at least what anybody was shown before it began, even by a plain read."""
    ends, greatest = [entry.ended for entry in completed], []
    for entry in completed:
        greatest.append(max([*greatest[-1:], entry], key=operator.attrgetter("number")))
    for entry in completed:
        if entry.kind != PLAIN_READ and (before := bisect.bisect_left(ends, entry.begun)):
            found, earlier = entry.number - entry.has_written, greatest[before - 1]
            if found < earlier.number:
                yield "lost", f"{entry} found {found}, but {earlier} had got {earlier.number}"


def _unexplained(completed, done, unknown):
    """Each number up to one that is shown was acknowledged to somebody, or comes from an unknown write that had begun."""
    numbers, starts = sorted(entry.number for entry in done), sorted(entry.begun for entry in unknown)
    for entry in completed:
        most = bisect.bisect_right(numbers, entry.number) + bisect.bisect_right(starts, entry.ended)
        if entry.number > most:
            yield "invented", f"{entry} got {entry.number}, but at most {most} writes can have led there"
