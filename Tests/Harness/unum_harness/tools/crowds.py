"""The crowds of clients that cost a node the most memory, for checking the manifests' limits with and without TLS."""

import contextlib
import re
import socket

from unum_harness.client import request
from unum_harness.commands import run
from unum_harness.project import IS_SHIPPED
from unum_harness.waiting import PATIENCE

# The connections that a node accepts above its limit, so that probes get through.
SPARE = 64
# The mebibytes of the shipped program and its libraries that become resident. They stand in for the code of other builds: a debug
# build has 37, but no manifest runs one.
SHIPPED_CODE = 23
# The route that takes the largest bodies.
FLAG = "POST /ofrep/v1/evaluate/flags/on"
# Fields that bring a request close to the limits of 100 fields and 16 KiB.
PADDING = [f"X-{number}: " + "x" * 110 for number in range(95)]
# What a client can make a node hold: the largest head, the largest body, and responses that it does not read with requests behind them.
WORST = {
    "heads": request("GET /get", *PADDING)[:-2],
    "bodies": request(FLAG, *PADDING, body=" " * 65_536)[:-1],
    "pipelines": request("GET /openapi.json") * 10 + request("GET /livez") * 1500,
}


def peak_with_all_connections_in_use(node, kind, connect):
    """The most mebibytes of the node and its sockets, with the largest requests on watchers' connections, and this kind on others."""
    metrics = node.metrics()
    watchers, others = int(metrics["unum_http_watchers_limit"]), int(metrics["unum_http_connections_limit"]) + SPARE - 1
    # A node may keep the fields of a request for as long as it responds to it, and one read behind it.
    watch = request("GET /watch?members&log&" + "_&" * 2000, *PADDING) + request("GET /get", *PADDING)
    streams = [connect(machine=2 + number % 200).write(watch) for number in range(watchers)]
    assert all(stream.head().status == 200 for stream in streams)
    crowd = [connect(machine=2 + number % 200, window=2048) for number in range(others)]
    for connection in crowd:
        with contextlib.suppress(OSError):
            connection.write(WORST[kind])
    if kind == "pipelines":
        for connection in crowd:
            # The node closes most of them.
            with contextlib.suppress(OSError):
                connection.socket.recv(1)
                socket.socket.shutdown(connection.socket, socket.SHUT_WR)
    # The node reads its connections in turn, so it has read the others by the time that it responds to this. That takes the shipped
    # program a second or two. A debug build needs nine on an idle machine, so there this request may miss its own deadline.
    status = node.ask(FLAG, *PADDING, body=" " * 65_536, within=PATIENCE if IS_SHIPPED else 120).status
    assert status in (200, 503) or status == 408 and not IS_SHIPPED, status
    assert node.ask("POST /notify/5/5").status == 200
    assert all(any(event.get("id") == "5.5" for event in stream.events()) for stream in streams)
    return charged_mebibytes(node.process, port=streams[0].socket.getpeername()[1])


def charged_mebibytes(process, port):
    """What counts against a container's limit: the peak of the process's own memory, its code, and the buffers of the port's sockets."""
    sockets = run(["ss", "--tcp", "--memory", f"sport = :{port}"])
    kernel = sum(int(read) + int(written) for read, written in re.findall(r"\(r(\d+),.*,w(\d+),", sockets)) / 2**20
    assert kernel > 0
    mapped = process.mebibytes("RssFile")
    own, code = process.mebibytes() - mapped, mapped if IS_SHIPPED else SHIPPED_CODE
    print(f"{own:.0f} MiB of its own, {code:.0f} MiB of code, and {kernel:.0f} MiB in sockets")
    return own + code + kernel
