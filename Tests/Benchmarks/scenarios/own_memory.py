"""The situations in which `counters` measures a process's own memory: the part that no file backs, and no process shares.

Each situation is a function that starts its processes on a host, and returns the one to measure.
"""

import ctypes
import pathlib
import re
import tempfile
import time

from scenarios.measuring import skim
from unum_harness.commands import run
from unum_harness.hosts.loopback import Loopback
from unum_harness.processes import Sandbox
from unum_harness.waiting import until

WRITES = 30_000  # Enough to fill the trace several times.
WATCHERS = 1000  # Nearly all that a node takes by default.
SETTLE_SECONDS = 12  # A node returns free memory every ten seconds, and reads its certificate every two.

PR_SET_THP_DISABLE = 41


def serve(host, program, *options, **settings):
    node = host.start(*options, program=program, **settings)
    until(node.is_ready, description=f"{node.name} is ready")
    return node


def serve_as_voter(host, program):
    """A voter with keys, tokens and a certificate; and the option that names these secrets."""
    secrets = pathlib.Path(tempfile.mkdtemp(dir=host.sandbox.directory), "secrets")
    run([program, "keygen", secrets])
    run(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=unum -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt",
        cwd=secrets,
    )
    option = f"--secrets-dir={secrets}"
    return serve(host, program, "--voters=a", "--initial=0", "--https=127.0.0.1:0", option, name="a", disk=True), option


def serve_watchers(host, program):
    node = serve(host, program)
    for _ in range(WATCHERS):
        node.watch()
    return node


def after_writes(host, program):
    node = serve(host, program)
    connection = node.connect()
    for value in range(WRITES):
        status, body = skim(connection.send(f"POST /set/{value}"))
        assert status == 200, body
    return node.process


def after_watchers(host, program):
    node = serve_watchers(host, program)
    node.disconnect()
    return node.process


def lock_with_tls(host, program):
    node, secrets = serve_as_voter(host, program)
    command = [program, "lock", secrets, f"https://127.0.0.1:{node.https_port}", "--", "sleep", "600"]
    return host.spawn(command, log=node.directory / "lock.log")


SITUATIONS = {
    "idle-node": lambda host, program: serve(host, program).process,
    "after-writes": after_writes,
    "with-watchers": lambda host, program: serve_watchers(host, program).process,
    "after-watchers": after_watchers,
    "voter-with-tls": lambda host, program: serve_as_voter(host, program)[0].process,
    "lock-with-tls": lock_with_tls,
}
# The situations that are measured in several processes, because one node in five keeps up to 2.5 MiB more after its watchers than
# the others. The smallest shows a small leak in all processes, and the largest a large leak in some.
COPIES = {"after-watchers": 5}


def measure(program, names):
    """The kibibytes of own memory of the processes in each of these situations, once all have settled."""
    # Some systems give each thread's stack a huge page, of 2 MiB. Children inherit the setting.
    ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    with tempfile.TemporaryDirectory() as directory, Sandbox(directory) as sandbox:
        measured = {
            name: [SITUATIONS[name](Loopback(sandbox), program) for _ in range(COPIES.get(name, 1))] for name in names
        }
        time.sleep(SETTLE_SECONDS)
        return {name: list(map(kibibytes, processes)) for name, processes in measured.items()}


def kibibytes(process):
    """This counts the pages. The kernel's running total, which `Process.mebibytes` reads, may lag by more than a limit's headroom."""
    assert process.poll() is None, process.output()
    return int(
        re.search(r"(?m)^Anonymous:\s+(\d+) kB", pathlib.Path(f"/proc/{process.pid}/smaps_rollup").read_text())[1]
    )
