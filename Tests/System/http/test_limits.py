"""The limits on what clients may cost a node: time, connections and memory.

Each `source` address of a connection counts as a different client.

A client is greedy if it holds more than its share of the connections. Beyond its limit, a node has a few spare
connections, which let health probes in. A stamp is written as "generation.value". A new node holds 0.42.
"""

import contextlib
import itertools
import select
import time

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, parse_metrics, request
from unum_harness.project import memory_limit_mib
from unum_harness.tools.crowds import EVALUATE_FLAG, SPARE_CONNECTIONS, WORST_REQUESTS, peak_with_all_connections_in_use
from unum_harness.waiting import until

# A low limit of open files lowers the limits of connections and watchers, so that a test can easily reach them.
FEW_FILES = 300
# A source is the last byte of an address 127.0.0.x.
MANY_SOURCES = range(2, 200)
ONE_SOURCE = [2]
# A node with these options never becomes ready, so each write waits for four seconds.
NEVER_READY = ["--size", "3", "--join", "127.0.0.1:9"]
# Waits for a stamp above generation 99.
LONG_POLL = "GET /get?after=99.9&wait=300s"
# What a member posts. The stamp is that of a new node, so it changes nothing.
NOTIFY = "POST /notify/42/0"
UNFINISHED_HEAD = b"GET /get HTTP/1.1\r\n"
LARGEST_REQUEST = request(EVALUATE_FLAG, body="{" + " " * 65_534 + "}")
# How many of the largest bodies a node buffers at most. See `HTTPLimits`.
MAXIMUM_BUFFERED_BODIES = 256


def is_readable(connection):
    """Whether the node has responded or closed the connection."""
    poll = select.poll()
    poll.register(connection.socket, select.POLLIN)
    return bool(poll.poll(0))


def readable(connections):
    return [connection for connection in connections if is_readable(connection)]


def use_all_connections(node, sources=MANY_SOURCES, spare=SPARE_CONNECTIONS, unfinished_request=b""):
    """Opens connections up to the node's limit, and `spare` more. Returns them, oldest first."""
    source_cycle = itertools.cycle(sources)

    def use(connection):
        # Waiting for a response ensures that the node sees the connections in the same order as we do.
        connection.write(request("GET /livez") + unfinished_request)
        assert connection.response().status == 200

    first = node.connect(source=next(source_cycle))
    limit = parse_metrics(first.ask("GET /metrics").text)["unum_http_connections_limit"]
    use(first)
    connections = [first]
    while len(connections) < limit + spare:
        connection = node.connect(source=next(source_cycle))
        use(connection)
        connections.append(connection)
    return connections


def test_a_request_times_out_after_ten_seconds_even_if_bytes_keep_arriving(start):
    earliest_timeout = 8.5
    latest_timeout = 15
    node = start()
    slow_target = node.connect().write(b"GET /")
    slow_header = node.connect().write(UNFINISHED_HEAD + b"X: ")
    slow_body = node.connect().send("POST /set", "Content-Length: 1000")
    silent = node.connect().send("POST /set/5", "Content-Length: 1")
    # These four must outlast the timeout, because none of them has an unfinished request.
    busy = node.connect()
    idle = node.connect()
    poll = node.connect().send(LONG_POLL)
    stream = node.watch("?after=99.9")
    assert idle.ask("GET /get").status == 200

    started = time.monotonic()
    unfinished = {slow_target, slow_header, slow_body, silent}
    while unfinished:
        assert time.monotonic() - started < latest_timeout
        for connection in readable(unfinished):
            assert connection.response().status == 408
            assert time.monotonic() - started > earliest_timeout
            unfinished.remove(connection)
        for connection in unfinished - {silent}:
            connection.write(b"1")
        assert busy.ask("GET /get").etag == "0.42"
        time.sleep(0.25)

    # Give the node the value 5 in generation 100, which ends the poll.
    node.ask("POST /notify/5/100")
    assert busy.ask("GET /get").text == "5"
    assert idle.ask("GET /get").text == "5"
    assert poll.response().text == "5"
    assert next(stream)["data"]["text"] == "5"


def test_an_idle_connection_is_closed_silently_after_75_seconds(start):
    node = start()
    unused = node.connect()
    used = node.connect(timeout=90)
    poll = node.connect().send(LONG_POLL)
    used.ask("GET /get")
    idle_since = time.monotonic()

    assert used.read_to_end() == b""
    assert time.monotonic() - idle_since > 73  # Two seconds of tolerance.
    assert unused.read_to_end() == b""
    assert not is_readable(poll)


def test_a_full_node_silently_evicts_the_connection_that_has_been_idle_longest(start):
    node = start(file_limit=FEW_FILES)
    unfinished, oldest_idle, *others = use_all_connections(node)
    unfinished.write(UNFINISHED_HEAD)
    # After this round trip, the node has also read the unfinished head.
    others[-1].ask("GET /livez")

    newcomer = node.connect()

    assert newcomer.ask("GET /get").status == 200
    assert oldest_idle.read_to_end() == b""
    assert readable(others) == []
    unfinished.write(b"Host: a\r\n\r\n")
    assert unfinished.response().status == 200


def test_an_applied_write_is_acknowledged_even_if_its_connection_is_evicted_at_the_same_time(start):
    node = start(file_limit=FEW_FILES).await_writable()
    writers = use_all_connections(node, ONE_SOURCE, spare=0)

    node.process.pause()
    # The oldest connection is evicted first, so its request must arrive just before the new connections.
    for writer in reversed(writers):
        writer.send("POST /set/5")
    newcomers = [node.connect(source=source) for source in range(3, 10)]
    node.process.resume()

    status_lines = [writer.input.readline() for writer in writers]
    acknowledged = [line for line in status_lines if line.startswith(b"HTTP/1.1 200")]
    # No write was applied without a response. `await_writable` has made the first.
    metrics = parse_metrics(newcomers[-1].ask("GET /metrics").text)
    assert metrics["unum_sets_total"] == 1 + len(acknowledged)
    assert metrics["unum_value"] == 5


def test_without_idle_connections_the_slowest_request_is_evicted_with_503(start):
    node = start(file_limit=FEW_FILES)
    slowest, *others = use_all_connections(node, unfinished_request=UNFINISHED_HEAD)

    newcomer = node.connect()

    assert newcomer.ask("GET /get").status == 200
    response = slowest.response()
    assert response.status == 503
    assert "retry-after" in response.headers
    assert readable(others) == []


def test_a_greedy_clients_unfinished_requests_are_evicted_before_other_clients_idle_connections(start):
    node = start(file_limit=FEW_FILES)
    idle = node.connect(source=2)
    idle.ask("GET /livez")
    greedy_source = 3

    for _ in range(FEW_FILES):
        with contextlib.suppress(ConnectionError):
            node.connect(source=greedy_source).write(UNFINISHED_HEAD)

    assert node.ask("GET /livez", source=greedy_source).status == 200
    assert node.ask("GET /get", source=4).status == 200
    assert idle.ask("GET /get").status == 200


def open_used_connections(node, count, source, line):
    """Opens connections, each of which makes one request and then stays idle."""
    connections = []
    for _ in range(count):
        connection = node.connect(source=source)
        assert connection.ask(line).status == 200
        connections.append(connection)
    return connections


@pytest.mark.parametrize("greedy_request", ["GET /get", NOTIFY])
def test_members_and_clients_at_one_address_each_keep_a_share_of_a_full_node(start, greedy_request):
    share = 32
    node = start("--connections-per-client", str(share), file_limit=1024).await_writable()
    limit = int(node.metrics()["unum_http_connections_limit"])
    clients = open_used_connections(node, share, source=2, line="GET /get")
    members = open_used_connections(node, share, source=2, line=NOTIFY)

    greedy = open_used_connections(node, limit, source=3, line=greedy_request)

    assert greedy[0].read_to_end() == b""
    assert readable(clients) == []
    assert readable(members) == []
    assert node.ask("GET /get", source=4).status == 200


@pytest.mark.parametrize("sources", [MANY_SOURCES, ONE_SOURCE], ids=["many clients", "one client"])
def test_probes_get_responses_while_every_connection_has_a_waiting_write(start, sources):
    node = start(*NEVER_READY, file_limit=FEW_FILES)
    writers = use_all_connections(node, sources, spare=0)
    for writer in writers:
        writer.send("POST /set/5")

    probes = [node.connect(source=source) for source in range(200, 204)]

    for probe in reversed(probes):
        assert probe.ask("GET /livez").status == 200
    assert "not ready" in node.ask("GET /readyz").text
    # Each write fails with 503, because the node is not ready. An evicted writer would get 504 instead.
    for writer in writers:
        assert writer.response().status == 503


def test_a_greedy_clients_waiting_write_is_evicted_when_the_spare_connections_run_out(start):
    node = start(*NEVER_READY, file_limit=FEW_FILES)
    writers = use_all_connections(node, ONE_SOURCE, spare=0)
    for writer in writers:
        writer.send("POST /set/5")

    other_clients = [node.connect(source=3 + index) for index in range(SPARE_CONNECTIONS + 1)]

    for connection in reversed(other_clients):
        assert connection.ask("GET /livez").status == 200
    oldest_writer = writers[0]
    assert oldest_writer.response().status == 504
    assert oldest_writer.read_to_end() == b""


def test_watchers_have_their_own_limit_at_which_a_greedy_client_is_evicted(start):
    node = start(file_limit=FEW_FILES)
    limit = int(node.metrics()["unum_http_watchers_limit"])
    greedy_source = 2
    for _ in range(limit):
        node.connect(source=greedy_source).send(LONG_POLL)
    node.await_watchers(limit)

    # The greedy client gets no more watchers, but it can still read.
    for line in "GET /watch", LONG_POLL:
        # Check the head first, because the body of a wrongly accepted stream would never end.
        head = node.connect(source=greedy_source).send(line).head()
        assert head.status == 503
        response = node.ask(line, ACCEPT_JSON, source=greedy_source)
        assert response.problem == Problem(503, "overloaded")
        assert "retry-after" in response.headers
    assert node.ask("GET /get", source=greedy_source).status == 200

    # Another client's watcher replaces one of the greedy client's.
    stream = node.watch(source=3)
    assert next(stream)["id"] == "0.42"
    node.await_watchers(limit)


@pytest.mark.parametrize(
    "line, responses_to_read",
    [
        pytest.param("GET /get", 200, id="on the event loop"),
        pytest.param("GET /metrics", 200, id="long responses"),
        pytest.param(LONG_POLL, 0, id="behind a poll"),
    ],
)
def test_a_client_that_pipelines_without_reading_gets_backpressure(start, line, responses_to_read):
    node = start()
    # The node may grow by 16 MiB.
    allowed_mib = node.process.memory_mib("RssAnon") + 16
    connection = node.connect(receive_buffer=4096, timeout=2)

    with pytest.raises(TimeoutError):
        # This is far more than the kernel's buffers hold.
        for _ in range(1000):
            connection.write(request(line) * 1000)
            assert node.process.memory_mib("RssAnon") < allowed_mib

    assert node.process.memory_mib("RssAnon") < allowed_mib
    assert node.ask("GET /get").status == 200
    for _ in range(responses_to_read):
        assert connection.response().status == 200


def test_only_the_client_with_too_many_unfinished_bodies_loses_them(start):
    node = start()
    count = 300
    almost_complete = LARGEST_REQUEST[:-1]
    last_byte = LARGEST_REQUEST[-1:]
    other_client = node.connect(source=2).write(almost_complete)

    greedy = [node.connect(source=3).write(almost_complete) for _ in range(count)]

    # The node refuses the bodies that it has no room for.
    until(lambda: len(readable(greedy)) > count - MAXIMUM_BUFFERED_BODIES)
    for connection in readable(greedy):
        assert connection.response().status == 503
    other_client.write(last_byte)
    assert other_client.response().status == 200

    # A body no longer counts once the node has responded.
    for _ in range(count):
        connection = node.connect(source=4).write(LARGEST_REQUEST)
        assert connection.response().status == 200


@pytest.mark.parametrize("kind", WORST_REQUESTS)
def test_with_all_connections_and_watchers_in_use_a_node_fits_the_manifests_memory_limit(start, kind):
    node = start()

    peak_mib = peak_with_all_connections_in_use(node, kind, node.connect)

    # A quarter of the limit must remain as headroom.
    assert peak_mib < 0.75 * memory_limit_mib()


# A hundred requests fit into the node's receive buffer, so the close arrives while the first request still waits.
@pytest.mark.parametrize("count", [100, 1500])
def test_a_client_that_half_closes_after_many_requests_gets_every_response(start, count):
    node = start().await_writable()
    # A single node never gets two copies, so this write holds up the others for a second.
    waiting_write = request("POST /set/0?wait=2&timeout=1s")
    queued_writes = request("POST /set/1") * count

    connection = node.connect().write(waiting_write + queued_writes).half_close()

    assert connection.response().status == 504
    for _ in range(count):
        assert connection.response().status == 200
    assert connection.read_to_end() == b""
    # The first two are the write of `await_writable` and the waiting write.
    assert node.metrics()["unum_sets_total"] == 2 + count
    assert node.value() == "1"


def test_a_connection_is_released_in_whatever_state_the_client_closes_it(start):
    node = start()

    node.connect().close()
    node.connect().write(b"GET /g").close()
    node.connect().write(b"hello\r\n\r\n").close()
    node.connect().send("POST /set", "Content-Length: 5").close()
    node.connect().write(request("GET /metrics") * 50).close()

    # Only the connection that asks for the metrics remains.
    until(lambda: node.metrics()["unum_http_connections"] == 1)


def test_a_value_in_a_long_body_is_refused_and_not_written(start):
    node = start().await_writable()
    before = node.stamp()

    response = node.ask("POST /set", body=" " * 200 + "5")

    assert response.status == 400
    assert node.stamp() == before
