"""Nodes as plain processes in network namespaces, for machines without an engine.

The script must have called `namespaces.isolate`, so that nothing outside is ever touched, and no root is needed.
"""

import os
import signal
import subprocess

from unum_harness.chaos.engines.base import HTTP_PORT, STOP_SECONDS, Engine, EngineError, command
from unum_harness.hosts import namespaces
from unum_harness.tools import clock


class NetnsEngine(Engine):
    def __init__(self, count, binary, directory, keeps=False, encrypts=False):
        super().__init__(count, directory, keeps, encrypts)
        self.binary = os.path.abspath(binary)
        self.hosts = []
        self.processes = [None] * count

    def up(self):
        if not os.access(self.binary, os.X_OK):
            raise EngineError(f"{self.binary}: no such program; build it, or name it by --binary")
        try:
            self._make_hosts()
        except (OSError, subprocess.SubprocessError) as error:
            raise EngineError(str(error)) from error
        for node in range(self.count):
            self.start(node)

    def _make_hosts(self):
        # The bridges are in the namespace of this script, which has an address only in the client network.
        namespaces.run("""
            ip link add gossip up type bridge forward_delay 0
            ip link add client up type bridge forward_delay 0
            ip address add 10.78.0.1/24 dev client""")
        self.hosts = [namespaces.Host() for _ in range(self.count)]
        for node, host in enumerate(self.hosts):
            host.connect("gossip", [f"{self.gossip_address(node)}/24"], bridge="gossip", port=f"gossip{node}")
            host.connect("client", [f"{self.client_address(node)[0]}/24"], bridge="client", port=f"client{node}")

    def down(self):
        """The kernel removes everything when this script ends."""

    def start(self, node):
        environment = {**self.environment(node), "PATH": os.environ.get("PATH", "")}
        if seconds := self.skews.get(node):
            library = clock.copy_library(self.directory / "libfaketime.so")
            environment |= clock.variables(LD_PRELOAD=library, FAKETIME=f"{seconds:+d}s")
        with self.path(node, "log").open("ab") as log:
            self.processes[node] = subprocess.Popen(
                [*self.inside(node), self.binary], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=environment)

    def kill(self, *nodes):
        self._end(nodes, signal.SIGKILL)

    def stop(self, node):
        self._end((node,), signal.SIGTERM)

    def _end(self, nodes, how):
        processes = [self.processes[node] for node in nodes]
        for process in processes:
            process.send_signal(how)
        for process in processes:
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def wipe(self, node):
        command("find", str(self.data(node)), "-mindepth", "1", "-delete")

    def pause(self, node):
        self.processes[node].send_signal(signal.SIGSTOP)

    def resume(self, node):
        self.processes[node].send_signal(signal.SIGCONT)

    def hang_up(self, node):
        self.processes[node].send_signal(signal.SIGHUP)

    def disconnect(self, node):
        # As in Docker, the address and the routes go away, so that sending fails instead of losing packets silently.
        command(*self.inside(node), "ip", "link", "set", "gossip", "down")

    def connect(self, node):
        command(*self.inside(node), "ip", "link", "set", "gossip", "up")

    def client_address(self, node):
        return f"10.78.0.{node + 2}", HTTP_PORT

    def ended(self, node):
        return self.processes[node].poll()

    def logs(self, node):
        return self.path(node, "log").read_text(errors="replace")

    def data(self, node):
        return self.path(node, "data")

    def key_directory(self, node):
        return self.path(node, "keys")

    def inside(self, node):
        return self.hosts[node].enter
