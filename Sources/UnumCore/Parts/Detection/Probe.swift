// SWIM's probe (section 3.1). In each period we check that one member, the target, is running:
//
//   1. We ping the target, several times if necessary. Its ack ends the probe.
//   2. If the ack is late, we also ask a few other members, the helpers, to ping the target (see `IndirectPings`).
//   3. If no ack has arrived by the timeout, the probe fails, and the target becomes suspect (see `Suspicion`).
//
// Fixed timeouts would cause constant false alarms on a slow network or a busy machine. So all times grow with the
// target's measured round-trip time, and with our local health score, which rises when this node seems to be the slow
// one (Lifeguard, section IV.A).
//
// Start reading at `advance`, which takes the three steps.

/// Probes one member after another, and estimates packet loss from their acks.
struct Probe: Sendable {
  /// A probe in progress.
  struct Attempt: Sendable {
    let target: Address
    let started: Instant
    /// Multiplies all times of this probe, to allow for our local health and the target's round-trip time.
    let stretch: Double
    /// The factor by which we slow down because all members respond late (see `Context.slowdown`). `stretch` already
    /// includes it.
    let slowdown: Double
    /// The most pings that we send to the target ourselves.
    let maximumPings: Int
    fileprivate(set) var pingsSent = 0
    /// How many times we have asked the helpers.
    fileprivate(set) var requestsSent = 0
    fileprivate(set) var helpers: [Helper] = []
    /// Whether any member has reached us since the probe began.
    fileprivate var hasReceivedDatagram = false

    /// Converts an offset from the probe's start into an instant, applying `stretch`.
    func time(of offset: Duration) -> Instant {
      started + offset.scaled(by: stretch)
    }

    /// When the next direct ping is due; nil if all have been sent.
    fileprivate func nextDirectPingTime(_ settings: Settings) -> Instant? {
      guard pingsSent < maximumPings else { return nil }
      return time(of: settings.directPingOffsets[pingsSent])
    }

    /// When the helpers are asked next; nil if they have been asked for the last time.
    fileprivate func nextHelperRequestTime(_ settings: Settings) -> Instant? {
      guard requestsSent < settings.indirectPingOffsets.count else { return nil }
      return time(of: settings.indirectPingOffsets[requestsSent])
    }

    /// Whether a ping that we sent at this time was the first of this probe.
    fileprivate func isFirstPing(sentAt: Instant, _ settings: Settings) -> Bool {
      guard maximumPings > 1 else { return true }
      let secondPingAt = time(of: settings.directPingOffsets[1])
      return sentAt < secondPingAt
    }
  }

  /// A member that we asked to ping the target for us.
  struct Helper: Sendable {
    let address: Address
    /// Whether we heard from the helper in the period before we asked. If it is silent now, the fault may be ours.
    let hadRecentContact: Bool
    fileprivate(set) var hasResponded = false
  }

  /// A probe that ended without an ack.
  struct Failure: Equatable, Sendable {
    let target: Address
    /// How many pings the target missed.
    let pings: Int
  }

  private(set) var attempt: Attempt?
  /// Lifeguard's local health score. 0 is healthy, 1 doubles all times of a probe, 2 triples them, and so on.
  private(set) var localHealth = 0
  /// True if a probe has failed and no member has reached us since it began. This node may then be cut off. It still
  /// suspects members, because they may really be gone, but it does not gossip those suspicions.
  private(set) var isIsolated = false
  private var nextProbeAt: Instant
  private var order = ProbeOrder()
  private var isStopped = false
  /// The average number of pings that we send until an ack arrives; ideally 1. Both lost and late acks raise it. The
  /// initial value assumes a little loss.
  private var pingsPerAck = 1.2
  /// The number of samples that `pingsPerAck` and `loss` average. The initial value of each is its first sample.
  private var sampleCount = 1
  /// The share of probes whose first ping got lost, smoothed. A late ack is not a loss.
  private(set) var loss = 0.2

  init(at start: Instant) { nextProbeAt = start }

  /// When the next step of the current probe is due, or the start of the next probe.
  func deadline(_ settings: Settings) -> Instant {
    guard let attempt else { return nextProbeAt }
    var deadline = attempt.time(of: settings.probeTimeout)
    if let pingAt = attempt.nextDirectPingTime(settings) { deadline = min(deadline, pingAt) }
    if let requestAt = attempt.nextHelperRequestTime(settings) { deadline = min(deadline, requestAt) }
    return deadline
  }

  // MARK: The steps of a probe

  /// Takes the next step: pings, asks helpers, ends the probe or starts the next one. Returns the failure, if the probe
  /// has just failed.
  mutating func advance(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) -> Failure? {
    let now = context.time
    guard deadline(context.settings) <= now else { return nil }
    if attempt == nil { begin(context, using: &generator) }
    guard let attempt else { return nil }
    if attempt.time(of: context.settings.probeTimeout) <= now { return failAtTimeout(context) }
    if let pingAt = attempt.nextDirectPingTime(context.settings), pingAt <= now {
      self.attempt?.pingsSent += 1
      outbox.ask(.ping(target: attempt.target), attempt.target, for: .probe)
    }
    if let requestAt = attempt.nextHelperRequestTime(context.settings), requestAt <= now {
      self.attempt?.requestsSent += 1
      askHelpers(context, using: &generator, into: &outbox)
    }
    return nil
  }

  /// Ends the probe successfully if the ack is from its target, and improves our local health by one point.
  /// - Parameter sentAt: when we sent the acknowledged ping; nil if the ack came through a helper.
  mutating func ackReceived(from address: Address, sentAt: Instant?, _ settings: Settings) {
    guard let attempt, attempt.target == address else { return }
    updateLossEstimates(after: attempt, pingSentAt: sentAt, settings)
    // `begin` may have postponed the next probe to give a slow target more time. The target has responded, so the next
    // probe can start after the usual period.
    let healthMultiplier = Int64(1 + localHealth)
    let localPeriod = Duration.microseconds(settings.period.microseconds * healthMultiplier)
    let usualPeriod = localPeriod.scaled(by: attempt.slowdown)
    nextProbeAt = min(nextProbeAt, attempt.started + usualPeriod)
    self.attempt = nil
    localHealth = max(localHealth - 1, 0)
  }

  /// Chooses the next target, and starts its probe.
  private mutating func begin(_ context: Context, using generator: inout Generator) {
    let healthMultiplier = Double(1 + localHealth)
    // If there is nobody to probe, we try again after one period.
    nextProbeAt = context.time + context.settings.period.scaled(by: healthMultiplier)
    guard !isStopped else { return }
    let target = order.next(context, localHealth: localHealth, using: &generator)
    guard let target, let member = context.members[target] else { return }
    let stretch = healthMultiplier * context.timeoutMultiplier(for: member)
    // Helpers could lie about reaching an address, to make us flood a third party. So a member that only helpers have
    // reached gets a single ping.
    let maximumPings = member.isIndirectOnly ? 1 : context.settings.directPingOffsets.count
    let attempt = Attempt(
      target: target, started: context.time, stretch: stretch, slowdown: context.slowdown, maximumPings: maximumPings)
    self.attempt = attempt
    nextProbeAt = attempt.time(of: context.settings.period)
  }

  /// Sends SWIM's ping-req to the helpers, which are chosen at random once per probe.
  private mutating func askHelpers(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard var attempt else { return }
    if attempt.helpers.isEmpty {
      let addresses = context.randomPeers(context.settings.helpers, except: attempt.target, using: &generator)
      attempt.helpers = addresses.map { Helper(address: $0, hadRecentContact: hadRecentContact(with: $0, context)) }
      self.attempt = attempt
    }
    let timeLeft = attempt.time(of: context.settings.probeTimeout) - context.time
    outbox.ask(attempt.helpers.map(\.address), toPing: attempt.target, within: timeLeft)
  }

  private func hadRecentContact(with address: Address, _ context: Context) -> Bool {
    guard let lastContact = context.members[address]?.lastContact else { return false }
    return context.time - lastContact <= context.settings.period
  }

  /// Fails the probe, and worsens our local health if the fault may be ours.
  private mutating func failAtTimeout(_ context: Context) -> Failure? {
    guard let attempt else { return nil }
    // A suspect is expected to be silent, so only an alive target can cost us health.
    if context.members[attempt.target]?.state == .alive {
      // A helper sends a nack even if the target is gone, so each missing nack suggests a problem at our end.
      let missedNacks = attempt.helpers.count { $0.hadRecentContact && !$0.hasResponded }
      // Without helpers we cannot tell whose fault it is, and the failed probe costs one point.
      let penalty = attempt.helpers.isEmpty ? 1 : missedNacks
      worsenHealth(by: penalty, context.settings)
    }
    if !attempt.hasReceivedDatagram { isIsolated = true }
    return fail(context)
  }

  /// Ends the probe. Returns nil if its target has died or left meanwhile.
  private mutating func fail(_ context: Context) -> Failure? {
    guard let attempt else { return nil }
    self.attempt = nil
    guard context.isActive(attempt.target) else { return nil }
    return Failure(target: attempt.target, pings: attempt.pingsSent)
  }

  // MARK: Other events

  /// Records that a member's datagram has reached us.
  mutating func memberDatagramReceived() {
    attempt?.hasReceivedDatagram = true
    isIsolated = false
  }

  /// Records a helper's ack or nack, which shows that datagrams get through both ways.
  mutating func helperResponded(_ address: Address) {
    if let index = attempt?.helpers.firstIndex(where: { $0.address == address }) {
      attempt?.helpers[index].hasResponded = true
    }
  }

  /// Fails the probe of a member because another process responded at its address. This does not affect our local
  /// health. If the probe is over already, the member is probed again.
  mutating func pingMisdirected(to address: Address, _ context: Context) -> Failure? {
    if attempt?.target == address { return fail(context) }
    prioritize(address, context)
    return nil
  }

  /// Makes an alive member the next target, because it may be gone. If no probe is in progress, the next one starts at
  /// once. A probe in progress continues with its full timeout.
  mutating func prioritize(_ address: Address, _ context: Context) {
    guard address != context.localAddress, context.members[address]?.state == .alive else { return }
    order.prioritize(address)
    if attempt == nil { nextProbeAt = context.time }
  }

  /// Adds a member that joined or returned to the probe order.
  mutating func memberAdded(_ address: Address, using generator: inout Generator) {
    order.memberAdded(address, using: &generator)
  }

  /// Abandons the current probe. If an address is given, only a probe of that member is abandoned.
  mutating func cancel(_ address: Address? = nil) {
    if address == nil || attempt?.target == address { attempt = nil }
  }

  /// Stops probing, because we are leaving.
  mutating func stop() {
    attempt = nil
    isStopped = true
  }

  mutating func worsenHealth(by points: Int, _ settings: Settings) {
    localHealth = min(localHealth + points, settings.maximumLocalHealth)
  }

  // MARK: Estimating packet loss (not in SWIM)

  /// Whether our datagrams, in or out, get lost so often that a new value should be sent more than once. In a cluster
  /// of ten or more, a single lossy member rarely makes us look lossy, because we seldom probe it.
  var isLossy: Bool { loss >= Probe.lossyThreshold }

  private static let lossyThreshold = 0.05
  /// How many probes the moving averages cover. A window of 16 would be too noisy.
  private static let maximumSampleCount = 32
  /// The risk that we accept of a running member missing `pingsNeeded` pings in a row.
  private static let falsePositiveRate = 0.000_01

  /// Adds a successful probe to the moving averages `pingsPerAck` and `loss`.
  private mutating func updateLossEstimates(after attempt: Attempt, pingSentAt: Instant?, _ settings: Settings) {
    sampleCount = min(sampleCount + 1, Probe.maximumSampleCount)
    let pingsSample = Double(max(attempt.pingsSent, 1))
    pingsPerAck += (pingsSample - pingsPerAck) / Double(sampleCount)
    // The first ping counts as lost, unless it is the one that was acknowledged.
    var lossSample = 1.0
    if let pingSentAt, attempt.isFirstPing(sentAt: pingSentAt, settings) { lossSample = 0 }
    loss += (lossSample - loss) / Double(sampleCount)
  }

  /// How many missed pings in a row are too many for packet loss to explain. Returns `Int.max` if the loss is
  /// so high that even `Settings.maximumPingsNeeded` would not be enough.
  func pingsNeeded(_ settings: Settings) -> Int {
    let chanceToMissOne = 1 - 1 / pingsPerAck
    var chanceToMissAll = chanceToMissOne
    var pings = 1
    while chanceToMissAll > Probe.falsePositiveRate {
      guard pings < Settings.maximumPingsNeeded else { return .max }
      pings += 1
      chanceToMissAll *= chanceToMissOne
    }
    return max(pings, settings.pingsBeforeDeath)
  }
}
