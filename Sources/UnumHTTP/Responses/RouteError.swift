// An HTTP error: plain text, or problem details (RFC 9457). Its status and first words follow from its reason.
//
// The status says whether anything was written. After a 503 or a 4xx, nothing was written, and the client may try
// another node; the only exception is the reason `overwritten`. After a 504, the write took effect or may have.

import HTTPTypes
import NIOHTTP1
import Unum
import UnumText

struct RouteError: Error, Sendable {
  let reason: ErrorReason
  var explanation: Explanation
  /// The reason's status, unless the client of `/check` has chosen another.
  var status: HTTPResponse.Status
  /// The node's name, if the cause names the node. Otherwise a client has to say which node it means.
  var node: String?
  /// The settings that the remedy advises to change. The routes append their names.
  var settings: [ConfigurationKey]
  var fields = ResponseFields()
  /// The receipt of a write that waited for copies.
  var receipt: Receipt?
  /// What a write asked for and did not achieve, although it was applied.
  var shortfalls: [Shortfall] = []
  /// The current stamp, if it caused the error.
  var current: Stamp?

  /// The cause is a clause, and the remedy a sentence. Neither ends in a full stop.
  init(_ reason: ErrorReason, _ cause: String, remedy: String? = nil, about settings: [ConfigurationKey] = []) {
    self.reason = reason
    self.settings = settings
    explanation = Explanation(reason.outcome, cause, remedy: remedy)
    status = HTTPResponse.Status(
      code: reason.status, reasonPhrase: HTTPResponseStatus(statusCode: reason.status).reasonPhrase)
  }

  /// An error of the node with this name. It keeps its own outcome, which tells a read from a write.
  init(_ error: StoreError, of nodeName: String?) {
    self.init(error.code.reason, error.description)
    explanation = error.explanation ?? explanation
    if error.namesNode { node = nodeName }
    if reason == .noSize { settings = [.size] }
    if reason == .noVoters { settings = [.voters] }
    receipt = error.receipt
    shortfalls = error.shortfalls
    current = error.current
  }

  /// The whole message.
  var detail: String { explanation.text { "?\($0)" } }

  /// The stamp that caused the error, or that of a write which was applied in spite of it.
  var stamp: Stamp? { current ?? receipt?.stamp }

  /// Whether the same request may well succeed in a second.
  fileprivate var isTransient: Bool { status == .serviceUnavailable && reason != .checkFailed }
}

// MARK: Redaction

extension RouteError {
  /// The error for a client that may not read, which must learn neither the value nor the names of nodes.
  var withoutDetails: RouteError {
    guard node != nil || stamp != nil || !shortfalls.isEmpty else { return self }
    var redacted = RouteError(reason, Self.causeWithoutDetails(shortfalls))
    redacted.explanation.outcome = explanation.outcome
    redacted.shortfalls = shortfalls
    return redacted
  }

  private static func causeWithoutDetails(_ shortfalls: [Shortfall]) -> String {
    let cause = "the details need a token for reading"
    if shortfalls.isEmpty { return cause }
    return "the write has shortfalls (\(shortfalls.map(\.rawValue).joined(separator: ", "))), and \(cause)"
  }

  /// Client errors quote the request, which may contain a token. Conflicts and server errors are left alone, because
  /// they name the cluster or its members, whose names may merely look like tokens.
  mutating func redactSecrets() {
    guard status.kind == .clientError, status != .conflict else { return }
    explanation.cause = UntrustedText.withoutSecrets(explanation.cause)
    explanation.remedy = explanation.remedy.map { UntrustedText.withoutSecrets($0) }
  }
}

// MARK: Errors that several places throw

extension RouteError {
  static func badRequest(_ cause: String, remedy: String? = nil) -> RouteError {
    RouteError(.badRequest, cause, remedy: remedy)
  }

  static let notStarted = RouteError(.notReady, "this node has not started")

  /// The error for an unknown path. It does not repeat the target, which might contain a token.
  static let noSuchPath = RouteError(
    .notFound, "there is no such path here", remedy: "The paths are " + pathPatterns.joined(separator: ", "))

  /// The path of each route with its arguments, as in `/set/<n>`.
  private static var pathPatterns: [String] {
    Route.allCases.map { route in
      let arguments = route.specification.arguments ?? ""
      return route.specification.path + arguments
    }
  }

  /// The error for a client that a node without tokens does not serve. Its address is nil if it is unknown.
  static func notNearby(_ address: Address?) -> RouteError {
    let fact = address.map { "\($0.host) is not one" } ?? "yours is unknown"
    return RouteError(
      .forbidden, "this node has no tokens, so it serves only nearby addresses, and \(fact)",
      remedy: "Give the node tokens, or let it trust your network", about: [.tokens, .trustedNetworks])
  }

  /// The error for a request without a token, where a token would have to come over TLS.
  static let tokenNeedsTLS = RouteError(
    .tlsNeeded, "this needs a token, and from other machines this node takes tokens only over https://")

  /// The error for a token in cleartext. The token is already exposed, but the refusal makes its owner notice.
  static let tokenInClear = RouteError(
    .tlsNeeded, "from other machines, this node takes tokens only over https://",
    remedy: "This one was not encrypted, so replace it if anyone could listen")
}

// MARK: The response

extension RouteError: Encodable {
  private enum CodingKeys: String, CodingKey {
    case type, title, status, detail, reason, shortfalls, cause, remedy, node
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
    // A client that has tried several nodes makes one message from the parts of all their errors.
    try problem.encode(explanation.cause, forKey: .cause)
    try problem.encodeIfPresent(explanation.remedy, forKey: .remedy)
    try problem.encodeIfPresent(node, forKey: .node)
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
    if problem.isTransient { fields.add("Retry-After", "1") }
  }
}
