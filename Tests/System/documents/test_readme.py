"""The README's commands for containers print what it shows. They use the ports 8081 to 8083 of this machine."""

import subprocess

import pytest

from unum_harness.commands import run
from unum_harness.documents import blocks
from unum_harness.project import ROOT
from unum_harness.waiting import until

SETUP, SESSION, LAST_BLOCK = blocks(ROOT / "README.md", "In containers")
BUILD, *START = SETUP
CLEAN_UP, CHAOS = LAST_BLOCK


def prints_what_is_shown(command):
    """The exit status does not count, because `unum status` fails while a node is dead."""
    result = subprocess.run(command.line, shell=True, capture_output=True, text=True)
    print(f"$ {command.line}\n{result.stdout}")
    return command.matches(result.stdout)


def test_three_containers_share_the_value_and_survive_a_kill(program_image):
    # This test skips the build, because the fixture `image` runs the same command.
    assert BUILD.line == "docker build --tag unum ."
    try:
        for command in START:
            # The image's name is the last word in the README's loop.
            run(command.line.replace("unum; done", f"{program_image}; done"))
        for command in SESSION:
            until(
                lambda: prints_what_is_shown(command),
                description=f"`{command.line}` prints {command.expected_output}",
                interval=0.5,
            )
    finally:
        run(CLEAN_UP.line)


@pytest.mark.alone
@pytest.mark.release
def test_the_chaos_run_passes(program_image):
    output = run(f"{CHAOS.line} --image {program_image}")
    assert CHAOS.matches(output), output
