"""How `unum-sim` fails. The Swift tests check its results, and the tests of the documents run its usual commands."""

import subprocess

import pytest

from unum_harness.commands import ExitStatus
from unum_harness.project import SIMULATOR


@pytest.mark.parametrize(
    "arguments, status, message",
    [
        ("trials --count 1 --count=2", ExitStatus.USAGE, "--count: given more than once"),
        ("trials --count 1 --seconds 1 > /dev/full", ExitStatus.FAILURE, "No space left on device"),
    ],
)
def test_a_failure_has_an_exit_status_and_a_message(arguments, status, message):
    result = subprocess.run(f"exec '{SIMULATOR}' {arguments}", shell=True, capture_output=True, text=True, timeout=60)

    assert result.returncode == status, result.stderr
    assert message in result.stderr
