/// A response's format: text for people, JSON for programs.
enum ResponseFormat: String, Sendable {
  case text, json

  /// Negotiates the format (RFC 9110, section 12.5.1): `format=`, else JSON if Accept names it, else text, as for curl.
  init(of target: RequestTarget, _ fields: RequestFields) {
    let named = target.parameters.first { $0.name == "format" }.flatMap { ResponseFormat(rawValue: $0.value) }
    self =
      named
      ?? (ResponseFormat.names(["application/json", "application/problem+json"], in: fields["accept"]) ? .json : .text)
  }

  /// Whether one element of Accept is one of these types with a weight above zero.
  static func names(_ types: [String], in accept: String?) -> Bool {
    guard let accept, accept != "*/*" else { return false }
    // Most programs name one type and nothing else.
    if types.contains(accept) { return true }
    return accept.utf8.filter { $0 != UInt8(ascii: " ") && $0 != UInt8(ascii: "\t") }.split(
      separator: UInt8(ascii: ",")
    )
    .contains { element in
      let parts = element.split(separator: UInt8(ascii: ";")).map { String(decoding: $0, as: UTF8.self) }
      guard let type = parts.first, types.contains(where: { type.matches($0) }) else { return false }
      return !parts.dropFirst().contains { $0.matches("q=", asPrefix: true) && Double($0.dropFirst(2)) == 0 }
    }
  }
}
