// The checksum at the end of each datagram.

import Testing

@testable import UnumCore

struct ChecksumTests {
  /// The vectors of RFC 3720, appendix B.4, and the usual check value.
  @Test(
    arguments: [
      (bytes: [UInt8](repeating: 0, count: 32), expected: 0x8A91_36AA),
      (bytes: [UInt8](repeating: 0xFF, count: 32), expected: 0x62A8_AB43),
      (bytes: [UInt8](0..<32), expected: 0x46DD_794E),
      (bytes: [UInt8]((0..<32).reversed()), expected: 0x113F_DB5C),
      (bytes: [UInt8]("123456789".utf8), expected: 0xE306_9283),
      (bytes: [], expected: 0),
    ] as [([UInt8], UInt32)])
  func `the checksum is CRC-32C`(bytes: [UInt8], expected: UInt32) {
    #expect(Checksum.crc32c(bytes[...]) == expected)
  }
}
