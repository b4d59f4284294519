"""`.ci/schedule` with checks that only note their names: none may drop out, and none may fail unnoticed."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The scripts, with the name of their list and the prefix of their functions.
SCRIPTS = {".ci/run": ("checks", "check"), "Tests/Deploy/run": ("steps", "step")}
FAKE = """
{name}() {{
  echo "{name}${{UNUM_BUILD_ONLY:+ (build)}}" >> ran
  [ -z "${{UNUM_BUILD_ONLY:-}}" ] || return 0
  {body}
}}"""


def functions(path):
    """The functions of a script that check something. `check_deploy` only calls the other script."""
    listed, prefix = SCRIPTS[path]
    names = re.search(rf"\n{listed}=\((.*)\)", (ROOT / path).read_text())[1].split()
    return [f"{prefix}_{name}" for name in names if name != "deploy"]


ALL = [name for path in SCRIPTS for name in functions(path)]


def until(condition):
    return f"until {condition}; do sleep 0.01; done"


def run_all(engine="true", **bodies):
    """Runs a copy of the scripts whose functions have these bodies, and waits for all its processes. Returns its status, its last
    line, and the functions that it called."""
    with tempfile.TemporaryDirectory() as directory:
        tree = pathlib.Path(directory)
        shutil.copytree(ROOT / ".ci", tree / ".ci")
        (tree / "Tests/Deploy").mkdir(parents=True)
        (tree / ".ci/engine").write_text(f"#!/bin/sh\n{engine}\n")
        # At the lowest priority, a busy machine would take minutes.
        (tree / ".ci/aside").write_text('#!/bin/sh\nexec "$@"\n')
        for path in SCRIPTS:
            definitions, main = (ROOT / path).read_text().split("\nfor ", 1)
            fakes = "".join(FAKE.format(name=name, body=bodies.get(name, "")) for name in functions(path))
            (tree / path).write_text(f"{definitions}{fakes}\nprogram() {{ :; }}\nfor {main}")
            (tree / path).chmod(0o755)
        environment = {key: value for key, value in os.environ.items() if not key.startswith("UNUM_")}
        # Every process inherits the pipe as descriptor 9, so the output ends with the last of them.
        done = subprocess.run(
            "export WHOLE=$$; exec .ci/run 9>&1", shell=True, cwd=tree, env=environment, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
        return done.returncode, done.stdout.strip().splitlines()[-1], (tree / "ran").read_text().splitlines()


class ScheduleTests(unittest.TestCase):
    def test_every_check_and_every_step_runs_once(self):
        status, last, ran = run_all()
        self.assertEqual(status, 0, last)
        self.assertRegex(last, "^All passed: ")
        self.assertCountEqual(ran, [*ALL, "check_tsan (build)", "check_fuzz (build)"])

    def test_each_of_them_can_fail_the_run(self):
        for name in ALL:
            with self.subTest(name):
                status, last, _ = run_all(**{name: "false"})
                self.assertNotEqual(status, 0, last)

    def test_a_lane_that_outlasts_the_foreground_can_fail_the_run(self):
        status, last, _ = run_all(check_seeds=until("grep -q check_asan ran") + "; sleep 0.5; false")
        self.assertEqual((status, last), (1, "FAILED: trials, in the background"))

    def test_a_failure_or_a_signal_ends_all_processes_of_the_lanes(self):
        for end in "false", f'kill "$WHOLE"; {until("[ -e ended ]")}':
            lane = "(trap 'touch ended' EXIT; touch began; sleep 100)"
            status, _, ran = run_all(check_mutants=lane, check_mapped=f"{until('[ -e began ]')}; {end}")
            self.assertNotEqual(status, 0)
            self.assertNotIn("check_tsan", ran)

    def test_without_an_engine_all_checks_run_and_the_last_line_says_what_is_missing(self):
        status, last, ran = run_all(engine="echo no engine; false")
        self.assertEqual(status, 0, last)
        self.assertRegex(last, r"^Passed, but containers were NOT checked: no engine \(")
        self.assertLessEqual({*functions(".ci/run"), "step_planted", "step_upgrade", "step_chaos_netns"}, set(ran))


if __name__ == "__main__":
    unittest.main()
