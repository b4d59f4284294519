// How much a process sends: at most its own limits plus the responses that incoming requests call for.

internal import UnumCore

/// The rule about the traffic of one process, in each second of true time.
struct TrafficRule {
  private let settings: Settings
  private var windowStart = Instant(microseconds: 0)
  private var sent = 0
  /// Received datagrams that call for a response.
  private var requests = 0
  /// Consensus datagrams, and the events that may cause some.
  private var consensusSent = 0
  private var consensusCauses = 0
  /// When a client last began to wait for copies. Only in its first second does a wait send many pings.
  private var copyWaitStart: Instant?

  init(_ settings: Settings = Settings()) { self.settings = settings }

  mutating func check(_ step: Step, members: Int, _ findings: inout ViolationCollector) {
    if step.time - windowStart >= .seconds(1) {
      windowStart = step.time
      sent = 0
      requests = 0
      consensusSent = 0
      consensusCauses = 0
    }
    if case .received(let bytes, let source) = step.event, let datagram = DatagramPreview(bytes) {
      let isFromOutside = Host.slot(of: source) == nil
      if isFromOutside || datagram.kind?.isRequest == true { requests += 1 }
    }
    for case .accepted in step.effects { copyWaitStart = step.time }
    for case .send in step.effects { sent += 1 }
    if settings.voters != nil { checkConsensus(step, &findings) }
    var allowance = baseAllowance(members: members) + TrafficRule.allowancePerRequest * requests
    if let copyWaitStart, step.time - copyWaitStart < .seconds(2) { allowance += TrafficRule.copyWaitAllowance }
    let sentWithoutConsensus = sent - consensusSent
    guard sentWithoutConsensus > allowance else { return }
    findings.broken(.trafficIsBounded, "\(sent) datagrams in a second, \(requests) requests")
  }

  /// Rounds come as fast as clients ask, so consensus has a limit of its own.
  private mutating func checkConsensus(_ step: Step, _ findings: inout ViolationCollector) {
    switch step.event {
    case .readRequested, .writeRequested, .stored: consensusCauses += 1
    case .received(let bytes, _) where DatagramPreview(bytes)?.kind == .consensus: consensusCauses += 1
    default: break
    }
    for case .send(let bytes, _) in step.effects where DatagramPreview(bytes)?.kind == .consensus { consensusSent += 1 }
    guard consensusSent > TrafficRule.retryAllowance + TrafficRule.roundAllowance * consensusCauses else { return }
    findings.broken(.trafficIsBounded, "\(consensusSent) datagrams about consensus in a second")
  }

  /// The datagrams that one request may cause. The worst case is a newcomer's join, with an ack and three pings. A
  /// ping-req causes a ping, a nack and an indirect ack. Any datagram from an unverified peer counts as a request,
  /// because the node may ask who the peer is.
  private static let allowancePerRequest = 4

  /// The most nodes that a consensus message goes to: five voters and a node with a duplicate name.
  private static let maximumRecipients = 6
  /// The datagrams for each of `consensusCauses`: a commit and the next proposal to each recipient.
  private static let roundAllowance = 2 * maximumRecipients
  /// The datagrams per second for retries: some fifty to each recipient.
  private static let retryAllowance = 50 * maximumRecipients

  /// The datagrams for a wait for copies: one second's worth of pings, plus their burst (`CopyWaits`).
  private static let copyWaitAllowance = 400 + 256

  /// The quick pings to a member whose port refuses: before and after it is accused.
  private static let refusedPortAllowance = 20

  /// The datagrams that a node may send per second, besides the allowances for requests and for waits for copies.
  private func baseAllowance(members: Int) -> Int {
    func maximumPerSecond(every interval: Duration) -> Int { Int(1_000_000 / max(interval.microseconds, 1)) + 2 }
    let pushes = settings.pushRate + settings.pushBurst
    let replies = Settings.replyRate + Settings.replyBurst
    let news = settings.newsRate + Settings.newsBurst
    // `allowancePerRequest` covers the verifying pings that a request causes. These are the others.
    let verifyingPings = 4 * settings.unverifiedPeerRate
    // A node contacts a seed up to 11 times in a second, each time at up to 16 addresses (see `SeedAddresses`).
    let joinsPerSeed = 11 * 16
    let joins = settings.seeds.count * joinsPerSeed
    let datagramsPerProbe = settings.directPingOffsets.count + settings.indirectPingOffsets.count * settings.helpers
    let probes = maximumPerSecond(every: settings.period) * datagramsPerProbe
    let pingsPerSuspect = maximumPerSecond(every: settings.suspectPingInterval) + TrafficRule.refusedPortAllowance
    // At worst, every member is suspect.
    let suspectPings = members * pingsPerSuspect
    let leavesJoinsAndPulls = 64
    return pushes + replies + news + verifyingPings + joins + probes + suspectPings + leavesJoinsAndPulls
  }
}
