"""The HTTP protocol: the raw requests in requests.txt, size limits, keep-alive, pipelining and HEAD.

A node serves simple requests, such as `/get`, directly on its event loop, and others in a Swift task. Several tests
cover both paths.
"""

import contextlib
import email.utils
import pathlib
import re
import time

import pytest

from unum_harness.client import ACCEPT_JSON, request
from unum_harness.waiting import until

TABLE = pathlib.Path(__file__).with_name("requests.txt")
ROW = re.compile(r'(?P<statuses>[0-9x,|]+)  (?P<rfc>\d+) (?P<section>[\d.]+)  "(?P<request>.*)"  (?P<reason>.+)')


def table_rows():
    """Each row of requests.txt as a request's bytes, and a regular expression for the status of each response."""
    rows = []
    for number, line in enumerate(TABLE.read_text().splitlines(), start=1):
        if not line or line.startswith("#"):
            continue
        row = ROW.fullmatch(line)
        assert row, f"line {number} of {TABLE.name} is malformed"
        # Resolve the escapes. Latin-1 then turns each character into the byte of the same number.
        unescaped = row["request"].encode().decode("unicode_escape")
        status_patterns = row["statuses"].replace("x", r"\d").split(",")
        rows.append(pytest.param(unescaped.encode("latin-1"), status_patterns, id=f"line {number}, {row['reason']}"))
    return rows


def send_at_once(connection, data):
    connection.write(data)


def send_byte_by_byte(connection, data):
    for byte in data:
        connection.write(bytes([byte]))


def assert_responses(connection, status_patterns, is_head):
    read_response = connection.head if is_head else connection.response
    for pattern in status_patterns:
        expects_continue = pattern == "100"
        response = read_response()
        if response.status == 100 and not expects_continue:
            # A node may ask for a body that is already on its way.
            response = read_response()
        assert re.fullmatch(pattern, str(response.status)), response
        if expects_continue:
            # These rows announce a body of two bytes.
            connection.write(b"ab")


@pytest.mark.parametrize("send", [send_at_once, send_byte_by_byte])
@pytest.mark.parametrize("data, status_patterns", table_rows())
def test_each_request_gets_the_responses_that_the_rfcs_ask_for(node, data, status_patterns, send):
    etag = node.etag()
    # In the table, 0.42 stands for the node's stamp.
    data = data.replace(b"0.42", etag.encode())

    with contextlib.closing(node.connect()) as connection:
        # The node may refuse the request and close the connection before the last byte.
        with contextlib.suppress(ConnectionError):
            send(connection, data)

        assert_responses(connection, status_patterns, is_head=data.startswith(b"HEAD"))
        connection.half_close()
        assert connection.read_to_end() == b""
    if "200" not in status_patterns:
        assert node.etag() == etag


def request_with_headers(count):
    """A request with this many headers, including Host."""
    headers = [f"X-{number}: y" for number in range(count - 1)]
    return request("GET /get", *headers)


def request_with_target(size):
    # A node ignores parameters that start with an underscore.
    target = "/get?_=".ljust(size, "x")
    return request(f"GET {target}")


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(request_with_target(size=4007), id="a target below 4 KiB"),
        pytest.param(request_with_target(size=4096), id="a target of 4 KiB"),
        pytest.param(request("GET /get", "X: " + "x" * 16_000), id="headers below 16 KiB"),
        pytest.param(request_with_headers(count=100), id="100 headers"),
        pytest.param(request("GET /get", body="x" * 4096), id="a read's body of 4 KiB"),
        pytest.param(request("POST /set/5", body="x" * 65_536), id="a write's body of 64 KiB"),
    ],
)
def test_a_request_within_the_size_limits_is_served(node, data):
    response = node.connect().write(data).response()

    assert response.status == 200


CHUNKED_HEAD = request("POST /set/5", "Transfer-Encoding: chunked")


@pytest.mark.parametrize(
    "status, data",
    [
        pytest.param(414, request_with_target(size=4097), id="a target above 4 KiB"),
        pytest.param(431, b"GET /" + b"x" * 40_000, id="an endless request line"),
        pytest.param(431, request("GET /get", "X: " + "x" * 9000, "Y: " + "y" * 9000), id="headers above 16 KiB"),
        pytest.param(431, b"GET /get HTTP/1.1\r\nX:" + b" " * 40_000, id="endless padding"),
        pytest.param(431, request_with_headers(count=101), id="101 headers"),
        pytest.param(413, request("GET /get", body="x" * 4097), id="a read's body above 4 KiB"),
        pytest.param(413, request("POST /set/5", body="x" * 65_537), id="a write's body above 64 KiB"),
        pytest.param(413, CHUNKED_HEAD + b"10001\r\n" + b"x" * 0x10001 + b"\r\n0\r\n\r\n", id="a chunk above 64 KiB"),
        pytest.param(413, CHUNKED_HEAD + b"1;" + b"x" * 100_000, id="an endless chunk extension"),
        pytest.param(400, request("POST /set", body="7" + " " * 1000 + "8"), id="more text long after the value"),
    ],
)
def test_a_request_above_a_size_limit_is_refused_and_writes_nothing(node, status, data):
    before = node.stamp()

    response = node.connect().write(data).response()

    assert response.status == status
    assert node.stamp() == before


@pytest.mark.parametrize("line", ["POST /set/5", "POST /add/1"])
def test_a_parameter_at_the_end_of_a_large_form_is_refused(node, line):
    response = node.connect().send(line, body="note=" + "x" * 60_000 + "&wait=all").response()

    assert response.status == 400
    assert "wait= belongs in the query" in response.text


def post_bytes(node, path, body):
    return node.connect().write(request(f"POST {path}", f"Content-Length: {len(body)}") + body).response()


@pytest.mark.parametrize(
    "name, body",
    [
        ("for", b'{"for":"30m","then":0}'),
        ("then", b'\xef\xbb\xbf{\r\n  "then": 0\r\n}\r\n'),
        ("wait", b'{"note":"f\xfcr","wait":null}'),
        ("force", b'{"labels":{},"force":true}'),
        ("for", b"'{then:0,for:30m}'"),
        ("for", b"{'for': '30m'}"),
        ("for", b'{"For":"30m"}'),
        ("for", '{"for":"30m"}'.encode("utf-16")),
        ("for", b"\xef\xbb\xbffor=30m"),
    ],
)
def test_a_writes_parameter_in_its_body_is_refused(node, name, body):
    before = node.stamp()

    response = post_bytes(node, "/set/5", body)

    assert response.status == 400
    assert f"{name}= belongs in the query" in response.text
    assert node.stamp() == before


@pytest.mark.parametrize(
    "body",
    [
        b'{"note":"down, wait: 5","labels":{"for":"5m"},"value":"97%","timeout":600,"cluster":"eu"}',
        b'[{"for":"5m"}]',
        b'{"\\ud800":null}',
        b'{"f\xfcr":1}',
        b'{"text":"check "db" failed, then: restart","labels":{"note":"a","for":"5m"}}',
        b'{"a":' * 10_000,
    ],
    ids=["own fields", "an array", "half a character", "Latin-1", "bad quotes", "deep"],
)
def test_a_webhooks_body_is_ignored(node, body):
    assert post_bytes(node, "/set/5", body).successful_text == "5"


def test_a_value_in_the_body_may_come_from_a_file_that_windows_has_saved(node):
    assert post_bytes(node, "/set", b"\xef\xbb\xbf7\r\n").successful_text == "7"
    assert "the body is not UTF-8" in post_bytes(node, "/set", "7".encode("utf-16")).text


def test_a_flags_context_must_be_utf_8(node):
    node.write(50)
    context = '{"context":{"targetingKey":"müller"}}'

    def evaluate(encoding):
        return post_bytes(node, "/ofrep/v1/evaluate/flags/rollout", context.encode(encoding)).json

    assert evaluate("utf-8-sig") == evaluate("utf-8")
    assert evaluate("utf-8")["reason"] == "SPLIT"
    assert evaluate("latin-1")["errorCode"] == "PARSE_ERROR"


def test_offers_to_upgrade_do_not_end_the_connection(node):
    offer = ["Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAMAAABk"]
    chunked = request("POST /set", *offer, "Transfer-Encoding: chunked") + b"1\r\n6\r\n0\r\n\r\n"
    requests = [request("POST /set", *offer, body="5"), request("GET /get", *offer), chunked, request("GET /get")]

    connection = node.connect().write(b"".join(requests))

    assert [connection.response().successful_text for _ in requests] == ["5", "5", "6", "6"]


def test_a_client_that_keeps_sending_after_a_refusal_still_gets_the_response(node):
    connection = node.connect().send("POST /set/5", body="x" * 1_000_000)
    assert connection.response().status == 413


@pytest.mark.parametrize("data", [b"hello\r\n\r\n", request("GET /get", "X : y"), request("GET /get", version="2.0")])
def test_a_malformed_request_gets_one_error_and_its_connection_is_closed(node, data):
    connection = node.connect().write(data + request("GET /get"))

    response = connection.response()
    assert response.status in (400, 505)
    assert response.text.endswith(".\n"), "the error must be a sentence"
    assert connection.read_to_end() == b""


@pytest.mark.parametrize("line", ["GET /get", "GET /members"], ids=["on the event loop", "in a task"])
@pytest.mark.parametrize("version, header", [("1.0", None), ("1.1", "Connection: close")])
def test_the_node_closes_a_connection_without_keep_alive(node, line, version, header):
    connection = node.connect().send(line, header, version=version)

    assert connection.response().status == 200
    assert connection.read_to_end() == b""


@pytest.mark.parametrize(
    "line, version, option",
    [("GET /get", "1.0", "keep-alive"), ("GET /members", "1.0", "keep-alive"), ("GET /members", "1.1", "close")],
)
def test_a_response_confirms_the_clients_connection_header(node, line, version, option):
    response = node.ask(line, f"Connection: {option}", version=version)

    assert response.headers["connection"] == option


def test_each_line_of_a_repeated_header_counts(node):
    matching = f'If-None-Match: "{node.etag()}"'
    other = 'If-None-Match: "0.41"'

    assert node.ask("GET /get", matching, other).status == 304
    assert node.ask("GET /get", other, matching).status == 304


def test_the_date_advances_while_nothing_else_changes(node):
    first = node.ask("GET /get").headers["date"]
    until(lambda: node.ask("GET /get").headers["date"] != first)


def pipelined_writes(values, query=""):
    return b"".join(request(f"POST /set/{value}{query}") for value in values)


@pytest.mark.parametrize("disk", [False, True])
def test_pipelined_requests_get_responses_in_order_and_each_read_sees_the_write_before_it(start, disk):
    values = range(200)
    pipeline = b""
    for value in values:
        # Every second write waits for copies, so the node serves it in a task instead of on the event loop.
        query = "?wait=1" if value % 2 == 1 else ""
        pipeline += request(f"POST /set/{value}{query}") + request("GET /get")

    # The node is new, so the first write has to wait too.
    connection = start(disk=disk).connect().write(pipeline)

    for value in values:
        write = connection.response()
        read = connection.response()
        assert write.text == str(value)
        assert read.text == str(value)


@pytest.mark.parametrize("query", ["", "?wait=1"])
def test_a_client_that_half_closes_gets_all_its_responses(node, query):
    values = range(100)

    connection = node.connect().write(pipelined_writes(values, query)).half_close()

    for value in values:
        assert connection.response().text == str(value)
    assert connection.read_to_end() == b""


@pytest.mark.parametrize("disk", [False, True])
def test_simultaneous_writes_on_many_connections_get_their_own_stamps_in_order(start, disk):
    node = start(disk=disk).await_writable()
    write_count = 100
    batch_size = 5
    batches = [range(first, first + batch_size) for first in range(0, write_count, batch_size)]
    connections = [node.connect() for _ in batches]
    pipelines = [pipelined_writes(batch) for batch in batches]

    node.send_while_paused(zip(connections, pipelines))

    generations = set()
    for connection, batch in zip(connections, batches):
        stamps = [connection.response().stamp for _ in batch]
        assert [stamp.value for stamp in stamps] == list(batch)
        assert stamps == sorted(stamps)
        generations.update(stamp.generation for stamp in stamps)
    assert len(generations) == write_count


def test_an_invalid_host_is_not_cached_as_valid(node):
    for _ in range(2):
        assert node.ask("GET /get", host="a b").status == 400


def test_one_body_does_not_become_part_of_the_next(node):
    with_unused_body = request("POST /set/1", body="9")
    with_value_in_body = request("POST /set", body="2")

    connection = node.connect().write(with_unused_body + with_value_in_body + with_value_in_body)

    assert [connection.response().text for _ in range(3)] == ["1", "2", "2"]


def headers_without_date(response):
    return {name: value for name, value in response.headers.items() if name != "date"}


@pytest.mark.parametrize("path", ["/get", "/livez", "/readyz", "/openapi.json", "/nothing"])
def test_head_has_the_headers_of_get_and_no_body(node, path):
    connection = node.connect()

    # If the first response had a body, the second could not be parsed.
    head = connection.ask(f"HEAD {path}")
    get = connection.ask(f"GET {path}")

    assert head.status == get.status
    assert headers_without_date(head) == headers_without_date(get)


def test_head_of_a_stream_leaves_the_connection_usable(node):
    connection = node.connect()

    head = connection.ask("HEAD /watch")

    assert "content-length" not in head.headers
    assert head.headers["transfer-encoding"] == "chunked"
    assert connection.ask("GET /livez").status == 200


@pytest.mark.parametrize(
    "head_request",
    [
        pytest.param(request("HEAD /get", "Host: b"), id="two hosts"),
        pytest.param(request("HEAD /get", "Expect: more"), id="an unknown expectation"),
        pytest.param(request("HEAD /get?_=" + "x" * 4100), id="a long target"),
        pytest.param(request("HEAD /get", "X: " + "x" * 20_000), id="a long header"),
        pytest.param(request("HEAD /get", "X : y"), id="a malformed header"),
        pytest.param(request("HEAD /get", body="x" * 4097), id="a long body"),
    ],
)
def test_a_refused_head_has_the_same_content_length_as_get_and_no_body(node, head_request):
    get_request = head_request.replace(b"HEAD", b"GET")
    get = node.connect().write(get_request).response()
    assert get.status >= 400

    # A GET goes first, so that the node must not go by the method of the previous request.
    connection = node.connect().write(request("GET /livez") + head_request)

    livez = connection.response()
    head = connection.head()
    assert livez.status == 200
    assert head.headers["content-length"] == str(len(get.text))
    assert connection.read_to_end() == b""


@pytest.mark.parametrize("line", ["GET /get", "POST /set/5", "GET /members", "GET /nothing", "GET /set/x", "G(T /"])
@pytest.mark.parametrize("accept", [None, ACCEPT_JSON])
def test_each_response_has_the_date_and_forbids_caching(node, line, accept):
    response = node.ask(line, accept)

    date = email.utils.parsedate_to_datetime(response.headers["date"])
    assert date.timestamp() == pytest.approx(time.time(), abs=5)
    assert response.headers["cache-control"] == "no-store"
