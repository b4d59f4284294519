"""A group of nodes. `Network.cluster` and `Loopback.voters` create one."""

import shutil
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Self, overload

from unum_harness.client import Client
from unum_harness.commands import Argument
from unum_harness.node import Node
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def is_formed(nodes: Iterable[Client]) -> bool:
    """Whether the nodes form one cluster: each is ready, and counts as many alive members as there are nodes."""
    nodes = list(nodes)
    return all(node.is_ready() and len(node.alive_addresses()) == len(nodes) for node in nodes)


class Cluster:
    """A sequence of nodes, which can also be looked up by name.

    It starts each node by calling `launch(cluster, name, *options, **settings)`.
    """

    def __init__(self, launch: Callable[..., Node], names: Iterable[str]) -> None:
        self.launch = launch
        self.nodes: dict[str, Node] = {}
        for name in names:
            self.start(name)

    @overload
    def __getitem__(self, key: str | int) -> Node: ...

    @overload
    def __getitem__(self, key: slice) -> list[Node]: ...

    def __getitem__(self, key: str | int | slice) -> Node | list[Node]:
        if isinstance(key, str):
            return self.nodes[key]
        return list(self)[key]

    def __iter__(self) -> Iterator[Node]:
        # A copy, so that the caller's loop can start nodes.
        return iter(list(self.nodes.values()))

    def __len__(self) -> int:
        return len(self.nodes)

    def start(self, name: str, /, *options: Argument, **settings: Any) -> Node:
        """Starts a node with these options added to the cluster's. It replaces any earlier node of that name."""
        self.nodes[name] = self.launch(self, name, *options, **settings)
        return self.nodes[name]

    def kill(self, names: Iterable[str] | None = None, wipe: bool = False) -> None:
        """Kills these nodes, by default all. `wipe` also deletes their data."""
        if names is None:
            names = self.nodes
        for name in names:
            node = self[name]
            node.kill()
            if wipe:
                shutil.rmtree(str(node.variables["DATA_DIR"]))

    def await_formed(self, timeout: float = DEFAULT_TIMEOUT) -> Self:
        until(lambda: is_formed(self), timeout, description=f"{len(self)} nodes are one cluster")
        return self

    def await_value(self, value: int | str) -> None:
        until(lambda: all(node.value() == str(value) for node in self), description=f"all nodes hold {value}")

    def await_voters(self, names: Iterable[str] | None = None) -> Self:
        """Waits until these nodes, by default all, reach a quorum, and see that every voter among them votes."""
        awaited = list(names or self.nodes)

        def sees_voters(node: Node) -> bool:
            reaches_quorum = node.is_ready() and node.linearizable_read().status == 200
            return reaches_quorum and set(awaited).isdisjoint(node.inactive_voters())

        for name in awaited:
            until(lambda: sees_voters(self[name]), description=f"{name} sees the voters vote")
        return self

    def proposer(self) -> str | None:
        """Adds 0 to the value, so that there is a proposer, and returns the proposer's name."""
        self[0].add(0)
        return self[0].proposer()
