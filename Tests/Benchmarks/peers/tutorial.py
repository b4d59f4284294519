"""The program of the Go tutorial from which Unum grew.

It has the same environment variables, port, /get and /set as Unum, so a `Node` can run it.
"""

import random
import time
from collections.abc import Iterator

from scenarios import lan, writes
from unum_harness.hosts.namespaces import Host
from unum_harness.waiting import until

TICK_SECONDS = 2  # The program passes its value on only this often.


def pause_randomly() -> None:
    """Sleeps until a random moment between two ticks."""
    time.sleep(random.uniform(0, TICK_SECONDS))


def hostname_wrapper(name: str) -> list[str]:
    """Runs a command under this host name. The tutorial's nodes need distinct host names."""
    return ["unshare", "--uts", "sh", "-ec", f'hostname {name}; exec "$@"', "sh"]


def start(hosts: list[Host], program: str) -> list[lan.LanNode]:
    """Starts one node at a time, because each tries its seed only once."""
    nodes = lan.unum_nodes(hosts, program=program, CLUSTER_ADDR=hosts[0].address)
    for node in nodes:
        pause_randomly()
        node.start(wrapper=hostname_wrapper(node.name), wait=False)
        until(lambda: node.try_ask("GET /get").status == 200, description=f"the tutorial responds on {node.name}")
    return nodes


def convergence_times(nodes: list[lan.LanNode]) -> Iterator[float]:
    """Yields the milliseconds until all nodes show each write."""
    with writes.connected(nodes) as connections:
        while True:
            pause_randomly()
            yield writes.time_write(connections)
