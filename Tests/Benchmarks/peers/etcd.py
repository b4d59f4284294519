"""A member of etcd, and the messages that read, write and increment a number under one key."""

import contextlib
import os
import subprocess

from peers.grpc_client import Channel, bytes_field, enum_field, parse_fields
from unum_harness.commands import require_tool
from unum_harness.hosts.namespaces import Host

PROGRAM = os.environ.get("ETCD", "etcd")
CLIENT_PORT = 2379
PEER_PORT = 2380
KEY = b"n"

# Methods.
PUT = "/etcdserverpb.KV/Put"
RANGE = "/etcdserverpb.KV/Range"
TXN = "/etcdserverpb.KV/Txn"
STATUS = "/etcdserverpb.Maintenance/Status"

# Field numbers from etcd's rpc.proto and kv.proto. Each name is the message, followed by the field.
PUT_KEY = 1
PUT_VALUE = 2
RANGE_KEY = 1
RANGE_RESPONSE_KVS = 2
KV_VALUE = 5
COMPARE_TARGET = 2
COMPARE_KEY = 3
COMPARE_VALUE = 7
OP_RANGE = 1
OP_PUT = 2
TXN_COMPARE = 1
TXN_SUCCESS = 2
TXN_FAILURE = 3
TXN_RESPONSE_SUCCEEDED = 2
TXN_RESPONSE_OPS = 3
STATUS_HEADER = 1
STATUS_LEADER = 4
HEADER_MEMBER_ID = 2

# The case of the enum `CompareTarget` that compares a key's value.
TARGET_VALUE = 3
RANGE_REQUEST = bytes_field(RANGE_KEY, KEY)


def put_request(value: int) -> bytes:
    return bytes_field(PUT_KEY, KEY) + bytes_field(PUT_VALUE, b"%d" % value)


def increment_request(expected: int) -> bytes:
    """A transaction that writes `expected + 1` if the value is `expected`, and otherwise reads the value."""
    condition = enum_field(COMPARE_TARGET, TARGET_VALUE)
    condition += bytes_field(COMPARE_KEY, KEY)
    condition += bytes_field(COMPARE_VALUE, b"%d" % expected)
    write = bytes_field(OP_PUT, put_request(expected + 1))
    read = bytes_field(OP_RANGE, RANGE_REQUEST)
    return bytes_field(TXN_COMPARE, condition) + bytes_field(TXN_SUCCESS, write) + bytes_field(TXN_FAILURE, read)


def value_in(range_response: bytes) -> int:
    entry = parse_fields(range_response)[RANGE_RESPONSE_KVS]
    return int(parse_fields(entry)[KV_VALUE])


def conflicting_value(increment_response: bytes) -> int | None:
    """The value that a failed increment has read; None if the increment succeeded."""
    assert increment_response, "etcd refused a transaction"
    transaction = parse_fields(increment_response)
    if transaction.get(TXN_RESPONSE_SUCCEEDED):
        return None
    operation = parse_fields(transaction[TXN_RESPONSE_OPS])
    return value_in(operation[OP_RANGE])


def peer_url(host: Host) -> str:
    return f"http://{host.address}:{PEER_PORT}"


class Member:
    """A member with etcd's default settings."""

    def __init__(self, host: Host, cluster_hosts: list[Host]) -> None:
        self.host = host
        self.cluster_hosts = cluster_hosts
        self.name = host.name
        self.endpoint = (str(host.address), CLIENT_PORT)
        self.url = f"http://{host.address}:{CLIENT_PORT}"

    def start(self) -> None:
        peers = ",".join(f"{host.name}={peer_url(host)}" for host in self.cluster_hosts)
        command = [
            os.path.abspath(require_tool(PROGRAM)),
            f"--name={self.name}",
            f"--data-dir={self.host.sandbox.directory / self.name}",
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--listen-peer-urls={peer_url(self.host)}",
            f"--initial-advertise-peer-urls={peer_url(self.host)}",
            f"--initial-cluster={peers}",
        ]
        self.process = self.host.spawn(command, stderr=subprocess.DEVNULL)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self, method: str, timeout: float = 5) -> Channel:
        return Channel(self.endpoint, self.name, method, timeout)

    def call(self, method: str, message: bytes = b"", timeout: float = 5) -> bytes:
        """Makes one call on a new connection. The response is empty if the call fails."""
        try:
            with contextlib.closing(self.connect(method, timeout)) as channel:
                return channel.call(message)
        except OSError:
            return b""

    def is_leader(self) -> bool:
        status = parse_fields(self.call(STATUS))
        if STATUS_LEADER not in status:
            return False
        header = parse_fields(status[STATUS_HEADER])
        return bool(status[STATUS_LEADER] == header[HEADER_MEMBER_ID])
