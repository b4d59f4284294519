"""Clients that carry a stamp, poll, watch or wait for copies, and what they see when a node stalls or stops."""

import pathlib
import select
import socket
import struct
import subprocess
import time

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.project import PROGRAM
from unum_harness.tools.strace import strace
from unum_harness.waiting import DEFAULT_TIMEOUT, until

# How a stamp may come back: as it is, as an ETag, and as proxies change an ETag.
SPELLINGS = ["{}", '"{}"', 'W/"{}"', '"{}-gzip"']


def ahead(node, value=9):
    """A stamp that the node does not have yet."""
    return f"{int(node.etag().split('.')[0]) + 5}.{value}"


def notify(node, stamp):
    generation, value = stamp.split(".")
    assert node.ask(f"POST /notify/{value}/{generation}").status == 200


def in_query(spelling, stamp):
    return spelling.format(stamp).replace('"', "%22")


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_node_that_is_behind_what_a_client_has_seen_does_nothing(node, spelling):
    before, seen = node.etag(), ahead(node, -9)
    query = f"?seen={in_query(spelling, seen)}"
    for line in "GET /get", "GET /watch", "POST /set/1":
        assert node.ask(line + query, ACCEPT_JSON).problem == Problem(503, "behind")
    assert node.etag() == before
    notify(node, seen)
    assert node.ask("GET /get" + query).etag == next(node.watch(query))["id"] == seen
    assert node.ask("POST /set/1" + query).etag == f"{int(seen.split('.')[0]) + 1}.1"


def test_any_initial_value_counts_as_seen(start):
    assert start().ask("GET /get?seen=0.99").etag == "0.42"


@pytest.mark.parametrize("line, value", [("GET /get", "9"), ("POST /set/1", "1")])
def test_a_request_waits_for_the_stamp_that_its_client_has_seen(node, line, value):
    def is_served():
        seen = ahead(node)
        # The first response shows that the node has read the second request.
        connection = node.connect().write(request("GET /livez") + request(f"{line}?seen={seen}")).half_close()
        connection.response()
        notify(node, seen)
        return connection.response().text == value

    # On a busy machine, the notify may take longer than the node waits.
    until(is_served)


@pytest.mark.parametrize("spelling", [*SPELLINGS[1:], '"0.1", "{}"'])
def test_a_client_that_has_the_stamp_is_told_so(node, spelling):
    stamp = node.ask("POST /set/-5").etag
    response = node.ask("GET /get", f"If-None-Match: {spelling.format(stamp)}")
    assert (response.status, response.etag) == (304, stamp)


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_poll_gets_its_response_at_the_change_and_its_connection_goes_on(start, spelling):
    node = start()
    connection = node.connect().send(f"GET /get?after={spelling}&wait=60s".format("0.42").replace('"', "%22"))
    connection.send("GET /livez")
    until(lambda: node.metrics()["unum_http_watchers"] == 1, timeout=5)
    notify(node, "3.7")
    assert connection.response().text == "7" and connection.response().status == 200
    assert connection.ask("GET /get?after=0.42&wait=60s").etag == "3.7"


def test_a_poll_without_news_ends_with_204_and_never_sends_its_client_back(node):
    for stamp in node.etag(), ahead(node):
        begun = time.monotonic()
        response = node.ask(f"GET /get?after={stamp}&wait=300ms")
        assert (response.status, response.etag) == (204, stamp) and time.monotonic() - begun >= 0.29


def test_a_poll_with_a_condition_ends_with_304(node):
    begun = time.monotonic()
    assert node.ask(f"GET /get?after={node.etag()}&wait=1s", f'If-None-Match: "{node.etag()}"').status == 304
    assert time.monotonic() - begun >= 0.99


def test_a_prefer_header_does_not_make_a_read_wait(node):
    assert node.ask("GET /get", f'If-None-Match: "{node.etag()}"', "Prefer: wait=300").status == 304


def test_a_stream_begins_with_the_present_value_and_has_each_change(node):
    stream = node.watch()
    assert next(stream)["id"] == node.etag()
    for value in range(5):
        response = node.ask(f"POST /set/{value}", ACCEPT_JSON)
        assert next(stream) == {"id": response.etag, "event": "value", "data": response.json}


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_a_client_that_comes_back_gets_only_what_is_new_to_it_even_from_a_node_that_is_behind(node, spelling):
    last = ahead(node, 5)
    streams = (
        node.watch(f"?after={in_query(spelling, last)}"),
        node.watch("", f"Last-Event-ID: {spelling.format(last)}"),
    )
    for stamp in last[:-1] + "4", last, last[:-1] + "6":
        notify(node, stamp)
    assert [next(stream)["id"] for stream in streams] == [stamp] * 2


def test_a_browser_that_reconnects_goes_on_from_its_last_event_and_not_from_the_target_that_it_repeats(node):
    last = ahead(node, 5)
    stream = node.watch("?after=0.1", f"Last-Event-ID: {last}")
    notify(node, last)
    notify(node, last[:-1] + "6")
    assert next(stream)["id"] == last[:-1] + "6"


@pytest.mark.parametrize("last", ["nonsense", f"{2**64 - 1}.5"])
def test_an_id_that_no_node_can_have_given_does_not_silence_a_stream(node, last):
    assert next(node.watch("", f"Last-Event-ID: {last}"))["id"] == node.etag()


def test_a_quiet_stream_shows_a_sign_of_life_every_four_seconds_and_no_block_lacks_data(start):
    node = start()
    connection = node.connect().send("GET /watch")
    assert connection.head().headers["content-type"].startswith("text/event-stream")
    # Clients such as httpx give up after five seconds.
    connection.socket.settimeout(4.9)
    chunks, text = connection.chunks(), b""
    # The node's start may cause one heartbeat, so the second is the server's.
    while text.split(b"\n").count(b":") < 2:
        text += next(chunks)
    notify(node, "1.5")
    while not (b"id: 1.5" in text and text.endswith(b"\n\n")):
        text += next(chunks)
    # The page looks for these two lines in this order.
    assert text.startswith(b"retry: 1000\n") and all(
        b"\nevent: value\ndata: " in block for block in text.split(b"\n\n")[:-1]
    )


def test_an_http_1_0_client_gets_a_stream_without_chunks_that_ends_with_the_connection(start):
    node = start()
    connection = node.connect().send("GET /watch", "Connection: keep-alive", version="1.0")
    assert not {"transfer-encoding", "content-length"} & connection.head().headers.keys()
    assert connection.input.readline() == b"retry: 1000\n"
    lines = []
    while lines.count(b":\n") < 2:
        lines.append(connection.input.readline())
        assert lines[-1].endswith(b"\n")
    node.process.terminate()
    assert b"\r" not in b"".join(lines) + connection.read_to_end()


def test_a_client_that_reads_slowly_skips_values_and_gets_the_newest(start):
    node = start().await_writable()
    stream, leaving = node.watch(receive_buffer=1024), node.connect(receive_buffer=1024).send("GET /watch")
    node.write_many(50_000)
    leaving.close()
    node.await_watchers(1)
    values = [next(stream)["data"]["generation"]]
    while values[-1] < 50_001:
        values.append(next(stream)["data"]["generation"])
    assert values == sorted(set(values)) and len(values) < 1000


def test_members_and_lines_of_the_log_come_to_those_who_ask(start):
    one = start()
    members, lines, plain = one.watch("?members"), one.watch("?log"), one.watch()
    two = start("--join", one.address)
    news = ((event["data"]["name"], event["data"]["status"]) for event in members if event["event"] == "member")
    assert ("n1", "alive") in news and ("n2", "alive") in news
    two.process.terminate()
    assert ("n2", "left") in news
    notify(one, "5.5")
    line = next(event for event in lines if event["event"] == "log" and "NewVal: 5" in event["data"]["message"])
    assert line["data"].keys() == {"time", "level", "message"} and "id" not in line
    assert [next(plain)["id"] for _ in range(2)] == ["0.42", "5.5"]


def test_a_watcher_hears_when_its_node_is_cut_off_and_when_it_is_back(start):
    one = start()
    two = start("--join", one.address).await_writable()
    stream = two.watch("?state")
    first = next(stream)
    assert (first["event"], first["data"]) == ("state", {"state": "ready"})
    states = (event["data"]["state"] for event in stream if event["event"] == "state")
    one.process.pause()
    assert next(states) == "alone"
    response = two.ask("GET /readyz")
    assert (response.status, response.headers["unum-state"]) == (200, "alone")
    one.process.resume()
    assert next(states) == "ready"


def first_line(watcher):
    return select.select([watcher.stdout], [], [], 3 * DEFAULT_TIMEOUT)[0] and watcher.stdout.readline()


def test_a_watcher_follows_a_stream_beyond_the_four_mebibytes_that_a_response_may_have(loopback):
    with socket.create_server(("127.0.0.1", 0)) as server:
        watcher = loopback.spawn([PROGRAM, "watch", f"127.0.0.1:{server.getsockname()[1]}"], stdout=subprocess.PIPE)
        server.settimeout(DEFAULT_TIMEOUT)
        with server.accept()[0] as stream:
            stream.settimeout(3 * DEFAULT_TIMEOUT)
            assert stream.recv(4096)
            stream.sendall(
                b"HTTP/1.1 200 OK\r\nUnum-State: ready\r\nUnum-Cluster: unum\r\n\r\n" + (b":" * 1023 + b"\n") * 4300
            )
            stream.sendall(b'event: value\ndata: {"generation":1,"value":5}\n\n')
            assert first_line(watcher) == b"5\n"


def test_a_write_that_waited_for_copies_gets_its_receipt(start):
    one = start("--size", "2", disk=True)
    start("--size", "2", "--join", one.address)
    until(lambda: one.ask("POST /set/5?wait=2").status == 200)
    for wait in "majority", "all", "2":
        receipt = one.ask(f"POST /set/7?wait={wait}&timeout=20s", ACCEPT_JSON).json
        assert receipt.pop("waited_ms") >= 0 and f"{receipt.pop('generation')}.7" == one.etag()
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
def test_each_write_of_one_turn_gets_its_copies(start, query):
    one = start("--size", "2", disk=True)
    start("--size", "2", "--join", one.address)
    until(lambda: one.ask("POST /set/5?wait=2").status == 200)
    lines = {one.connect(): f"POST /set/{n}?wait=all&timeout=20s{query}" for n in range(30)}
    assert all(connection.ask("GET /get").status == 200 for connection in lines)
    one.send_while_paused((connection, request(line)) for connection, line in lines.items())
    assert [connection.response().text for connection in lines] == [str(n) for n in range(30)]


def test_a_write_is_applied_although_its_client_resets_the_connection_in_the_same_turn(start):
    node = start().await_writable()

    def is_applied():
        connection = node.connect()
        assert connection.ask("GET /get").status == 200
        connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        node.process.pause()
        connection.send("POST /set/7").close()
        node.process.resume()
        return node.value() == "7"

    # If a busy machine makes the pause a stall, the node rightly drops that write.
    until(is_applied)


def test_a_write_with_too_few_copies_is_504_and_stays_written(node):
    response = node.ask("POST /set/7?wait=2&timeout=100ms", ACCEPT_JSON)
    assert response.problem == Problem(504, "too_few_copies") and (
        response.json["copies"],
        response.json["wanted"],
    ) == (1, 2)
    assert response.etag == node.etag() and response.json["value"] == 7


@pytest.mark.parametrize("later, problem", [(0, Problem(409, "overwritten")), (50, Problem(504, "unknown"))])
def test_a_write_that_is_replaced_while_it_waits_says_so(node, later, problem):
    # This write cancels any timer of an earlier test, whose end would take a generation.
    generation = node.ask("POST /set/6", ACCEPT_JSON).json["generation"] + 1
    connection = node.connect().send("POST /set/7?wait=2&timeout=2s", ACCEPT_JSON)
    until(lambda: node.etag() == f"{generation}.7")
    notify(node, f"{generation + later}.8")
    assert connection.response().problem == problem


WAITS = ["GET /watch", "GET /get?after=99.9&wait=300s", "POST /set/7?wait=2&timeout=300s"]


@pytest.mark.parametrize("leave", ["close", "half_close"])
def test_a_watcher_that_leaves_or_closes_its_sending_side_is_not_waited_for(start, leave):
    node = start().await_writable()
    connections = [node.connect().send(line) for line in WAITS[:2]]
    node.await_watchers(2)
    for connection in connections:
        getattr(connection, leave)()
    node.await_watchers(0)
    until(lambda: node.metrics()["unum_http_connections"] == 1)


def test_a_writer_that_closes_its_sending_side_gets_its_copies_unless_another_needs_its_slot(start):
    # So few files leave room for 15 writes.
    node = start("--watchers", "1", file_limit=96).await_writable()
    writers = []
    for generation in range(2, 18):
        writers.append(node.connect().send(WAITS[2], ACCEPT_JSON).half_close())
        until(lambda: node.etag() == f"{generation}.7")
    assert writers[0].response().problem == Problem(504, "too_few_copies")
    start("--join", node.address)
    assert writers[-2].response().status == 200


def test_neither_watchers_nor_waiting_reads_keep_a_write_from_waiting(start):
    node = start("--watchers", "1", file_limit=96).await_writable()
    node.watch()
    assert node.ask("GET /watch", ACCEPT_JSON).problem == Problem(503, "overloaded")
    readers = [node.connect().send(f"GET /get?seen={2**52}.5", ACCEPT_JSON) for _ in range(20)]
    assert node.ask("POST /set/1?force&wait=all").status == 200
    assert {reader.response().problem for reader in readers} == {Problem(503, "behind")}


def test_waiting_reads_leave_a_write_its_half_second_for_the_stamp_that_it_has_seen(start):
    node = start("--watchers", "1", file_limit=96).await_writable()
    query = f"?seen={ahead(node)}"
    readers = [node.connect().send("GET /get" + query) for _ in range(10)]
    # There is no room for the last reader, so it is refused at once.
    assert readers[-1].response().status == 503
    began = time.monotonic()
    assert node.ask("POST /set/1" + query, ACCEPT_JSON).problem == Problem(503, "behind")
    assert time.monotonic() - began > 0.4


def test_a_node_that_stops_ends_streams_and_responds_to_those_who_wait(start):
    node = start().await_writable()
    stream, poll, write = (node.connect().send(line, ACCEPT_JSON) for line in WAITS)
    node.await_watchers(2)
    until(lambda: node.etag() == "2.7")
    node.process.terminate()
    assert stream.response().status == 200 and poll.response().status == 204
    assert write.response().problem == Problem(504, "too_few_copies")
    assert node.process.wait(10) == 0


def test_a_node_that_stops_closes_idle_connections_and_finishes_and_spreads_what_clients_began(start):
    one = start()
    two = start("--join", one.address).await_writable()
    idle, monitor, writer, silent = (two.connect() for _ in range(4))
    # The response to the first request shows that the beginning of the second has arrived too.
    for connection, begun in (
        (idle, b""),
        (monitor, b"GET /readyz HTTP/1.1\r\n"),
        (writer, b"POST /set/77 HTTP/1.1\r\n"),
        (silent, b"G"),
    ):
        assert connection.write(request("GET /get") + begun).response().status == 200
    two.process.terminate()
    assert idle.read_to_end() == b""
    assert [connection.write(b"Host: a\r\n\r\n").response().status for connection in (monitor, writer)] == [503, 200]
    assert writer.read_to_end() == b""
    until(lambda: one.ask("GET /get").text == "77")
    # It does not wait for the request that never ends.
    assert two.process.wait(8) == 0


def test_a_write_that_waited_during_a_stall_is_applied_only_if_its_client_is_still_there(start):
    node = start().await_writable()
    kept, patient = node.connect(), node.connect()
    assert kept.ask("GET /get").status == patient.ask("GET /get").status == 200
    node.process.pause()
    kept.send("POST /set/5").close()
    node.connect().send("POST /set/6").close()
    finished = node.connect().send("POST /set/7").half_close()
    patient.send("POST /set/8")
    # This is the stall. A node takes two seconds or more for one.
    time.sleep(3.5)
    node.process.resume()
    assert finished.response().status == 503 and patient.response().status == 200
    patient.close(), finished.close()
    until(lambda: node.metrics()["unum_http_connections"] == 1)
    assert node.etag() == "2.8"


def test_a_write_does_not_begin_if_the_stamp_that_it_has_seen_arrives_only_after_a_stall(loopback, start):
    node = start().await_writable()
    # After a stall the stamp races with the timer that ends the wait. To let it win, hold up the timers outside the event loops.
    threads = [
        name.parent
        for name in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm")
        if "NIO" not in name.read_text()
    ]
    command = [word for word in strace("/^epoll_p?wait", "delay_enter=3s") if word != "-f"]
    tracer = loopback.spawn(command + [f"--attach={thread.name}" for thread in threads])
    until(lambda: tracer.poll() is not None or "TracerPid:\t0\n" not in (threads[0] / "status").read_text())
    if tracer.poll() is not None:
        pytest.skip("strace may not attach to other processes")
    writer = node.connect()
    # These two responses show that the write has begun to wait.
    writer.write(request("GET /livez") + request("POST /set/1?seen=9.9")).response()
    node.ask("GET /livez")
    # This is the stall: more than twice the time that a write may wait.
    time.sleep(1.1)
    notify(node, "9.9")
    assert (writer.response().status, node.etag()) == (503, "9.9")
