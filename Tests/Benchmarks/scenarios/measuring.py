"""What all benchmarks share: the optimised program, a load generator, cheap ways to measure, and Markdown tables."""

import argparse
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from unum_harness import project
from unum_harness.client import Connection
from unum_harness.commands import run
from unum_harness.processes import Process

# Tests default to the debug build, whose figures would mean nothing.
PROGRAM = project.PROGRAM if os.environ.get("UNUM_BIN") else str(project.ROOT / ".build/release/unum")
# The concurrent clients in every measurement of throughput.
CLIENT_COUNT = 64
MEGABYTE = 10**6
MEBIBYTE = 2**20
# The fields of /proc/<pid>/status for all resident memory, and for the part that no file backs.
RESIDENT_MEMORY = "VmRSS"
OWN_MEMORY = "RssAnon"

RESPONSE_HEAD = re.compile(
    rb"HTTP/1\.[01] (?P<status>\d+).*?\r\ncontent-length: (?P<length>\d+).*?\r\n\r\n", re.IGNORECASE | re.DOTALL
)


class RawResponse(NamedTuple):
    status: int
    body: bytes


class Traffic(NamedTuple):
    bytes: int
    packets: int


class Throughput(NamedTuple):
    per_second: float
    request_count: int


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    return argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)


def build() -> None:
    """Builds `PROGRAM`, unless UNUM_BIN names it."""
    if not os.environ.get("UNUM_BIN"):
        command = ["swift", "build", "-c", "release", "--product", "unum"]
        subprocess.run(command, cwd=project.ROOT, check=True, stdout=sys.stderr)


def compile_c(source: str, directory: Path, *options: str) -> Path:
    """Builds a C file of the benchmarks, and returns the program or library."""
    program = directory / Path(source).stem
    run(["cc", "-O2", *options, "-o", program, f"Tests/Benchmarks/{source}"])
    return program


def require(*programs: str) -> None:
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        sys.exit(f"Missing: {', '.join(missing)}. The head of {sys.argv[0]} says what it needs.")


def extract(pattern: str, text: str) -> str:
    """The text of the pattern's only group. The pattern must match."""
    match = re.search(pattern, text, re.MULTILINE)
    assert match, f"nothing matches {pattern} in: {text}"
    return match[1]


def percentile(values: Sequence[float], share: float) -> float:
    return statistics.quantiles(values, n=100, method="inclusive")[round(share * 100) - 1]


def interleaved_medians(rounds: int, *sources: Iterator[float]) -> list[float]:
    """Takes one sample from each source in each round, and returns each source's median.

    The order is random, because a program may still be busy when the next one's turn begins.
    """
    samples: dict[Iterator[float], list[float]] = {source: [] for source in sources}
    for _ in range(rounds):
        for source in random.sample(sources, len(sources)):
            samples[source].append(next(source))
    return [statistics.median(samples[source]) for source in sources]


def milliseconds_since(start: float) -> float:
    return (time.monotonic() - start) * 1000


def median_memory_bytes(processes: Iterable[Process], field: str) -> float:
    return statistics.median(process.memory_mib(field) for process in processes) * MEBIBYTE


def read_response(connection: Connection) -> RawResponse:
    """Reads the only pending response. `Connection.response` parses every header, which would show in the times."""
    data = b""
    while piece := connection.socket.recv(65_536):
        data += piece
        head = RESPONSE_HEAD.match(data)
        if head:
            body = data[head.end() :]
            if len(body) >= int(head["length"]):
                return RawResponse(int(head["status"]), body)
    raise ConnectionError(f"the connection ended after {data!r}")


def sent(interface: str, pid: int | str = "self") -> Traffic:
    """What an interface has sent, in the network namespace of the process `pid`."""
    table = Path(f"/proc/{pid}/net/dev").read_text()
    columns = extract(rf"^ *{interface}:(.*)", table).split()
    receive_column_count = 8
    sent_bytes, sent_packets, *_ = columns[receive_column_count:]
    return Traffic(int(sent_bytes), int(sent_packets))


def wrk(url: str, seconds: int, *options: str, wrapper: Sequence[str] = ()) -> Throughput:
    """Runs the load generator wrk, under a `wrapper` such as nsenter. Every request must succeed."""
    output = run([*wrapper, "wrk", "-t1", f"-c{CLIENT_COUNT}", f"-d{seconds}s", *options, url])
    assert "Non-2xx or 3xx responses" not in output, output
    assert "Socket errors" not in output, output
    return Throughput(
        per_second=float(extract(r"Requests/sec:\s+([\d.]+)", output)),
        request_count=int(extract(r"(\d+) requests in", output)),
    )


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_header(*titles: str) -> None:
    print()
    print_row(*titles)
    print("|---" * len(titles) + "|")
