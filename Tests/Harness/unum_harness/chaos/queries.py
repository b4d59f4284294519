"""What the judges ask of a node. The node may lie, so a query returns what has the right form, or raises `NoResponse`.

An address is (IP address, port), or for HTTPS (IP address, port, `SSLContext`).
"""

import contextlib
import math
import re
import select
import socket
import ssl

from unum_harness.client import Client

# A node that is alive responds within milliseconds. On a busy machine one response in ten thousand takes a second.
TIMEOUT = 2.0
# Just after its start a node holds a write until it knows the cluster's value, for some 3 s.
WRITE_TIMEOUT = 5.0
# How often a watcher that hears nothing checks whether it should keep watching.
POLL_INTERVAL = 0.05
# A node replays some ten thousand events a second.
TRACE_TIMEOUT = 30.0
# The most bytes of a response and of a trace: far more than honest ones have, and little enough to hold in memory.
MAXIMUM_RESPONSE_SIZE, MAXIMUM_TRACE_SIZE = 1 << 20, 1 << 28


class NoResponse(Exception):
    """There was no response."""


class Refused(NoResponse):
    """There was a response, but not to what was asked: another status, or something that makes no sense."""


class Behind(Refused):
    """The node has not reached the stamp that the client has seen, and has done nothing."""


class Contradiction(NoResponse):
    """The response says two things at once, so one of them is invented."""


class _BoundedSocket(socket.socket):
    """A socket that fails after `left` bytes, or once `stays()` is false."""

    left, stays = math.inf, None

    def is_readable(self):
        return select.select([self], [], [], POLL_INTERVAL)[0]

    def recv_into(self, buffer):
        while self.stays:
            if not self.stays():
                raise ConnectionAbortedError("the client has moved on")
            if self.is_readable():
                break
        count = super().recv_into(buffer)
        self.left -= count
        if self.left < 0:
            raise ValueError("the answer is too long")
        return count


class _BoundedTLSSocket(_BoundedSocket, ssl.SSLSocket):
    def is_readable(self):
        return self.pending() or super().is_readable()


def _client(host, port, tls=None, maximum_size=math.inf, stays=None):
    def make_socket():
        made = _BoundedSocket()
        if tls:
            tls.sslsocket_class = _BoundedTLSSocket
            made = tls.wrap_socket(made, server_hostname=host)
        made.left, made.stays = maximum_size, stays
        return made

    return Client((host, port), make_socket)


@contextlib.contextmanager
def _distrusting(what):
    """Blames the node for any error while its response is read or parsed."""
    try:
        yield
    except OSError as error:
        raise NoResponse(f"{what}: {error!r}") from error
    except Exception as error:
        raise Refused(f"{what}: {error!r:.200}") from error


def ask(address, line, *fields, within=TIMEOUT, maximum_size=MAXIMUM_RESPONSE_SIZE):
    """The response to a request such as "GET /livez"."""
    with _distrusting(line):
        return _client(*address, maximum_size=maximum_size).ask(
            line, "Connection: close", *fields, within=within, host=address[0]
        )


def tag(response):
    """The stamp in a response's ETag, as (generation, value) or (generation, value, milliseconds, then); None without one."""
    return (
        re.fullmatch(r'"\d{1,20}\.-?\d{1,20}(\.\d{1,20}\.-?\d{1,20})?"', response.fields.get("etag", ""))
        and response.numbers
    )


def summary(response):
    return f"{response.status}, {response.fields.get('etag')}, {response.text[:80]!r}"


def _read(address, line, parse, **limits):
    """What `parse` makes of a 200."""
    response = ask(address, line, **limits)
    said = f"{line} answered {summary(response)}"
    if response.status != 200:
        raise Refused(said)
    with _distrusting(said):
        return parse(response)


def _typed(record, **types):
    """These entries of a JSON object, which must have these types."""
    if wrong := [key for key, kind in types.items() if not isinstance(record[key], kind)]:
        raise TypeError(f"{wrong[0]} has the wrong type")
    return {key: record[key] for key in types}


def stamp(address):
    """The stamp that a node holds."""
    held, text = _read(address, "GET /get", lambda response: (tuple(tag(response)), response.text))
    if text.strip() != str(held[1]):
        raise Contradiction(f"/get answered {'.'.join(map(str, held))} in its ETag, and {text[:80]!r}")
    return held


def members(address):
    """The members that a node knows, as a list of dictionaries that have an address, a status and a stamp."""
    return _read(
        address,
        "GET /members?format=json",
        lambda response: [
            _typed(member, address=str, status=str, generation=int | None, value=int | None)
            for member in response.json["members"]
        ],
    )


def watch(address, seen, stays):
    """The stamps that a node sends to a watcher that has seen `seen`, until the stream ends or the watcher moves on."""
    client = _client(*address, stays=stays)
    try:
        with _distrusting("GET /watch"):
            events = client.watch("", f"Last-Event-ID: {seen[0]}.{seen[1]}", within=TIMEOUT)
            with contextlib.suppress(ConnectionError):
                for event in events:
                    if identity := re.fullmatch(r"(\d+)\.(-?\d+)", event.get("id", "")):
                        yield int(identity[1]), int(identity[2])
    finally:
        client.disconnect()


def write(address, value):
    """Writes a value and returns the stamp that it was given."""
    parse = lambda response: (int(response.json["generation"]), int(response.json["value"]))
    return _read(address, f"POST /set/{value}?format=json", parse, within=WRITE_TIMEOUT)


def after(address, seen, value=None):
    """The ETag of a read, or of a write of the value, by a client that has seen this stamp."""
    line = f"{'GET /get' if value is None else f'POST /set/{value}'}?format=json&seen={seen[0]}.{seen[1]}"
    response = ask(address, line, within=WRITE_TIMEOUT)
    said = f"{line} answered {summary(response)}"
    with _distrusting(said):
        if response.status == 200:
            return tuple(tag(response))
        is_behind = response.problem == (503, "behind")
    raise (Behind if is_behind else Refused)(said)


def serial(address):
    """The serial number of the certificate that a node serves."""
    with _distrusting("the handshake"), contextlib.closing(_client(*address).connect(within=TIMEOUT)) as connection:
        return int(connection.socket.getpeercert()["serialNumber"], 16)


def trace(address):
    """What a node did in the last ten minutes, or as long as it remembers."""
    return _read(
        address,
        "GET /trace?last=600s",
        lambda response: response.text,
        within=TRACE_TIMEOUT,
        maximum_size=MAXIMUM_TRACE_SIZE,
    )
