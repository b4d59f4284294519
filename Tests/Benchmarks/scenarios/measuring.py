"""What all benchmarks share: the optimised program, load generators, and ways to measure that cost little themselves."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

from unum_harness import project
from unum_harness.commands import run

# Tests default to the debug build, whose figures would mean nothing.
PROGRAM = project.PROGRAM if os.environ.get("UNUM_BIN") else str(project.ROOT / ".build/release/unum")
HEAD = re.compile(rb"(?is)\r\ncontent-length: (\d+).*?\r\n\r\n")


def build():
    """Builds `PROGRAM`, unless UNUM_BIN names it."""
    if not os.environ.get("UNUM_BIN"):
        subprocess.run(
            ["swift", "build", "-c", "release", "--product", "unum"], cwd=project.ROOT, check=True, stdout=sys.stderr
        )


def compile_c(source, directory):
    """Builds a C file of the benchmarks, and returns the program."""
    program = directory / pathlib.Path(source).stem
    run(["cc", "-O2", "-o", program, f"Tests/Benchmarks/{source}"])
    return program


def require(*programs):
    if missing := [program for program in programs if not shutil.which(program)]:
        sys.exit(f"Missing: {', '.join(missing)}. The head of {sys.argv[0]} says what it needs.")


def percentile(values, share):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


def skim(connection):
    """The status and the body of the one response that is due. `Connection.response` parses every field, which would show in the times."""
    data = b""
    while not (head := HEAD.search(data)) or len(data) < head.end() + int(head[1]):
        if not (piece := connection.socket.recv(65_536)):
            raise ConnectionError(f"the connection ended after {data}")
        data += piece
    return int(data[9:12]), data[head.end() :]


def sent(interface, pid="self"):
    """The bytes and the packets that an interface has sent, in the network namespace of this process."""
    counts = re.search(rf"(?m)^ *{interface}:(.*)", pathlib.Path(f"/proc/{pid}/net/dev").read_text())[1].split()
    return int(counts[8]), int(counts[9])


def wrk(url, seconds, *options, wrapper=()):
    """Requests a second, requests, and the 99th percentile of the latency in milliseconds. `before` is a command that runs wrk."""
    said = run([*wrapper, "wrk", "-t1", "-c64", "--latency", f"-d{seconds}s", *options, url])
    assert not re.search("Non-2xx or 3xx responses|Socket errors", said), said
    number, unit = re.search(r"99%\s+([\d.]+)(us|ms|s)", said).groups()
    rate = float(re.search(r"Requests/sec:\s+([\d.]+)", said)[1])
    requests = int(re.search(r"(\d+) requests in", said)[1])
    return rate, requests, float(number) * {"us": 1e-3, "ms": 1, "s": 1e3}[unit]
