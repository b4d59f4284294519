// Reads the fields that have a fixed place in a datagram, without a decoder.

extension Array where Element == UInt8 {
  /// The big-endian integer in `size` bytes, eight at most, which must all be there.
  func integer(at offset: Int, size: Int = 8) -> UInt64 {
    self[offset..<offset + size].reduce(0) { $0 << 8 | UInt64($1) }
  }
}
