// The sentences about failed addresses: one table of causes, and one of remedies. Errors, warnings and the status all
// use them.

import UnumText

extension NodeError: CustomStringConvertible {
  /// The host and the cause, for people.
  public var description: String {
    guard let hint else { return causeDescription }
    return "\(causeDescription); \(hint)"
  }

  private var causeDescription: String {
    switch cause {
    case .unresolved(let reason): "cannot look up the name of \(Endpoint.origin(of: address)): \(reason)"
    case .nobodyListens: "nobody listens at \(address)"
    case .notTLS: description(ofFault: "that port does not speak TLS")
    case .certificate(let fault): fault.description(at: address)
    case .silence(let time): "\(stepDescription) timed out after \(time.formatted)"
    case .notANode(let status):
      proxyRefusal?.cause(at: address)
        ?? "\(address) sent status \(status) from a proxy or another server, not from Unum"
    case .otherCluster(let expected, let actual):
      "\(address) does not belong to the cluster \(UntrustedText.name(expected)), but to \(UntrustedText.name(actual))"
    case .unready: "\(address) is not ready"
    case .cutOff: "\(address) is cut off from the majority"
    case .refused(let refusal): description(of: refusal)
    case .truncated: description(ofFault: "the connection ended before the answer was complete")
    case .broken(let message): description(ofFault: message)
    }
  }

  private func description(ofFault message: String) -> String {
    step == .response ? "\(address): \(message)" : "\(stepDescription) failed: \(message)"
  }

  /// The failed step and the address, as the subject of a sentence.
  private var stepDescription: String {
    switch step {
    case .connection: "the connection to \(address)"
    case .handshake: "the TLS handshake with \(address)"
    case .response: "the response from \(address)"
    }
  }

  private func description(of refusal: NodeRefusal) -> String {
    switch tokenFault {
    case .missing: return "\(address) wants a token"
    case .refused: return "\(address) refused the token"
    case nil: break
    }
    let cause = refusal.details?.cause ?? refusal.detail
    if refusal.details?.node != nil { return cause }
    return verdict == .denied ? "\(address) refused access: \(cause)" : "\(address): \(cause)"
  }

  /// The next step if no address serves, without a full stop.
  package var remedy: String { remedy(whileOthersServe: false) }

  /// The next step, without a full stop. It guesses no cause for a timeout.
  /// - Parameter whileOthersServe: whether other addresses work, so that the client's own settings must be right.
  func remedy(whileOthersServe: Bool) -> String {
    switch cause {
    case .unresolved: "Check the name, and this machine's name servers"
    case .certificate(.notYetValid): "Check this machine's clock"
    case .certificate(.expired) where whileOthersServe: "Renew the certificate"
    case .certificate(.expired): "Until the renewal, run this command on a node's host, without an address"
    case .certificate(.uncheckableName): "Use another host name or an IP address from the subjectAltName"
    case .certificate where whileOthersServe: "Compare its TLS files with the other nodes'"
    case .certificate(.otherName): "Use a host name from the subjectAltName"
    case .certificate: "The --ca-file, or the ca.crt in --secrets-dir, must hold the CA's current root"
    case .notTLS: "Check the port against the node's --https"
    case .nobodyListens where whileOthersServe: "Check the port, and that no firewall rejects it"
    // The connection has opened, so a firewall is only a guess.
    case .silence where whileOthersServe && step != .connection: "Check that the node runs, and its log"
    case .silence where whileOthersServe, .broken where whileOthersServe, .truncated where whileOthersServe:
      "Check that the node runs, and the firewall"
    case _ where whileOthersServe: "Check the address"
    default: "Check that the node runs, or give another node's address"
    }
  }
}

// MARK: Several addresses

extension [NodeError] {
  /// One sentence for each cause, to follow a colon. The last has no full stop.
  package var formatted: String {
    guard !isEmpty else { return "no address could be tried" }
    var sentences: [String] = []
    var remaining = self[...]
    while let failure = remaining.popFirst() {
      var others: [String] = []
      if failure.mayShareSentence {
        others = remaining.filter(failure.sharesSentence).map(\.address)
        remaining.removeAll(where: failure.sharesSentence)
      }
      let text = failure.description(alsoAt: others)
      sentences.append(sentences.isEmpty ? text : failure.capitalizing(text))
    }
    return sentences.joined(separator: ". ")
  }

  /// The next step if no address serves. A wrong name or certificate says more than a node that may be down.
  package var remedy: String? {
    let mostTelling = first { !$0.isTimeout && $0.cause != .nobodyListens } ?? first
    return mostTelling?.remedy
  }

  /// One outcome, each host's cause, and the first remedy that a node has given. A node's remedy for a 401 is left out,
  /// because it is about HTTP headers, which the client's user does not write.
  func explanation(isWrite: Bool) -> Explanation {
    let wasRefused = contains { $0.isFromNode || $0.proxyRefusal != nil }
    var outcome: Explanation.Outcome = wasRefused ? .failed : .noResponse
    if isWrite { outcome = .notWritten }
    let details = filter { $0.tokenFault == nil }.compactMap(\.refusal?.details)
    let missingOptions = details.compactMap(\.missingOptions).first ?? []
    return Explanation(outcome, formatted, remedy: details.compactMap(\.remedy).first, missingOptions: missingOptions)
  }
}

extension NodeError {
  /// Whether one sentence can describe both failures.
  fileprivate func sharesSentence(with other: NodeError) -> Bool {
    cause == other.cause && step == other.step && hint == other.hint
  }

  fileprivate var mayShareSentence: Bool {
    if case .certificate = cause { return true }
    return isTimeout || cause == .nobodyListens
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
    let beginsWithHost =
      switch cause {
      case .unresolved, .nobodyListens, .certificate, .silence: false
      case .notTLS, .truncated, .broken: step == .response
      case .notANode, .otherCluster, .unready, .cutOff, .refused: true
      }
    return beginsWithHost ? text : text.prefix(1).uppercased() + text.dropFirst()
  }
}
