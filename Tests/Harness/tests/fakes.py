"""Small nodes that respond over HTTP as real ones do, and some that lie: the chaos script must find every lie.

They live in this process, and their engine only notes who can reach whom. An honest write is on all nodes within reach
before it is confirmed, so an honest cluster breaks no bound, however small, and a whole run takes about a second.
They have no threads: a node responds in the thread of its client, on the test's clock (virtual_time.py).

Rejected: real nodes with planted bugs. Those take minutes to build, and show a bug only now and then (test_chaos.py).
"""

import http.server
import json
import select
import socket

from unum_harness.chaos import keys, queries
from unum_harness.chaos.engines.base import UDP_PORT, Engine

FIRST = (0, 42)
BEHIND = json.dumps({"reason": "behind"})
# How long a node that is asked to stop still takes writes.
DRAINING = 0.05
# How often a node checks whether there is something new for a watcher.
POLL_INTERVAL = 0.01
# How long a request or a response is on its way. Meanwhile other threads run, so faults also come in the middle of a query.
LATENCY = 0.001


class Honest:
    """An honest node. Liars replace one of its responses."""

    def __init__(self, engine, number):
        self.engine, self.number, self.stamp = engine, number, FIRST
        self.runs, self.paused, self.leaves = True, False, False

    def peers(self):
        return [it for it in self.engine.nodes if it is not self and self.engine.reach(self, it)]

    def merge(self, stamp):
        self.stamp = max(self.stamp, stamp)

    def meet(self):
        """Exchanges what it knows with the nodes that it can reach now."""
        for peer in self.peers():
            self.merge(peer.stamp)
            peer.merge(self.stamp)

    def has_reached(self, seen):
        return self.stamp >= seen

    def refuse(self, value):
        """What it does with a write for which it is behind."""

    def get(self):
        return self.stamp

    def set(self, value):
        """The stamp that confirms a write; None refuses it."""
        self.stamp = stamp = (self.stamp[0] + 1, value)
        self.meet()
        return stamp

    def members(self):
        """Pairs of an address and a status."""
        alive = {self, *self.peers()}
        return [(self.engine.gossip_address(it.number), "alive" if it in alive else "dead") for it in self.engine.nodes]

    def told(self, address):
        """The stamp that it says a member holds."""
        return next((it.stamp for it in self.engine.nodes if self.engine.gossip_address(it.number) == address), FIRST)

    def text(self):
        """Its response to a read, beside the stamp in the header."""
        return None

    def event(self, seen):
        """The stamp that it sends to a watcher that has this one; None if there is nothing new."""
        return self.stamp if self.stamp > seen else None

    def on_disk(self):
        """What it finds on its disk when it starts again."""
        return self.stamp

    def read_keys(self, ring):
        """Returns the keys that it uses from then on, of those in its file."""
        return ring


class InventsValues(Honest):
    """Every fifth time it has a value that nobody wrote."""

    gets = 0

    def get(self):
        self.gets += 1
        return (self.stamp[0] + 1, 7) if self.gets % 5 == 0 else self.stamp


class InventsTimers(Honest):
    """Its stamps have a timer that nobody set."""

    def get(self):
        return (*self.stamp, 1000, 7)


class InventsMemberStamps(Honest):
    """It says of others that they hold what nobody wrote."""

    def told(self, address):
        return (3, 7)


class BodyContradictsHeader(Honest):
    """The text of its responses has a different value from their header."""

    def text(self):
        return "7"


class SkipsGenerations(Honest):
    """It raises the generation by a thousand with each write."""

    def set(self, value):
        self.stamp = stamp = (self.stamp[0] + 1000, value)
        self.meet()
        return stamp


class DropsReads(Honest):
    """It responds to one read of ten."""

    gets = 0

    def get(self):
        self.gets += 1
        if self.gets % 10:
            raise ConnectionAbortedError
        return self.stamp


class IgnoresMemberStamps(Honest):
    """It never learns what the others hold."""

    def told(self, address):
        return FIRST


class ConfirmsOldGenerations(Honest):
    """It confirms writes with a stamp below the one that it holds, and forgets them."""

    def set(self, value):
        if self.stamp[0] < 5:
            return super().set(value)
        return (self.stamp[0] - 3, value)


class ReusesGenerations(Honest):
    """It confirms greater values without a new generation, in place of the write that it held."""

    def set(self, value):
        if value <= self.stamp[1] or self.stamp[0] < 5:
            return super().set(value)
        self.stamp = stamp = (self.stamp[0], value)
        self.meet()
        return stamp


class RefusesWrites(Honest):
    """It takes only every other write."""

    refuses = False

    def set(self, value):
        self.refuses = not self.refuses
        return None if self.refuses else super().set(value)


class DropsWrites(RefusesWrites):
    """It closes the connection instead of responding to every other write."""

    def set(self, value):
        if (stamp := super().set(value)) is None:
            raise ConnectionAbortedError
        return stamp


class FlapsMembers(Honest):
    """For four of every five moments it lists its live peers as dead: too briefly for any bound."""

    MOMENT = 0.1

    def members(self):
        lies = int(self.engine.clock.monotonic() / self.MOMENT) % 5 != 0
        return [
            (address, "dead" if lies and address != self.engine.gossip_address(self.number) else status)
            for address, status in super().members()
        ]


class InventsMembers(Honest):
    """It lists fifty members that do not exist."""

    def members(self):
        return super().members() + [(f"10.77.0.{number}", "alive") for number in range(200, 250)]


class KeepsMembersDead(Honest):
    """It never learns that a dead member is alive again."""

    buried = frozenset()

    def members(self):
        listed = super().members()
        self.buried = self.buried | {address for address, status in listed if status == "dead"}
        return [(address, "dead" if address in self.buried else status) for address, status in listed]


class SkipsHandover(Honest):
    """It keeps to itself what it takes after it was asked to stop."""

    def set(self, value):
        if not self.leaves:
            return super().set(value)
        self.stamp = (self.stamp[0] + 1, value)
        return self.stamp


class RespondsLate(Honest):
    """It responds with what is true, but later than it may."""

    def get(self):
        self.engine.clock.sleep(0.7)
        return self.stamp


class ForgetsValue(Honest):
    """Every fifth time it is back at the value that it began with."""

    gets = 0

    def get(self):
        self.gets += 1
        return FIRST if self.gets % 5 == 0 else self.stamp


class SendsOldEvents(Honest):
    """It sends watchers whatever they do not have, even if it is older."""

    def event(self, seen):
        return self.stamp if self.stamp != seen else None


class StopsSendingEvents(Honest):
    """It sends a watcher the first new value, and none after that."""

    def event(self, seen):
        return super().event(seen) if seen == FIRST else None


class InventsEvents(Honest):
    """It sends watchers what nobody wrote."""

    def event(self, seen):
        return (seen[0] + 1, 7)


class IgnoresSeen(Honest):
    """It serves a client that has seen a later stamp."""

    def has_reached(self, seen):
        return True


class MergesSeen(Honest):
    """It adopts the stamp that a client has seen."""

    def has_reached(self, seen):
        self.merge(seen)
        return True


class AlwaysBehind(Honest):
    """It says that it is behind a stamp that it holds."""

    def has_reached(self, seen):
        return False


class WritesWhileBehind(Honest):
    """It makes the write that it refuses."""

    def refuse(self, value):
        self.set(value)


class IgnoresDisk(Honest):
    """It never looks at its disk."""

    def on_disk(self):
        return FIRST


class ConfirmsBeforeSync(Honest):
    """It confirms a write before that is on its disk, and so the last one is missing there."""

    stored = FIRST

    def set(self, value):
        self.stored = self.stamp
        return super().set(value)

    def on_disk(self):
        return self.stored


class KeepsOldKeys(Honest):
    """It keeps the keys that it began with."""

    first = None

    def read_keys(self, ring):
        self.first = self.first or ring
        return self.first


class NeverReady(Honest):
    """It takes part in everything and calls itself unready."""

    ready = 503


class RarelyReady(Honest):
    """It is ready for 0.4 s of each second: often enough for any bound, and long enough for a slow observer to see it."""

    @property
    def ready(self):
        return 200 if self.engine.clock.monotonic() % 1 < 0.4 else 503


class HonestWatch:
    """Stands in for `unum watch`."""

    status = None

    def __init__(self, nodes):
        self.nodes = nodes

    def stamp(self):
        return max(node.stamp for node in self.nodes)


class FrozenWatch(HonestWatch):
    def stamp(self):
        return FIRST


class RisingWatch(HonestWatch):
    """It keeps a stamp that its cluster has lost."""

    greatest = FIRST

    def stamp(self):
        self.greatest = max(self.greatest, super().stamp())
        return self.greatest


class EndedWatch(HonestWatch):
    """It has the right value, but has exited."""

    status = 0


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds to the request that is waiting in the connection."""

    def __init__(self, connection, node):
        self.node = node
        # The last stamp that the client has, if it is a watcher.
        self.watched = None
        super().__init__(connection, client_address=None, server=None)

    def do_GET(self):
        node, path = self.node, self.path.split("?")[0]
        if not node.runs or node.paused:
            return
        if self.is_behind():
            self.respond(503, BEHIND)
        elif path == "/get":
            try:
                stamp = node.get()
            except ConnectionAbortedError:
                return
            self.respond(200, node.text() or str(stamp[1]), ETag=f'"{".".join(map(str, stamp))}"')
        elif path == "/members":
            listed = [(address, status, *node.told(address)) for address, status in node.members()]
            self.respond(
                200,
                json.dumps(
                    {
                        "members": [
                            {
                                "address": f"{address}:{UDP_PORT}",
                                "status": status,
                                "generation": generation,
                                "value": value,
                            }
                            for address, status, generation, value in listed
                        ]
                    }
                ),
            )
        elif path == "/watch":
            self.watched = tuple(map(int, self.headers["Last-Event-ID"].split(".")))
            self.respond(200, "", **{"Transfer-Encoding": "chunked"})
        else:
            self.respond(getattr(node, "ready", 200) if path == "/readyz" else 200, "")

    def is_behind(self):
        seen = self.path.partition("seen=")[2]
        return seen and not self.node.has_reached(tuple(map(int, seen.split("."))))

    def continue_stream(self):
        if not self.node.runs:
            self.connection.close()
        elif not self.node.paused:
            self.send_event()

    def send_event(self):
        if stamp := self.node.event(self.watched):
            event = f"id: {stamp[0]}.{stamp[1]}\nevent: value\ndata: {{}}\n\n"
            self.connection.sendall(f"{len(event):x}\r\n{event}\r\n".encode())
            self.watched = stamp

    def do_POST(self):
        node = self.node
        if not node.runs:
            return
        value = int(self.path.split("?")[0].removeprefix("/set/"))
        if self.is_behind():
            node.refuse(value)
            return self.respond(503, BEHIND)
        try:
            stamp = node.set(value)
        except ConnectionAbortedError:
            return
        if stamp is None:
            self.respond(503, "not now")
        else:
            self.respond(200, json.dumps({"generation": stamp[0], "value": stamp[1]}), ETag=f'"{stamp[0]}.{stamp[1]}"')

    def respond(self, status, text, **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        """What a node was asked is of no interest."""


class Socket(queries._BoundedSocket):
    """The script's connection to a fake. What one socket of a pair sends is at the other at once, so no read waits in real time."""

    def __init__(self, engine):
        own_end, self.node_end = socket.socketpair()
        super().__init__(fileno=own_end.detach())
        self.engine = engine
        self.node = self.handler = None

    def setsockopt(self, *_):
        """A pair has none of TCP's options."""

    def settimeout(self, _seconds):
        """This would be a deadline in real time."""

    def connect(self, address):
        _, number = address
        self.node = self.engine.nodes[number]

    def sendall(self, request):
        super().sendall(request)
        self.engine.clock.sleep(LATENCY)
        self.handler = Handler(self.node_end, self.node)
        if self.handler.watched is None:
            self.node_end.close()
        self.engine.clock.sleep(LATENCY)

    def is_readable(self):
        if not self._has_input():
            self.engine.clock.sleep(POLL_INTERVAL)
            self.handler.continue_stream()
        return self._has_input()

    def _has_input(self):
        return select.select([self], [], [], 0)[0]

    def close(self):
        self.node_end.close()
        super().close()


class FakeEngine(Engine):
    """Runs honest nodes and one that may lie: the first."""

    def __init__(self, kind, directory, clock, count=3, keeps=False, encrypts=False, watch_kind=HonestWatch):
        super().__init__(count, directory, keeps, encrypts)
        self.nodes = [(kind if number == 0 else Honest)(self, number) for number in range(count)]
        self.sides = [0] * count
        self.clock = clock
        self.watch_kind = watch_kind
        # For each node the keys in its file, and what it logs about those that it uses.
        self.files, self.taken = [[]] * count, [""] * count

    def reach(self, one, other):
        return (
            one.runs
            and other.runs
            and not (one.paused or other.paused)
            and (self.sides[one.number] == self.sides[other.number])
        )

    def up(self):
        for node in self.nodes:
            self.hang_up(node.number)

    def start(self, node):
        self.nodes[node].stamp = self.nodes[node].on_disk() if self.keeps else FIRST
        self.nodes[node].runs = True
        self.hang_up(node)
        self.nodes[node].meet()

    def kill(self, *nodes):
        for node in nodes:
            self.nodes[node].runs = False

    def stop(self, node):
        self.nodes[node].leaves = True
        self.clock.sleep(DRAINING)
        self.nodes[node].runs = self.nodes[node].leaves = False

    def pause(self, node):
        self.nodes[node].paused = True

    def resume(self, node):
        self.nodes[node].paused = False
        self.nodes[node].meet()

    def split(self, *nodes):
        for node in nodes:
            self.sides[node] = 1 + min(nodes)

    def heal(self, *nodes):
        for node in nodes:
            self.sides[node] = 0
            self.nodes[node].meet()

    def disconnect(self, node):
        self.split(node)

    deafen = mute = disconnect

    def connect(self, node):
        self.heal(node)

    def client_address(self, node):
        """Only `Socket` can connect to this."""
        return "fake", node

    def ended(self, node):
        return None if self.nodes[node].runs else 0

    def start_watch(self, name, nodes):
        self.watches[name] = self.watch_kind([self.nodes[node] for node in nodes])

    def watch_ended(self, name):
        return self.watches[name].status

    def watch_output(self, name):
        return f"{self.watches[name].stamp()[1]}\nunum: a warning\n"

    def give_keys(self, node, keys):
        self.files[node] = keys

    def hang_up(self, node):
        if self.encrypts:
            first, *others = self.nodes[node].read_keys(self.files[node])
            self.taken[node] = f"Keys: {keys.name(first)} encrypts all datagrams, and others are dropped" + (
                f"; {len(others)} more key is accepted" if others else ""
            )

    def logs(self, node):
        return self.taken[node]

    def cannot(self):
        return {"shape": "fakes have no packets", "skew": "fakes have no clock"}
