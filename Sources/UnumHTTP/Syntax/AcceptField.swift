// The field Accept: the media types that a client takes, each with a weight from 0 to 1 (RFC 9110, section 12.5.1).

struct AcceptField {
  private let ranges: [(name: String, weight: Double)]

  init(_ value: String) {
    let elements = value.utf8.filter { !$0.isSpaceOrTab }.split(separator: UInt8(ascii: ","))
    ranges = elements.compactMap { element in
      let parts = element.split(separator: UInt8(ascii: ";")).map { String(decoding: $0, as: UTF8.self) }
      guard let name = parts.first else { return nil }
      let weight = parts.dropFirst().first { $0.matches("q=", asPrefix: true) }
      return (name, weight.flatMap { Double($0.dropFirst("q=".count)) } ?? 1)
    }
  }

  /// Whether the client asks for this very type, and not only for a range that includes it.
  func names(_ type: String) -> Bool { weight(ofFirstAmong: [type]) > 0 }

  /// Whether JSON ranks above plain text. Some libraries name both unasked, and their users expect the bare number.
  var prefersJSON: Bool {
    let json = weight(ofFirstAmong: ["application/json", "application/*", "*/*"])
    return json > weight(ofFirstAmong: ["text/plain", "text/*", "*/*"])
  }

  /// A type's weight is that of the most specific range that includes it.
  private func weight(ofFirstAmong names: [String]) -> Double {
    for name in names {
      if let range = ranges.first(where: { $0.name.matches(name) }) { return range.weight }
    }
    return 0
  }
}
