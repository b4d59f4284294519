// How a request to one node can fail, and the `StoreError` that the client derives from that.

import AsyncHTTPClient
import NIOCore
import NIOHTTP1
import NIOPosix
import SystemPackage

extension StoreError {
  /// The failure at each address, if the error comes from a ``ClusterClient``.
  public var failures: [NodeError] { causes.compactMap { $0 as? NodeError } }
  /// The last error response that a node sent to a ``ClusterClient``.
  public var refusal: NodeRefusal? { failures.compactMap(\.refusal).last }

  static func invalid(_ problem: String) -> StoreError { StoreError(.invalid, problem) }

  static func unavailable(_ failures: [NodeError], isWrite: Bool = false) -> StoreError {
    StoreError(.unavailable, failures.explanation(isWrite: isWrite), causes: failures)
  }

  /// A node's own error, with its code and its message.
  static func refused(_ failure: NodeError) -> StoreError {
    guard let refusal = failure.refusal else { return .unavailable([failure]) }
    let code = refusal.code
    let receipt = Receipt(json: refusal.body)
    var current: Stamp?
    if code.wasWritten == false { current = refusal.head.tag ?? Stamp(json: refusal.body) }
    return StoreError(code, refusal.detail, current: current, receipt: receipt, causes: [failure])
  }

  /// The error that ends a write; nil if the write certainly was not taken, and the next node may get it.
  init?(endingWrite failure: NodeError, needsVoters: Bool) {
    guard failure.wasSent, failure.proxyRefusal == nil else { return nil }
    guard let refusal = failure.refusal else {
      self = .unknownOutcome(of: failure, receipt: nil, needsVoters: needsVoters)
      return
    }
    if refusal.isRetryableElsewhere || failure.isAccessDenied { return nil }

    self = .refused(failure)
    let reportedShortfalls = ShortfallReport(json: refusal.body)?.knownShortfalls ?? []
    let isOutcomeCertain =
      if code.wasWritten == true {
        // Believe "written" only if a receipt or a shortfall comes with it.
        receipt != nil || !reportedShortfalls.isEmpty
      } else {
        // Believe "not written" only from a 4xx status with a reason. A 5xx error may have occurred after the write.
        refusal.isFinal && refusal.reason != nil
      }
    if !isOutcomeCertain { self = .unknownOutcome(of: failure, receipt: receipt, needsVoters: needsVoters) }
    if !reportedShortfalls.isEmpty { shortfalls = reportedShortfalls }
  }

  private static func unknownOutcome(of failure: NodeError, receipt: Receipt?, needsVoters: Bool) -> StoreError {
    if failure.refusal?.code == .unknown { return .refused(failure) }
    let explanation = Explanation.unknownOutcome(failure.description, hasVoters: needsVoters)
    var error = StoreError(.unknown, explanation, causes: [failure])
    error.receipt = receipt
    return error
  }

  /// The error after every address has failed, normally `unavailable`. It is a refusal if no retry would help: all
  /// addresses belong to another cluster, or all of our nodes that responded deny access. If all nodes that responded
  /// give the same temporary reason, such as `noQuorum`, the error has that code.
  init(afterAll failures: [NodeError], isWrite: Bool = false) {
    let responses = failures.filter { $0.isFromNode && !$0.isInOtherCluster }
    if failures.allSatisfy(\.isInOtherCluster), let failure = failures.first {
      self = .refused(failure)
    } else if responses.allSatisfy(\.isAccessDenied), !responses.isEmpty {
      // The denials come last, so that `refusal` is one of them, and advice on the token follows them directly.
      let causes = failures.filter { !responses.contains($0) } + responses
      self = StoreError(.refused, causes.explanation(isWrite: isWrite), causes: causes)
    } else {
      self = .unavailable(failures, isWrite: isWrite)
    }
    let codes = Set(failures.compactMap(\.refusal?.code))
    if codes.count == 1, let common = codes.first, common.isRetryable { code = common }
  }
}

/// The fields in which a response or an error says that a value was written, but not as asked.
struct ShortfallReport: Decodable {
  private let shortfalls: [String]?
  let warning: String?

  /// The shortfalls that this release knows.
  var knownShortfalls: [Shortfall] { shortfalls?.compactMap(Shortfall.init(rawValue:)) ?? [] }
}

/// An error response from a node, with its problem details (RFC 9457).
public struct NodeRefusal: Equatable, Sendable {
  /// The HTTP status.
  public let status: Int
  /// A stable code for programs, such as `token_needed`; nil if the response was not JSON.
  public let reason: String?
  /// A sentence for people.
  public let detail: String
  /// The response as the node sent it.
  package let body: String
  let head: NodeHeaders
  /// The parts of the detail, which a node sends with a 503.
  fileprivate let parts: Parts?

  fileprivate struct Parts: Decodable, Equatable {
    let cause: String
    let remedy: String?
    let missingOptions: [String]?

    private enum CodingKeys: String, CodingKey {
      case cause, remedy
      case missingOptions = "missing_options"
    }
  }

  var code: StoreError.Code {
    guard let reason else { return .refused }
    return StoreError.Code(rawValue: reason) ?? .refused
  }
  /// Whether nothing was done, for a reason that may be specific to this node.
  var isRetryableElsewhere: Bool {
    switch HTTPResponseStatus(statusCode: status) {
    case .requestTimeout, .tooManyRequests, .serviceUnavailable: true
    default: reason == "other_cluster"
    }
  }
  /// Whether the request itself is wrong.
  var isFinal: Bool { status < 500 && !isRetryableElsewhere }

  init(status: Int, body: String, head: NodeHeaders) {
    struct Details: Decodable {
      var reason: String?
      var detail: String
    }
    let details = Details(json: body)
    self.status = status
    self.body = body
    reason = details?.reason
    detail = details?.detail ?? String(body.prefix { !$0.isNewline })
    self.head = head
    parts = Parts(json: body)
  }

  /// Who refused and why, without a full stop.
  fileprivate func cause(at address: String) -> String {
    if let parts { return parts.cause }
    if reason == "other_cluster" { return "\(address) does not belong to the cluster that was asked for" }
    if status == 401 { return head.lacksToken ? "\(address) wants a token" : "\(address) refused the token" }
    let text = detail.hasSuffix(".") ? String(detail.dropLast()) : detail
    guard status == 403 else { return "\(address): \(text)" }
    // The client states the outcome itself, once for all nodes.
    let cause = text.trimmingPrefix("Nothing was done: ")
    return "\(address) refused access. \(cause.prefix(1).uppercased())\(cause.dropFirst())"
  }
}

/// Why a request to one address failed.
public struct NodeError: Error, Equatable, CustomStringConvertible {
  /// The kinds of failure.
  @nonexhaustive public enum Cause: Equatable, Sendable {
    /// The name could not be looked up, for this reason.
    case unresolved(String)
    /// The connection was refused.
    case nobodyListens
    /// The client rejected the node's certificate.
    case certificate(CertificateFault)
    /// The node sent nothing for this long.
    case silence(Duration)
    /// The response has no `Unum-State`, so it comes from a proxy or some other server.
    case notANode(status: Int)
    /// The node is not ready, and may not have the cluster's value.
    case unready
    /// The node responded with an error.
    case refused(NodeRefusal)
    /// Any other failure, with its description, such as a truncated response.
    case broken(String)
  }

  /// The steps of a request. The connection includes the look-up, and the handshake includes the certificate's check.
  package enum Step: Sendable { case connection, handshake, response }

  /// The failed address, from ``ClusterClient/addresses``. After a name, the node's IP address follows in parentheses.
  public private(set) var address: String
  /// What happened.
  public internal(set) var cause: Cause
  /// The step that failed.
  package internal(set) var step = Step.response
  /// Reads the dates of a rejected certificate, for `diagnosed()`.
  var probe: ConnectionProbe?
  /// Whether the request may have been sent.
  var wasSent = true
  /// Whether the client had neither a token nor its cluster's name.
  var wasAnonymous = false
  /// Why a proxy has not passed the request on, if that is certain.
  private(set) var proxyRefusal: ProxyRefusal?
  /// What may be wrong with the address.
  package private(set) var hint: String?

  private static let truncated = Cause.broken("the connection ended before the answer was complete")

  init(_ node: Endpoint, _ cause: Cause) {
    address = node.name
    self.cause = cause
  }

  /// The failure for a response that does not come from a node.
  init(_ node: Endpoint, foreignResponse response: HTTPResponseHead, to request: ClientRequest) {
    self.init(node, .notANode(status: Int(response.status.code)))
    proxyRefusal = ProxyRefusal(response, to: request, at: node)
    hint = proxyRefusal?.remedy
  }

  init(_ node: Endpoint, _ error: any Error) {
    switch error {
    case let error as NodeError: self = error
    case let error as NIOConnectionError:
      if let attempt = error.connectionErrors.first {
        self.init(node, attempt.error)
      } else {
        self.init(node, .unresolved("\(error)"))
      }
    case let error as IOError:
      let code = Errno(rawValue: error.errnoCode)
      if code == .connectionRefused {
        self.init(node, .nobodyListens)
      } else {
        self.init(node, .broken(code.description))
      }
    case HTTPParserError.invalidEOFState: self.init(node, Self.truncated)
    case let error as HTTPClientError where error == .remoteConnectionClosed: self.init(node, Self.truncated)
    case is CancellationError: self.init(node, .broken(StoreError.cancelled.description))
    case is HTTPParserError: self.init(node, .broken("the answer is not HTTP"))
    default:
      let message = "\(error)"
      let tlsFault = Self.tlsFaults.first { message.contains($0.key) }
      self.init(node, tlsFault?.value ?? .broken(message))
    }
  }

  /// Adds a hint to a failure that had no response. A truncated exchange may mean that we sent plain HTTP to a TLS
  /// port, which just hangs up.
  mutating func addHint(about node: Endpoint) {
    switch cause {
    case .nobodyListens, .silence: hint = node.portHint
    case .broken: if cause == Self.truncated, !node.isSecure { hint = "if that port speaks TLS, use https://" }
    case .unresolved, .certificate, .notANode, .unready, .refused: break
    }
  }

  /// The causes of TLS errors, by substring. BoringSSL's messages are 250 characters long, and its errors have no
  /// types to match on.
  private static let tlsFaults: KeyValuePairs<String, Cause> = [
    "CERTIFICATE_VERIFY_FAILED": .certificate(.unverified),
    "failedToValidateHostname": .certificate(.otherName),
    "WRONG_VERSION_NUMBER": .broken("that port does not speak TLS"),
    "EOF during handshake": .broken("the server closed the connection"),
  ]

  /// The node's error response, if that is the cause.
  public var refusal: NodeRefusal? {
    guard case .refused(let refusal) = cause else { return nil }
    return refusal
  }
  /// The state that a node of our cluster reported with its refusal.
  var state: Readiness? {
    if isInOtherCluster { return nil }
    return refusal?.head.state
  }
  /// Whether the node refused because its stamp is older than the one that we sent as `seen=`.
  var isBehind: Bool { refusal?.reason == "behind" }

  /// Whether the node has refused a write only because its connection is older than a stall.
  var isStalled: Bool { refusal?.reason == "stalled" }
  /// Whether the node refused because the request itself is wrong.
  var isFinalRefusal: Bool { refusal?.isFinal == true }
  var isConnectedButBehind: Bool { isBehind && state == .ready }
  package var isInOtherCluster: Bool { refusal?.reason == "other_cluster" }
  /// Whether the node refused this client, and so did nothing. Another node may have other tokens.
  package var isAccessDenied: Bool { [401, 403].contains(refusal?.status) }
  /// Whether an anonymous client was denied access, and was not told the cluster's name. The client must stop: a later
  /// address that serves it may belong to another cluster, and nothing would show that.
  var isAnonymousDenial: Bool {
    guard wasAnonymous else { return false }
    if case .notANode(let status) = cause { return [401, 403].contains(status) }
    return isAccessDenied && refusal?.head.cluster == nil
  }
  /// Whether a node responded at this address, with an error or as not ready.
  package var isFromNode: Bool { refusal != nil || cause == .unready }
  /// Whether a wrong address or a wrong cluster name could explain the failure.
  package var mayBeWrongNode: Bool { !isFromNode || isInOtherCluster || isAccessDenied }

  /// The host and the cause, for people.
  public var description: String {
    guard let hint else { return causeDescription }
    return "\(causeDescription); \(hint)"
  }

  /// Whether one sentence can describe both failures.
  fileprivate func sharesSentence(with other: NodeError) -> Bool {
    guard cause == other.cause, step == other.step, hint == other.hint else { return false }
    if case .certificate = cause { return true }
    return isTimeout || cause == .nobodyListens
  }

  package var isTimeout: Bool {
    guard case .silence = cause else { return false }
    return true
  }

  /// The description of this failure, and of the same failure at other addresses.
  fileprivate func description(alsoAt others: [String]) -> String {
    guard let last = others.last else { return description }
    var joint = self
    joint.address = ([address] + others.dropLast()).joined(separator: ", ") + " and \(last)"
    guard case .certificate(let fault) = cause else { return joint.description }
    return fault.description(at: joint.address, isPlural: true)
  }

  /// Capitalizes a description of this failure for the start of a sentence. A host's name keeps its case.
  fileprivate func capitalizing(_ text: String) -> String {
    let mayBeginWithHost = refusal != nil || text.hasPrefix(address)
    return mayBeginWithHost ? text : text.prefix(1).uppercased() + text.dropFirst()
  }

  /// The failed step and the address, as the subject of a sentence.
  var stepDescription: String {
    switch step {
    case .connection: "the connection to \(address)"
    case .handshake: "the TLS handshake with \(address)"
    case .response: "the response from \(address)"
    }
  }

  private var causeDescription: String {
    switch cause {
    case .unresolved(let reason): "cannot look up the name of \(Endpoint.origin(of: address)): \(reason)"
    case .nobodyListens: "nobody listens at \(address)"
    case .certificate(let fault): fault.description(at: address)
    case .silence(let time): "\(stepDescription) timed out after \(time.formatted)"
    case .notANode(let status):
      proxyRefusal?.cause(at: address)
        ?? "\(address) sent status \(status) from a proxy or another server, not from Unum"
    case .unready: "\(address) is not ready"
    case .refused(let refusal): refusal.cause(at: address)
    case .broken(let message) where step != .response: "\(stepDescription) failed: \(message)"
    case .broken(let message): "\(address): \(message)"
    }
  }
}

extension [NodeError] {
  /// One sentence for each cause, to follow a colon. The last has no full stop.
  var formatted: String {
    guard !isEmpty else { return "no address could be tried" }
    var sentences: [String] = []
    var remaining = self[...]
    while let failure = remaining.popFirst() {
      let others = remaining.filter(failure.sharesSentence).map(\.address)
      remaining.removeAll(where: failure.sharesSentence)
      let text = failure.description(alsoAt: others)
      sentences.append(sentences.isEmpty ? text : failure.capitalizing(text))
    }
    return sentences.joined(separator: ". ")
  }

  /// One outcome, each host's cause, and the first remedy that a node has given.
  fileprivate func explanation(isWrite: Bool) -> Explanation {
    let wasRefused = contains { $0.isFromNode || $0.proxyRefusal != nil }
    var outcome: Explanation.Outcome = wasRefused ? .failed : .noResponse
    if isWrite { outcome = .notWritten }
    let parts = compactMap { $0.refusal?.parts }
    let missingOptions = parts.compactMap(\.missingOptions).first ?? []
    return Explanation(outcome, formatted, remedy: parts.compactMap(\.remedy).first, missingOptions: missingOptions)
  }
}
