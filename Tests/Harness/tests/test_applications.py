"""The judge of `Tests/Soak/watches` must tell a broken rule from what sound watches do, in made-up samples."""

import pytest

from unum_harness.chaos.applications import Application, Sample, StatusJudge, unsettled

TIMEOUT = 100


def sample(time=0, value=0, run=None, stamps=((5, 1),) * 3, is_healthy=True):
    """By default the application on h2 is wrong, under a healthy status."""
    return Sample(time, list(stamps), is_healthy, {"h1": Application(1), "h2": Application(value, run)})


@pytest.mark.parametrize(
    "sample_at, first_violation",
    [
        pytest.param(sample, 76, id="wrong under a healthy status"),
        pytest.param(lambda second: sample(second, value=None), 76, id="never had a value"),
        pytest.param(lambda second: sample(second, value=2 + second), 76, id="one wrong value after another"),
        pytest.param(lambda second: sample(second, value=int(second % 70 == 0)), None, id="right now and then"),
        pytest.param(lambda second: sample(second, is_healthy=second <= 60), None, id="reported in time"),
        pytest.param(
            lambda second: sample(second, is_healthy=second % 2 == 0), 92, id="reported only half of the time"
        ),
        pytest.param(
            lambda second: sample(second, value=int(second > 110), is_healthy=second > 100),
            None,
            id="right soon after a fault",
        ),
        pytest.param(lambda second: sample(second, run=1), 116, id="a run outlasts its timeout"),
        pytest.param(lambda second: sample(second, run=second // 90), None, id="each run has its own timeout"),
        pytest.param(lambda second: sample(second, stamps=[(5, 1), (4, 0), None]), None, id="one node holds the value"),
        pytest.param(lambda second: sample(second, stamps=[(5, 1), (4, 2), None]), 76, id="no node holds the value"),
        pytest.param(lambda second: sample(second, stamps=[None] * 3), None, id="the cluster has no value"),
        pytest.param(lambda second: sample(second * 100, value=int(second > 3)), None, id="the machine stalls"),
    ],
)
def test_the_status_must_report_an_application_that_stays_wrong(sample_at, first_violation):
    judge = StatusJudge(TIMEOUT)
    assert next((second for second in range(300) if judge.observe(sample_at(second))), None) == first_violation


@pytest.mark.parametrize(
    "seconds, is_healthy, is_exercised", [(77, False, True), (76, False, False), (77, True, False), (77, None, False)]
)
def test_the_rule_is_exercised_only_if_a_healthy_status_would_have_broken_it(seconds, is_healthy, is_exercised):
    judge = StatusJudge(TIMEOUT)
    for second in range(seconds):
        judge.observe(sample(second, is_healthy=is_healthy))
    assert judge.is_exercised_by("h2") == is_exercised
    assert not judge.is_exercised_by("h1")


@pytest.mark.parametrize(
    "last, violation",
    [
        (sample(value=1), None),
        (sample(value=0, is_healthy=False), ("stale", "the application on h2 has 0, but the cluster has 1")),
        (sample(value=1, run=3), ("late", "the command on h2 still runs")),
        (sample(value=1, stamps=[(5, 1), (4, 1)]), ("late", "the nodes hold [(5, 1), (4, 1)]")),
        (sample(value=1, stamps=[None, None]), ("late", "the nodes hold [None, None]")),
        (sample(value=1, stamps=[(5, 1, 8, 0)]), ("late", "the timer of (5, 1, 8, 0) still runs")),
        (sample(value=1, is_healthy=False), ("alarm", "the status is not healthy")),
    ],
)
def test_a_round_ends_only_when_each_application_has_the_final_value(last, violation):
    assert unsettled(last) == violation
