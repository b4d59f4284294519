"""Runs tests and trials on mutants, each in processes of its own, two at a time."""

import concurrent.futures
import dataclasses
import itertools
import json
import os
import re
import signal
import subprocess
import threading

# Each trial has ten simulated seconds of faults. Longer trials find little more, because each seed has different faults
# from its first second on.
SECONDS = 10
# Most mutants that trials catch break one of the first trials.
PART = 100
# Seconds of processor time, not of wall-clock time, so that other work on the machine cannot get a process killed. The tests
# take a minute or more, because some let hours pass, and a hundred trials take some seconds.
TIME = {"tests": 400, "trials": 240}
# A wall-clock limit too: a process that waits for something that never comes uses no processor time.
TIMEOUT = 4 * 3600
# In KiB.
MEMORY = 4 << 20
# A mutant that never ends, or eats all memory, counts as caught.
LIMITED = 'ulimit -c 0 -t {time} && ulimit -d {memory} && exec "$@"'


@dataclasses.dataclass
class Verdict:
    # What caught it: tests, trials, or nothing.
    caught_by: str = ""
    why: str = ""
    # The result of a survivor's trials.
    hash: str = ""


def run(kind, command, number, is_failure):
    """Runs one process until its first line with a failure; returns the exit status, that line and the last one."""
    environment = os.environ | {"MUTANT": str(number), "SWIFT_BACKTRACE": "enable=no", "LC_ALL": "C.UTF-8"}
    limited = ["bash", "-c", LIMITED.format(time=TIME[kind], memory=MEMORY), "bash", *command]
    process = subprocess.Popen(
        limited, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", env=environment
    )
    timer = threading.Timer(TIMEOUT, process.kill)
    timer.start()
    failure, last = "", ""
    for line in process.stdout:
        # Strip colours.
        line = re.sub(r"\x1b\[[0-9;]*m", "", line)
        last = line.strip() or last
        if is_failure(line):
            failure = line.strip()
            process.kill()
            break
    process.stdout.close()
    status = process.wait()
    timer.cancel()
    return status, failure, last


def by_tests(tests, number, chosen):
    command = [str(tests), "--testing-library", "swift-testing", "--filter", chosen]
    status, failure, last = run("tests", command, number, lambda line: line.startswith("✘ Test "))
    if failure:
        return failure.removeprefix("✘ Test ")[:150]
    if status == 0 and "Test run with" in last:
        return ""
    return f"ended with {signal_name(status)}"


def by_trials(program, count, number):
    """Why the trials broke; or, if they held, the hashes of what happened in them."""
    hashes = []
    for first, mode in itertools.product(range(0, count, PART), ([], ["--voters"])):
        command = [
            str(program),
            "trials",
            *mode,
            "--count",
            str(min(PART, count - first)),
            "--seed",
            str(100_001 + first),
        ]
        status, _, last = run("trials", [*command, "--seconds", str(SECONDS), "--json"], number, lambda line: False)
        if not last.startswith("{"):
            return f"ended with {signal_name(status)}", ""
        result = json.loads(last)
        if result["broken"] or result["too_slow"]:
            return (result["too_slow"] or "broken {seed}: {detail}".format(**result["broken"][0]))[:150], ""
        hashes.append(result["hash"])
    return "", " ".join(hashes)


def signal_name(status):
    if status >= 0:
        return f"status {status}"
    name = signal.Signals(-status).name
    return "no end in sight" if name in ("SIGXCPU", "SIGKILL") else name


def quickest(file):
    """The tests that most likely catch a change in this file: those named after it, and the transcripts. They take a third of a
    second, and all tests a minute. `Detection/Suspicions.swift` has `SuspicionTests`. They must hold without a mutant when they run
    alone (`run`)."""
    part = file.rsplit("/", 1)[-1].removesuffix(".swift").removesuffix("s")
    return rf"UnumCoreTests\.({part}\w*|Transcript)Tests"


def judge(number, tests, trials, count, file=None):
    for chosen in [quickest(file), "UnumCoreTests"] if file else ["UnumCoreTests"]:
        if why := by_tests(tests, number, chosen):
            return Verdict("tests", why)
    why, came_to = by_trials(trials, count, number)
    return Verdict("trials", why) if why else Verdict("", "", came_to)


def judge_all(mutants, tests, trials, count):
    """Judges all mutants, and yields each with its verdict when it is done."""
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count() or 2) as workers:
        pending = {
            workers.submit(judge, mutant.number, tests, trials, count, mutant.file): mutant for mutant in mutants
        }
        for done in concurrent.futures.as_completed(pending):
            yield pending[done], done.result()
