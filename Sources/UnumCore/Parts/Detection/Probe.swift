// Failure detection: each period we ping one member, directly and through helpers, and suspect it only if all of that
// fails (SWIM, section 3.1).
//
// All times stretch with the local health (a node that gets no answers while others do assumes that it is slow itself:
// Lifeguard, section IV.A) and with the target's measured round-trip time. With a fixed timeout, a slow network would
// cause constant false alarms.

struct Probe: Equatable, Sendable {
  /// A probe that has not ended.
  struct Attempt: Equatable, Sendable {
    let target: Address
    let started: Instant
    /// The factor that stretches the times of this probe.
    let stretch: Double
    /// The part of `stretch` that applies to the whole cluster (see `Context.slowdown`).
    let slowdown: Double
    /// The most pings that we send to the target ourselves.
    let mostPings: Int
    fileprivate(set) var pingsSent = 0
    fileprivate(set) var requestsSent = 0
    fileprivate(set) var helpers: [Helper] = []
    /// Whether any member has reached us since the probe began.
    fileprivate var hasHeard = false

    /// When this point of the probe's schedule is reached.
    func time(of offset: Duration) -> Instant {
      started + .microseconds(Int64(Double(offset.microseconds) * stretch))
    }
  }

  /// A member that we asked to ping the target for us.
  struct Helper: Equatable, Sendable {
    let address: Address
    /// Whether we heard from it in the period before we asked: if it is silent now, the fault may be ours.
    let wasHeard: Bool
    fileprivate(set) var hasSpoken = false
  }

  /// A probe that its target did not answer.
  struct Failure: Equatable, Sendable {
    let target: Address
    /// How many pings the target missed.
    let pings: Int
  }

  private(set) var attempt: Attempt?
  /// Lifeguard's local health multiplier: 0 is healthy, and times stretch by this plus one.
  private(set) var localHealth = 0
  /// Whether a probe failed without a datagram from any member, not even a nack, and none has come since. Then our
  /// address may lead nowhere. We still suspect members, because they may all be gone, but do not gossip that.
  private(set) var isIsolated = false
  /// When the next probe begins.
  private var next: Instant
  private var order = ProbeOrder()
  private var isStopped = false
  /// How many pings it takes until a running member answers, smoothed: 1 if none get lost. Until we have measured it,
  /// we assume that a few do.
  private var pingsPerAnswer = 1.2
  private var answered = 0
  /// The share of probes whose first ping got lost, smoothed. A late answer is not a loss here, but `pingsPerAnswer`
  /// counts it as one, because a busy member needs more time.
  private(set) var loss = 0.2

  /// Whether our datagrams, in or out, get lost too often for one copy of a push to be enough. In a cluster of ten or
  /// more, a single lossy member rarely makes us look lossy, because we seldom probe it.
  var isLossy: Bool { loss >= 0.05 }

  init(at start: Instant) { next = start }

  /// When the next step of the current probe is due, or the start of the next probe.
  func deadline(_ settings: Settings) -> Instant {
    guard let attempt else { return next }
    var due = attempt.time(of: settings.probeTimeout)
    if attempt.pingsSent < attempt.mostPings {
      due = min(due, attempt.time(of: settings.directPings[attempt.pingsSent]))
    }
    if attempt.requestsSent < settings.indirectPings.count {
      due = min(due, attempt.time(of: settings.indirectPings[attempt.requestsSent]))
    }
    return due
  }

  /// The number of pings in a row that a running member misses less than once in 100,000 tries. It grows with packet
  /// loss. If too many get lost, no number of pings in so short a time proves anything, and the result is `Int.max`.
  func pingsNeeded(_ settings: Settings) -> Int {
    let loss = 1 - 1 / pingsPerAnswer
    var pings = 1
    var chance = loss
    while chance > 0.000_01, pings < Settings.mostPingsNeeded {
      pings += 1
      chance *= loss
    }
    return chance > 0.000_01 ? .max : max(pings, settings.pingsBeforeDeath)
  }

  // MARK: Events

  /// Takes the next step: pings, asks helpers, ends the probe or starts the next one. Returns a probe that has failed.
  mutating func advance(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) -> Failure? {
    let time = context.time
    guard deadline(context.settings) <= time else { return nil }
    if attempt == nil { begin(context, using: &generator) }
    guard let attempt else { return nil }
    if attempt.time(of: context.settings.probeTimeout) <= time { return timedOut(context) }
    if attempt.pingsSent < attempt.mostPings,
      attempt.time(of: context.settings.directPings[attempt.pingsSent]) <= time
    {
      self.attempt?.pingsSent += 1
      outbox.ask(.ping(target: attempt.target), attempt.target, for: .probe)
    }
    if attempt.requestsSent < context.settings.indirectPings.count,
      attempt.time(of: context.settings.indirectPings[attempt.requestsSent]) <= time
    {
      self.attempt?.requestsSent += 1
      askHelpers(context, using: &generator, into: &outbox)
    }
    return nil
  }

  /// Ends the probe of a member that has answered, and improves our local health by one point.
  /// - Parameter asked: when we sent the ping that it answered; nil if the answer came through a helper.
  mutating func answered(by address: Address, asked: Instant?, _ settings: Settings) {
    guard let attempt, attempt.target == address else { return }
    // Average over 32 answers. With 16, one node in a hundred would at times measure 20 % loss as 30 %.
    answered = min(answered + 1, 31)
    pingsPerAnswer += (Double(max(attempt.pingsSent, 1)) - pingsPerAnswer) / Double(answered + 1)
    let isFirst = asked.map { attempt.mostPings < 2 || $0 < attempt.time(of: settings.directPings[1]) } ?? false
    loss += ((isFirst ? 0 : 1) - loss) / Double(answered + 1)
    // A slow target delays the next probe only if it does not answer.
    let period = Double(settings.period.microseconds * Int64(1 + localHealth)) * attempt.slowdown
    next = min(next, attempt.started + .microseconds(Int64(period)))
    self.attempt = nil
    localHealth = max(localHealth - 1, 0)
  }

  /// Records that a member's datagram has reached us.
  mutating func heardMember() {
    attempt?.hasHeard = true
    isIsolated = false
  }

  /// Records a helper's answer of any kind, which shows that datagrams get through both ways.
  mutating func helperAnswered(_ address: Address) {
    if let index = attempt?.helpers.firstIndex(where: { $0.address == address }) {
      attempt?.helpers[index].hasSpoken = true
    }
  }

  /// Fails the probe of a member because another process answered at its address. This does not affect our local
  /// health. If the probe is over already, the member is probed again.
  mutating func anotherAnswered(for address: Address, _ context: Context) -> Failure? {
    if attempt?.target == address { return fail(context) }
    prioritize(address, context)
    return nil
  }

  /// Probes an alive member next, because it may be gone: at once if no probe is under way. A probe of it that is under
  /// way continues with its full timeout.
  mutating func prioritize(_ address: Address, _ context: Context) {
    guard address != context.ourselves, let index = context.members.index(of: address),
      context.members[index].state == .alive
    else { return }
    order.prioritize(address)
    if attempt == nil { next = context.time }
  }

  /// Adds a member that joined or returned to the probe order.
  mutating func added(_ address: Address, using generator: inout Generator) {
    order.added(address, using: &generator)
  }

  /// Ends the current probe without a verdict, if it probes this member; with nil, in any case.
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

  // MARK: Progress

  private mutating func begin(_ context: Context, using generator: inout Generator) {
    let health = Double(1 + localHealth)
    next = context.time + .microseconds(Int64(Double(context.settings.period.microseconds) * health))
    guard !isStopped, let target = order.next(context, localHealth: localHealth, using: &generator),
      let index = context.members.index(of: target)
    else { return }
    let stretch = health * context.timeoutMultiplier(for: context.members[index])
    // An address that has never answered us may belong to an uninvolved third party.
    let pings = context.isUnreached(target) ? 1 : context.settings.directPings.count
    let attempt = Attempt(
      target: target, started: context.time, stretch: stretch, slowdown: context.slowdown, mostPings: pings)
    self.attempt = attempt
    next = attempt.time(of: context.settings.period)
  }

  private mutating func askHelpers(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard var attempt else { return }
    if attempt.helpers.isEmpty {
      let addresses = context.randomPeers(context.settings.helpers, except: attempt.target, using: &generator)
      attempt.helpers = addresses.map { address in
        let heard = context.members.index(of: address).flatMap { context.members[$0].heard }
        return Helper(address: address, wasHeard: heard.map { context.time - $0 <= context.settings.period } ?? false)
      }
      self.attempt = attempt
    }
    let left = attempt.time(of: context.settings.probeTimeout) - context.time
    outbox.ask(attempt.helpers.map(\.address), toPing: attempt.target, within: left)
  }

  /// Fails the probe at its timeout, and worsens our local health if the fault may be ours.
  private mutating func timedOut(_ context: Context) -> Failure? {
    if let attempt, let index = context.members.index(of: attempt.target), context.members[index].state == .alive {
      let silent = attempt.helpers.filter { $0.wasHeard && !$0.hasSpoken }.count
      worsenHealth(by: attempt.helpers.isEmpty ? 1 : silent, context.settings)
    }
    if attempt?.hasHeard == false { isIsolated = true }
    return fail(context)
  }

  private mutating func fail(_ context: Context) -> Failure? {
    guard let attempt else { return nil }
    self.attempt = nil
    return context.isActive(attempt.target) ? Failure(target: attempt.target, pings: attempt.pingsSent) : nil
  }
}
