"""What a wait says when it fails."""

import pytest

from unum_harness.waiting import until


def test_a_wait_that_fails_shows_what_its_condition_last_read(tmp_path):
    files = [tmp_path / "a", tmp_path / "b"]
    for file, text in zip(files, "75"):
        file.write_text(text)
    with pytest.raises(
        AssertionError, match=r"all hold 7\s+read_text\(\) gave '7'\s+read_text\(\) gave '5'\s+the condition gave False"
    ):
        until(lambda: all(file.read_text() == "7" for file in files), 0.1, "all hold 7")


def test_the_last_try_counts():
    assert until(lambda: 7, 0) == 7
