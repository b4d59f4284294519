"""`.ci/run` itself: it must not pass when a step fails, and no step may be in none of its lists."""

import re
import subprocess

import pytest

from loopback import ROOT

# The last command succeeds, as it may in a real step whose first one has failed.
STEPS = "step_good() { echo it ran; }; step_bad() { false; true; }"


def run_list(body):
    """Runs a list of our own. The script takes functions from its environment."""
    script = f"{STEPS}; step_list() {{ {body}; }}; export -f step_good step_bad step_list; .ci/run list"
    return subprocess.run(["bash", "-c", script], cwd=ROOT, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("body", ["run {} good", "start {} good; await", "start_idle {} good; await"])
def test_a_failed_step_fails_its_list_but_the_next_step_still_runs(body):
    good, bad = run_list(body.format("good")), run_list(body.format("bad"))
    assert good.returncode == 0 and good.stdout.count("it ran") == 2 and "Passed: " in good.stdout, good
    assert bad.returncode == 1 and "FAILED: bad " in bad.stderr and "it ran" in bad.stdout and "Passed" not in bad.stdout, bad


def test_every_step_is_in_a_list_and_in_the_table_of_the_steps():
    script, page = (ROOT / ".ci/run").read_text(), (ROOT / ".github/CONTRIBUTING.md").read_text()
    steps = set(re.findall(r"(?m)^step_(\w+)\(", script))
    lists = "".join(re.findall(r"(?ms)^list_\w+\(\) \{(.*?)^\}", script))
    assert steps == set(" ".join(re.findall(r"(?m)^  (?:run|start|start_idle) (.*)", lists)).split())
    assert steps == set(re.findall(r"`(\w+)`", " ".join(re.findall(r"(?m)^\| (?:\w+ )?\| (`.*?) \|", page))))
