/// A response's format: text for people, JSON for programs.
enum ResponseFormat: String, Sendable {
  case text, json

  /// Negotiates the format. The parameter `format=` wins. Without it, the format is JSON if Accept prefers that, and
  /// otherwise text, which is what curl gets. Problem details count only for an error, so that a client can ask for a
  /// page of text and still get an error's reason.
  init(of target: RequestTarget, _ fields: RequestFields, isError: Bool) {
    let parameter = target.parameters.first { $0.name == "format" }
    if let parameter, let format = ResponseFormat(rawValue: parameter.value) {
      self = format
    } else {
      self = Self.asksForJSON(fields["accept"], isError: isError) ? .json : .text
    }
  }

  private static func asksForJSON(_ value: String?, isError: Bool) -> Bool {
    // Most programs name one type and nothing else.
    guard let value, value != "*/*" else { return false }
    if value == "application/json" { return true }
    let accept = AcceptField(value)
    return accept.prefersJSON || (isError && accept.names("application/problem+json"))
  }
}
