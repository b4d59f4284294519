"""Nodes that belong together. The `cluster` of a network, and the `voters` of loopback, make them."""

import shutil

from unum_harness.waiting import PATIENCE, until


def is_whole(nodes):
    """Whether each node is ready, and lists as many members as alive as there are nodes."""
    return all(node.is_ready() and len(node.alive()) == len(nodes) for node in nodes)


class Cluster:
    """A sequence of nodes, which can also be looked up by name. `launch(cluster, name, *options, **settings)` starts one."""

    def __init__(self, launch, names):
        self.launch, self.nodes = launch, {}
        for name in names:
            self.start(name)

    def __getitem__(self, key):
        return self.nodes[key] if isinstance(key, str) else list(self.nodes.values())[key]

    def __len__(self):
        return len(self.nodes)

    def start(self, name, /, *options, **settings):
        """Starts a node with the cluster's options and these, in place of an earlier one of that name."""
        self.nodes[name] = self.launch(self, name, *options, **settings)
        return self.nodes[name]

    def kill(self, names=None, wipe=False):
        """Kills these nodes, or all. `wipe` also removes their data."""
        for name in self.nodes if names is None else names:
            self[name].kill()
            if wipe:
                shutil.rmtree(self[name].variables["DATA_DIR"])

    def await_whole(self, within=PATIENCE):
        until(lambda: is_whole(self), within, f"{len(self)} nodes are one cluster")
        return self

    def await_value(self, value):
        until(lambda: all(node.value() == str(value) for node in self), what=f"all nodes hold {value}")

    def settle(self, names=None):
        """With voters: waits until these nodes, or all, are ready, get responses from the voters, and see all voters among them vote."""
        names = list(names or self.nodes)
        for node in map(self.nodes.get, names):
            until(lambda: node.is_ready() and node.read().status == 200 and not node.unable_voters().keys() & names)
        return self

    def proposer(self):
        self[0].add(0)
        return self[0].consensus()["proposer"]
