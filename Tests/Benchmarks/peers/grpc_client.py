"""Just enough of protocol buffers, HTTP/2 and gRPC to call etcd.

Rejected: etcd's JSON gateway, which costs it much of its speed; and Python's gRPC library, which is slower than etcd.
"""

import io
import socket
import struct
from typing import Any

from unum_harness.client import Endpoint

# Protocol buffers. A field starts with a tag, which holds the field's number and, in the low bits, its wire type.
WIRE_TYPE_BITS = 3
WIRE_TYPE_MASK = 0b111
VARINT = 0
LENGTH_DELIMITED = 2
VARINT_CONTINUES = 0x80

# gRPC prefixes each message with a compression flag and its length.
MESSAGE_PREFIX = struct.Struct(">?I")

# HTTP/2 (RFC 9113). A frame's header has a length of three bytes, the type, the flags, and the stream's ID.
FRAME_HEADER = struct.Struct(">3sBBI")
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
WINDOW_BYTES = 1 << 30
# Frame types.
DATA = 0
HEADERS = 1
RST_STREAM = 3
SETTINGS = 4
PING = 6
WINDOW_UPDATE = 8
# Frame flags.
END_STREAM = 1
ACK = 1
END_HEADERS = 4

# HPACK (RFC 7541).
LITERAL_WITH_INDEXING = b"\x40"
INDEXED = 0x80
FIRST_DYNAMIC_INDEX = 62


def length_prefixed(content: bytes) -> bytes:
    """The length takes one byte, so the content must be shorter than 127 bytes."""
    return bytes([len(content)]) + content


def bytes_field(number: int, content: bytes) -> bytes:
    tag = (number << WIRE_TYPE_BITS) | LENGTH_DELIMITED
    return bytes([tag]) + length_prefixed(content)


def enum_field(number: int, value: int) -> bytes:
    tag = (number << WIRE_TYPE_BITS) | VARINT
    return bytes([tag, value])


def read_varint(reader: io.BytesIO) -> int:
    """Each byte holds seven bits of the number, starting with the lowest."""
    value = 0
    shift = 0
    while True:
        byte = ord(reader.read(1))
        value |= (byte & ~VARINT_CONTINUES) << shift
        if not byte & VARINT_CONTINUES:
            return value
        shift += 7


def parse_fields(message: bytes) -> dict[int, Any]:
    """The integers and the byte strings in a protocol buffer, by field number."""
    fields: dict[int, Any] = {}
    reader = io.BytesIO(message)
    while reader.tell() < len(message):
        tag = read_varint(reader)
        number = tag >> WIRE_TYPE_BITS
        if (tag & WIRE_TYPE_MASK) == LENGTH_DELIMITED:
            length = read_varint(reader)
            fields[number] = reader.read(length)
        else:
            fields[number] = read_varint(reader)
    return fields


def http_body(message: bytes) -> bytes:
    is_compressed = False
    return MESSAGE_PREFIX.pack(is_compressed, len(message)) + message


def literal_headers(headers: dict[bytes, bytes]) -> bytes:
    """Encodes the headers in full, and tells the server to add them to its dynamic table."""
    block = b""
    for name, value in headers.items():
        block += LITERAL_WITH_INDEXING + length_prefixed(name) + length_prefixed(value)
    return block


def indexed_headers(count: int) -> bytes:
    """Refers to the headers that `literal_headers` has added. The first one added has the highest index."""
    indices = range(FIRST_DYNAMIC_INDEX, FIRST_DYNAMIC_INDEX + count)
    return bytes(INDEXED | index for index in reversed(indices))


class Channel:
    """A connection for any number of concurrent calls of one method."""

    def __init__(self, endpoint: Endpoint, authority: str, method: str, timeout: float) -> None:
        self.socket = socket.create_connection(endpoint, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.next_stream_id = 1
        self.bodies_by_stream: dict[int, bytes] = {}
        self.input = b""
        self.output = PREFACE
        self._queue_frame(SETTINGS)
        self._queue_frame(WINDOW_UPDATE, WINDOW_BYTES.to_bytes(length=4))

        headers = {
            b":method": b"POST",
            b":scheme": b"http",
            b":path": method.encode(),
            b":authority": authority.encode(),
            b"content-type": b"application/grpc",
        }
        self.first_headers = literal_headers(headers)
        self.later_headers = indexed_headers(len(headers))

    def call(self, message: bytes) -> bytes:
        """Makes one call, and waits for its response."""
        self.queue_call(message)
        while True:
            self.flush()
            responses = self.receive()
            if responses:
                return responses[0]

    def queue_call(self, message: bytes) -> None:
        headers = self.first_headers if self.next_stream_id == 1 else self.later_headers
        self._queue_frame(HEADERS, headers, END_HEADERS, self.next_stream_id)
        self._queue_frame(DATA, http_body(message), END_STREAM, self.next_stream_id)
        self.next_stream_id += 2  # A client's streams have odd IDs.

    def flush(self) -> None:
        self.socket.sendall(self.output)
        self.output = b""

    def receive(self) -> list[bytes]:
        """Reads once, and returns the response of each call that has ended. A failed call has an empty response."""
        piece = self.socket.recv(65_536)
        if not piece:
            raise ConnectionError("the server closed the connection")
        self.input += piece

        responses = []
        while len(self.input) >= FRAME_HEADER.size:
            length, frame_type, flags, stream_id = FRAME_HEADER.unpack_from(self.input)
            frame_end = FRAME_HEADER.size + int.from_bytes(length)
            if len(self.input) < frame_end:
                break
            payload = self.input[FRAME_HEADER.size : frame_end]
            self.input = self.input[frame_end:]
            response = self._handle_frame(frame_type, payload, flags, stream_id)
            if response is not None:
                responses.append(response)
        return responses

    def fileno(self) -> int:
        """Lets `select` wait for a channel."""
        return self.socket.fileno()

    def close(self) -> None:
        self.socket.close()

    def _queue_frame(self, frame_type: int, payload: bytes = b"", flags: int = 0, stream_id: int = 0) -> None:
        length = len(payload).to_bytes(length=3)
        self.output += FRAME_HEADER.pack(length, frame_type, flags, stream_id) + payload

    def _handle_frame(self, frame_type: int, payload: bytes, flags: int, stream_id: int) -> bytes | None:
        """Returns a call's response if this frame ends the call."""
        is_trailer = frame_type == HEADERS and flags & END_STREAM
        if is_trailer or frame_type == RST_STREAM:
            body = self.bodies_by_stream.pop(stream_id, b"")
            return body[MESSAGE_PREFIX.size :]

        is_ack = flags & ACK
        if frame_type == DATA:
            self.bodies_by_stream.setdefault(stream_id, b"")
            self.bodies_by_stream[stream_id] += payload
        elif frame_type == SETTINGS and not is_ack:
            self._queue_frame(SETTINGS, flags=ACK)
        elif frame_type == PING and not is_ack:
            self._queue_frame(PING, payload, flags=ACK)
        return None
