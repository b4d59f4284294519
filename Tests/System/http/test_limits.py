"""What clients may cost a node: time, connections and memory.

A low limit of open files lowers the limits of connections and watchers, so that a small crowd fills a node.
"""

import contextlib
import select
import time

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, parse_metrics, request
from unum_harness.project import memory_limit_mib
from unum_harness.tools.crowds import EVALUATE_FLAG, SPARE_CONNECTIONS, WORST_REQUESTS, peak_with_all_connections_in_use
from unum_harness.waiting import until

FEW_FILES = 300
POLL = "GET /get?after=99.9&wait=300s"
LARGE = request(EVALUATE_FLAG, body=" " * 65_536)


def has_input(connection):
    """Whether the node has responded or closed."""
    poll = select.poll()
    poll.register(connection.socket, select.POLLIN)
    return bool(poll.poll(0))


def fill(node, begun=b"", machines=range(2, 200), spare=SPARE_CONNECTIONS):
    """Takes all connections, from many machines. Each gets one response, so the node has them in this order."""
    connections = [node.connect(source=machines[0])]
    limit = int(parse_metrics(connections[0].ask("GET /metrics").text)["unum_http_connections_limit"])
    connections[0].write(request("GET /livez") + begun).response()
    for number in range(1, limit + spare):
        connections.append(node.connect(source=machines[number % len(machines)]))
        assert connections[-1].write(request("GET /livez") + begun).response().status == 200
    return connections


def test_a_request_must_arrive_within_ten_seconds_however_it_drips(start):
    node = start()
    dripping = [
        node.connect().write(begun)
        for begun in (b"GET /", b"GET /get HTTP/1.1\r\nX: ", request("POST /set", "Content-Length: 1000"))
    ]
    silent = node.connect().send("POST /set/5", "Content-Length: 1")
    busy, idle, poll, stream = node.connect(), node.connect(), node.connect().send(POLL), node.watch("?after=99.9")
    assert idle.ask("GET /get").status == 200
    begun, waiting = time.monotonic(), [*dripping, silent]
    while waiting:
        assert time.monotonic() - begun < 15
        for connection in list(waiting):
            if has_input(connection):
                assert connection.response().status == 408 and time.monotonic() - begun > 8.5
                waiting.remove(connection)
            elif connection is not silent:
                connection.write(b"1")
        assert busy.ask("GET /get").etag == "0.42"
        time.sleep(0.25)
    # The deadline is for each request, and not for those who wait for the node.
    node.ask("POST /notify/5/100")
    assert (
        busy.ask("GET /get").text
        == idle.ask("GET /get").text
        == poll.response().text
        == next(stream)["data"]["text"]
        == "5"
    )


def test_a_connection_is_closed_silently_after_75_seconds_of_silence(start):
    node = start()
    unused, used, poll = node.connect(), node.connect(timeout=90), node.connect().send(POLL)
    used.ask("GET /get")
    begun = time.monotonic()
    assert used.read_to_end() == b"" and time.monotonic() - begun > 73 and unused.read_to_end() == b""
    assert not has_input(poll)


def test_the_connection_that_has_been_idle_longest_is_closed_silently_to_make_room(start):
    node = start(file_limit=FEW_FILES)
    unfinished, oldest, *others = fill(node)
    unfinished.write(b"GET /get HTTP/1.1\r\n")
    others[-1].ask("GET /livez")
    assert node.connect().ask("GET /get").status == 200
    assert oldest.read_to_end() == b"" and not any(map(has_input, others))
    assert unfinished.write(b"Host: a\r\n\r\n").response().status == 200


def test_a_write_that_has_taken_effect_gets_its_response_although_its_connection_is_evicted_in_the_same_turn(start):
    node = start(file_limit=FEW_FILES).await_writable()
    writers = fill(node, machines=[2], spare=0)
    node.process.pause()
    # The oldest connection is evicted first, so its request must arrive just before the new ones.
    for writer in reversed(writers):
        writer.send("POST /set/5")
    newcomers = [node.connect(source=number) for number in range(3, 10)]
    node.process.resume()
    acknowledged = sum(writer.socket.recv(99).startswith(b"HTTP/1.1 200") for writer in writers)
    assert newcomers[-1].ask("GET /get").etag == f"{1 + acknowledged}.5"


def test_if_none_is_idle_the_slowest_request_makes_way_and_is_told_why(start):
    node = start(file_limit=FEW_FILES)
    slowest, *others = fill(node, begun=b"GET /get HTTP/1.1\r\n")
    assert node.connect().ask("GET /get").status == 200
    response = slowest.response()
    assert response.status == 503 and "retry-after" in response.headers and not any(map(has_input, others))


def test_a_machine_with_more_than_its_share_loses_its_own_connections_even_unfinished_ones(start):
    node = start(file_limit=FEW_FILES)
    modest = node.connect(source=2)
    modest.ask("GET /livez")
    for _ in range(FEW_FILES):
        with contextlib.suppress(ConnectionError):
            node.connect(source=3).write(b"GET /get HTTP/1.1\r\n")
    assert node.ask("GET /livez", source=3).status == node.ask("GET /get", source=4).status == 200
    assert modest.ask("GET /get").status == 200


@pytest.mark.parametrize("machines", [range(2, 200), [2]], ids=["many machines", "one machine"])
def test_probes_get_responses_while_every_connection_waits_for_the_node(start, machines):
    # This node never becomes ready, so each write waits for four seconds.
    node = start("--size", "3", "--join", "127.0.0.1:9", file_limit=FEW_FILES)
    writers = fill(node, machines=machines, spare=0)
    for writer in writers:
        writer.send("POST /set/5")
    probes = [node.connect(source=machine) for machine in range(200, 204)]
    assert [probe.ask("GET /livez").status for probe in reversed(probes)] == [200] * 4
    assert "not ready" in node.ask("GET /readyz").text
    # None of them was closed to make room.
    assert all(writer.response().status == 503 for writer in writers)


def test_without_spare_room_a_greedy_machines_waiting_write_goes_before_anothers_idle_connection(start):
    node = start("--size", "3", "--join", "127.0.0.1:9", file_limit=FEW_FILES)
    writers = [writer.send("POST /set/5") for writer in fill(node, machines=[2], spare=0)]
    modest = [node.connect(source=3 + number) for number in range(SPARE_CONNECTIONS + 1)]
    assert all(connection.ask("GET /livez").status == 200 for connection in reversed(modest))
    assert writers[0].response().status == 504 and writers[0].read_to_end() == b""


def test_watchers_have_a_limit_of_their_own_and_a_greedy_machine_makes_way(start):
    node = start(file_limit=FEW_FILES)
    limit = int(node.metrics()["unum_http_watchers_limit"])
    for _ in range(limit):
        node.connect(source=2).send(POLL)
    node.await_watchers(limit)
    for line in "GET /watch", POLL:
        # First only the head, because the body of a stream that got in would never end.
        assert node.connect(source=2).send(line).head().status == 503
        response = node.ask(line, ACCEPT_JSON, source=2)
        assert response.problem == Problem(503, "overloaded") and "retry-after" in response.headers
    assert node.ask("GET /get", source=2).status == 200
    assert next(node.watch(source=3))["id"] == "0.42"
    node.await_watchers(limit)


@pytest.mark.parametrize(
    "data",
    [request("GET /get"), request("GET /metrics"), request(POLL)],
    ids=["on the event loop", "long responses", "behind a poll"],
)
def test_a_client_that_pipelines_without_reading_is_made_to_wait_and_costs_little_memory(start, data):
    node = start()
    before = node.process.memory_mib("RssAnon")
    connection = node.connect(receive_buffer=4096, timeout=2)
    with pytest.raises(TimeoutError):
        # This is far more than the kernel's buffers take.
        for _ in range(1000):
            connection.write(data * 1000)
            assert node.process.memory_mib("RssAnon") - before < 16
    assert node.process.memory_mib("RssAnon") - before < 16 and node.ask("GET /get").status == 200
    if data != request(POLL):
        assert all(connection.response().status == 200 for _ in range(200))


def test_a_machine_that_never_finishes_its_large_bodies_loses_them_and_others_keep_theirs(start):
    node = start()
    modest = node.connect(source=2).write(LARGE[:-1])
    greedy = [node.connect(source=3).write(LARGE[:-1]) for _ in range(300)]
    until(lambda: sum(map(has_input, greedy)) > 300 - 256)
    assert all(connection.response().status == 503 for connection in filter(has_input, greedy))
    assert modest.write(LARGE[-1:]).response().status == 200
    # A request that has its response no longer counts.
    assert all(node.connect(source=4).write(LARGE).response().status == 200 for _ in range(300))


@pytest.mark.parametrize("kind", WORST_REQUESTS)
def test_with_all_connections_and_watchers_in_use_a_node_fits_the_manifests_memory_limit(start, kind):
    node = start()
    assert peak_with_all_connections_in_use(node, kind, node.connect) < memory_limit_mib() * 3 / 4


# A hundred requests fit the node's receive buffer, so the close arrives while the first one still waits.
@pytest.mark.parametrize("count", [100, 1500])
def test_a_client_that_closes_its_sending_side_behind_many_requests_gets_every_response(start, count):
    node = start().await_writable()
    connection = (
        node.connect().write(request("POST /set/0?wait=2&timeout=1s") + request("POST /set/1") * count).half_close()
    )
    assert [connection.response().status for _ in range(1 + count)] == [504] + [200] * count
    assert connection.read_to_end() == b"" and node.etag() == f"{2 + count}.1"


def test_connections_are_given_back_however_they_end(start):
    node = start()
    for data in (
        b"",
        b"GET /g",
        b"hello\r\n\r\n",
        request("POST /set", "Content-Length: 5"),
        request("GET /metrics") * 50,
    ):
        node.connect().write(data).close()
    until(lambda: node.metrics()["unum_http_connections"] == 1)


def test_a_value_in_a_long_body_is_refused_and_not_written(start):
    node = start().await_writable()
    before = node.etag()
    assert node.ask("POST /set", body=" " * 200 + "5").status == 400
    assert node.etag() == before
