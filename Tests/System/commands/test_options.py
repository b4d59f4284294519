"""The command line: wrong options, the help, the manual page, and completion in real shells."""

import json
import re
import shlex
import subprocess

import pytest

from unum_harness.commands import assert_fails, bash_wrapper, require_tool, unum, write_secret
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import until

TWICE = "given more than once; give it only once"


@pytest.mark.parametrize(
    "line, words",
    [
        *(
            (line, "")
            for line in (
                "serve --http x",
                "--name",
                "--join ''",
                "--name 'two\nlines' --bind 'x\ny'",
                "local --nodes 0",
                "local --nodes 101",
                "local --nodes many",
                "local --http-port 65536",
                "local --log-format xml",
                "set x",
                "set",
                "get 'a b'",
                "set 5 --wait most",
                "set 5 --wait=-3",
                "set 5 --wait 0",
                "trace --last soon",
            )
        ),
        *(("--port 8080", ours) for ours in ("--http :<port>", "--bind :<port>", "--join <host>")),
        ("serve --seeds a", "--join <host[:port],…>"),
        ("--cluster-addr a", "--join <host[:port],…>"),
        ("local --port 1", "--http-port <port>"),
        ("--jion a", "Did you mean '--join'? (see unum help serve)"),
        ("--loglevel info", "Did you mean '--log-level'?"),
        ("--name a --name b", f"--name: {TWICE}"),
        ("serve --size=3 --size 3", f"--size: {TWICE}"),
        ("--alone --alone", f"--alone: {TWICE}"),
        ("--log-level info --name a --log-level=debug", TWICE),
        ("local --nodes 2 --nodes=3", TWICE),
        ("get --json --json", TWICE),
        ("set -5 --wait all --wait 1", TWICE),
        ("watch --json --json", TWICE),
        ("health --http=:1 --http=:2", TWICE),
        ("--join none --join a", "'none' cannot be used with hosts"),
        ("--notify=a,None", "'none' cannot be used with hosts"),
        ("--join a --join ''", "names no host"),
        ("--allowed-host a:1 --allowed-host b", "is not a plain host name"),
        ("trace --last 1h", "--last 1h: not a time from 1ms to 10m; "),
        ("set 5 --wait all --timeout 1h", "not a time from 0 to 5m; "),
        ("watch --bit 64", "--bit 64: not a bit; give a number from 0 to 63"),
        ("watch --bit=-1", "not a bit"),
        ("add x", "as in unum add 5"),
        ("set 5 --if 5", "--if 5: not a stamp"),
        ("get --etag --json", "--etag: cannot be used with --json"),
        ("add 1 --etag --json", "--etag: cannot be used with --json"),
        ("add 1 --timeout 3m", "from 1ms to 2m"),
        ("set 1 --timeout 0", "--timeout 0: "),
        ("get --timeout 1s", "add --linearizable"),
        ("health :1 --http :2", "cannot be used with an address"),
        ("--name a --voters a,b,c", "--data"),
        ("local --voters a,b,c", "give 1, 3 or 5"),
        ("local --voters 2", "give 1, 3 or 5"),
        ("local --voters 3 --voters 1", TWICE),
        ("local --nodes 2 --voters 3", "more voters than nodes"),
        ("--name a --voters a,b,a", "--voters"),
    ],
)
def test_a_wrong_option_is_one_line_that_says_what_to_do(line, words):
    assert words in assert_fails(unum(shlex.split(line)), 64)


def test_the_version_option_prints_the_version_and_nothing_else():
    done = unum("--version")
    assert (done.returncode, done.stderr) == (0, "") and re.fullmatch(r"\d+\.\d+\.\d+\n", done.stdout)


def test_a_wrong_variable_is_named_with_its_value():
    assert "CLUSTER_ADDR=10.0.0.300: " in assert_fails(unum("", CLUSTER_ADDR="10.0.0.300"), 64)


def test_the_value_of_every_option_is_read():
    flags = re.findall(r"^  (--[a-z-]+) <", unum("serve --help").stdout, re.M)
    assert len(flags) > 15
    for flag in flags:
        assert assert_fails(unum([flag, "\1"]), 64).startswith(f"unum: {flag} ")


@pytest.mark.parametrize(
    "option, change, words",
    [
        ("--token-file", "rm secret", "cannot be read (No such file or directory)"),
        ("--token-file", "chmod 644 secret", "every user of this machine may read or change it"),
        ("--token-file", "rm secret; mkfifo -m 600 secret", "is not a regular file"),
        ("--token-file", "echo write short > secret", "the token in line 1 has 5 characters"),
        ("--key-file", '"$1" keygen > secret; chmod 644 secret', "may read or change it; run chmod o= on it, and make"),
    ],
)
def test_a_wrong_file_of_secrets_is_refused(tmp_path, option, change, words):
    write_secret(tmp_path / "secret", "write abcdefghijklmnopqrstuvwxyz\n")
    line = assert_fails(unum(f"{option} secret", tmp_path, bash_wrapper(f'{change}; exec "$@"')), 64)
    assert words in line and "abcdefghijkl" not in line


def test_a_port_in_use_is_one_line_that_names_its_option(node):
    for line in f"--bind {node.address} --http 127.0.0.1:0", f"--http 127.0.0.1:{node.port} --bind 127.0.0.1:0":
        said = assert_fails(unum(line), 1)
        assert all(word in said for word in line.split()[:2])
    assert "--http-port" in assert_fails(unum(f"local --nodes 1 --http-port {node.port}"), 1)


def test_repeated_lists_add_up(start):
    seed, *peers = start(), start(), start()
    node = start("--join", seed.address, "--join=127.0.0.1:1", *(f"--notify=127.0.0.1:{peer.port}" for peer in peers))
    until(lambda: seed.ask("POST /set/5").status == 200)
    until(lambda: {other.etag() for other in (node, *peers)} == {"1.5"})


@pytest.mark.parametrize("command, level", [("serve", "info"), ("local", "warning")])
def test_the_help_names_the_commands_own_log_level(command, level):
    assert re.search(rf"LOG_LEVEL;\s+default:\s+{level}\]", unum(f"{command} --help").stdout)


@pytest.mark.parametrize("line", ["--help", "help", "-h"])
def test_the_help_lists_every_command(line):
    done = unum(line, COLUMNS="80")
    assert (done.returncode, done.stderr) == (0, "")
    commands = {
        command["commandName"]
        for command in json.loads(unum("--experimental-dump-help").stdout)["command"]["subcommands"]
    }
    assert all(f"\n  {name} " in done.stdout for name in commands - {"help"})


def test_the_help_of_serve_has_every_option_in_a_titled_group():
    groups, rest = unum("serve --help").stdout.split("\nOPTIONS:\n")
    assert "[CLUSTER_ADDR;" in groups and set(re.findall(r"--[a-z-]+", rest)) <= {"--help", "--version"}


@pytest.mark.parametrize(
    "redirection, reason", [("> /dev/full", "No space left on device"), ("<&- >&-", "Bad file descriptor")]
)
def test_output_that_cannot_be_written_is_a_failure(redirection, reason):
    assert f"standard output: cannot be written: {reason}" in assert_fails(
        unum("keygen", wrapper=bash_wrapper(f'exec "$@" {redirection}')), 1
    )


def test_a_reader_of_the_help_that_went_away_is_no_crash(tmp_path):
    assert (
        unum("--help", tmp_path, bash_wrapper('mkfifo pipe && exec 3<> pipe 4> pipe 3<&- && exec "$@" >&4')).returncode
        == 0
    )


def test_the_manual_page_has_every_command_and_option_in_the_present_words():
    page = (ROOT / "deploy/packaging/unum.1").read_text().replace("\n", " ").replace("\\%", "")
    texts = [json.loads(text) for text in re.findall(r'"abstract" : (".*")', unum("--experimental-dump-help").stdout)]
    assert len(texts) > 50 and not [text for text in texts if text not in page], "run deploy/packaging/manual"


# Each script gets the program and some lines, and prints what Tab makes of each line's last word.
SHELLS = {
    "bash": r"""
        . <("$0" --generate-completion-script bash)
        for COMP_LINE; do
          COMPREPLY=() COMP_POINT=${#COMP_LINE}
          read -ra COMP_WORDS <<< "$COMP_LINE"
          COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
          _unum unum "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
          echo "${COMPREPLY[@]}"
        done""",
    # Only a shell with a terminal completes. In it, a function shows the last word that the program would get.
    "zsh": r"""
        export UNUM=$0
        zmodload zsh/zpty
        zpty shell zsh -f -i
        zpty -w shell 'PS1= && autoload -U compinit && compinit -D -u && . <($UNUM --generate-completion-script zsh)'
        zpty -w shell 'unum() { print -r "<$@[-1]>" } && print READY | tr A-Z a-z'
        zpty -r shell shown '*ready*'
        for line; do
          zpty -w shell "$line"$'\t'
          zpty -r shell shown '*<*>*'
          print -r -- "${${shown##*<}%%>*}"
        done""",
    "fish": r"""
        $argv[1] --generate-completion-script fish | source
        for line in $argv[2..]
          string join -- ' ' (complete --do-complete $line | string replace --regex '\t.*' '')
        end""",
}
COMPLETIONS = {
    "unum me": "members",
    "unum members --al": "--all",
    "unum set 5 --wai": "--wait",
    "unum get --lin": "--linearizable",
    "unum add 1 --i": "--if",
    "unum local --vo": "--voters",
    "unum --jo": "--join",
    "unum --name a --dr": "--drain",
    "unum serve --jo": "--join",
    "unum --log-level w": "warning",
    "unum local --log-format j": "json",
    "unum --trace-from a": "any",
    "unum set 5 --wait m": "majority",
    "unum --data /pro": "/proc",
    "unum get --ca-file /proc/upt": "/proc/uptime",
}


@pytest.mark.parametrize("name", SHELLS)
def test_a_shell_completes(name):
    command = [
        require_tool(name),
        *(["--no-config"] if name == "fish" else []),
        "-c",
        SHELLS[name],
        PROGRAM,
        *COMPLETIONS,
    ]
    done = subprocess.run(
        command, env=ENVIRONMENT | {"HOME": "/nonexistent", "TERM": "dumb"}, capture_output=True, text=True, timeout=120
    )
    assert [word.rstrip("/") for word in done.stdout.splitlines()] == list(COMPLETIONS.values()), done.stderr
