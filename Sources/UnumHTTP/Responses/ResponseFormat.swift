/// A response's format: text for people, JSON for programs.
enum ResponseFormat: String, Sendable {
  case text, json

  private static let successTypes = ["application/json"]
  private static let errorTypes = ["application/json", "application/problem+json"]

  /// Negotiates the format (RFC 9110, section 12.5.1). The parameter `format=` wins. Without it, the format is JSON if
  /// Accept names JSON, and otherwise text, which is what curl gets. Problem details count only for an error, so that a
  /// client can ask for a page of text and still get an error's reason.
  init(of target: RequestTarget, _ fields: RequestFields, isError: Bool) {
    let parameter = target.parameters.first { $0.name == "format" }
    if let parameter, let format = ResponseFormat(rawValue: parameter.value) {
      self = format
    } else if Self.isAccepted(anyOf: isError ? Self.errorTypes : Self.successTypes, by: fields["accept"]) {
      self = .json
    } else {
      self = .text
    }
  }

  /// Whether one element of Accept is one of these types with a weight above zero.
  static func isAccepted(anyOf types: [String], by accept: String?) -> Bool {
    guard let accept, accept != "*/*" else { return false }
    // Most programs name one type and nothing else.
    if types.contains(accept) { return true }
    let elements = accept.utf8.filter { !$0.isSpaceOrTab }.split(separator: UInt8(ascii: ","))
    return elements.contains { element in
      let parts = element.split(separator: UInt8(ascii: ";")).map { String(decoding: $0, as: UTF8.self) }
      guard let type = parts.first, types.contains(where: { type.matches($0) }) else { return false }
      let parameters = parts.dropFirst()
      return !parameters.contains(where: isZeroWeight)
    }
  }

  private static func isZeroWeight(_ parameter: String) -> Bool {
    parameter.matches("q=", asPrefix: true) && Double(parameter.dropFirst("q=".count)) == 0
  }
}
