"""Loads a node with the clients that cost it the most memory, to check the manifests' limits with and without TLS."""

import contextlib
import re
import socket
from collections.abc import Callable

from unum_harness.client import Connection, request
from unum_harness.commands import run
from unum_harness.node import Node
from unum_harness.processes import Process
from unum_harness.project import IS_SHIPPED
from unum_harness.stamp import Stamp

# The connections that a node accepts above its limit, so that probes get through.
SPARE_CONNECTIONS = 64
# The resident code of the shipped program and its libraries. Other builds are charged the same, because no manifest
# runs them. (A debug build has 37 MiB.)
SHIPPED_CODE_MIB = 23
# Connections are spread over this many source addresses, because a node limits the connections of each client.
SOURCE_COUNT = 200
# The route that accepts the largest bodies.
EVALUATE_FLAG = "POST /ofrep/v1/evaluate/flags/on"
LARGEST_BODY = " " * 65_536
# Headers that bring a request close to the limits of 100 headers and 16 KiB.
PADDING = [f"X-{number}: " + "x" * 110 for number in range(95)]
# The ways in which a client can make a node buffer the most.
WORST_REQUESTS = {
    # The largest head, without its final empty line.
    "heads": request("GET /get", *PADDING).removesuffix(b"\r\n"),
    # The largest body, without its last byte.
    "bodies": request(EVALUATE_FLAG, *PADDING, body=LARGEST_BODY)[:-1],
    # Large responses that the client does not read, with many requests queued behind them.
    "pipelines": request("GET /openapi.json") * 10 + request("GET /livez") * 1500,
}


def peak_with_all_connections_in_use(node: Node, kind: str, connect: Callable[..., Connection]) -> float:
    """Fills the node with watchers and with one `kind` of `WORST_REQUESTS`, and returns its peak memory in MiB."""
    metrics = node.metrics()
    new_stamp = Stamp(node.stamp().generation + 1, value=5)
    watchers = _open_watchers(connect, count=int(metrics["unum_http_watchers_limit"]))
    capacity = int(metrics["unum_http_connections_limit"]) + SPARE_CONNECTIONS
    # One connection stays free for the requests below.
    _send_worst_requests(connect, kind, count=capacity - 1)
    _await_requests_read(node)

    # Every watcher must still get a new stamp.
    response = node.ask(f"POST /notify/{new_stamp.value}/{new_stamp.generation}")
    assert response.status == 200, response
    for watcher in watchers:
        assert any(event.get("id") == str(new_stamp) for event in watcher.events())

    _, port = watchers[0].socket.getpeername()
    return _charged_mib(node.process, port)


def _source(index: int) -> int:
    """The last byte of a connection's source address. 127.0.0.1 stays free for the test's own requests."""
    return 2 + index % SOURCE_COUNT


def _open_watchers(connect: Callable[..., Connection], count: int) -> list[Connection]:
    # While a node streams a response, it may hold the request's head, and one read of pipelined data.
    query_padding = "_&" * 2000
    largest_watch = request(f"GET /watch?members&log&{query_padding}", *PADDING)
    pipelined = request("GET /get", *PADDING)
    watchers = [connect(source=_source(index)).write(largest_watch + pipelined) for index in range(count)]
    for watcher in watchers:
        head = watcher.head()
        assert head.status == 200, head
    return watchers


def _send_worst_requests(connect: Callable[..., Connection], kind: str, count: int) -> None:
    # With small receive buffers, unread responses pile up at the node.
    connections = [connect(source=_source(index), receive_buffer=2048) for index in range(count)]
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.write(WORST_REQUESTS[kind])
    if kind == "pipelines":
        for connection in connections:
            # The node closes most of these connections.
            with contextlib.suppress(OSError):
                # Wait for the first response, and then half-close the TCP socket, bypassing any TLS layer.
                connection.socket.recv(1)
                socket.socket.shutdown(connection.socket, socket.SHUT_WR)


def _await_requests_read(node: Node) -> None:
    """Sends one more large request. A node reads connections in turn, so it has read the others when it responds."""
    if IS_SHIPPED:
        response = node.ask(EVALUATE_FLAG, *PADDING, body=LARGEST_BODY)
        assert response.status in (200, 503), response
    else:
        # A debug build needs nine seconds instead of two, even on an idle machine, so the request may time out (408).
        response = node.ask(EVALUATE_FLAG, *PADDING, body=LARGEST_BODY, timeout=120)
        assert response.status in (200, 408, 503), response


def _socket_buffers_mib(port: int) -> float:
    sockets = run(["ss", "--tcp", "--memory", f"sport = :{port}"])
    # `ss` prints "skmem:(r<received bytes>,…,w<queued bytes>,…)" for each socket.
    buffers = re.findall(r"\(r(\d+),.*,w(\d+),", sockets)
    return sum(int(received) + int(queued) for received, queued in buffers) / 2**20


def _charged_mib(process: Process, port: int) -> float:
    """What counts against a container's limit: the process's own peak memory, its code, and its socket buffers."""
    socket_buffers = _socket_buffers_mib(port)
    assert socket_buffers > 0
    mapped_files = process.memory_mib("RssFile")
    own = process.memory_mib("VmHWM") - mapped_files
    code = mapped_files if IS_SHIPPED else SHIPPED_CODE_MIB
    print(f"{own:.0f} MiB of its own, {code:.0f} MiB of code, and {socket_buffers:.0f} MiB in sockets")
    return own + code + socket_buffers
