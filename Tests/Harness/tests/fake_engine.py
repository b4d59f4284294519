"""An engine that runs fake nodes within this process, and serves them over HTTP.

The nodes have no threads. Each responds in the thread of its client, on the clock of `virtual_time.py`.
"""

import contextlib
import http.server
import json
import select
import socket

from tests.fake_nodes import CorrectNode, CorrectWatch  # noqa: TID251
from unum_harness.chaos import queries
from unum_harness.chaos.engines.base import KEY_FILE_NAME, Engine
from unum_harness.chaos.faults import own_side
from unum_harness.chaos.keys import key_id
from unum_harness.chaos.nodes import INITIAL_STAMP
from unum_harness.chaos.plan import Fault
from unum_harness.chaos.truth import MAIN_SIDE
from unum_harness.stamp import Stamp

NODE_COUNT = 3
BEHIND = json.dumps({"reason": "behind"})
# How long a stopping node still takes writes.
DRAIN_SECONDS = 0.05
# How often a node checks whether it has an event for a watcher.
POLL_INTERVAL = 0.01
# How long a request or a response is in transit. Other threads run meanwhile, so a fault can interrupt a query.
LATENCY = 0.001


class FakeEngine(Engine):
    """The first node is of the given class, and the others are correct."""

    def __init__(self, directory, clock, node_class=CorrectNode, watch_class=CorrectWatch, **options):
        super().__init__(NODE_COUNT, directory, **options)
        first_address, *other_addresses = self.member_addresses()
        self.nodes = [node_class(self, first_address)]
        self.nodes += [CorrectNode(self, address) for address in other_addresses]
        self.clock = clock
        self.watch_class = watch_class
        self.watches = {}

    def up(self):
        for node in range(self.node_count):
            self.reload_keys(node)

    def start(self, node):
        fake = self.nodes[node]
        fake.stamp = fake.stamp_on_disk() if self.has_disks else INITIAL_STAMP
        fake.is_running = True
        self.reload_keys(node)
        fake.gossip()

    def kill(self, *nodes):
        for node in nodes:
            self.nodes[node].is_running = False

    def stop(self, node):
        fake = self.nodes[node]
        fake.is_stopping = True
        self.clock.sleep(DRAIN_SECONDS)
        fake.is_stopping = False
        fake.is_running = False

    def pause(self, node):
        self.nodes[node].is_paused = True

    def resume(self, node):
        self.nodes[node].is_paused = False
        self.nodes[node].gossip()

    def split(self, *nodes):
        for node in nodes:
            self.nodes[node].side = own_side(*nodes)

    def heal(self, *nodes):
        for node in nodes:
            self.nodes[node].side = MAIN_SIDE
            self.nodes[node].gossip()

    # Fakes know only one way to be cut off.
    disconnect = split
    deafen = split
    mute = split
    connect = heal

    def client_address(self, node):
        """Only `FakeSocket` can connect to this."""
        return queries.Address("fake", port=node)

    def exit_status(self, node):
        return None if self.nodes[node].is_running else 0

    def start_watch(self, name, nodes):
        self.watches[name] = self.watch_class([self.nodes[node] for node in nodes])

    def watch_exit_status(self, name):
        return self.watches[name].exit_status

    def watch_output(self, name):
        """A real watch prints warnings among its values, and the run must skip them."""
        return f"{self.watches[name].stamp().value}\nunum: a warning\n"

    def key_file(self, node):
        return self.path(node, "keys") / KEY_FILE_NAME

    def reload_keys(self, node):
        if self.is_encrypted:
            keys = self.key_file(node).read_text().split()
            self.nodes[node].load_keys(keys)

    def logs(self, node):
        """Only the line that a real node logs when it has loaded its keys."""
        if not self.is_encrypted:
            return ""
        primary, *others = self.nodes[node].keys
        line = f"Keys: {key_id(primary)} encrypts all datagrams, and others are dropped"
        if others:
            line += f"; {len(others)} more key is accepted"
        return line

    def unsupported_faults(self):
        return {Fault.SHAPE: "fakes have no packets", Fault.SKEW: "fakes have no clock"}

    # `Engine` requires the following methods, but no test calls them.
    def _not_needed(self, *_):
        raise NotImplementedError

    down = _not_needed
    wipe = _not_needed
    data_directory = _not_needed
    key_directory = _not_needed
    nsenter = _not_needed


class FakeSocket(queries._BoundedSocket):
    """A connection to a fake node. It is one end of a socket pair, so no read waits in real time."""

    def __init__(self, engine):
        client_end, self.node_end = socket.socketpair()
        super().__init__(fileno=client_end.detach())
        self.engine = engine
        self.node = None
        self.handler = None

    def setsockopt(self, *_):
        """Does nothing, because a socket pair has no TCP options."""

    def settimeout(self, _seconds):
        """Does nothing, because the timeout would be in real time."""

    def connect(self, address):
        _host, index = address
        self.node = self.engine.nodes[index]

    def sendall(self, request):
        super().sendall(request)
        self.engine.clock.sleep(LATENCY)
        # Creating the handler serves the request.
        self.handler = Handler(self.node_end, self.node)
        is_stream = self.handler.last_event is not None
        if not is_stream:
            self.node_end.close()
        self.engine.clock.sleep(LATENCY)

    def is_readable(self):
        if not self._has_input():
            self.engine.clock.sleep(POLL_INTERVAL)
            self.handler.continue_stream()
        return self._has_input()

    def _has_input(self):
        readable, _, _ = select.select([self], [], [], 0)
        return bool(readable)

    def close(self):
        self.node_end.close()
        super().close()


class Handler(http.server.BaseHTTPRequestHandler):
    """Its constructor responds to the request that is waiting in the connection."""

    def __init__(self, connection, node):
        self.node = node
        # The last stamp that the client has, if it is a watcher.
        self.last_event = None
        # A fake node raises this error to drop a request.
        with contextlib.suppress(ConnectionAbortedError):
            super().__init__(connection, client_address=None, server=None)

    @property
    def route(self):
        route, _, _query = self.path.partition("?")
        return route

    def do_GET(self):
        if not self.node.is_up:
            return
        if self.is_behind():
            self.respond(503, BEHIND)
        elif self.route == "/get":
            stamp = self.node.read()
            self.respond(200, self.node.response_body(stamp), stamp)
        elif self.route == "/members":
            self.send_members()
        elif self.route == "/watch":
            self.begin_stream()
        elif self.route == "/readyz" and not self.node.is_ready():
            self.respond(503)
        else:
            self.respond(200)

    def do_POST(self):
        if not self.node.is_running:
            return
        value = int(self.route.removeprefix("/set/"))
        if self.is_behind():
            self.node.handle_refused_write(value)
            self.respond(503, BEHIND)
            return
        stamp = self.node.write(value)
        if stamp:
            self.respond(200, json.dumps({"generation": stamp.generation, "value": stamp.value}), stamp)
        else:
            self.respond(503, "not now")

    def is_behind(self):
        """Whether the request has a `?seen=` with a stamp that the node has not reached."""
        _, _, seen = self.path.partition("seen=")
        if not seen:
            return False
        return not self.node.has_reached(Stamp.parse(seen))

    def send_members(self):
        members = []
        for address, status in self.node.member_statuses().items():
            stamp = self.node.member_stamp(address)
            members.append({"address": address, "status": status, "generation": stamp.generation, "value": stamp.value})
        self.respond(200, json.dumps({"members": members}))

    def begin_stream(self):
        _, _, after = self.path.partition("after=")
        self.last_event = Stamp.parse(after)
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()

    def continue_stream(self):
        if not self.node.is_running:
            self.connection.close()
        elif not self.node.is_paused:
            self.send_event()

    def send_event(self):
        stamp = self.node.next_event(self.last_event)
        if stamp:
            event = f"id: {stamp}\nevent: value\ndata: {{}}\n\n"
            chunk = f"{len(event):x}\r\n{event}\r\n"
            self.connection.sendall(chunk.encode())
            self.last_event = stamp

    def respond(self, status, body="", stamp=None):
        self.send_response(status)
        if stamp:
            self.send_header("ETag", f'"{stamp}"')
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        """Turns off the access log."""
