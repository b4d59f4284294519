"""Nodes as plain processes in network namespaces, for machines without an engine.

The script restarts itself in its own namespace, where it is the first process. So when it ends, for whatever reason, the
kernel ends all nodes and removes all networks, and nothing outside is ever touched. With user namespaces this needs no
root.
"""

import os
import signal
import subprocess
import sys

import clock
from engine import HTTP_PORT, STOP_SECONDS, Engine, EngineError, command

INSIDE = "UNUM_CHAOS_INSIDE"


def enter(arguments):
    """Restarts this program in its own namespaces, unless it already runs there."""
    if os.environ.get(INSIDE):
        return
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    os.environ[INSIDE] = "1"
    words = ["unshare", *user, "--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc", sys.executable]
    os.execvp(words[0], words + arguments)


class NetnsEngine(Engine):
    def __init__(self, count, binary, directory, keeps=False, encrypts=False):
        super().__init__(count, directory, keeps, encrypts)
        self.binary = os.path.abspath(binary)
        self.hosts = []
        self.processes = [None] * count

    def up(self):
        if not os.access(self.binary, os.X_OK):
            raise EngineError(f"{self.binary}: no such program; build it, or name it by --binary")
        # The bridges are in the namespace of this script, which has an address only in the client network.
        command("ip", "-batch", "-", stdin="""
            link set lo up
            link add gossip type bridge forward_delay 0
            link set gossip up
            link add client type bridge forward_delay 0
            link set client up
            addr add 10.78.0.1/24 dev client
        """)
        for node in range(self.count):
            self._make_host(node)
        for node in range(self.count):
            self.start(node)

    def _make_host(self, node):
        # The namespace lives as long as this process, whatever the node does.
        host = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.hosts.append(host)
        if not host.stdout.readline():
            raise EngineError("a network namespace cannot be made")
        for network in ("gossip", "client"):
            command(*f"ip link add {network}{node} up master {network} type veth peer name {network} netns {host.pid}".split())
        command(*self.inside(node), "ip", "-batch", "-", stdin=f"""
            link set lo up
            addr add {self.gossip_address(node)}/24 dev gossip
            link set gossip up
            addr add {self.client_address(node)[0]}/24 dev client
            link set client up
        """)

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
        return ["nsenter", "--target", str(self.hosts[node].pid), "--net"]
