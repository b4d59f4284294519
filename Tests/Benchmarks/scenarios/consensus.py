"""Unum's voters and etcd's members behind one interface, so that the benchmarks treat both alike."""

import contextlib
import dataclasses
import enum
import random
import select
import subprocess
import time
from collections.abc import Iterator
from typing import Any, Protocol, TypeVar

from peers import etcd, grpc_client
from scenarios import lan
from scenarios.lan import LanNode
from scenarios.measuring import extract
from unum_harness.client import Connection
from unum_harness.hosts.namespaces import Host
from unum_harness.waiting import until

NodeT = TypeVar("NodeT")

VOTER_COUNT = 3
ROUND_SECONDS = 1.5  # Long enough for over a thousand writes, even in h2load's slowest workload.


class Operation(enum.StrEnum):
    WRITE = "write"
    INCREMENT = "increment"
    READ = "read"


class System(Protocol[NodeT]):
    """A running cluster of Unum or etcd."""

    nodes: list[NodeT]

    def start(self, nodes: list[NodeT]) -> None:
        """Starts these nodes, and waits until the whole cluster accepts writes."""

    def leader(self) -> NodeT:
        """etcd's leader, or Unum's proposer."""

    def rate(self, operation: Operation, client_count: int, nodes: list[NodeT]) -> float:
        """The operations a second in one round, with the clients spread over these nodes."""

    def write_until_failure(self, node: NodeT, timeout: float) -> Iterator[float]:
        """Writes over one connection, and yields the time of each acknowledgement. It may raise `OSError`."""


@dataclasses.dataclass
class ResponseTotals:
    count: int = 0
    body_bytes: int = 0


def spread_clients(client_count: int, nodes: list[NodeT]) -> dict[NodeT, int]:
    """The number of clients for each node."""
    share, remainder = divmod(client_count, len(nodes))
    counts = {node: share for node in nodes}
    for node in nodes[:remainder]:
        counts[node] += 1
    return counts


def h2load(option_lists: list[list[str]]) -> ResponseTotals:
    """Runs one h2load for each list of options, all at once. Every request must succeed."""
    command = ["h2load", f"--duration={ROUND_SECONDS * 1000:.0f}ms"]
    processes = [subprocess.Popen(command + options, stdout=subprocess.PIPE, text=True) for options in option_lists]
    totals = ResponseTotals()
    for process in processes:
        output, _ = process.communicate()
        success_count = int(extract(r"(\d+) succeeded, 0 failed, 0 errored", output))
        assert success_count > 0, output
        assert " 0 3xx, 0 4xx, 0 5xx" in output, output
        totals.count += success_count
        totals.body_bytes += int(extract(r"\((\d+)\) data", output))
    return totals


class Unum(System[LanNode]):
    REQUESTS = {
        Operation.WRITE: "POST /set/7",
        Operation.INCREMENT: "POST /add/1",
        Operation.READ: "GET /get?linearizable",
    }

    def __init__(self, hosts: list[Host], **settings: Any) -> None:
        voters = ",".join(host.name for host in hosts)
        self.nodes = lan.unum_nodes(hosts, disk=True, VOTERS=voters, **settings)
        self.start(self.nodes)

    def start(self, nodes: list[LanNode]) -> None:
        lan.start(nodes, cluster=self.nodes)
        for node in self.nodes:
            until(lambda: node.write(0), timeout=30, description=f"{node.name} takes writes")

    def leader(self) -> LanNode:
        # The write makes sure that there is a proposer.
        self.nodes[0].write(0)
        name = self.nodes[0].proposer()
        return next(node for node in self.nodes if node.name == name)

    def rate(self, operation: Operation, client_count: int, nodes: list[LanNode]) -> float:
        method, path = self.REQUESTS[operation].split()
        option_lists = []
        for node, count in spread_clients(client_count, nodes).items():
            url = f"http://{node.address}:{node.port}{path}"
            option_lists.append(["--h1", f"--clients={count}", "--header", f":method: {method}", url])
        responses = h2load(option_lists)
        return responses.count / ROUND_SECONDS

    def write_until_failure(self, node: LanNode, timeout: float) -> Iterator[float]:
        with contextlib.closing(Connection(node.endpoint, timeout=timeout)) as connection:
            while connection.ask("POST /set/1").status == 200:
                yield time.monotonic()


class Etcd(System[etcd.Member]):
    def __init__(self, hosts: list[Host]) -> None:
        self.body_file = hosts[0].sandbox.directory / "body"
        self.nodes = [etcd.Member(host, hosts) for host in hosts]
        self.start(self.nodes)

    def start(self, nodes: list[etcd.Member]) -> None:
        for node in nodes:
            node.start()
        request = etcd.put_request(0)
        for node in self.nodes:
            until(lambda: node.call(etcd.PUT, request), timeout=60, description=f"etcd's {node.name} takes writes")

    def leader(self) -> etcd.Member:
        return next(node for node in self.nodes if node.is_leader())

    def rate(self, operation: Operation, client_count: int, nodes: list[etcd.Member]) -> float:
        match operation:
            case Operation.WRITE:
                return self._call_rate(etcd.PUT, etcd.put_request(7), client_count, nodes)
            case Operation.READ:
                return self._call_rate(etcd.RANGE, etcd.RANGE_REQUEST, client_count, nodes)
            case Operation.INCREMENT:
                return self._increment_rate(client_count, nodes)

    def write_until_failure(self, node: etcd.Member, timeout: float) -> Iterator[float]:
        with contextlib.closing(node.connect(etcd.PUT, timeout)) as channel:
            while channel.call(etcd.put_request(1)):
                yield time.monotonic()

    def _call_rate(self, method: str, message: bytes, client_count: int, nodes: list[etcd.Member]) -> float:
        self.body_file.write_bytes(grpc_client.http_body(message))
        sample_responses = [node.call(method, message) for node in nodes]
        shortest_body = grpc_client.http_body(min(sample_responses, key=len))

        request = [f"--data={self.body_file}", "--header=content-type: application/grpc", "--header=te: trailers"]
        option_lists = []
        for node, count in spread_clients(client_count, nodes).items():
            option_lists.append(["--clients=1", f"--max-concurrent-streams={count}", *request, node.url + method])
        responses = h2load(option_lists)

        # A failed call also has the status 200, but it has no body.
        assert responses.body_bytes >= responses.count * len(shortest_body), f"calls of {method} failed: {responses}"
        return responses.count / ROUND_SECONDS

    def _increment_rate(self, client_count: int, nodes: list[etcd.Member]) -> float:
        # Start at a random value, so that late increments from the previous round fail.
        initial_value = random.randrange(10**9, 10**12)
        nodes[0].call(etcd.PUT, etcd.put_request(initial_value))

        deadline = time.monotonic() + ROUND_SECONDS
        channels = []
        for node, count in spread_clients(client_count, nodes).items():
            channel = node.connect(etcd.TXN)
            for _ in range(count):
                channel.queue_call(etcd.increment_request(initial_value))
            channel.flush()
            channels.append(channel)
        confirmed = self._keep_incrementing(channels, initial_value, deadline)
        for channel in channels:
            channel.close()

        # Each client may have had one more increment in flight.
        response = nodes[0].call(etcd.RANGE, etcd.RANGE_REQUEST)
        applied = etcd.value_in(response) - initial_value
        assert confirmed <= applied <= confirmed + client_count, f"etcd confirmed {confirmed}, but applied {applied}"
        return confirmed / ROUND_SECONDS

    def _keep_incrementing(self, channels: list[grpc_client.Channel], initial_value: int, deadline: float) -> int:
        """Follows each response with an increment of the latest known value. Returns the number of successes."""
        success_count = 0
        poll_seconds = 1
        while time.monotonic() < deadline:
            readable, _, _ = select.select(channels, [], [], poll_seconds)
            for channel in readable:
                for response in channel.receive():
                    value = etcd.conflicting_value(response)
                    if value is None:
                        success_count += 1
                        value = initial_value + success_count
                    channel.queue_call(etcd.increment_request(value))
                channel.flush()
        return success_count
