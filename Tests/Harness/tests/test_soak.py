"""The soak must tell a leak from what sound processes do: in made-up samples, and in real processes with a planted leak."""

import re
import subprocess
import sys

import pytest

from unum_harness.chaos.growth import DESCRIPTORS, MEMORY, MINIMUM_RISE, WAKEUPS, keeps_growing
from unum_harness.chaos.report import BROKEN
from unum_harness.commands import run, tool
from unum_harness.project import PROGRAM, ROOT


@pytest.mark.parametrize(
    "samples, grows",
    [
        pytest.param(range(20, 32), True, id="one more in each cycle"),
        pytest.param([20, 21, 22, 23, 90, 25, 26, 27, 28, 29, 30, 5], True, id="a leak among outliers"),
        pytest.param([20] * 6 + [22] * 3 + [24] * 3, True, id="the least rise"),
        pytest.param([20] * 6 + [21] * 3 + [22] * 3, False, id="less than that"),
        pytest.param([20] * 12, False, id="constant"),
        pytest.param([5, 10, 15, 20, 25, 30] + [35] * 6, False, id="a warm-up"),
        pytest.param([20] * 9 + [40] * 3, False, id="one step"),
        pytest.param([20] * 8 + [50, 20, 20, 90], False, id="spikes"),
    ],
)
def test_only_a_rise_that_goes_on_is_growth(samples, grows):
    assert keeps_growing(DESCRIPTORS, samples) == grows


def test_a_longer_run_finds_a_slower_leak():
    assert [keeps_growing(MEMORY, range(cycles)) for cycles in (20, 2000)] == [False, True]


def test_wakeups_may_drift_with_the_load_but_not_pile_up():
    assert [keeps_growing(WAKEUPS, [20 + step * cycle for cycle in range(12)]) for step in (1, 4)] == [False, True]


def test_a_buffer_may_fill_up_to_its_allowance():
    assert [keeps_growing(MEMORY, range(0, 6000, 500), allowance) for allowance in (3000, 2999)] == [False, True]


def test_too_few_samples_do_not_pass():
    with pytest.raises(AssertionError, match="prove nothing"):
        keeps_growing(MEMORY, [20] * 11)


@pytest.mark.builds
@pytest.mark.nightly
def test_a_planted_leak_of_each_resource_is_found_in_each_long_lived_process(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    run([tool("clang"), "-shared", "-fPIC", "-pthread", "-o", tmp_path / "leak.so", "Tests/Soak/leak.c"])
    (program := tmp_path / "unum").write_text(f'#!/bin/sh\nLD_PRELOAD="{tmp_path}/leak.so" exec "{PROGRAM}" "$@"\n')
    program.chmod(0o755)
    # This cluster has both nodes and commands.
    options = "--clusters", "lock", "--minutes", "0.5", "--seed", "1", "--binary", program
    soak = subprocess.run([sys.executable, ROOT / "Tests/Soak/run", *options], stdout=subprocess.PIPE, text=True)
    print(soak.stdout)
    found = set(re.findall(r"VIOLATION growing: (\w+), (.*) by quarter", soak.stdout))
    assert found == {(name, resource) for name in ("n1", "n2", "holder", "waiter") for resource in MINIMUM_RISE}
    assert soak.returncode == BROKEN
