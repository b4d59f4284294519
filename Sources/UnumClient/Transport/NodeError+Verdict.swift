// What a failure means for a call. This is the only place that classifies failures.

import NIOHTTP1

extension NodeError {
  /// What a failure means. Nothing was written unless the case says otherwise.
  package enum Verdict: Sendable {
    /// No node has responded.
    case unreachable
    /// The node belongs to another cluster.
    case otherCluster
    /// The node refuses this client. Another node may have other tokens. So a call goes on to the next address, and a
    /// revoked token still works if a cut-off node there has the old file.
    case denied
    /// The node's stamp is older than the one that the client has seen.
    case behind
    /// The node is starting or stopping, is cut off, or has a failed disk.
    case notReady
    /// The node cannot serve the request at the moment, for any other reason.
    case busy
    /// The node refuses the request itself.
    case wrongRequest
    /// The value was written, but not as asked.
    case written
    /// The write may have been applied.
    case unknownOutcome
  }

  package var verdict: Verdict {
    switch cause {
    case .refused(let refusal): return verdict(of: refusal)
    case .otherCluster: return .otherCluster
    case .unready, .cutOff: return .notReady
    case .unresolved, .nobodyListens, .notTLS, .certificate, .silence, .notANode, .truncated, .broken:
      let mayHaveReachedNode = wasSent && proxyRefusal == nil
      return isWrite && mayHaveReachedNode ? .unknownOutcome : .unreachable
    }
  }

  private func verdict(of refusal: NodeRefusal) -> Verdict {
    if refusal.reason == .behind { return .behind }
    if refusal.reason == .notReady { return .notReady }
    switch HTTPResponseStatus(statusCode: refusal.status) {
    case .unauthorized, .forbidden: return .denied
    case .requestTimeout, .serviceUnavailable: return .busy
    default: break
    }
    let isClientError = refusal.status < 500
    guard isWrite else { return isClientError ? .wrongRequest : .busy }
    if refusal.code.wasWritten == true {
      // Believe "written" only if a receipt or a shortfall comes with it.
      let hasEvidence = refusal.receipt != nil || !refusal.shortfalls.isEmpty
      return hasEvidence ? .written : .unknownOutcome
    }
    // Believe "not written" only from a 4xx status with a reason. A 5xx error may have occurred after the write.
    return isClientError && refusal.details?.reason != nil ? .wrongRequest : .unknownOutcome
  }

  /// Why a node has answered 401.
  enum TokenFault { case missing, refused }

  /// Nil unless a node of our cluster has asked for a token. A node of another cluster does not look at the token.
  var tokenFault: TokenFault? {
    guard let refusal, refusal.status == 401 else { return nil }
    return refusal.head.lacksToken ? .missing : .refused
  }

  /// Whether the address should get the token that we have withheld. A proxy that checks tokens may ask for it too, but
  /// only at an address that the user has given.
  func asksForToken(at node: Endpoint) -> Bool {
    if tokenFault != nil { return true }
    return cause == .notANode(status: 401) && !node.isFromMemberList
  }

  /// Whether a proxy has refused this client, with 401, 403 or 407.
  package var isDeniedByProxy: Bool {
    switch proxyRefusal {
    case .wantsCredentials, .forbids: true
    case .redirects, nil: false
    }
  }

  /// Whether a node has responded at this address, if only to refuse.
  package var isFromNode: Bool { head != nil }
  /// Whether a wrong address or a wrong cluster name could explain the failure.
  package var mayBeWrongNode: Bool { !isFromNode || verdict == .otherCluster || verdict == .denied }
}

extension NodeError {
  /// What stays the same while a fault lasts, so that a warning is given once. It leaves out times and counts.
  package struct Signature: Hashable, Sendable {
    fileprivate let address: String
    fileprivate let step: Step
    fileprivate var cause: Cause?
    fileprivate let reason: ErrorReason?
    fileprivate let tokenFault: TokenFault?
  }

  package var signature: Signature {
    var signature = Signature(address: address, step: step, reason: reason, tokenFault: tokenFault)
    if !isTimeout, refusal == nil { signature.cause = cause }
    return signature
  }
}
