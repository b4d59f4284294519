// A lineage as 36 hexadecimal digits, for `?lineage=` in notifies. Unlike base64, they need no escaping in a URL.

package import UnumCore

extension Lineage {
  /// The digits: 16 for each half of the ancestors, the latest first, and 4 for the tag.
  package var text: String { Lineage.digits(of: recent) + Lineage.digits(of: older) + Lineage.digits(of: tag) }

  /// Parses a lineage; nil for anything but 36 hexadecimal digits.
  package init?(text: String) {
    // `UInt64` alone would take a sign.
    guard text.utf8.count == 36, text.utf8.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }) else { return nil }
    guard let recent = UInt64(text.prefix(16), radix: 16),
      let older = UInt64(text.dropFirst(16).prefix(16), radix: 16),
      let tag = UInt16(text.suffix(4), radix: 16)
    else { return nil }
    self.init(recent: recent, older: older, tag: tag)
  }

  private static func digits(of number: some FixedWidthInteger) -> String {
    let digits = String(number, radix: 16)
    return String(repeating: "0", count: number.bitWidth / 4 - digits.count) + digits
  }
}
