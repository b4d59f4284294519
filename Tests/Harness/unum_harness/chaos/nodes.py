"""Names and constants of the cluster under test. A node is identified by its index, from 0."""

from unum_harness.stamp import Stamp

UDP_PORT = 7946
HTTP_PORT = 8080
# The first three nodes are the seeds. With only one, a node that starts while the seed is down would have to wait.
SEED_COUNT = 3
INITIAL_STAMP = Stamp(generation=0, value=42)


def node_name(node: int) -> str:
    return f"n{node + 1}"
