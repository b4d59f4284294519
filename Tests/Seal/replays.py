"""An attacker without a key has recorded datagrams, and sends them again: at once and later, to their receiver and to others,
from its own address and from a member's. No value, member or readiness may change.

Usually nothing comes back. The exception is a datagram that the node has not seen before, because it was for another node or
for an earlier process. It opens, and the attacker may get what every stranger gets: a sealed answer, no longer than the
question.
"""

import random
import socket
import struct
import subprocess
import time

from datagrams import CLEAR, SEALED, VERSION
from nodes import NODES, refused, state, statuses
from proxy import expect, plainly
from waiting import eventually

ATTACKER = "10.0.0.9"
# A node of another cluster, with the same key.
NEIGHBOUR = "10.0.0.8"
GOSSIP_PORT = 7946
# The hop limit tells the attacker's packets from those of the nodes, whose addresses it may use.
HOPS = 7
# As many as a node's socket has room for at once.
MOST = 60
# Why a seal refuses datagrams. Nodes refuse some of each other's for other reasons, such as answers that come too late.
REASONS = ("oversized", "malformed", "sealed", "unsealed", "forged", "replayed")


class Attacker:
    def __init__(self, nodes):
        self.nodes = nodes
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((ATTACKER, GOSSIP_PORT))
        self.socket.setblocking(False)
        self.liar = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)

    def send(self, target, datagrams, source=ATTACKER):
        """Sends them from this address. Returns how many the node refused for which reason, and what came back."""
        before, states = refused(target), self.states()
        # The last one is sealed, and too long. Once the node has counted it, it has handled all before it.
        for datagram in [*datagrams, bytes([VERSION, SEALED]) + bytes(1400)]:
            self.liar.sendto(packet(source, target, datagram), (target, 0))
        eventually("the node refuses the last datagram", lambda: refused(target)["oversized"] > before["oversized"])
        after = refused(target)
        expect(f"what the nodes hold after datagrams to {target}", self.states(), states)
        before["oversized"] += 1
        counts = {reason: after[reason] - before[reason] for reason in REASONS if after[reason] > before[reason]}
        return counts, self.answers()

    def states(self):
        return [state(node) for node in self.nodes.processes if self.nodes.runs(node)]

    def answers(self):
        found = []
        while True:
            try:
                found.append(self.socket.recv(65536))
            except BlockingIOError:
                return found

    def expect_silence(self, what, target, datagrams, *reasons):
        counts, answers = self.send(target, datagrams)
        expect(f"wrong reasons to refuse {what}", set(counts) - set(reasons), set())
        expect(f"refused and answered datagrams {what}", (sum(counts.values()), len(answers)), (len(datagrams), 0))
        print(f"{what}: {len(datagrams)} datagrams, all refused in silence")

    def expect_no_amplification(self, what, target, datagrams, key):
        """Sends what the node has not seen, half of it from a member's address, and then all again. Returns the number of
        answers.
        """
        own, others = datagrams[::2], datagrams[1::2]
        _, answers = self.send(target, own)
        expect(f"answers without a seal to datagrams {what}", [answer for answer in answers if not key.open(answer)], [])
        sizes = [sum(map(len, some)) for some in (own, answers)]
        expect(f"whether more bytes came back than went to the node {what}: {sizes}", sizes[1] > sizes[0], False)
        self.send(target, others, NODES[0])
        print(f"{what}: {len(datagrams)} datagrams, {len(answers)} answers, all sealed")
        self.expect_silence(f"{what}, again", target, datagrams, "replayed")
        return len(answers)


def packet(source, target, datagram):
    """The kernel fills in the length and the checksum of IPv4; UDP needs none."""
    addresses = socket.inet_aton(source) + socket.inet_aton(target)
    header = struct.pack(">BBHHHBBH", 0x45, 0, 0, 0, 0, HOPS, socket.IPPROTO_UDP, 0) + addresses
    return header + struct.pack(">HHHH", GOSSIP_PORT, GOSSIP_PORT, len(datagram) + 8, 0) + datagram


def check_replays(nodes, recorder, old, new):
    """The old key opened datagrams earlier, and the new one does so now."""
    attacker, (first, target, third) = Attacker(nodes), NODES

    def recorded(key, **fields):
        return [datagram.bytes for datagram in recorder.datagrams() if CLEAR.unpack_from(datagram.bytes)[3] == key.name
                and all(getattr(datagram, field) == value for field, value in fields.items())][-MOST:]

    eventually("there is enough to send again", lambda: min(
        len(recorded(new, source=source, target=other)) for source in NODES for other in NODES if source != other) > 9)
    attacker.expect_silence("of an old key", target, recorded(old, source=first, target=target), "sealed")
    latest = recorded(new, target=target)
    attacker.expect_silence("sent again at once", target, latest, "replayed")
    time.sleep(1)
    attacker.expect_silence("sent again after a second", target, latest, "replayed")
    # The attacker is on the machine of the nodes, and a node takes its own datagrams for its own if they come from there.
    attacker.expect_no_amplification("sent back", target, recorded(new, source=target), new)
    attacker.expect_no_amplification("for another node", target, recorded(new, source=first, target=third), new)
    whole, generator = recorded(new, source=first, target=target)[-1], random.Random(1)
    attacker.expect_silence("that are cut", target, [whole[:size] for size in range(0, len(whole), len(whole) // MOST + 1)],
                            "unsealed", "malformed", "forged")
    attacker.expect_silence("of random bytes", target, [generator.randbytes(generator.randrange(1232)) for _ in range(MOST)],
                            "unsealed", "malformed", "sealed")

    before, own = recorded(new, source=first, target=target), recorded(new, source=target)
    nodes.restart(target)
    nodes.await_ready()
    attacker.expect_silence("from before the receiver's restart", target, before, "replayed")
    attacker.expect_no_amplification("of the receiver's last process", target, own, new)

    subprocess.run(["ip", "addr", "add", f"{NEIGHBOUR}/32", "dev", "lo"], check=True)
    nodes.start(NEIGHBOUR, "--key-file", nodes.keys, "--cluster", "other", seeds=["none"])
    eventually("the other cluster's node is ready", lambda: plainly(NEIGHBOUR, "/readyz") == 200)
    attacker.expect_no_amplification("for another cluster", NEIGHBOUR, recorded(new, source=first, target=target), new)
    nodes.kill(NEIGHBOUR)

    gone = recorded(new, source=third, target=target)
    nodes.kill(third)
    nodes.restart(target)
    eventually("one member is gone", lambda: [statuses(node) for node in (first, target)] == [
        ["alive", "alive", "dead"], ["alive", "alive"]])
    # If no answer came, the earlier silence could mean that the attacker cannot receive at all.
    expect("whether the attacker gets answers",
           attacker.expect_no_amplification("of a member that is gone", target, gone, new) > 0, True)
