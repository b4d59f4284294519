"""This machine as a host. Its nodes listen on ports of 127.0.0.1 that the kernel picks, so they need no root."""

import secrets
import socket
from collections.abc import Iterable, Sequence
from typing import Any

from unum_harness.cluster import Cluster
from unum_harness.commands import Argument
from unum_harness.node import Node
from unum_harness.processes import Process, Sandbox, Variables

# The options that let the kernel pick both ports, for tests that start a node with `unum` or `spawn`.
ANY_PORTS = "--bind 127.0.0.1:0 --http 127.0.0.1:0"


class Loopback:
    name = "loopback"
    # All nodes share 127.0.0.1, so the host's address would not identify a node.
    address: str | None = None

    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox = sandbox
        self.home = sandbox.home

    def socket(self) -> socket.socket:
        return socket.socket()

    def spawn(self, command: Sequence[Argument], variables: Variables | None = None, **options: Any) -> Process:
        return self.sandbox.spawn(command, variables, **options)

    def start(
        self,
        *options: Argument,
        name: str | None = None,
        bind: str = "127.0.0.1:0",
        wrapper: Sequence[Argument] = (),
        wait: bool = True,
        without_size: bool = False,
        **settings: Any,
    ) -> Node:
        """Starts a node. The settings are those of `Node`. The default names are n1, n2 and so on.

        A lone node gets a size of 1, so that it is ready at once. A node is not lone if it has seeds, a size or voters.
        `without_size` is for a node that others will join, and for tests of what a node does without a size.
        """
        name = name or f"n{len(self.sandbox.nodes) + 1}"
        node = Node(self, "serve", "--bind", bind, "--http", "127.0.0.1:0", *options, name=name, port=0, **settings)
        expects_others = node.has_seeds_or_size() or node.has_setting("--voters", "VOTERS")
        if not expects_others and not without_size:
            node.variables["CLUSTER_SIZE"] = 1
        return node.start(wrapper, wait)

    def voters(self, names: Iterable[str] = "abcd", **shared_settings: Any) -> Cluster:
        """Starts a node for each letter of `names`. The voters are a, b and c.

        A restarted node keeps its data but gets a new address, as a Kubernetes pod does.
        """
        # Nodes keep contacting a member's old port, which may belong to another test's cluster by then.
        unique_cluster_name = secrets.token_hex(8)

        def launch(cluster: Cluster, name: str, /, *options: Argument, voters: str = "a,b,c", **overrides: Any) -> Node:
            join_options = []
            for node in cluster:
                if node.is_running():
                    join_options += ["--join", node.address]
            settings: dict[str, Any] = {
                "name": name,
                "CLUSTER_NAME": unique_cluster_name,
                "DATA_DIR": self.sandbox.directory / f"{name}.data",
                **shared_settings,
                **overrides,
            }
            return self.start("--voters", voters, *join_options, *options, **settings)

        return Cluster(launch, names)
