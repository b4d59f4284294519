"""Nodes of this version of the wire format and of the next one, which a patch makes up, are one cluster."""

import random
import socket

from conftest import is_whole
from loopback import CHANGES, PROGRAM, meanwhile, until

# Where a datagram says the highest version that its sender understands.
HIGHEST_VERSION = 10


def highest_version(network, program):
    """What the program announces to a seed."""
    host = network.host("10.1.0.1/24", bridge="apart")
    with host.socket(kind=socket.SOCK_DGRAM) as seed:
        seed.bind(("", 7000))
        seed.settimeout(20)
        node = host.start("--join", "10.1.0.1:7000", program=[program])
        version = seed.recv(2048)[HIGHEST_VERSION]
    node.kill()
    return version


def test_a_cluster_is_upgraded_and_taken_back_one_node_at_a_time_and_loses_no_write(network, patched):
    later = patched(CHANGES / "version_3.patch")
    assert (highest_version(network, PROGRAM), highest_version(network, later)) == (2, 3)
    nodes, written = network.cluster(5, "--size", 5), [(0, 42)]

    def all_hold(stamp):
        return all((node.stamp() or stamp) >= stamp for node in nodes if node.is_ready())

    def write():
        assert all_hold(written[-1])
        if stamp := random.choice(nodes).write(len(written)):
            assert stamp > written[-1]
            written.append(stamp)
        # Two writes at two nodes at once would lose one of them, so each waits until all have the one before.
        until(lambda: all_hold(written[-1]))

    with meanwhile(write):
        for program in later, PROGRAM:
            for node in nodes:
                assert node.stop() == 0
                node.start([program])
                until(lambda: is_whole(nodes), within=60)
                for reason in "malformed", "version", "unsupported", "corrupted", "cluster":
                    assert not any(other.metrics()[f'unum_refused_total{{reason="{reason}"}}'] for other in nodes)
    assert len(written) > 20
