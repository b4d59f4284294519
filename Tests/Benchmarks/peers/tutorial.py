"""The program of the Go tutorial from which Unum grew. It has a node's variables, port, /get and /set, so a `Node` can run it."""

import random
import time

from scenarios import lan, writes
from unum_harness.waiting import until

TICK_SECONDS = 2  # The program passes its value on only this often.


def pause_randomly():
    """Makes what follows happen at a random moment between two ticks."""
    time.sleep(random.uniform(0, TICK_SECONDS))


def start(hosts, program):
    """Starts one after the other, because each tries its seed only once. Each needs a host name of its own."""
    nodes = lan.unum_nodes(hosts, program=program, CLUSTER_ADDR=hosts[0].address)
    for node in nodes:
        pause_randomly()
        node.start(wrapper=["unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"', node.name], wait=False)
        until(
            lambda: node.try_ask("GET /get").status == 200, description=f"the tutorial's program answers on {node.name}"
        )
    return nodes


def converge(nodes):
    """Milliseconds from just before each write until all nodes show it."""
    with writes.connected(nodes) as connections:
        while True:
            pause_randomly()
            yield writes.single_write(connections)
