"""`unum watch --exec` and `--file`."""

import os
import pathlib
import queue
import signal
import subprocess
import threading

import pytest

from loopback import ENVIRONMENT, PATIENCE, PROGRAM, meanwhile, until

# Says what it got, and then ends with the status that the test writes into the pipe `gate`.
GATED = 'exec 3<> gate; echo "$UNUM_VALUE after [$UNUM_PREVIOUS]"; read status <&3; exit $status'


class Watch:
    """A running `unum watch`. It and its command print into one queue of lines."""

    def __init__(self, command, directory):
        self.directory, self.lines = directory, queue.Queue()
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], cwd=directory, env=ENVIRONMENT | {"INHERITED": "yes"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        threading.Thread(target=lambda: [self.lines.put(line.strip()) for line in self.process.stdout], daemon=True).start()

    def line(self):
        return self.lines.get(timeout=PATIENCE)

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

    def start(*options, script=None, before=()):
        command = ["--exec", "sh", "-c", script] if script else []
        started.append(Watch([*before, PROGRAM, "watch", node.url, *options, *command], tmp_path))
        return started[-1]

    yield start
    for one in started:
        one.process.terminate()
        one.process.wait(PATIENCE)


def is_running(process):
    try:
        return pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_the_command_runs_at_the_start_and_for_each_other_value_after_the_file_has_it(node, watch, tmp_path):
    script = 'echo "$UNUM_GENERATION.$UNUM_VALUE [$UNUM_PREVIOUS] $(cat value) $INHERITED"'
    one = watch("--file", "value", "--session", "seen", script=script)
    assert one.line() == f"{node.stamp()} [] 1 yes"
    with open(tmp_path / "value") as first:
        again = node.ask("POST /set/1").stamp
        until(lambda: f'"generation":{again.split(".")[0]},' in (tmp_path / "seen").read_text())
        assert os.path.samestat(os.fstat(first.fileno()), (tmp_path / "value").stat())
    changed = node.ask("POST /set/-2").stamp
    assert one.line() == f"{changed} [1] -2 yes"


def test_changes_during_a_run_reach_the_file_at_once_and_become_one_run(node, watch):
    one = watch("--file", "value", script=GATED)
    assert one.line() == "1 after []"
    for value in 2, 3, 4:
        node.ask(f"POST /set/{value}")
        one.await_file(value)
    one.end_run()
    assert one.line() == "4 after [1]"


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
    one = watch("--timeout", "1s", script="[ -e tried ] && exec echo again; trap '' TERM; touch tried; sleep 100 & echo $$ $!; wait")
    processes = one.line().split()
    assert one.line() == "unum: sh took longer than 1 s (--timeout), for the value 1; trying again within 1 s"
    assert one.line() == "again" and not any(map(is_running, processes))


@pytest.mark.parametrize("name", ["TERM", "INT", "HUP", "QUIT"])
def test_a_signal_reaches_the_command_and_nothing_is_left_behind(watch, name):
    stubborn = "sh -c 'trap \"\" TERM INT HUP QUIT; echo $$; exec sleep 100'"
    one = watch(script=f"trap 'sleep 0.2; echo cleaned up after {name}; exit' {name}; {stubborn} & wait")
    child = one.line()
    one.process.send_signal(signal.Signals[f"SIG{name}"])
    assert one.line() == f"cleaned up after {name}" and one.process.wait(PATIENCE) == 0
    until(lambda: not is_running(child))


def test_a_run_that_fails_leaves_no_child_behind(watch):
    child = watch(script="sleep 100 & echo $!; exit 1").line()
    until(lambda: not is_running(child))


def test_a_node_that_lacks_the_initial_value_does_not_decide_it(start):
    zero, forgetful = start("--initial", "0"), start()
    one = Watch([PROGRAM, "watch", zero.url, forgetful.url], None)
    assert one.line() == "0"
    forgetful.writable()
    assert one.line() == "42" and forgetful.stamp() == "1.42"
    one.process.terminate()


def test_under_nohup_it_outlives_its_terminal(node, watch):
    one = watch(script="echo $UNUM_VALUE", before=["nohup"])
    assert one.line() == "1"
    one.process.send_signal(signal.SIGHUP)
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
    with meanwhile(lambda: seen.add((tmp_path / "value").read_text())):
        for value in range(300):
            node.ask(f"POST /set/{value}")
        one.await_file(299)
    assert seen <= {f"{value}\n" for value in range(300)}
    one.process.terminate()
    assert one.process.wait(PATIENCE) == 0 and one.lines.empty()
    assert sorted(os.listdir(tmp_path)) == ["gate", "value"]


def test_a_file_that_cannot_be_replaced_ends_the_watch_and_its_command(node, watch, tmp_path):
    (tmp_path / "folder").mkdir()
    one = watch("--file", "folder/value", script="echo $$; exec sleep 100")
    child = one.line()
    (tmp_path / "folder").rename(tmp_path / "gone")
    node.ask("POST /set/2")
    assert one.line() == "unum: --file folder/value: cannot be written: No such file or directory"
    assert one.process.wait(PATIENCE) == 1 and not is_running(child)


@pytest.mark.parametrize("options, complaint", [
    (["--exec"], "--exec"), (["--exec", ""], "--exec: names no command"),
    (["--exec", "echo hello"], "--exec echo hello: cannot be started"), (["--exec", "./gate"], "--exec ./gate: cannot be started"),
    (["--timeout", "5s"], "--timeout 5s: there is no command"), (["--timeout", "0", "--exec", "true"], "--timeout 0: "),
    (["--json", "--file", "value"], "--json: "), (["--file", "gate"], "--file gate: is not a regular file"),
    (["--file", "."], "--file .: is not a regular file"), (["--file", "a", "--file", "b"], "--file: given more than once")])
def test_a_mistake_is_one_line(watch, options, complaint):
    one = watch(*options)
    assert complaint in one.line() and one.process.wait(PATIENCE) == 64 and one.lines.empty()


@pytest.mark.parametrize("name, text, mode, complaint", [
    ("./job", "#!/bin/sh", 0o644, "(it is not executable); allow that with chmod +x ./job"),
    ("./job", "true", 0o755, "nor a script); begin it with a line such as #!/bin/sh"),
    ("./job", "#!/bin/sh\r\n", 0o755, "(the interpreter that it names is missing)"),
    ("job", "#!/bin/sh", 0o755, "(it is not in PATH); write ./job"), ("./other", "", 0o755, "(there is no such program)")])
def test_a_script_that_cannot_start_is_told_why(watch, tmp_path, name, text, mode, complaint):
    (tmp_path / "job").touch(mode)
    (tmp_path / "job").write_text(text)
    assert complaint in watch("--exec", name).line()
