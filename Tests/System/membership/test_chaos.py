"""Runs `deploy/chaos` on real clusters. The real program must pass, and each planted bug must be found.

The random seeds are fixed, so that every checkout meets the same faults.
The step `chaos` of `.ci/run nightly` tries new ones.
"""

import os
import re
from dataclasses import dataclass

import pytest

from unum_harness.chaos.engines.docker import DockerEngine
from unum_harness.commands import run
from unum_harness.project import PLANTED_BUGS, PROGRAM, ROOT
from unum_harness.tools import clock


@dataclass
class Summary:
    """The last two lines of a run's output."""

    faults: str
    verdict: str


@pytest.fixture
def chaos(tmp_path, monkeypatch):
    """Runs `deploy/chaos`, which must succeed."""
    if os.geteuid() != 0:
        pytest.skip("most faults need root")
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def run_chaos(*options):
        output = run([ROOT / "deploy/chaos", *options], timeout=600)
        # A run succeeds even if it skips faults. Here the only acceptable reason for that is a missing tool.
        for reason in re.findall(r"skipping the fault \w+: (.*)", output):
            assert re.fullmatch(r"[\w -]+ not found", reason)
        *_, faults, verdict = output.splitlines()
        return Summary(faults, verdict)

    return run_chaos


@pytest.fixture
def leftover_network():
    """Occupies the first subnet that a run tries, as the network of a killed run does."""
    # If the subnet is already taken, that serves just as well.
    run("docker network create --internal --subnet 10.77.0.0/24 unum-in-the-way || true")
    yield
    run("docker network rm unum-in-the-way || true")


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_the_program_sees_its_arguments_under_a_wrong_clock(tmp_path):
    library = clock.copy_library(tmp_path / "library.so")
    environment = clock.variables(LD_PRELOAD=library, FAKETIME="+3600s")
    usual_output = run([PROGRAM, "--version"])

    output = run([PROGRAM, "--version"], env=environment)

    assert output == usual_output


def test_a_paused_container_stays_paused_when_it_is_told_to_read_its_keys(program_image, tmp_path):
    engine = DockerEngine(node_count=1, image=program_image, directory=tmp_path)
    try:
        engine.up()
        engine.pause(node=0)

        engine.reload_keys(node=0)

        # This fails if the signal has resumed the container, as it does with an image without STOPSIGNAL.
        engine.resume(node=0)
    finally:
        engine.down()


def test_containers_get_only_their_address_and_their_seeds_by_default(tmp_path):
    engine = DockerEngine(node_count=5, image="unum", directory=tmp_path, has_disks=True)

    assert set(engine.environment(node=0)) == {"ADVERTISE_ADDR", "CLUSTER_ADDR"}


@pytest.mark.alone
def test_containers_with_the_defaults_pass_although_all_are_killed(program_image, chaos):
    summary = chaos("--image", program_image, "--seconds", "30", "--seed", "1")

    assert summary.verdict.startswith("OK: ")
    assert "blackout" in summary.faults


@pytest.fixture
def forgetful_image(program_image):
    """An image whose nodes keep the value in memory by default."""
    name = "unum:forgetful"
    run(f"docker build --tag {name} -", input=f"FROM {program_image}\nENV DATA_DIR=none\n")
    yield name
    run(f"docker rmi {name}")


@pytest.mark.alone
@pytest.mark.release
def test_an_image_that_loses_the_value_when_all_containers_are_killed_is_found(forgetful_image, chaos):
    # So short a run has no fault but the one that kills all nodes.
    summary = chaos("--image", forgetful_image, "--nodes", "3", "--seconds", "4", "--seed", "1", "--expect", "lost")

    assert summary.faults == "Faults: 1 blackout."
    assert summary.verdict.endswith("each node, still alone, holds what it acknowledged.")


@pytest.mark.alone
@pytest.mark.release
def test_containers_with_disks_and_keys_pass(program_image, chaos, leftover_network):
    summary = chaos("--image", program_image, "--encrypted", "--seed", "145465507")

    assert summary.verdict.startswith("OK: ")


@pytest.mark.slow
def test_processes_without_disks_and_keys_pass(chaos):
    # With this seed a node is replaced, and its outgoing traffic is blocked before it has learnt the value.
    summary = chaos("--engine", "netns", "--binary", PROGRAM, "--memory", "--seed", "283663425")

    assert summary.verdict.startswith("OK: ")


@pytest.mark.alone
def test_containers_with_voters_pass(image, chaos):
    # Even the shortest run has each of the main faults once.
    summary = chaos("--voters", "--seconds", "1", "--seed", "1")

    assert summary.verdict.startswith("OK: ")
    for fault in ("kill", "pause", "split", "wipe", "blackout"):
        assert fault in summary.faults


@pytest.mark.parametrize("bug", sorted(PLANTED_BUGS.glob("*.swift")), ids=lambda path: path.stem)
def test_a_planted_bug_is_found(chaos, patched, bug):
    # Comments in the bug's file name the violation that it causes, and any options that it needs.
    source = bug.read_text()
    # Any other violation, such as a program that exits at once, would not show that the check for this bug works.
    expected_kind = re.search(r"// Violation: (\w+)", source).group(1)
    own_options = re.search(r"// Options: (.*)", source)
    # With this seed and no disks, all faults that the bugs need come early, so half the usual time is enough.
    options = ["--engine", "netns", "--seconds", "30", "--seed", "1"]
    options += own_options.group(1).split() if own_options else ["--memory"]
    buggy_program = patched(bug)

    summary = chaos(*options, "--expect", expected_kind, "--binary", buggy_program)

    assert summary.verdict.startswith("FOUND: ")
