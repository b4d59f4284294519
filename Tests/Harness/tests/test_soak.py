"""Tests that the soak tells a leak from normal behaviour, in made-up samples and in processes with a planted leak.

The samples, at least 12, are cut into quarters. A resource grows if its median rises from the second quarter to the
third, and again to the fourth, each time by at least 2 descriptors, 10 wake-ups or 256 KiB.
"""

import itertools
import re
import subprocess
import sys

import pytest

from unum_harness.chaos.growth import Resource, keeps_growing
from unum_harness.chaos.report import RunStatus
from unum_harness.commands import require_tool, run
from unum_harness.project import PROGRAM, ROOT


@pytest.mark.parametrize(
    "samples, grows",
    [
        pytest.param(range(20, 32), True, id="one more in each cycle"),
        pytest.param([20, 21, 22, 23, 90, 25, 26, 27, 28, 29, 30, 5], True, id="a leak among outliers"),
        pytest.param([20] * 6 + [22] * 3 + [24] * 3, True, id="the minimum rise"),
        pytest.param([20] * 6 + [21] * 3 + [22] * 3, False, id="less than the minimum"),
        pytest.param([20] * 12, False, id="constant"),
        pytest.param([5, 10, 15, 20, 25, 30] + [35] * 6, False, id="a warm-up"),
        pytest.param([20] * 9 + [40] * 3, False, id="one step"),
        pytest.param([20] * 8 + [50, 20, 20, 90], False, id="spikes"),
    ],
)
def test_only_a_sustained_rise_is_growth(samples, grows):
    assert keeps_growing(Resource.DESCRIPTORS, samples) == grows


@pytest.mark.parametrize("cycles, grows", [(20, False), (2000, True)])
def test_only_a_long_run_finds_a_leak_of_one_kibibyte_per_cycle(cycles, grows):
    assert keeps_growing(Resource.MEMORY, samples=range(cycles)) == grows


@pytest.mark.parametrize("rise_per_cycle, grows", [(1, False), (4, True)])
def test_wakeups_may_drift_with_the_load_but_not_pile_up(rise_per_cycle, grows):
    samples = [20 + rise_per_cycle * cycle for cycle in range(12)]

    assert keeps_growing(Resource.WAKEUPS, samples) == grows


def test_too_few_samples_do_not_pass():
    with pytest.raises(AssertionError, match="prove nothing"):
        keeps_growing(Resource.MEMORY, samples=[20] * 11)


def build_leaking_program(directory):
    """Returns a script that runs the program with a library that leaks each resource."""
    library = directory / "leak.so"
    run([require_tool("clang"), "-shared", "-fPIC", "-pthread", "-o", library, "Tests/Soak/leak.c"])
    script = directory / "unum"
    script.write_text(f'#!/bin/sh\nLD_PRELOAD="{library}" exec "{PROGRAM}" "$@"\n')
    script.chmod(0o755)
    return script


@pytest.mark.builds
@pytest.mark.nightly
def test_a_planted_leak_of_each_resource_is_found_in_each_long_lived_process(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    program = build_leaking_program(tmp_path)
    # The cluster `lock` has both nodes and commands.
    options = ["--clusters", "lock", "--minutes", "0.5", "--seed", "1", "--binary", program]
    long_lived_processes = ["n1", "n2", "holder", "waiter"]

    soak = subprocess.run([sys.executable, ROOT / "Tests/Soak/run", *options], stdout=subprocess.PIPE, text=True)

    leaks = set(re.findall(r"VIOLATION growing: (\w+), (.*) by quarter", soak.stdout))
    assert leaks == set(itertools.product(long_lived_processes, Resource)), soak.stdout
    assert soak.returncode == RunStatus.FAILED, soak.stdout
