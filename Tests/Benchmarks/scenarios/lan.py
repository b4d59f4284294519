"""Nodes on hosts of their own, which this script asks from their switch, as a client on another machine would."""

import contextlib
import socket
import tempfile

from scenarios.measuring import PROGRAM
from unum_harness.hosts.namespaces import Network
from unum_harness.node import Node
from unum_harness.waiting import until


@contextlib.contextmanager
def hosts(count):
    """Hosts of a new network. Meanwhile this thread runs on the switch, as do the threads and processes that it starts."""
    with tempfile.TemporaryDirectory() as directory, Network(directory) as network:
        for index in range(count):
            network.host(f"10.99.{index // 250}.{index % 250 + 1}/16")
        network.switch.run("ip address add 10.99.255.254/16 dev br0")
        network.switch.move_thread_here()
        yield network.hosts


def seeds(hosts):
    """The first two, so that either may be killed. A lone node has none."""
    return [host.address for host in hosts[:2]] if len(hosts) > 1 else []


def unum_nodes(hosts, **settings):
    """A node for each host. They do not run yet, so that their start can be timed."""
    settings = {"program": PROGRAM, "CLUSTER_ADDR": ",".join(seeds(hosts))} | settings
    nodes = [Node(host, name=host.name, port=8080, ADVERTISE_ADDR=host.address, **settings) for host in hosts]
    for node in nodes:
        node.endpoint, node.make_socket = (node.address, node.port), socket.socket
    return nodes


def start(nodes, among=None):
    """Starts these nodes at once, and waits until each node of their cluster lists all as alive, and nobody else.

    Unlike `Cluster.await_whole` it asks a node no more once its list is whole, because the requests would slow the others down.
    """
    for node in nodes:
        node.start(wait=False)
    expected = {node.name: "alive" for node in among or nodes}
    for node in among or nodes:
        until(
            lambda: statuses(node) == expected,
            timeout=60,
            description=f"{node.name} lists all {len(expected)} as alive",
            interval=0.01,
        )


def statuses(node):
    """None while the node does not listen."""
    with contextlib.suppress(ConnectionError):
        return node.statuses()


def datagrams_sent(metrics):
    counts = [
        count
        for name, count in metrics.items()
        if name.startswith("unum_datagrams_total") and 'direction="sent"' in name
    ]
    assert counts, "the node does not tell how many datagrams it sent"
    return sum(counts)
