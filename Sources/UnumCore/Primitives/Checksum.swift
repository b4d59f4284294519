// Detects damaged datagrams. UDP's own checksum has only sixteen bits, and is optional over IPv4.

/// CRC-32C (Castagnoli): it detects every burst error of up to 32 bits, and most wire formats in the field use it.
package enum Checksum {
  /// The checksum of these bytes. It takes eight at a time, so that their look-ups need not wait for each other
  /// (Kounavis and Berry, "A Systematic Approach to Building High Performance Software-based CRC Generators").
  package static func crc32c(_ bytes: ArraySlice<UInt8>) -> UInt32 {
    let table = table
    // With this, the compiler need not check the bounds of each look-up.
    precondition(table.count == 8 * 256)
    var crc: UInt32 = 0xFFFF_FFFF
    var rest = bytes.span
    while rest.count >= 8 {
      let first = crc ^ fourBytes(of: rest, at: 0)
      let second = fourBytes(of: rest, at: 4)
      crc = remainder(of: first, followedBy: 4, table) ^ remainder(of: second, followedBy: 0, table)
      rest = rest.extracting(droppingFirst: 8)
    }
    for index in rest.indices {
      let lowByte = UInt8(truncatingIfNeeded: crc) ^ rest[index]
      crc = table[Int(lowByte)] ^ (crc >> 8)
    }
    return ~crc
  }

  /// Four bytes as a little-endian integer.
  @inline(__always) private static func fourBytes(of bytes: Span<UInt8>, at index: Int) -> UInt32 {
    var word = UInt32(bytes[index])
    word |= UInt32(bytes[index + 1]) << 8
    word |= UInt32(bytes[index + 2]) << 16
    word |= UInt32(bytes[index + 3]) << 24
    return word
  }

  /// The CRC remainder of four bytes that are followed by more bytes. Their number selects the row of `table`.
  @inline(__always) private static func remainder(of word: UInt32, followedBy row: Int, _ table: [UInt32]) -> UInt32 {
    var remainder = table[tableIndex(row: row + 3, lowByteOf: word)]
    remainder ^= table[tableIndex(row: row + 2, lowByteOf: word >> 8)]
    remainder ^= table[tableIndex(row: row + 1, lowByteOf: word >> 16)]
    remainder ^= table[tableIndex(row: row, lowByteOf: word >> 24)]
    return remainder
  }

  @inline(__always) private static func tableIndex(row: Int, lowByteOf word: UInt32) -> Int {
    (row << 8) | Int(word & 0xFF)
  }

  private static let reflectedPolynomial: UInt32 = 0x82F6_3B78

  /// Eight rows of 256 entries. Row n has the remainder of each byte when n zero bytes follow it.
  private static let table: [UInt32] = {
    var table: [UInt32] = (0..<256).map { byte in
      var crc = UInt32(byte)
      for _ in 0..<8 {
        let isLowBitSet = crc & 1 == 1
        crc >>= 1
        if isLowBitSet { crc ^= reflectedPolynomial }
      }
      return crc
    }
    // Each further row follows from the row before it.
    for index in 0..<7 * 256 {
      let remainder = table[index]
      table.append(table[Int(remainder & 0xFF)] ^ (remainder >> 8))
    }
    return table
  }()
}
