"""The documents' first commands for containers print what is shown. They use the ports 8080 to 8084 of this machine."""

import re
import subprocess

import pytest

from unum_harness.commands import run, try_run
from unum_harness.documents import GUIDE, blocks
from unum_harness.project import ROOT
from unum_harness.waiting import until

(LOCAL,), *_ = blocks(ROOT / "README.md")
(_, LOCAL_IN_CONTAINER), *_ = blocks(GUIDE / "Containers.md")
(BUILD, *START), SESSION, POWER_CUT, LAST_BLOCK = blocks(ROOT / "README.md", "In containers")
KILL_ALL, START_ALL, READ_AGAIN = POWER_CUT
CLEAN_UP, CHAOS = LAST_BLOCK


def prints_what_is_shown(command):
    """The exit status does not count, because `unum status` fails while a node is dead."""
    result = subprocess.run(command.line, shell=True, capture_output=True, text=True)
    print(f"$ {command.line}\n{result.stdout}")
    return command.matches(result.stdout)


def test_a_local_cluster_in_a_container_answers_at_the_addresses_that_it_prints(program_image):
    # These tests skip the build, because the fixture `image` runs the same command.
    assert BUILD.line == "docker build --tag unum ."
    container = run(LOCAL_IN_CONTAINER.line.replace(" unum local", f" --detach {program_image} local"))
    try:
        until(lambda: LOCAL.matches(try_run("docker", "logs", container).stdout))
        write, read = re.findall("curl http.*", LOCAL.expected_output)
        # The welcome comes before the nodes have met, and until then they have no value and refuse writes.
        first_value(8080)

        assert run(write) == "5"
        until(lambda: run(read) == "5")
    finally:
        run(f"docker stop {container}")


@pytest.fixture
def containers(program_image):
    """The README's three containers."""
    try:
        for command in START:
            # The image's name is the last word in the README's loop.
            run(command.line.replace("unum; done", f"{program_image}; done"))
        yield
    finally:
        run(CLEAN_UP.line)


def first_value(port):
    """The first value that the node on this port serves."""
    return until(lambda: try_run("curl", "--silent", "--fail", f"localhost:{port}/get").stdout)


def test_the_containers_get_only_the_tutorials_two_variables():
    _create_network, loop = START

    assert re.findall(r"-e (\w+)=", loop.line) == ["ADVERTISE_ADDR", "CLUSTER_ADDR"]


def test_three_containers_share_the_value_and_keep_it_when_one_or_all_are_killed(containers):
    for command in SESSION:
        until(
            lambda: prints_what_is_shown(command),
            description=f"`{command.line}` prints {command.expected_output}",
            interval=0.5,
        )

    run(KILL_ALL.line)
    run(START_ALL.line)

    for port in 8081, 8082, 8083:
        assert READ_AGAIN.matches(first_value(port))
    assert prints_what_is_shown(READ_AGAIN)


@pytest.mark.alone
@pytest.mark.release
def test_the_chaos_run_passes(program_image):
    output = run(f"{CHAOS.line} --image {program_image}")
    assert CHAOS.matches(output), output
