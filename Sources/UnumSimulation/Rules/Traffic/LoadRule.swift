// How many requests a host gets: no more in a large cluster than in a small one, whatever the others think of it.
//
// Requests are counted where they are sent, because an overloaded host does not read them. What else a host gets are
// answers that it asked for, and pushes, which each sender limits and spreads evenly (`TrafficRule`). A newcomer's
// requests do not count: seeds admit newcomers at a rate of their own.

internal import UnumCore

/// The rule about what all members together ask of one host, in each second of true time.
struct LoadRule {
  private var starts: [Int: Instant] = [:]
  private var since = Instant(microseconds: 0)
  /// The requests of this second, by the slot of the receiver's address.
  private var requests: [Int: Int] = [:]
  /// The most requests that one address has been sent in a second.
  private(set) var peak = 0

  mutating func started(_ host: Int, at time: Instant) { starts[host] = time }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    if step.time - since >= .seconds(1) {
      since = step.time
      requests = [:]
    }
    for case .send(let bytes, let address) in step.effects where DatagramPreview(bytes)?.kind?.isRequest == true {
      guard let slot = Host.slot(of: address), let start = starts[step.host], step.time - start > LoadRule.joining
      else { continue }
      requests[slot, default: 0] += 1
      peak = max(peak, requests[slot, default: 0])
      if requests[slot, default: 0] > LoadRule.most {
        findings.broken(.loadIsBounded, "\(address) is sent more than \(LoadRule.most) requests in a second")
      }
    }
  }

  /// The limit per second. The largest small cluster pings a suspect 630 times a second, and a large one 500 times.
  private static let most = 1000
  /// How long a process counts as a newcomer.
  private static let joining: Duration = .seconds(5)
}

extension Message.Kind {
  /// Whether this kind calls for an answer.
  var isRequest: Bool {
    switch self {
    case .ping, .join, .pingRequest, .pull: true
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice, .consensus: false
    }
  }
}
