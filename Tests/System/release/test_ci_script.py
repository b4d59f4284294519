"""The checks themselves: `.ci/run` fails if a step fails or is skipped, and tests leave no hosts behind.

In that script, a *step* is a function `step_NAME`, and a *list* is a function `list_NAME` that calls steps. `run` runs
steps in the foreground, `start` and `start_idle` run them in the background, and `await` waits for those.
"""

import os
import re
import subprocess
import sys

import pytest

from unum_harness.commands import run
from unum_harness.project import ROOT
from unum_harness.waiting import until

in_foreground_and_background = pytest.mark.parametrize(
    "template", ["run {steps}", "start {steps}; await", "start_idle {steps}; await"]
)


def run_in_script(code, expected_skips=""):
    """Runs Bash code as the step `custom` of `.ci/run`. The code can use the steps `good` and `bad`."""
    script = f"""
        step_good() {{ echo it ran; }}
        # As in real steps, the command that fails is neither the last one of its pipeline nor of its step.
        step_bad() {{ false | cat; true; }}
        step_custom() {{ {code}; }}
        export -f step_good step_bad step_custom
        .ci/run custom
    """
    variables = os.environ | {"UNUM_EXPECTED_SKIPS": expected_skips}
    return subprocess.run(["bash", "-c", script], cwd=ROOT, env=variables, capture_output=True, text=True, timeout=60)


def define_step(name, command):
    return f"step_{name}() {{ {command}; }}"


def swift_tests_that_print(line):
    """A command that imitates a successful `swift test`."""
    return f"run_tests printf '%s\\n' '✔ Test run with 1 tests passed' '{line}'"


@in_foreground_and_background
def test_a_list_passes_if_all_its_steps_pass(template):
    result = run_in_script(template.format(steps="good good"))

    assert result.returncode == 0, result
    assert result.stdout.count("it ran") == 2
    assert "Passed: " in result.stdout


@in_foreground_and_background
def test_a_failed_step_fails_its_list_but_the_next_step_still_runs(template):
    result = run_in_script(template.format(steps="bad good"))

    assert result.returncode == 1, result
    assert "FAILED: bad " in result.stderr
    assert "it ran" in result.stdout
    assert "Passed" not in result.stdout


@pytest.mark.parametrize("step", ["install", "readme"])
def test_a_list_stops_if_an_essential_step_fails(step):
    definition = define_step(step, command="false")

    result = run_in_script(f"{definition}; start {step}; await; run good")

    assert result.returncode == 1, result
    assert "it ran" not in result.stdout


@pytest.fixture(params=["script", "pytest", "swift with a reason", "swift without a reason"])
def list_with_a_skip(request, tmp_path):
    """The code of a list whose step `skips` reports a skip with the word "absent"."""
    test_file = tmp_path / "test_tool.py"
    test_file.write_text("from unum_harness.commands import require_tool\ndef test_tool(): require_tool('absent')")
    commands = {
        "script": "skip absent",
        "pytest": f"pytest -c Tests/pyproject.toml {test_file}",
        "swift with a reason": swift_tests_that_print('➜ Test a() skipped: "absent"'),
        "swift without a reason": swift_tests_that_print("➜ Test absent() skipped."),
    }
    definition = define_step("skips", commands[request.param])
    return f"{definition}; start skips good; await"


def test_an_unexpected_skip_fails_its_list_but_the_next_step_still_runs(list_with_a_skip):
    result = run_in_script(list_with_a_skip)

    assert result.returncode == 1, result
    assert re.search("SKIPPED in skips: .*absent", result.stderr)
    assert "it ran" in result.stdout


def test_an_expected_skip_is_only_listed(list_with_a_skip):
    result = run_in_script(list_with_a_skip, expected_skips="absent")

    assert result.returncode == 0, result
    assert re.search("NOT checked:\n.*absent", result.stdout)


@pytest.mark.parametrize("step, expected_status", [("tests", 0), ("trials", 1)])
def test_long_suites_may_be_skipped_in_the_step_tests_but_not_in_trials(step, expected_status):
    command = swift_tests_that_print('➜ Suite A skipped: "It takes long; UNUM_LONG=1 runs it."')
    definition = define_step(step, command)

    result = run_in_script(f"{definition}; run {step}")

    assert result.returncode == expected_status, result


def test_a_command_that_fails_still_has_its_skips_listed():
    result = run_in_script("noting_skips sh -c 'echo SKIPPED absent; exit 1'", expected_skips="absent")

    assert result.returncode == 1, result
    assert "SKIPPED in custom: absent" in result.stdout


def test_an_invalid_regular_expression_excuses_no_skip():
    result = run_in_script("skip absent", expected_skips="(")

    assert result.returncode != 0


def test_a_host_ends_with_the_script_that_made_it(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("network namespaces need root")
    # A host's `holder` is the process that keeps its namespaces alive.
    script = f"from unum_harness.hosts.namespaces import Network; print(Network('{tmp_path}').host().holder.pid)"

    output = run([sys.executable, "-Bc", script], cwd=ROOT / "Tests/Harness", timeout=20)

    holder_pid = int(output)
    until(lambda: not os.path.exists(f"/proc/{holder_pid}/ns/net"))
