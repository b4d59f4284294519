"""A stand-in for the socket on which systemd receives a service's notifications. See sd_notify(3)."""

import select
import socket
from collections.abc import Callable

from unum_harness.waiting import DEFAULT_TIMEOUT, until

MAXIMUM_MESSAGE_SIZE = 4096


class NotifySocket:
    """Listens at `address`, the value for NOTIFY_SOCKET. That is a path, or "@" and the name of an abstract socket."""

    def __init__(
        self, address: str, make_socket: Callable[..., socket.socket] = socket.socket, timeout: float = DEFAULT_TIMEOUT
    ) -> None:
        self.address = address
        self._socket = make_socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.settimeout(timeout)
        # For the kernel, an abstract name starts with a null byte.
        self._socket.bind(address.replace("@", "\0"))

    def receive(self) -> str:
        return self._socket.recv(MAXIMUM_MESSAGE_SIZE).decode()

    def await_message(self, message: str) -> None:
        """Skips messages until this one arrives."""
        until(lambda: self.receive() == message, description=f"systemd receives {message!r}")

    def has_message(self) -> bool:
        readable, _, _ = select.select([self._socket], [], [], 0)
        return bool(readable)

    def close(self) -> None:
        self._socket.close()
