"""Processes that run beside a test, and end with it."""

import collections
import contextlib
import os
import pathlib
import re
import resource
import signal
import subprocess
import time

from unum_harness.project import ENVIRONMENT
from unum_harness.waiting import until


def stat_fields(pid):
    """The fields of /proc/<pid>/stat after the name: the state, the parent, and so on."""
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def is_running(pid):
    """Whether a process exists and is no zombie. It need not be our child."""
    try:
        return stat_fields(pid)[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def parent_of(pid):
    return int(stat_fields(pid)[1])


def children_of(pid):
    return [
        int(child)
        for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children")
        for child in file.read_text().split()
    ]


class Process(subprocess.Popen):
    """A process that the kernel kills when the thread that started it ends. Both of its streams go to the file `log`, if given."""

    def __init__(self, command, variables=None, log=None, **options):
        self.log = log
        environment = {name: str(value) for name, value in (ENVIRONMENT | (variables or {})).items()}
        with log.open("a") if log else contextlib.nullcontext() as file:
            streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            super().__init__(
                ["setpriv", "--pdeathsig", "KILL", *map(str, command)], env=environment, **streams | options
            )

    def output(self):
        return self.log.read_text(errors="replace")

    def pause(self):
        """Sends SIGSTOP, and waits until the process stands still, which it does a moment later."""
        self.send_signal(signal.SIGSTOP)
        until(
            lambda: re.search(r"\) [Tt] ", pathlib.Path(f"/proc/{self.pid}/stat").read_text()),
            what="it is paused",
            pause=0.001,
        )

    def resume(self):
        self.send_signal(signal.SIGCONT)

    def mebibytes(self, kind="VmHWM"):
        """Its memory: the most that was ever resident, `VmRSS` for what is now, or `RssAnon` for the part that no file backs."""
        return int(re.search(rf"{kind}:\s+(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) / 1024

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.pid}/fd"))

    def wakeups_by_thread(self):
        """How often each thread has gone to sleep. Their sum would fall when a thread ends."""
        counts = collections.Counter()
        for thread in pathlib.Path(f"/proc/{self.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                counts[thread.name] = int(
                    re.search(r"\nvoluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text())[1]
                )
        return counts

    def processor_seconds(self):
        """By the kernel's clock for the process (see `clock_getcpuclockid`). /proc counts ticks, too coarse for an idle node."""
        return time.clock_gettime(~self.pid << 3 | 2)


class Sandbox(contextlib.AbstractContextManager):
    """The directory, the processes and the nodes of one test or run. At the end of the context it kills them all."""

    def __init__(self, directory):
        self.directory, self.processes, self.nodes = pathlib.Path(directory), [], []
        # Crowds need thousands of sockets.
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def spawn(self, command, variables=None, **options):
        self.processes.append(Process(command, variables, **options))
        return self.processes[-1]

    def logs(self):
        """The end of each log, to show with a failure."""
        logged = {process.log: process for process in self.processes if process.log and process.log.exists()}
        return "".join(f"--- {log}\n{process.output()[-8000:]}\n" for log, process in logged.items())

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()
        for node in self.nodes:
            node.disconnect()
