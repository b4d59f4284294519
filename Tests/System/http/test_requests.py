"""HTTP itself: the table of raw requests in requests.txt, sizes, and requests that share a connection."""

import contextlib
import email.utils
import pathlib
import re
import time

import pytest

from unum_harness.client import ACCEPT_JSON, request
from unum_harness.waiting import until


def rows():
    """Fails for a line that is not a row, so that none drops out of the table."""
    for number, line in enumerate(pathlib.Path(__file__).with_name("requests.txt").read_text().splitlines(), 1):
        if line and not line.startswith("#"):
            statuses, text, why = re.fullmatch(r'([0-9x,|]+)  \d+ [\d.]+  "(.*)"  (.+)', line).groups()
            data = text.encode().decode("unicode_escape").encode("latin-1")
            yield pytest.param(statuses.replace("x", ".").split(","), data, id=f"line {number}, {why}")


@pytest.mark.parametrize("expected, data", list(rows()))
def test_each_request_gets_the_responses_that_the_rfcs_ask_for(node, expected, data):
    for size in len(data), 1:
        before = node.etag()
        sent = data.replace(b"0.42", before.encode())
        with contextlib.closing(node.connect()) as connection:
            # The node may have refused the request and closed before the last byte.
            with contextlib.suppress(ConnectionError):
                for piece in [sent] if size > 1 else re.findall(b".", sent, re.S):
                    connection.write(piece)
            read = connection.head if data.startswith(b"HEAD") else connection.response
            for pattern in expected:
                response = read()
                # A node may ask for a body that is already on its way.
                if response.status == 100 and pattern != "100":
                    response = read()
                assert re.fullmatch(pattern, str(response.status)), f"in pieces of {size}: {response}"
                if response.status == 100:
                    connection.write(b"ab")
            assert connection.half_close().read_to_end() == b"", f"in pieces of {size}"
        assert "200" in expected or node.etag() == before


def fields(count):
    return [f"X-{number}: y" for number in range(count)]


CHUNKED = request("POST /set/5", "Transfer-Encoding: chunked")
SIZES = {
    "a line below 4 KiB": (200, request("GET /get?_=" + "x" * 4000)),
    "a target above 4 KiB": (414, request("GET " + "/get?_=".ljust(4097, "x"))),
    "a line without an end": (431, b"GET /" + b"x" * 40_000),
    "fields below 16 KiB": (200, request("GET /get", "X: " + "x" * 16_000)),
    "fields above 16 KiB": (431, request("GET /get", "X: " + "x" * 9000, "Y: " + "y" * 9000)),
    "padding without an end": (431, b"GET /get HTTP/1.1\r\nX:" + b" " * 40_000),
    "100 fields": (200, request("GET /get", *fields(99))),
    "101 fields": (431, request("GET /get", *fields(100))),
    "a body of 4 KiB": (200, request("POST /set/5", body="x" * 4096)),
    "a body above 4 KiB": (413, request("POST /set/5", body="x" * 4097)),
    "chunks above 4 KiB": (413, CHUNKED + b"1001\r\n" + b"x" * 4097 + b"\r\n0\r\n\r\n"),
    "a chunk extension without an end": (413, CHUNKED + b"1;" + b"x" * 100_000),
    "a value with more behind it": (400, request("POST /set", body="7" + " " * 1000 + "8")),
}


@pytest.mark.parametrize("case", SIZES)
def test_a_request_has_a_limit_on_each_size(node, case):
    status, data = SIZES[case]
    before = node.etag()
    assert node.connect().write(data).response().status == status
    assert status == 200 or node.etag() == before


def test_a_refused_client_may_keep_sending_and_still_reads_why(node):
    connection = node.connect().send("POST /set/5", body="x" * 1_000_000)
    assert connection.response().status == 413


@pytest.mark.parametrize("data", [b"hello\r\n\r\n", request("GET /get", "X : y"), request("GET /get", version="2.0")])
def test_a_malformed_request_gets_one_error_and_its_connection_is_closed(node, data):
    connection = node.connect().write(data + request("GET /get"))
    response = connection.response()
    assert response.status in (400, 505) and response.text.endswith(".\n") and connection.read_to_end() == b""


@pytest.mark.parametrize("line", ["GET /get", "GET /members"], ids=["on the event loop", "in a task"])
@pytest.mark.parametrize("version, field", [("1.0", None), ("1.1", "Connection: close")])
def test_the_node_closes_a_connection_that_the_client_does_not_want_to_keep(node, line, version, field):
    connection = node.connect()
    assert connection.ask(line, field, version=version).status == 200
    assert connection.read_to_end() == b""


def test_an_http_1_0_client_is_told_that_its_connection_stays(node):
    assert node.ask("GET /get", "Connection: keep-alive", version="1.0").headers["connection"] == "keep-alive"


@pytest.mark.parametrize("version, wish", [("1.0", "keep-alive"), ("1.1", "close")])
def test_a_response_from_a_task_says_what_becomes_of_its_connection(node, version, wish):
    assert node.ask("GET /members", f"Connection: {wish}", version=version).headers.get("connection") == wish


def test_a_stream_over_http_1_0_has_no_chunks_and_ends_with_its_connection(node):
    connection = node.connect().send("GET /trace?last=1ms", "Connection: keep-alive", version="1.0")
    assert connection.head().headers["connection"] == "close" and connection.read_to_end().endswith(b" state.\n")


def test_a_request_behind_a_stream_gets_its_response_when_that_ends(node):
    connection = node.connect().write(request("GET /trace?last=1ms") + request("GET /livez"))
    assert [connection.response().status for _ in range(2)] == [200, 200]


def test_each_line_of_a_repeated_field_counts(node):
    fields = [f'If-None-Match: "{stamp}"' for stamp in (node.etag(), "0.41")]
    assert [node.ask("GET /get", *order).status for order in (fields, fields[::-1])] == [304, 304]


def test_the_date_advances_while_nothing_else_changes(node):
    first = node.ask("GET /get").headers["date"]
    until(lambda: node.ask("GET /get").headers["date"] != first)


@pytest.mark.parametrize("disk", [False, True])
def test_pipelined_requests_get_responses_in_order_and_each_read_sees_the_write_before_it(start, disk):
    connection = start(disk=disk).connect()
    # The first write waits for the node's start. One that waits for copies goes through a task.
    connection.write(
        b"".join(request(f"POST /set/{n}" + "?wait=1" * (n % 2)) + request("GET /get") for n in range(200))
    )
    assert [connection.response().text for _ in range(400)] == [str(n // 2) for n in range(400)]


@pytest.mark.parametrize("query", ["", "?wait=1"])
def test_a_client_that_closes_its_sending_side_gets_all_its_responses(node, query):
    connection = node.connect().write(b"".join(request(f"POST /set/{n}{query}") for n in range(100))).half_close()
    assert [connection.response().text for _ in range(100)] == [str(n) for n in range(100)]
    assert connection.read_to_end() == b""


@pytest.mark.parametrize("disk", [False, True])
def test_writes_of_many_connections_in_one_turn_keep_their_results_and_their_order(start, disk):
    node = start(disk=disk).await_writable()
    values = {node.connect(): range(first, first + 5) for first in range(0, 100, 5)}
    node.send_while_paused(
        (connection, b"".join(request(f"POST /set/{n}") for n in own)) for connection, own in values.items()
    )
    generations = set()
    for connection, own in values.items():
        stamps = [tuple(map(int, connection.response().etag.split("."))) for _ in own]
        assert [value for _, value in stamps] == list(own)
        assert stamps == sorted(stamps)
        generations.update(generation for generation, _ in stamps)
    assert len(generations) == 100


def test_a_bad_host_is_not_remembered_as_a_good_one(node):
    assert [node.ask("GET /get", host="a b").status for _ in range(2)] == [400, 400]


def test_one_body_does_not_become_part_of_the_next(node):
    connection = node.connect().write(request("POST /set/1", body="9") + request("POST /set", body="2") * 2)
    assert [connection.response().text for _ in range(3)] == ["1", "2", "2"]


@pytest.mark.parametrize("path", ["/get", "/livez", "/readyz", "/openapi.json", "/nothing"])
def test_head_has_the_fields_of_get_and_no_body(node, path):
    connection = node.connect()
    head, get = connection.ask(f"HEAD {path}"), connection.ask(f"GET {path}")
    assert (head.status, head.headers | {"date": ""}) == (get.status, get.headers | {"date": ""})


def test_head_of_a_stream_ends(node):
    connection = node.connect()
    for path in "/watch", "/trace?last=1ms":
        fields = connection.ask(f"HEAD {path}").headers
        assert "content-length" not in fields and fields["transfer-encoding"] == "chunked"
    assert connection.ask("GET /livez").status == 200


@pytest.mark.parametrize(
    "data",
    [
        request("HEAD /get", "Host: b"),
        request("HEAD /get", "Expect: more"),
        request("HEAD /get?_=" + "x" * 4100),
        request("HEAD /get", "X: " + "x" * 20_000),
        request("HEAD /get", "X : y"),
        request("HEAD /get", body="x" * 4097),
    ],
    ids=["two hosts", "an expectation", "a long line", "a long field", "a malformed field", "a long body"],
)
def test_the_refusal_of_head_has_the_length_of_that_of_get_and_no_body(node, data):
    connection = node.connect().write(request("GET /livez") + data)
    get = node.connect().write(data.replace(b"HEAD", b"GET")).response()
    assert connection.response().status == 200 and connection.head().headers["content-length"] == str(len(get.text))
    assert get.status >= 400 and connection.read_to_end() == b""


@pytest.mark.parametrize("line", ["GET /get", "POST /set/5", "GET /members", "GET /nothing", "GET /set/x", "G(T /"])
@pytest.mark.parametrize("form", [None, ACCEPT_JSON])
def test_each_response_has_the_date_and_no_cache_may_use_it_unasked(node, line, form):
    response = node.ask(line, form)
    assert abs(email.utils.parsedate_to_datetime(response.headers["date"]).timestamp() - time.time()) < 5
    assert response.headers["cache-control"] == "no-store"


def test_a_target_of_4_kib_is_served(node):
    assert node.ask("GET " + "/get?_=".ljust(4096, "x")).status == 200
