"""Makes a node's system calls slow, or lets them fail. Rejected: a preloaded library, which a static program would ignore."""

import contextlib
import pathlib
import subprocess
import unittest

from unum_harness.commands import tool
from unum_harness.waiting import until

# Seconds that no test waits for.
FOR_EVER = 1000


def strace(calls, fault):
    """A command that injects a fault into these system calls."""
    return [tool("strace"), "-f", "-qq", "-o", "/dev/null", "-e", f"trace={calls}", "-e", f"inject={calls}:{fault}"]


def slow_syncs(seconds):
    """A command that delays each sync by this long."""
    return strace("fsync,fdatasync", f"delay_enter={int(seconds * 1000)}ms")


def is_traced(node):
    threads = pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/status")
    return all("TracerPid:\t0\n" not in thread.read_text() for thread in threads)


@contextlib.contextmanager
def attached(command, nodes):
    """Runs a command of strace on these nodes. At the end, calls that wait go on."""
    tracer = subprocess.Popen(
        [*command, *(f"--attach={node.process.pid}" for node in nodes)], stderr=subprocess.PIPE, text=True
    )
    try:
        until(lambda: tracer.poll() is not None or all(map(is_traced, nodes)))
        if tracer.poll() is not None:
            assert "not permitted" in (reason := tracer.stderr.read()), reason
            raise unittest.SkipTest("strace may not attach to other processes")
        yield
    finally:
        tracer.terminate()
        tracer.wait()


def syncs_take(seconds, nodes):
    return attached(slow_syncs(seconds), nodes)
