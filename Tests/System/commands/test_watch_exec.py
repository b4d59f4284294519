"""`unum watch --exec`: when the command runs, how failures are reported, and what happens to its processes.

A *run* is one execution of the command, with all its descendants.

A *daemon* is a descendant in a session of its own. `start_watch` watches the shared `node`, whose value is 1 at first.
It runs in `tmp_path`, which contains the named pipe `fifo`.
"""

import os
import signal
import socket
import sys
from pathlib import Path

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus
from unum_harness.processes import children_of, is_running, parent_of
from unum_harness.waiting import DEFAULT_TIMEOUT, until

# Prints the value and the previous value, and then waits for the exit status that `Watch.end_run` sends.
PRINT_AND_WAIT = """
    exec 3<> fifo
    echo "$UNUM_VALUE after [$UNUM_PREVIOUS]"
    read status <&3
    exit $status
"""
ALARM_RAISED = "Alarm watch_failing:"
ALARM_ENDED = "Alarm watch_failing has ended"


def let_time_pass(node, duration):
    """Waits by means of a long poll, which also checks that the value does not change meanwhile."""
    response = node.ask(f"GET /get?after={node.etag()}&wait={duration}")
    assert response.status == 204


def write_and_settle(node, value):
    """Writes a value that a watch must ignore, and gives a faulty watch the time to react."""
    stamp = node.write(value)
    assert stamp is not None
    let_time_pass(node, "300ms")


def await_status(node, phrase):
    until(lambda: phrase in node.ask("GET /status").text)


def await_no_failing_watch(node):
    until(lambda: "watch_failing" not in alarms.raised(node))


# When the command runs


def test_the_command_runs_at_the_start_and_after_each_change_of_the_file(node, start_watch, tmp_path):
    script = 'echo "stamp=$UNUM_GENERATION.$UNUM_VALUE previous=$UNUM_PREVIOUS file=$(cat value) inherited=$INHERITED"'
    watch = start_watch("--file", "value", script=script, INHERITED="yes")
    assert watch.next_line() == f"stamp={node.etag()} previous= file=1 inherited=yes"

    # A write of the same value neither runs the command nor replaces the file. Keep the file open, so that a
    # replacement could not reuse its inode number.
    file = tmp_path / "value"
    with file.open():
        inode = file.stat().st_ino
        write_and_settle(node, 1)
        assert file.stat().st_ino == inode

    stamp = node.write(-2)
    assert watch.next_line() == f"stamp={stamp} previous=1 file=-2 inherited=yes"

    assert watch.next_success() == "unum: sh succeeded, for the value 1"
    assert watch.next_success() == "unum: sh succeeded, for the value -2"


@pytest.mark.parametrize("bit, mask", [(3, 0b1000), (63, -(2**63))], ids=["bit 3", "sign bit"])
@pytest.mark.parametrize(
    "options, line_format",
    [
        pytest.param([], "{value}", id="printing"),
        pytest.param(
            ["--file", "value", "--exec", "sh", "-c", 'echo "$UNUM_VALUE after [$UNUM_PREVIOUS], file $(cat value)"'],
            "{value} after [{previous}], file {value}",
            id="file and command",
        ),
    ],
)
def test_a_watch_of_one_bit_sees_only_the_changes_of_that_bit(node, start_watch, bit, mask, options, line_format):
    watch = start_watch("--bit", bit, *options)
    assert watch.next_line() == line_format.format(value=0, previous="")

    # `mask` is the watched bit. The two lowest bits change too, which the watch must ignore.
    write_and_settle(node, 0b10)
    node.write(mask | 0b10)
    assert watch.next_line() == line_format.format(value=1, previous=0)

    write_and_settle(node, mask | 0b01)
    node.write(0b01)
    assert watch.next_line() == line_format.format(value=0, previous=1)


@pytest.mark.parametrize("last_value", [4, 1], ids=["new value", "original value"])
def test_changes_during_a_run_reach_the_file_at_once_and_cause_one_more_run(node, start_watch, last_value):
    watch = start_watch("--file", "value", script=PRINT_AND_WAIT)
    assert watch.next_line() == "1 after []"

    for value in (2, 3, last_value):
        node.write(value)
        watch.await_file(value)
    watch.end_run(status=0)

    assert watch.next_line() == f"{last_value} after [1]"


def test_a_failed_run_is_retried_with_backoff_even_if_the_value_changes_back(node, start_watch):
    watch = start_watch(script=PRINT_AND_WAIT)
    assert watch.next_line() == "1 after []"
    watch.end_run(status=0)

    node.write(2)
    for backoff in ("1 s", "2 s"):
        assert watch.next_line() == "2 after [1]"
        watch.end_run(status=3)
        assert watch.next_line() == f"unum: sh failed with status 3, for the value 2; trying again within {backoff}"

    # The failed runs may have applied 2 in part, so the command must run for 1 again.
    node.write(1)
    line = watch.next_line()
    while line != "1 after [1]":
        # On a very busy machine, another retry for the value 2 comes first.
        if line == "2 after [1]":
            watch.end_run(status=3)
        line = watch.next_line()


def test_a_command_that_disappears_is_retried(node, start_watch, tmp_path):
    program = tmp_path / "program"
    program.symlink_to("/bin/echo")
    watch = start_watch("--exec", "./program", "ran")
    assert watch.next_line() == "ran"

    program.unlink()
    node.write(2)
    assert watch.next_line().startswith("unum: ./program cannot be started (")

    program.symlink_to("/bin/echo")
    watch.await_line("ran")


# Without a command, a watch prints the values.


def test_a_printing_watch_also_shows_a_write_of_the_same_value(node, start_watch):
    watch = start_watch()
    assert watch.next_line() == "1"

    node.write(1)

    assert watch.next_line() == "1"


def test_a_second_node_with_another_initial_value_is_ignored_until_it_gets_a_write(start, spawn):
    configured = start("--initial", "0")
    unconfigured = start()  # It has the default initial value, 42.

    watch = spawn(f"watch {configured.url} {unconfigured.url}")
    until(lambda: watch.output().startswith("0\n"))

    unconfigured.await_writable()  # This writes 42.
    until(lambda: watch.output().startswith("0\n42\n"))
    assert unconfigured.stamp().generation > 0


@pytest.mark.skipif(os.geteuid() != 0, reason="a PID namespace needs root")
def test_a_printing_watch_stops_on_sigterm_as_pid_1(start_watch):
    watch = start_watch(wrapper=["unshare", "--pid", "--fork", "--kill-child"])
    assert watch.next_line() == "1"
    [unum_pid] = children_of(watch.process.pid)

    os.kill(unum_pid, signal.SIGTERM)

    assert watch.process.wait(DEFAULT_TIMEOUT) == 0


# Reporting failures


def test_systemd_is_told_ready_only_after_a_successful_run(start_watch, systemd, tmp_path):
    watch = start_watch("--file", "value", script=PRINT_AND_WAIT, NOTIFY_SOCKET=systemd.address)

    watch.await_line("1 after []")
    assert not systemd.has_message()
    watch.end_run(status=3)
    assert systemd.receive() == "STATUS=sh failed with status 3, for the value 1"

    watch.await_line("1 after []")
    assert not systemd.has_message()
    watch.end_run(status=0)
    messages = {systemd.receive(), systemd.receive()}
    assert messages == {"READY=1", "STATUS="}  # The empty status clears the error.
    assert (tmp_path / "value").read_text() == "1\n"


def test_a_failing_command_keeps_one_alarm_raised_until_a_run_succeeds(node, start_watch):
    watch = start_watch(script=PRINT_AND_WAIT)
    watch_name = f"sh on {socket.gethostname()}, process {watch.process.pid}"
    assert watch.next_line() == "1 after []"
    await_no_failing_watch(node)

    watch.end_run(status=3)
    await_status(node, f'the watch "{watch_name}" at 127.0.0.1 cannot')
    ended_count = node.log().count(ALARM_ENDED)

    # The alarm lasts through a long retry, a new value and a different failure.
    watch.await_line("1 after []")
    let_time_pass(node, "2s")
    node.write(2)
    watch.end_run(status=4)
    watch.await_line("2 after []")
    assert "watch_failing" in alarms.raised(node)
    assert node.log().count(ALARM_ENDED) == ended_count

    watch.end_run(status=0)
    await_no_failing_watch(node)

    # The watch still follows the node, on a single stream.
    node.await_watchers(1)
    node.write(3)
    assert watch.next_line() == "3 after [2]"


def test_peers_see_a_failing_watch_across_a_reconnect_until_it_recovers(start, spawn, tmp_path):
    node = start(tokens=f"read {'r' * 24}", without_size=True)
    peer = start("--join", node.address)
    not_a_directory = tmp_path / "folder"
    not_a_directory.touch()
    file = not_a_directory / "value"

    def log_shows_raised_alarm():
        log = node.log()
        return log.count(ALARM_RAISED) > log.count(ALARM_ENDED)

    watch = spawn(f"watch {node.url} --token-file {node.directory}/tokens --file {file} --exec true")
    await_status(peer, "watch_failing")

    # New tokens end the stream, so the value 7 can only arrive on a new stream.
    node.reload("tokens", f"read {'s' * 24}")
    until(lambda: "Reloaded the tokens" in node.log())
    until(lambda: peer.write(7))
    until(lambda: "for the value 7" in watch.output())
    until(log_shows_raised_alarm)

    not_a_directory.unlink()
    alarms.await_healthy(peer)
    assert file.read_text() == "7\n"


def test_a_web_page_on_another_site_cannot_report_a_failure(node):
    # A watch reports a failure by opening a stream with ?failing=<its name>.
    response = node.ask("GET /watch?failing=x", "Sec-Fetch-Site: cross-site")

    assert response.status == 403


def test_a_failure_report_is_escaped_and_truncated_and_ends_with_its_stream(start):
    node = start()
    # A newline, an escape character and a quote follow the "a".
    sent_name = "a%0A%1B%22" + "x" * 900
    shown_x_count = 249  # The name is cut after 253 characters, and four precede the first "x".
    shown_name = r"a\u{A}\u{1B}\"" + "x" * shown_x_count + "…"
    expected_detail = f'the watch "{shown_name}" at 127.0.0.1 and 1 more cannot apply the value from n1'

    def alarm_details():
        status = node.ask("GET /status?format=json").json
        return [alarm["detail"] for alarm in status["alarms"]]

    node.watch()  # A healthy watch, which must not be counted.
    node.watch(f"?failing={sent_name}")
    node.watch("?failing=b")
    until(lambda: alarm_details() == [expected_detail])

    node.disconnect()
    await_no_failing_watch(node)


def test_closing_one_failing_watch_keeps_the_report_of_another(start):
    node = start()
    first_stream = node.connect().send("GET /watch?failing=a")
    assert first_stream.head().status == 200
    node.watch("?failing=b")
    await_status(node, 'the watch "a" at 127.0.0.1 and 1 more cannot')

    first_stream.close()

    await_status(node, 'the watch "b" at 127.0.0.1 cannot')


@pytest.mark.parametrize(
    "command, contents, mode, reason",
    [
        ("./job", "#!/bin/sh", 0o644, "(it is not executable; allow that with chmod +x ./job"),
        # The carriage return becomes part of the interpreter's name.
        ("./job", "#!/bin/sh\r\n", 0o755, "(its interpreter is missing;"),
        ("job", "#!/bin/sh", 0o755, "(it is not in PATH; write ./job"),
        ("./other", "", 0o755, "(there is no such program;"),
    ],
)
def test_a_command_that_cannot_start_is_explained_and_raises_the_alarm(
    node, start_watch, tmp_path, command, contents, mode, reason
):
    (tmp_path / "job").touch(mode)
    (tmp_path / "job").write_text(contents)

    watch = start_watch("--exec", command)

    assert reason in watch.next_line()
    await_status(node, f'process {watch.process.pid}" at 127.0.0.1 cannot')


# Timeouts and signals


def test_a_run_that_times_out_and_ignores_sigterm_is_killed_with_its_children(start_watch):
    script = """
        if [ -e tried ]; then echo retried; exit; fi
        trap '' TERM
        touch tried
        sleep 100 &
        echo $$ $!
        wait
    """

    watch = start_watch("--timeout", "1s", script=script)

    shell, child = watch.next_line().split()
    assert watch.next_line() == f"unum: killed sh ({shell}), sleep ({child}), still running 5 s after SIGTERM"
    assert watch.next_line() == "unum: sh took longer than 1 s (--timeout), for the value 1; trying again within 1 s"
    assert watch.next_line() == "retried"
    assert not is_running(shell)
    assert not is_running(child)


def test_a_suspended_run_can_still_clean_up_when_it_times_out(start_watch):
    script = """
        if [ -e tried ]; then exit; fi
        trap 'echo cleaned up; exit' TERM
        echo > tried
        kill -STOP $$
    """

    watch = start_watch("--timeout", "1s", script=script)

    assert watch.next_line() == "cleaned up"


@pytest.mark.parametrize("signal_name", ["TERM", "INT", "HUP", "QUIT"])
def test_a_stop_signal_reaches_the_command_and_no_process_is_left(start_watch, signal_name):
    script = f"""
        trap 'sleep 0.2; echo cleaned up; exit' {signal_name}
        sh -c 'trap "" TERM INT HUP QUIT; echo $$; exec sleep 100' &
        wait
    """
    watch = start_watch(script=script)
    child = watch.next_line()

    watch.process.send_signal(signal.Signals[f"SIG{signal_name}"])

    assert watch.next_line() == "cleaned up"
    assert watch.process.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: not is_running(child))
    child_already_got_sigterm = signal_name == "TERM"
    if not child_already_got_sigterm:
        assert watch.next_line() == f"unum: sending SIGTERM to sleep ({child}), which sh left running"
    assert watch.next_line() == f"unum: killed sleep ({child}), still running 5 s after SIGTERM"


def test_a_watch_under_nohup_ignores_sighup(node, start_watch):
    watch = start_watch(script="echo $UNUM_VALUE", wrapper=["nohup"])
    assert watch.next_line() == "1"

    watch.process.send_signal(signal.SIGHUP)

    for value in (2, 3):
        node.write(value)
        assert watch.next_line() == str(value)


# Leftover processes and daemons


def test_a_leftover_process_gets_time_to_clean_up_that_does_not_count_against_the_timeout(node, start_watch):
    script = """
        echo "$UNUM_VALUE after [$UNUM_PREVIOUS]"
        if [ $UNUM_VALUE = 2 ]; then exit; fi
        (
          trap 'sleep 0.5; echo cleaned up; exit' TERM
          read line <> fifo  # Blocks, because nobody writes.
        ) &
    """

    watch = start_watch("--timeout", "2s", script=script)

    assert watch.next_line() == "1 after []"
    assert watch.next_line().endswith("which sh left running; start it with setsid if it should stay")
    assert watch.next_line() == "cleaned up"
    # The first run has counted as a success, so 1 is the previous value.
    node.write(2)
    assert watch.next_line() == "2 after [1]"


def test_a_failed_run_leaves_no_child_behind(start_watch):
    watch = start_watch(script="sleep 100 & echo $!; exit 1")

    child = watch.next_line()

    until(lambda: not is_running(child))


def test_a_daemon_that_detaches_shortly_after_the_commands_exit_is_spared(node, start_watch):
    script = """
        if [ $UNUM_VALUE = 2 ]; then echo second run; exit; fi
        (
          while kill -0 $$ 2> /dev/null; do continue; done  # Wait until the main shell has exited.
          sleep 0.2
          exec setsid sleep 100
        ) &
        echo $!
    """
    watch = start_watch(script=script)
    daemon = int(watch.next_line())

    node.write(2)

    assert watch.next_line() == "second run"
    assert is_running(daemon)
    os.kill(daemon, signal.SIGKILL)


def test_interrupting_a_run_ends_its_daemon_but_not_an_earlier_runs(node, start_watch):
    script = """
        daemon=$(setsid --fork sh -c 'echo $$; exec sleep 100 > /dev/null')
        echo $daemon
        if [ $UNUM_VALUE = 2 ]; then sleep 100; fi
    """
    watch = start_watch(script=script)
    first_daemon = int(watch.next_line())
    node.write(2)
    second_daemon = int(watch.next_line())

    watch.stop()

    assert is_running(first_daemon)
    assert not is_running(second_daemon)
    os.kill(first_daemon, signal.SIGKILL)


def test_interrupting_a_run_spares_a_worker_that_an_earlier_daemon_has_started_meanwhile(node, start_watch, tmp_path):
    # The worker loses its parent at once, so the watch adopts it during the second run.
    (tmp_path / "daemon.sh").write_text("""
        echo started
        read line < fifo
        worker=$(sleep 100 > /dev/null & echo $!)
        echo $worker
    """)
    script = """
        if [ $UNUM_VALUE = 1 ]; then
          setsid --fork sh daemon.sh
        else
          echo start a worker > fifo
          sleep 100
        fi
    """
    watch = start_watch(script=script)
    assert watch.next_line() == "started"
    node.write(2)
    worker = int(watch.next_line())

    watch.stop()

    assert is_running(worker)
    os.kill(worker, signal.SIGKILL)


# A Python script that runs its arguments as a subreaper: a process that adopts orphans, as PID 1 does.
EXEC_AS_SUBREAPER = """
import ctypes, os, sys

PR_SET_CHILD_SUBREAPER = 36
ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
os.execv(sys.argv[1], sys.argv[1:])
"""


def test_a_watch_reaps_orphans_during_a_run_and_still_gets_the_commands_status(start_watch):
    script = f"""
        if [ ! -e tried ]; then
          touch tried
          (setsid sleep 100 & echo $!)
        fi
        {PRINT_AND_WAIT}
    """
    watch = start_watch(script=script, wrapper=[sys.executable, "-c", EXEC_AS_SUBREAPER])
    orphan = int(watch.next_line())
    assert watch.next_line() == "1 after []"
    assert parent_of(orphan) == watch.process.pid

    os.kill(orphan, signal.SIGKILL)
    until(lambda: not Path(f"/proc/{orphan}").exists())

    watch.end_run(status=3)
    assert watch.next_line().startswith("unum: sh failed with status 3")


# The command line


def test_all_arguments_after_exec_belong_to_the_command(start_watch):
    arguments = ["--file", "a", "--file", "--help", "-h", "--version", "--", "-5", "", "two words", "--exec=b"]
    placeholders = "|".join("%s" for _ in arguments)

    watch = start_watch("--exec", "printf", f"{placeholders}\n", *arguments)

    assert watch.next_line().split("|") == arguments


@pytest.mark.parametrize(
    "options, message",
    [
        (["--exec"], "--exec"),
        (["--exec", ""], "--exec: names no command"),
        (["a b", "--file", "value"], "is not the address of a node"),
        (["--token-file", "", "--file", "value"], "names no file"),
        (["--timeout", "5s"], "--timeout 5s: there is no command"),
        (["--timeout", "0", "--exec", "true"], "--timeout 0: "),
        (["--file", "fifo"], "--file fifo: is not a regular file"),
        (["--file", "."], "--file .: is not a regular file"),
        (["--file", "a", "--file", "b"], "--file: given more than once"),
    ],
)
def test_a_usage_error_is_one_line(start_watch, options, message):
    watch = start_watch(*options)

    assert message in watch.next_line()
    assert watch.process.wait(DEFAULT_TIMEOUT) == ExitStatus.USAGE
    assert watch.lines.empty()
