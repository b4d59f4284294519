import UnumText

/// A JSON object that the program prints and never reads, and so needs no type of its own. A nil value is `null`.
struct JSONObject: Encodable, ExpressibleByDictionaryLiteral {
  private struct Field: Encodable {
    let value: any Encodable
    func encode(to encoder: any Encoder) throws {
      var container = encoder.singleValueContainer()
      try container.encode(value)
    }
  }

  private let fields: [String: Field]

  init(dictionaryLiteral elements: (String, any Encodable)...) {
    fields = Dictionary(uniqueKeysWithValues: elements.map { ($0, Field(value: $1)) })
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(fields)
  }

  /// The object as one line with sorted keys, so that the same figures are always the same bytes.
  var text: String { JSON.text(self, keepsNames: true) }
}

extension Double {
  /// The number for JSON output. Further decimals would only show floating-point noise.
  var roundedToSixDecimals: Double { (self * 1e6).rounded() / 1e6 }
}
