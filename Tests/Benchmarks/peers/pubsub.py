"""Servers that send each write to many subscribers. Each `start_` function makes room for `count` subscribers."""

import dataclasses
from collections.abc import Callable

from scenarios.measuring import PROGRAM, compile_c
from unum_harness.client import request
from unum_harness.commands import Argument, require_tool
from unum_harness.hosts.namespaces import Host
from unum_harness.processes import Process

# Each server has a host to itself, so all can use Unum's port.
PORT = 8080
# For the writer and the reader.
SPARE_CONNECTIONS = 100
# nginx runs as a single process, so that the measured process accounts for all CPU time and memory.
NCHAN_CONFIG = """
load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections %(connections)d; }
http {
  access_log off;
  keepalive_requests 1000000;
  server {
    listen %(port)d;
    location /watch { nchan_subscriber eventsource; nchan_channel_id value; }
    location /set { nchan_publisher; nchan_channel_id value; }
    location /get { return 200 1; }
  }
}
"""


@dataclasses.dataclass(frozen=True)
class Exchange:
    """A request, and the part of the response that shows success."""

    request: bytes
    confirmation: bytes = b"200 OK"


HTTP_WATCH = Exchange(request("GET /watch", "Accept: text/event-stream"))
HTTP_GET = Exchange(request("GET /get"))


@dataclasses.dataclass(frozen=True)
class Server:
    """A running server, and its protocol."""

    process: Process
    encode_write: Callable[[int], bytes]
    subscribe: Exchange = HTTP_WATCH
    read: Exchange = HTTP_GET
    polls: bool = False  # Whether subscribers use long polls instead of streams.


def payload(value: int) -> str:
    """The data of Unum's event, so that all servers send messages of the same size."""
    return f'{{"generation":10,"text":"{value}","value":{value}}}'


def set_request(value: int) -> bytes:
    return request(f"POST /set/{value}")


def spawn(host: Host, *command: Argument) -> Process:
    return host.spawn(command, log=host.sandbox.directory / "log")


def start_bare(host: Host, count: int) -> Server:
    program = compile_c("peers/broadcaster.c", host.sandbox.directory)
    process = spawn(host, program, PORT)
    return Server(process, encode_write=set_request)


def start_redis(host: Host, count: int) -> Server:
    options = ("--port", PORT, "--maxclients", count + SPARE_CONNECTIONS, "--protected-mode", "no", "--save", "")
    return Server(
        process=spawn(host, require_tool("redis-server"), *options),
        encode_write=lambda value: f"PUBLISH value '{payload(value)}'\r\n".encode(),
        subscribe=Exchange(b"SUBSCRIBE value\r\n", confirmation=b":1\r\n"),  # One subscription.
        read=Exchange(b"GET value\r\n", confirmation=b"$-1"),  # No such key.
    )


def start_nchan(host: Host, count: int) -> Server:
    # nginx closes idle connections once fewer than a sixteenth are free.
    reserve = count // 8
    config = host.sandbox.directory / "nginx.conf"
    config.write_text(NCHAN_CONFIG % {"connections": count + reserve + SPARE_CONNECTIONS, "port": PORT})
    return Server(
        process=spawn(host, require_tool("nginx"), "-e", "stderr", "-p", host.sandbox.directory, "-c", config),
        encode_write=lambda value: request("POST /set", body=payload(value)),
    )


def start_nats(host: Host, count: int) -> Server:
    return Server(
        process=spawn(host, require_tool("nats-server"), "--port", PORT),
        encode_write=lambda value: f"PUB value {len(payload(value))}\r\n{payload(value)}\r\n".encode(),
        subscribe=Exchange(b'CONNECT {"verbose":false}\r\nSUB value 1\r\nPING\r\n', confirmation=b"PONG"),
        read=Exchange(b"PING\r\n", confirmation=b"PONG"),
    )


def start_unum_for_streams(host: Host, count: int) -> Server:
    node = host.start("--watchers", count + SPARE_CONNECTIONS, program=PROGRAM)
    node.await_writable()
    return Server(node.process, encode_write=set_request)


def start_unum_for_polls(host: Host, count: int) -> Server:
    server = start_unum_for_streams(host, count)
    return dataclasses.replace(server, subscribe=HTTP_GET, polls=True)
