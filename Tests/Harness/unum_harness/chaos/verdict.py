"""The last line of a run: what was checked, and the result; and the exit status that says the same."""

HELD, BROKEN, RUN_FAILED = 0, 1, 2


def verdict(run, expected=None, figures=None):
    """The exit status and the last line. If a kind of violation is expected, success means finding exactly that kind."""
    violations, failures = run.report.violations, run.report.failures
    faults = ", ".join(f"{number} {action}" for action, number in sorted(run.faults.counts.items()))
    head = f"seed {run.seed}, {run.engine.count} nodes, {run.seconds} s ({faults})"
    logs = f"logs in {run.directory}"
    # A broken promise stays broken, even if the run failed later. But a failed run proves neither that the promises held nor
    # that a check works.
    if failures and (expected or not violations):
        return RUN_FAILED, f"NOTHING PROVED {head}: {failures[0]}; {logs}"
    if expected:
        found = [text for kind, text in violations if kind == expected]
        if found:
            return HELD, f"FOUND {head}: {len(found)} violations of the kind {expected}, the first: {found[0]}"
        others = ", ".join(sorted(run.report.kinds)) or "nothing"
        return BROKEN, f"NOT FOUND {head}: no violation of the kind {expected}; found was {others}; {logs}"
    if violations:
        kind, text = violations[0]
        return BROKEN, f"FAILED {head}: {len(violations)} violations, the first: {kind}: {text}; {logs}"
    return HELD, f"OK {head}: {(figures or _figures)(run)}"


def _figures(run):
    judge = run.judge
    excuse = "" if run.engine.keeps else " because every process that held them died"
    noticed = {direction: _noticed(judge, direction) for direction in judge.slowest}
    return (
        f"{len(run.truth.acknowledged)} writes acknowledged, {len(run.lost)} of them lost{excuse}; after healing "
        f"all hold generation {run.final[0]} within {run.value_after:.1f} s, know each other "
        f"within {run.members_after:.1f} s, and know that all hold it within {run.copies_after:.1f} s; "
        f"{len(run.watch.hops)} watchers hopped {sum(run.watch.hops)} times, never saw the value go back, and had the last "
        f"one within {run.watchers_after:.1f} s; {sum(judge.observations)} "
        f"checks of value, members, readyz and livez; longest time until noticed: a return {noticed['alive']}, an "
        f"ended process {noticed['ended']}, another loss {noticed['gone']}, a loss on a node alone {noticed['alone']}; "
        f"{judge.false_alarms} false alarms, and no node was "
        f"wrong about another in more than {100 * judge.most_mistaken:.0f} % of its member lists; no process ended on its own")


def _noticed(judge, direction):
    """The slowest case, and whether any lasted long enough to break the promise."""
    slowest = judge.slowest[direction]
    text = f"{slowest[0]:.1f} s ({slowest[1]})" if slowest else "never seen"
    return text if direction in judge.outlasted else f"{text} (not checked: none outlasted its bound)"
