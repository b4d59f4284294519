"""deploy/chaos breaks real clusters: sound ones, which must hold, and some with a planted bug, which must not.

The seeds are fixed, so that every checkout meets the same faults. The step `chaos` of `.ci/run nightly` tries new ones.
"""

import collections
import os
import re

import pytest

from unum_harness.chaos.engines.docker import DockerEngine
from unum_harness.commands import run
from unum_harness.project import PLANTED_BUGS, PROGRAM, ROOT
from unum_harness.tools import clock

Ending = collections.namedtuple("Ending", "faults verdict")


@pytest.fixture
def chaos(tmp_path, monkeypatch):
    """Returns the faults and the verdict of a run that succeeds."""
    if os.geteuid() != 0:
        pytest.skip("most faults need root")
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def verdict(*options):
        said = run([ROOT / "deploy/chaos", *options], timeout=600)
        # A run succeeds without the faults that it cannot make. Only a tool that is not installed is a reason for that.
        assert not re.findall(r" s  skipping the fault \w+: (?![\w -]+ not found$).*", said, re.M)
        return Ending(*said.splitlines()[-2:])

    return verdict


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_the_program_sees_its_arguments_under_a_wrong_clock(tmp_path):
    environment = clock.variables(LD_PRELOAD=clock.copy_library(tmp_path / "library.so"), FAKETIME="+3600s")
    assert run([PROGRAM, "--version"], env=environment) == run([PROGRAM, "--version"])


def test_a_paused_container_stays_paused_when_it_is_told_to_read_its_keys(program_image, tmp_path):
    engine = DockerEngine(1, program_image, tmp_path)
    try:
        engine.up()
        engine.pause(0)
        engine.hang_up(0)
        # This fails if the container runs, as with an image without STOPSIGNAL: see findings/docker-signal-resumes-pause.sh.
        engine.resume(0)
    finally:
        engine.down()


@pytest.mark.alone
def test_containers_with_disks_and_keys_hold(program_image, chaos):
    # As a run that was killed leaves it behind. If such a network is there already, this fails, and that is as good.
    run("docker network create --internal --subnet 10.77.0.0/24 unum-in-the-way || true")
    try:
        assert chaos("--image", program_image, "--data", "--encrypted", "--seed", "145465507").verdict.startswith(
            "OK: "
        )
    finally:
        run("docker network rm unum-in-the-way || true")


@pytest.mark.slow
def test_processes_without_disks_and_keys_hold(chaos):
    # With this seed a node is replaced, and is muted before it has learnt the value.
    assert chaos("--engine", "netns", "--binary", PROGRAM, "--seed", "283663425").verdict.startswith("OK: ")


@pytest.mark.alone
def test_containers_with_voters_hold(image, chaos):
    # The shortest run has each of the main faults once.
    faults, verdict = chaos("--voters", "--seconds", "1", "--seed", "1")
    assert verdict.startswith("OK: ") and all(
        fault in faults for fault in ("kill", "pause", "split", "wipe", "blackout")
    )


@pytest.mark.parametrize("bug", sorted(PLANTED_BUGS.glob("*.swift")), ids=lambda path: path.stem)
def test_a_planted_bug_is_found(chaos, patched, bug):
    # Any other violation, such as a program that ends at once, would not show that the check for this bug works.
    kind = re.search(r"// Violation: (\w+)", bug.read_text())[1]
    # This seed has every kind of fault that the bugs need early, so half the time is enough.
    options = (
        "--engine",
        "netns",
        "--seconds",
        "30",
        "--seed",
        "1",
        *" ".join(re.findall(r"// Options: (.*)", bug.read_text())).split(),
    )
    assert chaos(*options, "--expect", kind, "--binary", patched(bug)).verdict.startswith("FOUND: ")
