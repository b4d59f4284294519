// How a request to one node can fail. `NodeError+Verdict.swift` says what a failure means for the call, and
// `NodeError+Wording.swift` has its sentences.

import NIOHTTP1

extension StoreError {
  static func invalid(_ problem: String) -> StoreError { StoreError(.invalid, problem) }
}

/// Why a request to one address failed.
public struct NodeError: Error, Equatable {
  /// The kinds of failure.
  @nonexhaustive public enum Cause: Hashable, Sendable {
    /// The name could not be looked up, for this reason.
    case unresolved(String)
    /// The connection was refused.
    case nobodyListens
    /// The port has answered the TLS handshake in another protocol.
    case notTLS
    /// The client rejected the node's certificate.
    case certificate(CertificateFault)
    /// The node sent nothing for this long.
    case silence(Duration)
    /// The response lacks `Unum-State` or `Unum-Cluster`, so it comes from a proxy or some other server.
    case notANode(status: Int)
    /// The node belongs to another cluster than the one that the client was given, or that an earlier address named.
    case otherCluster(expected: String, actual: String)
    /// The node is not ready, and may not have the cluster's value.
    case unready
    /// The node is cut off from the majority, and was passed over because a connected node may serve a retry.
    case cutOff
    /// The node responded with an error.
    case refused(NodeRefusal)
    /// The connection ended before the response was complete.
    case truncated
    /// Any other failure, with its description.
    case broken(String)
  }

  /// The steps of a request. The connection includes the look-up, and the handshake includes the certificate's check.
  package enum Step: Sendable { case connection, handshake, response }

  /// The failed address, from ``ClusterClient/addresses``. After a name, the node's IP address follows in parentheses.
  public internal(set) var address: String
  /// What happened.
  public internal(set) var cause: Cause
  /// The step that failed.
  package internal(set) var step = Step.response
  /// Reads the dates of a rejected certificate, for `diagnosed()`.
  var probe: ConnectionProbe?
  /// Whether the name servers have answered that there is no such name.
  package internal(set) var isNameUnknown = false
  /// Whether the request may have been sent.
  var wasSent = true
  /// Whether the request was a write.
  var isWrite = false
  /// Whether the node has asked for our token, and got none because the request named no cluster. The caller repeats
  /// the request once it has chosen one.
  var isTokenWithheld = false
  /// The headers of the node's response; nil if no node has responded.
  let head: NodeHeaders?
  /// Why a proxy has not passed the request on, if that is certain.
  private(set) var proxyRefusal: ProxyRefusal?
  /// What may be wrong with the address.
  package private(set) var hint: String?

  init(_ node: Endpoint, _ cause: Cause, head: NodeHeaders? = nil) {
    address = node.name
    self.cause = cause
    if case .refused(let refusal) = cause {
      self.head = refusal.head
    } else {
      self.head = head
    }
  }

  /// The failure for any response from a node of another cluster.
  init(_ node: Endpoint, head: NodeHeaders, expecting cluster: String) {
    self.init(node, .otherCluster(expected: cluster, actual: head.cluster), head: head)
  }

  /// The failure for a response that does not come from a node.
  init(_ node: Endpoint, foreignResponse response: HTTPResponseHead, to request: ClientRequest) {
    self.init(node, .notANode(status: Int(response.status.code)))
    proxyRefusal = ProxyRefusal(response, to: request, at: node)
    hint = proxyRefusal?.remedy
  }

  init(_ node: Endpoint, _ error: any Error) {
    if let error = error as? NodeError {
      self = error
    } else {
      self.init(node, Cause(error))
    }
  }

  /// Adds a hint to a failure that had no response. A truncated exchange may mean that we sent plain HTTP to a TLS
  /// port, which just hangs up.
  mutating func addHint(about node: Endpoint) {
    switch cause {
    case .nobodyListens, .silence: hint = node.portHint
    case .truncated: if !node.isSecure { hint = "if that port speaks TLS, use https://" }
    case .unresolved, .notTLS, .certificate, .notANode, .otherCluster, .unready, .cutOff, .refused, .broken: break
    }
  }

  /// The node's error response, if that is the cause.
  public var refusal: NodeRefusal? {
    guard case .refused(let refusal) = cause else { return nil }
    return refusal
  }
  /// The reason that a node has given.
  package var reason: ErrorReason? {
    if case .otherCluster = cause { return .otherCluster }
    return refusal?.reason
  }
  /// The state that a node of our cluster has reported.
  package var state: Readiness? {
    if case .otherCluster = cause { return nil }
    return head?.state
  }

  package var isTimeout: Bool {
    guard case .silence = cause else { return false }
    return true
  }
}
