"""Opens sealed datagrams, in another language and with another library than the program. The format is described in
Sources/UnumCore/Seal/SealedDatagram.swift, and what keys are derived for in Sources/Unum/Seal/ClusterKey.swift.
"""

import struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

# Version, flags, cluster; name of the key, boot id, counter, salt.
CLEAR = struct.Struct(">BBQ8s16sQI")
NONCE = slice(34, 46)
# Version, flags, cluster; highest version, kind, sender's flags, incarnation; generation and value of the stamp.
PLAIN = struct.Struct(">BBQBBBQQq")
VERSION, SEALED = 2, 1


def cluster_hash(name):
    """`Hash.of` in the core: FNV-1a, then the finaliser of SplitMix64."""
    number, mask = 0xCBF29CE484222325, (1 << 64) - 1
    for byte in name.encode():
        number = (number ^ byte) * 0x100000001B3 & mask
    for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB)):
        number = (number ^ number >> shift) * factor & mask
    return number ^ number >> 31


class Key:
    """A key of the cluster."""

    def __init__(self, secret):
        self.secret = secret
        self.name = self.derived("unum key id")[:8]

    def derived(self, purpose, salt=b""):
        return HKDF(SHA256(), 32, salt, purpose.encode()).derive(self.secret)

    def process_key(self, datagram):
        """The key of the process that sealed this."""
        _, _, cluster, _, boot, _, _ = CLEAR.unpack_from(datagram)
        return self.derived(f"unum datagram 1 {cluster}", boot)

    def open(self, datagram):
        """The plain datagram without its checksum; None if this key does not open it."""
        clear = datagram[:CLEAR.size]
        try:
            body = AESGCM(self.process_key(datagram)).decrypt(clear[NONCE], datagram[CLEAR.size:], clear)
        except InvalidTag:
            return None
        return bytes([clear[0], clear[1] & ~SEALED]) + clear[2:10] + body
