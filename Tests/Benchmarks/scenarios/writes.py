"""How soon a write is visible on all nodes, and how many writes of a stream are lost."""

import contextlib
import itertools
import json
import random
import time
from collections.abc import Iterator, Sequence

from scenarios.measuring import RawResponse, milliseconds_since, read_response
from unum_harness.client import Connection, request
from unum_harness.node import Node
from unum_harness.stamp import Stamp
from unum_harness.waiting import until

TIMED_WRITE_COUNT = 100  # The fewest that have a 99th percentile.
STREAM_SECONDS = 20  # A thousand writes at 50 a second, so that one lost write in a thousand shows.
CONVERGENCE_TIMEOUT = 30
MIN_VALUE = 10**9
MAX_VALUE = 10**12

GET = request("GET /get")


@contextlib.contextmanager
def connected(nodes: Sequence[Node]) -> Iterator[list[Connection]]:
    """One connection to each node. A new one for each request would dominate the measurement."""
    connections = [node.connect() for node in nodes]
    try:
        # A node soon closes a connection that has never sent a request.
        ask_all(connections, GET)
        yield connections
    finally:
        for connection in connections:
            connection.close()


def ask_all(connections: list[Connection], encoded_request: bytes) -> dict[Connection, RawResponse]:
    """Sends on all connections before it reads any response, so that the nodes work in parallel."""
    for connection in connections:
        connection.write(encoded_request)
    return {connection: read_response(connection) for connection in connections}


def time_write(connections: list[Connection]) -> float:
    """Writes to a random node, and returns the milliseconds until the last node's /get shows the value."""
    value = random.randrange(MIN_VALUE, MAX_VALUE)
    writer = random.choice(connections)
    # Like the Go tutorial, Unum accepts a write by GET.
    set_request = request(f"GET /set/{value}")
    expected = RawResponse(status=200, body=b"%d" % value)

    start = time.monotonic()
    writer.write(set_request)
    response = read_response(writer)
    assert response == expected, response

    stale = [connection for connection in connections if connection is not writer]
    while stale:
        responses = ask_all(stale, GET)
        stale = [connection for connection in stale if responses[connection] != expected]
        elapsed = time.monotonic() - start
        assert elapsed < CONVERGENCE_TIMEOUT, f"{len(stale)} nodes lack a write after {CONVERGENCE_TIMEOUT} s"
    return milliseconds_since(start)


def convergence_times(nodes: Sequence[Node]) -> Iterator[float]:
    """Yields the milliseconds until all nodes show each write."""
    with connected(nodes) as connections:
        for _ in range(TIMED_WRITE_COUNT):
            yield time_write(connections)
            # Writes are spaced out, so that each is measured alone, at a random moment of the probe period.
            time.sleep(random.uniform(0.1, 0.3))


def sleep_until(deadline: float) -> None:
    max_step = 0.001
    while True:
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            return
        time.sleep(min(remaining, max_step))


def write_stream(connections: list[Connection], rate: int, seconds: int) -> list[RawResponse]:
    """Sends `rate` writes a second to random nodes. Each write waits for the response to the one before."""
    responses = []
    start = time.monotonic()
    for index in range(rate * seconds):
        sleep_until(start + index / rate)
        writer = random.choice(connections)
        writer.send(f"GET /set/{MIN_VALUE + index}?format=json")
        response = read_response(writer)
        assert response.status == 200, response
        responses.append(response)
    return responses


def stamp_in(response: RawResponse) -> Stamp:
    body = json.loads(response.body)
    return Stamp(body["generation"], body["value"])


def lost_share(nodes: Sequence[Node], rate: int) -> float:
    """The share of a stream's writes that lose to an earlier write, because their stamp is the smaller one."""
    with connected(nodes) as connections:
        stamps = [stamp_in(response) for response in write_stream(connections, rate, STREAM_SECONDS)]
    winner = max(stamps)
    until(lambda: all(node.stamp() == winner for node in nodes), description="all nodes hold the greatest stamp")
    lost_count = sum(stamp < greatest for stamp, greatest in zip(stamps, itertools.accumulate(stamps, max)))
    return lost_count / len(stamps)
