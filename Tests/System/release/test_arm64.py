"""Programs for x86-64 and for arm64 understand each other's datagrams and disks, and share one lock.

`.ci/run platforms` builds the program for arm64, which runs under qemu.
"""

import concurrent.futures
import subprocess
from http import HTTPStatus

import pytest

from unum_harness.commands import ExitStatus, unum
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

ARM64 = ROOT / ".build-platforms/bin/unum"
# Negative and with eight different bytes, so that a wrong sign or byte order shows.
VALUE = -0x0102030405060708
ADDITIONS_PER_NODE = 10

both_ways = pytest.mark.parametrize(
    "program, other_program", [(PROGRAM, ARM64), (ARM64, PROGRAM)], ids=["x86-64 first", "arm64 first"]
)


def start_mixed(cluster, program, other_program):
    """Starts the voters a, b and c, and the non-voter d."""
    cluster.start("a", program=program)
    cluster.start("b", program=program)
    cluster.start("c", program=other_program)
    cluster.start("d", program=other_program)
    return list(cluster.await_voters())


def repeat_until_ok(send_request):
    """Returns all responses. The last one is the success."""
    responses = []

    def succeeds():
        responses.append(send_request())
        return responses[-1].status == HTTPStatus.OK

    until(succeeds)
    return responses


def agreed_value(node):
    responses = repeat_until_ok(node.linearizable_read)
    return responses[-1].json["value"]


def add_concurrently(nodes):
    """Adds 1 on all nodes at once, until each has confirmed its additions. Returns all responses."""
    responses = []

    def add_on(node):
        for _ in range(ADDITIONS_PER_NODE):
            responses.extend(repeat_until_ok(node.add))

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(add_on, nodes))  # Reading the results raises the threads' exceptions.
    return responses


def assert_each_addition_counted_once(nodes, responses, before, after):
    confirmed_sums = {response.json["value"] for response in responses if response.status == HTTPStatus.OK}
    # Under qemu, a busy machine may leave the outcome of some additions unknown.
    timed_out = [response for response in responses if response.status == HTTPStatus.GATEWAY_TIMEOUT]
    assert len(confirmed_sums) == ADDITIONS_PER_NODE * len(nodes)
    assert min(confirmed_sums) > before
    assert max(confirmed_sums) <= after
    assert after - before <= len(confirmed_sums) + len(timed_out)


def test_a_mixed_cluster_counts_each_addition_once_and_its_voters_keep_their_seats_on_the_other_processor(loopback):
    cluster = loopback.voters(names=[], keys=unum("keygen").stdout)
    nodes = start_mixed(cluster, PROGRAM, ARM64)
    repeat_until_ok(lambda: nodes[0].ask(f"POST /set/{VALUE}"))

    responses = add_concurrently(nodes)
    total = agreed_value(nodes[0])
    assert_each_addition_counted_once(nodes, responses, before=VALUE, after=total)

    # Each node restarts from its disk, on the other processor.
    cluster.kill()
    nodes = start_mixed(cluster, ARM64, PROGRAM)
    assert {agreed_value(node) for node in nodes} == {total}

    responses = add_concurrently(nodes)
    assert_each_addition_counted_once(nodes, responses, before=total, after=agreed_value(nodes[0]))


@both_ways
def test_a_node_without_voters_finds_its_stamp_on_the_other_processor(start, tmp_path, program, other_program):
    node = start("--data", tmp_path / "data", name="a", program=program).await_writable()
    written = node.ask(f"POST /set/{VALUE}")

    node.kill()
    restarted = start("--data", tmp_path / "data", name="a", program=other_program)

    assert restarted.etag() == written.etag


def try_lock(program, voter):
    command = [program, "lock", "--no-wait", voter.url, "--", "true"]
    return subprocess.run(command, env=ENVIRONMENT, timeout=DEFAULT_TIMEOUT)


@both_ways
def test_a_lock_excludes_the_other_processor_until_it_is_released(start, program, other_program):
    voter = start("--voters", "a", name="a", disk=True, program=program).await_writable()
    # The value 0 means that the lock is free.
    response = voter.ask("POST /set/0")
    assert response.status == HTTPStatus.OK

    # `cat` holds the lock until the end of the `with` block closes its input.
    command = [program, "lock", voter.url, "--", "sh", "-c", "echo holding; cat"]
    with subprocess.Popen(command, env=ENVIRONMENT, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        first_line = holder.stdout.readline()
        assert first_line == "holding\n"
        while_held = try_lock(other_program, voter)
    after_release = try_lock(other_program, voter)

    assert while_held.returncode == ExitStatus.NOT_ACQUIRED
    assert holder.returncode == ExitStatus.SUCCESS
    assert after_release.returncode == ExitStatus.SUCCESS
