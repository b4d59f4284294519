// A value as people write it. The HTTP interface and the commands share this.

extension Int64 {
  /// Reads a decimal integer, or a pattern of up to 64 bits as `0x…` or `0b…`; nil for anything else.
  ///
  /// A pattern has no sign: `0xffffffffffffffff` is -1.
  package init?(valueText text: String) {
    guard let radix = Self.radix(ofPattern: text) else {
      self.init(text)
      return
    }
    let digits = String(decoding: text.utf8.dropFirst(2), as: UTF8.self)
    // Reject a sign, which the parser of `UInt64` would accept.
    guard digits.first?.isHexDigit == true else { return nil }
    guard let bits = UInt64(digits, radix: radix) else { return nil }
    self.init(bitPattern: bits)
  }

  /// The radix that the prefix `0x` or `0b` stands for; nil if the text has neither.
  private static func radix(ofPattern text: String) -> Int? {
    guard text.utf8.first == UInt8(ascii: "0") else { return nil }
    switch text.utf8.dropFirst().first {
    case UInt8(ascii: "x"), UInt8(ascii: "X"): return 16
    case UInt8(ascii: "b"), UInt8(ascii: "B"): return 2
    default: return nil
    }
  }
}
