// What a request says before its body.

import NIOHTTP1

/// A class, because copies of so many fields would cost more than reading them did.
final class RequestHead: Sendable {
  let method: HTTPMethod
  let target: RequestTarget
  let fields: RequestFields

  init(_ method: HTTPMethod, _ target: RequestTarget, _ fields: RequestFields) {
    self.method = method
    self.target = target
    self.fields = fields
  }

  var isHead: Bool { if case .HEAD = method { true } else { false } }

  /// The format that the request names in its target, or else accepts.
  var format: Format {
    let named = target.parameters.first { $0.name == "format" }.flatMap { Format(named: $0.value) }
    return named ?? Format(accept: fields.accept)
  }
}
