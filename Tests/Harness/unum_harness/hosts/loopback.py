"""This machine as a host. Its nodes listen on ports of 127.0.0.1 that the kernel picks, so they need no root."""

import secrets
import socket

from unum_harness.cluster import Cluster
from unum_harness.node import Node

# The options with which the kernel picks both ports, for a node that is run as a command.
ANY_PORTS = "--bind 127.0.0.1:0 --http 127.0.0.1:0"


class Loopback:
    name = "loopback"
    # Its nodes differ by their ports, so the host has no address that would name one.
    address = None

    def __init__(self, sandbox):
        self.sandbox, self.spawn, self.socket = sandbox, sandbox.spawn, socket.socket

    def start(self, *options, name=None, bind="127.0.0.1:0", wrapper=(), wait=True, **settings):
        """Starts a `Node`. By default they are named n1, n2 and so on."""
        name = name or f"n{len(self.sandbox.nodes) + 1}"
        return Node(
            self, "serve", "--bind", bind, "--http", "127.0.0.1:0", *options, name=name, port=0, **settings
        ).start(wrapper, wait)

    def voters(self, names="abcd", **shared):
        """A cluster in which a, b and c vote. A node that starts again has its old data and a new address, as a pod has."""
        # A node asks for members where they were last, and by then the port may belong to another test.
        unique = secrets.token_hex(8)

        def launch(cluster, name, /, *options, voters="a,b,c", **settings):
            seeds = [word for node in cluster if node.is_running() for word in ("--join", node.address)]
            own = {"name": name, "CLUSTER_NAME": unique, "DATA_DIR": self.sandbox.directory / f"{name}.data"}
            return self.start("--voters", voters, *seeds, *options, **own | shared | settings)

        return Cluster(launch, names)
