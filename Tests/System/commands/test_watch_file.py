"""`unum watch --file` keeps the value in a file, despite failing disks, missing permissions and other writers.

`start_watch` watches the shared `node`, whose value is 1 at first. It runs in `tmp_path`, which contains the named pipe
`fifo`. A watch normally replaces its file atomically, by renaming a temporary file.
"""

import dataclasses
import os
import stat

import pytest

from unum_harness.commands import bash_wrapper, run, succeeds
from unum_harness.tools.strace import FOREVER, attached, slow_syncs, strace
from unum_harness.waiting import repeating

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs root, to mount and to give files away")

ROOT_ID = 0
OTHER_USER = 33
OTHER_GROUP = 44
# Drops the capabilities that let root ignore owners and permissions.
UNPRIVILEGED = ["setpriv", "--bounding-set=-chown,-dac_override,-fowner"]
SMALL_DISK_BYTES = 65_536
SMALL_DISK_INODES = 8


@pytest.fixture
def file(tmp_path):
    """The file that `--file value` writes."""
    return tmp_path / "value"


def test_readers_never_see_a_partial_value_and_the_file_outlasts_the_watch(node, start_watch, file):
    values = range(300)
    watch = start_watch("--file", "value")
    watch.await_file(1)
    contents_seen = set()

    with repeating(lambda: contents_seen.add(file.read_text())):
        for value in values:
            node.write(value)
        watch.await_file(values[-1])
    status = watch.stop()

    assert contents_seen <= {f"{value}\n" for value in values}
    assert status == 0
    assert watch.lines.empty()
    # No temporary file is left.
    assert sorted(os.listdir(watch.directory)) == ["fifo", "value"]


def test_the_nodes_metrics_show_that_a_watch_has_stopped(node, start_watch):
    node.await_watchers(0)

    watch = start_watch("--file", "value")
    node.await_watchers(1)

    watch.process.kill()
    node.await_watchers(0)


def test_systemd_is_told_ready_once_the_file_is_written(start_watch, systemd, file):
    start_watch("--file", "value", NOTIFY_SOCKET=systemd.address)

    assert systemd.receive() == "READY=1"
    assert file.read_text() == "1\n"


# A file that somebody else removes

REPAIRED = "unum: --file value: somebody removed or changed it; it holds 1 again"


def test_a_repair_runs_the_command_but_not_for_ever(start_watch, file):
    watch = start_watch("--file", "value", script="echo ran")
    assert watch.next_line() == "ran"

    for _ in range(2):
        file.unlink()
        assert [watch.next_line(), watch.next_line()] == [REPAIRED, "ran"]

    for _ in range(2):
        file.unlink()
        assert watch.next_line().startswith(f"{REPAIRED}, but sh has not run")
    assert file.read_text() == "1\n"


# A directory that disappears


@pytest.fixture
def link_target(tmp_path):
    """The directory that the symlink `folder` points to.

    A watch recreates a missing directory, but not the target of a symlink.
    """
    target = tmp_path / "target"
    target.mkdir()
    (tmp_path / "folder").symlink_to(target.name)
    return target


def test_the_command_runs_while_the_file_is_unwritable_and_again_afterwards(node, start_watch, link_target, tmp_path):
    watch = start_watch("--file", "folder/value", script='echo "$UNUM_VALUE, file [$(cat folder/value 2> /dev/null)]"')
    assert watch.next_line() == "1, file [1]"

    moved = link_target.rename(tmp_path / "moved")
    error = watch.next_line()
    assert error == "unum: --file folder/value: cannot be written: folder is a link that leads nowhere; trying again"

    node.write(2)
    assert watch.next_line() == "2, file []"

    moved.rename(link_target)
    lines = {watch.next_line(), watch.next_line()}
    assert lines == {"unum: --file folder/value: can be written again, and holds 2", "2, file [2]"}


def test_a_watch_without_a_command_survives_the_loss_of_its_directory(start_watch, link_target, tmp_path):
    watch = start_watch("--file", "folder/value")
    watch.await_file(1, path="folder/value")

    moved = link_target.rename(tmp_path / "moved")
    assert watch.next_line().endswith("; trying again")

    moved.rename(link_target)
    assert "can be written again" in watch.next_line()


# Failing and full disks


@pytest.mark.parametrize("failing_path", ["value", "."], ids=["file", "directory"])
def test_a_failed_sync_is_reported(node, start_watch, tmp_path, failing_path):
    watch = start_watch("--file", "value")
    watch.await_file(1)
    failing_syncs = [*strace("fsync,fdatasync", "error=EIO"), "--trace-path", tmp_path / failing_path]

    with attached(failing_syncs, [watch]):
        node.write(2)

        problem = "cannot be synced, so a power cut may empty it: Input/output error; check its disk"
        assert watch.next_line() == f"unum: --file value: {problem}"
        watch.await_file(2)


def test_a_hanging_sync_delays_neither_the_file_nor_the_command(node, start_watch):
    watch = start_watch("--file", "value", script="cat value")
    assert watch.next_line() == "1"

    with attached(slow_syncs(FOREVER), [watch]):
        for value in (2, 3, 4):
            node.write(value)
            assert watch.next_line() == str(value)


@pytest.fixture
def small_disk(tmp_path):
    """A file system at `disk` that is easy to fill."""
    disk = tmp_path / "disk"
    disk.mkdir()
    limits = f"size={SMALL_DISK_BYTES},nr_inodes={SMALL_DISK_INODES}"
    is_mounted = succeeds(["mount", "-t", "tmpfs", "-o", limits, "none", disk])
    if not is_mounted:
        pytest.skip("it may not mount")
    yield disk
    run(["umount", "--lazy", disk])


def test_on_a_full_disk_the_file_is_written_in_place(node, start_watch, small_disk):
    (small_disk / "value").write_text("0\n")  # This takes one page.
    free_bytes = SMALL_DISK_BYTES - os.sysconf("SC_PAGE_SIZE")
    (small_disk / "filler").write_bytes(bytes(free_bytes))

    watch = start_watch("--file", "disk/value", script="cat disk/value")

    warning = watch.next_line()
    assert "written in place, and not atomically, because it cannot be replaced (No space left on device)" in warning
    assert watch.next_line() == "1"
    node.write(2)
    assert watch.next_line() == "2"


@pytest.mark.parametrize("script", [None, "echo ran"], ids=["without a command", "with a command"])
def test_a_watch_that_starts_on_a_full_disk_writes_its_file_once_there_is_room(start_watch, small_disk, script):
    free_inodes = SMALL_DISK_INODES - 1  # The root directory takes one.
    fillers = [small_disk / f"filler{number}" for number in range(free_inodes)]
    for filler in fillers:
        filler.touch()

    watch = start_watch("--file", "disk/value", script=script)
    problem = "cannot be written: No space left on device; make room on its disk; trying again"
    assert watch.next_line() == f"unum: --file disk/value: {problem}"
    if script:
        assert watch.next_line() == "ran"

    for filler in fillers:
        filler.unlink()
    watch.await_file(1, path="disk/value")
    visible_files = [name for name in os.listdir(small_disk) if not name.startswith(".")]
    assert visible_files == ["value"]


def test_systemd_is_not_told_ready_while_the_disk_is_full(start_watch, small_disk, systemd):
    filler = small_disk / "filler"
    filler.write_bytes(bytes(SMALL_DISK_BYTES))

    watch = start_watch("--file", "disk/value", NOTIFY_SOCKET=systemd.address)
    assert "No space left on device" in watch.next_line()
    assert systemd.receive().startswith("STATUS=--file disk/value: cannot be written")
    assert not systemd.has_message()

    filler.unlink()
    messages = {systemd.receive(), systemd.receive()}
    assert messages == {"READY=1", "STATUS="}  # The empty status clears the error.


# Owners and permissions


@dataclasses.dataclass(frozen=True)
class Permissions:
    user: int
    group: int
    mode: int


def permissions_of(file):
    status = file.stat()
    return Permissions(status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode))


def create_file(file, permissions, text=""):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    os.chown(file, permissions.user, permissions.group)
    file.chmod(permissions.mode)


def with_file_mounted(mount_options):
    """A wrapper that makes the file `value` a mount point, like a single file that is mounted into a container."""
    return ["unshare", "--mount", *bash_wrapper(f'mount -o {mount_options} value value && exec "$@"')]


@needs_root
def test_a_damaged_file_is_restored_with_its_permissions(start_watch, tmp_path):
    file = tmp_path / "a/b/value"
    permissions = Permissions(OTHER_USER, OTHER_GROUP, mode=0o640)
    create_file(file, permissions)
    unrelated_file = tmp_path / "unrelated"
    unrelated_file.write_text("untouched")
    watch = start_watch("--file", file)
    watch.await_file(1, path=file)

    def assert_restored():
        assert watch.next_line() == f"unum: --file {file}: somebody removed or changed it; it holds 1 again"
        assert file.read_text() == "1\n"
        assert permissions_of(file) == permissions
        assert unrelated_file.read_text() == "untouched"

    file.unlink()
    assert_restored()

    os.truncate(file, length=1)
    assert_restored()

    symlink = tmp_path / "symlink"
    symlink.symlink_to(unrelated_file)
    symlink.replace(file)
    assert_restored()

    private_file = tmp_path / "private"
    private_file.touch(mode=0o600)
    private_file.replace(file)
    assert_restored()

    (tmp_path / "a").rename(tmp_path / "moved")
    assert_restored()


@needs_root
def test_a_file_of_the_same_user_keeps_its_group(start_watch, file):
    permissions = Permissions(user=ROOT_ID, group=OTHER_GROUP, mode=0o640)
    create_file(file, permissions)

    watch = start_watch("--file", file)

    watch.await_file(1)
    assert permissions_of(file) == permissions


@needs_root
@pytest.mark.parametrize(
    "wrapper, cause",
    [
        pytest.param(with_file_mounted("bind"), "it is a mount; mount its directory instead", id="mount"),
        pytest.param(UNPRIVILEGED, "it belongs to another user or group", id="owner"),
    ],
)
def test_a_file_that_cannot_be_replaced_is_written_in_place(node, start_watch, file, wrapper, cause):
    permissions = Permissions(user=OTHER_USER, group=ROOT_ID, mode=0o660)
    create_file(file, permissions, text="123456789\n")

    watch = start_watch("--file", "value", wrapper=wrapper)

    assert watch.next_line() == f"unum: --file value: written in place, and not atomically, because {cause}"
    # The file has to grow, and then shrink.
    for value in (12345, 6):
        node.write(value)
        watch.await_file(value)
    assert permissions_of(file) == permissions
    assert watch.lines.empty()


@needs_root
def test_a_read_only_mount_is_reported(start_watch, file):
    create_file(file, Permissions(OTHER_USER, OTHER_GROUP, mode=0o644))

    watch = start_watch("--file", "value", wrapper=with_file_mounted("bind,ro"))

    assert "it is a mount that this user may not write to" in watch.next_line()
    status = watch.stop()
    assert status == 0


@needs_root
def test_another_users_unwritable_file_is_replaced_and_changes_its_owner(start_watch, file):
    create_file(file, Permissions(OTHER_USER, OTHER_GROUP, mode=0o644))

    watch = start_watch("--file", "value", wrapper=UNPRIVILEGED)

    assert "it now belongs to this user" in watch.next_line()
    assert file.read_text() == "1\n"
    assert permissions_of(file) == Permissions(user=ROOT_ID, group=ROOT_ID, mode=0o644)
