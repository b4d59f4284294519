// A value as people write it. The HTTP interface and the commands share this.

extension Int64 {
  /// Reads a decimal integer, or a pattern of up to 64 bits as `0x…` or `0b…`; nil for anything else.
  ///
  /// A pattern has no sign: `0xffffffffffffffff` is -1.
  package init?(valueText text: String) {
    let prefix = text.utf8.dropFirst().first.map { $0 | 0x20 }
    guard text.utf8.first == UInt8(ascii: "0"), prefix == UInt8(ascii: "x") || prefix == UInt8(ascii: "b") else {
      self.init(text)
      return
    }
    let digits = String(decoding: text.utf8.dropFirst(2), as: UTF8.self)
    guard digits.first?.isHexDigit == true, let bits = UInt64(digits, radix: prefix == UInt8(ascii: "x") ? 16 : 2)
    else { return nil }
    self.init(bitPattern: bits)
  }
}
