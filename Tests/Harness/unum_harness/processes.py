"""Background processes that end with their test, and what /proc tells about a process."""

import collections
import contextlib
import os
import re
import resource
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self, TypeAlias

from unum_harness.client import Client
from unum_harness.commands import Argument
from unum_harness.project import ENVIRONMENT, new_home
from unum_harness.waiting import until

# Environment variables.
Variables: TypeAlias = Mapping[str, Argument]

ZOMBIE_STATE = "Z"
# Stopped by a signal, or by a tracer.
STOPPED_STATES = ("T", "t")
# How many characters from the end of each log a failure shows.
LOG_TAIL = 8000


def _status_field(pid: int | str, name: str) -> str:
    """A field of /proc/<pid>/status, without its unit. `pid` may also be the ID of a thread."""
    status = Path(f"/proc/{pid}/status").read_text()
    match = re.search(rf"^{name}:\s+(?P<value>\S+)", status, re.MULTILINE)
    assert match, f"process {pid} has no {name}"
    return match["value"]


def state_of(pid: int | str) -> str:
    """The state of a process or thread as `ps` shows it, such as "R" for running."""
    return _status_field(pid, "State")


def is_running(pid: int | str) -> bool:
    """Whether a process exists and is not a zombie. It need not be our child."""
    try:
        return state_of(pid) != ZOMBIE_STATE
    except (FileNotFoundError, ProcessLookupError):
        return False


def parent_of(pid: int | str) -> int:
    return int(_status_field(pid, "PPid"))


def children_of(pid: int | str) -> list[int]:
    children = []
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        children += [int(child) for child in file.read_text().split()]
    return children


def kill_with_children(pid: int) -> None:
    """Kills a process and its direct children, as the process manager Circus does."""
    # Stop the process first, so that it cannot react to the death of a child.
    os.kill(pid, signal.SIGSTOP)
    for child in children_of(pid):
        os.kill(child, signal.SIGKILL)
    os.kill(pid, signal.SIGKILL)


class Process(subprocess.Popen[Any]):
    """A process that the kernel kills when the thread that started it ends.

    Both of its streams go to the file `log`, if one is given. The other options are those of `Popen`.
    """

    def __init__(
        self, command: Sequence[Argument], variables: Variables | None = None, log: Path | None = None, **options: Any
    ) -> None:
        self.log = log
        environment = dict(ENVIRONMENT)
        if variables:
            environment |= {name: str(value) for name, value in variables.items()}
        options.setdefault("stdin", subprocess.DEVNULL)
        with contextlib.ExitStack() as stack:
            if log:
                log_file = stack.enter_context(log.open("a"))
                options.setdefault("stdout", log_file)
                options.setdefault("stderr", log_file)
            super().__init__(["setpriv", "--pdeathsig", "KILL", *map(str, command)], env=environment, **options)

    def output(self) -> str:
        assert self.log, "the process was started without a log"
        return self.log.read_text(errors="replace")

    def has_exited(self) -> bool:
        return self.poll() is not None

    def pause(self) -> None:
        """Sends SIGSTOP, and waits until the process has stopped."""
        self.send_signal(signal.SIGSTOP)
        until(lambda: state_of(self.pid) in STOPPED_STATES, description="the process is paused", interval=0.001)

    def resume(self) -> None:
        self.send_signal(signal.SIGCONT)

    def memory_mib(self, field: str = "VmHWM") -> float:
        """Resident memory: `VmHWM` is the peak, `VmRSS` the current size, and `RssAnon` the part that no file backs."""
        kibibytes = int(_status_field(self.pid, field))
        return kibibytes / 1024

    def open_file_count(self) -> int:
        return len(os.listdir(f"/proc/{self.pid}/fd"))

    def wakeups_by_thread(self) -> collections.Counter[str]:
        """Each thread's voluntary context switches. They are not summed, because a sum falls when a thread exits."""
        counts: collections.Counter[str] = collections.Counter()
        for thread_id in os.listdir(f"/proc/{self.pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                counts[thread_id] = int(_status_field(thread_id, "voluntary_ctxt_switches"))
        return counts

    def cpu_seconds(self) -> float:
        """The CPU time used so far. Rejected: /proc, which counts ticks and is too coarse for an idle node."""
        # Python has no `clock_getcpuclockid`, so this repeats the kernel's `make_process_cpuclock`.
        cpuclock_sched = 2
        clock_id = (~self.pid << 3) | cpuclock_sched
        return time.clock_gettime(clock_id)


class Sandbox:
    """The directory, the processes and the nodes of one test or run. Leaving its context kills all the processes."""

    def __init__(self, directory: str | Path) -> None:
        self.directory = Path(directory)
        # The processes' HOME. No node finds there what the node of another test has stored.
        self.home = new_home()
        self.processes: list[Process] = []
        self.nodes: list[Client] = []
        # Some tests open thousands of sockets.
        _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))

    def spawn(self, command: Sequence[Argument], variables: Variables | None = None, **options: Any) -> Process:
        process = Process(command, {"HOME": self.home, **(variables or {})}, **options)
        self.processes.append(process)
        return process

    def logs(self) -> str:
        """The end of each log, to show with a failure."""
        # The processes of a restarted node share one log.
        by_log = {process.log: process for process in self.processes}
        text = ""
        for log, process in by_log.items():
            if log and log.exists():
                text += f"--- {log}\n{process.output()[-LOG_TAIL:]}\n"
        return text

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        for node in self.nodes:
            node.disconnect()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
