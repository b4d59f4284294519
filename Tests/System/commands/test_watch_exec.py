"""`unum watch --exec` and `--file`."""

import os
import pathlib
import queue
import select
import signal
import socket
import subprocess
import sys
import threading
import types

import pytest

from unum_harness import alarms
from unum_harness.processes import Process, children_of, is_running, parent_of
from unum_harness.project import PROGRAM
from unum_harness.tools.strace import FOREVER, attached, slow_syncs, strace
from unum_harness.waiting import DEFAULT_TIMEOUT, repeating, until

# Says what it got, and then ends with the status that the test writes into the pipe `gate`.
GATED = 'exec 3<> gate; echo "$UNUM_VALUE after [$UNUM_PREVIOUS]"; read status <&3; exit $status'
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs root, to mount and to give files away")


class Watch(Process):
    """A running `unum watch`. It and its command print into one queue of lines."""

    def __init__(self, command, directory):
        self.directory, self.lines, self.successes = directory, queue.Queue(), queue.Queue()
        super().__init__(
            command, {"INHERITED": "yes"}, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.stdout:
            (self.successes if " succeeded, for " in line else self.lines).put(line.strip())

    def line(self):
        return self.lines.get(timeout=DEFAULT_TIMEOUT)

    def traced(self, command):
        return attached(command, [types.SimpleNamespace(process=self)])

    def end_run(self, status=0):
        (self.directory / "gate").write_text(f"{status}\n")

    def await_file(self, value):
        until(lambda: (self.directory / "value").exists() and (self.directory / "value").read_text() == f"{value}\n")


@pytest.fixture
def watch(node, tmp_path):
    """Starts a watch of a node that holds 1. `script` is a line for the shell."""
    os.mkfifo(tmp_path / "gate")
    node.ask("POST /set/1")
    started = []

    def start(*options, script=None, wrapper=()):
        command = ["--exec", "sh", "-c", script] if script else []
        started.append(Watch([*wrapper, PROGRAM, "watch", node.url, *options, *command], tmp_path))
        return started[-1]

    yield start
    for one in started:
        one.terminate()
        one.wait(DEFAULT_TIMEOUT)


def write_and_give_time(node, value):
    """Writes a value that a watch may have to ignore. A watch that wrongly acts on it does so during the long poll."""
    stamp = node.ask(f"POST /set/{value}").etag
    assert node.ask(f"GET /get?after={stamp}&wait=300ms").status == 204


def test_the_command_runs_at_the_start_and_for_each_other_value_after_the_file_has_it(node, watch, tmp_path):
    script = 'echo "$UNUM_GENERATION.$UNUM_VALUE [$UNUM_PREVIOUS] $(cat value) $INHERITED"'
    one = watch("--file", "value", script=script)
    assert one.line() == f"{node.etag()} [] 1 yes"
    with open(tmp_path / "value") as first:
        write_and_give_time(node, 1)
        assert os.path.samestat(os.fstat(first.fileno()), (tmp_path / "value").stat())
    changed = node.ask("POST /set/-2").etag
    assert one.line() == f"{changed} [1] -2 yes"
    assert [one.successes.get(timeout=DEFAULT_TIMEOUT) for _ in "12"] == [
        f"unum: sh succeeded, for the value {value}" for value in (1, -2)
    ]


@pytest.mark.parametrize(
    "script", [None, 'echo "$UNUM_VALUE [$UNUM_PREVIOUS] $(cat value)"'], ids=["output", "file and command"]
)
@pytest.mark.parametrize("bit, on", [(3, 8), (63, -(2**63))])
def test_a_watch_of_one_bit_sees_0_or_1_and_only_when_that_bit_changes(node, watch, tmp_path, script, bit, on):
    one = watch("--bit", str(bit), *(["--file", "value"] if script else []), script=script)
    assert one.line() == ("0 [] 0" if script else "0")
    for value, line in (2, None), (on + 2, "1 [0] 1"), (on + 1, None), (1, "0 [1] 0"):
        write_and_give_time(node, value)
        if line:
            assert one.line() == (line if script else line[0])


def test_a_watch_of_the_whole_value_prints_a_write_that_repeats_the_value(node, watch):
    one = watch()
    assert one.line() == "1"
    node.ask("POST /set/1")
    assert one.line() == "1"


def test_the_nodes_metrics_show_that_a_watch_has_stopped(node, watch):
    node.await_watchers(0)
    one = watch("--file", "value")
    node.await_watchers(1)
    one.kill()
    node.await_watchers(0)


@pytest.mark.parametrize("script", [None, GATED], ids=["file", "command"])
def test_systemd_hears_that_it_is_ready_once_the_file_is_written_and_a_run_has_succeeded(watch, tmp_path, script):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0unum-test-{os.getpid()}")
        manager.settimeout(DEFAULT_TIMEOUT)
        one = watch("--file", "value", script=script, wrapper=["env", f"NOTIFY_SOCKET=@unum-test-{os.getpid()}"])
        for status, messages in [
            (3, {b"STATUS=sh failed with status 3, for the value 1"}),
            (0, {b"READY=1", b"STATUS="}),
        ] * bool(script):
            until(lambda: one.line() == "1 after []")
            assert not select.select([manager], [], [], 0)[0]
            one.end_run(status)
            assert {manager.recv(99) for _ in messages} == messages
        assert script or manager.recv(99) == b"READY=1"
        assert (tmp_path / "value").read_text() == "1\n"


def test_a_failing_command_is_one_alarm_until_a_run_succeeds(node, watch):
    one = watch(script=GATED)
    assert one.line() == "1 after []"
    until(lambda: "watch_failing" not in alarms.raised(node))
    one.end_run(3)
    until(
        lambda: (
            f'the watch "sh on {socket.gethostname()}, process {one.pid}" at 127.0.0.1 cannot'
            in node.ask("GET /status").text
        )
    )
    ends = node.log().count("Alarm watch_failing has ended")
    until(lambda: one.line() == "1 after []")
    # The retry runs throughout this long poll.
    assert node.ask(f"GET /get?after={node.etag()}&wait=2s").status == 204
    node.write(2)
    one.end_run(4)
    until(lambda: one.line() == "2 after []")
    assert "watch_failing" in alarms.raised(node) and node.log().count("Alarm watch_failing has ended") == ends
    one.end_run()
    until(lambda: "watch_failing" not in alarms.raised(node))
    node.await_watchers(1)
    node.write(3)
    assert one.line() == "3 after [2]"


def test_members_see_a_readers_failing_file_also_on_a_new_stream_until_it_is_mended(start, spawn, tmp_path):
    node = start(tokens=f"read {'r' * 24}")
    other = start("--join", node.address)
    (tmp_path / "folder").touch()
    options = ["--token-file", node.directory / "tokens", "--file", tmp_path / "folder/value", "--exec", "true"]
    output = spawn(["watch", node.url, *options]).output
    until(lambda: "watch_failing" in other.ask("GET /status").text)
    # New tokens end the stream, and only the next one can bring the new value.
    node.reload("tokens", f"read {'s' * 24}")
    until(lambda: "Reloaded the tokens" in node.log() and other.write(7))
    until(lambda: "for the value 7" in output())
    until(lambda: node.log().count("Alarm watch_failing:") > node.log().count("Alarm watch_failing has ended"))
    (tmp_path / "folder").unlink()
    alarms.await_healthy(other)
    assert (tmp_path / "folder/value").read_text() == "7\n"


def test_a_report_is_escaped_and_bounded_and_ends_with_its_stream(start):
    node = start()
    assert node.ask("GET /watch?failing=x", "Sec-Fetch-Site: cross-site").status == 403
    for query in "", "?failing=a%0A%1B%22" + "x" * 900, "?failing=b":
        node.watch(query)
    detail = (
        r'the watch "a\u{A}\u{1B}\"' + "x" * 249 + f'…" at 127.0.0.1 and 1 more cannot apply the value from {node.name}'
    )
    until(lambda: [alarm["detail"] for alarm in node.ask("GET /status?format=json").json["alarms"]] == [detail])
    node.disconnect()
    until(lambda: "watch_failing" not in alarms.raised(node))


def test_the_end_of_one_failing_watch_leaves_the_report_of_another(start):
    node = start()
    first = node.connect().send("GET /watch?failing=a")
    assert first.head().status == 200
    node.watch("?failing=b")
    until(lambda: 'the watch "a" at 127.0.0.1 and 1 more cannot' in node.ask("GET /status").text)
    first.close()
    until(lambda: 'the watch "b" at 127.0.0.1 cannot' in node.ask("GET /status").text)


@pytest.mark.parametrize("last", [4, 1], ids=["new value", "taken back"])
def test_changes_during_a_run_reach_the_file_at_once_and_become_one_run(node, watch, last):
    one = watch("--file", "value", script=GATED)
    assert one.line() == "1 after []"
    for value in 2, 3, last:
        node.ask(f"POST /set/{value}")
        one.await_file(value)
    one.end_run()
    assert one.line() == f"{last} after [1]"


def test_a_run_that_fails_is_tried_again_later_and_even_the_previous_value_then_needs_one(node, watch):
    one = watch(script=GATED)
    assert one.line() == "1 after []"
    one.end_run()
    node.ask("POST /set/2")
    for pause in 1, 2:
        assert one.line() == "2 after [1]"
        one.end_run(3)
        assert one.line() == f"unum: sh failed with status 3, for the value 2; trying again within {pause} s"
    node.ask("POST /set/1")
    # Only on a very busy machine does the third try come first.
    while (line := one.line()) != "1 after [1]":
        if line == "2 after [1]":
            one.end_run(3)


def test_a_run_that_takes_too_long_is_killed_with_its_children_even_if_it_ignores_the_signal(watch):
    one = watch(
        "--timeout",
        "1s",
        script="[ -e tried ] && exec echo again; trap '' TERM; touch tried; sleep 100 & echo $$ $!; wait",
    )
    processes = one.line().split()
    assert one.line() == "unum: killed sh ({}), sleep ({}), still running 5 s after SIGTERM".format(*processes)
    assert one.line() == "unum: sh took longer than 1 s (--timeout), for the value 1; trying again within 1 s"
    assert one.line() == "again" and not any(map(is_running, processes))


@pytest.mark.parametrize("name", ["TERM", "INT", "HUP", "QUIT"])
def test_a_signal_reaches_the_command_and_nothing_is_left_behind(watch, name):
    stubborn = "sh -c 'trap \"\" TERM INT HUP QUIT; echo $$; exec sleep 100'"
    one = watch(script=f"trap 'sleep 0.2; echo cleaned up after {name}; exit' {name}; {stubborn} & wait")
    child = one.line()
    one.send_signal(signal.Signals[f"SIG{name}"])
    assert one.line() == f"cleaned up after {name}" and one.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: not is_running(child))
    if name != "TERM":
        assert one.line() == f"unum: sending SIGTERM to sleep ({child}), which sh left running"
    assert one.line() == f"unum: killed sleep ({child}), still running 5 s after SIGTERM"


def test_a_run_that_is_stopped_can_still_clean_up_at_its_timeout(watch):
    one = watch(
        "--timeout", "1s", script="[ -e tried ] && exit; trap 'echo cleaned up; exit' TERM; : > tried; kill -STOP $$"
    )
    assert one.line() == "cleaned up"


def test_what_a_run_leaves_gets_notice_and_time_and_does_not_count_against_the_timeout(node, watch):
    tidy = "trap 'sleep 0.5; echo cleaned up; exit' TERM; read line <> gate"
    one = watch("--timeout", "2s", script=f'echo "[$UNUM_PREVIOUS]"; [ $UNUM_VALUE = 2 ] || ({tidy}) &')
    assert one.line() == "[]"
    assert one.line().endswith("which sh left running; start it with setsid if it should stay")
    assert one.line() == "cleaned up"
    node.ask("POST /set/2")
    assert one.line() == "[1]"


def test_a_daemon_that_makes_its_session_after_the_command_has_ended_stays(node, watch):
    late = "while kill -0 $$ 2> /dev/null; do :; done; sleep 0.2; exec setsid sleep 100"
    one = watch(script=f"[ $UNUM_VALUE = 2 ] && exec echo next; ({late}) & echo $!")
    daemon = one.line()
    node.ask("POST /set/2")
    assert one.line() == "next" and is_running(daemon)
    os.kill(int(daemon), signal.SIGKILL)


def test_as_a_subreaper_it_collects_orphans_during_a_run_and_still_gets_the_commands_status(watch):
    # 36 is PR_SET_CHILD_SUBREAPER, which outlasts exec.
    subreaper = [
        sys.executable,
        "-c",
        "import ctypes, os, sys; ctypes.CDLL(None).prctl(36, 1); os.execv(sys.argv[1], sys.argv[1:])",
    ]
    one = watch(script=f"[ -e once ] || (touch once; setsid sleep 100 & echo $!); {GATED}", wrapper=subreaper)
    orphan = pathlib.Path("/proc", one.line())
    assert one.line() == "1 after []" and parent_of(orphan.name) == one.pid
    os.kill(int(orphan.name), signal.SIGKILL)
    until(lambda: not orphan.exists())
    one.end_run(3)
    assert one.line().startswith("unum: sh failed with status 3")


def test_a_run_that_fails_leaves_no_child_behind(watch):
    child = watch(script="sleep 100 & echo $!; exit 1").line()
    until(lambda: not is_running(child))


def test_a_node_that_lacks_the_initial_value_does_not_decide_it(start):
    zero, forgetful = start("--initial", "0"), start()
    one = Watch([PROGRAM, "watch", zero.url, forgetful.url], None)
    assert one.line() == "0"
    forgetful.await_writable()
    assert one.line() == "42" and forgetful.etag() == "1.42"
    one.terminate()


def test_under_nohup_it_outlives_its_terminal(node, watch):
    one = watch(script="echo $UNUM_VALUE", wrapper=["nohup"])
    assert one.line() == "1"
    one.send_signal(signal.SIGHUP)
    for value in 2, 3:
        node.ask(f"POST /set/{value}")
        assert one.line() == str(value)


def test_all_words_after_exec_belong_to_the_command(watch):
    words = ["--file", "a", "--file", "--help", "-h", "--version", "--", "-5", "", "two words", "--exec=b"]
    assert watch("--exec", "printf", "%s|" * len(words) + r"\n", *words).line() == "|".join(words) + "|"


def test_a_command_that_vanishes_later_is_tried_again(node, watch, tmp_path):
    (tmp_path / "program").symlink_to("/bin/echo")
    one = watch("--exec", "./program", "ran")
    assert one.line() == "ran"
    (tmp_path / "program").unlink()
    node.ask("POST /set/2")
    assert one.line().startswith("unum: ./program cannot be started (")
    (tmp_path / "program").symlink_to("/bin/echo")
    until(lambda: one.line() == "ran")


def test_readers_always_find_a_whole_value_and_the_last_one_stays(node, watch, tmp_path):
    one, seen = watch("--file", "value"), set()
    one.await_file(1)
    with repeating(lambda: seen.add((tmp_path / "value").read_text())):
        for value in range(300):
            node.ask(f"POST /set/{value}")
        one.await_file(299)
    assert seen <= {f"{value}\n" for value in range(300)}
    one.terminate()
    assert one.wait(DEFAULT_TIMEOUT) == 0 and one.lines.empty()
    assert sorted(os.listdir(tmp_path)) == ["gate", "value"]


def test_a_file_that_cannot_be_written_is_tried_again_and_the_command_runs_before_and_after(node, watch, tmp_path):
    (tmp_path / "first").mkdir()
    (tmp_path / "folder").symlink_to("first")
    one = watch("--file", "folder/value", script='echo "$UNUM_VALUE $(cat folder/value 2> /dev/null)"')
    assert one.line() == "1 1"
    (tmp_path / "first").rename(tmp_path / "gone")
    assert (
        one.line() == "unum: --file folder/value: cannot be written: folder is a link that leads nowhere; trying again"
    )
    node.ask("POST /set/2")
    assert one.line() == "2"
    (tmp_path / "gone").rename(tmp_path / "first")
    assert {one.line(), one.line()} == {"unum: --file folder/value: can be written again, and holds 2", "2 2"}


@pytest.mark.parametrize("synced", ["value", "."], ids=["file", "directory"])
def test_a_new_value_is_synced_and_a_failure_of_that_is_reported(node, watch, tmp_path, synced):
    one = watch("--file", "value")
    one.await_file(1)
    with one.traced([*strace("fsync,fdatasync", "error=EIO"), "-P", tmp_path / synced]):
        node.write(2)
        assert (
            one.line()
            == "unum: --file value: cannot be synced, so a power cut may empty it: Input/output error; check its disk"
        )
        one.await_file(2)


def test_a_sync_that_hangs_delays_no_value_and_no_run(node, watch):
    one = watch("--file", "value", script="cat value")
    assert one.line() == "1"
    with one.traced(slow_syncs(FOREVER)):
        for value in 2, 3, 4:
            node.write(value)
            assert one.line() == str(value)


@pytest.fixture
def small_disk(tmp_path):
    """A file system that is easy to fill."""
    (disk := tmp_path / "disk").mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k,nr_inodes=8", "none", disk], check=False).returncode:
        pytest.skip("it may not mount")
    yield disk
    subprocess.run(["umount", "--lazy", disk], check=True)


def test_on_a_full_disk_the_file_is_written_in_place(node, watch, small_disk):
    (small_disk / "value").write_text("0\n")
    (small_disk / "log").write_bytes(bytes(65536 - os.sysconf("SC_PAGE_SIZE")))
    one = watch("--file", "disk/value", script="cat disk/value")
    assert "written in place, and not atomically, because it cannot be replaced (No space left on device)" in one.line()
    assert one.line() == "1"
    node.ask("POST /set/2")
    assert one.line() == "2"


@pytest.mark.parametrize("script", [None, "echo ran"], ids=["file", "command"])
def test_a_watch_that_starts_on_a_full_disk_goes_on_and_writes_its_file_once_there_is_room(watch, small_disk, script):
    for number in range(7):
        (small_disk / f"log{number}").touch()
    one = watch("--file", "disk/value", script=script)
    assert (
        one.line()
        == "unum: --file disk/value: cannot be written: No space left on device; make room on its disk; trying again"
    )
    assert not script or one.line() == "ran"
    for log in small_disk.glob("log*"):
        log.unlink()
    until(
        lambda: (
            sorted(file.name for file in small_disk.iterdir() if file.name[0] != "." and file.read_text()) == ["value"]
        )
    )


def test_systemd_hears_of_a_watch_on_a_full_disk_only_once_its_file_is_written(watch, small_disk):
    (small_disk / "log").write_bytes(bytes(65536))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0unum-test-{os.getpid()}")
        one = watch("--file", "disk/value", wrapper=["env", f"NOTIFY_SOCKET=@unum-test-{os.getpid()}"])
        assert "No space left on device" in one.line()
        manager.settimeout(DEFAULT_TIMEOUT)
        assert manager.recv(999).startswith(b"STATUS=--file disk/value: cannot be written")
        assert not select.select([manager], [], [], 0)[0]
        (small_disk / "log").unlink()
        assert {manager.recv(99), manager.recv(99)} == {b"READY=1", b"STATUS="}


def test_a_watch_without_a_command_outlives_its_directory(node, watch, tmp_path):
    (tmp_path / "first").mkdir()
    (tmp_path / "folder").symlink_to("first")
    one = watch("--file", "folder/value")
    until((tmp_path / "folder/value").exists)
    (tmp_path / "first").rename(tmp_path / "gone")
    assert one.line().endswith("; trying again")
    (tmp_path / "gone").rename(tmp_path / "first")
    assert "can be written again" in one.line()


def access(file):
    return file.stat().st_uid, file.stat().st_gid, file.stat().st_mode & 0o777


@needs_root
def test_the_file_keeps_its_owner_and_mode_and_is_put_right_whatever_happens_to_it(watch, tmp_path):
    (file := tmp_path / "a/b/value").parent.mkdir(parents=True)
    file.touch(0o640)
    os.chown(file, 33, 44)
    (other := tmp_path / "other").write_text("other")
    one = watch("--file", file, script="echo ran")
    assert one.line() == "ran"
    (link := tmp_path / "link").symlink_to(other)
    (private := tmp_path / "private").touch(0o600)
    for damage in (
        file.unlink,
        lambda: os.truncate(file, 1),
        lambda: link.rename(file),
        lambda: private.rename(file),
        lambda: (tmp_path / "a").rename(tmp_path / "z"),
    ):
        damage()
        assert one.line() == f"unum: --file {file}: somebody removed or changed it; it holds 1 again"
        assert (file.read_text(), access(file), other.read_text()) == ("1\n", (33, 44, 0o640), "other")


@needs_root
def test_a_file_of_the_same_user_keeps_its_group(watch, tmp_path):
    (file := tmp_path / "value").touch(0o640)
    os.chown(file, 0, 44)
    watch("--file", file).await_file(1)
    assert access(file) == (0, 44, 0o640)


@needs_root
def test_a_watch_that_only_prints_stops_at_sigterm_as_a_containers_first_process(watch):
    one = watch(wrapper=["unshare", "--pid", "--fork", "--kill-child"])
    assert one.line() == "1"
    (first,) = children_of(one.pid)
    os.kill(first, signal.SIGTERM)
    assert one.wait(DEFAULT_TIMEOUT) == 0


# Root may do anything, except without these.
ORDINARY = ["setpriv", "--bounding-set=-chown,-dac_override,-fowner"]


@needs_root
@pytest.mark.parametrize(
    "before, cause",
    [
        (
            ["unshare", "--mount", "sh", "-c", 'mount --bind value value && exec "$@"', "sh"],
            "it is a mount; mount its directory instead",
        ),
        (ORDINARY, "it belongs to another user or group"),
    ],
    ids=["mount", "owner"],
)
def test_a_file_that_cannot_be_replaced_is_written_in_place(node, watch, tmp_path, before, cause):
    (file := tmp_path / "value").write_text("123456789\n")
    os.chown(file, 33, 0)
    file.chmod(0o660)
    one = watch("--file", "value", wrapper=before)
    assert one.line() == f"unum: --file value: written in place, and not atomically, because {cause}"
    for value in 12345, 6:
        node.ask(f"POST /set/{value}")
        one.await_file(value)
    assert access(file) == (33, 0, 0o660) and one.lines.empty()


@needs_root
def test_a_file_that_cannot_be_written_in_place_either_changes_its_owner_or_is_explained(watch, tmp_path):
    (file := tmp_path / "value").touch(0o644)
    os.chown(file, 33, 33)
    mounted = watch(
        "--file", "value", wrapper=["unshare", "--mount", "sh", "-c", 'mount -o bind,ro value value && exec "$@"', "sh"]
    )
    assert "it is a mount that this user may not write to" in mounted.line()
    mounted.terminate()
    assert mounted.wait(DEFAULT_TIMEOUT) == 0
    assert "it now belongs to this user" in watch("--file", "value", wrapper=ORDINARY).line()
    assert (file.read_text(), access(file)) == ("1\n", (0, 0, 0o644))


@pytest.mark.parametrize(
    "options, complaint",
    [
        (["--exec"], "--exec"),
        (["--exec", ""], "--exec: names no command"),
        (["a b", "--file", "value"], "is not the address of a node"),
        (["--token-file", "", "--file", "value"], "names no file"),
        (["--timeout", "5s"], "--timeout 5s: there is no command"),
        (["--timeout", "0", "--exec", "true"], "--timeout 0: "),
        (["--json", "--file", "value"], "--json: "),
        (["--file", "gate"], "--file gate: is not a regular file"),
        (["--file", "."], "--file .: is not a regular file"),
        (["--file", "a", "--file", "b"], "--file: given more than once"),
    ],
)
def test_a_mistake_is_one_line(watch, options, complaint):
    one = watch(*options)
    assert complaint in one.line() and one.wait(DEFAULT_TIMEOUT) == 64 and one.lines.empty()


@pytest.mark.parametrize(
    "name, text, mode, complaint",
    [
        ("./job", "#!/bin/sh", 0o644, "(it is not executable; allow that with chmod +x ./job"),
        ("./job", "#!/bin/sh\r\n", 0o755, "(its interpreter is missing;"),
        ("job", "#!/bin/sh", 0o755, "(it is not in PATH; write ./job"),
        ("./other", "", 0o755, "(there is no such program;"),
    ],
)
def test_a_script_that_cannot_start_is_told_why_and_raises_the_alarm(
    node, watch, tmp_path, name, text, mode, complaint
):
    (tmp_path / "job").touch(mode)
    (tmp_path / "job").write_text(text)
    one = watch("--exec", name)
    assert complaint in one.line()
    until(lambda: f'process {one.pid}" at 127.0.0.1 cannot' in node.ask("GET /status").text)
