"""Records every datagram of three real nodes, and opens them with another implementation of seals (`datagrams.py`). Meanwhile
somebody writes, the key changes, and a node restarts. Then it sends recorded datagrams again (`replays.py`).

    python3 -B Tests/Seal/open.py PROGRAM

It needs root and the library `cryptography`, and restarts itself in namespaces of its own.
"""

import collections
import os
import pathlib
import re
import secrets
import socket
import struct
import subprocess
import sys
import tempfile
import threading

from datagrams import CLEAR, NONCE, PLAIN, SEALED, VERSION, Key, cluster_hash
from nodes import NODES, Nodes
from proxy import enter, expect, network
from replays import ATTACKER, HOPS, check_replays
from waiting import eventually

SWIFT_TESTS = pathlib.Path(__file__).resolve().parents[1] / "UnumTests" / "SealTests.swift"
# Long numbers, so that random bytes do not contain them.
VALUES = [0x5EA1_0000_DA7A_0001, -0x5EA1_0000_DA7A_0002, 0x5EA1_0000_DA7A_0003]
# Numbers of Linux that Python has no names for.
ETH_P_IP, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 0x0800, 33, 263, 6
# At its start, a node sends itself eight random bytes, to see whether its socket works.
TRIAL_SIZE = 8


class Datagram:
    """What was in a packet of IPv4 and UDP."""

    def __init__(self, packet):
        self.source, self.target = (socket.inet_ntoa(packet[start:start + 4]) for start in (12, 16))
        self.bytes = packet[(packet[0] & 15) * 4 + 8:]


class Recorder:
    """Keeps all UDP datagrams from now on, but for the attacker's."""

    def __init__(self):
        # With all protocols, each packet would come twice on this interface: as it leaves, and as it arrives.
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_IP))
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 26)
        self.all = []
        threading.Thread(target=self.record, daemon=True).start()

    def record(self):
        while True:
            packet = self.socket.recv(65536)
            if packet[9] == socket.IPPROTO_UDP and packet[8] != HOPS:
                self.all.append(Datagram(packet))

    def datagrams(self):
        """All that nodes have sent."""
        return [datagram for datagram in list(self.all)
                if datagram.source != datagram.target or len(datagram.bytes) != TRIAL_SIZE]

    def missed(self):
        """How many packets the kernel had no room for."""
        return struct.unpack("II", self.socket.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))[1]


def check_known_answer():
    """Opens the known-answer datagram that the Swift tests check the program against."""
    literals = re.search(r'let golden =((?:[\s+]*"[0-9a-f]+")+)', SWIFT_TESTS.read_text(encoding="utf-8"))[1]
    golden = bytes.fromhex("".join(re.findall("[0-9a-f]+", literals)))
    key = Key(bytes(range(1, 33)))
    expect("the name of the known key", CLEAR.unpack_from(golden)[3], key.name)
    plain = key.open(golden)
    expect("whether the known datagram opens", plain is not None, True)
    expect("the stamp in the known datagram", stamp_in(plain), (3, 5))


def stamp_in(plain):
    """The generation and the value in a datagram, which must begin as the wire format says."""
    expect("version, flags and cluster", PLAIN.unpack_from(plain)[:3], (VERSION, 0, cluster_hash("unum")))
    return PLAIN.unpack_from(plain)[-2:]


def live(nodes, recorder, keys):
    """What happens meanwhile: writes, a rotation in three steps, and a restart."""
    def write(value, key):
        stamp = nodes.write(value)
        eventually(f"all nodes send {value} with the key {key.name.hex()}", lambda: {
            (node, stamp) for node in NODES} <= {(datagram.source, stamp_in(plain)) for datagram in recorder.datagrams()
                                                 if (plain := key.open(datagram.bytes))})

    write(VALUES[0], keys[0])
    nodes.use(keys[0], keys[1])
    write(VALUES[1], keys[0])
    nodes.use(keys[1], keys[0])
    nodes.use(keys[1])
    nodes.restart(NODES[2])
    nodes.await_ready()
    write(VALUES[2], keys[1])


def check_datagrams(datagrams, keys):
    """Each one opens with the key that it names and with no other, and shows nothing to somebody without it."""
    hidden = {value.to_bytes(8, "big", signed=True) for value in VALUES} | {name.encode() for name in NODES}
    found, used, by_key = set(), collections.Counter(), collections.Counter()
    for datagram in datagrams:
        version, flags, cluster, name, boot, counter, _ = CLEAR.unpack_from(datagram.bytes)
        expect("the clear header", (version, flags, cluster), (VERSION, SEALED, cluster_hash("unum")))
        expect("what a datagram shows", [piece for piece in hidden if piece in datagram.bytes], [])
        opened = {key: plain for key in keys if (plain := key.open(datagram.bytes)) is not None}
        expect("the keys that open a datagram", [key.name for key in opened], [name])
        (key, plain), = opened.items()
        found |= {piece for piece in hidden if piece in plain}
        by_key[name] += 1
        used["boot id and counter", boot, counter] += 1
        used["key and nonce", key.process_key(datagram.bytes), datagram.bytes[NONCE]] += 1
    expect("what came twice", [what for what, count in used.items() if count > 1], [])
    # Otherwise it would prove nothing that they are not in the clear.
    expect("what no datagram had in it", hidden - found, set())
    print(f"opened all of {len(datagrams)} datagrams: {' and '.join(map(str, by_key.values()))} with two keys, "
          "none with another one")


def check(program, directory):
    # Nobody seals with the last one.
    keys = [Key(secrets.token_bytes(32)) for _ in range(3)]
    recorder = Recorder()
    nodes = Nodes(program, directory, keys[0])
    live(nodes, recorder, keys)
    check_datagrams(recorder.datagrams(), keys)
    expect("packets that were not recorded", recorder.missed(), 0)
    check_replays(nodes, recorder, *keys[:2])


def main():
    enter(["-B", os.path.abspath(__file__), os.path.abspath(sys.argv[1])])
    check_known_answer()
    network()
    subprocess.run(["ip", "addr", "add", f"{ATTACKER}/32", "dev", "lo"], check=True)
    with tempfile.TemporaryDirectory(prefix="unum-seal-") as name:
        directory = pathlib.Path(name)
        try:
            check(sys.argv[1], directory)
        except BaseException:
            for log in sorted(directory.glob("*.log")):
                print(f"--- {log.name}\n{log.read_text(encoding='utf-8')[-3000:]}", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
