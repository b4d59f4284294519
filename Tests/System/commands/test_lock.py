"""`unum lock` on real processes: its statuses, that no command outlives its lock, and its recipe.

Lost and late responses are in LeaseTests.swift, where a fake decides what becomes of each write.
"""

import contextlib
import itertools
import json
import os
import pathlib
import pty
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import time

import pytest

from unum_harness.commands import (
    ExitStatus,
    assert_fails,
    bash_wrapper,
    require_tool,
    run,
    unum,
    write_secret,
)
from unum_harness.processes import Process, children_of, is_running, parent_of
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

RECIPE = ROOT / "deploy/examples/single-active-service"
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
# It prints the number of a child that only SIGKILL ends, and a line for each SIGTERM.
STUBBORN = "trap '' TERM; sleep 100 & trap 'echo notice' TERM; echo $!; while :; do wait; done"
# It starts a daemon, which prints its number.
DAEMON = "setsid -f sh -c 'echo $$; exec sleep 100 > /dev/null 2>&1'"

# It prints all that it can see of its process, but for its family, Unum's variables, and the signals that may be reset.
PROBE = r"""
import json, os, pathlib, re, sys
own = pathlib.Path("/proc/self")
status = dict(re.findall(r"(\w+):(.*)", (own / "status").read_text()))
print(json.dumps({
    "descriptors": {file.name: re.sub(r"\d", "", os.readlink(file)) for file in list((own / "fd").iterdir()) if file.exists()},
    "arguments": sys.argv, "directory": os.getcwd(), "limits": (own / "limits").read_text(),
    "variables": sorted(item for item in os.environ.items()
                        if not re.match(r"UNUM_(FENCING_TOKEN|RUN_\d+|VALUE|GENERATION|PREVIOUS)$", item[0])),
    "priority": [os.nice(0), os.sched_getscheduler(0), os.popen("ionice").read(), (own / "oom_score_adj").read_text()],
    "ignores SIGHUP and those of glibc": int(status["SigIgn"], 16) & 0x180000001,
    "status": [status[key] for key in ("Umask", "Uid", "Gid", "Groups", "CapEff", "NoNewPrivs", "Cpus_allowed")]}), flush=True)
os._exit(3)
"""


@pytest.fixture(scope="module")
def shared_voter(start_shared):
    return start_shared("--voters", "a", name="a", disk=True).await_writable()


@pytest.fixture
def voter(shared_voter):
    """A cluster of one voter, with a free lock."""
    until(lambda: shared_voter.ask("POST /set/0").status == 200)
    return shared_voter


@pytest.fixture
def lock(voter, loopback):
    """Starts a script under the lock, with pipes for all three streams."""

    def start(script, *options, wrapper=(), shell="sh"):
        return loopback.spawn([PROGRAM, "lock", *options, voter.url, "--", *wrapper, shell, "-c", script], **PIPES)

    return start


def kill_with_children(process):
    """As circus does it. The process is stopped first, so that it cannot notice the end of a child."""
    os.kill(process, signal.SIGSTOP)
    for victim in [*children_of(process), process]:
        os.kill(victim, signal.SIGKILL)


def test_the_command_gets_input_and_a_rising_token_and_its_status_is_passed_on(lock, voter):
    tokens = []
    for end, status in ("exit 0", 0), ("exit 7", 7), ("exit 130", 130), ("kill -9 $$", 137):
        process = lock(f"read word; echo $word $UNUM_FENCING_TOKEN; {end}")
        output, errors = process.communicate("hello\n", DEFAULT_TIMEOUT)
        assert (process.returncode, output.split()[0], errors, voter.linearizable_read().json["value"]) == (
            status,
            "hello",
            "",
            0,
        )
        tokens.append(int(output.split()[1]))
    assert tokens == sorted(set(tokens))
    assert (
        unum(
            ["lock", voter.url, "--", "sh", "-c", "echo $# $UNUM_FENCING_TOKEN", *"x" * 50_001], UNUM_FENCING_TOKEN="0"
        ).stdout
        == f"50000 {tokens[-1] + 2}\n"
    )
    assert unum(f"lock {voter.url} -- echo -- --help --for --for").stdout == "-- --help --for --for\n"


def test_only_a_few_of_many_waiters_race_at_each_release(lock, voter):
    def lost_races():
        return voter.metrics().get('unum_http_requests_total{route="set",status="412"}', 0)

    voter.ask("POST /set/5?for=1h&then=0")
    # With a long lease, a slow attempt is not sent again, which would count twice.
    waiters = [lock("sleep 0.1", "--for", "100s") for _ in range(40)]
    assert all("waiting" in waiter.stderr.readline() for waiter in waiters)
    voter.await_watchers(40)
    before = lost_races()
    voter.write(0)
    assert [waiter.wait(3 * DEFAULT_TIMEOUT) for waiter in waiters] == [0] * 40
    # If all raced each time, they would lose 780 races.
    assert 0 < lost_races() - before < 780 / 2


def test_each_reason_not_to_run_has_its_status(voter, node):
    for line in "", "true", "--for 500ms -- true", "--no-wait --timeout 1s -- true", "--at-least 0 -- true":
        assert_fails(unum(f"lock {voter.url} {line}"), ExitStatus.USAGE)
    assert "needs voters" in assert_fails(unum(f"lock {node.url} -- echo ran"), ExitStatus.UNAVAILABLE)
    assert "nobody listens" in assert_fails(unum("lock 127.0.0.1:1 -- echo ran"), ExitStatus.UNAVAILABLE)
    assert "no such program" in assert_fails(unum(f"lock --at-least 1h {voter.url} -- missing"), ExitStatus.NOT_STARTED)
    assert voter.linearizable_read().json["value"] == 0
    for write, words in ("5", "has no timer"), ("5?for=1h&then=6", "ends in 6"), ("5?for=1h&then=0", "holds the lock"):
        voter.ask(f"POST /set/{write}")
        for option in "--no-wait", "--timeout 1s", "--no-wait --quiet", "--timeout 1s --quiet":
            done = unum(f"lock {option} {voter.url} -- echo ran")
            assert (done.returncode, done.stdout) == (ExitStatus.NOT_ACQUIRED, "")
            assert done.stderr == "" if "quiet" in option and "holds" in words else words in done.stderr


@pytest.mark.parametrize(
    "caller",
    [
        'UNUM_FENCING_TOKEN_FILE=a UNUM_VALUES=b exec "$@"',
        'ulimit -Sn 12; umask 077; exec nice -n 7 ionice -c3 taskset 1 "$@"',
        """exec 3< /dev/zero 5> /dev/null 200< /; ulimit -Sn 100 -Ss 4000; exec env $'WORD=\\xe9' $'\\xff.x=' "$@" $'\\xe9' '' """,
        'exec 2>&-; exec chrt --batch 0 env --ignore-signal=HUP,CHLD,PIPE --block-signal=TERM "$@"',
    ],
    ids=["plain", "priorities", "descriptors and bytes", "signals"],
)
def test_a_command_sees_what_it_would_under_flock(voter, tmp_path, caller):
    (tmp_path / "probe.py").write_text(PROBE)
    # It has no first line for an interpreter, which `execvp` forgives.
    (tmp_path / "script").write_text(f'exec {sys.executable} probe.py "$@"')
    (tmp_path / "script").chmod(0o755)

    def seen(*wrapper):
        with Process(
            [*bash_wrapper(caller), *wrapper], cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        ) as process:
            view = json.loads(process.stdout.readline())
            if "watch" in wrapper:
                process.terminate()
            assert process.wait(DEFAULT_TIMEOUT) == 3 or "lock" not in wrapper
        return view

    for command in [sys.executable, "probe.py"], ["./script"]:
        expected = seen("flock", "--close", "script", *command)
        assert seen(PROGRAM, "lock", voter.url, "--", *command) == expected
        assert seen(PROGRAM, "watch", voter.url, "--exec", *command) == expected


@pytest.mark.parametrize("name", ["INT", "QUIT", "TERM", "HUP", "USR1", "USR2"])
def test_a_signal_goes_where_it_would_without_the_lock(lock, name):
    # A process takes lower numbers first. So the worker reports SIGWINCH only after any signal that has reached it before.
    holder = lock(
        f"""import os, signal
wanted = {{signal.SIG{name}, signal.SIGWINCH}}
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
worker = os.fork()
worker and print(flush=True)
print(signal.sigwait(wanted).name, flush=True)
worker and (os.kill(worker, signal.SIGWINCH), os.wait())""",
        shell=sys.executable,
    )
    holder.stdout.readline()
    holder.send_signal(signal.Signals[f"SIG{name}"])
    assert holder.communicate(timeout=DEFAULT_TIMEOUT)[0].split() == [
        f"SIG{name}",
        f"SIG{name}" if name in ("INT", "QUIT") else "SIGWINCH",
    ]


@pytest.mark.parametrize("second", [None, signal.SIGTERM, signal.SIGINT])
def test_after_sigterm_the_lock_is_kept_until_the_group_is_empty_or_another_signal_kills_it(lock, voter, second):
    holder = lock(
        "exec 3<&0; (trap '' INT; trap 'echo stopping' TERM; echo; until read end <&3; do :; done; echo clean) & wait"
    )
    holder.stdout.readline()
    holder.terminate()
    assert holder.stdout.readline() == "stopping\n" and "setsid" not in holder.stderr.readline()
    assert "another SIGTERM" in holder.stderr.readline() and voter.linearizable_read().json["value"] != 0
    if second:
        holder.send_signal(second)
        holder.wait(DEFAULT_TIMEOUT)
    assert holder.communicate("\n", DEFAULT_TIMEOUT)[0] == ("" if second else "clean\n")
    assert (holder.returncode, voter.linearizable_read().json["value"]) == (143, 0)


def test_a_signal_ends_a_wait_and_reaches_a_command_and_the_next_waiter_follows(lock):
    holder = lock("trap 'exit 3' INT; echo; while :; do sleep 0.05; done", "--for", "1h")
    holder.stdout.readline()
    impatient, patient = lock("echo ran"), lock("echo ran")
    assert "waiting" in impatient.stderr.readline() and "waiting" in patient.stderr.readline()
    impatient.terminate()
    assert (impatient.wait(DEFAULT_TIMEOUT), impatient.stdout.read(), patient.poll()) == (143, "", None)
    holder.send_signal(signal.SIGINT)
    assert (holder.wait(DEFAULT_TIMEOUT), patient.wait(DEFAULT_TIMEOUT), patient.stdout.read()) == (3, 0, "ran\n")


@pytest.mark.parametrize("before", [(), ("timeout", "100")], ids=["plain", "with a group of its own"])
def test_a_killed_supervisor_takes_the_whole_run_along(lock, before):
    holder = lock(STUBBORN, wrapper=before)
    child = int(holder.stdout.readline())
    holder.terminate()
    assert holder.stdout.readline() == "notice\n" and is_running(child)
    kill_with_children(holder.pid)
    until(lambda: not is_running(child))


def wrappers(address):
    """Commands that run their arguments in another process group or session. `su` passes them on to a shell."""
    return {
        "su": ["su", "root", "-s", "/bin/sh", "-c", '"$@"; true', "--", "sh"],
        "timeout": ["timeout", "1000"],
        "job control": ["bash", "-c", 'set -m; "$@" & wait', "bash"],
        "watch": [PROGRAM, "watch", "--timeout", "1h", address, "--exec"],
    }


@pytest.mark.parametrize("wrapper", wrappers(""))
@pytest.mark.parametrize("end", ["lost", "killed", "killed with its children"])
def test_a_run_ends_with_all_its_descendants_in_whichever_group(lock, voter, wrapper, end):
    holder = lock(
        "trap '' TERM; sleep 100 & echo $!; setsid sleep 100 & echo $!; wait",
        "--for",
        "3s",
        wrapper=wrappers(voter.url)[wrapper],
    )
    children = [int(holder.stdout.readline()) for _ in range(2)]
    if end == "lost":
        voter.ask("POST /set/7")
        assert holder.wait(DEFAULT_TIMEOUT) == ExitStatus.LOCK_LOST and not any(map(is_running, children))
    else:
        holder.kill() if end == "killed" else kill_with_children(holder.pid)
        until(lambda: not any(map(is_running, children)))


def test_a_killed_supervisor_takes_orphans_in_other_sessions_along_but_no_other_run(lock):
    finished = lock(DAEMON, "--keep-daemons")
    spared = int(finished.stdout.readline())
    assert finished.wait(DEFAULT_TIMEOUT) == 0
    holder = lock(f"echo $({DAEMON}); read end")
    orphan = int(holder.stdout.readline())
    holder.kill()
    until(lambda: not is_running(orphan))
    assert is_running(spared) and "(stopped)" not in pathlib.Path(f"/proc/{spared}/status").read_text()
    os.kill(spared, signal.SIGKILL)


def test_the_watchdog_is_told_of_daemons_without_the_marker_and_of_their_end(lock):
    holder = lock(f"echo $$; read go; echo $(env -i {DAEMON}) $(env -i {DAEMON}); read end")
    command = int(holder.stdout.readline())
    (watchdog,) = children_of(os.getpgid(command))
    # While the watchdog is stopped, the test reads its pipe. It then puts the last line back.
    os.kill(watchdog, signal.SIGSTOP)
    try:
        until(lambda: "(stopped)" in pathlib.Path(f"/proc/{watchdog}/status").read_text())
        with open(f"/proc/{watchdog}/fd/0", "r+b", buffering=0) as pipe:

            def line_with(*processes):
                line = pipe.readline() if select.select([pipe], [], [], 0)[0] else b""
                return set(map(int, line.split())) == set(processes) and line

            print(file=holder.stdin, flush=True)
            daemon, ended = map(int, holder.stdout.readline().split())
            until(lambda: line_with(command, daemon, ended))
            os.kill(ended, signal.SIGKILL)
            pipe.write(b"\n" + until(lambda: line_with(command, daemon)))
    finally:
        os.kill(watchdog, signal.SIGCONT)
    holder.kill()
    until(lambda: not is_running(daemon))


def test_a_client_does_not_warn_of_the_variables_that_its_lock_has_set(voter):
    done = unum(f"lock {voter.url} -- {PROGRAM} get {voter.url}")
    assert (done.returncode, done.stderr) == (0, "")


def test_the_watchdog_stops_the_commands_descendants_and_group_before_it_searches_the_host(voter, loopback, tmp_path):
    # The search waits for as long as this file exists.
    (slow := tmp_path / "grep").write_text(f"#!/bin/sh\nwhile [ -e {slow} ]; do sleep 0.05; done")
    slow.chmod(0o755)
    script = "echo $$ $(trap '' HUP; sleep 100 > /dev/null & echo $!); setsid sh -c 'sleep 100 & echo $$ $!; wait'"
    holder = loopback.spawn(
        [
            "unshare",
            "--mount",
            "sh",
            "-c",
            f'mount --bind {slow} /bin/grep && exec "$@"',
            "sh",
            PROGRAM,
            "lock",
            voter.url,
            "--",
            "sh",
            "-c",
            script,
        ],
        **PIPES,
    )
    processes = [int(word) for _ in range(2) for word in holder.stdout.readline().split()]
    assert len(processes) == 4
    holder.kill()
    try:
        until(lambda: all("(stopped)" in pathlib.Path(f"/proc/{process}/status").read_text() for process in processes))
    finally:
        slow.unlink()
    until(lambda: not any(map(is_running, processes)))


def test_the_watchdog_finds_an_orphan_without_the_marker_by_its_session(lock):
    holder = lock(
        "echo $(bash -c 'set -m; sleep 100 > /dev/null & echo $!'); read end", wrapper=["env", "-i", "setsid"]
    )
    orphan = int(holder.stdout.readline())
    holder.kill()
    until(lambda: not is_running(orphan))


@pytest.mark.parametrize("status", [0, 1])
def test_a_daemon_is_ended_before_the_release_and_is_named_with_the_option(lock, status):
    holder = lock(f"echo $({DAEMON}); exit {status}")
    daemon = int(holder.stdout.readline())
    assert (lock(f"! grep -s ') [^Z]' /proc/{daemon}/stat").wait(DEFAULT_TIMEOUT), holder.wait(DEFAULT_TIMEOUT)) == (
        0,
        status,
    )
    assert re.search(rf"sleep \({daemon}\).*--keep-daemons", holder.stderr.read())


@pytest.mark.parametrize(
    "start, status",
    [("setsid -f {}", 0), ("(setsid {}; true) &", 0), ("setsid -f {}", 124)],
    ids=["orphan", "child of a process that is left", "after a timeout"],
)
def test_a_daemon_that_refuses_signals_keeps_the_lock_only_if_the_command_was_interrupted(
    voter, loopback, start, status
):
    script = (
        start.format("setpriv --reuid 65534 sh -c 'echo $$; exec sleep 100 > /dev/null 2>&1'")
        + f"\nread end; exit {status}"
    )
    holder = loopback.spawn(
        ["setpriv", "--bounding-set", "-kill", PROGRAM, "lock", voter.url, "--", "sh", "-c", script], **PIPES
    )
    daemon = int(holder.stdout.readline())
    try:
        print(file=holder.stdin, flush=True)
        if status == 0:
            assert holder.wait(DEFAULT_TIMEOUT) == 0 and re.search(
                rf"not permitted to signal \w+ \({daemon}\)", holder.stderr.read()
            )
        else:
            assert "sending SIGTERM" in holder.stderr.readline() and "still running" in holder.stderr.readline()
        assert (voter.linearizable_read().json["value"] == 0) == (status == 0)
    finally:
        os.kill(daemon, signal.SIGKILL)
    assert holder.wait(DEFAULT_TIMEOUT) == status


def test_only_a_run_that_ends_by_itself_leaves_a_daemon(lock):
    daemon = f"{DAEMON}; read end"
    finished = lock(daemon, "--keep-daemons")
    spared = int(finished.stdout.readline())
    assert finished.communicate("\n", DEFAULT_TIMEOUT)[1] == "" and finished.returncode == 0 and is_running(spared)
    os.kill(spared, signal.SIGKILL)
    stopped = lock(daemon, "--keep-daemons")
    ended = int(stopped.stdout.readline())
    stopped.terminate()
    assert stopped.wait(DEFAULT_TIMEOUT) == 143 and not is_running(ended)


def test_a_command_that_exits_with_0_at_sigterm_leaves_no_daemon(lock):
    holder = lock(f"trap 'exit 0' TERM; {DAEMON}; read end", "--keep-daemons")
    daemon = int(holder.stdout.readline())
    holder.terminate()
    assert holder.wait(DEFAULT_TIMEOUT) == 0 and not is_running(daemon)


def test_a_shell_that_reports_a_signal_in_its_status_leaves_no_daemon(lock):
    holder = lock(f"{DAEMON}; read end; sh -c 'kill $$'; exit $?", "--keep-daemons")
    daemon = int(holder.stdout.readline())
    holder.communicate("\n", DEFAULT_TIMEOUT)
    assert holder.returncode == 143 and not is_running(daemon)


def test_a_supervisor_that_is_killed_after_the_commands_end_takes_what_is_left_along(lock):
    # The child has a group of its own, and its parent has ended.
    holder = lock("set -m; trap '' TERM; sleep 100 & echo $!", shell="bash")
    child = int(holder.stdout.readline())
    assert "sending SIGTERM" in holder.stderr.readline()
    holder.kill()
    until(lambda: not is_running(child))


def test_what_is_left_after_timeout_has_ended_su_is_no_daemon(lock):
    su = wrappers("")["su"]
    holder = lock("trap '' TERM; echo $$ $PPID; exec sleep 100", "--keep-daemons", wrapper=["timeout", "1000", *su])
    job, shell = map(int, holder.stdout.readline().split())
    timeout = parent_of(parent_of(shell))
    os.kill(timeout, signal.SIGALRM)
    assert holder.wait(DEFAULT_TIMEOUT) == 124 and not is_running(job)


def test_a_watchdog_spares_a_bystander_with_a_line_break_in_its_name(lock):
    naming = "open('/proc/self/comm', 'w').write('a\\nb'); print(flush=True); print(input())"
    with Process([sys.executable, "-c", naming], **PIPES) as bystander:
        bystander.stdout.readline()
        holder = lock(STUBBORN)
        child = int(holder.stdout.readline())
        holder.kill()
        until(lambda: not is_running(child))
        assert bystander.communicate("alive\n", DEFAULT_TIMEOUT)[0] == "alive\n"


def test_the_daemon_of_a_finished_run_outlives_a_later_run_that_is_ended(node):
    node.ask("POST /set/1")
    script = "setsid -f sh -c 'echo $$; exec sleep 100 > /dev/null' | cat; [ $UNUM_VALUE = 1 ] || sleep 100"
    with Process([PROGRAM, "watch", node.url, "--exec", "sh", "-c", script], stdout=subprocess.PIPE) as watch:
        first = int(watch.stdout.readline())
        node.ask("POST /set/2")
        second = int(watch.stdout.readline())
        watch.terminate()
    assert is_running(first) and not is_running(second)
    os.kill(first, signal.SIGKILL)


def test_a_process_that_an_earlier_runs_daemon_starts_is_no_part_of_a_later_run(node, tmp_path):
    node.ask("POST /set/1")
    os.mkfifo(tmp_path / "reload")
    # The daemon's worker loses its parent during the second run, and so becomes a child of the watch.
    (tmp_path / "daemon").write_text("echo started; read line < reload; echo $(sleep 100 > /dev/null & echo $!)")
    script = "if [ $UNUM_VALUE = 1 ]; then setsid -f sh daemon; else echo > reload; sleep 100; fi"
    command = [PROGRAM, "watch", node.url, "--exec", "sh", "-c", script]
    with Process(command, stdout=subprocess.PIPE, cwd=tmp_path) as watch:
        watch.stdout.readline()
        node.ask("POST /set/2")
        worker = int(watch.stdout.readline())
        watch.terminate()
    assert is_running(worker)
    os.kill(worker, signal.SIGKILL)


def test_a_run_leaves_no_zombie_where_the_first_process_reaps_nothing(voter):
    script = f"""import glob, subprocess
subprocess.run([{PROGRAM!r}, "lock", {voter.url!r}, "--", "sh", "-c", "true &"], check=True)
print(glob.glob("/proc/[0-9]*"))"""
    assert run(["unshare", "--pid", "--fork", "--mount-proc", sys.executable, "-c", script]) == "['/proc/1']"


def test_a_holder_that_did_not_run_says_so(lock, voter):
    holder = lock("echo; sleep 100", "--for", "1s")
    holder.stdout.readline()
    holder.pause()
    until(lambda: voter.linearizable_read().json["value"] == 0)
    holder.resume()
    assert (
        holder.wait(DEFAULT_TIMEOUT) == ExitStatus.LOCK_LOST
        and "this machine slept, or this process was stopped" in holder.stderr.read()
    )


def test_a_watchdog_that_was_killed_during_the_wait_is_replaced(lock, voter):
    voter.ask("POST /set/5")
    holder = lock(STUBBORN)
    holder.stderr.readline()
    pipes = {os.readlink(file) for file in pathlib.Path(f"/proc/{holder.pid}/fd").iterdir()}
    for file in pathlib.Path("/proc").glob("[0-9]*/fd/0"):
        with contextlib.suppress(OSError):
            if os.readlink(file) in pipes and (file.parents[1] / "comm").read_text() == "sh\n":
                os.kill(watchdog := int(file.parts[2]), signal.SIGKILL)
    until(lambda: not is_running(watchdog))
    voter.ask("POST /set/0")
    child = int(holder.stdout.readline())
    holder.kill()
    until(lambda: not is_running(child))


def test_what_a_command_leaves_behind_is_ended_before_the_release(lock):
    holder = lock("sleep 100 & echo $!")
    child = int(holder.stdout.readline())
    assert lock(f"! grep -s ') [^Z]' /proc/{child}/stat").wait(DEFAULT_TIMEOUT) == holder.wait(DEFAULT_TIMEOUT) == 0


@pytest.mark.slow
def test_without_responses_the_group_gets_notice_and_is_gone_before_nine_tenths_even_while_it_stops(lock, voter):
    holder = lock(STUBBORN, "--for", "4s")
    child = int(holder.stdout.readline())
    holder.terminate()
    assert holder.stdout.readline() == "notice\n"
    first = voter.linearizable_read().json["generation"]
    until(lambda: voter.linearizable_read().json["generation"] > first)
    renewed = time.monotonic()
    voter.process.pause()
    try:
        assert holder.stdout.readline() == "notice\n" and is_running(child)
        until(lambda: not is_running(child))
        assert time.monotonic() - renewed < 3.6
        assert holder.wait(DEFAULT_TIMEOUT) == ExitStatus.LOCK_LOST and "not renewed in time" in holder.stderr.read()
    finally:
        voter.process.resume()


def test_a_holder_whose_value_is_replaced_ends_its_command_and_leaves_the_value(lock, voter):
    holder = lock("echo; sleep 100", "--for", "5s")
    holder.stdout.readline()
    voter.ask("POST /set/7")
    assert (holder.wait(DEFAULT_TIMEOUT), voter.linearizable_read().json["value"]) == (ExitStatus.LOCK_LOST, 7)


def test_a_lock_that_is_broken_just_before_the_command_ends_counts_as_lost(lock, voter):
    holder = lock("echo; read end", "--for", "1h")
    holder.stdout.readline()
    voter.ask("POST /set/0")
    assert "has become 0" in holder.communicate("\n", DEFAULT_TIMEOUT)[1] and holder.returncode == ExitStatus.LOCK_LOST


def test_a_silent_node_is_passed_over_and_is_named_as_the_cause_if_it_is_the_only_one(voter):
    with socket.create_server(("127.0.0.1", 0)) as server:
        silent = f"127.0.0.1:{server.getsockname()[1]}"
        for options in "", "--cluster unum --for 1h":
            assert unum(f"lock --no-wait {options} {silent} {voter.url} -- echo ran").stdout == "ran\n"
        done = unum(f"lock --quiet --timeout 200ms {silent} -- echo ran")
        assert done.returncode == ExitStatus.NOT_ACQUIRED and "have not answered" in done.stderr


def test_a_waiter_names_each_new_obstacle(start, spawn, tmp_path):
    tokens, others = f"write {'w' * 24}\nread {'r' * 24}", f"read {'x' * 24}"
    node = start("--voters", "n1", disk=True, tokens=tokens).await_writable(f"Authorization: Bearer {'w' * 24}")
    waiter = spawn(f"lock --token-file {write_secret(tmp_path / 'tokens', tokens)} {node.url} -- true")
    until(lambda: waiter.output().endswith("; waiting\n"))
    for text, ending in (others, "still trying"), (tokens, "waiting"):
        node.reload("tokens", text)
        until(lambda ending=ending: waiter.output().endswith(f"; {ending}\n"))
    node.reload("tokens", others)
    until(lambda: waiter.output().endswith("; still trying\n"))
    node.kill()
    until(lambda: "nobody listens" in waiter.output())


@pytest.mark.parametrize("command, separator", [("lock", "--"), ("watch", "--exec")])
def test_a_missing_command_is_named_although_it_looks_like_a_token(voter, spawn, command, separator):
    output = spawn([command, voter.url, separator, "RotateAllTLSCertificates"]).output
    until(lambda: "RotateAllTLSCertificates" in output())


def test_addresses_in_two_clusters_need_the_name_of_one(voter, start):
    other = start("--cluster", "other", "--voters", "a", "--initial", "0", name="a", disk=True)
    until(lambda: other.linearizable_read().status == 200)
    assert "with --cluster" in assert_fails(unum(f"lock {other.url} {voter.url} -- echo ran"), ExitStatus.UNAVAILABLE)
    # A first address that is slow still decides.
    voter.process.pause()
    with Process([PROGRAM, "lock", voter.url, other.url, "--", "true"], stderr=subprocess.PIPE, text=True) as slow:
        until(lambda: other.metrics().get('unum_http_requests_total{route="readyz",status="200"}') == 2)
        with contextlib.suppress(subprocess.TimeoutExpired):
            slow.wait(0.8)
        voter.process.resume()
        assert "another cluster than 'unum'" in slow.stderr.read()
    assert unum(f"lock --cluster unum {other.url} {voter.url} -- echo ran").stdout == "ran\n" and other.etag() == "0.0"


def test_a_waiter_takes_the_lock_of_a_cluster_that_has_started_over(network, tmp_path):
    # Its watch gets no response, so only the responses of the voters count.
    node = network.host("10.0.0.1/24").start("--voters", "h1", INITIAL_VALUE="50.1", DATA_DIR=tmp_path / "old")
    node.host.drop(f"tcp dport 8080 @ih,0,80 0x{b'GET /watch'.hex()}")
    waiter = node.host.spawn([PROGRAM, "lock", "--", "true"], stderr=subprocess.PIPE, text=True)
    until(lambda: "waiting" in waiter.stderr.readline())
    node.start(INITIAL_VALUE="0", DATA_DIR=tmp_path / "new")
    assert waiter.wait(15) == 0


@contextlib.contextmanager
def at_a_terminal(script):
    """Runs a script. Yields its shell, and a function that waits for a text and then types."""
    ours, its = pty.openpty()
    shell = Process(
        ["setsid", "--ctty", "env", "--default-signal", "bash", "-c", script], stdin=its, stdout=its, stderr=its
    )
    seen = bytearray()

    def shows(text):
        while select.select([ours], [], [], 0)[0]:
            seen.extend(os.read(ours, 4096))
        return text in seen

    def expect(text, reply=b""):
        until(lambda: shows(text))
        os.write(ours, reply)

    try:
        yield shell, expect
    finally:
        shell.kill()
        shell.wait()
        os.close(ours)
        os.close(its)


@pytest.mark.parametrize(
    "before, wrapper",
    [
        ("", ""),
        ("< /dev/null", ""),
        ("", "timeout --foreground 100"),
        ("set -m;", "timeout 100"),
        ("set -m;", "env --ignore-signal=TTIN"),
    ],
)
def test_the_command_can_ask_at_the_terminal_and_gives_it_back(voter, before, wrapper):
    asking = "echo first?; read a < /dev/tty; echo got $a; read a < /dev/tty; echo got $a"
    with at_a_terminal(f"{before} {PROGRAM} lock {voter.url} -- {wrapper} sh -c '{asking}'; read a; echo got $a") as (
        _,
        expect,
    ):
        expect(b"first?", b"one\n")
        # This reply begins with Ctrl-Z.
        expect(b"got one", b"\x1atwo\n")
        expect(b"got two", b"three\n")
        expect(b"got three")


@pytest.mark.parametrize("script, first", [("", "true"), ("set -m;", "read a")], ids=["keeps", "gets back"])
def test_the_rest_of_a_pipeline_has_the_terminal(voter, script, first):
    line = f"{script} {PROGRAM} lock {voter.url} -- sh -c '{first}; yes' | (read y; read a < /dev/tty; echo got $a)"
    with at_a_terminal(line) as (_, expect):
        expect(b"", b"one\none\n")
        expect(b"got one")


@pytest.mark.parametrize("first", ["true", "read a"], ids=["plain", "with the terminal"])
def test_ctrl_c_ends_the_script_around_it_too(voter, first):
    with at_a_terminal(f"{PROGRAM} lock {voter.url} -- sh -c '{first}; echo runs; exec sleep 100'; exit 0") as (
        shell,
        expect,
    ):
        expect(b"", b"\n")
        expect(b"runs", b"\x03")
        assert (shell.wait(DEFAULT_TIMEOUT), voter.linearizable_read().json["value"]) == (-signal.SIGINT, 0)


@pytest.mark.parametrize("first, status", [("read a", 130), ("true", 1), ("read a", 0)])
def test_ctrl_c_ends_the_script_although_the_command_has_caught_it(voter, first, status):
    command = f"""trap "exit {status}" INT; {first}; echo runs; while :; do sleep 0.05; done"""
    with at_a_terminal(f"{PROGRAM} lock {voter.url} -- sh -c '{command}'; echo goes on; exit 0") as (shell, expect):
        expect(b"", b"\n")
        expect(b"runs", b"\x03")
        assert (shell.wait(DEFAULT_TIMEOUT), voter.linearizable_read().json["value"]) == (-signal.SIGINT, 0)


def test_a_command_that_exits_with_0_at_ctrl_c_leaves_no_daemon(voter, tmp_path):
    (script := tmp_path / "script").write_text(
        f"trap 'exit 0' INT; read a; ({DAEMON}) | cat > {tmp_path}/daemon; echo runs; while :; do sleep 0.05; done"
    )
    with at_a_terminal(f"{PROGRAM} lock --keep-daemons {voter.url} -- sh {script}; exit 0") as (shell, expect):
        expect(b"", b"\n")
        expect(b"runs", b"\x03")
        shell.wait(DEFAULT_TIMEOUT)
        assert not is_running(int((tmp_path / "daemon").read_text()))


def test_a_command_that_asks_in_the_background_is_reported_and_gets_its_input_in_the_foreground(voter):
    line = f"set -m; {PROGRAM} lock {voter.url} -- sh -c 'read a; echo got $a' & read key; fg"
    with at_a_terminal(line) as (shell, expect):
        expect(b"is stopped, and keeps the lock", b"\nyes\n")
        expect(b"got yes")
        assert shell.wait(DEFAULT_TIMEOUT) == 0


def test_a_command_gets_its_input_under_sudo_in_a_pipeline(voter, tmp_path):
    (rules := tmp_path / "sudoers").write_text("Defaults use_pty, !fqdn\nroot ALL=(ALL) ALL\n")
    rules.chmod(0o440)
    (script := tmp_path / "script").write_text(f"""set -m; mount --bind {rules} /etc/sudoers
        {require_tool("sudo")} {PROGRAM} lock {voter.url} -- sh -c 'echo Sure?; read a; echo got $a' | cat; true""")
    with at_a_terminal(f"exec unshare --mount bash {script}") as (_, expect):
        expect(b"Sure?", b"yes\n")
        expect(b"got yes")


def cut(host):
    host.drop("iifname eth0")


@pytest.mark.slow
def test_five_contenders_never_overlap_and_the_lock_is_lost_and_left_free_only_when_it_must_be(network, tmp_path):
    lease = 5
    # A sync outlasts a round of copies, which is a tenth of the lease. A renewal may wait for two, as the copies of the one before
    # it get a sync too. So longer syncs would leave the promise, which is for writes that take a fifth of the lease.
    run(
        ["cc", "-shared", "-fPIC", "-o", tmp_path / "disk.so", "-xc", "-"],
        input=f"""#include <unistd.h>
        int fsync(int file) {{ if (!access("{tmp_path}/slow", F_OK)) usleep({lease * 100_000}); return 0; }}
        int fdatasync(int file) {{ return fsync(file); }}""",
    )
    addresses, servers = (
        ["10.0.0.1", "10.0.0.2", "10.0.0.3"],
        [network.host(f"10.0.0.{number}/24") for number in (53, 54)],
    )
    zones = [server.serve_names({"nodes": addresses}) for server in servers]
    nodes = [network.host(f"{address}/24") for address in addresses]
    for host in nodes:
        host.resolv_conf.write_text("nameserver 10.0.0.54\n")
    nodes = [
        host.start(
            "--join",
            "nodes",
            "--voters",
            "h3,h4,h5",
            "--initial",
            "0",
            "--data",
            tmp_path / host.name,
            LD_PRELOAD=tmp_path / "disk.so",
        )
        for host in nodes
    ]
    hosts = [network.host(f"10.0.0.{number}/24") for number in range(11, 16)]
    (file := tmp_path / "turns").touch()
    # A child writes, and ignores SIGTERM. It goes on until the test asks for a clean end.
    append = f"echo $UNUM_FENCING_TOKEN $0 $SUPERVISOR >> {file}"
    script = (
        f"trap '' TERM; (until rm {tmp_path}/end 2> /dev/null; do {append}; sleep 0.02; done) & wait; kill $WRAPPER"
    )
    for index, (host, wrapper) in enumerate(zip(hosts, [[], *wrappers("nodes").values()])):
        host.resolv_conf.write_text("nameserver 10.0.0.53\noptions timeout:1 attempts:1\n")
        command = [
            "sh",
            "-c",
            'export SUPERVISOR=$PPID WRAPPER=$$; exec "$@"',
            "sh",
            *wrapper,
            "sh",
            "-c",
            script,
            str(index),
        ]
        line = shlex.join([PROGRAM, "lock", "--for", f"{lease}s", "nodes", "--", *command])
        host.spawn(["sh", "-c", f"while :; do setpriv --pdeathsig KILL {line}; sleep 0.1; done"])

    def lines():
        return [tuple(map(int, line.split())) for line in file.read_text().split("\n")[:-1]]

    def holder(after=0, timeout=DEFAULT_TIMEOUT):
        """The token, the host and the supervisor in a new line with a greater token than this."""
        count = len(lines())
        return until(lambda: next((line for line in lines()[count:][-1:] if line[0] > after), None), timeout=timeout)

    def await_renewals(count):
        def generation():
            stamps = [node.try_stamp() for node in nodes]
            return max((stamp.generation for stamp in stamps if stamp), default=0)

        last = generation() + count
        until(lambda: generation() >= last)

    def restart(node):
        node.start()
        until(lambda: node.try_ask("GET /get?linearizable").status == 200)

    # A holder keeps its lock through silent name servers, nodes at new addresses, and slow disks.
    first = holder()
    servers[0].drop("udp dport 53")
    await_renewals(9)
    for host in hosts:
        host.resolv_conf.write_text("nameserver 10.0.0.53\nnameserver 10.0.0.54\n")
    for index, node in enumerate(nodes):
        addresses[index] = f"10.0.0.{index + 21}"
        node.kill()
        node.host.run(f"ip address flush dev eth0; ip address add {addresses[index]}/24 dev eth0")
        for replace in zones:
            replace({"nodes": addresses})
        restart(node)
        await_renewals(4)
    (tmp_path / "slow").touch()
    await_renewals(5)
    (tmp_path / "slow").unlink()
    assert holder() == first

    # A free lock is taken within 15 s, after a killed supervisor, a holder that is cut off, and a clean end.
    for node, kill in zip(nodes, [lambda process: os.kill(process, signal.SIGKILL), kill_with_children]):
        token, _, supervisor = holder()
        kill(supervisor)
        token, index, _ = holder(token, timeout=lease + 15)
        node.kill()
        cut(hosts[index])
        token, _, _ = holder(token, timeout=lease + 15)
        hosts[index].drop()
        restart(node)
        cut(node.host)
        (tmp_path / "end").touch()
        holder(token, timeout=15)
        node.host.drop()

    # The lines of two commands at once would alternate.
    turns = [turn for turn, _ in itertools.groupby(lines())]
    tokens = [token for token, _, _ in turns]
    assert tokens == sorted(set(tokens)) and len(tokens) >= 7


def test_the_guides_crontab_line_runs_a_job_once_on_three_hosts_and_mails_nothing(network, tmp_path):
    line = re.search(r"^(?:[\d*/]+ ){5}unum (lock .*) -- ", (ROOT / "deploy/docs/Locks.md").read_text(), re.M)[1]
    nodes = network.cluster(
        3, "--cluster", re.search(r"--cluster (\S+)", line)[1], "--voters", "h1,h2,h3", "--initial", "0", disks=True
    )
    until(lambda: all(node.try_ask("GET /get?linearizable").status == 200 for node in nodes))
    jobs = []
    for node in nodes:
        script = f"sleep {len(jobs)}; {PROGRAM} {line} -- echo ran 2>&1"
        jobs.append(node.host.spawn(["sh", "-c", script], stdout=subprocess.PIPE, text=True))
    assert sorted((job.communicate(timeout=DEFAULT_TIMEOUT)[0], job.returncode) for job in jobs) == [
        ("", 75),
        ("", 75),
        ("ran\n", 0),
    ]


def test_the_recipes_unit_is_valid(tmp_path):
    text = (RECIPE / "scheduler.service").read_text().replace("/usr/bin/unum", PROGRAM)
    (unit := tmp_path / "scheduler.service").write_text(text)
    run([require_tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", unit])


@pytest.mark.slow
def test_the_recipes_service_is_active_on_one_machine_and_moves_when_it_is_stopped(network, tmp_path):
    settings = dict(re.findall(r"^([A-Z_]+)=(.*)", (RECIPE / "README.md").read_text(), re.M))
    unit = dict(re.findall(r"^(\w+)=(.*)", (RECIPE / "scheduler.service").read_text(), re.M))
    command = unit["ExecStart"].replace("/usr/bin/unum", PROGRAM).replace("/usr/local/bin", str(RECIPE)).split()
    names = {f"app{number}": [f"10.0.0.{number}"] for number in (1, 2, 3)}
    nodes, services = {}, {}
    for name, (address,) in names.items():
        host = network.host(f"{address}/24")
        host.set_names(names)
        nodes[name] = host.start(name=name, DATA_DIR=tmp_path / name, **settings)
    for name, node in nodes.items():
        services[name] = node.host.spawn(["env", unit["Environment"], *command], log=tmp_path / f"{name}.out")

    def active():
        return [name for name in services if "Active" in services[name].output()]

    (first,) = until(active)
    # Two renewals, at other nodes, show that the service does not depend on its own.
    nodes.pop(first).kill()
    other = next(iter(nodes.values()))
    generation = other.stamp().generation
    until(lambda: other.stamp().generation >= generation + 2)
    assert active() == [first] and services[first].poll() is None
    services[first].terminate()
    assert services.pop(first).wait(DEFAULT_TIMEOUT) == int(unit["SuccessExitStatus"])
    assert len(until(active)) == 1
