// How much a process sends: at most its own limits plus the answers that incoming requests call for.

internal import UnumCore

/// The rule about the traffic of one process, in each second of true time.
struct TrafficRule {
  private let settings: Settings
  private var since = Instant(microseconds: 0)
  private var sent = 0
  /// Received datagrams that call for an answer.
  private var requests = 0
  /// Consensus datagrams, and the events that may cause some.
  private var agreeing = (sent: 0, causes: 0)
  /// When a client last began to wait for copies, which it does for less than a second.
  private var awaited: Instant?

  init(_ settings: Settings = Settings()) { self.settings = settings }

  mutating func check(_ step: Step, members: Int, _ findings: inout ViolationCollector) {
    if step.time - since >= .seconds(1) {
      since = step.time
      sent = 0
      requests = 0
      agreeing = (0, 0)
    }
    if case .received(let bytes, let source) = step.event, let datagram = DatagramPreview(bytes),
      datagram.kind?.isRequest == true || Host.slot(of: source) == nil
    {
      requests += 1
    }
    if case .copiesWanted = step.event { awaited = step.time }
    for effect in step.effects { if case .send = effect { sent += 1 } }
    if settings.voters != nil { checkConsensus(step, &findings) }
    // A ping-req allows a ping, a nack and an answer; a newcomer's join allows an ack and three pings; and whatever an
    // unverified peer sends, we may ask who it is.
    let forCopies = awaited.map { step.time - $0 < .seconds(2) } ?? false ? TrafficRule.forCopies : 0
    guard sent - agreeing.sent > limit(members: members) + 4 * requests + forCopies else { return }
    findings.broken(.trafficIsBounded, "\(sent) datagrams in a second, \(requests) requests")
  }

  /// Rounds come as fast as clients ask, so consensus has a limit of its own.
  private mutating func checkConsensus(_ step: Step, _ findings: inout ViolationCollector) {
    switch step.event {
    case .operationRequested, .writeRequested, .stored: agreeing.causes += 1
    case .received(let bytes, _) where DatagramPreview(bytes)?.kind == .consensus: agreeing.causes += 1
    default: break
    }
    for case .send(let bytes, _) in step.effects where DatagramPreview(bytes)?.kind == .consensus { agreeing.sent += 1 }
    guard agreeing.sent > TrafficRule.forResends + TrafficRule.forRound * agreeing.causes else { return }
    findings.broken(.trafficIsBounded, "\(agreeing.sent) datagrams about consensus in a second")
  }

  /// The datagrams per cause: a commit and the next proposal, to five voters and a node with a duplicate name.
  private static let forRound = 12
  /// The datagrams per second for retries: some fifty to each of those six.
  private static let forResends = 300

  /// The datagrams for a wait for copies: one second's worth of pings, plus their burst (`CopyWaits`).
  private static let forCopies = 656

  /// The quick pings to a member whose port refuses: before and after it is accused.
  private static let forEvidence = 20

  /// The datagrams that a node may send in a second: pushes and single answers, each with its burst; verifying pings
  /// that answer no request; joins to the addresses of seeds; one probe per period with all its retries; pings of every
  /// other member as a suspect; and a few dozen leaves, joins and pulls.
  private func limit(members: Int) -> Int {
    func times(_ interval: Duration) -> Int { Int(1_000_000 / max(interval.microseconds, 1)) + 2 }
    let probe = settings.directPings.count + settings.indirectPings.count * settings.helpers
    let pushes =
      settings.pushRate + settings.pushBurst + settings.replyRate + settings.replyBurst + settings.newsRate
      + settings.newsBurst
    let seeds = settings.seeds.count * 11 * 16
    return pushes + 4 * settings.unverifiedPeerRate + seeds + times(settings.period) * probe
      + members * (times(settings.suspectPingInterval) + TrafficRule.forEvidence) + 64
  }
}
