"""HTTP queries to a node that may be faulty. Each returns a well-formed result, or raises a `QueryError`."""

import contextlib
import math
import re
import select
import socket
import ssl
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Protocol, cast

from unum_harness.client import Client, Json, Problem, Response
from unum_harness.stamp import Stamp

# A live node responds within milliseconds. On a busy machine, one response in ten thousand takes a second.
TIMEOUT = 2.0
# Just after its start, a node delays a write until it knows the cluster's value, for about 3 s.
WRITE_TIMEOUT = 5.0
# How often a watcher that receives nothing checks whether it should keep watching.
POLL_INTERVAL = 0.05
# Far more than a correct node sends, and little enough to hold in memory.
MAXIMUM_RESPONSE_SIZE = 1024 * 1024
# "generation.value", or with a timer "generation.value.milliseconds.then".
ETAG = re.compile(r'"\d{1,20}\.-?\d{1,20}(\.\d{1,20}\.-?\d{1,20})?"')
EVENT_ID = re.compile(r"\d+\.-?\d+")


@dataclass(frozen=True)
class Address:
    host: str
    port: int
    tls: ssl.SSLContext | None = None


class Endpoints(Protocol):
    """What clients need to know of a cluster."""

    node_count: int

    def client_address(self, node: int) -> Address: ...


@dataclass(frozen=True)
class Member:
    """An entry of a node's member list."""

    address: str
    status: str
    stamp: Stamp | None = None

    @property
    def ip(self) -> str:
        ip, _, _port = self.address.rpartition(":")
        return ip


class QueryError(Exception):
    """A query had no usable result."""


class NoResponse(QueryError):
    """The connection failed, timed out, or ended early."""


class Refused(QueryError):
    """The response has an error status, or is malformed."""


class Behind(Refused):
    """The node has not reached the stamp that the client has seen, and has done nothing."""


class Contradiction(QueryError):
    """The body and the ETag of the response have different values."""


def ask(address: Address, line: str, *headers: str, timeout: float = TIMEOUT) -> Response:
    """The response to a request such as "GET /livez"."""
    with _as_query_error(line):
        client = _client(address, maximum_size=MAXIMUM_RESPONSE_SIZE)
        return client.ask(line, "Connection: close", *headers, timeout=timeout, host=address.host)


def stamp(address: Address) -> Stamp:
    """The stamp that a node holds."""
    line = "GET /get"
    response = ask(address, line)
    with _parsing_success(line, response):
        held = parse_etag(response)
    if response.text.strip() != str(held.value):
        raise Contradiction(f"/get answered {held} in its ETag, and {response.text[:80]!r}")
    return held


def try_stamp(address: Address) -> Stamp | None:
    try:
        return stamp(address)
    except QueryError:
        return None


def members(address: Address) -> list[Member]:
    line = "GET /members?format=json"
    response = ask(address, line)
    with _parsing_success(line, response):
        return [_parse_member(record) for record in response.json["members"]]


def watch(address: Address, seen: Stamp, should_continue: Callable[[], bool]) -> Iterator[Stamp]:
    """The stamps that a node sends after `seen`, until the stream ends or `should_continue` returns false."""
    client = _client(address, should_continue=should_continue)
    try:
        with _as_query_error("GET /watch"):
            events = client.watch(f"?after={seen}", timeout=TIMEOUT)
            with contextlib.suppress(ConnectionError):
                for event in events:
                    if EVENT_ID.fullmatch(event.get("id", "")):
                        yield Stamp.parse(event["id"])
    finally:
        client.disconnect()


def write(address: Address, value: int) -> Stamp:
    """Writes a value, and returns the stamp that the node confirms."""
    line = f"POST /set/{value}?format=json"
    response = _ask_resending_after_stall(address, line)
    with _parsing_success(line, response):
        return Stamp(int(response.json["generation"]), int(response.json["value"]))


def ask_after(address: Address, route: str, seen: Stamp) -> Stamp:
    """Sends a request such as "GET /get" with `?seen=`, and returns the stamp of the response."""
    line = f"{route}?format=json&seen={seen}"
    response = _ask_resending_after_stall(address, line)
    description = f"{line} answered {summary(response)}"
    with _as_query_error(description):
        if response.status == 200:
            return parse_etag(response)
        problem = response.problem
    if problem == Problem(503, "behind"):
        raise Behind(description)
    raise Refused(description)


def _ask_resending_after_stall(address: Address, line: str) -> Response:
    """Sends a request, and once more if a node that has just woken refuses it, as the guide tells clients to."""
    response = ask(address, line, timeout=WRITE_TIMEOUT)
    with _as_query_error(f"{line} answered {summary(response)}"):
        has_stalled = response.status == 503 and response.problem == Problem(503, "stalled")
    if has_stalled:
        return ask(address, line, timeout=WRITE_TIMEOUT)
    return response


def certificate_serial(address: Address) -> int:
    """The serial number of the certificate that a node serves."""
    with _as_query_error("the handshake"):
        connection = _client(address).connect(timeout=TIMEOUT)
        with contextlib.closing(connection):
            certificate: Any = cast(ssl.SSLSocket, connection.socket).getpeercert()
        return int(certificate["serialNumber"], base=16)


# Parsing.


def summary(response: Response) -> str:
    return f"{response.status}, {response.headers.get('etag')}, {response.text[:80]!r}"


def has_valid_etag(response: Response) -> bool:
    return ETAG.fullmatch(response.headers.get("etag", "")) is not None


def parse_etag(response: Response) -> Stamp:
    if not has_valid_etag(response):
        raise ValueError("the ETag is not a stamp")
    return response.stamp


def _parse_member(record: Json) -> Member:
    types: dict[str, Any] = {"address": str, "status": str, "generation": int | None, "value": int | None}
    for key, expected_type in types.items():
        if not isinstance(record[key], expected_type):
            raise TypeError(f"{key} has the wrong type")
    if record["generation"] is None or record["value"] is None:
        return Member(record["address"], record["status"])
    return Member(record["address"], record["status"], Stamp(record["generation"], record["value"]))


@contextlib.contextmanager
def _parsing_success(line: str, response: Response) -> Iterator[None]:
    """Raises `Refused` if the status is not 200, or if the block fails to parse the response."""
    description = f"{line} answered {summary(response)}"
    if response.status != 200:
        raise Refused(description)
    with _as_query_error(description):
        yield


@contextlib.contextmanager
def _as_query_error(description: str) -> Iterator[None]:
    """Blames the node for any error while its response is read or parsed."""
    try:
        yield
    except OSError as error:
        raise NoResponse(f"{description}: {error!r}") from error
    except Exception as error:
        raise Refused(f"{description}: {repr(error)[:200]}") from error


# Connections.


class _BoundedSocket(socket.socket):
    """A socket whose reads fail after `bytes_left` bytes, or once `should_continue` returns false."""

    bytes_left = math.inf
    should_continue: Callable[[], bool] | None = None

    def is_readable(self) -> bool:
        readable, _, _ = select.select([self], [], [], POLL_INTERVAL)
        return bool(readable)

    def recv_into(self, *arguments: Any, **options: Any) -> int:
        if self.should_continue:
            self._await_input(self.should_continue)
        count = super().recv_into(*arguments, **options)
        self.bytes_left -= count
        if self.bytes_left < 0:
            raise ValueError("the answer is too long")
        return count

    def _await_input(self, should_continue: Callable[[], bool]) -> None:
        while should_continue():
            if self.is_readable():
                return
        raise ConnectionAbortedError("the client has moved on")


class _BoundedTLSSocket(_BoundedSocket, ssl.SSLSocket):
    def is_readable(self) -> bool:
        # `select` does not see bytes that TLS has already decrypted.
        return self.pending() > 0 or super().is_readable()


def _client(
    address: Address, maximum_size: float = math.inf, should_continue: Callable[[], bool] | None = None
) -> Client:
    def make_socket() -> socket.socket:
        bounded = _BoundedSocket()
        if address.tls:
            address.tls.sslsocket_class = _BoundedTLSSocket
            bounded = cast(_BoundedTLSSocket, address.tls.wrap_socket(bounded, server_hostname=address.host))
        bounded.bytes_left = maximum_size
        bounded.should_continue = should_continue
        return bounded

    return Client((address.host, address.port), make_socket)
