"""A member of etcd, and just enough of gRPC to ask it.

Rejected: etcd's JSON gateway, which costs it much of its speed; and a gRPC library for Python, which would be slower than etcd.
"""

import os
import socket
import struct
import subprocess

from unum_harness.commands import require_tool

PROGRAM = os.environ.get("ETCD", "etcd")
CLIENT_PORT, PEER_PORT = 2379, 2380
PUT, RANGE, TXN, STATUS = (f"/etcdserverpb.{name}" for name in ("KV/Put", "KV/Range", "KV/Txn", "Maintenance/Status"))
# Kinds of frames in HTTP/2, and their flags.
DATA, HEADERS, RESET, SETTINGS, PING, WINDOW = 0, 1, 3, 4, 6, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4


def field(number, content):
    """A field of a protocol buffer, with fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(content)]) + content


def fields(message):
    """The numbers and bytes in a protocol buffer, by field."""
    found, at = {}, 0

    def number():
        nonlocal at
        value = shift = 0
        while True:
            value, shift, at = value | (message[at] & 127) << shift, shift + 7, at + 1
            if message[at - 1] < 128:
                return value

    while at < len(message):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, at = message[at : at + value], at + value
        found[tag >> 3] = value
    return found


KEY = field(1, b"n")


def put(value):
    return KEY + field(2, b"%d" % value)


def increment(value):
    """A transaction that puts one more if the key has this value, and otherwise brings the present one along."""
    has_value = b"\x10\x03" + field(3, b"n") + field(7, b"%d" % value)
    return field(1, has_value) + field(2, field(2, put(value + 1))) + field(3, field(1, KEY))


def value_in(response):
    """The value in the response to a read."""
    return int(fields(fields(response)[2])[5])


def framed(message):
    """A message as gRPC sends it."""
    return struct.pack(">BI", 0, len(message)) + message


def frame(kind, flags, stream, content=b""):
    return struct.pack(">IBI", len(content) << 8 | kind, flags, stream) + content


class Calls:
    """A connection for any number of calls of one method at once."""

    def __init__(self, member, method, timeout=5):
        self.socket = socket.create_connection((member.address, CLIENT_PORT), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream, self.input, self.bodies = -1, b"", {}
        self.output = (
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0)
            + frame(WINDOW, 0, 0, struct.pack(">I", 1 << 30))
        )
        head = {
            ":method": "POST",
            ":scheme": "http",
            ":path": method,
            ":authority": member.name,
            "content-type": "application/grpc",
        }
        # The first call enters its fields in the connection's table, and later ones name them by number.
        self.first_head = b"".join(
            b"\x40%c%s%c%s" % (len(key), key.encode(), len(text), text.encode()) for key, text in head.items()
        )
        self.head = bytes(0x80 | 62 + index for index in reversed(range(len(head))))

    def begin(self, message):
        self.stream += 2
        self.output += frame(HEADERS, END_HEADERS, self.stream, self.head if self.stream > 1 else self.first_head)
        self.output += frame(DATA, END_STREAM, self.stream, framed(message))

    def flush(self):
        self.socket.sendall(self.output)
        self.output = b""

    def responses(self):
        """Reads once, and returns the response of each call that has ended. A call that failed has an empty one."""
        if not (piece := self.socket.recv(1 << 16)):
            raise OSError("closed")
        self.input, ended = self.input + piece, []
        while len(self.input) >= (end := 9 + int.from_bytes(self.input[:3], "big")):
            kind, flags, stream = struct.unpack_from(">BBI", self.input, 3)
            content, self.input = self.input[9:end], self.input[end:]
            if kind == DATA:
                self.bodies[stream] = self.bodies.get(stream, b"") + content
            elif kind == RESET or kind == HEADERS and flags & END_STREAM:
                ended.append(self.bodies.pop(stream, b"")[5:])
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.output += frame(kind, ACK, 0, content if kind == PING else b"")
        return ended

    def call(self, message):
        self.begin(message)
        while True:
            self.flush()
            if ended := self.responses():
                return ended[0]

    def close(self):
        self.socket.close()


class Member:
    """A member on one of these hosts, with etcd's defaults."""

    def __init__(self, host, hosts):
        self.host, self.hosts, self.name, self.address, self.process = host, hosts, host.name, host.address, None

    def start(self):
        url = lambda host, port: f"http://{host.address}:{port}"
        self.process = self.host.spawn(
            [
                os.path.abspath(require_tool(PROGRAM)),
                "--name",
                self.name,
                "--data-dir",
                self.host.sandbox.directory / self.name,
                "--listen-client-urls",
                url(self, CLIENT_PORT),
                "--advertise-client-urls",
                url(self, CLIENT_PORT),
                "--listen-peer-urls",
                url(self, PEER_PORT),
                "--initial-advertise-peer-urls",
                url(self, PEER_PORT),
                "--initial-cluster",
                ",".join(f"{host.name}={url(host, PEER_PORT)}" for host in self.hosts),
            ],
            stderr=subprocess.DEVNULL,
        )

    def kill(self):
        self.process.kill()
        self.process.wait()

    def call(self, method, message=b""):
        """The response; empty if there is none."""
        try:
            calls = Calls(self, method)
            with calls.socket:
                return calls.call(message)
        except OSError:
            return b""

    def leads(self):
        status = fields(self.call(STATUS))
        return 4 in status and status[4] == fields(status[1])[2]
