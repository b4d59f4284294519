"""A node that stops loses no response: alone, and in a rolling restart behind HAProxy and a client with a pool of connections."""

import collections
import contextlib
import functools
import http.client
import itertools
import random
import resource
import select
import socket
import threading

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.commands import require_tool
from unum_harness.waiting import repeating, until


def test_from_the_start_of_a_drain_each_response_closes_its_connection(start):
    node = start("--drain", "30").await_writable()
    kept = node.connect()
    assert "connection" not in kept.ask("POST /set/1").headers
    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)
    for connection in kept, node.connect():
        response = connection.ask("POST /set/2")
        assert (response.status, response.headers["connection"], connection.read_to_end()) == (200, "close", b"")


def test_a_connection_that_was_accepted_before_the_stop_gets_its_first_response(start):
    node = start().await_writable()
    new, used = node.connect(), node.connect()
    assert used.ask("GET /get").status == 200
    node.process.terminate()
    # This close shows that the node now only finishes what has begun.
    assert used.read_to_end() == b""
    assert new.ask("POST /set/5").successful_text == "5"


def test_a_write_that_still_waits_in_the_accept_queue_gets_its_response(start):
    node = start().await_writable()
    used = node.connect()
    assert used.ask("GET /get").status == 200
    # Without descriptors the node accepts nothing, like one that is too busy.
    limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    write = node.connect().send("POST /set/5")
    node.process.terminate()
    assert used.read_to_end() == b""
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)
    assert write.response().successful_text == "5"


def test_a_write_gets_its_copies_during_the_stop(start):
    node = start()
    other = start("--join", node.address).await_writable()
    until(lambda: node.ask("POST /set/1?wait=2").status == 200)
    other.process.pause()
    write, stream = node.connect().send("POST /set/2?wait=2&timeout=60s"), node.connect().send("GET /watch")
    node.await_watchers(1)
    until(lambda: node.value() == "2")
    node.process.terminate()
    # The end of the stream shows that the stop has begun.
    assert stream.response().status == 200
    other.process.resume()
    assert write.response().status == 200 and node.process.wait(10) == 0


def test_requests_that_outlast_the_stop_are_told_whether_they_may_have_written(loopback):
    node, *others = loopback.voters("abc")
    node.await_writable()
    for other in others:
        other.process.pause()
    write, read = (
        node.connect().send("POST /add/1?timeout=60s", ACCEPT_JSON),
        node.connect().write(request("GET /get") + b"GET /g"),
    )
    assert read.response().status == 200
    node.process.terminate()
    assert write.response().problem == Problem(504, "unknown") and read.response().status == 503
    assert node.process.wait(10) == 0


def test_clients_that_connect_for_each_write_are_served_or_refused(start):
    def write(node, refusals):
        try:
            assert node.ask("POST /set/5").status == 200
        except ConnectionRefusedError:
            refusals.append(1)

    for _ in range(3):
        node, refusals = start().await_writable(), []
        with repeating(*[lambda: write(node, refusals)] * 16):
            until(lambda: int(node.etag().split(".")[0]) > 200)
            assert node.stop() == 0
            until(lambda: refusals)


ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
HAPROXY = """
defaults
  mode http
  timeout connect 5s
  # Without this, a check fails if its response takes longer than the interval.
  timeout check 5s
  timeout client 30s
  timeout server 30s
  option redispatch
  http-reuse always
listen unum
  bind 127.0.0.1:8080
  option httpchk /readyz
""" + "".join(f"  server {address} {address}:8080 check inter 200ms fall 1 rise 1\n" for address in ADDRESSES)


def start_balancer(name, host, directory):
    """The addresses that clients use."""
    if name == "a pool":
        return [(address, 8080) for address in ADDRESSES]
    (directory / "haproxy.cfg").write_text(HAPROXY)
    host.spawn([require_tool("haproxy"), "-db", "-f", directory / "haproxy.cfg"])
    until(lambda: socket.socket().connect_ex(("127.0.0.1", 8080)) == 0)
    return [("127.0.0.1", 8080)]


class PooledClient:
    """Keeps its connection until it is told otherwise, or sees it closed. A refused connection sends it to the next address."""

    def __init__(self, addresses):
        self.addresses, self.connection = itertools.cycle(random.sample(addresses, len(addresses))), None

    def write(self):
        while not (self.connection and self.connection.sock) or select.select([self.connection.sock], [], [], 0)[0]:
            self.connection = http.client.HTTPConnection(*next(self.addresses), timeout=20)
            with contextlib.suppress(ConnectionRefusedError):
                self.connection.connect()
        self.connection.request("POST", "/set/1")
        response = self.connection.getresponse()
        response.read()
        return response.status


@pytest.mark.slow
@pytest.mark.parametrize("balancer", ["haproxy", "a pool"])
def test_a_rolling_restart_leaves_no_write_without_its_response(network, tmp_path, balancer):
    nodes = network.cluster(3, "--drain", "1")
    host = network.join("10.0.0.100/24")
    addresses, statuses, lock = start_balancer(balancer, host, tmp_path), collections.Counter(), threading.Lock()

    def write(client):
        status = client.write()
        with lock:
            statuses[status] += 1

    def are_all_in_use():
        """A pool takes a restarted node back only when its own node stops."""
        return (
            statuses[200] > 100
            if balancer == "a pool"
            else all(node.metrics()["unum_sets_total"] > 100 for node in nodes)
        )

    until(lambda: PooledClient(addresses).write() == 200)
    with repeating(*[functools.partial(write, PooledClient(addresses)) for _ in range(32)], interval=0.01):
        for node in nodes:
            until(are_all_in_use, timeout=60)
            assert node.stop() == 0
            until(node.start().is_ready)
    assert set(statuses) == {200}, statuses
