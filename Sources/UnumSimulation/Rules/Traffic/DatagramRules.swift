// Checks that no datagram is too long or unroutable, and that no unverified peer triggers more bytes than it sent.

internal import UnumCore

/// The rules of the datagrams of one process.
struct DatagramRules {
  /// The bytes from unverified peers in the last ten seconds that no datagram to such a peer has used up, oldest first.
  private var credit: [(bytes: Int, at: Duration)] = []
  /// How long the process has run. Pauses do not count, because afterwards it still pings addresses claimed before.
  private var ran = Duration.zero
  private var last = Instant(microseconds: 0)
  /// How long a datagram counts as credit. The pings to a claimed address end within three seconds.
  private static let memory = Duration.seconds(10)

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    // A running process has something to do every second.
    ran += min(step.time - last, .seconds(1))
    last = step.time
    credit.removeFirst(credit.prefix { ran - $0.at > DatagramRules.memory }.count)
    var source: Address?
    var left = Int.max
    if case .received(let bytes, let from) = step.event {
      source = from
      if Host.slot(of: from) == nil {
        left = bytes.count
        credit.append((bytes.count, ran))
      }
    }
    for effect in step.effects {
      guard case .send(let bytes, let address) = effect else { continue }
      let kind = DatagramPreview(bytes)?.kind
      let most = DatagramRules.isLarge(kind) ? Wire.maximumPlainSize : Wire.safePlainSize
      if bytes.count > most { findings.broken(.datagramSize, "\(bytes.count) bytes") }
      if !address.isReachable { findings.broken(.datagramSize, "a datagram to \(address)") }
      if address == source, DatagramRules.isAnswer(kind) { left -= bytes.count }
      if left < 0 { findings.broken(.noAmplification, "\(-left) bytes more in answer than came") }
      guard Adversary.isUnverifiedPeer(address) else { continue }
      let missing = pay(bytes.count)
      if missing > 0 {
        findings.broken(.noAmplification, "\(missing) bytes more to unverified peers than they sent in ten seconds")
      }
    }
  }

  /// Pays for a datagram out of the credit. Returns the bytes that the credit did not cover.
  private mutating func pay(_ cost: Int) -> Int {
    var cost = cost
    var used = 0
    for index in credit.indices where cost > 0 {
      let part = min(cost, credit[index].bytes)
      cost -= part
      credit[index].bytes -= part
      if credit[index].bytes == 0 { used = index + 1 }
    }
    credit.removeFirst(used)
    return cost
  }

  /// Whether a datagram to an unverified peer answers what it sent just now. A ping or a notice that is due at the same
  /// time was paid for by an earlier datagram, and a join goes to whatever process is at a seed's address.
  private static func isAnswer(_ kind: Message.Kind?) -> Bool {
    switch kind {
    case .ping, .join, .notice: false
    case .ack, .misdirected, .pingRequest, .indirectAck, .nack, .gossip, .directMail, .pull, .page, .consensus, nil:
      true
    }
  }

  /// Whether this kind may exceed the size that every path carries, because it is repeated or requested again.
  private static func isLarge(_ kind: Message.Kind?) -> Bool {
    switch kind {
    case .gossip, .directMail, .pull, .page: true
    case .ping, .ack, .misdirected, .join, .pingRequest, .indirectAck, .nack, .notice, .consensus, nil: false
    }
  }
}
