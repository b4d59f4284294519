// The format of an answer, as the client wants it (RFC 9110, section 12.5.1).

/// Text for people, JSON for programs.
enum Format: String, Sendable {
  case text, json

  /// JSON if Accept names it without refusing it. Everything else is text, which is what curl (`*/*`) should see.
  init(accept: String?) {
    self = Format.names(["application/json", "application/problem+json"], in: accept) ? .json : .text
  }

  /// Whether one element of Accept is one of these types with a weight above zero.
  static func names(_ types: [String], in accept: String?) -> Bool {
    guard let accept, accept != "*/*" else { return false }
    return accept.split(separator: ",").contains { element in
      let parts = element.split(separator: ";").map { $0.filter { $0 != " " && $0 != "\t" }.lowercased() }
      guard let type = parts.first, types.contains(type) else { return false }
      return !parts.dropFirst().contains { $0.hasPrefix("q=") && Double($0.dropFirst(2)) == 0 }
    }
  }
}
