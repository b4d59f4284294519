"""`unum-sim` as a process. Its figures are tested in Swift, and the documents run its ordinary commands."""

import subprocess

import pytest

from unum_harness.project import SIMULATOR


@pytest.mark.parametrize(
    "line, status, words",
    [
        ("trials --count 1 --count=2", 64, "--count: given more than once"),
        ("trials --count 1 --seconds 1 > /dev/full", 1, "No space left on device"),
    ],
)
def test_a_failure_has_its_status_and_reason(line, status, words):
    done = subprocess.run(["sh", "-c", f'exec "$0" {line}', SIMULATOR], capture_output=True, text=True, timeout=60)
    assert done.returncode == status and words in done.stderr, done.stderr
