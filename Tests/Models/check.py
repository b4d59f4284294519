"""Two checks that a history is linearizable: a quick one, and a plain search to compare it with.

An operation has kind, argument, condition, timer, start, end, status and stamp. Status 503: it did not happen. 504, or no
response: it may happen at any time after its start, or never. A local read is a read that started before everything.
"""

from voter import INITIAL, run


class Op:
    def __init__(self, kind, argument, condition, start, deadline=0, timer=None):
        self.kind, self.argument, self.condition, self.start, self.deadline = kind, argument, condition, start, deadline
        self.timer = timer
        self.end = self.status = self.stamp = None


def split(history):
    completed = [op for op in history if op.status in (200, 409, 412)]
    return completed, [op for op in history if op.status in (504, None) and op.kind != "read"]


def by_search(history):
    """Tries every order. Any operations, short histories."""
    completed, unknown = split(history)
    ops, seen = completed + unknown, set()
    stamps = {
        op.stamp[0]: op.stamp for op in completed
    }  # A generation has one stamp, so no order that gives it another can fit.
    highest = max(stamps, default=0)  # No response shows a write beyond it.

    def extend(done, stamp):
        ends = [op.end for i, op in enumerate(completed) if not done >> i & 1]
        if not ends:
            return True
        if (done, stamp) in seen:
            return False
        seen.add((done, stamp))
        steps = []
        for i, op in enumerate(ops):
            if not done >> i & 1 and op.start < min(ends):
                status, after = run(op, stamp)
                fits = (status, after) == (op.status, op.stamp) if i < len(completed) else status == 200
                if fits and after == stamp:  # It changes nothing, so if any order fits, one that goes on with it does.
                    return extend(done | 1 << i, stamp)
                if fits and stamps.get(after[0], after) == after and after[0] <= highest:
                    steps.append((done | 1 << i, after))
        return any(extend(*step) for step in steps)

    return extend(0, INITIAL)


def by_generation(history):
    """One sweep. Exact if every write is `add 1`, with or without a condition."""
    completed, unknown = split(history)
    writes = [op.stamp[0] for op in completed if op.kind != "read" and op.status == 200]
    written = set(writes)
    if len(written) < len(writes):
        return False
    events = [(op.start, 0, op) for op in completed] + [(op.end, 1, op) for op in completed]
    events += [(op.start, 2, op) for op in unknown]
    floor = spare = 0  # the highest generation in any response so far; unknown, unconditional writes not yet used
    floors, conditions = {}, set()
    for _, event, op in sorted(events, key=lambda event: event[0]):
        if event == 0:
            floors[op] = floor
        elif event == 2 and op.condition:
            conditions.add(op.condition)
        elif event == 2:
            spare += 1
        else:
            generation = op.stamp[0]
            before = generation - (op.kind != "read" and op.status == 200)
            if before < floors[op] or run(op, (before, INITIAL[1] + before)) != (op.status, op.stamp):
                return False
            for gap in range(floor, generation):  # Somebody has written each generation by now.
                if gap + 1 not in written and (gap, INITIAL[1] + gap) not in conditions:
                    spare -= 1
            if spare < 0:
                return False
            floor = max(floor, generation)
    return True


def random_history(rng):
    """A correct history, of which a response may then be falsified."""
    history, stamp = [], INITIAL
    for instant in range(rng.randint(1, 8)):
        near = max(0, stamp[0] + rng.randint(-1, 1))
        kind = rng.choice(["add", "add", "read"])
        condition = (near, INITIAL[1] + near) if kind == "add" and rng.random() < 0.5 else None
        op = Op(kind, 1, condition, instant - 2 * rng.random())
        op.end = instant + 2 * rng.random()
        op.status, op.stamp = run(op, stamp)
        stamp = op.stamp if rng.random() < 0.9 else stamp
        op.status = rng.choice([op.status] * 8 + [504, 504, 504, 503])
        if rng.random() < 0.1:
            op.stamp = (near, INITIAL[1] + near)
        history.append(op)
    return history
