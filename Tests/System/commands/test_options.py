"""The command line: wrong options, the help, the manual page, and completion in real shells."""

import json
import re
import shlex
import subprocess

import pytest

from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, assert_fails, bash_wrapper, require_tool, unum, write_secret
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import until

GIVEN_TWICE = "given more than once; give it only once"


@pytest.mark.parametrize(
    "arguments",
    [
        "serve --http x",
        "--name",
        "--join ''",
        "--name 'two\nlines' --bind 'x\ny'",
        "local --nodes 0",
        "local --nodes 101",
        "local --nodes many",
        "local --http :65536",
        "local --http :65532",
        "local --log-format xml",
        "set x",
        "set",
        "get 'a b'",
        "set 5 --wait most",
        "set 5 --wait=-3",
        "set 5 --wait 0",
    ],
)
def test_an_invalid_value_is_a_usage_error(arguments):
    result = unum(shlex.split(arguments))

    assert_fails(result, ExitStatus.USAGE)


@pytest.mark.parametrize(
    "arguments, advice",
    [
        ("--port 8080", "--http :<port>"),
        ("--port 8080", "--bind :<port>"),
        ("--port 8080", "--join <host>"),
        ("serve --seeds a", "--join <host[:port],…>"),
        ("--cluster-addr a", "--join <host[:port],…>"),
        ("local --port 1", "--http <ip:port>"),
        ("--jion a", "Did you mean '--join'? (see unum help serve)"),
        ("--loglevel info", "Did you mean '--log-level'?"),
        ("--name a --name b", f"--name: {GIVEN_TWICE}"),
        ("serve --size=3 --size 3", f"--size: {GIVEN_TWICE}"),
        ("--alone --alone", f"--alone: {GIVEN_TWICE}"),
        ("--log-level info --name a --log-level=debug", GIVEN_TWICE),
        ("local --nodes 2 --nodes=3", GIVEN_TWICE),
        ("get --etag --etag", GIVEN_TWICE),
        ("set -5 --wait all --wait 1", GIVEN_TWICE),
        ("watch --bit 1 --bit 2", GIVEN_TWICE),
        ("health --http=:1 --http=:2", GIVEN_TWICE),
        ("--join none --join a", "'none' cannot be used with hosts"),
        ("--join=a,None", "'none' cannot be used with hosts"),
        ("--join a --join ''", "names no host"),
        ("--allowed-host a:1 --allowed-host b", "is not a plain host name"),
        ("set 5 --wait all --timeout 1h", "not a time from 0 to 5m; "),
        ("watch --bit 64", "--bit 64: not a bit; give a number from 0 to 63"),
        ("watch --bit=-1", "not a bit"),
        ("add x", "as in unum add 5"),
        ("set 5 --if 5", "--if 5: not a stamp"),
        ("add 1 --timeout 3m", "from 1ms to 2m"),
        ("set 1 --timeout 0", "--timeout 0: "),
        ("get --timeout 1s", "add --linearizable"),
        ("health :1 --http :2", "cannot be used with an address"),
        ("--name a --voters a,b,c --data none", "--data"),
        ("--data ''", "--data"),
        ("--trust 203.0.113.0/33", "--trust 203.0.113.0/33: "),
        ("--trust example.com", "--trust example.com: "),
        ("local --voters a,b,c", "give 1, 3 or 5"),
        ("local --voters 2", "give 1, 3 or 5"),
        ("local --voters 3 --voters 1", GIVEN_TWICE),
        ("local --nodes 2 --voters 3", "more voters than nodes"),
        ("--name a --voters a,b,a", "--voters"),
    ],
)
def test_a_usage_error_says_what_to_do(arguments, advice):
    result = unum(shlex.split(arguments))

    assert advice in assert_fails(result, ExitStatus.USAGE)


@pytest.mark.parametrize(
    "arguments, advice",
    [
        ("get --etag --json", "--etag: cannot be used with --json"),
        ("add 1 --etag --json", "--etag: cannot be used with --json"),
        ("get --hex --json", "--hex: cannot be used with --json"),
        ("watch --json --file value", "--json: --exec and --file print nothing"),
        ("watch --json --json", GIVEN_TWICE),
        ("members --json --al", "Unknown option '--al'"),
        ("set --json", "Missing expected argument"),
    ],
)
def test_a_usage_error_with_json_is_also_an_object(arguments, advice):
    result = unum(arguments)

    failure = json.loads(result.stdout)
    assert result.returncode == ExitStatus.USAGE
    assert failure["reason"] == "usage"
    assert advice in failure["detail"]
    assert result.stderr == f"unum: {failure['detail']}\n"


def test_json_among_the_words_of_a_users_command_is_not_an_option():
    result = unum("lock --for 0 -- echo --json")

    assert_fails(result, ExitStatus.USAGE)


def test_a_wrong_variable_is_named_with_its_value():
    result = unum([], CLUSTER_ADDR="10.0.0.300")

    assert "CLUSTER_ADDR=10.0.0.300: " in assert_fails(result, ExitStatus.USAGE)


def test_every_option_validates_its_value():
    control_character = "\x01"
    help_text = unum("serve --help").stdout
    options_with_values = re.findall(r"^  (--[a-z-]+) <", help_text, re.MULTILINE)
    assert len(options_with_values) > 15, "the pattern no longer finds the options"

    for option in options_with_values:
        result = unum([option, control_character])
        error = assert_fails(result, ExitStatus.USAGE)
        assert error.startswith(f"unum: {option} ")


@pytest.mark.parametrize(
    "option, setup, message",
    [
        ("--token-file", "rm secret", "cannot be read (No such file or directory)"),
        ("--token-file", "chmod 644 secret", "every user of this machine may read or change it"),
        ("--token-file", "rm secret; mkfifo -m 600 secret", "is not a regular file"),
        ("--token-file", "echo write short > secret", "the token in line 1 has 5 characters"),
        (
            "--key-file",
            f"{PROGRAM} keygen > secret; chmod 644 secret",
            "may read or change it; run chmod o= on it, and make",
        ),
    ],
    ids=["missing", "public tokens", "named pipe", "short token", "public key"],
)
def test_a_bad_secret_file_is_refused_without_showing_the_secret(tmp_path, option, setup, message):
    write_secret(tmp_path / "secret", "write abcdefghijklmnopqrstuvwxyz\n")

    result = unum(f"{option} secret", directory=tmp_path, wrapper=bash_wrapper(f'{setup}; exec "$@"'))

    error = assert_fails(result, ExitStatus.FAILURE)
    assert message in error
    assert "abcdefghijkl" not in error


def test_a_gossip_port_in_use_is_reported_with_its_option(node):
    result = unum(f"--bind {node.address} --http 127.0.0.1:0")

    error = assert_fails(result, ExitStatus.FAILURE)
    assert "--bind" in error
    assert node.address in error


def test_an_http_port_in_use_is_reported_with_its_option(node):
    result = unum(f"--http 127.0.0.1:{node.port} --bind 127.0.0.1:0")

    error = assert_fails(result, ExitStatus.FAILURE)
    assert "--http" in error
    assert f"127.0.0.1:{node.port}" in error


def test_a_local_clusters_port_in_use_is_reported_with_its_option(node):
    result = unum(f"local --nodes 1 --http 127.0.0.1:{node.port}")

    assert "--http 127.0.0.1:9000" in assert_fails(result, ExitStatus.FAILURE)


def test_repeated_list_options_accumulate(start):
    seeds = [start(without_size=True), start(without_size=True)]

    # The seeds do not know each other, so the node meets only those that it was given.
    node = start("--join", seeds[0].address, f"--join={seeds[1].address}", "--join=127.0.0.1:1")

    until(lambda: is_formed([node, *seeds]))


@pytest.mark.parametrize(
    "redirection, reason",
    [
        pytest.param("> /dev/full", "No space left on device", id="full"),
        pytest.param("<&- >&-", "Bad file descriptor", id="closed"),
    ],
)
def test_output_that_cannot_be_written_is_a_failure(redirection, reason):
    result = unum("keygen", wrapper=bash_wrapper(f'exec "$@" {redirection}'))

    assert f"standard output: cannot be written: {reason}" in assert_fails(result, ExitStatus.FAILURE)


# The version, the help and the manual page


def test_the_version_option_prints_only_the_version():
    result = unum("--version")

    assert result.returncode == 0
    assert re.fullmatch(r"\d+\.\d+\.\d+\n", result.stdout)
    assert result.stderr == ""


@pytest.mark.parametrize("command, level", [("serve", "info"), ("local", "warning")])
def test_the_help_shows_each_commands_default_log_level(command, level):
    help_text = unum(f"{command} --help").stdout

    assert re.search(rf"LOG_LEVEL;\s+default:\s+{level}\]", help_text)


@pytest.mark.parametrize("argument", ["--help", "help", "-h"])
def test_the_help_lists_every_command(argument):
    dump = json.loads(unum("--experimental-dump-help").stdout)
    names = {command["commandName"] for command in dump["command"]["subcommands"]}

    result = unum(argument, COLUMNS="80")

    assert result.returncode == 0
    assert result.stderr == ""
    for name in names - {"help"}:
        assert f"\n  {name} " in result.stdout


def test_the_help_of_serve_has_every_option_in_a_titled_group():
    help_text = unum("serve --help").stdout

    titled_groups, default_group = help_text.split("\nOPTIONS:\n")
    ungrouped_options = set(re.findall(r"--[a-z-]+", default_group))
    assert "[CLUSTER_ADDR;" in titled_groups  # A sample: the help of --join.
    assert ungrouped_options <= {"--help", "--version"}


def test_the_help_does_not_crash_on_a_broken_pipe(tmp_path):
    into_broken_pipe = bash_wrapper("""
        set -e
        mkfifo pipe
        exec 3<> pipe 4> pipe
        exec 3<&-  # Close the pipe's only reader.
        exec "$@" >&4
    """)

    result = unum("--help", directory=tmp_path, wrapper=into_broken_pipe)

    assert result.returncode == 0


def test_the_manual_page_has_the_current_help_of_every_command_and_option():
    no_hyphenation_mark = "\\%"
    roff = (ROOT / "deploy/packaging/unum.1").read_text()
    page = roff.replace("\n", " ").replace(no_hyphenation_mark, "")
    dump = unum("--experimental-dump-help").stdout
    abstracts = [json.loads(quoted) for quoted in re.findall(r'"abstract" : (".*")', dump)]
    assert len(abstracts) > 50, "the pattern no longer finds the abstracts"

    missing = [abstract for abstract in abstracts if abstract not in page]

    assert missing == [], "run deploy/packaging/manual"


# Completion. Each script's arguments are the program and some command lines. It prints each line's completed last word.

BASH_SCRIPT = r"""
    source <("$0" --generate-completion-script bash)
    for COMP_LINE in "$@"; do
      # Call the completion function as bash would.
      COMPREPLY=()
      COMP_POINT=${#COMP_LINE}
      read -ra COMP_WORDS <<< "$COMP_LINE"
      COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
      _unum unum "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
      echo "${COMPREPLY[@]}"
    done
"""
ZSH_SCRIPT = r"""
    # zsh only completes at a terminal, so start a second shell in a pty. `zpty -w` types, and `zpty -r` reads.
    export UNUM=$0
    zmodload zsh/zpty
    zpty shell zsh -f -i
    zpty -w shell 'PS1= && autoload -U compinit && compinit -D -u && . <($UNUM --generate-completion-script zsh)'
    # Replace the program with a function that prints its last argument in angle brackets.
    zpty -w shell 'unum() { print -r "<$@[-1]>" } && print READY | tr A-Z a-z'
    # Only the output has "ready" in lower case, so the echo of the typed line does not match.
    zpty -r shell output '*ready*'
    for line in "$@"; do
      zpty -w shell "$line"$'\t'
      zpty -r shell output '*<*>*'
      after_bracket=${output##*<}
      print -r -- "${after_bracket%%>*}"
    done
"""
FISH_SCRIPT = r"""
    $argv[1] --generate-completion-script fish | source
    for line in $argv[2..]
      # Drop the description that follows each completion.
      set words (complete --do-complete $line | string replace --regex '\t.*' '')
      string join -- ' ' $words
    end
"""
SHELL_ARGUMENTS = {
    "bash": ["-c", BASH_SCRIPT],
    "zsh": ["-c", ZSH_SCRIPT],
    "fish": ["--no-config", "-c", FISH_SCRIPT],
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
    "unum set 5 --wait m": "majority",
    "unum --data /pro": "/proc",
    "unum get --ca-file /proc/upt": "/proc/uptime",
}


@pytest.mark.parametrize("shell", SHELL_ARGUMENTS)
def test_a_shell_completes_commands_options_and_values(shell):
    command = [require_tool(shell), *SHELL_ARGUMENTS[shell], PROGRAM, *COMPLETIONS.keys()]
    environment = ENVIRONMENT | {"HOME": "/nonexistent", "TERM": "dumb"}

    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)

    completed_words = [word.rstrip("/") for word in result.stdout.splitlines()]
    assert completed_words == list(COMPLETIONS.values()), result.stderr
