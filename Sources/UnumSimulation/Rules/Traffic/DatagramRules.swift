// Checks that no datagram is too long or unroutable, and that no unverified peer triggers more bytes than it sent.

internal import UnumCore

/// The rules of the datagrams of one process.
struct DatagramRules {
  /// The bytes that the process may still send to unverified peers, oldest first. Each datagram from such a peer adds
  /// its size, and each datagram to such a peer uses up its size.
  private var credit: [(bytes: Int, receivedAt: Duration)] = []
  /// How long the process has run. Credit must not expire during a pause, because the resumed process still pings the
  /// addresses that were claimed before the pause.
  private var runningTime = Duration.zero
  private var lastStepTime = Instant(microseconds: 0)
  /// How long a datagram counts as credit. The pings to a claimed address end within three seconds.
  private static let creditLifetime = Duration.seconds(10)

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    // A running process has something to do every second, so a longer gap is a pause.
    runningTime += min(step.time - lastStepTime, .seconds(1))
    lastStepTime = step.time
    let expiredCount = credit.prefix { runningTime - $0.receivedAt > DatagramRules.creditLifetime }.count
    credit.removeFirst(expiredCount)
    var source: Address?
    // Responses to an address that belongs to no host may not be larger than its request. Hosts have no such limit.
    var responseBudget = Int.max
    if case .received(let bytes, let from) = step.event {
      source = from
      if Host.slot(of: from) == nil {
        responseBudget = bytes.count
        credit.append((bytes.count, runningTime))
      }
    }
    for effect in step.effects {
      guard case .send(let bytes, let address) = effect else { continue }
      let kind = DatagramPreview(bytes)?.kind
      let maximumSize = DatagramRules.mayBeLarge(kind) ? Wire.maximumPlainSize : Wire.safePlainSize
      if bytes.count > maximumSize { findings.broken(.datagramSize, "\(bytes.count) bytes") }
      if !address.isValidDestination { findings.broken(.datagramSize, "a datagram to \(address)") }
      if address == source, DatagramRules.isResponse(kind) { responseBudget -= bytes.count }
      if responseBudget < 0 { findings.broken(.noAmplification, "\(-responseBudget) bytes more in answer than came") }
      guard Adversary.isUnverifiedPeer(address) else { continue }
      let unpaidBytes = spendCredit(bytes.count)
      if unpaidBytes > 0 {
        findings.broken(.noAmplification, "\(unpaidBytes) bytes more to unverified peers than they sent in ten seconds")
      }
    }
  }

  /// Pays for a datagram out of the credit. Returns the bytes that the credit did not cover.
  private mutating func spendCredit(_ cost: Int) -> Int {
    var cost = cost
    var exhaustedCount = 0
    for index in credit.indices where cost > 0 {
      let part = min(cost, credit[index].bytes)
      cost -= part
      credit[index].bytes -= part
      if credit[index].bytes == 0 { exhaustedCount = index + 1 }
    }
    credit.removeFirst(exhaustedCount)
    return cost
  }

  /// Whether a datagram to an unverified peer responds to what the peer sent just now. A ping or a notice does not: an
  /// earlier datagram caused it. Nor does a join, which goes to a seed's address unprompted.
  private static func isResponse(_ kind: Message.Kind?) -> Bool {
    switch kind {
    case .ping, .join, .notice: false
    case .ack, .misdirected, .pingRequest, .indirectAck, .nack, .gossip, .directMail, .pull, .page, .consensus, nil:
      true
    }
  }

  /// Whether this kind may exceed the size that every path carries. Losing such a datagram does no harm, because its
  /// content is sent or requested again.
  private static func mayBeLarge(_ kind: Message.Kind?) -> Bool {
    switch kind {
    case .gossip, .directMail, .pull, .page: true
    case .ping, .ack, .misdirected, .join, .pingRequest, .indirectAck, .nack, .notice, .consensus, nil: false
    }
  }
}
