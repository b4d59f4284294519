"""An HTTP client that sends exactly the bytes that it is given.

Rejected: an HTTP library. It would mend bad requests, add fields of its own, and hide when a connection ends.
"""

import contextlib
import dataclasses
import json
import re
import socket

from unum_harness.waiting import PATIENCE, until

JSON = "Accept: application/json"


def parse_metrics(text):
    return {name: float(value) for name, value in re.findall(r"^([^#].*) (\S+)$", text, re.M)}


def request(line, *fields, body="", host="localhost", version="1.1"):
    """The bytes of a request such as "GET /get". Fields that are None are left out."""
    lines = [f"{line} HTTP/{version}", f"Host: {host}", *filter(None, fields)]
    if body:
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join([*lines, "", body]).encode()


@dataclasses.dataclass
class Response:
    status: int
    fields: dict  # The names are in lower case.
    text: str = ""

    @property
    def json(self):
        return json.loads(self.text)

    @property
    def stamp(self):
        return self.fields["etag"].strip('"')

    @property
    def problem(self):
        """The status and the reason of an error in JSON."""
        return self.status, self.json.get("reason")

    @property
    def numbers(self):
        """The stamp as a tuple, which sorts as stamps do: the generation, the value, and any timer. None without a stamp."""
        return tuple(map(int, self.stamp.split("."))) if "etag" in self.fields else None

    @property
    def brief(self):
        """The status, and the text without its last newline."""
        return self.status, self.text.strip()


class Connection:
    """A connection to (IP address, port). It raises `OSError` if a response is missing, cut short, or takes `within` seconds.

    It comes from 127.0.0.<machine> if that is given. A small `window` makes the node notice soon that we do not read. `tls` is an
    `SSLContext`; such a connection also fails if it ends without TLS's own goodbye.
    """

    def __init__(self, address, machine=1, window=None, within=PATIENCE, tls=None, make_socket=socket.socket):
        self.socket = make_socket()
        self.socket.settimeout(within)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if window:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
        if machine != 1:
            self.socket.bind((f"127.0.0.{machine}", 0))
        self.socket.connect(address)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost", suppress_ragged_eofs=False)
        self.input = self.socket.makefile("rb")

    def write(self, data):
        self.socket.sendall(data)
        return self

    def send(self, *parts, **options):
        return self.write(request(*parts, **options))

    def ask(self, line, *fields, **options):
        self.send(line, *fields, **options)
        return self.head() if line.startswith("HEAD") else self.response()

    def head(self):
        line = self._line()
        assert re.match(rb"HTTP/1\.[01] \d{3} ", line), f"this is no answer: {line}"
        fields = {}
        while field := self._line().decode().strip():
            name, _, value = field.partition(":")
            assert name.lower() not in fields, f"{name} comes twice"
            fields[name.lower()] = value.strip()
        return Response(int(line[9:12]), fields)

    def response(self):
        response = self.head()
        if response.status in (100, 204, 304):
            return response
        if "transfer-encoding" in response.fields:
            response.text = b"".join(self.chunks()).decode()
        else:
            response.text = self._read(int(response.fields.get("content-length", -1))).decode()
        return response

    def chunks(self):
        """The pieces of a chunked body. Fails if the connection ends before the last one."""
        while size := int(self._line(), 16):
            yield self._read(size + 2)[:-2]
        self.input.readline()

    def events(self):
        """Each block of an event stream, as a dictionary of its lines."""
        text = b""
        for chunk in self.chunks():
            *blocks, text = (text + chunk).split(b"\n\n")
            for block in blocks:
                lines = dict(re.findall(r"^(\w+): (.*)$", block.decode(), re.M))
                if "data" in lines:
                    yield lines | {"data": json.loads(lines["data"])}

    def finish(self):
        """Closes the sending side."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_WR)
        return self

    def rest(self):
        """All that comes until the node closes the connection."""
        data = b""
        with contextlib.suppress(ConnectionResetError):
            while piece := self.input.read1():
                data += piece
        return data

    def close(self):
        self.input.close()
        self.socket.close()

    def _line(self):
        if not (line := self.input.readline()).endswith(b"\n"):
            raise ConnectionError(f"the connection ended in the line {line}")
        return line

    def _read(self, count):
        if len(data := self.input.read(count)) < count:
            raise ConnectionError(f"the connection ended after {len(data)} of {count} bytes")
        return data


class Client:
    """What can be asked of the node whose HTTP port is at `endpoint`, however that node was started."""

    def __init__(self, endpoint, make_socket=socket.socket):
        self.endpoint, self.make_socket, self.connections = endpoint, make_socket, []

    def connect(self, port=None, **options):
        """A connection that stays open until `disconnect`."""
        self.connections.append(
            Connection((self.endpoint[0], port or self.endpoint[1]), make_socket=self.make_socket, **options)
        )
        return self.connections[-1]

    def disconnect(self):
        while self.connections:
            self.connections.pop().close()

    def ask(self, *parts, machine=1, within=PATIENCE, **options):
        """The response to one request, such as "GET /get", on a connection of its own."""
        with contextlib.closing(
            Connection(self.endpoint, machine, within=within, make_socket=self.make_socket)
        ) as connection:
            return connection.ask(*parts, **options)

    def try_ask(self, *parts, within=10, **options):
        """The same for a node that may be down. The status is 0 if there is no response."""
        try:
            return self.ask(*parts, within=within, **options)
        except OSError as error:
            return Response(0, {}, str(error))

    def watch(self, query="", *fields, **options):
        """The events of a stream that has begun."""
        connection = self.connect(**options).send(f"GET /watch{query}", *fields)
        assert connection.head().status == 200
        return connection.events()

    def await_watchers(self, count, *fields):
        until(lambda: self.metrics(*fields)["unum_http_watchers"] == count)

    def stamp(self, *fields):
        return self.ask("GET /get", *fields).stamp

    def value(self, *fields):
        """The value as text, or else why there is none."""
        return self.try_ask("GET /get", *fields).text.strip()

    def read(self, *fields):
        """The response to a linearizable read."""
        return self.ask("GET /get?linearizable", JSON, *fields)

    def write(self, value, *fields):
        """The `numbers` of the new stamp; None if the node refuses or does not respond."""
        response = self.try_ask(f"POST /set/{value}", *fields)
        return response.numbers if response.status == 200 else None

    def add(self, amount=1, *fields):
        return self.ask(f"POST /add/{amount}", JSON, *fields)

    def writable(self, *fields):
        """Waits until the node takes writes. It then holds 42 of generation 1."""
        until(lambda: self.ask("POST /set/42", *fields).status == 200)
        return self

    def write_often(self, count):
        """Writes 1 to `count`, in batches that fit the buffers of a socket."""
        with contextlib.closing(self.connect()) as connection:
            for first in range(1, count + 1, 500):
                values = range(first, min(first + 500, count + 1))
                connection.write(b"".join(request(f"POST /set/{value}") for value in values))
                assert all(connection.response().status == 200 for _ in values)

    def metrics(self, *fields):
        return parse_metrics(self.ask("GET /metrics", *fields).text)

    def is_ready(self):
        return self.try_ask("GET /readyz").status == 200

    def members(self, *fields):
        return self.ask("GET /members", JSON, *fields).json["members"]

    def statuses(self, *fields):
        return {member["name"]: member["status"] for member in self.members(*fields)}

    def alive(self):
        """The addresses of the members that it lists as alive, with its own; none while it does not respond."""
        return {member["address"] for member in self._try_members() if member["status"] == "alive"}

    def advertised(self):
        """The address that it advertises now; None while it does not respond."""
        return next((member["address"] for member in self._try_members() if member["self"]), None)

    def _try_members(self):
        response = self.try_ask("GET /members", JSON)
        return response.json["members"] if response.status == 200 else []

    def consensus(self):
        """The voters, the proposer, and whether this node says that its writes fail."""
        status = self.ask("GET /members", JSON).json
        troubles = status["problems"] + [alarm["name"] for alarm in status["alarms"]]
        fails = any(trouble.startswith(("Writes fail", "no_quorum", "no_seat")) for trouble in troubles)
        return {"voters": status["voters"], "proposer": status.get("proposer"), "problem": fails}

    def unable_voters(self):
        """The states of the voters that cannot vote, as this node sees them."""
        return {voter["name"]: voter["state"] for voter in self.consensus()["voters"] if voter["state"] != "voting"}

    def await_problem(self, reason):
        """The first response to a linearizable read that fails for this reason."""
        return until(lambda: (response := self.read()).status == 503 and response.json["reason"] == reason and response)
