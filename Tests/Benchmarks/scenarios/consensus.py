"""Three voters and three members of etcd behind the same methods, so that `voters` and `lock` treat both alike."""

import random
import re
import select
import subprocess
import time

from peers import etcd
from scenarios import lan
from unum_harness.client import Connection
from unum_harness.waiting import until

ROUND_SECONDS = 1.5  # More than a thousand writes of the slowest kind that h2load measures.


def shares(clients, nodes):
    return [(node, len(range(index, clients, len(nodes)))) for index, node in enumerate(nodes)]


def h2load(*runs):
    """Runs one h2load for each list of options, all at once. Returns the responses, and the bytes of their bodies."""
    started = [
        subprocess.Popen(
            ["h2load", f"--duration={ROUND_SECONDS * 1000:.0f}ms", *run], stdout=subprocess.PIPE, text=True
        )
        for run in runs
    ]
    responses = size = 0
    for said in [process.communicate()[0] for process in started]:
        found = re.search(r"(\d+) succeeded, 0 failed, 0 errored.* 0 3xx, 0 4xx, 0 5xx.*\((\d+)\) data", said, re.S)
        assert found and int(found[1]), f"h2load: {said}"
        responses, size = responses + int(found[1]), size + int(found[2])
    return responses, size


class Unum:
    REQUESTS = {"write": ("POST", "/set/7"), "increment": ("POST", "/add/1"), "read": ("GET", "/get?linearizable")}

    def __init__(self, hosts, **settings):
        self.nodes = lan.unum_nodes(hosts, disk=True, VOTERS=",".join(host.name for host in hosts), **settings)
        self.start(self.nodes)

    def start(self, nodes):
        lan.start(nodes, among=self.nodes)
        for node in self.nodes:
            until(lambda: node.write(0), timeout=30, description=f"{node.name} takes writes")

    def leader(self):
        self.nodes[0].write(0)
        name = self.nodes[0].proposer()
        return next(node for node in self.nodes if node.name == name)

    def rate(self, what, clients, nodes):
        method, path = self.REQUESTS[what]
        return (
            h2load(
                *(
                    ["--h1", f"-c{count}", "-H", f":method: {method}", f"http://{node.address}:{node.port}{path}"]
                    for node, count in shares(clients, nodes)
                )
            )[0]
            / ROUND_SECONDS
        )

    def connect(self, node, timeout):
        """A connection, and a function that writes over it and says whether that was acknowledged."""
        connection = Connection(node.endpoint, timeout=timeout)
        return connection, lambda: connection.ask("POST /set/1").status == 200


class Etcd:
    def __init__(self, hosts):
        self.directory, self.nodes = hosts[0].sandbox.directory, [etcd.Member(host, hosts) for host in hosts]
        self.start(self.nodes)

    def start(self, nodes):
        for node in nodes:
            node.start()
        for node in self.nodes:
            until(lambda: node.call(etcd.PUT, etcd.put(0)), timeout=60, description=f"etcd's {node.name} takes writes")

    def leader(self):
        return next(node for node in self.nodes if node.leads())

    def rate(self, what, clients, nodes):
        if what == "increment":
            return self.increments(clients, nodes)
        method, message = (etcd.PUT, etcd.put(7)) if what == "write" else (etcd.RANGE, etcd.KEY)
        (body := self.directory / "body").write_bytes(etcd.framed(message))
        least = min(len(etcd.framed(node.call(method, message))) for node in nodes)
        responses, size = h2load(
            *(
                [
                    "-c1",
                    f"-m{count}",
                    "-d",
                    body,
                    "-H",
                    "content-type: application/grpc",
                    "-H",
                    "te: trailers",
                    f"http://{node.address}:{etcd.CLIENT_PORT}{method}",
                ]
                for node, count in shares(clients, nodes)
            )
        )
        # A call that fails has the status 200 too, but no body.
        assert size >= responses * least, f"etcd: {responses} answers to {method} have only {size} bytes"
        return responses / ROUND_SECONDS

    def increments(self, clients, nodes):
        """Each client tries again with the value that its last response had."""
        # Increments of the last round may still be under way, and none of them expects this value.
        first = random.randrange(10**9, 10**12)
        nodes[0].call(etcd.PUT, etcd.put(first))
        connections, done, end = {}, 0, time.monotonic() + ROUND_SECONDS
        for node, count in shares(clients, nodes):
            calls = etcd.Calls(node, etcd.TXN)
            connections[calls.socket] = calls
            for _ in range(count):
                calls.begin(etcd.increment(first))
            calls.flush()
        while time.monotonic() < end:
            for calls in map(connections.get, select.select(list(connections), [], [], 1)[0]):
                for response in map(etcd.fields, calls.responses()):
                    assert response, "etcd refused a transaction"
                    done += 2 in response
                    # Only successes change the key, so a winner's value is the first one plus their number, or a later one.
                    calls.begin(
                        etcd.increment(first + done if 2 in response else etcd.value_in(etcd.fields(response[3])[1]))
                    )
                calls.flush()
        for calls in connections.values():
            calls.close()
        counted = etcd.value_in(nodes[0].call(etcd.RANGE, etcd.KEY)) - first
        assert done <= counted <= done + clients, f"etcd counted to {counted} with {done} increments"
        return done / ROUND_SECONDS

    def connect(self, node, timeout):
        calls = etcd.Calls(node, etcd.PUT, timeout)
        return calls, lambda: calls.call(etcd.put(1))
