// The errors for a request that exceeds a limit, and for input that is not a request at all.

import HTTPTypes
import NIOHTTP1

extension RouteError {
  static let targetTooLong = RouteError(
    .uriTooLong, "too_large", "A request's target has at most \(HTTPLimits.maximumTargetSize) bytes.")
  static let bodyTooLong = RouteError(
    .contentTooLarge, "too_large",
    "A body has at most \(HTTPLimits.maximumBodySize) bytes, or \(HTTPLimits.maximumFlagContextSize) for flags; "
      + "POST /set needs only the value, and flags only the targetingKey.")
  static let tooManyBodies = retryable(
    "overloaded", "This node is receiving as many large bodies as it may; send yours again, or a smaller one.")
  static let tooSlow = RouteError(
    .requestTimeout, "too_slow", "The request did not arrive in full within \(HTTPLimits.requestSeconds) seconds.")
  static let evicted = retryable(
    "overloaded", "This node has as many connections open as it may; those that waited longest were closed.")
  static let stopped = retryable("not_ready", "This node is stopping; ask another node.")
  static let stalled = retryable(
    "stalled", "This node stalled while your write waited, and did not apply it; send it again.")
  static let otherProtocol = RouteError(
    .httpVersionNotSupported, "bad_request",
    "This server speaks only HTTP/1.1 and HTTP/1.0, in lines that end in CR and LF.")

  /// The error for a write that has begun, and whose connection must close before its result is known.
  static func interrupted(by cause: RouteError) -> RouteError {
    RouteError(
      .gatewayTimeout, "unknown",
      "\(cause.detail) Your write had begun, and may have taken effect, or may still do so. Sending it again is safe "
        + "only if it has a condition, and keeps the same one.")
  }

  init(_ error: HTTPParserError) {
    switch error {
    case .invalidVersion: self = .otherProtocol
    // Where the decoder expects "HTTP/", it found another protocol, or the rest of a target that contains a space.
    case .invalidConstant:
      self = .badRequest("After its target, a request says HTTP/1.1 or HTTP/1.0; a blank in a target is %20.")
    case .headerOverflow:
      self.init(
        .requestHeaderFieldsTooLarge, "too_large",
        "A request has at most \(HTTPLimits.maximumFieldCount) header fields, "
          + "and with its target they have at most \(HTTPLimits.maximumHeadSize) bytes."
      )
    default: self = .badRequest("This is not an HTTP request: \(error).")
    }
  }
}
