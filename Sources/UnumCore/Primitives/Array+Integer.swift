// Reads the fields that have a fixed place in a datagram, without a decoder.

extension Array where Element == UInt8 {
  /// The big-endian integer in the `size` bytes at `offset`. The size is at most 8, and the bytes must be in bounds.
  func integer(at offset: Int, size: Int = 8) -> UInt64 {
    self[offset..<offset + size].reduce(0) { value, byte in (value << 8) | UInt64(byte) }
  }
}
