"""The hashes in a datagram.

They are implemented again here, because a test that used the program's own code would not notice a changed format.
"""

MASK_32 = 2**32 - 1
MASK_64 = 2**64 - 1
FNV_OFFSET_BASIS = 0xCBF29CE484222325
FNV_PRIME = 0x100000001B3
CRC32C_POLYNOMIAL = 0x82F63B78


def cluster_hash(name: str) -> int:
    """The same as `Hash.of` in UnumCore."""
    return _splitmix64_finalizer(_fnv1a(name.encode()))


def _fnv1a(data: bytes) -> int:
    state = FNV_OFFSET_BASIS
    for byte in data:
        state ^= byte
        state = (state * FNV_PRIME) & MASK_64
    return state


def _splitmix64_finalizer(state: int) -> int:
    state ^= state >> 30
    state = (state * 0xBF58476D1CE4E5B9) & MASK_64
    state ^= state >> 27
    state = (state * 0x94D049BB133111EB) & MASK_64
    return state ^ (state >> 31)


def crc32c(data: bytes) -> int:
    crc = MASK_32
    for byte in data:
        crc ^= byte
        for _ in range(8):
            low_bit = crc & 1
            crc >>= 1
            if low_bit:
                crc ^= CRC32C_POLYNOMIAL
    return crc ^ MASK_32
