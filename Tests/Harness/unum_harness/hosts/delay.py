"""Delays each packet for a random time between two limits. If the limits differ, this also reorders the packets.

Usage, within the node's network namespace: delay.py MINIMUM_MS MAXIMUM_MS SEED

The kernel announces the packets of an iptables `NFQUEUE` over a netlink socket, and delivers each one when this process
sends its verdict. Rejected: `tc qdisc … netem`, which many kernels lack, above all those of containers and CI.
"""

import contextlib
import heapq
import os
import random
import select
import socket
import struct
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

# The netfilter queue that the script reads. Each network namespace has its own queues, so any number does.
QUEUE = 7

# From linux/netlink.h, linux/netfilter.h and linux/netfilter/nfnetlink_queue.h.
NETLINK_NETFILTER = 12
NLM_F_REQUEST = 1
NLMSG_ERROR = 2
NLA_TYPE_MASK = 0x3FFF
NLA_ALIGNTO = 4
NF_ACCEPT = 1
NFQA_PACKET_HDR = 1
NFQA_VERDICT_HDR = 2
NFQA_CFG_CMD = 1
NFQA_CFG_PARAMS = 2
NFQA_CFG_QUEUE_MAXLEN = 3
NFQNL_CFG_CMD_BIND = 1
NFQNL_COPY_META = 1
# The high byte of a message type is NFNL_SUBSYS_QUEUE.
NFQNL_MSG_PACKET = 0x0300
NFQNL_MSG_VERDICT = 0x0301
NFQNL_MSG_CONFIG = 0x0302

# The kernel's structures. An `x` is a byte that we leave at zero or ignore.
MESSAGE_HEADER = struct.Struct("=IHHI4x")  # nlmsghdr: length, type, flags, sequence number
QUEUE_HEADER = struct.Struct("!2xH")  # nfgenmsg: queue number
ATTRIBUTE_HEADER = struct.Struct("=HH")  # nlattr: length, type
CONFIG_COMMAND = struct.Struct("!B3x")  # nfqnl_msg_config_cmd: command
CONFIG_PARAMETERS = struct.Struct("!4xB")  # nfqnl_msg_config_params: copy mode
VERDICT = struct.Struct("!II")  # nfqnl_msg_verdict_hdr: verdict, packet ID
ERROR = struct.Struct("=i")  # nlmsgerr: negative errno
UINT32 = struct.Struct("!I")

# The sequence number tells which kind of message an error is about. A failed configuration is fatal, because nothing
# would be delayed. A failed verdict only means that the packet is already gone.
CONFIG_SEQUENCE = 1
VERDICT_SEQUENCE = 2
# More packets than a node gets in a second. Beyond that the kernel drops packets, as a full router does.
MAXIMUM_QUEUE_LENGTH = 4096
SOCKET_BUFFER_SIZE = 1024 * 1024
READ_SIZE = 64 * 1024


@dataclass(frozen=True, order=True)
class DelayedPacket:
    due: float
    id: int


class PacketQueue:
    """A netfilter queue."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SOCKET_BUFFER_SIZE)
        self.socket.bind((0, 0))  # Any port ID, and no multicast groups.
        self._send(NFQNL_MSG_CONFIG, NFQA_CFG_CMD, CONFIG_COMMAND.pack(NFQNL_CFG_CMD_BIND))
        self._send(NFQNL_MSG_CONFIG, NFQA_CFG_PARAMS, CONFIG_PARAMETERS.pack(NFQNL_COPY_META))
        self._send(NFQNL_MSG_CONFIG, NFQA_CFG_QUEUE_MAXLEN, UINT32.pack(MAXIMUM_QUEUE_LENGTH))

    def receive(self, timeout: float | None) -> Iterator[int]:
        """Waits for new packets, and yields their IDs."""
        readable, _, _ = select.select([self.socket], [], [], timeout)
        if readable:
            # An error means that the queue has overflowed, and those packets are lost.
            with contextlib.suppress(OSError):
                yield from packet_ids_in_messages(self.socket.recv(READ_SIZE))

    def accept(self, packet_id: int) -> None:
        self._send(NFQNL_MSG_VERDICT, NFQA_VERDICT_HDR, VERDICT.pack(NF_ACCEPT, packet_id))

    def _send(self, message_type: int, attribute_type: int, payload: bytes) -> None:
        attribute = ATTRIBUTE_HEADER.pack(ATTRIBUTE_HEADER.size + len(payload), attribute_type) + payload
        padding = bytes(aligned(len(attribute)) - len(attribute))
        body = QUEUE_HEADER.pack(self.number) + attribute + padding
        sequence = CONFIG_SEQUENCE if message_type == NFQNL_MSG_CONFIG else VERDICT_SEQUENCE
        header = MESSAGE_HEADER.pack(MESSAGE_HEADER.size + len(body), message_type, NLM_F_REQUEST, sequence)
        self.socket.send(header + body)


def aligned(length: int) -> int:
    """Rounds up to netlink's alignment."""
    return (length + NLA_ALIGNTO - 1) // NLA_ALIGNTO * NLA_ALIGNTO


def packet_ids_in_messages(data: bytes) -> Iterator[int]:
    while len(data) >= MESSAGE_HEADER.size:
        length, message_type, _flags, sequence = MESSAGE_HEADER.unpack_from(data)
        body = data[MESSAGE_HEADER.size : length]
        if message_type == NFQNL_MSG_PACKET:
            yield from packet_ids_in_attributes(body[QUEUE_HEADER.size :])
        elif message_type == NLMSG_ERROR and sequence == CONFIG_SEQUENCE:
            [negative_errno] = ERROR.unpack_from(body)
            if negative_errno:
                sys.exit(f"the kernel gives us no queue: {os.strerror(-negative_errno)}")
        # Advance by at least a header, so that a length of 0 cannot cause an endless loop.
        consumed = max(aligned(length), MESSAGE_HEADER.size)
        data = data[consumed:]


def packet_ids_in_attributes(data: bytes) -> Iterator[int]:
    while len(data) >= ATTRIBUTE_HEADER.size:
        length, attribute_type = ATTRIBUTE_HEADER.unpack_from(data)
        if (attribute_type & NLA_TYPE_MASK) == NFQA_PACKET_HDR:
            [packet_id] = UINT32.unpack_from(data, offset=ATTRIBUTE_HEADER.size)
            yield packet_id
        consumed = max(aligned(length), ATTRIBUTE_HEADER.size)
        data = data[consumed:]


def command(minimum_ms: int, maximum_ms: int, seed: int = 0) -> list[str]:
    """The command that runs this script."""
    return [sys.executable, __file__, str(minimum_ms), str(maximum_ms), str(seed)]


def main() -> None:
    minimum_ms, maximum_ms, seed = map(int, sys.argv[1:])
    rng = random.Random(seed)
    queue = PacketQueue(QUEUE)
    heap: list[DelayedPacket] = []
    while True:
        timeout = None
        if heap:
            timeout = max(heap[0].due - time.monotonic(), 0)
        for packet_id in queue.receive(timeout):
            due = time.monotonic() + rng.uniform(minimum_ms, maximum_ms) / 1000
            heapq.heappush(heap, DelayedPacket(due, packet_id))
        while heap and heap[0].due <= time.monotonic():
            packet = heapq.heappop(heap)
            queue.accept(packet.id)


if __name__ == "__main__":
    main()
