// The error of a call that has failed. Every kind of call gets it here: single requests, hedged ones, watches and the
// status.

extension StoreError {
  /// The failure at each address that the message is about, if the error comes from a ``ClusterClient``.
  public var failures: [NodeError] { causes.compactMap { $0 as? NodeError } }
  /// The last error response that a node of the cluster sent to a ``ClusterClient``.
  public var refusal: NodeRefusal? { failures.compactMap(\.refusal).last }

  /// The error after one node has decided the call: it has refused the request itself, or may have taken the write.
  init(decidedBy failure: NodeError, needsVoters: Bool = false) {
    let refusal = failure.refusal
    let isOutcomeAsStated = failure.verdict != .unknownOutcome || refusal?.reason == .unknown
    if let refusal, isOutcomeAsStated {
      self.init(refusal.code, refusal.detail, current: refusal.currentStamp, causes: [failure])
    } else {
      self.init(.unknown, .unknownOutcome(failure.description, hasVoters: needsVoters), causes: [failure])
    }
    receipt = refusal?.receipt
    if let reported = refusal?.shortfalls, !reported.isEmpty { shortfalls = reported }
  }

  /// The error after every address has failed. Its message names each of them with its cause.
  package init(afterAll failures: [NodeError], isWrite: Bool = false) {
    if failures.count == 1, failures[0].verdict == .wrongRequest {
      self.init(decidedBy: failures[0])
      return
    }
    // Permanent refusals come last, so that `refusal` is one of them, and advice on the token follows them directly.
    let causes = failures.filter { !$0.isPermanent } + failures.filter(\.isPermanent)
    let code = Self.code(afterAll: failures)
    let current = code.isRetryable ? nil : causes.last?.refusal?.currentStamp
    self.init(code, causes.explanation(isWrite: isWrite), current: current, causes: causes)
  }

  /// The code is retryable unless all of the cluster's nodes that have responded refuse permanently, or all addresses
  /// lead to other clusters. One node's refusal is not enough, because nodes get new tokens at different times.
  private static func code(afterAll failures: [NodeError]) -> Code {
    let responses = failures.filter { $0.isFromNode && $0.verdict != .otherCluster }
    if responses.isEmpty {
      let areAllInOtherClusters = !failures.isEmpty && failures.allSatisfy { $0.verdict == .otherCluster }
      return areAllInOtherClusters ? .refused : .unavailable
    }
    let codes = Set(responses.compactMap(\.refusal?.code))
    let commonCode = codes.count == 1 ? codes.first : nil
    if responses.allSatisfy(\.isPermanent) { return commonCode ?? .refused }
    guard let commonCode, commonCode.isRetryable else { return .unavailable }
    return commonCode
  }
}

extension NodeError {
  /// Whether the node would refuse the same request again.
  fileprivate var isPermanent: Bool { verdict == .denied || verdict == .wrongRequest }
}
