"""A LAN with one host for each node. The benchmark runs on the switch, like a client on another machine."""

import contextlib
import datetime
import re
import socket
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any, Protocol

from scenarios.measuring import PROGRAM
from unum_harness.hosts.namespaces import Host, Network
from unum_harness.node import Node
from unum_harness.processes import Process
from unum_harness.waiting import until

HTTP_PORT = 8080


class Member(Protocol):
    """A node of Unum, or an agent of Serf."""

    name: str
    host: Host

    @property
    def process(self) -> Process: ...

    def start(self, *, wait: bool) -> object: ...

    def kill(self) -> None: ...

    def statuses(self) -> dict[str, str]: ...

    def time_of_death(self, name: str) -> float:
        """The Unix time at which this member last declared the member `name` dead; 0 if it never has."""


class LanNode(Node):
    """A node that gets its requests over the LAN, and not over its host's loopback."""

    host: Host

    def __init__(self, host: Host, **settings: Any) -> None:
        super().__init__(host, name=host.name, port=HTTP_PORT, ADVERTISE_ADDR=str(host.address), **settings)
        self.endpoint = (self.address, HTTP_PORT)
        # Open sockets in the caller's network namespace, and not in the host's.
        self.make_socket = socket.socket

    def time_of_death(self, name: str) -> float:
        times = re.findall(rf"^(\S+) \S+ Member: {name} \S+ is dead ", self.log(), re.MULTILINE)
        if not times:
            return 0
        return datetime.datetime.fromisoformat(times[-1]).timestamp()


def address_in(prefix: str, index: int) -> str:
    """A distinct address for each index, in a /16 network such as "10.99"."""
    block, offset = divmod(index, 250)
    return f"{prefix}.{block}.{offset + 1}"


@contextlib.contextmanager
def hosts(count: int) -> Iterator[list[Host]]:
    """The hosts of a new network. Within the context, this thread and all that it starts run on the switch."""
    with tempfile.TemporaryDirectory() as directory, Network(directory) as network:
        for index in range(count):
            network.host(address_in("10.99", index) + "/16")
        network.switch.run("ip address add 10.99.255.254/16 dev br0")
        network.switch.move_thread_here()
        yield network.hosts


def seeds(hosts: list[Host]) -> list[str]:
    """The addresses of the first two hosts, so that either may be killed. A lone node has no seeds."""
    if len(hosts) == 1:
        return []
    return [str(host.address) for host in hosts[:2]]


def unum_nodes(hosts: list[Host], **settings: Any) -> list[LanNode]:
    """A node for each host. They do not run yet, so that their start can be timed."""
    settings.setdefault("program", PROGRAM)
    settings.setdefault("CLUSTER_ADDR", ",".join(seeds(hosts)))
    if len(hosts) == 1:
        settings.setdefault("CLUSTER_SIZE", 1)
    return [LanNode(host, **settings) for host in hosts]


def start_cluster(hosts: list[Host], **settings: Any) -> list[LanNode]:
    nodes = unum_nodes(hosts, **settings)
    start(nodes)
    return nodes


def start(nodes: Sequence[Member], cluster: Sequence[Member] | None = None) -> None:
    """Starts the nodes at once, and waits until their cluster has formed. By default they are the whole cluster.

    Unlike `Cluster.await_formed`, it stops polling a node whose list is complete, so as not to slow the others down.
    """
    cluster = cluster or nodes
    for node in nodes:
        node.start(wait=False)
    all_alive = {node.name: "alive" for node in cluster}
    for node in cluster:
        description = f"{node.name} lists all {len(cluster)} as alive"
        until(lambda: try_statuses(node) == all_alive, timeout=60, description=description, interval=0.01)


def try_statuses(node: Member) -> dict[str, str] | None:
    try:
        return node.statuses()
    except ConnectionError:  # The node does not listen yet.
        return None
