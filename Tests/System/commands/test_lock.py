"""`unum lock` with real processes: its exit statuses, its signals, and that no process outlives the lock.

The *supervisor* is the process of `unum lock`. A *run* is its command with all descendants. A *daemon* is an orphan in
a session of its own. The *watchdog* is a shell that kills the run if the supervisor dies.

LeaseTests.swift tests lost and late responses, with a fake cluster.

The lock is free while the value is 0. A holder takes it with a timed write that reverts to 0, whose duration (`--for`)
is the *lease*. A process is *unmarked* if it lacks the environment variable that identifies its run.
"""

import contextlib
import os
import re
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from unum_harness.commands import ExitStatus, assert_fails, bash_wrapper, run, unum, unum_command, write_secret
from unum_harness.processes import (
    STOPPED_STATES,
    Process,
    children_of,
    is_running,
    kill_with_children,
    parent_of,
    state_of,
)
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until

PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
# The value of a lock that nobody holds.
FREE = 0
# A write that makes the lock look held by somebody else.
HOLD_LOCK = "POST /set/5?for=1h&then=0"
SIGTERM_STATUS = 128 + signal.SIGTERM
# The exit status of `timeout` when the time is up.
TIMED_OUT_STATUS = 124

# Prints the PID of a child that ignores SIGTERM, and then a line for each SIGTERM. Only SIGKILL ends either process.
SURVIVE_SIGTERM = """
    trap '' TERM
    sleep 100 &
    trap 'echo got SIGTERM' TERM
    echo $!
    while true; do wait; done
"""
PRINT_PID_AND_SLEEP = "sh -c 'echo $$; exec sleep 100 > /dev/null 2>&1'"
# Starts a daemon, and prints the daemon's PID once it has detached.
START_DAEMON = f"echo $(setsid --fork {PRINT_PID_AND_SLEEP})"


class Supervisor(Process):
    """A running `unum lock`, with pipes to its three streams. Its command shares these streams."""

    def await_command(self):
        """Waits for a script's `echo started`."""
        line = self.stdout.readline()
        assert line == "started\n"

    def read_pid(self):
        return int(self.stdout.readline())

    def read_pids(self):
        return [int(word) for word in self.stdout.readline().split()]

    def send_line(self):
        """Lets a script continue past its `read line`."""
        self.stdin.write("\n")
        self.stdin.flush()

    def await_exit(self):
        return self.wait(DEFAULT_TIMEOUT)


@pytest.fixture
def lock(voter, loopback):
    """A function that starts `<outer_wrapper> unum lock <options> -- <wrapper> <shell> -c <script>`."""

    def start(script, *options, outer_wrapper=(), wrapper=(), shell="sh"):
        arguments = ["lock", *options, voter.url, "--", *wrapper, shell, "-c", script]
        supervisor = Supervisor(unum_command(arguments, outer_wrapper), **PIPES)
        loopback.sandbox.processes.append(supervisor)
        return supervisor

    return start


def lock_value(voter):
    return voter.linearizable_read().json["value"]


def lock_generation(voter):
    return voter.linearizable_read().json["generation"]


def request_count(node, route, status):
    return node.metrics().get(f'unum_http_requests_total{{route="{route}",status="{status}"}}', 0)


def is_stopped(pid):
    return state_of(pid) in STOPPED_STATES


def await_dead(*pids):
    until(lambda: not any(is_running(pid) for pid in pids))


def fail_if_running(pid):
    """A script that fails if the process exists and is not a zombie (state Z)."""
    return f"! grep --no-messages ') [^Z]' /proc/{pid}/stat"


# Running the command


def test_each_command_gets_stdin_and_a_rising_token_and_its_exit_status_is_passed_on(lock, voter):
    statuses_by_ending = {"exit 0": 0, "exit 7": 7, "exit 130": 130, "kill -KILL $$": 128 + signal.SIGKILL}
    previous_token = 0

    for ending, status in statuses_by_ending.items():
        holder = lock(f"read word; echo $word $UNUM_FENCING_TOKEN; {ending}")
        stdout, stderr = holder.communicate("hello\n", DEFAULT_TIMEOUT)

        word, token = stdout.split()
        assert word == "hello"
        assert int(token) > previous_token
        assert stderr == ""
        assert holder.returncode == status
        assert lock_value(voter) == FREE
        previous_token = int(token)


def test_the_rising_token_replaces_an_inherited_one(voter):
    print_token = f"lock {voter.url} -- printenv UNUM_FENCING_TOKEN"
    first_token = int(unum(print_token).stdout)

    result = unum(print_token, UNUM_FENCING_TOKEN="0")

    # A token is a generation. The release and the next acquisition each add one.
    assert result.stdout == f"{first_token + 2}\n"


def test_the_command_gets_arguments_even_if_there_are_50000(voter):
    count_arguments = bash_wrapper("echo $#")
    arguments = ["x"] * 50_000

    result = unum(["lock", voter.url, "--", *count_arguments, *arguments])

    assert result.stdout == "50000\n"


def test_the_command_gets_arguments_that_look_like_options(voter):
    result = unum(f"lock {voter.url} -- echo -- --help --for --for")

    assert result.stdout == "-- --help --for --for\n"


def test_a_nested_client_does_not_warn_of_the_variables_that_the_lock_sets(voter):
    result = unum(f"lock {voter.url} -- {PROGRAM} get {voter.url}")

    assert result.returncode == 0
    assert result.stderr == ""


# Not running the command


@pytest.mark.parametrize(
    "arguments", ["", "true", "--for 500ms -- true", "--no-wait --timeout 1s -- true", "--at-least 0 -- true"]
)
def test_wrong_arguments_are_a_usage_error(voter, arguments):
    result = unum(f"lock {voter.url} {arguments}")

    assert_fails(result, ExitStatus.USAGE)


def test_the_lock_is_unavailable_without_voters(node):
    result = unum(f"lock {node.url} -- echo ran")

    assert "needs voters" in assert_fails(result, ExitStatus.UNAVAILABLE)


def test_the_lock_is_unavailable_without_a_node():
    result = unum("lock 127.0.0.1:1 -- echo ran")

    assert "nobody listens" in assert_fails(result, ExitStatus.UNAVAILABLE)


def test_a_missing_command_leaves_the_lock_free_despite_at_least(voter):
    # `--at-least 1h` would keep the lock for an hour if the command had started.
    result = unum(f"lock --at-least 1h {voter.url} -- missing")

    assert "no such program" in assert_fails(result, ExitStatus.NOT_STARTED)
    assert lock_value(voter) == FREE


@pytest.mark.parametrize("command, separator", [("lock", "--"), ("watch", "--exec")])
def test_a_missing_command_is_named_although_it_looks_like_a_secret(voter, spawn, command, separator):
    # Error messages hide long words that could be tokens.
    process = spawn([command, voter.url, separator, "RotateAllTLSCertificates"])

    until(lambda: "RotateAllTLSCertificates" in process.output())


@pytest.mark.parametrize("wait_option", ["--no-wait", "--timeout 1s"])
@pytest.mark.parametrize(
    "write, quiet_option, reason",
    [
        (HOLD_LOCK, "", "holds the lock"),
        # These values will never become 0, so they are reported even with --quiet.
        ("POST /set/5", "", "has no timer"),
        ("POST /set/5", "--quiet", "has no timer"),
        ("POST /set/5?for=1h&then=6", "", "ends in 6"),
        ("POST /set/5?for=1h&then=6", "--quiet", "ends in 6"),
    ],
)
def test_a_waiter_that_gives_up_says_why(voter, wait_option, write, quiet_option, reason):
    voter.ask(write)

    result = unum(f"lock {wait_option} {quiet_option} {voter.url} -- echo ran")

    assert result.returncode == ExitStatus.NOT_ACQUIRED
    assert result.stdout == ""
    assert reason in result.stderr


@pytest.mark.parametrize("wait_option", ["--no-wait", "--timeout 1s"])
def test_quiet_prints_nothing_if_the_lock_is_held(voter, wait_option):
    voter.ask(HOLD_LOCK)

    result = unum(f"lock {wait_option} --quiet {voter.url} -- echo ran")

    assert result.returncode == ExitStatus.NOT_ACQUIRED
    assert result.stdout == ""
    assert result.stderr == ""


# Waiting for the lock


def test_only_a_few_of_many_waiters_race_at_each_release(lock, voter):
    waiter_count = 40
    voter.ask(HOLD_LOCK)
    # With a long lease, a slow attempt is not sent again, so no race is counted twice.
    waiters = [lock("sleep 0.1", "--for", "100s") for _ in range(waiter_count)]
    for waiter in waiters:
        assert "waiting" in waiter.stderr.readline()
    voter.await_watchers(waiter_count)
    # A waiter that loses a race gets the status 412 for its conditional write.
    conflicts_before = request_count(voter, route="set", status=412)

    voter.write(FREE)

    for waiter in waiters:
        assert waiter.wait(3 * DEFAULT_TIMEOUT) == 0
    conflicts = request_count(voter, route="set", status=412) - conflicts_before
    conflicts_if_all_raced = sum(range(waiter_count))  # 39 + 38 + … + 0
    assert 0 < conflicts < conflicts_if_all_raced / 2


@pytest.mark.parametrize("options", ["", "--cluster unum --for 1h"])
def test_a_silent_node_is_skipped(voter, silent_address, options):
    result = unum(f"lock --no-wait {options} {silent_address} {voter.url} -- echo ran")

    assert result.stdout == "ran\n"


def test_a_silent_node_is_reported_if_it_is_the_only_one(silent_address):
    result = unum(f"lock --quiet --timeout 200ms {silent_address} -- echo ran")

    assert result.returncode == ExitStatus.NOT_ACQUIRED
    assert "have not answered" in result.stderr


def test_a_waiter_reports_each_change_in_why_it_waits(start, spawn, tmp_path):
    secret = "w" * 24
    tokens = f"write {secret}\nread {'r' * 24}"
    other_tokens = f"read {'x' * 24}"
    token_file = write_secret(tmp_path / "tokens", tokens)
    node = start("--voters", "n1", disk=True, tokens=tokens)
    node.await_writable(f"Authorization: Bearer {secret}")

    # The value is 42, so the lock is not free.
    waiter = spawn(f"lock --token-file {token_file} {node.url} -- true")
    until(lambda: waiter.output().endswith("; waiting\n"))

    node.reload("tokens", other_tokens)
    until(lambda: waiter.output().endswith("; still trying\n"))

    node.reload("tokens", tokens)
    until(lambda: waiter.output().endswith("; waiting\n"))

    node.reload("tokens", other_tokens)
    until(lambda: waiter.output().endswith("; still trying\n"))

    node.kill()
    until(lambda: "nobody listens" in waiter.output())


@contextlib.contextmanager
def paused(node):
    node.process.pause()
    try:
        yield
    finally:
        node.process.resume()


def test_addresses_in_two_clusters_need_a_cluster_name(voter, start, spawn):
    other = start("--cluster", "other", "--voters", "a", "--initial", "0", name="a", disk=True)
    until(lambda: other.linearizable_read().status == 200)

    ambiguous = unum(f"lock {other.url} {voter.url} -- echo ran")
    assert "with --cluster" in assert_fails(ambiguous, ExitStatus.UNAVAILABLE)

    # The first address determines the cluster, even if it responds later than the second.
    with paused(voter):
        delayed = spawn(f"lock {voter.url} {other.url} -- true")
        # Each of the two commands so far probes the other node once.
        until(lambda: request_count(other, route="readyz", status=200) == 2)
        # Give the command time to take the wrong cluster's lock.
        with contextlib.suppress(subprocess.TimeoutExpired):
            delayed.wait(timeout=0.8)
    delayed.wait(DEFAULT_TIMEOUT)
    assert "another cluster than 'unum'" in delayed.output()

    named = unum(f"lock --cluster unum {other.url} {voter.url} -- echo ran")
    assert named.stdout == "ran\n"
    assert other.etag() == "0.0", "nothing was written to the other cluster"


def test_a_waiter_takes_the_lock_of_a_cluster_that_restarts_at_a_lower_generation(host, tmp_path):
    # The cluster starts at generation 50 with the value 1, so the lock is not free.
    node = host.start("--voters", "h1", INITIAL_VALUE="50.1", DATA_DIR=tmp_path / "old")
    # Block the waiter's watch, so that it depends on the voter's responses. `@ih` matches bits of the TCP payload.
    prefix = b"GET /watch"
    prefix_bits = 8 * len(prefix)
    host.drop(f"tcp dport 8080 @ih,0,{prefix_bits} 0x{prefix.hex()}")
    waiter = host.spawn(unum_command("lock -- true"), stderr=subprocess.PIPE, text=True)
    until(lambda: "waiting" in waiter.stderr.readline())

    node.start(INITIAL_VALUE="0", DATA_DIR=tmp_path / "new")

    assert waiter.wait(timeout=15) == 0


# Signals

# A Python script. The command, and then its child, each print the name of the first signal that they receive.
PRINT_FIRST_SIGNALS = """
import os, signal

awaited = [signal.{signal_name}, signal.SIGWINCH]
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
child = os.fork()
if child == 0:
    print(signal.sigwait(awaited).name, flush=True)
else:
    print("started", flush=True)
    print(signal.sigwait(awaited).name, flush=True)
    # Wake the child. Lower signal numbers are delivered first, so SIGWINCH cannot overtake the tested signal.
    os.kill(child, signal.SIGWINCH)
    os.wait()
"""


@pytest.mark.parametrize(
    "signal_name, childs_first_signal",
    [
        # A terminal sends these signals to the whole process group.
        ("SIGINT", "SIGINT"),
        ("SIGQUIT", "SIGQUIT"),
        # These signals reach only the command, so the child's first signal is the one that wakes it.
        ("SIGTERM", "SIGWINCH"),
        ("SIGHUP", "SIGWINCH"),
        ("SIGUSR1", "SIGWINCH"),
        ("SIGUSR2", "SIGWINCH"),
    ],
)
def test_a_signal_goes_where_it_would_without_the_lock(lock, signal_name, childs_first_signal):
    holder = lock(PRINT_FIRST_SIGNALS.format(signal_name=signal_name), shell=sys.executable)
    holder.await_command()

    holder.send_signal(signal.Signals[signal_name])

    stdout, _ = holder.communicate(timeout=DEFAULT_TIMEOUT)
    assert stdout.split() == [signal_name, childs_first_signal]


@pytest.fixture
def stopping_holder(lock, voter):
    """A holder whose command has died of SIGTERM. The command's child keeps running until it reads a line."""
    holder = lock("""
        exec 3<&0  # A background job does not inherit stdin.
        (
          trap '' INT
          trap 'echo stopping' TERM
          echo started
          until read line <&3; do continue; done  # A signal interrupts `read`.
          echo finished
        ) &
        wait
    """)
    holder.await_command()

    holder.terminate()

    assert holder.stdout.readline() == "stopping\n"
    # The supervisor reports the child without advising to detach it, and then says how to end the wait.
    assert "setsid" not in holder.stderr.readline()
    assert "another SIGTERM" in holder.stderr.readline()
    assert lock_value(voter) != FREE
    return holder


def test_after_sigterm_the_lock_is_held_until_the_whole_run_has_exited(stopping_holder, voter):
    stdout, _ = stopping_holder.communicate("\n", DEFAULT_TIMEOUT)

    assert stdout == "finished\n"
    assert stopping_holder.returncode == SIGTERM_STATUS
    assert lock_value(voter) == FREE


@pytest.mark.parametrize("second_signal", [signal.SIGTERM, signal.SIGINT])
def test_a_second_signal_kills_the_rest_of_the_run(stopping_holder, voter, second_signal):
    stopping_holder.send_signal(second_signal)

    assert stopping_holder.await_exit() == SIGTERM_STATUS
    # A child that had survived would print "finished" now.
    stdout, _ = stopping_holder.communicate("\n", DEFAULT_TIMEOUT)
    assert stdout == ""
    assert lock_value(voter) == FREE


def test_a_signal_cancels_a_waiter_and_makes_a_holder_hand_over(lock):
    holder = lock("trap 'exit 3' INT; echo started; while true; do sleep 0.05; done", "--for", "1h")
    holder.await_command()
    cancelled = lock("echo ran")
    successor = lock("echo ran")
    assert "waiting" in cancelled.stderr.readline()
    assert "waiting" in successor.stderr.readline()

    cancelled.terminate()
    assert cancelled.await_exit() == SIGTERM_STATUS
    assert cancelled.stdout.read() == ""
    assert not successor.has_exited()

    holder.send_signal(signal.SIGINT)
    assert holder.await_exit() == 3
    assert successor.await_exit() == 0
    assert successor.stdout.read() == "ran\n"


# Losing the lock


@pytest.mark.slow
@pytest.mark.parametrize("is_stopped_again", [False, True])
def test_a_stopped_holder_wakes_and_ends_its_run_before_the_next_one_begins(lock, voter, is_stopped_again):
    holder = lock(SURVIVE_SIGTERM, "--for", "4s")
    child = holder.read_pid()
    # Each renewal must move the timer, or the holder would wake too early, and keep the lock.
    generation = lock_generation(voter)
    until(lambda: lock_generation(voter) > generation + 1)
    successor = lock(fail_if_running(child))

    holder.pause()
    until(lambda: select.select([holder.stdout], [], [], 0)[0], description="the run gets a signal")
    assert holder.stdout.readline() == "got SIGTERM\n"
    if is_stopped_again:
        holder.send_signal(signal.SIGSTOP)

    assert successor.await_exit() == 0
    assert holder.await_exit() == ExitStatus.LOCK_LOST
    assert "this machine slept, or this process was stopped" in holder.stderr.read()


@pytest.mark.slow
def test_a_holder_says_when_its_renewal_fails_and_when_it_recovers(voter, spawn):
    holder = spawn(["lock", "--for", "15s", voter.url, "--", "sh", "-c", "echo started; exec sleep 100"])
    until(holder.output)

    with paused(voter):
        until(lambda: "cannot renew" in holder.output())
    until(lambda: "renewed" in holder.output())
    holder.terminate()

    assert holder.wait(DEFAULT_TIMEOUT) == SIGTERM_STATUS
    _started, failure, recovery = holder.output().splitlines()
    assert re.fullmatch(
        r"unum: cannot renew the lock, and will end the command in [\d.]+ s .*no node answered", failure
    )
    assert recovery == "unum: renewed the lock, so the command goes on"


@pytest.mark.slow
def test_without_renewals_even_a_stopping_run_is_killed_before_the_lease_ends(lock, voter):
    lease_seconds = 4
    holder = lock(SURVIVE_SIGTERM, "--for", f"{lease_seconds}s")
    child = holder.read_pid()
    holder.terminate()
    assert holder.stdout.readline() == "got SIGTERM\n"
    # Wait for a renewal, which raises the generation and starts a full lease.
    generation = lock_generation(voter)
    until(lambda: lock_generation(voter) > generation)
    renewed_at = time.monotonic()

    with paused(voter):
        # The run gets another SIGTERM first, and SIGKILL later.
        assert holder.stdout.readline() == "got SIGTERM\n"
        assert is_running(child)
        await_dead(child)

        # The last tenth of the lease is a safety margin.
        assert time.monotonic() - renewed_at < 0.9 * lease_seconds
        assert holder.await_exit() == ExitStatus.LOCK_LOST
        assert "not renewed in time" in holder.stderr.read()


def test_a_holder_whose_value_is_overwritten_ends_its_command_and_leaves_the_new_value(lock, voter):
    holder = lock("echo started; sleep 100", "--for", "5s")
    holder.await_command()

    voter.write(7)

    assert holder.await_exit() == ExitStatus.LOCK_LOST
    assert lock_value(voter) == 7


def test_a_lock_that_is_broken_just_before_the_command_exits_counts_as_lost(lock, voter):
    holder = lock("echo started; read line", "--for", "1h")
    holder.await_command()

    voter.write(FREE)
    holder.send_line()

    assert holder.await_exit() == ExitStatus.LOCK_LOST
    assert "has become 0" in holder.stderr.read()


# Descendants in other process groups and sessions


@pytest.fixture(params=["su", "timeout", "job control", "watch"])
def wrapped_holder(request, lock, voter, detaching_wrappers):
    """A holder whose script runs under a wrapper. The script prints the PIDs of two children that ignore SIGTERM."""
    script = """
        trap '' TERM
        sleep 100 &
        first_child=$!
        setsid sleep 100 &
        echo $first_child $!
        wait
    """
    wrappers = detaching_wrappers(voter.url)
    return lock(script, "--for", "3s", wrapper=wrappers[request.param])


def test_all_descendants_die_if_the_lock_is_lost(wrapped_holder, voter):
    child, detached_child = wrapped_holder.read_pids()

    voter.write(7)

    assert wrapped_holder.await_exit() == ExitStatus.LOCK_LOST
    assert not is_running(child)
    assert not is_running(detached_child)


def test_all_descendants_die_if_the_supervisor_is_killed(wrapped_holder):
    child, detached_child = wrapped_holder.read_pids()

    wrapped_holder.kill()

    await_dead(child, detached_child)


def test_all_descendants_die_if_the_supervisor_is_killed_with_its_children(wrapped_holder):
    child, detached_child = wrapped_holder.read_pids()

    kill_with_children(wrapped_holder.pid)

    await_dead(child, detached_child)


# The watchdog


@pytest.mark.parametrize("wrapper", [[], ["timeout", "100"]], ids=["plain", "in its own process group"])
def test_a_run_that_has_survived_sigterm_dies_with_its_killed_supervisor(lock, wrapper):
    holder = lock(SURVIVE_SIGTERM, wrapper=wrapper)
    child = holder.read_pid()
    holder.terminate()
    assert holder.stdout.readline() == "got SIGTERM\n"
    assert is_running(child)

    kill_with_children(holder.pid)

    await_dead(child)


def test_only_the_daemons_of_its_own_run_die_with_a_killed_supervisor(lock):
    earlier_holder = lock(START_DAEMON, "--keep-daemons")
    earlier_daemon = earlier_holder.read_pid()
    assert earlier_holder.await_exit() == 0
    holder = lock(f"{START_DAEMON}; read line")
    daemon = holder.read_pid()

    holder.kill()

    await_dead(daemon)
    assert is_running(earlier_daemon)
    # The watchdog suspends processes before it kills them, and must not even do that.
    assert not is_stopped(earlier_daemon)
    os.kill(earlier_daemon, signal.SIGKILL)


def test_the_watchdog_kills_what_is_left_after_the_command_has_exited(lock):
    # `set -m` gives the child its own process group.
    holder = lock("set -m; trap '' TERM; sleep 100 & echo $!", shell="bash")
    child = holder.read_pid()
    assert "sending SIGTERM" in holder.stderr.readline()

    holder.kill()

    await_dead(child)


@contextlib.contextmanager
def intercepted_stdin(pid):
    """Stops a process, and yields the pipe that is its stdin, for reading and writing."""
    os.kill(pid, signal.SIGSTOP)
    try:
        until(lambda: is_stopped(pid))
        with open(f"/proc/{pid}/fd/0", "r+b", buffering=0) as pipe:
            yield pipe
    finally:
        os.kill(pid, signal.SIGCONT)


def await_pid_list(pipe, expected_pids):
    """Skips lines until one lists exactly these PIDs, and returns that line."""

    def matching_line():
        readable, _, _ = select.select([pipe], [], [], 0)
        if not readable:
            return None
        line = pipe.readline()
        pids = {int(word) for word in line.split()}
        return line if pids == expected_pids else None

    return until(matching_line)


def test_the_watchdog_is_told_when_unmarked_daemons_start_and_exit(lock):
    # `env -i` removes the marker variable, by which the watchdog could find the daemon itself.
    start_unmarked_daemon = f"env -i setsid --fork {PRINT_PID_AND_SLEEP}"
    holder = lock(f"""
        echo $$
        read line
        echo $({start_unmarked_daemon}) $({start_unmarked_daemon})
        read line
    """)
    command = holder.read_pid()
    # The watchdog's parent leads the command's process group.
    [watchdog] = children_of(os.getpgid(command))

    # The supervisor sends the run's PIDs to the watchdog's stdin, as a new line whenever they change.
    with intercepted_stdin(watchdog) as pipe:
        holder.send_line()
        daemon, short_lived_daemon = holder.read_pids()
        await_pid_list(pipe, {command, daemon, short_lived_daemon})

        os.kill(short_lived_daemon, signal.SIGKILL)
        last_line = await_pid_list(pipe, {command, daemon})
        # Put the line back for the watchdog. The newline ends any line that the watchdog has read in part.
        pipe.write(b"\n" + last_line)

    holder.kill()
    await_dead(daemon)


def test_the_watchdog_stops_known_processes_before_it_searches_for_others(lock, tmp_path):
    # The watchdog searches with grep. This replacement hangs until it is deleted.
    hanging_grep = tmp_path / "grep"
    hanging_grep.write_text(f"#!/bin/sh\nwhile [ -e {hanging_grep} ]; do sleep 0.05; done")
    hanging_grep.chmod(0o755)
    replace_grep = bash_wrapper(f'mount --bind {hanging_grep} /bin/grep && exec "$@"')
    script = """
        orphan=$(trap '' HUP; sleep 100 > /dev/null & echo $!)
        echo $$ $orphan
        setsid sh -c 'sleep 100 & echo $$ $!; wait'
    """
    holder = lock(script, outer_wrapper=["unshare", "--mount", *replace_grep])
    command, orphan_in_group = holder.read_pids()
    detached_child, grandchild = holder.read_pids()
    pids = [command, orphan_in_group, detached_child, grandchild]

    holder.kill()

    try:
        until(lambda: all(is_stopped(pid) for pid in pids))
    finally:
        hanging_grep.unlink()
    await_dead(*pids)


def test_the_watchdog_finds_an_unmarked_orphan_by_its_session(lock):
    start_orphan_in_own_group = "bash -c 'set -m; sleep 100 > /dev/null & echo $!'"
    # `env -i` removes the marker, and `setsid` gives the command a session that the orphan shares.
    holder = lock(f"echo $({start_orphan_in_own_group}); read line", wrapper=["env", "-i", "setsid"])
    orphan = holder.read_pid()

    holder.kill()

    await_dead(orphan)


def test_the_watchdog_spares_an_unrelated_process_with_a_line_break_in_its_name(lock, loopback):
    # The watchdog reads /proc line by line, so such a name could confuse it.
    script = r"printf 'a\nb' > /proc/self/comm; echo renamed; read line; echo $line"
    unrelated = loopback.spawn(["sh", "-c", script], **PIPES)
    unrelated.stdout.readline()
    assert Path(f"/proc/{unrelated.pid}/comm").read_text() == "a\nb\n"
    holder = lock(SURVIVE_SIGTERM)
    child = holder.read_pid()

    holder.kill()
    await_dead(child)

    reply, _ = unrelated.communicate("alive\n", DEFAULT_TIMEOUT)
    assert reply == "alive\n"


def shells_reading_from(supervisor):
    """The PIDs of the shells whose stdin is one of the supervisor's pipes."""
    open_files = {link.readlink() for link in Path(f"/proc/{supervisor.pid}/fd").iterdir()}
    pids = []
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # The process may have exited.
            name = (directory / "comm").read_text().strip()
            stdin = (directory / "fd/0").readlink()
            if name == "sh" and stdin in open_files:
                pids.append(int(directory.name))
    return pids


def test_a_watchdog_that_is_killed_during_the_wait_is_replaced(lock, voter):
    voter.write(5)  # The lock is not free, so the supervisor waits.
    supervisor = lock(SURVIVE_SIGTERM)
    assert "waiting" in supervisor.stderr.readline()
    watchdog_pids = shells_reading_from(supervisor)
    assert watchdog_pids

    for pid in watchdog_pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    await_dead(*watchdog_pids)
    voter.write(FREE)

    # Only a new watchdog can kill the child now.
    child = supervisor.read_pid()
    supervisor.kill()
    await_dead(child)


# Leftover processes and daemons


def test_a_leftover_child_is_ended_before_the_release(lock):
    holder = lock("sleep 100 & echo $!")
    child = holder.read_pid()

    successor = lock(fail_if_running(child))

    assert successor.await_exit() == 0
    assert holder.await_exit() == 0


@pytest.mark.parametrize("status", [0, 1])
def test_a_daemon_is_ended_before_the_release_with_a_hint_at_keep_daemons(lock, status):
    holder = lock(f"{START_DAEMON}; exit {status}")
    daemon = holder.read_pid()

    successor = lock(fail_if_running(daemon))

    assert successor.await_exit() == 0
    assert holder.await_exit() == status
    assert re.search(rf"sleep \({daemon}\).*--keep-daemons", holder.stderr.read())


def test_a_run_leaves_no_zombie_even_if_pid_1_reaps_no_orphans(voter):
    command = unum_command(["lock", voter.url, "--", "sh", "-c", "true &"])
    init_script = f"""
import glob, subprocess
subprocess.run({command!r}, check=True)
print(*glob.glob("/proc/[0-9]*"))
"""

    remaining_processes = run(["unshare", "--pid", "--fork", "--mount-proc", sys.executable, "-c", init_script])

    assert remaining_processes == "/proc/1"


# A supervisor without CAP_KILL may not signal another user's process.
WITHOUT_CAP_KILL = ["setpriv", "--bounding-set", "-kill"]
SLEEP_AS_NOBODY = f"setpriv --reuid 65534 {PRINT_PID_AND_SLEEP}"


@pytest.mark.parametrize(
    "start_daemon",
    [
        pytest.param(f"setsid --fork {SLEEP_AS_NOBODY}", id="orphan"),
        pytest.param(f"(setsid {SLEEP_AS_NOBODY}; true) &", id="child of a leftover process"),
    ],
)
def test_an_unkillable_daemon_does_not_keep_the_lock_after_a_normal_exit(lock, voter, start_daemon):
    holder = lock(f"{start_daemon}\nread line", outer_wrapper=WITHOUT_CAP_KILL)
    daemon = holder.read_pid()

    holder.send_line()

    try:
        assert holder.await_exit() == 0
        assert re.search(rf"not permitted to signal \w+ \({daemon}\)", holder.stderr.read())
        assert lock_value(voter) == FREE
    finally:
        os.kill(daemon, signal.SIGKILL)


def test_an_unkillable_daemon_keeps_the_lock_after_a_timeout(lock, voter):
    script = f"setsid --fork {SLEEP_AS_NOBODY}; read line; exit {TIMED_OUT_STATUS}"
    holder = lock(script, outer_wrapper=WITHOUT_CAP_KILL)
    daemon = holder.read_pid()

    holder.send_line()

    try:
        assert "sending SIGTERM" in holder.stderr.readline()
        assert "still running" in holder.stderr.readline()
        assert lock_value(voter) != FREE
    finally:
        os.kill(daemon, signal.SIGKILL)
    assert holder.await_exit() == TIMED_OUT_STATUS


def test_keep_daemons_spares_a_daemon_after_a_normal_exit(lock):
    holder = lock(f"{START_DAEMON}; read line", "--keep-daemons")
    daemon = holder.read_pid()

    _, stderr = holder.communicate("\n", DEFAULT_TIMEOUT)

    assert holder.returncode == 0
    assert stderr == ""
    assert is_running(daemon)
    os.kill(daemon, signal.SIGKILL)


@pytest.mark.parametrize(
    "trap, status",
    [pytest.param("", SIGTERM_STATUS, id="command dies"), pytest.param("trap 'exit 0' TERM;", 0, id="command exits")],
)
def test_keep_daemons_spares_nothing_after_sigterm(lock, trap, status):
    holder = lock(f"{trap} {START_DAEMON}; read line", "--keep-daemons")
    daemon = holder.read_pid()

    holder.terminate()

    assert holder.await_exit() == status
    assert not is_running(daemon)


def test_keep_daemons_spares_nothing_if_the_exit_status_reports_a_signal(lock):
    # The inner shell dies of SIGTERM. The command itself gets no signal, and only passes that status on.
    holder = lock(f"{START_DAEMON}; read line; sh -c 'kill $$'; exit $?", "--keep-daemons")
    daemon = holder.read_pid()

    holder.send_line()

    assert holder.await_exit() == SIGTERM_STATUS
    assert not is_running(daemon)


def test_keep_daemons_does_not_spare_the_job_of_an_su_that_has_timed_out(lock, voter, detaching_wrappers):
    """`su` starts its job in a new session, so the job looks like a daemon once `su` is gone."""
    su_wrapper = detaching_wrappers(voter.url)["su"]
    script = "trap '' TERM; echo $$ $PPID; exec sleep 100"
    holder = lock(script, "--keep-daemons", wrapper=["timeout", "1000", *su_wrapper])
    job_pid, shell_pid = holder.read_pids()
    su_pid = parent_of(shell_pid)
    timeout_pid = parent_of(su_pid)

    os.kill(timeout_pid, signal.SIGALRM)  # This tells `timeout` that the time is up.

    assert holder.await_exit() == TIMED_OUT_STATUS
    assert not is_running(job_pid)
