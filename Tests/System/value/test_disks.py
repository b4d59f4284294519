"""No acknowledged write is missing from a node's disk, even if the node is killed or its system calls fail.

A stamp or ETag such as "0.42" is "generation.value". A new node holds 0.42. `await_writable` writes 42.
`node.start()` kills a running node, and starts it again. A write gets the status 503 if it is refused, and 504 if its
outcome is unknown.
"""

import concurrent.futures
import os
import random
import re
import time

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, Outcome, outcome, run, unum
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.stamp import generation_at
from unum_harness.tools.strace import FOREVER, attached, strace, syncs_take
from unum_harness.waiting import DEFAULT_TIMEOUT, repeating, until

IS_ROOT = os.geteuid() == 0
# A wrapper that drops the capabilities with which root bypasses file permissions.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if IS_ROOT else []
OTHER_USER = 54321
# The file `value` holds two copies of the record. This is `DiskFormat.copyDistance`.
SECOND_COPY_OFFSET = 65_536

# A library that imitates a network file system: the status of an open file that has been unlinked is ESTALE.
STALE_FSTAT_SOURCE = """
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fstat(int file, struct stat *status) {
  if (fstatat(file, "", status, AT_EMPTY_PATH) != 0) return -1;
  if (S_ISREG(status->st_mode) && status->st_nlink == 0) {
    errno = ESTALE;
    return -1;
  }
  return 0;
}

int statx(int file, const char *path, int flags, unsigned mask, struct statx *status) {
  struct stat ignored;
  if (path[0] == 0 && fstat(file, &ignored) != 0) return -1;
  return syscall(SYS_statx, file, path, flags, mask, status);
}
"""


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def value_file(data):
    return data / "value"


@pytest.fixture
def host(network):
    return network.host("10.0.0.1/24")


def failing_call(call, error, when, paths):
    """A wrapper that makes a system call fail on these paths. `when` selects the calls: 2, "2..4" or "2+"."""
    # With -D the node stays our child, and strace exits with it.
    wrapper = [*strace(call, f"error={error}:when={when}"), "-D"]
    for path in paths:
        wrapper += ["-P", path]
    return wrapper


def injecting(node, calls, fault, file):
    """A context that injects a fault into a running node's system calls on one file."""
    return attached([*strace(calls, fault), "-P", file], [node])


def assert_start_fails(node):
    """Asserts that the node exits with a one-line error, and returns that line."""
    assert node.process.wait(DEFAULT_TIMEOUT) == ExitStatus.FAILURE
    [line] = node.log().splitlines()
    assert line.startswith("unum: ")
    return line


def trigger_disk_write(node):
    """Gives the node a newer value. Unlike /set, /notify responds without waiting for the disk."""
    node.ask(f"GET /notify/9/{generation_at(time.time())}")


# Crashes and restarts


def kill_during_writes(node):
    """Kills the node at a random moment while three clients write. Returns the highest acknowledged generation."""
    acknowledged = []

    def write():
        stamp = node.write(random.randrange(1000))
        if stamp:
            acknowledged.append(stamp.generation)

    with repeating(write, write, write):
        until(lambda: acknowledged)
        time.sleep(random.uniform(0, 0.03))
        node.process.kill()
    return max(acknowledged)


@pytest.mark.parametrize("has_disk", [False, True])
def test_only_a_node_without_a_disk_says_that_the_value_is_in_memory(start, has_disk):
    node = start(disk=has_disk)

    until(lambda: "Data: " in node.log())

    is_in_memory = "keeps the value only in memory" in node.log()
    assert is_in_memory != has_disk


def test_a_node_killed_during_writes_keeps_every_acknowledged_write(network):
    node, _ = network.cluster(2, disks=True)

    for _ in range(150):
        acknowledged = kill_during_writes(node)
        node.start()
        assert node.loaded_generation() >= acknowledged


def test_both_copies_of_a_record_are_written_before_the_sync(start, data, value_file):
    node = start("--data", data).await_writable()
    old_content = value_file.read_bytes()

    def both_copies_are_new():
        content = value_file.read_bytes()
        second_copy = content[SECOND_COPY_OFFSET:]
        # The file begins with the first copy, so this compares the two copies.
        return content != old_content and content.startswith(second_copy)

    with syncs_take(FOREVER, [node]):
        trigger_disk_write(node)
        until(both_copies_are_new)


def test_a_node_restarted_without_seeds_rejoins_its_saved_members(network, data):
    network.host("10.0.0.1/24").start()
    node = network.host("10.0.0.2/24").start("--data", data, CLUSTER_ADDR="10.0.0.1")
    until((data / "members").exists)

    # Use a new port, so that the other member cannot be the one that reconnects.
    node.start(CLUSTER_ADDR="", BIND_ADDR="0.0.0.0:7947")

    until(lambda: "10.0.0.1:7946" in node.alive_addresses())


# Failing system calls


@pytest.mark.parametrize(
    "call, error, nth_call",
    [
        # The first openat is for the lock that keeps cleaners away, which a node can do without.
        ("openat", "EIO", 2),
        ("openat", "EIO", 3),
        ("openat", "EIO", 4),
        ("pwrite64", "EIO", 1),
        ("pwrite64", "ENOSPC", 1),
        ("fdatasync", "EIO", 1),
        ("fsync", "EIO", 1),
        ("/^rename", "EIO", 1),  # strace's pattern for rename, renameat and renameat2.
    ],
)
def test_a_node_whose_disk_fails_at_startup_exits_and_leaves_a_usable_directory(host, data, call, error, nth_call):
    wrapper = failing_call(call, error, when=nth_call, paths=[data, data / "value", data / "value.new"])

    node = host.start("--data", data, wrapper=wrapper, wait=False)
    assert_start_fails(node)

    node.start()
    assert node.loaded_generation() == 0


@pytest.mark.parametrize(
    "call, error, nth_call",
    [
        # Each record takes two pwrite64 calls and one fdatasync. The first record has only the cluster's identity, so
        # the first write succeeds too.
        ("pwrite64", "EIO", 5),
        ("pwrite64", "EIO", 6),
        ("pwrite64", "ENOSPC", 5),
        ("pwrite64", "ENOSPC", 6),
        ("fdatasync", "EIO", 3),
        ("fdatasync", "EIO", 4),
    ],
)
def test_a_node_whose_disk_fails_later_refuses_writes_and_loses_none(host, data, value_file, call, error, nth_call):
    wrapper = failing_call(call, error, when=nth_call, paths=[value_file])
    node = host.start("--data", data, wrapper=wrapper)
    until(node.is_ready)

    responses = [node.ask(f"POST /set/{value}") for value in range(5)]

    # The write that hits the error may have reached the disk, so it gets 504. Later writes are refused with 503.
    status_sequence = " ".join(str(response.status) for response in responses)
    assert re.fullmatch("(200 )+504( 503)+", status_sequence)
    assert node.ask("GET /readyz").status == 503
    assert node.ask("GET /get").status == 200

    node.start()
    acknowledged = [response.stamp for response in responses if response.status == 200]
    assert node.loaded_generation() >= acknowledged[-1].generation


# `failed_reads` selects pread64 calls by their number. A copy has three blocks. One call reads a healthy copy, and each
# failed call loses one block.
@pytest.mark.parametrize("failed_reads", ["1", "1..3", "2..4"], ids=["one block", "the first copy", "the second copy"])
def test_a_node_that_cannot_read_one_copy_uses_the_other(host, data, value_file, failed_reads):
    node = host.start("--data", data)
    until(node.is_ready)
    for value in range(7):
        last_write = node.write(value)

    node.start(wrapper=failing_call("pread64", "EIO", when=failed_reads, paths=[value_file]))

    assert node.loaded_generation() == last_write.generation
    assert "is incomplete" in node.log()

    # The blocks are readable again. The node must not mistake that for a modified file.
    assert until(lambda: node.write(1)) > last_write


def test_a_file_that_cannot_be_read_is_reported_as_an_io_error(host, data, value_file):
    node = host.start("--data", data)
    until(node.is_ready)

    node.start(wrapper=failing_call("pread64", "EIO", when="1+", paths=[value_file]), wait=False)

    error = assert_start_fails(node)
    assert "Input/output error; check the path and its disk" in error


def test_a_running_node_that_cannot_read_one_block_logs_it_and_keeps_writing(start, data, value_file):
    node = start("--data", data).await_writable()

    with injecting(node, "pread64", "error=EIO:when=1", value_file):
        response = node.ask("POST /set/6")

    assert response.status == 200
    until(lambda: "Input/output error" in node.log())


def test_a_node_does_not_start_on_a_full_disk(host, data):
    host.run(f"mkdir {data}; mount -t tmpfs -o size=4k none {data}")

    node = host.start("--data", data / "node", wait=False)

    error = assert_start_fails(node)
    assert "No space left on device" in error


# File checks and probes. A node checks that nobody has changed its file `value`, and tests the disk by writing `probe`.


@pytest.mark.parametrize(
    "calls, error, message",
    [
        # "%%stat" is strace's name for all variants of stat.
        ("%%stat", "EHOSTDOWN", "Host is down"),
        ("%%stat", "ESTALE", "Stale file handle"),
        ("pread64", "EIO", "Input/output error"),
    ],
)
def test_a_failing_file_check_delays_writes_and_is_logged_once(start, data, value_file, calls, error, message):
    node = start("--data", data).await_writable()
    before = node.stamp()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        with injecting(node, calls, f"error={error}", value_file):
            old_content = value_file.read_bytes()
            write = pool.submit(node.ask, "POST /set/6")
            until(lambda: message in node.log())

            assert not write.done()
            assert node.stamp() == before
            assert value_file.read_bytes() == old_content
        assert write.result().status == 200

    until(lambda: "has ended" in node.log(), description="the alarm ends")
    assert node.log().count(message) == 1


@pytest.mark.parametrize(
    "shell_command, status", [("true", 200), ("rm value", 504)], ids=["file unchanged", "file removed"]
)
@pytest.mark.skipif(not IS_ROOT, reason="it needs root, to enter a directory that the node may not")
def test_a_synced_write_is_acknowledged_only_after_a_successful_file_check(
    start, data, value_file, shell_command, status
):
    node = start("--data", data, wrapper=UNPRIVILEGED).await_writable()
    old_content = value_file.read_bytes()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        # Lock the node out of its directory during the sync, so that the check after the sync fails.
        with syncs_take(FOREVER, [node]):
            write = pool.submit(node.ask, "POST /set/6")
            until(lambda: value_file.read_bytes() != old_content)
            data.chmod(0o600)
        until(lambda: f"may not enter {data}" in node.log())
        assert not write.done()

        run(shell_command, cwd=data)
        data.chmod(0o700)
        assert write.result().status == status


def test_a_node_can_stop_while_a_write_waits_for_a_file_check(start, data):
    node = start("--data", data, wrapper=UNPRIVILEGED).await_writable()
    data.chmod(0o600)
    trigger_disk_write(node)
    until(lambda: "may not enter" in node.log())

    exit_status = node.stop()

    assert exit_status == ExitStatus.SUCCESS


@pytest.mark.slow
def test_a_failed_probe_a_hung_probe_and_a_hung_file_check_raise_a_temporary_alarm(start):
    observer = start(without_size=True)
    nodes = [start("--join", observer.address, disk=True).await_writable() for _ in range(3)]
    read_only, hung_probe, hung_check = nodes
    hang = f"delay_enter={FOREVER}s"

    def await_degraded(node, expected_detail):
        detail = alarms.await_raised(node, "disk_degraded", seen_by=observer, timeout=60)
        assert expected_detail in detail
        assert node.ask("GET /readyz").headers["unum-disk"] == "degraded"

    with (
        injecting(read_only, "pwrite64", "error=EROFS", read_only.directory / "data/probe"),
        injecting(hung_probe, "fdatasync", hang, hung_probe.directory / "data/probe"),
        injecting(hung_check, "pread64", hang, hung_check.directory / "data/value"),
    ):
        await_degraded(hung_check, "has not answered")
        trigger_disk_write(hung_check)
        await_degraded(read_only, "read-only file system")
        await_degraded(hung_probe, "has not answered")
        assert "unum-disk" not in observer.ask("GET /readyz").headers

        # After 30 s the write times out. The hang then has one alarm, not two.
        until(lambda: alarms.raised(hung_check) == {"disk_failed"}, timeout=60)

        # A bad probe alone does not take a node out of service.
        assert read_only.write(5)
        assert hung_probe.write(6)
        assert read_only.is_ready()
        assert hung_probe.is_ready()

    for node in nodes:
        alarms.await_ended(node, "disk_degraded", seen_by=observer)
    alarms.await_healthy(observer)


@pytest.mark.slow
def test_a_write_avoids_the_disk_that_the_alarm_calls_slow(start):
    sound = start(disk=True, without_size=True)
    slow = start("--join", sound.address, disk=True).await_writable()

    # A sync takes longer than a command waits, but too short a time to count as a hang.
    with syncs_take(7, [slow]):
        alarms.await_raised(slow, "disk_degraded", seen_by=sound, timeout=90)
        assert slow.ask("GET /readyz").headers["unum-disk"] == "slow"

        result = unum(["set", 1, slow.url, sound.url])

    assert outcome(result) == Outcome(ExitStatus.SUCCESS, "1")


@pytest.mark.slow
def test_probes_are_infrequent_and_do_not_write_to_a_replaced_directory(start, data, tmp_path):
    start("--data", data).await_writable()
    data.rename(tmp_path / "old")
    data.mkdir()

    # Wait for two probes of a node that starts later. By then, the first node's probe was due too.
    later_node = start(disk=True)
    probe = later_node.directory / "data/probe"
    until(lambda: probe.exists() and probe.stat().st_size > 0, timeout=60)
    first_probe_time = probe.stat().st_mtime
    # The extra second keeps the first probe from being counted twice.
    until(lambda: probe.stat().st_mtime > first_probe_time + 1, timeout=60)

    seconds_between_probes = probe.stat().st_mtime - first_probe_time
    assert seconds_between_probes > 15
    assert not (data / "probe").exists()


# Permissions


@pytest.mark.skipif(not IS_ROOT, reason="it needs root, to give files away")
@pytest.mark.parametrize("name, action", [(".", "enter"), ("lock", "use"), ("value", "use")])
def test_a_permission_error_names_both_users_and_suggests_only_chown(start, spawn, data, name, action):
    start("--data", data).await_writable().kill()
    path = data / name
    os.chown(path, uid=OTHER_USER, gid=0)

    process = spawn(f"{ANY_PORTS} --data {data}", wrapper=UNPRIVILEGED)

    assert process.wait(DEFAULT_TIMEOUT) == ExitStatus.FAILURE
    error = process.output()
    cause = f"runs as user 0 (root) and may not {action} {path}, which belongs to user {OTHER_USER} and has mode "
    assert cause in error
    assert "chown" in error
    assert "another" not in error, "it must not suggest another directory"


@pytest.mark.skipif(not IS_ROOT, reason="it needs root, to give files away")
def test_the_error_for_another_users_token_file_suggests_chown(spawn, tmp_path):
    # The name is so long that the error message truncates it.
    token_file = tmp_path / ("secret" * 15)
    token_file.touch(mode=0o600)
    os.chown(token_file, uid=OTHER_USER, gid=0)

    process = spawn(f"--token-file {token_file}", wrapper=UNPRIVILEGED)

    assert process.wait(DEFAULT_TIMEOUT) == ExitStatus.FAILURE
    assert f"belongs to user {OTHER_USER}" in process.output()
    assert "chown" in process.output()


# Files that change while the node runs


def start_with_backup(start):
    """Starts a node that has written 6. Its directory `backup` is a copy of `data` from before that write."""
    node = start(disk=True).await_writable()
    run("cp -R data backup", cwd=node.directory)
    assert node.write(6)
    return node


@pytest.mark.parametrize(
    "change, reason",
    [
        ("rm -r data", "removed or renamed"),
        ("mv data away", "removed or renamed"),
        ("rm data/value", "removed or renamed"),
        ("mv data away; touch data", "removed or renamed"),
        ("cp -R data copy; mv data away; mv copy data", "was replaced"),
        ("mv backup/value data/value", "was replaced"),
        ("ln data/value moved; ln -sf ../moved data/value", "was replaced"),
        ("cp backup/value data/value", "no longer holds"),
        ("truncate -s 0 data/value", "no longer holds"),
        ("echo >> data/value", "no longer holds"),
    ],
)
def test_no_write_is_acknowledged_after_another_process_changes_the_file(start, change, reason):
    node = start_with_backup(start)
    before = node.stamp()
    run(change, cwd=node.directory)

    first_write = node.ask("POST /set/7?wait=1")
    second_write = node.ask("POST /set/8")

    # It is 503 if the node has noticed the change before this write, and otherwise 504.
    assert first_write.status in (503, 504)
    assert reason in first_write.text
    assert second_write.status == 503
    assert node.ask("GET /readyz").status == 503
    assert node.stamp() == before


def test_a_replaced_file_is_detected_on_a_network_file_system(start, data, tmp_path):
    library = tmp_path / "stale_fstat.so"
    run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=STALE_FSTAT_SOURCE)
    node = start("--data", data, wrapper=["env", f"LD_PRELOAD={library}"]).await_writable()

    run("cp value backup; mv backup value", cwd=data)

    until(lambda: "was replaced" in node.log())


def test_a_node_that_may_not_call_statx_stores_writes_and_detects_a_replaced_file(host, data):
    node = host.start("--data", data, wrapper=failing_call("statx", "EPERM", when="1+", paths=[]))
    node.await_writable()

    run("cp value backup; mv backup value", cwd=data)

    until(lambda: "was replaced" in node.log())


def test_an_idle_node_detects_a_restored_backup_and_does_not_overwrite_it(start):
    node = start_with_backup(start)

    run("cp backup/value data/value", cwd=node.directory)
    alarm = f"disk_failed: {node.name} takes no writes, because the file 'value' no longer holds"
    until(lambda: alarm in node.log())

    trigger_disk_write(node)
    assert node.stop() == ExitStatus.SUCCESS
    run("cmp backup/value data/value", cwd=node.directory)


def test_a_node_with_a_failed_disk_keeps_serving_reads_while_writes_fail_over(start, spawn):
    failed = start(disk=True, without_size=True).await_writable()
    healthy = start("--join", failed.address).await_writable()
    watch = spawn(f"watch {failed.url}")
    (failed.directory / "data/value").unlink()
    until(lambda: failed.ask("POST /set/42").status == 503)

    result = unum(f"set 1 --for 1s --then 7 {failed.url} {healthy.url}")

    assert result.stdout == "1\n"
    until(lambda: "7" in watch.output().splitlines())
    assert unum(f"get {failed.url}").stdout == "7\n"
    assert failed.ask("POST /ofrep/v1/evaluate/flags/value").json["value"] == 7
    assert failed.ask("GET /readyz").status == 503

    # The node also still tells readers when it is cut off.
    healthy.kill()
    until(lambda: failed.ask("GET /get").headers["unum-state"] == "cut_off")
