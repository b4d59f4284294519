"""Writes that are synced before they are answered: Unum without voters, beside Redis, Valkey and etcd."""

import dataclasses
import time
from collections.abc import Iterator

from peers import redis
from scenarios import consensus, lan, membership
from scenarios.measuring import compile_c, interleaved_medians, print_header, print_row
from unum_harness.client import request
from unum_harness.commands import Argument, run
from unum_harness.hosts.namespaces import Host

CLIENT_COUNTS: list[int] = [1, 8, 64]
ROUNDS: int = 11  # Single rounds differ by a fifth.
COUNTING_ROUNDS: int = 3  # Counts differ far less.
ROUND_MILLISECONDS: int = 1000  # Long enough for a node to use up its burst of datagrams, as in a steady stream.
SYNC_COUNT_METRIC: str = "unum_disk_fsync_seconds_count"


@dataclasses.dataclass(frozen=True)
class Round:
    writes: int
    seconds: float


@dataclasses.dataclass(frozen=True)
class Target:
    """A server that `closed_loop.c` can load."""

    host: Host
    port: int
    request: str
    success: str

    def load(self, client_count: int) -> Round:
        program = self.host.sandbox.directory / "closed_loop"
        command: list[Argument] = [program, str(self.host.address), self.port, client_count, ROUND_MILLISECONDS]
        writes, seconds = run([*command, self.request, self.success]).split()
        return Round(int(writes), float(seconds))

    def rates(self, client_count: int) -> Iterator[float]:
        while True:
            result = self.load(client_count)
            yield result.writes / result.seconds


class Unum:
    """Nodes with their default settings, of which the first gets all writes."""

    def __init__(self, hosts: list[Host], **variables: Argument) -> None:
        self.nodes: list[lan.LanNode] = lan.start_cluster(hosts, disk=True, **variables)
        self.nodes[0].await_writable()
        self.target: Target = Target(hosts[0], lan.HTTP_PORT, request("POST /set/#").decode(), "HTTP/1.1 200")

    def sync_count(self) -> float:
        return sum(node.metrics()[SYNC_COUNT_METRIC] for node in self.nodes)

    def syncs_per_write(self, client_count: int) -> Iterator[float]:
        while True:
            before = self.sync_count()
            writes = self.target.load(client_count).writes
            yield (self.sync_count() - before) / writes


def start_redis(program: str, hosts: list[Host], **variables: Argument) -> Target:
    redis.start(program, hosts, **variables)
    return Target(hosts[0], redis.PORT, redis.SET_REQUEST, redis.SUCCESS)


def etcd_rates(cluster: consensus.Etcd, client_count: int) -> Iterator[float]:
    while True:
        yield cluster.rate(consensus.Operation.WRITE, client_count, [cluster.leader()])


def print_rates(title: str, *sources: Iterator[float]) -> None:
    """Prints the rates of Unum, Redis, Valkey and perhaps etcd, and Unum's ratios to the better Redis and to etcd."""
    unum_rate, redis_rate, valkey_rate, *other_rates = interleaved_medians(ROUNDS, *sources)
    cells = [f"{rate:,.0f}" for rate in (unum_rate, redis_rate, valkey_rate)]
    cells.append(f"{unum_rate / max(redis_rate, valkey_rate):.2f}")
    for rate in other_rates:
        cells += [f"{rate:,.0f}", f"{unum_rate / rate:.1f}"]
    print_row(title, *cells)


def compare_clusters(size: int) -> None:
    with lan.hosts(4 * size) as hosts:
        unum_hosts, redis_hosts, valkey_hosts, etcd_hosts = (hosts[index::4] for index in range(4))
        compile_c("scenarios/closed_loop.c", hosts[0].sandbox.directory)
        unum = Unum(unum_hosts)
        targets = [unum.target, *map(start_redis, redis.PROGRAMS.values(), [redis_hosts, valkey_hosts])]
        etcd = consensus.Etcd(etcd_hosts)
        time.sleep(membership.SETTLE_SECONDS)
        for count in CLIENT_COUNTS:
            sources = [target.rates(count) for target in targets]
            print_rates(f"nodes: {size}, clients: {count}", *sources, etcd_rates(etcd, count))
        syncs = interleaved_medians(COUNTING_ROUNDS, *map(unum.syncs_per_write, CLIENT_COUNTS))
        print_row("syncs for one write, on all those nodes", ", ".join(f"{count:.2f}" for count in syncs))


def compare_slow_disks(client_count: int) -> None:
    """Leaves out etcd, whose system calls bypass the C library."""
    with lan.hosts(3) as (unum_host, *redis_hosts):
        directory = unum_host.sandbox.directory
        compile_c("scenarios/closed_loop.c", directory)
        library = compile_c("scenarios/slow_syncs.c", directory, "-shared", "-fPIC")
        targets = [Unum([unum_host], LD_PRELOAD=library).target]
        for program, host in zip(redis.PROGRAMS.values(), redis_hosts):
            targets.append(start_redis(program, [host], LD_PRELOAD=library))
        sources = [target.rates(client_count) for target in targets]
        print_rates(f"nodes: 1, clients: {client_count}, syncs 2 ms slower", *sources)


def compare(size: int) -> None:
    print_header("durable writes/s", "Unum", *redis.PROGRAMS, "ratio to the faster", "etcd", "ratio to etcd")
    compare_clusters(size)
    compare_clusters(1)
    compare_slow_disks(client_count=8)
