"""A power cut of all nodes, amid writes, takes no acknowledged write and no confirmed copy from a disk.

Stamps only grow, so a disk has a write if the generation that its node loads at the next start is at least as high.
"""

import dataclasses
import random

import pytest

from unum_harness.cluster import is_formed
from unum_harness.tools.volatile_disk import VolatileDisk
from unum_harness.waiting import repeating, until

SIZE = 3
POWER_CUTS = 4
# Enough for clients in a loop to share syncs, and for members to fall behind a stream.
WRITES_BEFORE_CUT = range(5, 15)


@dataclasses.dataclass
class Client:
    """Sends its request at each call, and remembers the generations that it was shown."""

    node: object
    request: str
    generations: list = dataclasses.field(default_factory=list)

    def __call__(self):
        response = self.node.try_ask(self.request.format(value=random.randrange(2)))
        if response.status == 200:
            self.generations.append(response.stamp.generation)


def start_cluster(network, disks):
    hosts = [network.host(f"10.0.0.{number}/24") for number in range(1, SIZE + 1)]
    seeds = ",".join(host.address for host in hosts)
    return [host.start("--join", seeds, **disk.variables) for host, disk in zip(hosts, disks)]


def cut_power(nodes, disks, clients, write_count):
    """Lets the clients work, cuts the power, and starts the nodes again. Returns the generations on their disks."""
    until(lambda: is_formed(nodes))
    with repeating(*clients):
        until(lambda: all(len(client.generations) >= write_count for client in clients), timeout=60, interval=0.003)
        for node in nodes:
            node.process.kill()
    for node, disk in zip(nodes, disks):
        node.kill()
        disk.lose_unsynced_writes()
    for node in nodes:
        node.start()
    return [node.loaded_generation() for node in nodes]


@pytest.mark.parametrize("sync_seconds", [0.001, 0.02], ids=["fast disks", "slow disks"])
def test_a_power_cut_loses_no_acknowledged_write_and_no_confirmed_copy(network, tmp_path, sync_seconds):
    generator = random.Random(1)
    disks = [VolatileDisk(tmp_path, sync_seconds) for _ in range(SIZE)]
    nodes = start_cluster(network, disks)
    # The last node only receives, so it stores a stamp promptly only if it is asked for its copy.
    first, second, last = nodes

    for _ in range(POWER_CUTS):
        plain_writers = [Client(first, "POST /set/{value}") for _ in range(4)]
        waits_for_two = Client(first, "POST /set/{value}?wait=2")
        waits_for_all = Client(second, "POST /set/{value}?wait=all")
        reader = Client(last, "GET /get")
        clients = [*plain_writers, waits_for_two, waits_for_all, reader]

        on_disks = cut_power(nodes, disks, clients, generator.choice(WRITES_BEFORE_CUT))

        on_first_disk, *_ = on_disks
        on_all_disks, on_two_disks, on_any_disk = sorted(on_disks)
        assert on_first_disk >= max(max(client.generations) for client in plain_writers)
        assert on_two_disks >= max(waits_for_two.generations)
        assert on_all_disks >= max(waits_for_all.generations)
        assert on_any_disk >= max(reader.generations)
