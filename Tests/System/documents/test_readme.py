"""The README's commands for containers print what it shows. They use the ports 8081 to 8083 of this machine."""

import re
import subprocess

import pytest

from unum_harness.commands import run
from unum_harness.documents import blocks
from unum_harness.project import ROOT
from unum_harness.waiting import until

(BUILD, *START), SESSION, (CLEAN_UP, CHAOS) = blocks(ROOT / "README.md", "In containers")


def prints_what_is_shown(command):
    """The exit status does not count, because `unum status` fails while a node is dead."""
    done = subprocess.run(command.line, shell=True, capture_output=True, text=True)
    print(f"$ {command.line}\n{done.stdout}")
    return command.matches(done.stdout)


def test_three_containers_share_the_value_and_outlast_a_kill(program_image):
    # The fixture runs this command for the shipped program.
    assert BUILD.line == "docker build --tag unum ."
    try:
        for command in START:
            run(re.sub(r"unum(?=; done)", program_image, command.line))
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
def test_the_run_of_chaos_holds(program_image):
    said = run(f"{CHAOS.line} --image {program_image}")
    assert CHAOS.matches(said), said
