"""Commands that run to their end: the program's, and those of other tools."""

import re
import shutil
import subprocess
import unittest

from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT

# The program's exit statuses.
NOT_APPLIED, UNKNOWN, REFUSED, NOT_AS_ASKED, USAGE, WRONG_DISK = 1, 3, 4, 5, 64, 65
# Those that `unum lock` has besides its command's.
UNAVAILABLE, NOT_ACQUIRED, LOST, NOT_STARTED = 69, 75, 76, 127


class CommandError(AssertionError):
    """A command that had to succeed has failed."""


def run(command, within=300, **options):
    """What a command prints; it must succeed. It is a list of words or a line for the shell, and runs in the project's root."""
    __tracebackhide__ = True
    words = ["bash", "-eo", "pipefail", "-c", command] if isinstance(command, str) else command
    done = subprocess.run(words, capture_output=True, text=True, timeout=within, **{"cwd": ROOT} | options)
    if done.returncode != 0:
        line = command if isinstance(command, str) else " ".join(map(str, command))
        raise CommandError(f"{line}: status {done.returncode}\n{done.stdout[-12000:]}\n{done.stderr[-6000:]}")
    return done.stdout.strip()


def attempt(*command, **options):
    """Runs a command that may fail. `stdout` of the result has both streams."""
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)


def unum(line, directory=None, before=(), **variables):
    """Runs the program to its end. `line` is a list of words, or is split at spaces. `before` is a command that runs it."""
    command = [*before, PROGRAM, *(line.split() if isinstance(line, str) else map(str, line))]
    return subprocess.run(
        command, env=ENVIRONMENT | variables, cwd=directory, capture_output=True, text=True, timeout=90
    )


def shell(script):
    """A command that runs a program through bash, where it is "$@"."""
    return ["bash", "-c", script, "bash"]


def complaint(done, status):
    """The one line with which a program has failed."""
    __tracebackhide__ = True
    assert (done.returncode, done.stdout) == (status, "") and re.fullmatch(r"unum: .*\n", done.stderr), done
    return done.stderr


def outcome(done):
    """The exit status, the output and the complaints of a program, without their last newlines."""
    return done.returncode, done.stdout.strip(), done.stderr.strip()


def tool(name):
    """The path of a program. Without it a test is skipped."""
    __tracebackhide__ = True
    if not (path := shutil.which(name)):
        raise unittest.SkipTest(f"{name} is not installed")
    return path


def write_secret(file, text):
    """Nodes refuse tokens and keys that everybody may read."""
    file.touch(0o600)
    file.write_text(text)
    return file
