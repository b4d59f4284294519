"""`unum-sim` as a process. Its figures are tested in Swift, and the documents run its ordinary commands."""

import subprocess

import pytest

from loopback import SIMULATOR


@pytest.mark.parametrize("line, status, words", [
    ("forecast --kill 1 --kill=2", 64, "--kill: given more than once"),
    ("forecast --nodes 1000 --svg /dev/null/x.svg", 1, "/dev/null/x.svg: cannot be written"),
    ("forecast --nodes 3 --seconds 1 > /dev/full", 1, "No space left on device"),
    ("trials --count 1 --seconds 1 > /dev/full", 1, "No space left on device")])
def test_a_failure_has_its_status_and_reason(line, status, words):
    done = subprocess.run(["sh", "-c", f'exec "$0" {line}', SIMULATOR], capture_output=True, text=True, timeout=60)
    assert done.returncode == status and words in done.stderr, done.stderr


def test_the_picture_replaces_a_longer_file(tmp_path):
    picture = tmp_path / "run.svg"
    picture.write_text("x" * 1_000_000)
    subprocess.run([SIMULATOR, "forecast", "--nodes", "3", "--seconds", "1", "--svg", picture], check=True, timeout=60)
    assert picture.read_text().endswith("</svg>\n")
