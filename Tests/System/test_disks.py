"""No answered write is missing from a node's disk, when processes are killed and when system calls fail."""

import functools
import random
import re
import time

import pytest

from loopback import PROGRAM, meanwhile, run, tool, until


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


def generation_on_disk(node):
    """What the node found when it started."""
    return int(until(lambda: re.search(r"Data: \S+ has (?:no value yet|-?\d+ of generation (\d+))", node.log()))[1] or 0)


def kill_during_writes(nodes, seconds):
    """Kills the nodes while three clients write to each as fast as they can. Returns the last generation that was answered."""
    answered = []

    def write(node):
        if stamp := node.write(random.randrange(1000)):
            answered.append(stamp[0])

    with meanwhile(*[functools.partial(write, node) for node in nodes] * 3):
        until(lambda: answered)
        time.sleep(random.random() * seconds)
        for node in nodes:
            node.process.kill()
    return max(answered)


def failing(call, number, error, *paths):
    """The program, whose nth such call on one of these paths fails. With -D the node stays our child, and strace ends with it."""
    filters = [word for path in paths for word in ("-P", path)]
    inject = f"inject={call}:error={error}:when={number}"
    return tool("strace"), "-D", "-f", "-qq", "-o", "/dev/null", "-e", f"trace={call}", "-e", inject, *filters, PROGRAM


def last_words(node):
    """The one line of a node that cannot start."""
    assert node.process.wait(20) == 1
    (line,) = node.log().splitlines()
    assert line.startswith("unum: ")
    return line


def test_a_node_that_is_killed_in_the_middle_of_writes_finds_all_that_it_answered(network):
    node, _ = network.cluster(2, disks=True)
    for _ in range(150):
        answered = kill_during_writes([node], 0.03)
        assert generation_on_disk(node.start()) >= answered


@pytest.mark.parametrize("call, number, error", [
    ("openat", 1, "EIO"), ("openat", 2, "EIO"), ("openat", 3, "EIO"), ("pwrite64", 1, "EIO"), ("pwrite64", 1, "ENOSPC"),
    ("fdatasync", 1, "EIO"), ("fsync", 1, "EIO"), ("rename", 1, "EIO")])
def test_a_node_whose_disk_fails_at_its_start_says_so_in_one_line_and_leaves_nothing_broken(network, data, call, number, error):
    program = failing(call, number, error, data, data / "value", data / "value.new")
    node = network.host("10.0.0.1/24").start("--data", data, program=program, wait=False)
    last_words(node)
    assert generation_on_disk(node.start()) == 0


@pytest.mark.parametrize("number", [2, 3])
@pytest.mark.parametrize("call, error", [("pwrite64", "EIO"), ("pwrite64", "ENOSPC"), ("fdatasync", "EIO")])
def test_a_node_whose_disk_fails_later_takes_no_more_writes_and_loses_none(network, data, call, error, number):
    node = network.host("10.0.0.1/24").start("--data", data, program=failing(call, number, error, data / "value"))
    until(node.is_ready)
    statuses = [node.ask(f"/set/{value}", "POST").status for value in range(5)]
    # The write at which the disk fails may be on it.
    assert re.fullmatch("(200)+504(503)+", "".join(map(str, statuses)))
    assert (node.ask("/readyz").status, node.ask("/get").status) == (503, 200)
    assert generation_on_disk(node.start()) >= statuses.count(200)


def test_if_the_disk_cannot_read_one_page_the_other_record_counts(network, data):
    node = network.host("10.0.0.1/24").start("--data", data)
    until(node.is_ready)
    assert [node.write(value)[0] for value in range(7)][-1] == 7
    assert generation_on_disk(node.start(failing("pread64", 1, "EIO", data / "value"))) >= 6
    until(lambda: "is incomplete" in node.log())


def test_a_node_without_its_seeds_finds_the_members_that_it_knew(network, data):
    network.host("10.0.0.1/24").start()
    node = network.host("10.0.0.2/24").start("--data", data, CLUSTER_ADDR="10.0.0.1")
    until((data / "members").exists)
    # At another address, so that the member cannot find the node instead.
    node.start(CLUSTER_ADDR="", BIND_ADDR="0.0.0.0:7947")
    until(lambda: "10.0.0.1:7946" in node.alive())


def test_a_node_does_not_start_on_a_full_disk(network, data):
    host = network.host("10.0.0.1/24")
    host.run(f"mkdir {data}; mount -t tmpfs -o size=4k none {data}")
    assert "No space left on device" in last_words(host.start("--data", data / "node", wait=False))


def node_with_backup(start):
    """A node that holds the stamp 2.6, and a directory `backup` from before that write."""
    node = start(disk=True).writable()
    run("cp -R data backup", cwd=node.directory)
    assert node.ask("POST /set/6").status == 200
    return node


@pytest.mark.parametrize("change, reason", [
    ("rm -r data", "removed or renamed"), ("mv data away", "removed or renamed"), ("rm data/value", "removed or renamed"),
    ("cp -R data twin; mv data away; mv twin data", "was replaced"), ("mv backup/value data/value", "was replaced"),
    ("cp backup/value data/value", "no longer holds"), (": > data/value", "no longer holds"), ("echo >> data/value", "no longer holds")])
def test_no_write_is_confirmed_once_the_file_is_not_the_nodes_any_more(start, change, reason):
    node = node_with_backup(start)
    run(change, cwd=node.directory)
    answer = node.ask("POST /set/7?wait=1")
    assert answer.status in (503, 504) and reason in answer.text
    assert (node.ask("POST /set/8").status, node.ask("GET /readyz").status, node.stamp()) == (503, 503, "2.6")


def test_an_idle_node_notices_a_restored_backup_and_leaves_it_as_it_is(start):
    node = node_with_backup(start)
    run("cp backup/value data/value", cwd=node.directory)
    until(lambda: "The disk failed (the file 'value' no longer holds" in node.log())
    node.ask("GET /notify/9/9")
    node.process.terminate()
    assert node.process.wait(20) == 0
    run("cmp backup/value data/value", cwd=node.directory)
