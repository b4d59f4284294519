"""Tests the judge of `Tests/Soak/watches` with made-up samples.

A sample has the nodes' stamps, whether the cluster's status is healthy, and each application's value. The rule: if an
application stays wrong for over a minute, the status must be unhealthy, unless the watch's command is still running and
within its timeout. The rule is *exercised* once an unhealthy status has prevented a violation.
"""

import pytest

from unum_harness.chaos.applications import Application, Sample, StatusJudge, final_violation
from unum_harness.chaos.report import Kind, Violation
from unum_harness.stamp import Stamp, Timer

COMMAND_TIMEOUT = 100
SECONDS = range(300)
RIGHT = 1
WRONG = 0
OTHER_WRONG = 2
CURRENT = Stamp(generation=5, value=RIGHT)
# An application is overdue from second 61 on, and the judge tolerates 15 such samples.
FIRST_VIOLATION = 76


def sample(time=0, value=WRONG, run=None, stamps=(CURRENT, CURRENT, CURRENT), is_healthy=True):
    """The application on h1 is always right. The one on h2 has `value`, and `run` numbers its running command."""
    return Sample(time, list(stamps), is_healthy, {"h1": Application(RIGHT), "h2": Application(value, run)})


def time_of_first_violation(samples):
    judge = StatusJudge(COMMAND_TIMEOUT)
    for current in samples:
        violations = judge.observe(current)
        if violations:
            return current.time
    return None


@pytest.mark.parametrize("value", [WRONG, None])
def test_a_wrong_or_missing_value_under_a_healthy_status_is_a_violation(value):
    samples = [sample(second, value) for second in SECONDS]

    assert time_of_first_violation(samples) == FIRST_VIOLATION


def test_another_wrong_value_does_not_restart_the_minute():
    samples = [sample(second, value=OTHER_WRONG + second) for second in SECONDS]

    assert time_of_first_violation(samples) == FIRST_VIOLATION


def test_the_right_value_restarts_the_minute():
    samples = [sample(second, WRONG) for second in SECONDS]
    # Right every 70 s, which is just before a violation.
    for second in SECONDS[::70]:
        samples[second] = sample(second, RIGHT)

    assert time_of_first_violation(samples) is None


def test_a_status_that_turns_unhealthy_after_a_minute_is_right():
    samples = [sample(second, is_healthy=second <= 60) for second in SECONDS]

    assert time_of_first_violation(samples) is None


def test_a_status_that_is_healthy_in_every_other_sample_is_a_violation():
    samples = [sample(second, is_healthy=second % 2 == 0) for second in SECONDS]

    # The judge tolerates the 15 healthy samples at 62, 64, …, 90.
    assert time_of_first_violation(samples) == 92


def test_the_status_may_turn_healthy_shortly_before_the_application_is_right():
    samples = [sample(second, WRONG, is_healthy=False) for second in range(101)]
    # Ten healthy samples are fewer than the judge tolerates.
    samples += [sample(second, WRONG) for second in range(101, 111)]
    samples += [sample(second, RIGHT) for second in range(111, 300)]

    assert time_of_first_violation(samples) is None


def test_a_running_command_excuses_a_wrong_value_only_until_its_timeout():
    samples = [sample(second, run=1) for second in SECONDS]

    # The judge tolerates the 15 samples after the timeout, at 101 to 115.
    assert time_of_first_violation(samples) == 116


def test_each_run_of_the_command_has_its_own_timeout():
    seconds_per_run = 90
    samples = [sample(second, run=second // seconds_per_run) for second in SECONDS]

    assert time_of_first_violation(samples) is None


@pytest.mark.parametrize(
    "stamps, violation_time",
    [
        pytest.param([CURRENT, Stamp(4, WRONG), None], None, id="one node has the application's value"),
        pytest.param([CURRENT, Stamp(4, OTHER_WRONG), None], FIRST_VIOLATION, id="no node has that value"),
        pytest.param([None, None, None], None, id="the cluster has no value"),
    ],
)
def test_an_application_is_wrong_only_if_the_nodes_have_other_values(stamps, violation_time):
    samples = [sample(second, WRONG, stamps=stamps) for second in SECONDS]

    assert time_of_first_violation(samples) == violation_time


def test_a_stall_of_the_machine_counts_as_one_sample():
    samples = [sample(time, WRONG) for time in (0, 100, 200, 300)]
    samples.append(sample(400, RIGHT))

    assert time_of_first_violation(samples) is None


@pytest.mark.parametrize(
    "last_second, is_healthy, is_exercised",
    [
        (FIRST_VIOLATION, False, True),
        (FIRST_VIOLATION - 1, False, False),
        (FIRST_VIOLATION, True, False),
        (FIRST_VIOLATION, None, False),
    ],
)
def test_the_rule_is_exercised_only_if_a_healthy_status_would_have_broken_it(last_second, is_healthy, is_exercised):
    judge = StatusJudge(COMMAND_TIMEOUT)

    for second in range(last_second + 1):
        judge.observe(sample(second, is_healthy=is_healthy))

    assert judge.is_exercised_by("h2") == is_exercised
    assert not judge.is_exercised_by("h1")


def test_a_settled_final_sample_has_no_violation():
    assert final_violation(sample(value=RIGHT)) is None


@pytest.mark.parametrize(
    "final_sample, kind, text",
    [
        (sample(value=WRONG, is_healthy=False), Kind.STALE, "the application on h2 has 0, but the cluster has 1"),
        (sample(value=RIGHT, run=3), Kind.LATE, "the command on h2 still runs"),
        (sample(value=RIGHT, stamps=[CURRENT, Stamp(4, RIGHT)]), Kind.LATE, "the nodes hold 5.1, 4.1"),
        (sample(value=RIGHT, stamps=[None, None]), Kind.LATE, "the nodes hold None, None"),
        (sample(value=RIGHT, stamps=[Stamp(5, RIGHT, Timer(8, then=0))]), Kind.LATE, "the timer of 5.1.8.0 still runs"),
        (sample(value=RIGHT, is_healthy=False), Kind.ALARM, "the status is not healthy"),
    ],
)
def test_an_unsettled_final_sample_is_a_violation(final_sample, kind, text):
    assert final_violation(final_sample) == Violation(kind, text)
