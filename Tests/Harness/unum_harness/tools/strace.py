"""Delays or fails a node's system calls. Rejected: a preloaded library, which a static program would ignore."""

import contextlib
import subprocess
import unittest
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from unum_harness.commands import require_tool
from unum_harness.node import Node
from unum_harness.waiting import until

# A delay, in seconds, that outlasts any test.
FOREVER = 1000


def strace(calls: str, fault: str) -> list[str]:
    """A command that injects a fault, such as `error=EIO`, into these comma-separated system calls."""
    silent = ["-qq", "-o", "/dev/null"]
    return [require_tool("strace"), "-f", *silent, "-e", f"trace={calls}", "-e", f"inject={calls}:{fault}"]


def slow_syncs(seconds: float) -> list[str]:
    """A command that delays each sync by this long."""
    return strace("fsync,fdatasync", f"delay_enter={int(seconds * 1000)}ms")


def _is_traced(node: Node) -> bool:
    """Whether every thread of the node has a tracer."""
    no_tracer = "TracerPid:\t0\n"
    status_files = Path(f"/proc/{node.process.pid}/task").glob("*/status")
    return all(no_tracer not in file.read_text() for file in status_files)


@contextlib.contextmanager
def attached(command: Sequence[str], nodes: Iterable[Node]) -> Iterator[None]:
    """Attaches a strace command to running nodes. When the context ends, delayed calls continue."""
    attach_options = [f"--attach={node.process.pid}" for node in nodes]
    tracer = subprocess.Popen([*command, *attach_options], stderr=subprocess.PIPE, text=True)

    def has_failed() -> bool:
        return tracer.poll() is not None

    try:
        until(lambda: has_failed() or all(_is_traced(node) for node in nodes))
        if has_failed():
            _, error = tracer.communicate()
            assert "not permitted" in error, error
            raise unittest.SkipTest("strace may not attach to other processes")
        yield
    finally:
        tracer.terminate()
        tracer.wait()


def syncs_take(seconds: float, nodes: Iterable[Node]) -> contextlib.AbstractContextManager[None]:
    """Delays each sync of these running nodes while the context lasts."""
    return attached(slow_syncs(seconds), nodes)
