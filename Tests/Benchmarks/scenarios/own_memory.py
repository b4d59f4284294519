"""The situations in which `counters` measures a process's own memory: the part that no file backs, and no process shares.

Each situation is a function that starts its processes, and returns the one to measure.
"""

import contextlib
import ctypes
import http.client
import os
import re
import resource
import socket
import subprocess
import tempfile
import time

from scenarios.http_figures import free_port

WRITES = 30_000      # Enough to fill the trace several times.
WATCHERS = 1000      # Nearly all that a node takes by default.
SETTLE_SECONDS = 12  # A node returns free memory every ten seconds, and reads its certificate every two.

PR_SET_THP_DISABLE = 41


class Processes(contextlib.ExitStack):
    """The processes and connections of one situation, which end with it."""

    def __init__(self, program):
        super().__init__()
        self.program, self.directory = program, self.enter_context(tempfile.TemporaryDirectory())
        self.port = free_port(socket.SOCK_STREAM)

    def run(self, *command):
        subprocess.run(command, cwd=self.directory, capture_output=True, check=True)

    def start(self, *arguments):
        process = self.enter_context(subprocess.Popen(
            [self.program, *arguments], cwd=self.directory, env={"PATH": os.defpath}, stderr=subprocess.DEVNULL))
        self.callback(process.terminate)
        return process

    def serve(self, *options):
        node = self.start("serve", "--bind=127.0.0.1:0", f"--http=127.0.0.1:{self.port}", *options)
        while subprocess.run([self.program, "health", f"--http=127.0.0.1:{self.port}"], capture_output=True).returncode:
            if node.poll() is not None:
                raise ChildProcessError(f"the node ended with {node.returncode}")
            time.sleep(0.1)
        return node

    def serve_as_voter(self, secure_port):
        self.run(self.program, "keygen", "secrets")
        self.run(*"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=unum -addext subjectAltName=IP:127.0.0.1".split(),
                 "-keyout", "secrets/tls.key", "-out", "secrets/tls.crt")
        return self.serve(
            "--name=a", "--voters=a", "--data=data", "--initial=0", "--secrets-dir=secrets", f"--https=127.0.0.1:{secure_port}")

    def connect(self):
        return self.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)))

    def watch(self):
        connections = [self.connect() for _ in range(WATCHERS)]
        for connection in connections:
            ask(connection, "GET", "/watch")
        return connections


def ask(connection, method, path):
    connection.request(method, path)
    if (answer := connection.getresponse()).status != 200:
        raise ConnectionError(f"the answer to {path} is {answer.status}")
    return answer


def after_writes(processes):
    node, connection = processes.serve(), processes.connect()
    for value in range(WRITES):
        ask(connection, "POST", f"/set/{value}").read()
    return node


def with_watchers(processes):
    node = processes.serve()
    processes.watch()
    return node


def after_watchers(processes):
    node = processes.serve()
    for connection in processes.watch():
        connection.close()
    return node


def lock_with_tls(processes):
    processes.serve_as_voter(port := free_port(socket.SOCK_STREAM))
    return processes.start("lock", "--secrets-dir=secrets", f"https://127.0.0.1:{port}", "--", "sleep", "600")


SITUATIONS = {
    "idle-node": Processes.serve,
    "after-writes": after_writes,
    "with-watchers": with_watchers,
    "after-watchers": after_watchers,
    "voter-with-tls": lambda processes: processes.serve_as_voter(free_port(socket.SOCK_STREAM)),
    "lock-with-tls": lock_with_tls,
}
# The situations that are measured in several processes, of which the smallest counts. One in five keeps up to 2 MiB more after its
# watchers than the others, whereas a leak would show in all.
COPIES = {"after-watchers": 5}


def measure(program, names):
    """The kibibytes of own memory in each of these situations, once all have settled."""
    # Some systems give each thread's stack a huge page, of 2 MiB. Children inherit both settings.
    ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    resource.setrlimit(resource.RLIMIT_NOFILE, (4 * WATCHERS, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    with contextlib.ExitStack() as stack:
        measured = {
            name: [SITUATIONS[name](stack.enter_context(Processes(program))) for _ in range(COPIES.get(name, 1))] for name in names}
        time.sleep(SETTLE_SECONDS)
        return {name: min(map(kibibytes, processes)) for name, processes in measured.items()}


def kibibytes(process):
    if process.poll() is not None:
        raise ChildProcessError(f"{process.args} ended with {process.returncode}")
    with open(f"/proc/{process.pid}/smaps_rollup") as sums:
        return int(re.search(r"^Anonymous:\s+(\d+) kB", sums.read(), re.M)[1])
