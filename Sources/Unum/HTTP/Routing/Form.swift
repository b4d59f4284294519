// The form of an answer, as the client wants it (RFC 9110, section 12.5.1).

/// Text for people, JSON for programs.
package enum Form: Equatable, Sendable {
  case text, json

  /// `?format=` decides, then whether `Accept` names JSON without refusing it. Everything else is text, which is what
  /// curl (`*/*`) and browsers should see.
  init(_ target: RequestTarget?, accept: String?) {
    switch target?.parameter("format") {
    case "json": self = .json
    case "text": self = .text
    default: self = Form.names(["application/json", "application/problem+json"], in: accept) ? .json : .text
    }
  }

  /// Whether the client wants a page: every browser accepts `text/html` when it opens an address.
  static func isPage(_ target: RequestTarget, accept: String?) -> Bool {
    target.parameter("format") == nil && names(["text/html"], in: accept)
  }

  /// Whether one element of Accept is one of these types with a weight above zero.
  private static func names(_ types: [String], in accept: String?) -> Bool {
    guard let accept, accept != "*/*" else { return false }
    return accept.split(separator: ",").contains { element in
      let parts = element.split(separator: ";").map { $0.filter { $0 != " " && $0 != "\t" }.lowercased() }
      guard let type = parts.first, types.contains(type) else { return false }
      return !parts.dropFirst().contains { $0.hasPrefix("q=") && Double($0.dropFirst(2)) == 0 }
    }
  }
}
