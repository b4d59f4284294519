// The causes and remedies that alarms share with the errors of requests, so that both say the same.

import UnumCore
import UnumText

extension HealthSnapshot {
  /// The missing members, escaped, as in `n1, n2` or `some of n1, n2`.
  var missingMemberList: String { missing.description(list: UntrustedText.abbreviatedList) }

  /// Whether the node has joined others, and only its stated size says that there should be more.
  var mayHaveWrongSize: Bool {
    guard activeCount > 1, incompatiblePeer == nil else { return false }
    let lacksVoters = consensus != nil && state.connectivity == .cutOff
    return missing.names.isEmpty && !lacksVoters
  }

  /// How this node differs from its `incompatiblePeer`, as a clause that names both.
  func difference(from peer: IncompatiblePeer, localName: String) -> String {
    let other = incompatiblePeerName.map(UntrustedText.name) ?? peer.node.description
    return switch peer.reason {
    case .otherKey: keyDifference
    case .noKey: "\(other) uses no key, but \(localName) requires one"
    case .cluster: "\(other) and \(localName) differ in their cluster name, voters or initial value"
    case .version(let version):
      "\(other) speaks version \(version) of the protocol, and \(localName) version \(Wire.version)"
    case .peerIsItselfBlocked: "\(localName) waits for \(other), which is incompatible with one of its own seeds"
    }
  }

  /// Names the smaller group first, because its key is more likely the wrong one. So both groups say the same.
  private var keyDifference: String {
    let isOutnumbered = compatibleNames.count < incompatibleNames.count
    let fewer = isOutnumbered ? compatibleNames : incompatibleNames
    let more = isOutnumbered ? incompatibleNames : compatibleNames
    let verb = fewer.count == 1 ? "has" : "have"
    return "\(UntrustedText.abbreviatedList(fewer)) \(verb) a different key from \(UntrustedText.abbreviatedList(more))"
  }
}

extension [VoterStatus] {
  /// What to do while these voters have no quorum.
  var quorumRemedy: String {
    let absent = filter { $0.state == .away || $0.state == .cutOff }.map(\.name)
    guard absent.isEmpty else {
      let names = UntrustedText.list(absent)
      return "Start or reconnect \(names). If a majority is gone for good, \(Alarm.Kind.recoverQuorum)"
    }
    let faulty = filter { $0.state != .voting }.map(\.name)
    guard !faulty.isEmpty else { return "Let UDP pass between the voters" }
    return "Fix the disk of \(UntrustedText.list(faulty))"
  }
}
