"""Records the datagrams of real nodes, decrypts them with an independent implementation, and replays them.

A test that used the program's own code for both sides would accept any format. `EncryptedDatagram.swift` describes
the format, and `ClusterKey.swift` describes how keys are derived.
"""

import base64
import collections
import dataclasses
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
from unum_harness.tools.packet_sockets import ETH_P_IP, MAXIMUM_PACKET_SIZE, dropped_packet_count, enlarge_buffer
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash

# All addresses belong to one host, so every datagram crosses that host's loopback interface once.
FIRST = "10.0.0.1"
TARGET = "10.0.0.2"  # The node that is attacked.
THIRD = "10.0.0.3"
NODES = [FIRST, TARGET, THIRD]
OTHER_CLUSTER_NODE = "10.0.0.8"
ATTACKER = "10.0.0.9"
GOSSIP_PORT = 7946

WIRE_VERSION = 2
ENCRYPTED_FLAG = 1
# The body has the stamp's age and the sender's clock.
TIMES_FLAG = 2
NOTICE_KIND = 11
MAXIMUM_DATAGRAM_SIZE = 1232
# At its start, a node tests its socket by sending itself this many random bytes.
SELF_TEST_SIZE = 8

# The attacker may spoof a node's address, so its packets are recognised by their time to live.
ATTACKER_TTL = 7
# How many datagrams an attack sends at once. More would overflow the buffer of a node's socket.
MAXIMUM_BATCH = 60
MINIMUM_BATCH = 10


@dataclasses.dataclass
class Header:
    """The unencrypted header of an encrypted datagram."""

    LAYOUT = struct.Struct(">B B Q 8s 16s Q I")

    version: int
    flags: int
    cluster_hash: int
    key_id: bytes
    boot_id: bytes
    counter: int
    salt: int

    @classmethod
    def parse(cls, datagram):
        return cls(*cls.LAYOUT.unpack_from(datagram))

    @property
    def nonce(self):
        return struct.pack(">Q I", self.counter, self.salt)


@dataclasses.dataclass
class Body:
    """The first fields of a datagram's plaintext."""

    LAYOUT = struct.Struct(">B B B Q Q q")

    highest_version: int
    kind: int
    sender_flags: int
    incarnation: int
    generation: int
    value: int

    @classmethod
    def parse(cls, plaintext):
        return cls(*cls.LAYOUT.unpack_from(plaintext))

    @property
    def stamp(self):
        return Stamp(self.generation, self.value)


class Key:
    """A cluster key, by default a random one."""

    def __init__(self, secret=None):
        self.secret = secret or secrets.token_bytes(32)
        self.text = base64.b64encode(self.secret).decode()
        self.id = self.derive(length=8, salt=b"", info="unum key id")

    def derive(self, length, salt, info):
        return HKDF(SHA256(), length, salt, info.encode()).derive(self.secret)

    def process_key(self, header):
        """The AES key of the process that has sent this header."""
        return self.derive(length=32, salt=header.boot_id, info=f"unum datagram 1 {header.cluster_hash}")

    def decrypt(self, datagram):
        """The plaintext; None if this key does not decrypt the datagram."""
        header = Header.parse(datagram)
        associated_data = datagram[: Header.LAYOUT.size]
        ciphertext = datagram[Header.LAYOUT.size :]
        cipher = AESGCM(self.process_key(header))
        try:
            return cipher.decrypt(header.nonce, ciphertext, associated_data)
        except InvalidTag:
            return None


@dataclasses.dataclass
class Packet:
    """An IPv4 packet that carries a UDP datagram."""

    # The layouts skip (`x`) the IP fields that the kernel fills in or that stay zero, and UDP's optional checksum.
    IP_HEADER = struct.Struct(">B 7x B B 2x 4s 4s")
    UDP_HEADER = struct.Struct(">H H H 2x")
    IPV4_WITHOUT_OPTIONS = 0x45

    source: str
    target: str
    ttl: int
    datagram: bytes

    @classmethod
    def parse(cls, data):
        """Returns None for other protocols than UDP."""
        version_and_length, ttl, protocol, source, target = cls.IP_HEADER.unpack_from(data)
        if protocol != socket.IPPROTO_UDP:
            return None
        assert version_and_length == cls.IPV4_WITHOUT_OPTIONS
        headers_size = cls.IP_HEADER.size + cls.UDP_HEADER.size
        return cls(socket.inet_ntoa(source), socket.inet_ntoa(target), ttl, datagram=data[headers_size:])

    def to_bytes(self):
        source = socket.inet_aton(self.source)
        target = socket.inet_aton(self.target)
        ip_header = self.IP_HEADER.pack(self.IPV4_WITHOUT_OPTIONS, self.ttl, socket.IPPROTO_UDP, source, target)
        udp_length = self.UDP_HEADER.size + len(self.datagram)
        udp_header = self.UDP_HEADER.pack(GOSSIP_PORT, GOSSIP_PORT, udp_length)
        return ip_header + udp_header + self.datagram


def is_readable(receiver, timeout=0):
    readable, _, _ = select.select([receiver], [], [], timeout)
    return bool(readable)


class RecordedCluster(Cluster):
    """Nodes that share a key file, and all the packets that they have sent. A node's name is its address."""

    def __init__(self, network):
        super().__init__(launch=RecordedCluster.start_node, names=[])
        addresses = [f"{address}/24" for address in (*NODES, OTHER_CLUSTER_NODE, ATTACKER)]
        self.host = network.join(*addresses)

        # With ETH_P_ALL, each packet would be captured twice: as it leaves, and as it arrives.
        self.tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_IP))
        enlarge_buffer(self.tap)
        self.packets = []

        # The key with which the nodes encrypt.
        self.key = Key()
        self.key_file = write_secret(network.directory / "keys", self.key.text)

    def start_node(self, address, *options):
        # The nodes share a host, so each takes the next port.
        http_port = 8080 + len(self)
        addresses = ["--advertise", address, "--bind", f"{address}:{GOSSIP_PORT}", "--http", f"0.0.0.0:{http_port}"]
        return self.host.start(*addresses, "--key-file", self.key_file, *options, name=address, port=http_port)

    def running_nodes(self):
        return [node for node in self if node.is_running()]

    def restart(self, address):
        self[address].start()
        until(lambda: is_formed(self.running_nodes()))

    def record_next_packet(self):
        if not is_readable(self.tap, timeout=0.1):
            return
        packet = Packet.parse(self.tap.recv(MAXIMUM_PACKET_SIZE))
        if packet is None or packet.ttl == ATTACKER_TTL:
            return
        is_self_test = packet.source == packet.target and len(packet.datagram) == SELF_TEST_SIZE
        if not is_self_test:
            self.packets.append(packet)

    def recent_datagrams(self, source=None, target=None):
        """Waits for a batch of datagrams that are encrypted with the current key. The arguments filter them."""

        def matches(packet):
            if source and packet.source != source:
                return False
            if target and packet.target != target:
                return False
            return Header.parse(packet.datagram).key_id == self.key.id

        def matching_datagrams():
            return [packet.datagram for packet in self.packets if matches(packet)]

        until(lambda: len(matching_datagrams()) >= MINIMUM_BATCH, timeout=60)
        return matching_datagrams()[-MAXIMUM_BATCH:]

    def install_keys(self, *keys):
        """Gives all nodes these keys, and waits until every node sees that all members encrypt with the first key."""

        def load_count(node):
            return node.log().count("Keys: ")

        self.key = keys[0]
        loads_before = {node: load_count(node) for node in self}
        write_secret(self.key_file, "".join(f"{key.text}\n" for key in keys))
        for node in self:
            node.process.send_signal(signal.SIGHUP)
            until(lambda: load_count(node) > loads_before[node])
        for node in self:
            until(lambda: all(member["key"] == self.key.id.hex() for member in node.members()))

    def rotate_key(self):
        old = self.key
        new = Key()
        self.install_keys(old, new)
        self.install_keys(new, old)
        self.install_keys(new)

    def write(self, value):
        """Writes the value, and waits until every node has sent it in a datagram that the current key decrypts."""
        stamp = self[FIRST].write(value)

        def carries_stamp(packet):
            plaintext = self.key.decrypt(packet.datagram)
            return plaintext is not None and Body.parse(plaintext).stamp == stamp

        def senders():
            return {packet.source for packet in self.packets if carries_stamp(packet)}

        until(lambda: senders() == set(NODES))


@pytest.fixture
def cluster(network):
    cluster = RecordedCluster(network)
    with cluster.tap, repeating(cluster.record_next_packet):
        for address in NODES:
            cluster.start(address, "--join", ",".join(NODES))
        yield cluster.await_formed()


def assert_header_is_valid(datagram, key, flags):
    header = Header.parse(datagram)
    assert header.version == WIRE_VERSION
    assert header.flags == flags
    assert header.cluster_hash == cluster_hash("unum")
    assert header.key_id == key.id


def golden_datagram():
    """Reads the bytes of `let golden = "0201…" + "…"` from the Swift tests."""
    source = (ROOT / "Tests/UnumTests/EncryptionTests.swift").read_text()
    declaration = re.search(r'let golden =([\s+]*"[0-9a-f]+")+', source).group()
    hex_strings = re.findall(r'"([0-9a-f]+)"', declaration)
    return bytes.fromhex("".join(hex_strings))


def test_the_golden_datagram_of_the_swift_tests_can_be_decrypted():
    datagram = golden_datagram()
    # The Swift tests use this key and the stamp below.
    key = Key(secret=bytes(range(1, 33)))

    plaintext = key.decrypt(datagram)

    assert_header_is_valid(datagram, key, flags=ENCRYPTED_FLAG)
    assert Body.parse(plaintext).stamp == Stamp(generation=3, value=5)


def assert_counters_are_unique(datagrams):
    """Each process has its own key, and its counter is part of the nonce. So no key is used twice with one nonce."""
    counters_by_process = collections.defaultdict(set)
    for datagram in datagrams:
        header = Header.parse(datagram)
        used_counters = counters_by_process[header.boot_id]
        assert header.counter not in used_counters
        used_counters.add(header.counter)


def test_all_datagrams_are_encrypted_across_a_key_rotation_and_a_restart(cluster):
    # The numbers are long, so that random bytes do not contain them by chance.
    values = [0x5EA1_0000_DA7A_0001, -0x5EA1_0000_DA7A_0002, 0x5EA1_0000_DA7A_0003]
    old_key = cluster.key
    unrelated_key = Key()

    cluster.write(values[0])
    cluster.rotate_key()
    cluster.write(values[1])
    cluster.restart(THIRD)
    cluster.write(values[2])

    datagrams = [packet.datagram for packet in cluster.packets]
    assert dropped_packet_count(cluster.tap) == 0
    assert_counters_are_unique(datagrams)

    # Exactly one key decrypts each datagram: the key that its header names.
    plaintexts = []
    for datagram in datagrams:
        [matching_key] = [key for key in (old_key, cluster.key, unrelated_key) if key.decrypt(datagram)]
        assert_header_is_valid(datagram, matching_key, flags=ENCRYPTED_FLAG | TIMES_FLAG)
        plaintexts.append(matching_key.decrypt(datagram))

    # The values and the names are sent, but never in cleartext.
    encoded_values = [value.to_bytes(8, "big", signed=True) for value in values]
    encoded_names = [name.encode() for name in NODES]
    for secret in encoded_values + encoded_names:
        assert any(secret in plaintext for plaintext in plaintexts)
        assert not any(secret in datagram for datagram in datagrams)


# The reasons for which decryption drops a datagram. The other reasons, such as a late response, also occur without
# an attack.
DROP_REASONS = ["oversized", "malformed", "encrypted", "unencrypted", "forged", "replayed"]
OVERSIZED_DATAGRAM = bytes([WIRE_VERSION, ENCRYPTED_FLAG]) + bytes(1400)


def drop_counts(node):
    metrics = node.metrics()
    counts = {reason: metrics[f'unum_messages_dropped_total{{reason="{reason}"}}'] for reason in DROP_REASONS}
    return collections.Counter(counts)


def protected_state(node):
    """What no attack may change."""
    members = []
    for member in node.members():
        members.append({field: member[field] for field in ("name", "address", "status", "incarnation")})
    return {"stamp": node.stamp(), "is_ready": node.is_ready(), "members": members}


def total_size(datagrams):
    return sum(len(datagram) for datagram in datagrams)


@dataclasses.dataclass
class AttackResult:
    drops: collections.Counter  # By reason.
    responses: list[bytes]


class Attacker:
    """Replays recorded datagrams. It has no key; only its assertions use one."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.raw_socket = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        self.receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.receiver.bind((ATTACKER, GOSSIP_PORT))

    def send(self, datagrams, target, source=ATTACKER):
        """Sends the datagrams, waits until the target has handled them, and asserts that no node has changed."""
        target_node = self.cluster[target]
        drops_before = drop_counts(target_node)
        states_before = [protected_state(node) for node in self.cluster.running_nodes()]

        # The oversized datagram marks the end. When the node has counted it, the node has handled all the others.
        for datagram in [*datagrams, OVERSIZED_DATAGRAM]:
            packet = Packet(source, target, ATTACKER_TTL, datagram)
            self.raw_socket.sendto(packet.to_bytes(), (target, GOSSIP_PORT))
        until(lambda: drop_counts(target_node)["oversized"] > drops_before["oversized"])

        states_after = [protected_state(node) for node in self.cluster.running_nodes()]
        assert states_after == states_before
        responses = []
        while is_readable(self.receiver):
            responses.append(self.receiver.recv(MAXIMUM_PACKET_SIZE))
        end_marker = collections.Counter(oversized=1)
        drops = drop_counts(target_node) - drops_before - end_marker
        return AttackResult(drops, responses)

    def assert_dropped(self, datagrams, reasons, target=TARGET):
        """Sends the datagrams. The target must drop each for one of these reasons, and must not respond."""
        result = self.send(datagrams, target)

        assert result.drops.total() == len(datagrams)
        assert set(result.drops) <= reasons
        # A notice may be left from an earlier attack: half a second after a `join`, a node tells the sender that
        # its address does not respond.
        for response in result.responses:
            plaintext = self.cluster.key.decrypt(response)
            assert Body.parse(plaintext).kind == NOTICE_KIND

    def assert_harmless(self, datagrams, target=TARGET):
        """Sends datagrams that the target has not seen, because they were for another node or an earlier process.

        The target can decrypt them, so it may respond as it does to any unverified peer: encrypted, and with no
        more bytes than it has received. Returns those responses.
        """
        # Half come from the attacker's address, and half from a member's.
        from_own_address = datagrams[::2]
        from_spoofed_address = datagrams[1::2]

        responses = self.send(from_own_address, target).responses
        assert all(self.cluster.key.decrypt(response) for response in responses)
        assert total_size(responses) <= total_size(from_own_address)
        self.send(from_spoofed_address, target, source=FIRST)

        # Now the target has seen them all.
        self.assert_dropped(datagrams, reasons={"replayed"}, target=target)
        return responses


def truncations(datagram):
    """One batch of the datagram's prefixes, with evenly spaced sizes."""
    step = len(datagram) // MAXIMUM_BATCH + 1
    return [datagram[:size] for size in range(0, len(datagram), step)]


def random_datagrams(seed):
    generator = random.Random(seed)
    datagrams = []
    for _ in range(MAXIMUM_BATCH):
        size = generator.randrange(MAXIMUM_DATAGRAM_SIZE)
        datagrams.append(generator.randbytes(size))
    return datagrams


@pytest.mark.slow
def test_replayed_truncated_and_random_datagrams_change_nothing(cluster):
    attacker = Attacker(cluster)

    # "encrypted" means that the node lacks the datagram's key.
    with_old_key = cluster.recent_datagrams(source=FIRST, target=TARGET)
    cluster.rotate_key()
    attacker.assert_dropped(with_old_key, reasons={"encrypted"})

    already_received = cluster.recent_datagrams(target=TARGET)
    attacker.assert_dropped(already_received, reasons={"replayed"})
    # The node must still recognise them after it has received newer datagrams.
    time.sleep(1)
    attacker.assert_dropped(already_received, reasons={"replayed"})

    # Send the target its own datagrams. The attacker is on the same host, so the target believes that it has sent
    # them to itself.
    reflected = cluster.recent_datagrams(source=TARGET)
    attacker.assert_harmless(reflected)

    for_another_node = cluster.recent_datagrams(source=FIRST, target=THIRD)
    attacker.assert_harmless(for_another_node)

    # The reason depends on where a datagram is cut, or on what its first bytes happen to be.
    attacker.assert_dropped(truncations(already_received[-1]), reasons={"unencrypted", "malformed", "forged"})
    attacker.assert_dropped(random_datagrams(seed=1), reasons={"unencrypted", "malformed", "encrypted"})


@pytest.mark.slow
def test_a_replay_changes_nothing_in_a_process_that_has_not_seen_the_original(cluster):
    attacker = Attacker(cluster)
    to_target = cluster.recent_datagrams(source=FIRST, target=TARGET)
    from_target = cluster.recent_datagrams(source=TARGET)

    # Replay to a restarted node.
    cluster.restart(TARGET)
    attacker.assert_dropped(to_target, reasons={"replayed"})
    attacker.assert_harmless(from_target)

    # Replay to another cluster that has the same key.
    other_cluster_node = cluster.start(OTHER_CLUSTER_NODE, "--cluster", "other", "--join", "none")
    until(other_cluster_node.is_ready)
    attacker.assert_harmless(to_target, target=OTHER_CLUSTER_NODE)
    other_cluster_node.kill()

    # Replay a dead member's datagrams to a process that has never known that member.
    from_dead_member = cluster.recent_datagrams(source=THIRD, target=TARGET)
    cluster[THIRD].kill()
    cluster.restart(TARGET)
    until(lambda: cluster[FIRST].statuses() == {FIRST: "alive", TARGET: "alive", THIRD: "dead"})
    until(lambda: cluster[TARGET].statuses() == {FIRST: "alive", TARGET: "alive"})
    responses = attacker.assert_harmless(from_dead_member)

    # This shows that the attacker can receive at all. Otherwise, the earlier lack of responses would prove nothing.
    assert responses
