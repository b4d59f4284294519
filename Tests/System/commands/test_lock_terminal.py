"""`unum lock` at a terminal: which process gets the input, and what Ctrl-C and Ctrl-Z do.

The *outer script* runs `unum lock`, and the *command* runs under the lock.
"""

import os
import pty
import select
import signal

import pytest

from unum_harness.commands import require_tool
from unum_harness.processes import is_running
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until

CTRL_C = "\x03"
CTRL_Z = "\x1a"
# Makes a script run each job in its own process group, as an interactive shell does.
JOB_CONTROL = "set -m;"
ECHO_INPUT = "read line; echo got $line"
ECHO_TERMINAL_INPUT = "read line < /dev/tty; echo got $line"
# A shell runs a trap only between commands, so it must not sleep for long.
IDLE = "while true; do sleep 0.05; done"


class Terminal:
    """A pseudo-terminal, at which the test reads and types."""

    def __init__(self, host):
        self._host = host
        self._master, self._slave = pty.openpty()
        self._output = b""

    def start(self, script):
        """Starts a bash script that has this terminal as its controlling terminal, and returns its process."""
        command = ["setsid", "--ctty", "env", "--default-signal", "bash", "-c", script]
        return self._host.spawn(command, stdin=self._slave, stdout=self._slave, stderr=self._slave)

    def type(self, text):
        os.write(self._master, text.encode())

    def expect(self, text):
        until(lambda: text.encode() in self._output_so_far())

    def _output_so_far(self):
        while True:
            readable, _, _ = select.select([self._master], [], [], 0)
            if not readable:
                return self._output
            self._output += os.read(self._master, 4096)

    def close(self):
        os.close(self._master)
        os.close(self._slave)


@pytest.fixture
def terminal(loopback):
    terminal = Terminal(loopback)
    yield terminal
    terminal.close()


@pytest.fixture
def unum_lock(voter):
    """The start of a command line that takes the voter's lock."""
    return f"{PROGRAM} lock {voter.url}"


@pytest.mark.parametrize(
    "prefix, wrapper",
    [
        ("", ""),
        ("< /dev/null", ""),  # The terminal is not stdin.
        ("", "timeout --foreground 100"),
        (JOB_CONTROL, "timeout 100"),  # The command gets a process group of its own.
        (JOB_CONTROL, "env --ignore-signal=TTIN"),  # A read from the background would fail, and not suspend it.
    ],
)
def test_the_command_can_read_from_the_terminal_and_gives_it_back(terminal, unum_lock, prefix, wrapper):
    command = f"echo started; {ECHO_TERMINAL_INPUT}; {ECHO_TERMINAL_INPUT}"
    terminal.start(f"{prefix} {unum_lock} -- {wrapper} sh -c '{command}'; {ECHO_INPUT}")
    terminal.expect("started")

    terminal.type("one\n")
    terminal.expect("got one")

    # Ctrl-Z does not suspend the command.
    terminal.type(f"{CTRL_Z}two\n")
    terminal.expect("got two")

    # The outer script reads this line.
    terminal.type("three\n")
    terminal.expect("got three")


@pytest.mark.parametrize(
    "prefix, command",
    [
        pytest.param("", "true; yes", id="keeps the terminal"),
        pytest.param(JOB_CONTROL, "read line; yes", id="gets the terminal back"),
    ],
)
def test_the_rest_of_a_pipeline_can_read_from_the_terminal(terminal, unum_lock, prefix, command):
    # Like a pager, it reads from the pipe first, and then from the terminal.
    pager = f"(read piped_line; {ECHO_TERMINAL_INPUT})"
    terminal.start(f"{prefix} {unum_lock} -- sh -c '{command}' | {pager}")

    # Type the line twice, because the command may consume one before the pager reads.
    terminal.type("one\none\n")

    terminal.expect("got one")


@pytest.mark.parametrize(
    "command",
    [
        "echo started; exec sleep 100",
        f'trap "exit 1" INT; echo started; {IDLE}',
        # A command that reads gets the terminal, so Ctrl-C does not reach the outer script directly.
        "read line; echo started; exec sleep 100",
        f'trap "exit 130" INT; read line; echo started; {IDLE}',
        f'trap "exit 0" INT; read line; echo started; {IDLE}',
    ],
)
def test_ctrl_c_releases_the_lock_and_ends_the_outer_script(terminal, unum_lock, voter, command):
    shell = terminal.start(f"{unum_lock} -- sh -c '{command}'; exit 0")
    terminal.type("\n")  # For the command's `read line`.
    terminal.expect("started")

    terminal.type(CTRL_C)

    assert shell.wait(DEFAULT_TIMEOUT) == -signal.SIGINT
    assert voter.linearizable_read().json["value"] == 0, "the lock is free"


def test_keep_daemons_spares_nothing_after_ctrl_c_even_if_the_command_exits_with_0(terminal, unum_lock, tmp_path):
    pid_file = tmp_path / "daemon.pid"
    script = tmp_path / "script"
    script.write_text(f"""
        trap 'exit 0' INT
        read line
        daemon=$(setsid --fork sh -c 'echo $$; exec sleep 100 > /dev/null 2>&1')
        echo $daemon > {pid_file}
        echo started
        {IDLE}
    """)
    shell = terminal.start(f"{unum_lock} --keep-daemons -- sh {script}; exit 0")
    terminal.type("\n")  # For the command's `read line`.
    terminal.expect("started")
    daemon = int(pid_file.read_text())

    terminal.type(CTRL_C)

    shell.wait(DEFAULT_TIMEOUT)
    assert not is_running(daemon)


def test_a_background_command_that_reads_is_reported_and_continues_in_the_foreground(terminal, unum_lock):
    shell = terminal.start(f"{JOB_CONTROL} {unum_lock} -- sh -c '{ECHO_INPUT}' & read line; fg")
    terminal.expect("is stopped, and keeps the lock")

    terminal.type("\n")  # The outer script reads this line, and runs `fg`.
    terminal.type("yes\n")

    terminal.expect("got yes")
    assert shell.wait(DEFAULT_TIMEOUT) == 0


def test_a_command_gets_its_input_under_sudo_in_a_pipeline(terminal, unum_lock, tmp_path):
    sudo = require_tool("sudo")
    sudoers = tmp_path / "sudoers"
    # With `use_pty`, sudo runs its command in a second terminal, and relays the input.
    sudoers.write_text("Defaults use_pty, !fqdn\nroot ALL=(ALL) ALL\n")
    sudoers.chmod(0o440)
    script = tmp_path / "script"
    script.write_text(f"""
        {JOB_CONTROL}
        mount --bind {sudoers} /etc/sudoers
        {sudo} {unum_lock} -- sh -c 'echo started; {ECHO_INPUT}' | cat
        exit 0
    """)
    terminal.start(f"exec unshare --mount bash {script}")
    terminal.expect("started")

    terminal.type("yes\n")

    terminal.expect("got yes")
