"""The sequential specification: stamps, the operations of clients, and what each operation does to a stamp."""

from dataclasses import dataclass
from typing import Literal, NamedTuple

# The HTTP statuses that a client can get.
OK = 200
CONFLICT = 409  # an `add` while a timer runs
CONDITION_FAILED = 412
NOT_APPLIED = 503
UNKNOWN = 504


class Timer(NamedTuple):
    duration: int
    then: int | None  # the value after the timer; None returns to the old value, or to a running timer's `then`


class Stamp(NamedTuple):
    """The timer's fields are in the stamp, so they are part of every comparison, receipt and condition."""

    generation: int
    value: int
    duration: int = 0  # 0 without a timer
    then: int = 0

    @property
    def timer(self) -> Timer | None:
        return Timer(self.duration, self.then) if self.duration else None


INITIAL = Stamp(generation=0, value=42)

Kind = Literal["read", "add", "set"]
# What became of some operations: the stamp before them if they were applied, or else NOT_APPLIED or UNKNOWN.
Verdict = Stamp | int
# A local read may be stale, so it counts as a read that started before everything else.
LOCAL_READ_START = -1


@dataclass(eq=False)
class Op:
    """An operation and, once the client has it, the response."""

    kind: Kind
    argument: int = 0
    condition: Stamp | int | None = None  # The expected stamp. Only a planted bug expects a bare value.
    timer: Timer | None = None
    start: float = 0
    deadline: float = 0

    end: float | None = None
    status: int | None = None
    stamp: Stamp | None = None

    @property
    def is_local_read(self) -> bool:
        return self.start == LOCAL_READ_START

    @property
    def is_successful_write(self) -> bool:
        return self.kind != "read" and self.status == OK

    def has_response(self, status: int, stamp: Stamp) -> bool:
        return self.status == status and self.stamp == stamp


def apply(op: Op, stamp: Stamp) -> tuple[int, Stamp]:
    """Returns the operation's status, and the stamp after the operation."""
    condition_holds = op.condition is None or op.condition in (stamp, stamp.value)
    if not condition_holds:
        return CONDITION_FAILED, stamp
    if op.kind == "read":
        return OK, stamp

    generation = stamp.generation + 1
    if op.kind == "add":
        if stamp.timer:
            return CONFLICT, stamp
        return OK, Stamp(generation, stamp.value + op.argument)
    if not op.timer:
        return OK, Stamp(generation, op.argument)

    then = op.timer.then
    if then is None:
        then = stamp.then if stamp.timer else stamp.value
    return OK, Stamp(generation, op.argument, op.timer.duration, then)


def apply_all(ops: list[Op], stamp: Stamp) -> Stamp:
    for op in ops:
        _, stamp = apply(op, stamp)
    return stamp
