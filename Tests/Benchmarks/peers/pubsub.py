"""Servers that send one write to many subscribers. Each function starts one for `count` subscribers, and says how to talk to it."""

from collections.abc import Callable
from typing import NamedTuple

from scenarios.measuring import PROGRAM, compile_c
from unum_harness.client import request
from unum_harness.commands import require_tool
from unum_harness.processes import Process

# Each server has a host to itself, so all can use Unum's port.
PORT = 8080
# Connections beyond the subscribers', for the writer and the reader.
SPARE = 100
# One process, so that it has all of the processor time and the memory.
NCHAN = """
load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections %d; }
http {
  access_log off;
  keepalive_requests 1000000;
  server {
    listen %d;
    location /watch { nchan_subscriber eventsource; nchan_channel_id value; }
    location /set { nchan_publisher; nchan_channel_id value; }
    location /get { return 200 1; }
  }
}
"""


class Exchange(NamedTuple):
    """A request, and a part of its response."""

    request: bytes
    confirmation: bytes = b"200 OK"


class Server(NamedTuple):
    process: Process
    subscribe: Exchange = Exchange(request("GET /watch", "Accept: text/event-stream"))
    read: Exchange = Exchange(request("GET /get"))
    write: Callable[[int], bytes] = lambda value: request(f"POST /set/{value}")
    polls: bool = False


def payload(value):
    """The data of Unum's event."""
    return f'{{"generation":10,"text":"{value}","value":{value}}}'


def spawn(host, *command):
    return host.spawn(command, log=host.sandbox.directory / "log")


def bare(host, count):
    return Server(spawn(host, compile_c("peers/broadcaster.c", host.sandbox.directory), PORT))


def redis(host, count):
    return Server(
        spawn(
            host,
            require_tool("redis-server"),
            "--port",
            PORT,
            "--maxclients",
            count + SPARE,
            "--protected-mode",
            "no",
            "--save",
            "",
        ),
        subscribe=Exchange(b"SUBSCRIBE value\r\n", b":1\r\n"),
        read=Exchange(b"GET value\r\n", b"$-1"),
        write=lambda value: f"PUBLISH value '{payload(value)}'\r\n".encode(),
    )


def nchan(host, count):
    # nginx closes idle connections once fewer than a sixteenth are free.
    (host.sandbox.directory / "nginx.conf").write_text(NCHAN % (count + count // 8 + SPARE, PORT))
    return Server(
        spawn(host, require_tool("nginx"), "-e", "stderr", "-p", host.sandbox.directory, "-c", "nginx.conf"),
        write=lambda value: request("POST /set", body=payload(value)),
    )


def nats(host, count):
    return Server(
        spawn(host, require_tool("nats-server"), "--port", PORT),
        subscribe=Exchange(b'CONNECT {"verbose":false}\r\nSUB value 1\r\nPING\r\n', b"PONG"),
        read=Exchange(b"PING\r\n", b"PONG"),
        write=lambda value: f"PUB value {len(payload(value))}\r\n{payload(value)}\r\n".encode(),
    )


def unum_streams(host, count):
    return Server(host.start("--watchers", count + SPARE, program=PROGRAM).await_writable().process)


def unum_polls(host, count):
    return unum_streams(host, count)._replace(subscribe=Exchange(request("GET /get")), polls=True)
