"""What `until` does when its time is up."""

from pathlib import Path

import pytest

from unum_harness.waiting import until


def test_a_timeout_shows_what_the_condition_last_read(tmp_path: Path) -> None:
    current = tmp_path / "current"
    current.write_text("7")
    stale = tmp_path / "stale"
    stale.write_text("5")

    with pytest.raises(AssertionError) as failure:
        until(lambda: all(file.read_text() == "7" for file in (current, stale)), timeout=0.1, description="all hold 7")

    assert str(failure.value).splitlines() == [
        "not within 0.1 s: all hold 7",
        "read_text() gave '7'",
        "read_text() gave '5'",
        "the condition gave False",
    ]


def test_the_condition_is_tried_once_more_after_the_timeout() -> None:
    assert until(lambda: 7, timeout=0) == 7
