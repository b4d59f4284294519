"""The hashes in a datagram. They are written again here, as a test that used the program's own code would accept any format."""


def cluster_hash(name):
    """`Hash.of` in the core: FNV-1a, then the finaliser of SplitMix64."""
    number, mask = 0xCBF29CE484222325, (1 << 64) - 1
    for byte in name.encode():
        number = (number ^ byte) * 0x100000001B3 & mask
    for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB)):
        number = (number ^ number >> shift) * factor & mask
    return number ^ number >> 31


def crc32c(data):
    number = 0xFFFFFFFF
    for byte in data:
        number ^= byte
        for _ in range(8):
            number = number >> 1 ^ 0x82F63B78 * (number & 1)
    return number ^ 0xFFFFFFFF
