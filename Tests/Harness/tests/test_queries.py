"""A malformed response must raise a `QueryError`, because any other error would kill a thread of `deploy/chaos`."""

import contextlib
import functools
import socket
import threading

import pytest

from unum_harness.chaos import queries

OK = b"HTTP/1.1 200 OK\r\n"
# The empty line that ends the headers, and the body.
MEMBERS = b'\r\n{"members": [{"address": "10.0.0.1:7946", "status": "alive", "generation": 1, "value": 7}]}'


@pytest.fixture(autouse=True)
def no_timeout(monkeypatch):
    """The server always responds and closes, so only a stall of the machine could make a query time out."""
    monkeypatch.setattr(queries, "ask", functools.partial(queries.ask, timeout=None))


def members_from(response):
    """Asks a server that sends these bytes."""

    def serve():
        connection, _ = server.accept()
        with connection, contextlib.suppress(ConnectionError):
            connection.recv(4096)
            connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve).start()
        return queries.members(queries.Address(*server.getsockname()))


def test_a_well_formed_response_is_parsed():
    [member] = members_from(OK + MEMBERS)

    assert member.stamp.value == 7


@pytest.mark.parametrize(
    "response",
    [
        pytest.param(b"hello\r\n" + MEMBERS, id="no status"),
        pytest.param(OK + b"A: 1\r\nA: 2\r\n" + MEMBERS, id="a header twice"),
        pytest.param(OK + b"Content-Length: many\r\n" + MEMBERS, id="an invalid length"),
        pytest.param(OK + MEMBERS + b"\xff", id="invalid UTF-8"),
        pytest.param(OK + MEMBERS + b" " * queries.MAXIMUM_RESPONSE_SIZE, id="too long"),
        pytest.param(OK + MEMBERS.replace(b"7}", b"[7]}"), id="a wrong type"),
    ],
)
def test_a_malformed_response_is_a_refusal(response):
    with pytest.raises(queries.Refused):
        members_from(response)


@pytest.mark.parametrize(
    "response", [OK + b"Content-Length: 999\r\n" + MEMBERS, OK + b"Date: Mon"], ids=["in the body", "in the head"]
)
def test_a_response_that_is_cut_short_is_no_response(response):
    with pytest.raises(queries.NoResponse):
        members_from(response)
