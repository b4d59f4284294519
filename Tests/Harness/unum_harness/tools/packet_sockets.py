"""Helps tests that capture traffic with a packet socket to be sure that they have captured all of it."""

import socket
import struct

# Constants of Linux that Python's `socket` module lacks.
ETH_P_ALL = 0x0003
ETH_P_IP = 0x0800
SO_RCVBUFFORCE = 33
SOL_PACKET = 263
PACKET_STATISTICS = 6

MAXIMUM_PACKET_SIZE = 65_536
BUFFER_SIZE = 64 * 2**20


def enlarge_buffer(tap: socket.socket) -> None:
    """Lets the socket hold all the traffic of a test. This needs root."""
    tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_SIZE)


def dropped_packet_count(tap: socket.socket) -> int:
    """How many packets the kernel has dropped because the socket's buffer was full."""
    tpacket_stats = struct.Struct("II")
    statistics = tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, tpacket_stats.size)
    _received, dropped = tpacket_stats.unpack(statistics)
    return int(dropped)
