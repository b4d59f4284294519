"""No acknowledged write is missing from a node's disk, when processes are killed and when system calls fail."""

import concurrent.futures
import functools
import os
import random
import re
import time

import pytest

from unum_harness import alarms
from unum_harness.commands import run, unum
from unum_harness.tools.strace import FOREVER, attached, strace, syncs_take
from unum_harness.waiting import repeating, until

# Root may do anything, except without these.
ORDINARY = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


def generation_on_disk(node):
    """What the node found when it started."""
    return int(
        until(lambda: re.search(r"Data: \S+ has (?:no value yet|-?\d+ of generation (\d+))", node.log()))[1] or 0
    )


def kill_during_writes(nodes, seconds):
    """Kills the nodes while three clients write to each as fast as they can. Returns the last generation that was acknowledged."""
    acknowledged = []

    def write(node):
        if stamp := node.write(random.randrange(1000)):
            acknowledged.append(stamp.generation)

    with repeating(*[functools.partial(write, node) for node in nodes] * 3):
        until(lambda: acknowledged)
        time.sleep(random.random() * seconds)
        for node in nodes:
            node.process.kill()
    return max(acknowledged)


def failing(call, number, error, *paths):
    """A wrapper under which the nth such call on one of these paths fails. With -D the node stays our child, and strace ends with it."""
    return [*strace(call, f"error={error}:when={number}"), "-D", *(word for path in paths for word in ("-P", path))]


def last_words(node):
    """The one line of a node that cannot start."""
    assert node.process.wait(20) == 1
    (line,) = node.log().splitlines()
    assert line.startswith("unum: ")
    return line


def test_a_node_that_is_killed_in_the_middle_of_writes_finds_all_that_it_acknowledged(network):
    node, _ = network.cluster(2, disks=True)
    for _ in range(150):
        acknowledged = kill_during_writes([node], 0.03)
        assert generation_on_disk(node.start()) >= acknowledged


@pytest.mark.parametrize(
    "call, number, error",
    [
        ("openat", 1, "EIO"),
        ("openat", 2, "EIO"),
        ("openat", 3, "EIO"),
        ("pwrite64", 1, "EIO"),
        ("pwrite64", 1, "ENOSPC"),
        ("fdatasync", 1, "EIO"),
        ("fsync", 1, "EIO"),
        ("/^rename", 1, "EIO"),
    ],
)
def test_a_node_whose_disk_fails_at_its_start_says_so_in_one_line_and_leaves_nothing_broken(
    network, data, call, number, error
):
    wrapper = failing(call, number, error, data, data / "value", data / "value.new")
    node = network.host("10.0.0.1/24").start("--data", data, wrapper=wrapper, wait=False)
    last_words(node)
    assert generation_on_disk(node.start()) == 0


@pytest.mark.parametrize(
    "call, error, number",
    [
        *(("pwrite64", error, number) for error in ("EIO", "ENOSPC") for number in (3, 4)),
        ("fdatasync", "EIO", 2),
        ("fdatasync", "EIO", 3),
    ],
)
def test_a_node_whose_disk_fails_later_takes_no_more_writes_and_loses_none(network, data, call, error, number):
    node = network.host("10.0.0.1/24").start("--data", data, wrapper=failing(call, number, error, data / "value"))
    until(node.is_ready)
    statuses = [node.ask(f"POST /set/{value}").status for value in range(5)]
    # The write at which the disk fails may be on it.
    assert re.fullmatch("(200)+504(503)+", "".join(map(str, statuses)))
    assert (node.ask("GET /readyz").status, node.ask("GET /get").status) == (503, 200)
    assert generation_on_disk(node.start()) >= statuses.count(200)


@pytest.mark.parametrize("reads", ["1", "1..3", "2..4"], ids=["one block", "the first copy", "the second copy"])
def test_if_the_disk_cannot_read_one_copy_the_other_counts(network, data, reads):
    node = network.host("10.0.0.1/24").start("--data", data)
    until(node.is_ready)
    assert [node.write(value).generation for value in range(7)][-1] == 7
    assert generation_on_disk(node.start(failing("pread64", reads, "EIO", data / "value"))) == 7
    assert "is incomplete" in node.log()
    # The blocks can be read again, and that is no change of the file.
    assert until(lambda: node.write(1)).generation == 8


def test_a_file_that_cannot_be_read_at_all_is_not_called_damaged(network, data):
    node = network.host("10.0.0.1/24").start("--data", data)
    until(node.is_ready)
    node.start(failing("pread64", "1+", "EIO", data / "value"), wait=False)
    assert "Input/output error; check the path and its disk" in last_words(node)


@pytest.mark.parametrize(
    "calls, error, words",
    [
        ("%%stat", "EHOSTDOWN", "Host is down"),
        ("%%stat", "ESTALE", "Stale file handle"),
        ("pread64", "EIO", "Input/output error"),
    ],
)
def test_a_check_of_the_file_that_fails_is_reported_once_and_a_write_waits_for_its_end(
    start, data, calls, error, words
):
    node = start("--data", data).await_writable()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with attached([*strace(calls, f"error={error}"), "-P", data / "value"], [node]):
            before = (data / "value").read_bytes()
            response = pool.submit(node.ask, "POST /set/6")
            until(lambda: words in node.log())
            assert (response.done(), node.etag(), (data / "value").read_bytes() == before) == (False, "1.42", True)
        assert response.result().status == 200
    until(lambda: "has ended" in node.log())
    assert node.log().count(words) == 1


@pytest.mark.slow
def test_a_probe_that_fails_or_hangs_and_a_check_that_hangs_are_alarms_that_are_not_final(start):
    other = start()
    read_only, hung, away = nodes = [start("--join", other.address, disk=True).await_writable() for _ in range(3)]

    def injected(node, file, calls, fault):
        return attached([*strace(calls, fault), "-P", node.directory / "data" / file], [node])

    hang = f"delay_enter={FOREVER}s"
    with (
        injected(read_only, "probe", "pwrite64", "error=EROFS"),
        injected(hung, "probe", "fdatasync", hang),
        injected(away, "value", "pread64", hang),
    ):
        for node, words in zip(nodes, ["read-only file system", "has not answered", "has not answered"], strict=True):
            assert words in alarms.await_raised(node, "disk_degraded", seen_by=other, timeout=60)
            assert node.ask("GET /readyz").headers["unum-disk"] == "degraded"
        assert "unum-disk" not in other.ask("GET /readyz").headers
        assert read_only.write(5) and hung.write(6) and read_only.is_ready() and hung.is_ready()
    for node in nodes:
        alarms.await_ended(node, "disk_degraded", seen_by=other)
    alarms.await_healthy(other)


@pytest.mark.slow
def test_probes_are_rare_and_spare_a_directory_that_was_replaced(start, data, tmp_path):
    start("--data", data).await_writable()
    data.rename(tmp_path / "old")
    data.mkdir()
    # This node starts later, so the first node's probe is due before its own.
    probe = start(disk=True).directory / "data/probe"
    until(lambda: probe.exists() and probe.stat().st_size, timeout=60)
    first = probe.stat().st_mtime
    until(lambda: probe.stat().st_mtime > first + 1, timeout=60)
    assert probe.stat().st_mtime - first > 15
    assert not (data / "probe").exists()


def test_a_file_that_was_replaced_on_a_file_share_is_final_although_the_open_one_is_only_stale(start, data, tmp_path):
    run(
        ["cc", "-shared", "-fPIC", "-o", tmp_path / "share.so", "-xc", "-"],
        input="""#define _GNU_SOURCE
        #include <errno.h>
        #include <fcntl.h>
        #include <sys/stat.h>
        int fstat(int file, struct stat *found) {
          int result = fstatat(file, "", found, AT_EMPTY_PATH);
          return result || found->st_nlink || !S_ISREG(found->st_mode) ? result : (errno = ESTALE, -1); }""",
    )
    node = start("--data", data, wrapper=["env", f"LD_PRELOAD={tmp_path}/share.so"]).await_writable()
    run("cp value backup; mv backup value", cwd=data)
    until(lambda: "was replaced" in node.log())


def test_a_block_that_a_running_node_cannot_read_is_reported_and_stops_no_write(start, data):
    node = start("--data", data).await_writable()
    with attached([*strace("pread64", "error=EIO:when=1"), "-P", data / "value"], [node]):
        assert node.ask("POST /set/6").status == 200
    until(lambda: "Input/output error" in node.log())


def test_both_copies_of_a_record_are_written_before_the_sync(start, data):
    node = start("--data", data).await_writable()
    before = (data / "value").read_bytes()
    with syncs_take(FOREVER, [node]):
        node.ask("GET /notify/9/9")
        until(lambda: (now := (data / "value").read_bytes()) != before and now.startswith(now[65536:]))


@pytest.mark.parametrize("change, status", [("true", 200), ("rm value", 504)])
@pytest.mark.skipif(os.geteuid() != 0, reason="it needs root, to enter a directory that the node may not")
def test_a_synced_write_is_confirmed_only_by_a_check_that_succeeds(start, data, change, status):
    node = start("--data", data, wrapper=ORDINARY).await_writable()
    before = (data / "value").read_bytes()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with syncs_take(FOREVER, [node]):
            response = pool.submit(node.ask, "POST /set/6")
            until(lambda: (data / "value").read_bytes() != before)
            data.chmod(0o600)
        until(lambda: f"may not enter {data}" in node.log())
        assert not response.done()
        run(f"{change}; chmod 700 .", cwd=data)
        assert response.result().status == status


def test_a_node_stops_while_a_write_waits_for_a_check(start, data):
    node = start("--data", data, wrapper=ORDINARY).await_writable()
    data.chmod(0o600)
    node.ask("GET /notify/9/9")
    until(lambda: "may not enter" in node.log())
    assert node.stop() == 0


@pytest.mark.skipif(os.geteuid() != 0, reason="it needs root, to give files away")
@pytest.mark.parametrize("name, action", [("", "enter"), ("lock", "use"), ("value", "use")])
def test_a_permission_error_names_both_users_and_advises_no_other_directory(start, spawn, data, name, action):
    start("--data", data).await_writable().kill()
    os.chown(data / name, 54321, 0)
    node = spawn(f"--bind 127.0.0.1:0 --http 127.0.0.1:0 --data {data}", wrapper=ORDINARY)
    assert node.wait(20) == 1
    assert (
        f"runs as user 0 (root) and may not {action} {data / name}, which belongs to user 54321 and has mode "
        in node.output()
    )
    assert "chown" in node.output() and "another" not in node.output()


@pytest.mark.skipif(os.geteuid() != 0, reason="it needs root, to give files away")
def test_a_file_of_secrets_that_belongs_to_another_user_says_what_mends_it(spawn, tmp_path):
    # The message cuts a path of this length short.
    (secret := tmp_path / ("secret" * 15)).touch(0o600)
    os.chown(secret, 54321, 0)
    node = spawn(f"--token-file {secret}", wrapper=ORDINARY)
    assert node.wait(20) == 64
    assert "belongs to user 54321" in node.output() and "chown" in node.output()


def test_a_node_without_its_seeds_finds_the_members_that_it_knew(network, data):
    network.host("10.0.0.1/24").start()
    node = network.host("10.0.0.2/24").start("--data", data, CLUSTER_ADDR="10.0.0.1")
    until((data / "members").exists)
    # At another address, so that the member cannot find the node instead.
    node.start(CLUSTER_ADDR="", BIND_ADDR="0.0.0.0:7947")
    until(lambda: "10.0.0.1:7946" in node.alive_addresses())


def test_a_node_does_not_start_on_a_full_disk(network, data):
    host = network.host("10.0.0.1/24")
    host.run(f"mkdir {data}; mount -t tmpfs -o size=4k none {data}")
    assert "No space left on device" in last_words(host.start("--data", data / "node", wait=False))


def node_with_backup(start):
    """A node that holds the stamp 2.6, and a directory `backup` from before that write."""
    node = start(disk=True).await_writable()
    run("cp -R data backup", cwd=node.directory)
    assert node.ask("POST /set/6").status == 200
    return node


@pytest.mark.parametrize(
    "change, reason",
    [
        ("rm -r data", "removed or renamed"),
        ("mv data away", "removed or renamed"),
        ("rm data/value", "removed or renamed"),
        ("mv data away; touch data", "removed or renamed"),
        ("cp -R data twin; mv data away; mv twin data", "was replaced"),
        ("mv backup/value data/value", "was replaced"),
        ("cp backup/value data/value", "no longer holds"),
        (": > data/value", "no longer holds"),
        ("echo >> data/value", "no longer holds"),
    ],
)
def test_no_write_is_confirmed_once_the_file_is_not_the_nodes_any_more(start, change, reason):
    node = node_with_backup(start)
    run(change, cwd=node.directory)
    response = node.ask("POST /set/7?wait=1")
    assert response.status in (503, 504) and reason in response.text
    assert (node.ask("POST /set/8").status, node.ask("GET /readyz").status, node.etag()) == (503, 503, "2.6")


def test_an_idle_node_notices_a_restored_backup_and_leaves_it_as_it_is(start):
    node = node_with_backup(start)
    run("cp backup/value data/value", cwd=node.directory)
    until(
        lambda: (
            f"disk_failed: {node.name} takes no writes, because its disk failed (the file 'value' no longer holds"
            in node.log()
        )
    )
    node.ask("GET /notify/9/9")
    assert node.stop() == 0
    run("cmp backup/value data/value", cwd=node.directory)


def test_a_node_whose_disk_has_failed_serves_readers_as_before_and_clients_write_elsewhere(start, spawn):
    node = start(disk=True).await_writable()
    other = start("--join", node.address).await_writable()
    watch = spawn(f"watch {node.url}")
    (node.directory / "data/value").unlink()
    until(lambda: node.ask("POST /set/42").status == 503)
    assert unum(f"set 1 --for 1s --then 7 {node.url} {other.url}").stdout == "1\n"
    until(lambda: "7" in watch.output().splitlines())
    assert unum(f"get {node.url}").stdout == "7\n"
    assert node.ask("POST /ofrep/v1/evaluate/flags/value").json["value"] == 7
    assert node.ask("GET /readyz").status == 503
    other.kill()
    until(lambda: node.ask("GET /get").headers["unum-state"] == "alone")
