"""Programs for x86-64 and for arm64 understand each other's datagrams and disks, and share one lock.

`.ci/run platforms` builds the program for arm64, which runs under qemu.
"""

import concurrent.futures
import subprocess

import pytest

from unum_harness.commands import ExitStatus, unum
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

ARM64 = ROOT / ".build-platforms/bin/unum"
# Its bytes all differ, and it is negative.
VALUE = -0x0102030405060708
both_ways = pytest.mark.parametrize(
    "one, other", [(PROGRAM, ARM64), (ARM64, PROGRAM)], ids=["x86-64 first", "arm64 first"]
)


def start_mixed(cluster, one, other):
    """Two voters run the first program. The third voter and a node that does not vote run the other."""
    for name, program in zip("abcd", [one, one, other, other]):
        cluster.start(name, program=program)
    return list(cluster.await_voters())


def agreed_value(node):
    return until(lambda: (response := node.linearizable_read()).status == 200 and response).json["value"]


def add_concurrently(nodes, before):
    """Each node confirms ten additions. Returns the value after them. Under qemu, a busy machine may leave some results unknown."""
    responses = []

    def confirms(node):
        responses.append(response := node.add())
        return response.status == 200

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(lambda node: [until(lambda: confirms(node)) for _ in range(10)], nodes))
    confirmed = {response.json["value"] for response in responses if response.status == 200}
    unknown = sum(response.status == 504 for response in responses)
    after = agreed_value(nodes[0])
    assert len(confirmed) == 10 * len(nodes)
    assert confirmed <= set(range(before + 1, after + 1))
    assert after - before <= len(confirmed) + unknown
    return after


def test_a_mixed_cluster_counts_each_addition_once_and_its_voters_keep_their_seats_on_the_other_processor(loopback):
    cluster = loopback.voters(names="", keys=unum("keygen").stdout)
    nodes = start_mixed(cluster, PROGRAM, ARM64)
    until(lambda: nodes[0].ask(f"POST /set/{VALUE}").status == 200)
    before = add_concurrently(nodes, VALUE)
    cluster.kill("abcd")
    nodes = start_mixed(cluster, ARM64, PROGRAM)
    assert {agreed_value(node) for node in nodes} == {before}
    add_concurrently(nodes, before)


@both_ways
def test_a_node_without_voters_finds_its_stamp_on_the_other_processor(start, tmp_path, one, other):
    node = start("--data", tmp_path / "data", name="a", program=one).await_writable()
    stamp = node.ask(f"POST /set/{VALUE}").etag
    node.kill()
    assert start("--data", tmp_path / "data", name="a", program=other).etag() == stamp


@both_ways
def test_a_lock_excludes_the_other_processor_until_it_is_released(start, one, other):
    voter = start("--voters", "a", name="a", disk=True, program=one).await_writable()
    assert voter.ask("POST /set/0").status == 200

    def contend():
        return subprocess.run(
            [other, "lock", "--no-wait", voter.url, "--", "true"], env=ENVIRONMENT, timeout=DEFAULT_TIMEOUT
        ).returncode

    command = [one, "lock", voter.url, "--", "sh", "-c", "echo holding; cat"]
    with subprocess.Popen(command, env=ENVIRONMENT, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == "holding\n"
        assert contend() == ExitStatus.NOT_ACQUIRED
    assert (holder.returncode, contend()) == (0, 0)
