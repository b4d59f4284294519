// An HTTP error: plain text, or problem details (RFC 9457).
//
// The status says whether anything was written. After a 503 or a 4xx, nothing was written, and the client may try
// another node; the only exception is the reason `overwritten`. After a 504, the write took effect or may have.

import HTTPTypes
import Unum
import UnumText

struct RouteError: Error, Sendable {
  var status: HTTPResponse.Status
  /// A word in snake_case, by which programs tell errors of one status apart. Unlike `detail`, it never changes.
  var reason: String
  /// What was wrong, and how to fix it.
  var detail: String
  /// The settings that the detail advises to change. The routes append their names.
  var settings: [ConfigurationKey]
  var fields = ResponseFields()
  /// The receipt of a write that waited for copies.
  var receipt: Receipt?
  /// What a write asked for and did not achieve, although it was applied.
  var shortfalls: [Shortfall] = []
  /// The current stamp, if it caused the error.
  var current: Stamp?
  /// The parts of the detail, if a read or a write has failed. They may name nodes.
  var explanation: Explanation?

  init(_ status: HTTPResponse.Status, _ reason: String, _ detail: String, about settings: [ConfigurationKey] = []) {
    self.status = status
    self.reason = reason
    self.detail = detail
    self.settings = settings
  }

  static func badRequest(_ detail: String) -> RouteError { RouteError(.badRequest, "bad_request", detail) }

  /// A transient error, with `Retry-After`.
  static func retryable(_ reason: String, _ detail: String, status: HTTPResponse.Status = .serviceUnavailable)
    -> RouteError
  {
    var problem = RouteError(status, reason, detail)
    problem.fields = ["Retry-After": "1"]
    return problem
  }

  static let notStarted = retryable("not_ready", "This node has not started.")

  /// A transient error of a read or a write.
  static func retryable(_ reason: String, _ explanation: Explanation) -> RouteError {
    var problem = retryable(reason, explanation.text { "?\($0)" })
    problem.explanation = explanation
    return problem
  }

  /// The error for an unknown path. It does not repeat the target, which might contain a token.
  static let noSuchPath = RouteError(
    .notFound, "not_found",
    "There is no such path here; the paths are " + pathPatterns.joined(separator: ", ") + ".")

  /// The path of each route with its arguments, as in `/set/<n>`.
  private static var pathPatterns: [String] {
    Route.allCases.map { route in
      let arguments = route.specification.arguments ?? ""
      return route.specification.path + arguments
    }
  }

  /// The error for a request without a token, where a token would have to come over TLS.
  static let tokenNeedsTLS = RouteError(
    .forbidden, "tls_needed", "This needs a token, and from other machines this node takes tokens only over https://.")

  /// The error for a token in cleartext. The token is already exposed, but the refusal makes its owner notice.
  static let tokenInClear = RouteError(
    .forbidden, "tls_needed",
    "Nothing was done: from other machines, this node takes tokens only over https://. This one was not encrypted, so "
      + "replace it if anyone could listen.")

  init(_ error: StoreError) {
    let reason = error.code.rawValue
    if !error.code.isRetryable {
      self = RouteError(error.code.status, reason, error.description)
    } else if let explanation = error.explanation {
      self = .retryable(reason, explanation)
    } else {
      self = .retryable(reason, error.description)
    }
    explanation = error.explanation
    if error.code == .noSize { settings = [.size] }
    if error.code == .noVoters { settings = [.voters] }
    receipt = error.receipt
    shortfalls = error.shortfalls
    current = error.current
  }
}

extension StoreError.Code {
  /// False if the write took effect, and also if its result is unknown.
  private var isKnownNotWritten: Bool { wasWritten == false }

  /// The status of a code that is not retryable.
  fileprivate var status: HTTPResponse.Status {
    switch self {
    case .conditionFailed: .preconditionFailed
    case .overflow, .timerRunning, .notAgreed, .overwritten: .conflict
    case _ where isKnownNotWritten: .badRequest
    // The write took effect, or may have.
    default: .gatewayTimeout
    }
  }
}

extension RouteError: Encodable {
  private enum CodingKeys: String, CodingKey {
    case type, title, status, detail, reason, shortfalls, cause, remedy
    case missingOptions = "missing_options"
  }

  /// Encodes problem details. The type `about:blank` means "see the status code" (RFC 9457, section 4.2.1).
  func encode(to encoder: any Encoder) throws {
    try receipt?.encode(to: encoder)
    try current?.encode(to: encoder)
    var problem = encoder.container(keyedBy: CodingKeys.self)
    try problem.encode("about:blank", forKey: .type)
    try problem.encode(status.reasonPhrase, forKey: .title)
    try problem.encode(status.code, forKey: .status)
    try problem.encode(detail, forKey: .detail)
    try problem.encode(reason, forKey: .reason)
    if !shortfalls.isEmpty { try problem.encode(shortfalls, forKey: .shortfalls) }
    // After a 503 a client tries other nodes, and makes one message from the parts of all their errors.
    guard status == .serviceUnavailable, let explanation else { return }
    try problem.encode(explanation.cause, forKey: .cause)
    try problem.encodeIfPresent(explanation.remedy, forKey: .remedy)
    if !explanation.missingOptions.isEmpty { try problem.encode(explanation.missingOptions, forKey: .missingOptions) }
  }
}

extension RouteResponse {
  init(_ problem: RouteError, _ format: ResponseFormat, timeLeft: Duration? = nil) {
    switch format {
    case .text: self.init(problem.detail + "\n", type: RouteResponse.plainText)
    case .json: self.init(JSON.text(JSON.WithTimeLeft(problem, timeLeft)) + "\n", type: "application/problem+json")
    }
    status = problem.status
    fields.add(problem.fields)
  }
}
