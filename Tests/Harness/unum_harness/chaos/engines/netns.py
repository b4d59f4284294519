"""Nodes as plain processes in network namespaces, for machines without an engine.

The script must have called `namespaces.isolate`, so that nothing outside is ever touched, and no root is needed.
"""

import concurrent.futures
import os
import signal
import subprocess

from unum_harness.chaos.engines.base import HTTP_PORT, STOP_SECONDS, Engine
from unum_harness.commands import run
from unum_harness.hosts.namespaces import Network
from unum_harness.node import Node
from unum_harness.tools import clock


class NetnsEngine(Engine):
    def __init__(self, count, binary, directory, keeps=False, encrypts=False):
        super().__init__(count, directory, keeps, encrypts)
        self.binary = os.path.abspath(binary)
        self.network, self.client_host = Network(directory), None
        # A process ends with the thread that started it, and the threads of faults end soon. So this thread starts all nodes.
        self.launcher = concurrent.futures.ThreadPoolExecutor(1)

    def up(self):
        """Also moves this thread, and those that it starts, to a host of the client network."""
        if not os.access(self.binary, os.X_OK):
            raise FileNotFoundError(f"{self.binary}: no such program; build it, or name it by --binary")
        hosts = [self.network.host(f"{self.gossip_address(node)}/24", bridge="gossip") for node in range(self.count)]
        for node, host in enumerate(hosts):
            host.plug(f"{self.client_address(node)[0]}/24", interface="eth1", bridge="client")
        self.client_host = self.network.join("10.78.0.1/24", bridge="client")
        for node, host in enumerate(hosts):
            self.nodes.append(
                Node(host, name=f"n{node + 1}", port=HTTP_PORT, program=self.binary, **self.environment(node))
            )
            self.start(node)

    def down(self):
        self.network.__exit__()

    def start(self, node):
        skew = {}
        if seconds := self.skews.get(node):
            skew = clock.variables(
                LD_PRELOAD=clock.copy_library(self.directory / "libfaketime.so"), FAKETIME=f"{seconds:+d}s"
            )
        self.launcher.submit(self.nodes[node].start, wait=False, keep_log=True, **skew).result()

    def kill(self, *nodes):
        self._end(nodes, signal.SIGKILL)

    def stop(self, node):
        self._end((node,), signal.SIGTERM)

    def _end(self, nodes, how):
        processes = [self.nodes[node].process for node in nodes]
        for process in processes:
            process.send_signal(how)
        for process in processes:
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def wipe(self, node):
        run(["find", self.data(node), "-mindepth", "1", "-delete"])

    def pause(self, node):
        self.nodes[node].process.send_signal(signal.SIGSTOP)

    def resume(self, node):
        self.nodes[node].process.send_signal(signal.SIGCONT)

    def hang_up(self, node):
        self.nodes[node].process.send_signal(signal.SIGHUP)

    def disconnect(self, node):
        # As in Docker, the address and the routes go away, so that sending fails instead of losing packets silently.
        self.nodes[node].host.run("ip link set eth0 down")

    def connect(self, node):
        self.nodes[node].host.run("ip link set eth0 up")

    def client_address(self, node):
        return f"10.78.0.{node + 2}", HTTP_PORT

    def ended(self, node):
        return self.nodes[node].process.poll()

    def logs(self, node):
        return self.nodes[node].log()

    def start_watch(self, name, nodes):
        addresses = [self.client_address(node)[0] for node in nodes]
        self.watches[name] = self.client_host.spawn(
            [self.binary, "watch", *addresses], log=self.directory / f"{name}.log"
        )

    def watch_ended(self, name):
        return self.watches[name].poll()

    def watch_output(self, name):
        return self.watches[name].output()

    def data(self, node):
        return self.path(node, "data")

    def key_directory(self, node):
        return self.path(node, "keys")

    def inside(self, node):
        return self.nodes[node].host.enter
