"""How soon writes are on all nodes, one at a time or in a stream, and how many of a stream are lost.

A stream has one client, which sends each write after the response to the last, each to a random node. A write is lost if the next
one starts on another node before the write has arrived there. The number of lost writes is exact: every accepted write raises the
generation of its node by one, so the lost writes are those accepted, minus the rise of the cluster's generation. Times come from a
second stream: polling 50 nodes keeps them so busy that more writes get lost.
"""

import contextlib
import random
import re
import time

from scenarios.lan import datagrams_sent
from scenarios.measuring import skim
from unum_harness.client import request
from unum_harness.waiting import until

SETS = 100  # Enough for a 99th percentile that is not just the worst.
WRITES_SECONDS = 20  # A thousand writes at 50 a second, so that one lost write in a thousand shows.
TIMED_SECONDS = 13  # A hundred samples.
SAMPLES_SECOND = 8  # Asking 50 nodes takes some milliseconds of a core each time.

GET, GET_JSON = request("GET /get"), request("GET /get?format=json")


@contextlib.contextmanager
def connected(nodes):
    """One connection to each node. A new one for each request would dominate the measurement."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(node.connect())) for node in nodes]
        # A node soon closes a connection that has never brought a request.
        ask_all(connections, GET)
        yield connections


def ask_all(connections, question):
    """The response on each connection. It asks all first and then reads, so that the nodes respond in parallel."""
    for connection in connections:
        connection.write(question)
    return {connection: skim(connection) for connection in connections}


def single_write(connections):
    """Milliseconds from just before the /set until the last node responds to /get with the new value."""
    value, writer = random.randrange(10**9, 10**12), random.choice(connections)
    write, expected = request(f"GET /set/{value}"), (200, b"%d" % value)
    start = time.monotonic()
    response = skim(writer.write(write))
    assert response == expected, response
    waiting = [connection for connection in connections if connection is not writer]
    while waiting:
        waiting = [connection for connection, response in ask_all(waiting, GET).items() if response != expected]
        assert time.monotonic() - start < 30, f"{len(waiting)} nodes lack a write after 30 s"
    return (time.monotonic() - start) * 1000


def converge(nodes):
    with connected(nodes) as connections:
        for _ in range(SETS):
            yield single_write(connections)
            # Writes are spaced out, so that each is measured alone, at a random moment of the probe period.
            time.sleep(random.uniform(0.1, 0.3))


def generation(response):
    status, body = response
    assert status == 200, response
    return int(re.search(rb'"generation": ?(\d+)', body)[1])


def common_generation(connections):
    held = lambda: set(map(generation, ask_all(connections, GET_JSON).values()))
    until(lambda: len(held()) == 1, description="all nodes hold one generation")
    return held().pop()


class Sample:
    """A write that is followed to all nodes."""

    def __init__(self, start, generation, connections):
        self.start, self.generation, self.waiting, self.milliseconds = start, generation, connections, None

    def look(self):
        responses = ask_all(self.waiting, GET_JSON)
        self.waiting = [
            connection for connection, response in responses.items() if generation(response) < self.generation
        ]
        self.milliseconds = (time.monotonic() - self.start) * 1000


def follow(samples):
    """Looks once for each write that some node lacked, and returns whether there was any."""
    pending = [sample for sample in samples if sample.waiting]
    for sample in pending:
        sample.look()
    return bool(pending)


def write(connections, rate, seconds, every=None):
    """Writes at this rate. It follows one write in `every` to all nodes, and returns the milliseconds that those took."""
    samples, begin = [], time.monotonic()
    for number in range(rate * seconds):
        while (left := begin + number / rate - time.monotonic()) > 0:
            if not follow(samples):
                time.sleep(min(left, 0.001))
        writer, before = random.choice(connections), time.monotonic()
        written = generation(skim(writer.send(f"GET /set/{10**9 + number}?format=json")))
        if every and (number + 1) % every == 0:
            samples.append(
                Sample(before, written, [connection for connection in connections if connection is not writer])
            )
    until(lambda: not follow(samples), description="all nodes have all writes", interval=0)
    return [sample.milliseconds for sample in samples]


def stream(nodes, rate):
    """Returns the share of writes lost, the milliseconds of the samples, datagrams per second and node, and the real rate."""
    datagrams = lambda: sum(datagrams_sent(node.metrics()) for node in nodes)
    with connected(nodes) as connections:
        first, before, start = common_generation(connections), datagrams(), time.monotonic()
        write(connections, rate, WRITES_SECONDS)
        elapsed, sent = time.monotonic() - start, datagrams() - before
        writes = rate * WRITES_SECONDS
        lost = writes - (common_generation(connections) - first)
        times = write(connections, rate, TIMED_SECONDS, every=round(rate / SAMPLES_SECOND))
    return lost / writes, times, sent / elapsed / len(nodes), writes / elapsed
