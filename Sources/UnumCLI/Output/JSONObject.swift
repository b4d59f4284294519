// An object of figures that the program prints and never reads, and so needs no type of its own.

/// Names and values. An unknown value is `null`.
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
}

extension Double {
  /// The figure to six decimals. More would only show how the last bits were rounded.
  var printable: Double { (self * 1e6).rounded() / 1e6 }
}
