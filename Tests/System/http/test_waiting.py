"""Requests that wait: for a stamp that the client has seen, for a change, or for copies of a write.

Also what those requests get when their node stalls or shuts down.

A stamp is written as "generation.value". A new node holds 0.42. `await_writable` writes 42. A notify
(`/notify/<value>/<generation>`) offers a node a stamp, which the node takes if it is greater than its own. `?seen=`
waits briefly for a stamp, and `?after=` for a greater one. On a write, `?wait=2` waits until two nodes have it.
"""

import pathlib
import select
import socket
import struct
import subprocess
import time
import urllib.parse

import pytest

from unum_harness.client import ACCEPT_JSON, Connection, Problem, request
from unum_harness.project import PROGRAM
from unum_harness.stamp import Stamp, generation_at
from unum_harness.tools.strace import strace
from unum_harness.waiting import DEFAULT_TIMEOUT, until

# How a client may send a stamp back: as the ETag, as an ETag that a proxy has changed, or without quotes.
ETAG_SPELLINGS = ['"{}"', 'W/"{}"', '"{}-gzip"']
SPELLINGS = [*ETAG_SPELLINGS, "{}"]
# This generation is in the year 2065. No write reaches it, but it is not so high that a node calls it impossible.
UNREACHABLE_STAMP = Stamp(generation=3 * 10**15, value=5)
# On a single new node, these requests wait for longer than any test.
LONG_POLL = f"GET /get?after={UNREACHABLE_STAMP}&wait=300s"
WAITING_WRITE = "POST /set/7?wait=2&timeout=300s"
# An empty comment in an event stream.
HEARTBEAT = b":\n"


def future_stamp(node, value=9):
    """A stamp that the node does not have yet. The next write passes it."""
    return Stamp(node.stamp().generation + 5, value)


def notify(node, stamp):
    response = node.ask(f"POST /notify/{stamp.value}/{stamp.generation}")
    assert response.status == 200


def for_query(spelling, stamp):
    return urllib.parse.quote(spelling.format(stamp))


def open_accepted_connection(node):
    """Opens a connection, and makes a round trip to ensure that the node has accepted it."""
    connection = node.connect()
    assert connection.ask("GET /get").status == 200
    return connection


def deliver(node, data):
    """Sends the bytes on a new connection, and returns the connection once the node has read them.

    The bytes are pipelined behind a probe, whose response shows that they have arrived.
    """
    connection = node.connect().write(request("GET /livez") + data)
    assert connection.response().status == 200
    return connection


def await_connections_closed(node):
    # One connection asks for the metrics.
    until(lambda: node.metrics()["unum_http_connections"] == 1)


# Stamps that a client has seen


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_node_refuses_requests_until_it_has_the_stamp_that_the_client_has_seen(node, spelling):
    before = node.stamp()
    seen = future_stamp(node, value=-9)
    query = f"?seen={for_query(spelling, seen)}"

    for line in "GET /get", "GET /watch", "POST /set/1":
        assert node.ask(line + query, ACCEPT_JSON).problem == Problem(503, "behind")
    assert node.stamp() == before

    notify(node, seen)
    assert node.ask("GET /get" + query).stamp == seen
    stream = node.watch(query)
    assert next(stream)["id"] == str(seen)
    write = node.ask("POST /set/1" + query)
    assert write.stamp.value == 1
    assert write.stamp > seen


def test_a_node_is_never_behind_a_stamp_of_generation_0(start):
    node = start()

    assert node.ask("GET /get?seen=0.99").etag == "0.42"


@pytest.mark.parametrize("line, expected", [("GET /get", "9"), ("POST /set/1", "1")])
def test_a_request_waits_for_the_stamp_that_its_client_has_seen(node, line, expected):
    def ask_before_stamp_arrives():
        seen = future_stamp(node, value=9)
        connection = node.connect().write(request("GET /livez") + request(f"{line}?seen={seen}")).half_close()
        # The first response shows that the node has read the second request too.
        connection.response()
        notify(node, seen)
        return connection.response()

    # Retry, because on a busy machine the notify may take longer than the node waits.
    until(lambda: ask_before_stamp_arrives().text == expected)


@pytest.mark.parametrize("spelling", [*ETAG_SPELLINGS, '"0.1", "{}"'])
def test_if_none_match_with_the_current_stamp_gets_304(node, spelling):
    stamp = node.write(-5)

    response = node.ask("GET /get", f"If-None-Match: {spelling.format(stamp)}")

    assert response.status == 304
    assert response.stamp == stamp


# Long polls


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_poll_returns_at_the_next_change_and_its_connection_stays_usable(start, spelling):
    node = start()
    after = for_query(spelling, "0.42")
    connection = node.connect().send(f"GET /get?after={after}&wait=60s").send("GET /livez")
    until(lambda: node.metrics()["unum_http_watchers"] == 1, timeout=5)

    notify(node, Stamp(generation=3, value=7))

    poll = connection.response()
    livez = connection.response()
    assert poll.text == "7"
    assert livez.status == 200
    assert connection.ask("GET /get?after=0.42&wait=60s").etag == "3.7"


def test_a_poll_times_out_with_204_and_the_clients_stamp_even_if_the_node_is_behind(node):
    for stamp in node.stamp(), future_stamp(node):
        started = time.monotonic()

        response = node.ask(f"GET /get?after={stamp}&wait=300ms")

        assert response.status == 204
        assert response.stamp == stamp
        assert time.monotonic() - started >= 0.29


def test_a_poll_with_if_none_match_times_out_with_304(node):
    etag = node.etag()
    started = time.monotonic()

    response = node.ask(f"GET /get?after={etag}&wait=1s", f'If-None-Match: "{etag}"')

    assert response.status == 304
    assert time.monotonic() - started >= 0.99


def test_a_prefer_header_does_not_make_a_read_wait(node):
    assert node.ask("GET /get", f'If-None-Match: "{node.etag()}"', "Prefer: wait=300").status == 304


# Event streams


def test_a_stream_begins_with_the_current_value_and_has_each_change(node):
    stream = node.watch()
    assert next(stream)["id"] == node.etag()

    for value in range(5):
        response = node.ask(f"POST /set/{value}", ACCEPT_JSON)
        assert next(stream) == {"id": response.etag, "event": "value", "data": response.json}


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_stream_with_after_has_only_newer_stamps_even_if_the_node_is_behind(node, spelling):
    # Within one generation, stamps are ordered by their values.
    older = future_stamp(node, value=4)
    last_seen = Stamp(older.generation, value=5)
    newer = Stamp(older.generation, value=6)
    stream = node.watch(f"?after={for_query(spelling, last_seen)}")

    for stamp in older, last_seen, newer:
        notify(node, stamp)

    assert next(stream)["id"] == str(newer)


@pytest.mark.parametrize("event_id", [str(UNREACHABLE_STAMP), "nonsense", f"{2**64 - 1}.5"])
def test_a_ready_node_sends_its_value_despite_a_higher_or_impossible_last_event_id(node, event_id):
    stream = node.watch("", f"Last-Event-ID: {event_id}")

    assert next(stream)["id"] == node.etag()


def count_heartbeats(received):
    return received.splitlines(keepends=True).count(HEARTBEAT)


def test_an_idle_stream_has_a_heartbeat_every_four_seconds_and_no_empty_event(start):
    node = start()
    connection = node.connect().send("GET /watch")
    assert connection.head().headers["content-type"].startswith("text/event-stream")
    # Clients such as httpx time out after five seconds.
    connection.socket.settimeout(4.9)
    chunks = connection.chunks()
    end_of_event = b"\n\n"

    # Wait for two heartbeats, because the node's start may cause the first.
    received = b""
    while count_heartbeats(received) < 2:
        received += next(chunks)
    notify(node, Stamp(generation=1, value=5))
    while b"id: 1.5" not in received:
        received += next(chunks)
    while not received.endswith(end_of_event):
        received += next(chunks)

    assert received.startswith(b"retry: 1000\n")
    for event in received.removesuffix(end_of_event).split(end_of_event):
        # The web page looks for these two lines in this order.
        assert b"\nevent: value\ndata: " in event


def test_an_http_1_0_client_gets_a_stream_without_chunks_that_ends_with_the_connection(start):
    node = start()
    connection = node.connect().send("GET /watch", "Connection: keep-alive", version="1.0")
    head = connection.head()
    assert head.headers["connection"] == "close"
    assert "transfer-encoding" not in head.headers
    assert "content-length" not in head.headers

    received = b""
    while count_heartbeats(received) < 2:
        line = connection.input.readline()
        assert line.endswith(b"\n"), "the stream has ended early"
        received += line
    node.process.terminate()
    received += connection.read_to_end()

    assert received.startswith(b"retry: 1000\n")
    # Only the framing of chunks has carriage returns.
    assert b"\r" not in received


def test_a_client_that_reads_slowly_skips_values_and_gets_the_newest(start):
    node = start().await_writable()
    stream = node.watch(receive_buffer=1024)
    abandoned_stream = node.connect(receive_buffer=1024).send("GET /watch")

    node.write_many(50_000)
    last_generation = node.stamp().generation
    # The node must also release a stream that is closed while its buffers are full.
    abandoned_stream.close()
    node.await_watchers(1)

    generations = []
    while last_generation not in generations:
        generations.append(next(stream)["data"]["generation"])
        assert len(generations) < 1000, "the stream must skip most values"
    assert generations == sorted(set(generations)), "the generations must strictly increase"


def events_of_type(event_type, stream):
    return (event for event in stream if event["event"] == event_type)


def await_member_event(stream, name, status):
    for event in events_of_type("member", stream):
        member = event["data"]
        if member["name"] == name and member["status"] == status:
            return
    pytest.fail(f"the stream ended before {name} was {status}")


def test_member_and_log_events_go_only_to_streams_that_ask_for_them(start):
    node = start(without_size=True)
    member_stream = node.watch("?members")
    log_stream = node.watch("?log")
    plain_stream = node.watch()

    other = start("--join", node.address)
    await_member_event(member_stream, node.name, "alive")
    await_member_event(member_stream, other.name, "alive")
    other.process.terminate()
    await_member_event(member_stream, other.name, "left")

    notify(node, Stamp(generation=5, value=5))
    log_events = events_of_type("log", log_stream)
    log_event = next(event for event in log_events if "NewVal: 5" in event["data"]["message"])
    assert log_event["data"].keys() == {"time", "level", "message"}
    assert "id" not in log_event

    assert next(plain_stream)["id"] == "0.42"
    assert next(plain_stream)["id"] == "5.5"


def test_a_stream_reports_when_its_node_is_cut_off_and_when_it_recovers(start):
    other = start(without_size=True)
    node = start("--join", other.address).await_writable()
    stream = node.watch("?state")
    first_event = next(stream)
    assert first_event["event"] == "state"
    assert first_event["data"] == {"state": "ready"}
    state_events = events_of_type("state", stream)

    other.process.pause()
    assert next(state_events)["data"]["state"] == "cut_off"
    response = node.ask("GET /readyz")
    assert response.status == 200
    assert response.headers["unum-state"] == "cut_off"

    other.process.resume()
    assert next(state_events)["data"]["state"] == "ready"


def test_unum_watch_follows_a_stream_beyond_the_response_limit_of_4_mib(loopback):
    head = b"HTTP/1.1 200 OK\r\nUnum-State: ready\r\nUnum-Cluster: unum\r\n\r\n"
    comment_of_1_kib = b":" * 1023 + b"\n"
    transfer_timeout = 3 * DEFAULT_TIMEOUT

    with socket.create_server(("127.0.0.1", 0)) as fake_node:
        fake_node.settimeout(DEFAULT_TIMEOUT)
        _, port = fake_node.getsockname()
        watcher = loopback.spawn([PROGRAM, "watch", f"127.0.0.1:{port}"], stdout=subprocess.PIPE)
        stream, _ = fake_node.accept()
        with stream:
            stream.settimeout(transfer_timeout)
            watch_request = stream.recv(4096)
            assert watch_request
            stream.sendall(head + comment_of_1_kib * 4300)
            stream.sendall(b'event: value\ndata: {"generation":1,"value":5}\n\n')

            readable, _, _ = select.select([watcher.stdout], [], [], transfer_timeout)
            assert readable, "the watcher has printed nothing"
            assert watcher.stdout.readline() == b"5\n"


# Writes that wait for copies


@pytest.fixture
def node_with_peer(start):
    """A node with a disk, whose only peer has none."""
    node = start("--size", "2", disk=True)
    start("--size", "2", "--join", node.address)
    until(lambda: node.ask("POST /set/5?wait=2").status == 200)
    return node


def test_a_write_that_waited_for_copies_gets_its_receipt(node_with_peer):
    for wait in "majority", "all", "2":
        receipt = node_with_peer.ask(f"POST /set/7?wait={wait}&timeout=20s", ACCEPT_JSON).json

        waited_ms = receipt.pop("waited_ms")
        generation = receipt.pop("generation")
        assert waited_ms >= 0
        assert node_with_peer.stamp() == Stamp(generation, value=7)
        assert receipt == {
            "value": 7,
            "text": "7",
            "copies": 2,
            "wanted": 2,
            "of": 2,
            "on_disk": 1,
            "behind": [],
            "superseded": False,
        }


@pytest.mark.parametrize("query", ["", "&force", "&for=1h&then=0"])
def test_simultaneous_writes_all_get_their_copies(node_with_peer, query):
    values = range(30)
    connections = [open_accepted_connection(node_with_peer) for _ in values]
    writes = [request(f"POST /set/{value}?wait=all&timeout=20s{query}") for value in values]

    node_with_peer.send_while_paused(zip(connections, writes))

    for connection, value in zip(connections, values):
        assert connection.response().text == str(value)


def test_a_write_with_too_few_copies_gets_504_and_stays_written(node):
    response = node.ask("POST /set/7?wait=2&timeout=100ms", ACCEPT_JSON)

    assert response.problem == Problem(504, "too_few_copies")
    assert response.json["copies"] == 1
    assert response.json["wanted"] == 2
    assert response.json["value"] == 7
    assert node.stamp() == response.stamp


def send_waiting_write(node, line=WAITING_WRITE):
    """Sends a write, and returns its connection once the node has applied it."""
    before = node.stamp()
    writer = node.connect().send(line, ACCEPT_JSON)
    until(lambda: node.stamp() > before)
    return writer


def test_a_waiting_write_is_unknown_if_a_stamp_without_an_age_replaces_it(node):
    writer = send_waiting_write(node, "POST /set/1?wait=2&timeout=2s")

    # A notify does not say when its value was written.
    notify(node, future_stamp(node, value=0))

    assert writer.response().problem == Problem(504, "unknown")


# Nodes that were written apart merge only if they have been given the same cluster name.
NAMED = ["--cluster", "shop"]


def test_a_waiting_write_fails_if_it_loses_to_an_earlier_write(start):
    # Only a generation that is ahead of the clock lets an earlier write win.
    ahead = start(*NAMED, without_size=True)
    notify(ahead, Stamp(generation_at(time.time() + 3600), value=1))
    earlier = until(lambda: ahead.write(0))
    node = start(*NAMED, without_size=True).await_writable()
    writer = send_waiting_write(node, "POST /set/1?wait=3&timeout=300s")

    start(*NAMED, "--join", f"{ahead.address},{node.address}")

    assert writer.response().problem == Problem(409, "overwritten")
    assert node.stamp() == earlier


def test_a_waiting_write_counts_members_that_hold_a_later_write(start):
    node = start(*NAMED, without_size=True).await_writable()
    writer = send_waiting_write(node, "POST /set/1?wait=3&timeout=300s")
    other = start(*NAMED, without_size=True)
    later = until(lambda: other.write(0))

    start(*NAMED, "--join", f"{other.address},{node.address}")

    assert writer.response().status == 200
    until(lambda: node.stamp() == later)


# Clients that leave, and the slots for waiting requests


def reset(connection):
    """Closes the connection with a TCP reset."""
    linger_for_zero_seconds = struct.pack("ii", True, 0)
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger_for_zero_seconds)
    connection.close()


def test_a_write_is_applied_even_if_it_arrives_together_with_a_reset(start):
    node = start().await_writable()

    def value_after_write_and_reset():
        connection = open_accepted_connection(node)
        node.process.pause()
        connection.send("POST /set/7")
        reset(connection)
        node.process.resume()
        return node.value()

    # Retry, because on a busy machine the pause may become a stall, after which the node rightly drops the write.
    until(lambda: value_after_write_and_reset() == "7")


@pytest.mark.parametrize("close", [Connection.close, Connection.half_close])
def test_a_watcher_is_released_when_its_client_closes_or_half_closes(start, close):
    node = start().await_writable()
    stream = node.connect().send("GET /watch")
    poll = node.connect().send(LONG_POLL)
    node.await_watchers(2)

    close(stream)
    close(poll)

    node.await_watchers(0)
    await_connections_closed(node)


WRITE_SLOTS = 15


@pytest.fixture
def small_node(start):
    """A node with room for one watcher. Its file limit leaves room for `WRITE_SLOTS` waiting writes."""
    return start("--watchers", "1", file_limit=96, without_size=True).await_writable()


def test_a_half_closed_writer_keeps_waiting_until_another_write_needs_its_slot(start, small_node):
    writers = [send_waiting_write(small_node).half_close() for _ in range(WRITE_SLOTS)]

    # One more write evicts the oldest.
    send_waiting_write(small_node)
    assert writers[0].response().problem == Problem(504, "too_few_copies")

    # The other writes keep waiting, and succeed when a second node joins.
    start("--join", small_node.address)
    assert writers[-1].response().status == 200


def test_a_write_that_finds_no_slot_to_wait_in_is_refused_and_not_written(small_node):
    for _ in range(WRITE_SLOTS):
        send_waiting_write(small_node)
    before = small_node.stamp()

    response = small_node.ask("POST /set/8?wait=2", ACCEPT_JSON)

    assert response.problem == Problem(503, "overloaded")
    assert small_node.stamp() == before


def test_watchers_and_waiting_reads_leave_a_slot_for_a_waiting_write(small_node):
    small_node.watch()
    assert small_node.ask("GET /watch", ACCEPT_JSON).problem == Problem(503, "overloaded")
    readers = [small_node.connect().send(f"GET /get?seen={UNREACHABLE_STAMP}", ACCEPT_JSON) for _ in range(20)]

    write = small_node.ask("POST /set/1?wait=all")

    assert write.status == 200
    for reader in readers:
        assert reader.response().problem == Problem(503, "behind")


def test_a_write_waits_half_a_second_for_a_seen_stamp_even_if_reads_have_no_slot_left(small_node):
    query = f"?seen={future_stamp(small_node)}"
    readers = [small_node.connect().send("GET /get" + query) for _ in range(10)]
    # There is no slot for the last reader, so it is refused at once.
    assert readers[-1].response().status == 503
    started = time.monotonic()

    write = small_node.ask("POST /set/1" + query, ACCEPT_JSON)

    assert write.problem == Problem(503, "behind")
    assert time.monotonic() - started > 0.4


# Shutdowns and stalls


def test_a_shutdown_ends_streams_and_responds_to_waiting_requests(start):
    node = start().await_writable()
    stream = node.connect().send("GET /watch", ACCEPT_JSON)
    poll = node.connect().send(LONG_POLL, ACCEPT_JSON)
    writer = node.connect().send(WAITING_WRITE, ACCEPT_JSON)
    node.await_watchers(2)
    until(lambda: node.value() == "7")

    node.process.terminate()

    assert stream.response().status == 200
    # 204 means that nothing newer has arrived.
    assert poll.response().status == 204
    assert writer.response().problem == Problem(504, "too_few_copies")
    assert node.process.wait(timeout=10) == 0


def test_a_shutdown_closes_idle_connections_and_serves_requests_that_have_begun(start):
    other = start(without_size=True)
    node = start("--join", other.address).await_writable()
    idle = open_accepted_connection(node)
    probe = deliver(node, b"GET /readyz HTTP/1.1\r\n")
    writer = deliver(node, b"POST /set/77 HTTP/1.1\r\n")
    rest_of_head = b"Host: a\r\n\r\n"
    # This request is never finished, and must not keep the node from exiting.
    deliver(node, b"G")

    node.process.terminate()
    assert idle.read_to_end() == b""

    probe.write(rest_of_head)
    assert probe.response().status == 503

    writer.write(rest_of_head)
    assert writer.response().status == 200
    assert writer.read_to_end() == b""
    until(lambda: other.value() == "77")

    assert node.process.wait(timeout=8) == 0


def assert_only_write_was(node, value):
    """Asserts that the node has applied one write after that of `await_writable`, and that it had this value."""
    assert node.metrics()["unum_sets_total"] == 2
    assert node.stamp().value == value


def test_a_write_that_arrives_during_a_short_stall_is_applied_only_if_its_client_still_waits(start):
    node = start().await_writable()
    leaving = open_accepted_connection(node)
    waiting = open_accepted_connection(node)

    node.process.pause()
    leaving.send("POST /set/5").close()
    node.connect().send("POST /set/6").close()
    half_closed = node.connect().send("POST /set/7").half_close()
    waiting.send("POST /set/8")
    # A pause of two seconds or more counts as a stall, and one of four may count as a long stall.
    time.sleep(2.2)
    node.process.resume()

    # After a stall, a client that has half-closed counts as gone.
    assert half_closed.response().status == 503
    assert waiting.response().status == 200
    node.disconnect()
    await_connections_closed(node)
    assert_only_write_was(node, value=8)


def test_after_a_long_stall_each_open_or_queued_connection_refuses_a_write_and_ends_after_a_read(start):
    node = start().await_writable()
    waiting = open_accepted_connection(node)
    idle = open_accepted_connection(node)
    reader = open_accepted_connection(node)

    node.process.pause()
    waiting.send("POST /set/5", ACCEPT_JSON).send("POST /set/6")
    # The node accepts only 16 connections at a time, so most of these are still queued when it notices the stall.
    queued = [node.connect() for _ in range(100)]
    time.sleep(5.1)
    node.process.resume()

    assert waiting.response().problem == Problem(503, "stalled")
    assert waiting.read_to_end() == b""
    for connection in [idle, *queued]:
        assert connection.ask("POST /set/7", ACCEPT_JSON).problem == Problem(503, "stalled")
    assert reader.ask("GET /get").status == 200
    assert reader.read_to_end() == b""
    assert node.write(8)
    assert_only_write_was(node, value=8)


def delay_timers(node):
    """Delays the timers outside the node's event loops by three seconds. The event loops keep running."""
    threads = pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()
    # The threads of the event loops have "NIO" in their names.
    delayed_threads = [thread for thread in threads if "NIO" not in (thread / "comm").read_text()]
    command = strace(calls="/^epoll_p?wait", fault="delay_enter=3s")
    # With -f, strace would attach to all threads.
    command.remove("-f")
    command += [f"--attach={thread.name}" for thread in delayed_threads]
    tracer = node.host.spawn(command)

    def is_attached():
        no_tracer = "TracerPid:\t0\n"
        return no_tracer not in (delayed_threads[0] / "status").read_text()

    until(lambda: tracer.has_exited() or is_attached())
    if tracer.has_exited():
        pytest.skip("strace may not attach to other processes")


def test_a_write_is_refused_if_its_seen_stamp_arrives_only_after_a_stall(start):
    node = start().await_writable()
    seen = future_stamp(node)
    # After a stall, the stamp races with the timer that ends the wait. Let the stamp win.
    delay_timers(node)
    writer = deliver(node, request(f"POST /set/1?seen={seen}"))
    # After one more round trip, the write has begun to wait.
    node.ask("GET /livez")

    # The stall lasts more than twice as long as a write may wait.
    time.sleep(1.1)
    notify(node, seen)

    assert writer.response().status == 503
    assert node.stamp() == seen
