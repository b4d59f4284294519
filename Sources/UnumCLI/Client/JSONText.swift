// Reads single strings and numbers from the JSON that nodes send. Rejected: a decoder, which is in Foundation.

/// Reads members of flat JSON objects.
enum JSONText {
  /// The string value of this member; nil if there is none.
  static func string(_ name: String, in data: String) -> String? {
    guard let start = data.firstRange(of: "\"\(name)\":\"") else { return nil }
    var result = ""
    var rest = data[start.upperBound...].unicodeScalars
    while let scalar = rest.popFirst(), scalar != "\"" {
      guard scalar == "\\" else {
        result.unicodeScalars.append(scalar)
        continue
      }
      switch rest.popFirst() {
      case "n": result += "\n"
      case "u":
        let digits = String(String.UnicodeScalarView(rest.prefix(4)))
        rest = rest.dropFirst(4)
        if let scalar = UInt32(digits, radix: 16).flatMap(Unicode.Scalar.init) { result.unicodeScalars.append(scalar) }
      case let escaped?: result.unicodeScalars.append(escaped)
      case nil: return nil
      }
    }
    return result
  }

  /// The numeric value of this member; nil if there is none.
  static func number(_ name: String, in data: String) -> Double? {
    guard let start = data.firstRange(of: "\"\(name)\":") else { return nil }
    return Double(data[start.upperBound...].prefix { $0.isNumber || ".-".contains($0) })
  }
}
