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
      crc = remainders(of: first, row: 4, table) ^ remainders(of: second, row: 0, table)
      rest = rest.extracting(droppingFirst: 8)
    }
    for index in rest.indices {
      crc = table[Int(UInt8(truncatingIfNeeded: crc) ^ rest[index])] ^ (crc >> 8)
    }
    return ~crc
  }

  /// Four bytes, the first one lowest.
  @inline(__always) private static func fourBytes(of bytes: Span<UInt8>, at index: Int) -> UInt32 {
    var word = UInt32(bytes[index])
    word |= UInt32(bytes[index + 1]) << 8
    word |= UInt32(bytes[index + 2]) << 16
    word |= UInt32(bytes[index + 3]) << 24
    return word
  }

  /// The CRC remainder of four bytes that are followed by `row` more bytes.
  @inline(__always) private static func remainders(of word: UInt32, row: Int, _ table: [UInt32]) -> UInt32 {
    var remainder = table[(row + 3) << 8 | Int(word & 0xFF)]
    remainder ^= table[(row + 2) << 8 | Int(word >> 8 & 0xFF)]
    remainder ^= table[(row + 1) << 8 | Int(word >> 16 & 0xFF)]
    remainder ^= table[row << 8 | Int(word >> 24)]
    return remainder
  }

  /// The remainder of each byte, for the reflected polynomial, when 0, 1, … 7 zero bytes follow it: eight rows of 256.
  private static let table: [UInt32] = {
    var table: [UInt32] = (0..<256).map { byte in
      (0..<8).reduce(UInt32(byte)) { crc, _ in crc & 1 == 1 ? (crc >> 1) ^ 0x82F6_3B78 : crc >> 1 }
    }
    for index in 0..<7 * 256 {
      let remainder = table[index]
      table.append(table[Int(remainder & 0xFF)] ^ (remainder >> 8))
    }
    return table
  }()
}
