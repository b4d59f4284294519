"""Runs the nodes as plain processes in network namespaces, for machines without Docker.

The script must have called `namespaces.isolate`, so that nothing outside is ever touched, and no root is needed.
"""

import concurrent.futures
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from unum_harness.chaos.engines.base import FIRST_HOST_NUMBER, STOP_SECONDS, Engine
from unum_harness.chaos.nodes import HTTP_PORT, node_name
from unum_harness.chaos.queries import Address
from unum_harness.commands import run
from unum_harness.hosts.namespaces import Host, Network
from unum_harness.node import Node
from unum_harness.processes import Process
from unum_harness.tools import clock


class NetnsEngine(Engine):
    def __init__(
        self, node_count: int, binary: str | Path, directory: Path, has_disks: bool = False, is_encrypted: bool = False
    ) -> None:
        super().__init__(node_count, directory, has_disks, is_encrypted)
        self.binary = os.path.abspath(binary)
        self.network = Network(directory)
        self.hosts: list[Host] = []
        self.nodes: list[Node] = []
        self.watches: dict[str, Process] = {}
        # A process dies with the thread that started it, and the threads of faults are short-lived. So this one
        # long-lived thread starts all nodes.
        self.launcher = concurrent.futures.ThreadPoolExecutor(max_workers=1)

    def up(self) -> None:
        """Also moves the calling thread, and the threads that it starts later, to a host of the client network."""
        if not os.access(self.binary, os.X_OK):
            raise FileNotFoundError(f"{self.binary}: no such program; build it, or name it by --binary")
        for node in range(self.node_count):
            host = self.network.host(f"{self.gossip_ip(node)}/24", bridge="gossip")
            host.add_interface(f"{self.client_address(node).host}/24", interface="eth1", bridge="client")
            self.hosts.append(host)
        self.client_host = self.network.join("10.78.0.1/24", bridge="client")
        for node, host in enumerate(self.hosts):
            # As in the image, DATA_DIR names a directory unless the node's own variables override it.
            variables: dict[str, Any] = {"DATA_DIR": self.data_directory(node), **self.environment(node)}
            self.nodes.append(Node(host, name=node_name(node), port=HTTP_PORT, program=self.binary, **variables))
            self.start(node)

    def down(self) -> None:
        self.network.close()

    def start(self, node: int) -> None:
        variables: dict[str, Any] = {}
        if node in self.clock_skews:
            library = clock.copy_library(self.directory / "libfaketime.so")
            variables = clock.variables(LD_PRELOAD=library, FAKETIME=f"{self.clock_skews[node]:+d}s")
        launch = self.launcher.submit(self.nodes[node].start, wait=False, keep_log=True, **variables)
        launch.result()

    def kill(self, *nodes: int) -> None:
        self._signal_and_wait(nodes, signal.SIGKILL)

    def stop(self, node: int) -> None:
        self._signal_and_wait([node], signal.SIGTERM)

    def _signal_and_wait(self, nodes: Sequence[int], signal_number: int) -> None:
        processes = [self.nodes[node].process for node in nodes]
        for process in processes:
            process.send_signal(signal_number)
        for process in processes:
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def wipe(self, node: int) -> None:
        run(["find", self.data_directory(node), "-mindepth", "1", "-delete"])

    def pause(self, node: int) -> None:
        self.nodes[node].process.send_signal(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        self.nodes[node].process.send_signal(signal.SIGCONT)

    def reload_keys(self, node: int) -> None:
        self.nodes[node].process.send_signal(signal.SIGHUP)

    def disconnect(self, node: int) -> None:
        # As in Docker, the address and the routes go away, so that sending fails instead of losing packets silently.
        self.hosts[node].run("ip link set eth0 down")

    def connect(self, node: int) -> None:
        self.hosts[node].run("ip link set eth0 up")

    def client_address(self, node: int) -> Address:
        return Address(f"10.78.0.{FIRST_HOST_NUMBER + node}", HTTP_PORT)

    def exit_status(self, node: int) -> int | None:
        return self.nodes[node].process.poll()

    def logs(self, node: int) -> str:
        return self.nodes[node].log()

    def start_watch(self, name: str, nodes: Sequence[int]) -> None:
        addresses = [self.client_address(node).host for node in nodes]
        self.watches[name] = self.client_host.spawn(
            [self.binary, "watch", *addresses], log=self.directory / f"{name}.log"
        )

    def watch_exit_status(self, name: str) -> int | None:
        return self.watches[name].poll()

    def watch_output(self, name: str) -> str:
        return self.watches[name].output()

    def data_directory(self, node: int) -> str:
        return str(self.path(node, "data"))

    def key_directory(self, node: int) -> str:
        return str(self.path(node, "keys"))

    def nsenter(self, node: int) -> Sequence[str]:
        return self.hosts[node].nsenter
