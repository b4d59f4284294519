"""An HTTP client that sends exactly the bytes that it is given.

Rejected: an HTTP library. It would repair bad requests, add headers of its own, and hide when a connection closes.
"""

import contextlib
import dataclasses
import json
import re
import socket
import ssl
from collections.abc import Callable, Iterator
from typing import Any, Self, TypeAlias

from unum_harness.stamp import Stamp
from unum_harness.waiting import DEFAULT_TIMEOUT, until

Json: TypeAlias = Any
# An IP address and a port.
Endpoint: TypeAlias = tuple[str, int]
# A line such as "Accept: text/plain". None is skipped, which makes optional headers easy to pass.
Header: TypeAlias = str | None
SocketFactory: TypeAlias = Callable[[], socket.socket]

ACCEPT_JSON = "Accept: application/json"
# The status that `Client.try_ask` reports if the node does not respond.
NO_RESPONSE = 0
STATUSES_WITHOUT_BODY = (100, 204, 304)
# This many pipelined writes fit into the buffers of a socket.
WRITE_BATCH_SIZE = 500


def parse_metrics(text: str) -> dict[str, float]:
    """Parses Prometheus's text format. Each key is a metric's name with its labels."""
    samples = re.findall(r"^([^#].*) (\S+)$", text, re.MULTILINE)
    return {series: float(value) for series, value in samples}


def request(line: str, *headers: Header, body: str = "", host: str = "localhost", version: str = "1.1") -> bytes:
    """The bytes of a request such as "GET /get"."""
    lines = [f"{line} HTTP/{version}", f"Host: {host}"]
    lines += [header for header in headers if header]
    if body:
        lines.append(f"Content-Length: {len(body)}")
    head = "\r\n".join(lines)
    return f"{head}\r\n\r\n{body}".encode()


@dataclasses.dataclass(frozen=True)
class Problem:
    """The HTTP status of an error, and the `reason` in its JSON body."""

    status: int
    reason: str | None


@dataclasses.dataclass
class Response:
    status: int
    headers: dict[str, str]  # The names are in lower case.
    text: str = ""

    @property
    def json(self) -> Json:
        return json.loads(self.text)

    @property
    def etag(self) -> str:
        """The ETag without its quotes."""
        return self.headers["etag"].strip('"')

    @property
    def stamp(self) -> Stamp:
        return Stamp.parse(self.etag)

    @property
    def problem(self) -> Problem:
        return Problem(self.status, self.json.get("reason"))

    @property
    def successful_text(self) -> str | None:
        """The body without its trailing newline; None unless the status is 200."""
        return self.text.strip() if self.status == 200 else None


class Connection:
    """An HTTP connection. It raises `OSError` if a response is missing, truncated, or later than `timeout` seconds.

    - `source` makes it come from 127.0.0.<source>, which a node counts as a different client.
    - A small `receive_buffer`, in bytes, makes the node notice soon that the client does not read.
    - With `tls`, it also fails if the node closes the connection without a close_notify alert.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        source: int = 1,
        receive_buffer: int | None = None,
        timeout: float = DEFAULT_TIMEOUT,
        tls: ssl.SSLContext | None = None,
        make_socket: SocketFactory = socket.socket,
    ) -> None:
        self.socket = make_socket()
        self.socket.settimeout(timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        if source != 1:
            self.socket.bind((f"127.0.0.{source}", 0))
        self.socket.connect(endpoint)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost", suppress_ragged_eofs=False)
        self.input = self.socket.makefile("rb")

    def write(self, data: bytes) -> Self:
        self.socket.sendall(data)
        return self

    def send(self, line: str, *headers: Header, **options: str) -> Self:
        """Sends a request. The arguments are those of `request`."""
        return self.write(request(line, *headers, **options))

    def ask(self, line: str, *headers: Header, **options: str) -> Response:
        """Sends a request, and reads its response."""
        self.send(line, *headers, **options)
        return self.head() if line.startswith("HEAD") else self.response()

    def head(self) -> Response:
        """Reads the status line and the headers of the next response."""
        status_line = self._read_line()
        match = re.match(rb"HTTP/1\.[01] (?P<status>\d{3}) ", status_line)
        assert match, f"this is not a status line: {status_line!r}"
        headers = {}
        while line := self._read_line().decode().strip():
            name, _, value = line.partition(":")
            assert name.lower() not in headers, f"the header {name} appears twice"
            headers[name.lower()] = value.strip()
        return Response(int(match["status"]), headers)

    def response(self) -> Response:
        """Reads the next response with its body."""
        response = self.head()
        if response.status not in STATUSES_WITHOUT_BODY:
            response.text = self._read_body(response.headers).decode()
        return response

    def chunks(self) -> Iterator[bytes]:
        """Reads a chunked body. Fails if the connection closes before the last chunk."""
        while size := int(self._read_line(), base=16):
            chunk = self._read_exactly(size + len(b"\r\n"))
            yield chunk[:size]
        self.input.readline()

    def events(self) -> Iterator[dict[str, Json]]:
        """Reads server-sent events. Each is a dictionary of its fields, with `data` parsed as JSON."""
        buffer = b""
        for chunk in self.chunks():
            buffer += chunk
            *complete_events, buffer = buffer.split(b"\n\n")
            for event in complete_events:
                fields = dict(re.findall(r"^(\w+): (.*)$", event.decode(), re.MULTILINE))
                if "data" in fields:
                    fields["data"] = json.loads(fields["data"])
                    yield fields

    def half_close(self) -> Self:
        """Closes the sending side."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_WR)
        return self

    def read_to_end(self) -> bytes:
        """Reads until the node closes or resets the connection."""
        data = b""
        with contextlib.suppress(ConnectionResetError):
            while piece := self.input.read1():
                data += piece
        return data

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def _read_body(self, headers: dict[str, str]) -> bytes:
        if "transfer-encoding" in headers:
            return b"".join(self.chunks())
        if "content-length" in headers:
            return self._read_exactly(int(headers["content-length"]))
        return self.input.read()

    def _read_line(self) -> bytes:
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError(f"the connection ended in the line {line!r}")
        return line

    def _read_exactly(self, count: int) -> bytes:
        data = self.input.read(count)
        if len(data) < count:
            raise ConnectionError(f"the connection ended after {len(data)} of {count} bytes")
        return data


class Client:
    """A client of the node whose HTTP port is at `endpoint`."""

    def __init__(self, endpoint: Endpoint, make_socket: SocketFactory = socket.socket) -> None:
        self.endpoint = endpoint
        self.make_socket = make_socket
        self.connections: list[Connection] = []

    # Connections and requests

    def connect(self, port: int | None = None, **options: Any) -> Connection:
        """Opens a connection that lasts until `disconnect`. The options are those of `Connection`."""
        address, http_port = self.endpoint
        connection = Connection((address, port or http_port), make_socket=self.make_socket, **options)
        self.connections.append(connection)
        return connection

    def disconnect(self) -> None:
        while self.connections:
            self.connections.pop().close()

    def ask(
        self, line: str, *headers: Header, source: int = 1, timeout: float = DEFAULT_TIMEOUT, **options: str
    ) -> Response:
        """Sends one request, such as "GET /get", on a new connection, and returns the response."""
        connection = Connection(self.endpoint, source, timeout=timeout, make_socket=self.make_socket)
        with contextlib.closing(connection):
            return connection.ask(line, *headers, **options)

    def try_ask(self, line: str, *headers: Header, timeout: float = 10, **options: Any) -> Response:
        """Like `ask`, for a node that may be down. The status is then `NO_RESPONSE`, and the text is the error."""
        try:
            return self.ask(line, *headers, timeout=timeout, **options)
        except OSError as error:
            return Response(NO_RESPONSE, headers={}, text=str(error))

    # Reads

    def value(self, *headers: Header) -> str:
        """The value as text, or the error message if the read fails."""
        return self.try_ask("GET /get", *headers).text.strip()

    def stamp(self, *headers: Header) -> Stamp:
        return self.ask("GET /get", *headers).stamp

    def try_stamp(self) -> Stamp | None:
        """The stamp; None if the node serves no value or does not respond."""
        response = self.try_ask("GET /get")
        return response.stamp if "etag" in response.headers else None

    def etag(self, *headers: Header) -> str:
        """The stamp as text, such as "1.42"."""
        return self.ask("GET /get", *headers).etag

    def linearizable_read(self, *headers: Header) -> Response:
        return self.ask("GET /get?linearizable", ACCEPT_JSON, *headers)

    def watch(self, query: str = "", *headers: Header, **options: Any) -> Iterator[dict[str, Json]]:
        """Opens an event stream, and returns its events once the node has accepted it."""
        connection = self.connect(**options).send(f"GET /watch{query}", *headers)
        head = connection.head()
        assert head.status == 200, head
        return connection.events()

    def await_watchers(self, count: int, *headers: Header) -> None:
        until(lambda: self.metrics(*headers)["unum_http_watchers"] == count)

    # Writes

    def write(self, value: int | str, *headers: Header) -> Stamp | None:
        """Sets the value, and returns the new stamp; None if the node refuses or does not respond."""
        response = self.try_ask(f"POST /set/{value}", *headers)
        return response.stamp if response.status == 200 else None

    def add(self, amount: int | str = 1, *headers: Header) -> Response:
        return self.ask(f"POST /add/{amount}", ACCEPT_JSON, *headers)

    def await_writable(self, *headers: Header) -> Self:
        """Tries to write 42 until the node accepts the write."""
        until(lambda: self.ask("POST /set/42", *headers).status == 200)
        return self

    def write_many(self, count: int) -> None:
        """Writes the values from 1 to `count`, in pipelined batches."""
        values = range(1, count + 1)
        with contextlib.closing(self.connect()) as connection:
            for start in range(0, count, WRITE_BATCH_SIZE):
                batch = [request(f"POST /set/{value}") for value in values[start : start + WRITE_BATCH_SIZE]]
                connection.write(b"".join(batch))
                for _ in batch:
                    response = connection.response()
                    assert response.status == 200, response

    # Health and membership

    def metrics(self, *headers: Header) -> dict[str, float]:
        return parse_metrics(self.ask("GET /metrics", *headers).text)

    def is_ready(self) -> bool:
        return self.try_ask("GET /readyz").status == 200

    def cluster_status(self) -> Json:
        return self.ask("GET /status", ACCEPT_JSON).json

    def members(self, *headers: Header) -> list[Json]:
        return list(self._membership(*headers)["members"])

    def statuses(self, *headers: Header) -> dict[str, str]:
        """Each member's status, such as "alive", by the member's name."""
        return {member["name"]: member["status"] for member in self.members(*headers)}

    def alive_addresses(self) -> set[str]:
        """The addresses of the alive members, including the node itself; empty if the node does not respond."""
        return {member["address"] for member in self._try_members() if member["status"] == "alive"}

    def advertised_address(self) -> str | None:
        """The address that the node advertises now; None if the node does not respond."""
        for member in self._try_members():
            if member["self"]:
                return str(member["address"])
        return None

    def _membership(self, *headers: Header) -> dict[str, Json]:
        return dict(self.ask("GET /members", ACCEPT_JSON, *headers).json)

    def _try_members(self) -> list[Json]:
        response = self.try_ask("GET /members", ACCEPT_JSON)
        return response.json["members"] if response.status == 200 else []

    # Voters

    def proposer(self) -> str | None:
        """The name of the proposer, if this node knows one."""
        return self._membership().get("proposer")

    def inactive_voters(self) -> dict[str, str]:
        """The state of each voter that cannot vote, by the voter's name."""
        voters = self._membership()["voters"]
        return {voter["name"]: voter["state"] for voter in voters if voter["state"] != "voting"}

    def reports_failing_writes(self) -> bool:
        """Whether one of the node's problems or alarms says that writes fail."""
        membership = self._membership()
        alarms = [alarm["name"] for alarm in membership["alarms"]]
        problems = [problem["kind"] for problem in membership["problems"]]
        return any(name in ("no_quorum", "no_seat") for name in alarms + problems)

    def await_problem(self, reason: str) -> Response:
        """Repeats a linearizable read until it fails for this reason, and returns that response."""

        def failed_read() -> Response | None:
            response = self.linearizable_read()
            if response.status == 503 and response.json["reason"] == reason:
                return response
            return None

        return until(failed_read)
