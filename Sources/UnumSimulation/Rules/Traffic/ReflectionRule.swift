// No reflection: an address that has never responded to a process gets hardly anything from it, no matter who
// mentions the address. So a liar cannot make a cluster send to a third party.

internal import UnumCore

/// The rule about what one process sends to addresses that have never responded to it, in each second of true time.
struct ReflectionRule {
  private var responders: Set<Address> = []
  private var windowStart = Instant(microseconds: 0)
  private var bytesSent: [Address: Int] = [:]
  private var totalBytesSent = 0

  /// Records that the process began with these members in its list.
  mutating func recordPreloaded(members: [Address]) { responders.formUnion(members) }

  /// Records that a datagram came from this address, or named it as its sender. Bytes sent there no longer count.
  private mutating func recordResponse(from address: Address) {
    let isFirstResponse = responders.insert(address).inserted
    guard isFirstResponse, let bytes = bytesSent.removeValue(forKey: address) else { return }
    totalBytesSent -= bytes
  }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    if step.time - windowStart >= .seconds(1) {
      windowStart = step.time
      bytesSent = [:]
      totalBytesSent = 0
    }
    if case .received(let bytes, let source) = step.event {
      recordResponse(from: source)
      if let sender = DatagramPreview(bytes)?.sender, !Adversary.isUnverifiedPeer(sender) {
        recordResponse(from: sender)
      }
    }
    for effect in step.effects {
      switch effect {
      case .notify(let target, _, _) where !responders.contains(target.member):
        findings.broken(.reachedBeforeUsed, "posts to \(target.member), which never answered")
      case .dial(let member, _) where !responders.contains(member):
        findings.broken(.reachedBeforeUsed, "tries the port of \(member), which never answered")
      case .send(let bytes, let address):
        // Joins are exempt: they go to seeds, which the operator named.
        guard !responders.contains(address), DatagramPreview(bytes)?.kind != .join else { continue }
        bytesSent[address, default: 0] += bytes.count
        // The total leaves out the adversary's addresses: during a flood, a node may rightly send a challenge to each
        // of a thousand such addresses.
        if !Adversary.isUnverifiedPeer(address) { totalBytesSent += bytes.count }
        let bytesToAddress = bytesSent[address, default: 0]
        if bytesToAddress > ReflectionRule.maximumBytesPerAddress || totalBytesSent > ReflectionRule.maximumTotalBytes {
          findings.broken(
            .reachedBeforeUsed,
            "\(bytesToAddress) bytes in a second to \(address), which never answered, \(totalBytesSent) to all such")
        }
      default: continue
      }
    }
  }

  /// The limit for one address, in bytes per second. It must cover three cases. An address that somebody mentions gets
  /// two pings, and then none for a second. An indirect-only member gets a ping per probe, a ping per second while it
  /// is suspect, and some pings on behalf of other members. An address that a flood claims gets the most: six verifying
  /// pings, and eight challenges if the second spans two slots of `SourceRateLimiter`. That makes 14 datagrams of 190
  /// bytes.
  private static let maximumBytesPerAddress = 2700
  /// The limit for all such addresses: a burst of 100 addresses plus 100 a second, each with two pings of 120 bytes.
  private static let maximumTotalBytes = 50_000
}
