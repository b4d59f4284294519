"""`unum lock` on real processes: its statuses, that no command outlives its lock, and its recipe.

Lost and late answers are in LeaseTests.swift, where a fake decides what becomes of each write.
"""

import contextlib
import itertools
import os
import pathlib
import pty
import re
import select
import shlex
import signal
import socket
import subprocess
import time

import pytest

from loopback import ENVIRONMENT, JSON, PATIENCE, PROGRAM, ROOT, complaint, run, tool, until, unum

USAGE, UNAVAILABLE, NOT_ACQUIRED, LOST, NOT_STARTED = 64, 69, 75, 76, 127
RECIPE = ROOT / "deploy/examples/single-active-service"
# It prints the number of a child that only SIGKILL ends, and a line for each SIGTERM.
STUBBORN = "trap '' TERM; sleep 100 & trap 'echo notice' TERM; echo $!; while :; do wait; done"


@pytest.fixture(scope="module")
def shared_voter(start_shared):
    return start_shared("--voters", "a", name="a", disk=True).writable()


@pytest.fixture
def voter(shared_voter):
    """A cluster of one voter, with a free lock."""
    until(lambda: shared_voter.ask("POST /set/0").status == 200)
    return shared_voter


@pytest.fixture
def lock(voter):
    """Starts a script under the lock, with pipes for all three streams."""
    started = []

    def start(script, *options, before=()):
        started.append(subprocess.Popen(
            [PROGRAM, "lock", *options, voter.url, "--", *before, "sh", "-c", script], env=ENVIRONMENT, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        return started[-1]

    yield start
    for process in started:
        with process:
            process.kill()


def runs(process):
    with contextlib.suppress(OSError):
        return ") Z" not in pathlib.Path(f"/proc/{process}/stat").read_text()
    return False


def state(voter):
    return voter.ask("GET /get?linearizable", JSON).json


def test_the_command_gets_input_and_a_rising_token_and_its_status_is_passed_on(lock, voter):
    tokens = []
    for end, status in ("exit 0", 0), ("exit 7", 7), ("kill -9 $$", 137):
        process = lock(f"read word; echo $word $UNUM_FENCING_TOKEN; {end}")
        output, errors = process.communicate("hello\n", PATIENCE)
        assert (process.returncode, output.split()[0], errors, state(voter)["value"]) == (status, "hello", "", 0)
        tokens.append(int(output.split()[1]))
    assert tokens == sorted(set(tokens))
    assert unum(f"lock {voter.url} -- echo -- --help --for --for").stdout == "-- --help --for --for\n"


def test_each_reason_not_to_run_has_its_status(voter, node):
    for line in "", "true", "--for 500ms -- true", "--no-wait --timeout 1s -- true":
        complaint(unum(f"lock {voter.url} {line}"), USAGE)
    assert "needs voters" in complaint(unum(f"lock {node.url} -- echo ran"), UNAVAILABLE)
    assert "nobody listens" in complaint(unum("lock 127.0.0.1:1 -- echo ran"), UNAVAILABLE)
    assert "no such program" in complaint(unum(f"lock {voter.url} -- missing"), NOT_STARTED)
    assert state(voter)["value"] == 0
    for write, words in ("5", "has no timer"), ("5?for=1h&then=6", "ends in 6"), ("5?for=1h&then=0", "holds the lock"):
        voter.ask(f"POST /set/{write}")
        for option in "--no-wait", "--timeout 1s":
            done = unum(f"lock {option} {voter.url} -- echo ran")
            assert (done.returncode, done.stdout) == (NOT_ACQUIRED, "") and words in done.stderr


def test_a_signal_ends_a_wait_and_reaches_a_command_and_the_next_waiter_follows(lock):
    holder = lock("trap 'exit 3' INT; echo; while :; do sleep 0.05; done", "--for", "1h")
    holder.stdout.readline()
    impatient, patient = lock("echo ran"), lock("echo ran")
    assert "waiting" in impatient.stderr.readline() and "waiting" in patient.stderr.readline()
    impatient.terminate()
    assert (impatient.wait(PATIENCE), impatient.stdout.read(), patient.poll()) == (143, "", None)
    holder.send_signal(signal.SIGINT)
    assert (holder.wait(PATIENCE), patient.wait(PATIENCE), patient.stdout.read()) == (3, 0, "ran\n")


@pytest.mark.parametrize("before", [(), ("timeout", "100")], ids=["plain", "with a group of its own"])
def test_a_killed_supervisor_takes_the_whole_group_along(lock, before):
    holder = lock(STUBBORN, before=before)
    child = int(holder.stdout.readline())
    holder.terminate()
    assert holder.stdout.readline() == "notice\n" and runs(child)
    holder.kill()
    until(lambda: not runs(child))


def test_what_a_command_leaves_behind_is_ended_before_the_release(lock):
    holder = lock("sleep 100 & echo $!")
    child = int(holder.stdout.readline())
    assert lock(f"! grep -s ') [^Z]' /proc/{child}/stat").wait(PATIENCE) == holder.wait(PATIENCE) == 0


@pytest.mark.slow
def test_without_answers_the_group_gets_notice_and_is_gone_before_nine_tenths(lock, voter):
    holder = lock(STUBBORN, "--for", "4s")
    child = int(holder.stdout.readline())
    first = state(voter)["generation"]
    until(lambda: state(voter)["generation"] > first)
    renewed = time.monotonic()
    voter.process.send_signal(signal.SIGSTOP)
    try:
        assert holder.stdout.readline() == "notice\n" and runs(child)
        until(lambda: not runs(child))
        assert time.monotonic() - renewed < 3.6
        assert holder.wait(PATIENCE) == LOST and "not renewed in time" in holder.stderr.read()
    finally:
        voter.process.send_signal(signal.SIGCONT)


def test_a_holder_whose_value_is_replaced_ends_its_command_and_leaves_the_value(lock, voter):
    holder = lock("echo; sleep 100", "--for", "5s")
    holder.stdout.readline()
    voter.ask("POST /set/7")
    assert (holder.wait(PATIENCE), state(voter)["value"]) == (LOST, 7)


def test_a_lock_that_is_broken_just_before_the_command_ends_counts_as_lost(lock, voter):
    holder = lock("echo; read end", "--for", "1h")
    holder.stdout.readline()
    voter.ask("POST /set/0")
    assert "has become 0" in holder.communicate("\n", PATIENCE)[1] and holder.returncode == LOST


def test_a_silent_node_costs_no_time_and_is_named_as_the_cause_if_it_is_the_only_one(voter):
    with socket.create_server(("127.0.0.1", 0)) as server:
        silent = f"127.0.0.1:{server.getsockname()[1]}"
        assert unum(f"lock --timeout 4s {silent} {voter.url} -- echo ran").stdout == "ran\n"
        done = unum(f"lock --timeout 200ms {silent} -- echo ran")
        assert done.returncode == NOT_ACQUIRED and "have not answered" in done.stderr


@contextlib.contextmanager
def at_a_terminal(script):
    """Runs a script. Yields its shell, and a function that waits for a text and then types."""
    ours, its = pty.openpty()
    shell = subprocess.Popen(["setsid", "--ctty", "env", "--default-signal", "bash", "-c", script], env=ENVIRONMENT,
                             stdin=its, stdout=its, stderr=its)
    seen = bytearray()

    def shows(text):
        while select.select([ours], [], [], 0)[0]:
            seen.extend(os.read(ours, 4096))
        return text in seen

    def expect(text, answer=b""):
        until(lambda: shows(text))
        os.write(ours, answer)

    try:
        yield shell, expect
    finally:
        shell.kill()
        shell.wait()
        os.close(ours)
        os.close(its)


@pytest.mark.parametrize("redirection", ["", "< /dev/null"])
def test_the_command_can_ask_at_the_terminal_and_gives_it_back(voter, redirection):
    asking = "echo first?; read a < /dev/tty; echo got $a; read a < /dev/tty; echo got $a"
    with at_a_terminal(f"{PROGRAM} lock {voter.url} -- sh -c '{asking}' {redirection}; read a; echo got $a") as (_, expect):
        expect(b"first?", b"one\n")
        # This answer begins with Ctrl-Z.
        expect(b"got one", b"\x1atwo\n")
        expect(b"got two", b"three\n")
        expect(b"got three")


def test_the_rest_of_a_pipeline_keeps_the_terminal(voter):
    with at_a_terminal(f"{PROGRAM} lock {voter.url} -- yes | (read y; read a < /dev/tty; echo got $a)") as (_, expect):
        expect(b"", b"one\n")
        expect(b"got one")


@pytest.mark.parametrize("first", ["true", "read a"], ids=["plain", "with the terminal"])
def test_ctrl_c_ends_the_script_around_it_too(voter, first):
    with at_a_terminal(f"{PROGRAM} lock {voter.url} -- sh -c '{first}; echo runs; exec sleep 100'; exit 0") as (shell, expect):
        expect(b"", b"\n")
        expect(b"runs", b"\x03")
        assert (shell.wait(PATIENCE), state(voter)["value"]) == (-signal.SIGINT, 0)


def cut(host):
    host.drop("iifname eth0")


@pytest.mark.slow
def test_five_contenders_never_overlap_through_kills_and_partitions(network, tmp_path):
    nodes = network.cluster(3, "--voters", "h1,h2,h3", "--initial", "0", disks=True)
    hosts = [network.host(f"10.0.0.{number}/24") for number in range(11, 16)]
    (file := tmp_path / "turns").touch()
    # A child writes, and ignores SIGTERM. It goes on until the test asks for a clean end.
    append = f"echo $UNUM_FENCING_TOKEN $0 $PPID >> {file}"
    script = f"trap '' TERM; (until rm {tmp_path}/end 2> /dev/null; do {append}; sleep 0.02; done) & wait"
    for index, host in enumerate(hosts):
        line = shlex.join([PROGRAM, "lock", "--for", "2s", "10.0.0.1,10.0.0.2,10.0.0.3", "--", "sh", "-c", script, str(index)])
        network.spawn([*host.enter, "sh", "-c", f"while :; do setpriv --pdeathsig KILL {line}; sleep 0.1; done"])

    def lines():
        return [tuple(map(int, line.split())) for line in file.read_text().split("\n")[:-1]]

    def holder(after=0):
        """The token, the host and the supervisor in a new line with a greater token than this."""
        count = len(lines())
        return until(lambda: next((line for line in lines()[count:][-1:] if line[0] > after), None))

    for node in nodes:
        token, _, supervisor = holder()
        with contextlib.suppress(ProcessLookupError):
            os.kill(supervisor, signal.SIGKILL)
        token, index, _ = holder(token)
        node.kill()
        cut(hosts[index])
        token, _, _ = holder(token)
        hosts[index].drop()
        node.start()
        until(lambda: node.ask("/get?linearizable").status == 200)
        cut(node.host)
        (tmp_path / "end").touch()
        holder(token)
        node.host.drop()

    # The lines of two commands at once would alternate.
    turns = [turn for turn, _ in itertools.groupby(lines())]
    tokens = [token for token, _, _ in turns]
    assert tokens == sorted(set(tokens)) and len(tokens) >= 10


def test_the_recipes_unit_is_valid(tmp_path):
    text = (RECIPE / "scheduler.service").read_text().replace("/usr/bin/unum", PROGRAM)
    (unit := tmp_path / "scheduler.service").write_text(text)
    run([tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", unit])


@pytest.mark.slow
def test_the_recipes_service_is_active_on_one_machine_and_moves_when_it_is_stopped(network, tmp_path):
    settings = dict(re.findall(r"^([A-Z_]+)=(.*)", (RECIPE / "README.md").read_text(), re.M))
    unit = dict(re.findall(r"^(\w+)=(.*)", (RECIPE / "scheduler.service").read_text(), re.M))
    command = unit["ExecStart"].replace("/usr/bin/unum", PROGRAM).replace("/usr/local/bin", str(RECIPE)).split()
    names = {f"app{number}": [f"10.0.0.{number}"] for number in (1, 2, 3)}
    nodes, services = {}, {}
    for name, (address,) in names.items():
        host = network.host(f"{address}/24")
        host.names(names)
        nodes[name] = host.start(NODE_NAME=name, DATA_DIR=str(tmp_path / name), **settings)
    for name, node in nodes.items():
        with (tmp_path / f"{name}.out").open("w") as output:
            services[name] = network.spawn([*node.host.enter, "env", unit["Environment"], *command], stdout=output)

    def active():
        return [name for name in services if "Active" in (tmp_path / f"{name}.out").read_text()]

    (first,) = until(active)
    # Two renewals, at other nodes, show that the service does not depend on its own.
    nodes.pop(first).kill()
    other = next(iter(nodes.values()))
    generation, _ = other.stamp()
    until(lambda: other.stamp()[0] >= generation + 2)
    assert active() == [first] and services[first].poll() is None
    services[first].terminate()
    assert services.pop(first).wait(PATIENCE) == int(unit["SuccessExitStatus"])
    assert len(until(active)) == 1
