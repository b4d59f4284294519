"""Two checks that a history is linearizable: a quick one, and a plain search to compare it with.

An operation with the status NOT_APPLIED never takes effect. One with the status UNKNOWN, or without a response, may
take effect at any time after its start, or never.
"""

import random
from typing import Literal, NamedTuple

from operations import CONDITION_FAILED, CONFLICT, INITIAL, NOT_APPLIED, OK, UNKNOWN, Op, Stamp, apply


def completed_ops(history: list[Op]) -> list[Op]:
    return [op for op in history if op.status in (OK, CONFLICT, CONDITION_FAILED)]


def unknown_writes(history: list[Op]) -> list[Op]:
    return [op for op in history if op.status in (UNKNOWN, None) and op.kind != "read"]


def is_linearizable_by_search(history: list[Op]) -> bool:
    """Tries every order, depth first. It handles all kinds of operations, but only short histories."""
    completed = completed_ops(history)
    unknown = unknown_writes(history)
    ops = completed + unknown
    observed_stamps = {op.stamp.generation: op.stamp for op in completed}
    highest_generation = max(observed_stamps, default=0)
    visited = set()

    def is_worth_trying(stamp: Stamp) -> bool:
        """A generation has only one stamp, and no response depends on a write beyond the highest generation."""
        if stamp.generation in observed_stamps:
            return stamp == observed_stamps[stamp.generation]
        return stamp.generation <= highest_generation

    def can_extend(linearized: frozenset[Op], stamp: Stamp) -> bool:
        """Whether the remaining operations can follow the linearized ones, which have led to `stamp`."""
        remaining_ends = [op.end for op in completed if op not in linearized]
        if not remaining_ends:
            return True
        if (linearized, stamp) in visited:
            return False
        visited.add((linearized, stamp))

        # An operation can come next only if it began before every remaining one ended.
        earliest_end = min(remaining_ends)
        candidates = [op for op in ops if op not in linearized and op.start < earliest_end]
        writes = []
        for op in candidates:
            status, after = apply(op, stamp)
            if op in unknown:
                fits = status == OK
            else:
                fits = op.has_response(status, after)
            if not fits:
                continue
            if after == stamp:
                # The operation changes nothing, so taking it now rules out no order. There is no need to backtrack.
                return can_extend(linearized | {op}, stamp)
            if is_worth_trying(after):
                writes.append((op, after))
        return any(can_extend(linearized | {op}, after) for op, after in writes)

    return can_extend(frozenset(), INITIAL)


class Event(NamedTuple):
    time: float
    kind: Literal["call", "return", "unknown write"]
    op: Op


def events_in_order(history: list[Op]) -> list[Event]:
    completed = completed_ops(history)
    events = [Event(op.start, "call", op) for op in completed]
    events += [Event(op.end, "return", op) for op in completed]
    events += [Event(op.start, "unknown write", op) for op in unknown_writes(history)]
    return sorted(events, key=lambda event: event.time)


def counter_stamp(generation: int) -> Stamp:
    """The stamp of this generation if every write is `add 1`."""
    return Stamp(generation, INITIAL.value + generation)


def is_valid_response(op: Op, generation_at_call: int) -> bool:
    """Whether the response follows from a counter's stamp that was not stale when the operation began."""
    generation_before = op.stamp.generation
    if op.is_successful_write:
        generation_before -= 1
    if generation_before < generation_at_call:
        return False
    status, stamp = apply(op, counter_stamp(generation_before))
    return op.has_response(status, stamp)


def is_linearizable_by_sweep(history: list[Op]) -> bool:
    """Goes through the history once. It is exact if every write is `add 1`, with or without a condition."""
    writes = [op for op in history if op.is_successful_write]
    written_generations = {op.stamp.generation for op in writes}
    # No two writes may have the same generation.
    if len(written_generations) < len(writes):
        return False

    highest_generation = 0  # in any response so far
    generation_at_call = {}
    # The unknown writes that have started. Each can explain one generation that no successful write has made.
    unknown_conditions = set()
    unused_unconditional_writes = 0
    for _, kind, op in events_in_order(history):
        match kind:
            case "call":
                generation_at_call[op] = highest_generation
            case "unknown write" if op.condition:
                unknown_conditions.add(op.condition)
            case "unknown write":
                unused_unconditional_writes += 1
            case "return":
                if not is_valid_response(op, generation_at_call[op]):
                    return False
                # Some write must have made each generation up to the one in this response.
                for generation in range(highest_generation + 1, op.stamp.generation + 1):
                    if generation in written_generations:
                        continue
                    is_explained_by_conditional_write = counter_stamp(generation - 1) in unknown_conditions
                    if not is_explained_by_conditional_write:
                        unused_unconditional_writes -= 1
                if unused_unconditional_writes < 0:
                    return False
                highest_generation = max(highest_generation, op.stamp.generation)
    return True


def random_history(rng: random.Random) -> list[Op]:
    """A short history of a counter that sometimes loses a write or gives a wrong response."""
    history = []
    stamp = INITIAL
    for instant in range(rng.randint(1, 8)):
        nearby_generation = max(0, stamp.generation + rng.randint(-1, 1))
        nearby_stamp = counter_stamp(nearby_generation)
        op = Op(rng.choice(["add", "add", "read"]), argument=1)
        if op.kind == "add" and rng.random() < 0.5:
            op.condition = nearby_stamp
        # Each operation extends up to two instants each way, so that neighbours overlap.
        op.start = instant - 2 * rng.random()
        op.end = instant + 2 * rng.random()
        op.status, op.stamp = apply(op, stamp)

        takes_effect = rng.random() < 0.9
        if takes_effect:
            stamp = op.stamp
        weighted_statuses = 8 * [op.status] + 3 * [UNKNOWN] + [NOT_APPLIED]
        op.status = rng.choice(weighted_statuses)
        is_falsified = rng.random() < 0.1
        if is_falsified:
            op.stamp = nearby_stamp
        history.append(op)
    return history
