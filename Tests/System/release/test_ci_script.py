"""The checks themselves: `.ci/run` must not pass when a step fails or is left out, and tests must not leave hosts behind."""

import os
import re
import subprocess
import sys

import pytest

from unum_harness.commands import run
from unum_harness.project import ROOT
from unum_harness.waiting import until

# As in real steps, the command that fails is neither the last one of its pipeline nor of its step.
STEPS = "step_good() { echo it ran; }; step_bad() { false | cat; true; }"


def run_list(body, expected_skips=""):
    """Runs a list of our own. The script takes functions from its environment."""
    script = f"{STEPS}; step_list() {{ {body}; }}; export -f step_good step_bad step_list; .ci/run list"
    variables = os.environ | {"UNUM_EXPECTED_SKIPS": expected_skips}
    return subprocess.run(["bash", "-c", script], cwd=ROOT, env=variables, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("body", ["run {} good", "start {} good; await", "start_idle {} good; await"])
def test_a_failed_step_fails_its_list_but_the_next_step_still_runs(body):
    good, bad = run_list(body.format("good")), run_list(body.format("bad"))
    assert good.returncode == 0 and good.stdout.count("it ran") == 2 and "Passed: " in good.stdout, good
    assert (
        bad.returncode == 1 and "FAILED: bad " in bad.stderr and "it ran" in bad.stdout and "Passed" not in bad.stdout
    ), bad


@pytest.mark.parametrize("step", ["install", "readme"])
def test_a_list_ends_without_its_tools_or_its_program(step):
    done = run_list(f"step_{step}() {{ false; }}; start {step}; await; run good")
    assert done.returncode == 1 and "it ran" not in done.stdout, done


@pytest.mark.parametrize("step, part", [("readme", "run"), ("tests", "test"), ("readme_install", "install")])
def test_the_first_build_of_these_steps_is_that_of_the_readme(step, part):
    assert (
        f"\n.ci/readme {part}\n" in run_list(f'swift() {{ :; }}; quietly() {{ echo "$@"; exit; }}; run {step}').stdout
    )


def test_lint_checks_a_current_build_for_warnings():
    assert re.search(r"swift_build --build-tests;\s+\.ci/warnings;", run_list("declare -f step_lint").stdout)


SWIFT_TESTS = "run_tests printf '%s\\n' '✔ Test run with 1 tests passed' "
LONG = SWIFT_TESTS + """'➜ Suite A skipped: "It takes long; UNUM_LONG=1 runs it."'"""


@pytest.mark.parametrize(
    "command",
    [
        "skip absent",
        "pytest {test}",
        SWIFT_TESTS + """'➜ Test a() skipped: "absent"'""",
        SWIFT_TESTS + "'➜ Test absent() skipped.'",
    ],
)
def test_a_skip_fails_its_list_unless_it_is_expected(command, tmp_path):
    (test := tmp_path / "test_tool.py").write_text(
        "from unum_harness.commands import require_tool\ndef test_tool(): require_tool('absent')"
    )
    body = f"step_skips() {{ {command.format(test=f'-c Tests/pyproject.toml {test}')}; }}; start skips good; await"
    done = run_list(body)
    assert done.returncode == 1 and re.search("SKIPPED in skips: .*absent", done.stderr) and "it ran" in done.stdout, (
        done
    )
    done = run_list(body, expected_skips="absent")
    assert done.returncode == 0 and re.search("NOT checked:\n.*absent", done.stdout), done


def test_the_step_that_is_there_for_the_long_suites_may_not_skip_them():
    assert [run_list(f"step_{step}() {{ {LONG}; }}; run {step}").returncode for step in ("tests", "trials")] == [0, 1]


def test_a_command_that_fails_still_has_its_skips_listed():
    done = run_list("noting_skips sh -c 'echo SKIPPED absent; exit 1'", expected_skips="absent")
    assert done.returncode == 1 and "SKIPPED in list: absent" in done.stdout, done


def test_a_wrong_expression_excuses_no_skip():
    assert run_list("skip absent", expected_skips="(").returncode != 0


def test_each_list_waits_for_all_the_steps_that_its_table_names_and_every_step_is_in_a_list():
    script, page = (ROOT / ".ci/run").read_text(), (ROOT / ".github/CONTRIBUTING.md").read_text()
    rows = re.findall(r"(?m)^\| (`\w+`(?:, `\w+`)*) \| ((?:default|release|nightly|platforms)[\w, ]*) \|", page)
    listed = set()
    for name, body in re.findall(r"(?ms)^list_(\w+)\(\) \{(.*?)^\}", script):
        steps = set(" ".join(re.findall(r"(?m)^  (?:run|start|start_idle) (.*)", body)).split())
        assert steps == {step for names, lists in rows if name in lists for step in re.findall(r"\w+", names)}, name
        assert "start" not in body.rpartition("await")[2], name
        listed |= steps
    assert listed == set(re.findall(r"(?m)^step_(\w+)\(", script))


INSTALLING_STEPS = {"install", "engine", "base_image"}


def test_no_other_step_installs_debian_packages():
    functions = dict(re.findall(r"(?ms)^(\w+) \(\) \n(.*?)^\}", run_list("declare -f").stdout))
    installing = {name for name, body in functions.items() if re.search(r"\badd |apt-get install|\.ci/engine", body)}
    assert installing == {"add"} | {f"step_{step}" for step in INSTALLING_STEPS}


@pytest.mark.parametrize("name", ["default", "release", "nightly", "platforms"])
def test_a_list_has_installed_its_debian_packages_before_another_step_begins(name):
    stubs = """run() { printf 'run %s\\n' "$@"; }; start() { printf 'start %s\\n' "$@"; }"""
    calls = re.findall(r"(?m)^(run|start) (\w+)$", run_list(f"{stubs}; list_{name}").stdout)
    installing = [step for _, step in calls if step in INSTALLING_STEPS]
    assert "install" in installing
    assert calls[: len(installing)] == [("run", step) for step in installing]


def test_a_host_ends_with_the_script_that_made_it(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("network namespaces need root")
    script = f"from unum_harness.hosts.namespaces import Network; print(Network('{tmp_path}').host().holder.pid)"
    holder = int(run([sys.executable, "-Bc", script], cwd=ROOT / "Tests/Harness", timeout=20))
    until(lambda: not os.path.exists(f"/proc/{holder}/ns/net"))
