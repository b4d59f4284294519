// No reflection: an address that has never answered a process gets hardly anything from it, no matter who
// mentions the address. So a liar cannot make a cluster send to a third party.

internal import UnumCore

/// The rule about what one process sends to addresses that have never answered it, in each second of true time.
struct ReflectionRule {
  private var answered: Set<Address> = []
  private var since = Instant(microseconds: 0)
  private var sent: [Address: Int] = [:]
  private var all = 0

  /// Records that the process began with these members in its list.
  mutating func acquaint(with members: [Address]) { answered.formUnion(members) }

  /// Records that this address has answered, as a datagram's source or sender, so bytes sent there no longer count.
  private mutating func answers(_ address: Address) {
    if answered.insert(address).inserted { all -= sent.removeValue(forKey: address) ?? 0 }
  }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    if step.time - since >= .seconds(1) {
      since = step.time
      sent = [:]
      all = 0
    }
    if case .received(let bytes, let source) = step.event {
      answers(source)
      if let sender = DatagramPreview(bytes)?.sender, !Adversary.isUnverifiedPeer(sender) { answers(sender) }
    }
    for effect in step.effects {
      switch effect {
      case .notify(.member(let member, _), _, _) where !answered.contains(member):
        findings.broken(.reachedBeforeUsed, "posts to \(member), which never answered")
      case .dial(let member, _) where !answered.contains(member):
        findings.broken(.reachedBeforeUsed, "tries the port of \(member), which never answered")
      case .send(let bytes, let address):
        // The operator named the seeds.
        guard !answered.contains(address), DatagramPreview(bytes)?.kind != .join else { continue }
        sent[address, default: 0] += bytes.count
        // Each of a thousand unverified peers may trigger a challenge to an address of its own.
        if !Adversary.isUnverifiedPeer(address) { all += bytes.count }
        if sent[address, default: 0] > ReflectionRule.perAddress || all > ReflectionRule.perNode {
          let bytes = sent[address, default: 0]
          findings.broken(
            .reachedBeforeUsed, "\(bytes) bytes in a second to \(address), which never answered, \(all) to all such")
        }
      default: continue
      }
    }
  }

  /// The limit for one address, in bytes per second. An address that somebody mentions gets two pings and then a pause
  /// of a second. A member that only others reach gets one from each probe, one a second while it is suspect, and some
  /// in the name of others. An address that a flood claims gets the most: six verifying pings and, where two slots of
  /// `SourceRateLimiter` meet, eight challenges, of 190 bytes each.
  private static let perAddress = 2700
  /// The limit for all such addresses: a burst of a hundred and a hundred a second, each with two pings of 120 bytes.
  private static let perNode = 50_000
}
