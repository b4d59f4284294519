"""No answer of a node, however malformed, may end a thread of the judge."""

import contextlib
import functools
import socket
import threading

import pytest

from unum_harness.chaos import queries

OK = b"HTTP/1.1 200 OK\r\n"
MEMBERS = b'\r\n{"members": [{"address": "10.0.0.1:7946", "status": "alive", "generation": 1, "value": 7}]}'


@pytest.fixture(autouse=True)
def no_timeout(monkeypatch):
    """The server always answers and closes, so only a pause could make a query time out."""
    monkeypatch.setattr(queries, "ask", functools.partial(queries.ask, within=None))


def members_from(answer):
    """Asks a server that sends these bytes."""

    def serve():
        with server.accept()[0] as connection, contextlib.suppress(ConnectionError):
            connection.recv(4096)
            connection.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve).start()
        return queries.members(server.getsockname())


@pytest.mark.parametrize("answer", [
    pytest.param(b"hello\r\n" + MEMBERS, id="no status"),
    pytest.param(OK + b"A: 1\r\nA: 2\r\n" + MEMBERS, id="a field twice"),
    pytest.param(OK + b"Content-Length: many\r\n" + MEMBERS, id="no length"),
    pytest.param(OK + MEMBERS + b"\xff", id="no UTF-8"),
    pytest.param(OK + MEMBERS + b" " * queries.LONGEST_ANSWER, id="too long"),
    pytest.param(OK + MEMBERS.replace(b"7}", b"[7]}"), id="a wrong type"),
])
def test_a_malformed_answer_is_a_refusal(answer):
    assert members_from(OK + MEMBERS)[0]["value"] == 7
    with pytest.raises(queries.Refused):
        members_from(answer)


@pytest.mark.parametrize("answer", [OK + b"Content-Length: 999\r\n" + MEMBERS, OK + b"Date: Mon"], ids=["in the body", "in the head"])
def test_an_answer_that_is_cut_short_is_no_answer(answer):
    with pytest.raises(queries.Unanswered) as error:
        members_from(answer)
    assert error.type is queries.Unanswered
