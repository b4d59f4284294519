// The errors for a request that exceeds a limit, and for input that is not a request at all.

import HTTPTypes
import NIOHTTP1
import Unum

extension RouteError {
  static let targetTooLong = RouteError(
    .uriTooLong, "too_large", "The URL is too long: the limit is \(HTTPLimits.maximumTargetSize) bytes.")
  static let bodyTooLong = RouteError(
    .contentTooLarge, "too_large",
    "The body is too large: the limit is \(HTTPLimits.maximumBodySize) bytes, or \(HTTPLimits.maximumFlagContextSize) "
      + "for flags. Send only the value, or for flags the targetingKey.")
  static let tooManyBodies = retryable(
    "overloaded", "Nothing was done: this node is receiving too many large requests. Try again.")
  static let tooSlow = RouteError(
    .requestTimeout, "too_slow", "The request did not arrive in full within \(HTTPLimits.requestSeconds) seconds.")
  static let evicted = retryable(
    "overloaded", "This node has too many connections, and closed this one. Try again.")
  static let stopped = retryable("not_ready", "This node is stopping; ask another node.")
  static let stalled = retryable(
    "stalled", "Not written: this node has stalled since the connection was opened. Send the write again.")
  static let otherProtocol = RouteError(
    .httpVersionNotSupported, "bad_request",
    "This server speaks only HTTP/1.1 and HTTP/1.0, in lines that end in CR and LF.")

  /// The error for a write that has begun, and whose connection must close before its result is known.
  static func interrupted(by cause: RouteError, hasVoters: Bool) -> RouteError {
    let state = cause.reason == stopped.reason ? "stopping" : "overloaded"
    let explanation = Explanation.unknownOutcome("this node is \(state)", hasVoters: hasVoters)
    return RouteError(.gatewayTimeout, "unknown", explanation.text { "?\($0)" })
  }

  init(_ error: HTTPParserError) {
    switch error {
    case .invalidVersion: self = .otherProtocol
    // Where the decoder expects "HTTP/", it found another protocol, or the rest of a target that contains a space.
    case .invalidConstant:
      self = .badRequest("Invalid request line: expected HTTP/1.1 or HTTP/1.0 after the URL. Write a space as %20.")
    case .headerOverflow:
      self.init(
        .requestHeaderFieldsTooLarge, "too_large",
        "The headers are too large: the limit is \(HTTPLimits.maximumFieldCount) header fields, "
          + "and \(HTTPLimits.maximumHeadSize) bytes including the URL."
      )
    default: self = .badRequest("This is not an HTTP request: \(error).")
    }
  }
}
