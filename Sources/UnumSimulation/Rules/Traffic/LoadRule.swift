// Checks that a host gets no more requests in a large cluster than in a small one, even while it is suspect.
//
// Requests are counted where they are sent, because an overloaded host does not read them. Besides requests, a host
// gets only responses that it asked for, and pushes, which each sender limits and spreads evenly (`TrafficRule`). A
// newcomer's requests do not count: seeds admit newcomers at a rate of their own.

internal import UnumCore

/// The rule about what all members together ask of one host, in each second of true time.
struct LoadRule {
  private var startTimes: [Int: Instant] = [:]
  private var windowStart = Instant(microseconds: 0)
  /// The requests of this second, by the slot of the receiver's address.
  private var requests: [Int: Int] = [:]
  /// The most requests that one address has been sent in a second.
  private(set) var peak = 0

  mutating func processStarted(_ host: Int, at time: Instant) { startTimes[host] = time }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    if step.time - windowStart >= .seconds(1) {
      windowStart = step.time
      requests = [:]
    }
    for case .send(let bytes, let address) in step.effects where DatagramPreview(bytes)?.kind?.isRequest == true {
      guard let slot = Host.slot(of: address), let start = startTimes[step.host] else { continue }
      let isNewcomer = step.time - start <= LoadRule.newcomerPeriod
      if isNewcomer { continue }
      let count = requests[slot, default: 0] + 1
      requests[slot] = count
      peak = max(peak, count)
      if count > LoadRule.maximumRequestsPerSecond {
        findings.broken(
          .loadIsBounded, "\(address) is sent more than \(LoadRule.maximumRequestsPerSecond) requests in a second")
      }
    }
  }

  /// The limit per second. A cluster of `Settings.smallCluster` members pings a suspect 630 times a second, and a
  /// larger one 500 times.
  private static let maximumRequestsPerSecond = 1000
  /// How long a process counts as a newcomer.
  private static let newcomerPeriod: Duration = .seconds(5)
}

extension Message.Kind {
  /// Whether this kind calls for a response.
  var isRequest: Bool {
    switch self {
    case .ping, .join, .pingRequest, .pull: true
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice, .consensus: false
    }
  }
}
