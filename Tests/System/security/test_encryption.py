"""Records the datagrams of real nodes, decrypts them in another language and with another library, and sends them again.

A test that used the program's own code for both sides would accept any format. `EncryptedDatagram.swift` describes the format, and
`ClusterKey.swift` what keys are derived for.
"""

import base64
import collections
import contextlib
import random
import re
import secrets
import select
import signal
import socket
import struct
import time

import pytest
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from unum_harness.cluster import Cluster, is_formed
from unum_harness.commands import write_secret
from unum_harness.project import ROOT
from unum_harness.stamp import Stamp
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash

# Version, flags, cluster; name of the key, boot id, counter, salt.
CLEAR = struct.Struct(">BBQ8s16sQI")
NONCE = slice(34, 46)
# The highest version, kind, sender's flags, incarnation; generation and value of the stamp.
BODY = struct.Struct(">BBBQQq")
VERSION, ENCRYPTED, NOTICE = 2, 1, 11
# All are on one machine, so that its loopback interface has every datagram once.
FIRST, TARGET, THIRD = NODES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
NEIGHBOUR, ATTACKER = "10.0.0.8", "10.0.0.9"
# The hop limit tells the attacker's packets from those of the nodes, whose addresses it may use.
HOPS = 7
# As many datagrams as a node's socket has room for at once.
MAXIMUM_DATAGRAMS = 60
# Numbers of Linux that Python has no names for.
ETH_P_IP, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 0x0800, 33, 263, 6

Datagram = collections.namedtuple("Datagram", "source target bytes")


class Key:
    def __init__(self, secret=None):
        self.secret = secret or secrets.token_bytes(32)
        self.name = HKDF(SHA256(), 32, b"", b"unum key id").derive(self.secret)[:8]

    def of_process(self, datagram):
        """The key of the process that encrypted this."""
        _, _, cluster, _, boot, _, _ = CLEAR.unpack_from(datagram)
        return HKDF(SHA256(), 32, boot, f"unum datagram 1 {cluster}".encode()).derive(self.secret)

    def decrypt(self, datagram):
        """What follows the clear header; None if this key does not decrypt it."""
        with contextlib.suppress(InvalidTag):
            return AESGCM(self.of_process(datagram)).decrypt(
                datagram[NONCE], datagram[CLEAR.size :], datagram[: CLEAR.size]
            )


class RecordedCluster(Cluster):
    """Three nodes that share a file of keys, and all that they have sent."""

    def __init__(self, network):
        super().__init__(RecordedCluster.start_at, names=[])
        self.host, self.file = (
            network.join(*(f"{it}/24" for it in (*NODES, NEIGHBOUR, ATTACKER))),
            network.directory / "keys",
        )
        # With all protocols, each packet would come twice: as it leaves, and as it arrives.
        self.tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_IP))
        self.tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 26)
        self.key, self.sent = Key(), []
        self.use(self.key)

    def record(self):
        if select.select([self.tap], [], [], 0.1)[0]:
            packet = self.tap.recv(65536)
            datagram = Datagram(
                socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20]), packet[(packet[0] & 15) * 4 + 8 :]
            )
            # At its start, a node sends itself eight random bytes, to see whether its socket works.
            is_trial = datagram.source == datagram.target and len(datagram.bytes) == 8
            if packet[9] == socket.IPPROTO_UDP and packet[8] != HOPS and not is_trial:
                self.sent.append(datagram)

    def recorded(self, key=None, **ends):
        """The last datagrams that a key encrypted, from a `source` or to a `target`. Waits until there are some."""

        def some():
            found = [
                it.bytes
                for it in self.sent
                if CLEAR.unpack_from(it.bytes)[3] == (key or self.key).name and ends.items() <= it._asdict().items()
            ]
            return len(found) > 9 and found[-MAXIMUM_DATAGRAMS:]

        return until(some, timeout=60)

    def start_at(self, address, *options):
        port = 8080 + len(self)
        addresses = "--advertise", address, "--bind", f"{address}:7946", "--http", f"0.0.0.0:{port}"
        return self.host.start(*addresses, "--key-file", self.file, *options, name=address, port=port)

    def restart(self, address):
        self[address].start()
        until(lambda: is_formed(self.running()))

    def running(self):
        return [node for node in self if node.is_running()]

    def use(self, *keys):
        """Gives all nodes these keys, and waits until each hears the first one from all."""
        self.key = keys[0]
        said = {node: node.log().count("Keys: ") for node in self.running()}
        write_secret(self.file, "".join(f"{base64.b64encode(key.secret).decode()}\n" for key in keys))
        for node, count in said.items():
            node.process.send_signal(signal.SIGHUP)
            until(lambda: node.log().count("Keys: ") > count)
        until(lambda: all(member["key"] == self.key.name.hex() for node in self.running() for member in node.members()))

    def rotate(self):
        """Returns the old key."""
        old, new = self.key, Key()
        for keys in (old, new), (new, old), (new,):
            self.use(*keys)
        return old

    def write(self, value):
        """Waits until every node has sent the value in a datagram that we can decrypt."""
        stamp = self[FIRST].write(value)
        until(
            lambda: (
                set(NODES)
                == {
                    it.source
                    for it in self.sent
                    if (body := self.key.decrypt(it.bytes)) and Stamp(*BODY.unpack_from(body)[-2:]) == stamp
                }
            )
        )


@pytest.fixture
def cluster(network):
    made = RecordedCluster(network)
    with made.tap, repeating(made.record):
        for address in NODES:
            made.start(address, "--join", ",".join(NODES))
        yield made.await_formed()


def test_the_known_datagram_of_the_swift_tests_can_be_decrypted():
    (file,) = (ROOT / "Tests").glob("**/EncryptionTests.swift")
    golden = bytes.fromhex(
        "".join(re.findall("[0-9a-f]+", re.search(r'let golden =((?:[\s+]*"[0-9a-f]+")+)', file.read_text())[1]))
    )
    key = Key(bytes(range(1, 33)))
    assert CLEAR.unpack_from(golden)[:4] == (VERSION, ENCRYPTED, cluster_hash("unum"), key.name)
    assert BODY.unpack_from(key.decrypt(golden))[-2:] == (3, 5)


def test_each_datagram_decrypts_with_the_key_that_it_names_and_shows_nothing_without_it(cluster):
    # Long numbers, so that random bytes do not contain them.
    values = [0x5EA1_0000_DA7A_0001, -0x5EA1_0000_DA7A_0002, 0x5EA1_0000_DA7A_0003]
    cluster.write(values[0])
    keys = [cluster.rotate(), cluster.key, Key()]
    cluster.write(values[1])
    cluster.restart(THIRD)
    cluster.write(values[2])

    hidden = {value.to_bytes(8, "big", signed=True) for value in values} | {name.encode() for name in NODES}
    found, used = set(), []
    for _, _, datagram in list(cluster.sent):
        version, flags, cluster_id, name, boot, counter, _ = CLEAR.unpack_from(datagram)
        assert (version, flags, cluster_id) == (VERSION, ENCRYPTED, cluster_hash("unum"))
        assert not any(piece in datagram for piece in hidden)
        (key,) = [key for key in keys if key.decrypt(datagram)]
        assert key.name == name
        found |= {piece for piece in hidden if piece in key.decrypt(datagram)}
        used += [(boot, counter), (key.of_process(datagram), datagram[NONCE])]
    assert len(used) == len(set(used))
    # Otherwise it would prove nothing that they are not in the clear.
    assert found == hidden
    _, missed = struct.unpack("II", cluster.tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    assert missed == 0


class Attacker:
    """It has no key, and sends recorded datagrams again. No value, member or readiness may change.

    Usually nothing comes back. The exception is a datagram that the node has not seen, because it was for another node or for an
    earlier process. The node decrypts it, and the attacker may get what every unverified peer gets: an encrypted response, no longer
    than the request.
    """

    # Why decryption refuses datagrams. Nodes refuse some of each other's for other reasons, such as responses that come too late.
    REASONS = "oversized", "malformed", "encrypted", "unencrypted", "forged", "replayed"

    def __init__(self, cluster):
        self.cluster, self.liar = cluster, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((ATTACKER, 7946))

    def refused(self, target):
        metrics = self.cluster[target].metrics()
        return collections.Counter(
            {reason: metrics[f'unum_messages_dropped_total{{reason="{reason}"}}'] for reason in self.REASONS}
        )

    def states(self):
        fields = "name", "address", "status", "incarnation"
        return [
            (node.etag(), node.is_ready(), [[member[field] for field in fields] for member in node.members()])
            for node in self.cluster.running()
        ]

    def send(self, datagrams, target, source=ATTACKER):
        """Returns how many the node refused for which reason, and what came back."""
        before, states, responses = self.refused(target), self.states(), []
        # The kernel fills in the length and the checksum of IPv4; UDP needs none.
        header = struct.pack(
            ">B7xBB2x4s4s", 0x45, HOPS, socket.IPPROTO_UDP, socket.inet_aton(source), socket.inet_aton(target)
        )
        # The last one is too long. Once the node has counted it, it has handled all before it.
        for datagram in [*datagrams, bytes([VERSION, ENCRYPTED]) + bytes(1400)]:
            self.liar.sendto(header + struct.pack(">HHH2x", 7946, 7946, len(datagram) + 8) + datagram, (target, 0))
        before["oversized"] += 1
        until(lambda: self.refused(target)["oversized"] >= before["oversized"])
        assert self.states() == states
        while select.select([self.socket], [], [], 0)[0]:
            responses.append(self.socket.recv(65536))
        return self.refused(target) - before, responses

    def meets_silence(self, datagrams, *reasons, target=TARGET):
        counts, responses = self.send(datagrams, target)
        assert counts.keys() <= set(reasons) and counts.total() == len(datagrams)
        # Half a second after an earlier `join`, the node says that the newcomer's address does not respond.
        assert all(self.cluster.key.decrypt(response)[1] == NOTICE for response in responses)

    def gains_nothing(self, datagrams, target=TARGET):
        """Sends what the node has not seen, half of it from a member's address, and then all again. Returns the responses."""
        _, responses = self.send(datagrams[::2], target)
        assert all(map(self.cluster.key.decrypt, responses)) and sum(map(len, responses)) <= sum(
            map(len, datagrams[::2])
        )
        self.send(datagrams[1::2], target, source=FIRST)
        self.meets_silence(datagrams, "replayed", target=target)
        return responses


@pytest.mark.slow
def test_datagrams_that_are_sent_again_change_nothing(cluster):
    attacker, recorded = Attacker(cluster), cluster.recorded
    old = recorded(source=FIRST, target=TARGET)
    cluster.rotate()
    attacker.meets_silence(old, "encrypted")
    latest = recorded(target=TARGET)
    attacker.meets_silence(latest, "replayed")
    # The node must still know them when it has had newer ones.
    time.sleep(1)
    attacker.meets_silence(latest, "replayed")
    # The attacker is on the machine of the nodes, and a node takes its own datagrams for its own if they come from there.
    attacker.gains_nothing(recorded(source=TARGET))
    attacker.gains_nothing(recorded(source=FIRST, target=THIRD))
    whole, chance = latest[-1], random.Random(1)
    attacker.meets_silence(
        [whole[:size] for size in range(0, len(whole), len(whole) // MAXIMUM_DATAGRAMS + 1)],
        "unencrypted",
        "malformed",
        "forged",
    )
    attacker.meets_silence(
        [chance.randbytes(chance.randrange(1232)) for _ in range(MAXIMUM_DATAGRAMS)],
        "unencrypted",
        "malformed",
        "encrypted",
    )


@pytest.mark.slow
def test_datagrams_change_nothing_after_a_restart_in_another_cluster_or_when_their_sender_is_gone(cluster):
    attacker, recorded = Attacker(cluster), cluster.recorded
    before, own = recorded(source=FIRST, target=TARGET), recorded(source=TARGET)
    cluster.restart(TARGET)
    attacker.meets_silence(before, "replayed")
    attacker.gains_nothing(own)

    neighbour = cluster.start(NEIGHBOUR, "--cluster", "other", "--join", "none")
    until(neighbour.is_ready)
    attacker.gains_nothing(before, NEIGHBOUR)
    neighbour.kill()

    gone = recorded(source=THIRD, target=TARGET)
    cluster[THIRD].kill()
    cluster.restart(TARGET)
    until(
        lambda: (
            [[member["status"] for member in node.members()] for node in cluster.running()]
            == [["alive", "alive", "dead"], ["alive", "alive"]]
        )
    )
    # If no response came, the earlier silence could mean that the attacker cannot receive at all.
    assert attacker.gains_nothing(gone)
