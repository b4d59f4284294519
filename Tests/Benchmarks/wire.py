"""Enough of version 2 of the wire format to lie in it. `Sources/UnumCore/Wire/Wire.swift` describes all of it."""

import os
import random
import socket
import struct
import subprocess
import time

PROGRAM = os.environ.get("UNUM_BIN", ".build/release/unum")
PING, ACK, JOIN, GOSSIP = 1, 2, 4, 8
IS_READY, WANTS_INTRODUCTION = 1, 2
# Where a datagram names its sender.
ADDRESS_OFFSET = 78

TABLE = []
for entry in range(256):
    for _ in range(8):
        entry = entry >> 1 ^ (0x82F63B78 if entry & 1 else 0)
    TABLE.append(entry)


def crc32c(data):
    value = 0xFFFFFFFF
    for byte in data:
        value = value >> 8 ^ TABLE[(value ^ byte) & 0xFF]
    return value ^ 0xFFFFFFFF


def start(name, port, http, join):
    words = ["--name", name, "--bind", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{http}", "--join", join]
    return subprocess.Popen([PROGRAM, *words], stderr=subprocess.DEVNULL)


def overheard(port):
    """The first datagram of a real node: its `join`."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as seed:
        seed.bind(("127.0.0.1", 0))
        seed.settimeout(10)
        node = start("template", port, 0, f"127.0.0.1:{seed.getsockname()[1]}")
        datagram = seed.recv(2000)
        node.kill()
        node.wait()
    return datagram


def address(host, port):
    return socket.inet_aton(host) + struct.pack(">H", port)


def record(host, port, incarnation, http=0, name=b""):
    """What a datagram says about a member that is alive."""
    text = b"\x04" + address(host, port) + struct.pack(">QBHB", incarnation, 0, http, len(name)) + name
    return bytes([len(text)]) + text


class Member:
    """A process that joins, answers pings, and otherwise says what it is told to say."""

    def __init__(self, host, port):
        self.cluster = overheard(port)[2:10]
        self.host, self.port, self.incarnation = host, port, int(time.time() * 1e6)
        # The stamp that it heard last. It repeats it, and so changes nothing.
        self.stamp = bytes(40)
        # Nodes learn this number from our answer to their ping. From then on they accept datagrams that carry it as ours.
        self.cookie = random.randbytes(8)
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((host, port))
        self.socket.settimeout(0.05)

    def send(self, kind, to, records=(), nonce=bytes(8), flags=IS_READY, least=0):
        own = record(self.host, self.port, self.incarnation, name=b"liar")
        records = [own, *records]
        text = b"\x02\0" + self.cluster + bytes([2, kind, flags]) + struct.pack(">Q", self.incarnation) + self.stamp
        text += nonce + self.cookie + b"\x04" + address(self.host, self.port) + b"\0\0"
        text = (text + bytes([len(records)]) + b"".join(records)).ljust(least, b"\0")
        self.socket.sendto(text + struct.pack(">I", crc32c(text)), to)

    def join(self, to):
        self.send(JOIN, to, nonce=random.randbytes(8), flags=IS_READY | WANTS_INTRODUCTION, least=496)

    def answer(self):
        """Waits for one datagram, for a moment; answers it if it is a ping."""
        try:
            data, source = self.socket.recvfrom(2000)
        except TimeoutError:
            return
        if len(data) > ADDRESS_OFFSET:
            self.stamp = data[21:61]
            if data[11] == PING:
                self.send(ACK, source, nonce=data[61:69])
