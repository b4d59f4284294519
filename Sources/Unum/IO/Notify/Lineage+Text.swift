// A lineage as 32 hexadecimal digits, for `?lineage=` in notifies. Unlike base64, they need no escaping in a URL.

package import UnumCore

extension Lineage {
  /// The 32 digits, the latest ancestors first.
  package var text: String {
    [recent, older].map { half in
      let digits = String(half, radix: 16)
      return String(repeating: "0", count: 16 - digits.count) + digits
    }.joined()
  }

  /// Parses a lineage; nil for anything but 32 hexadecimal digits.
  package init?(text: String) {
    // `UInt64` alone would take a sign.
    guard text.utf8.count == 32, text.utf8.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }) else { return nil }
    guard let recent = UInt64(text.prefix(16), radix: 16), let older = UInt64(text.suffix(16), radix: 16) else {
      return nil
    }
    self.init(recent: recent, older: older)
  }
}
