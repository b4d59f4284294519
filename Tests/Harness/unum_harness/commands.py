"""Runs `unum` and other commands to completion, and checks their results."""

import dataclasses
import enum
import re
import shutil
import subprocess
import unittest
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TypeAlias

from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT, new_home

# A command-line argument, or the value of an environment variable. It is converted with `str`.
Argument: TypeAlias = str | float | Path
Result: TypeAlias = subprocess.CompletedProcess[str]

# How many characters from the end of each stream a `CommandError` shows.
STDOUT_TAIL = 12_000
STDERR_TAIL = 6_000


class ExitStatus(enum.IntEnum):
    """The exit statuses of `unum`."""

    SUCCESS = 0
    FAILURE = 1  # For a write: it was not applied.
    NO_RESPONSE = 2
    UNKNOWN_OUTCOME = 3  # The write may or may not have been applied.
    CONFLICT = 4  # The current value does not allow the write.
    NOT_AS_ASKED = 5  # The value was written, but too few members have confirmed it.
    USAGE = 64
    WRONG_DISK = 65

    # `unum lock` exits with its command's status, or with one of these.
    UNAVAILABLE = 69
    NOT_ACQUIRED = 75
    LOCK_LOST = 76
    NOT_STARTED = 127


@dataclasses.dataclass(frozen=True)
class Outcome:
    """A command's exit status and its streams, without trailing newlines. A test can compare all three at once."""

    status: int
    stdout: str = ""
    stderr: str = ""


class CommandError(AssertionError):
    """A command that had to succeed has failed."""


def run(command: str | Sequence[Argument], timeout: float | None = 300, **options: Any) -> str:
    """Runs a bash script or a list of arguments, and returns its output. Raises `CommandError` if it fails."""
    __tracebackhide__ = True
    if isinstance(command, str):
        arguments = ["bash", "-eo", "pipefail", "-c", command]
        line = command
    else:
        arguments = [str(argument) for argument in command]
        line = " ".join(arguments)
    options.setdefault("cwd", ROOT)
    result: Result = subprocess.run(arguments, capture_output=True, text=True, timeout=timeout, **options)
    if result.returncode != 0:
        stdout = result.stdout[-STDOUT_TAIL:]
        stderr = result.stderr[-STDERR_TAIL:]
        raise CommandError(f"{line}: status {result.returncode}\n{stdout}\n{stderr}")
    return result.stdout.strip()


def try_run(*command: str | Path, **options: Any) -> Result:
    """Runs a command that may fail. The result's `stdout` has both streams."""
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)


def succeeds(command: Sequence[str | Path], **options: Any) -> bool:
    """Runs a command silently, and returns whether it exits with 0."""
    return subprocess.run(command, capture_output=True, **options).returncode == 0


def unum_command(arguments: str | Sequence[Argument], wrapper: Sequence[Argument] = ()) -> list[str]:
    """The command that runs `unum` under a `wrapper` such as `["nohup"]`. A string of arguments is split at spaces."""
    if isinstance(arguments, str):
        arguments = arguments.split()
    return [str(argument) for argument in (*wrapper, PROGRAM, *arguments)]


def unum(
    arguments: str | Sequence[Argument],
    directory: Path | None = None,
    wrapper: Sequence[Argument] = (),
    **variables: str | Path,
) -> Result:
    """Runs `unum` to completion, with an empty home and these variables. See `unum_command` for the arguments."""
    command = unum_command(arguments, wrapper)
    environment = {**ENVIRONMENT, "HOME": new_home(), **variables}
    return subprocess.run(command, env=environment, cwd=directory, capture_output=True, text=True, timeout=90)


def bash_wrapper(script: str) -> list[str]:
    """A `wrapper` that runs this script, in which "$@" is the wrapped command."""
    # The word after the script becomes its $0.
    return ["bash", "-c", script, "bash"]


def assert_fails(result: Result, status: int) -> str:
    """Asserts that `unum` has exited with this status and printed only a one-line error. Returns that line."""
    __tracebackhide__ = True
    assert result.returncode == status, result
    assert result.stdout == "", result
    assert re.fullmatch(r"unum: .*\n", result.stderr), result
    return result.stderr


def outcome(result: Result) -> Outcome:
    return Outcome(result.returncode, result.stdout.strip(), result.stderr.strip())


def require_tool(name: str) -> str:
    """Returns the path of a program, or skips the test if the program is not installed."""
    __tracebackhide__ = True
    path = shutil.which(name)
    if not path:
        raise unittest.SkipTest(f"{name} is not installed")
    return path


def write_secret(file: Path, text: str) -> Path:
    """Writes a file that only its owner can read, because nodes refuse world-readable tokens and keys."""
    file.touch(mode=0o600)
    file.write_text(text)
    return file
