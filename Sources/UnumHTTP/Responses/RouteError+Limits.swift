// The errors for a request that exceeds a limit, and for input that is not a request at all.

import NIOHTTP1
import Unum

extension RouteError {
  static let targetTooLong = RouteError(
    .urlTooLong, "the URL is too long; the limit is \(HTTPLimits.maximumTargetSize) bytes")
  static let bodyTooLong = RouteError(
    .tooLarge,
    "the body is too large; the limit is \(HTTPLimits.maximumBodySize) bytes, or \(HTTPLimits.maximumLargeBodySize) "
      + "for writes and flags",
    remedy: "Send only the value, or for flags the targetingKey")
  static let tooManyBodies = RouteError(
    .overloaded, "this node is receiving too many large requests", remedy: "Try again")
  static let tooSlow = RouteError(
    .tooSlow, "the request did not arrive in full within \(HTTPLimits.requestSeconds) seconds")
  static let evicted = RouteError(
    .overloaded, "this node has too many connections, and closed this one", remedy: "Try again")
  static let stopped = RouteError(.notReady, "this node is stopping", remedy: "Ask another node")
  static let stalled = RouteError(
    .stalled, "this node has stalled since the connection was opened", remedy: "Send the write again")
  static let late = RouteError(
    .stalled, "by its header Unum-Sent, the write was sent over a second ago",
    remedy: "If you still want it, send it again without that header")
  static let otherProtocol = RouteError(
    .otherProtocol, "this server speaks only HTTP/1.1 and HTTP/1.0, in lines that end in CR and LF")

  /// The error for a write that has begun, and whose connection must close before its result is known.
  static func interrupted(by cause: RouteError, hasVoters: Bool) -> RouteError {
    let state = cause.reason == stopped.reason ? "stopping" : "overloaded"
    let explanation = Explanation.unknownOutcome("this node is \(state)", hasVoters: hasVoters)
    return RouteError(.unknown, explanation.cause, remedy: explanation.remedy)
  }

  init(_ error: HTTPParserError) {
    switch error {
    case .invalidVersion: self = .otherProtocol
    // Where the decoder expects "HTTP/", it found another protocol, or the rest of a target that contains a space.
    case .invalidConstant:
      self = .badRequest("the request line has no HTTP/1.1 or HTTP/1.0 after the URL", remedy: "Write a space as %20")
    case .headerOverflow:
      self.init(
        .headersTooLarge,
        "the headers are too large; the limit is \(HTTPLimits.maximumFieldCount) header fields, "
          + "and \(HTTPLimits.maximumHeadSize) bytes including the URL")
    default: self = .badRequest("this is not an HTTP request (\(error))")
    }
  }
}
