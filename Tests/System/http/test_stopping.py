"""A graceful shutdown loses no response: on a single node, and in a rolling restart behind HAProxy or a client pool.

With `--drain`, a node keeps serving for that many seconds after SIGTERM, but reports that it is not ready.
"""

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


def test_during_a_drain_each_response_closes_its_connection(start):
    node = start("--drain", "30").await_writable()
    old_connection = node.connect()
    before_drain = old_connection.ask("POST /set/1")
    assert "connection" not in before_drain.headers

    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)

    new_connection = node.connect()
    for connection in old_connection, new_connection:
        response = connection.ask("POST /set/2")
        assert response.status == 200
        assert response.headers["connection"] == "close"
        assert connection.read_to_end() == b""


def open_idle_connection(node):
    connection = node.connect()
    assert connection.ask("GET /get").status == 200
    return connection


def begin_shutdown(node, idle_connection):
    """Sends SIGTERM, and waits until the node closes the idle connection, which shows that the shutdown has begun."""
    node.process.terminate()
    assert idle_connection.read_to_end() == b""


@contextlib.contextmanager
def unable_to_accept(node):
    """Leaves the node no free file descriptor, so that it accepts no connection, as if it were too busy."""
    soft_limit, hard_limit = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    standard_streams = 3
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (standard_streams, hard_limit))
    yield
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (soft_limit, hard_limit))


def test_a_connection_that_was_accepted_before_the_shutdown_gets_its_first_response(start):
    node = start().await_writable()
    unused = node.connect()
    idle = open_idle_connection(node)

    begin_shutdown(node, idle)
    response = unused.ask("POST /set/5")

    assert response.successful_text == "5"


def test_a_write_that_still_waits_in_the_accept_queue_gets_its_response(start):
    node = start().await_writable()
    idle = open_idle_connection(node)

    with unable_to_accept(node):
        writer = node.connect().send("POST /set/5")
        begin_shutdown(node, idle)

    assert writer.response().successful_text == "5"


def test_a_write_gets_its_copies_during_the_shutdown(start):
    node = start(without_size=True)
    other = start("--join", node.address).await_writable()
    until(lambda: node.ask("POST /set/1?wait=2").status == 200)
    # While the other node is paused, the write waits for its second copy.
    other.process.pause()
    writer = node.connect().send("POST /set/2?wait=2&timeout=60s")
    stream = node.connect().send("GET /watch")
    node.await_watchers(1)
    until(lambda: node.value() == "2")

    node.process.terminate()
    # The end of the stream shows that the shutdown has begun.
    assert stream.response().status == 200
    other.process.resume()

    assert writer.response().status == 200
    assert node.process.wait(timeout=10) == 0


def test_requests_that_outlast_the_shutdown_are_told_whether_they_may_have_written(loopback):
    node, *others = loopback.voters("abc")
    node.await_writable()
    # Without the other two voters, the write cannot be decided.
    for other in others:
        other.process.pause()
    writer = node.connect().send("POST /add/1?timeout=60s", ACCEPT_JSON)
    # The response to the first request shows that the node has also read the unfinished second one.
    reader = node.connect().write(request("GET /get") + b"GET /g")
    assert reader.response().status == 200

    node.process.terminate()

    # 504 means that the write may have happened, and 503 that nothing has.
    write_response = writer.response()
    assert write_response.problem == Problem(504, "unknown")
    assert "only if it has a condition" in write_response.text
    assert reader.response().status == 503
    assert node.process.wait(timeout=10) == 0


# This is a race, so it gets several attempts.
@pytest.mark.parametrize("attempt", range(3))
def test_a_new_connection_during_the_shutdown_is_either_served_or_refused(start, attempt):
    node = start().await_writable()
    was_refused = threading.Event()

    def write():
        try:
            response = node.ask("POST /set/5")
            assert response.status == 200
        except ConnectionRefusedError:
            was_refused.set()

    writers = [write] * 16
    with repeating(*writers):
        until(lambda: node.metrics()["unum_sets_total"] > 200, description="the node is under load")
        exit_status = node.stop()
        until(was_refused.is_set)

    assert exit_status == 0


HAPROXY_ENDPOINT = ("127.0.0.1", 8080)
HAPROXY_CONFIG = """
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
  server h1 10.0.0.1:8080 check inter 200ms fall 1 rise 1
  server h2 10.0.0.2:8080 check inter 200ms fall 1 rise 1
  server h3 10.0.0.3:8080 check inter 200ms fall 1 rise 1
"""
CLIENT_COUNT = 32
# After this many writes, a node or a cluster counts as under load.
WARM_UP_WRITES = 100


def start_haproxy(host, directory):
    config = directory / "haproxy.cfg"
    config.write_text(HAPROXY_CONFIG)
    host.spawn([require_tool("haproxy"), "-db", "-f", config])
    until(lambda: socket.socket().connect_ex(HAPROXY_ENDPOINT) == 0, description="HAProxy listens")


class PooledClient:
    """Reuses its connection until the server closes it, and then connects to the next endpoint that accepts."""

    def __init__(self, endpoints):
        shuffled = random.sample(endpoints, len(endpoints))
        self.endpoints = itertools.cycle(shuffled)
        self.connection = None

    def is_connected(self):
        if self.connection is None or self.connection.sock is None:
            return False
        # An idle connection is readable only if the server has closed it.
        readable, _, _ = select.select([self.connection.sock], [], [], 0)
        return not readable

    def write(self):
        """Sends a write, and returns the response's status."""
        while not self.is_connected():
            address, port = next(self.endpoints)
            self.connection = http.client.HTTPConnection(address, port, timeout=20)
            with contextlib.suppress(ConnectionRefusedError):
                self.connection.connect()
        self.connection.request("POST", "/set/1")
        response = self.connection.getresponse()
        response.read()
        return response.status


@contextlib.contextmanager
def writing_to(endpoints):
    """Runs pooled clients that write in the background. Yields the growing list of their responses' statuses."""
    until(lambda: PooledClient(endpoints).write() == 200)
    statuses = []

    def write(client):
        statuses.append(client.write())

    writers = [functools.partial(write, PooledClient(endpoints)) for _ in range(CLIENT_COUNT)]
    with repeating(*writers, interval=0.01):
        yield statuses


def restart_gracefully(node):
    exit_status = node.stop()
    assert exit_status == 0
    node.start()
    until(node.is_ready)


@pytest.mark.slow
def test_a_rolling_restart_behind_haproxy_fails_no_write(network, tmp_path):
    nodes = network.cluster(3, "--drain", "1")
    client_host = network.join("10.0.0.100/24")
    start_haproxy(client_host, tmp_path)

    def all_nodes_get_writes():
        return all(node.metrics()["unum_sets_total"] > WARM_UP_WRITES for node in nodes)

    with writing_to([HAPROXY_ENDPOINT]) as statuses:
        for node in nodes:
            until(all_nodes_get_writes, timeout=60)
            restart_gracefully(node)

    assert set(statuses) == {200}


@pytest.mark.slow
def test_a_rolling_restart_fails_no_write_of_clients_that_connect_directly(network):
    nodes = network.cluster(3, "--drain", "1")
    network.join("10.0.0.100/24")
    endpoints = [(node.address, node.port) for node in nodes]

    with writing_to(endpoints) as statuses:
        # Wait for load only once: a client returns to a restarted node only when its current node stops.
        until(lambda: statuses.count(200) > WARM_UP_WRITES, timeout=60)
        for node in nodes:
            restart_gracefully(node)

    assert set(statuses) == {200}
