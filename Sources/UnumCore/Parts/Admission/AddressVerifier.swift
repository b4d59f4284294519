// Address validation: an address gets nothing but pings until it has echoed a nonce of ours.
//
// Anybody who sends datagrams may claim any address, and a member may mention anybody. If we believed either, one
// attacker could fill every list with fake members and have the whole cluster send to a third party. So we ping the
// address first, and the ack, which carries the member's own record, makes it a member here.
//
// An address that has never responded gets as little as possible: a ping, padded only to the size of the ack that we
// want (see `AmplificationLimit`). If an unverified peer claims an address, our pings to that address total no more
// bytes than the peer sent. An address that a member mentions gets two pings, followed by a pause. Each kind of address
// has its own capacity, so that no kind crowds out another.
//
// Two nodes verify each other in three datagrams: A pings B, B's ack carries a nonce of its own (a *challenge*), and A
// acknowledges that nonce. In a large cluster, even three datagrams for each pair of members are too many. So in two
// cases we *presume* a member: we list it before it has responded to us.
//
// - *Sampled*: of the new members that a datagram mentions, we ping a random one, the sample. If the sample responds,
//   we list the others, and our first ordinary ping to each verifies it. If not, we ping them all. So fake members are
//   listed only together with real newcomers, which an attacker would have to run. A fake stays listed until it fails
//   its first probe, and meanwhile we may pass it on to newcomers.
// - *Corroborated*: all members hear of a newcomer at once, so they spread their pings over seconds
//   (`Context.spreadDelay`). Meanwhile we list the newcomer if a second member names it. If it then misses our ping, we
//   suspect it. Two liars can list fakes in this way, but fakes can fill at most an eighth of the list. Each fake is
//   declared dead once it has missed our direct and indirect pings.

struct AddressVerifier: Sendable {
  /// Why we verify an address.
  enum Reason: Equatable, Sendable {
    /// The member is listed, or has just responded, but we need its own record, for example to check its incarnation or
    /// port.
    case recordNeeded
    /// A datagram with an unknown cookie uses a member's address: the member may have restarted.
    case unrecognised
    /// A newcomer claims the address.
    case claimed
    /// A member has mentioned the address. Its record is called a hint.
    case reported(by: Address)

    /// The member that mentioned the address, if that is the reason.
    fileprivate var reporter: Address? {
      guard case .reported(let reporter) = self else { return nil }
      return reporter
    }

    fileprivate var pool: Pool {
      switch self {
      case .recordNeeded, .unrecognised: .members
      case .claimed: .claims
      case .reported: .hints
      }
    }

    /// A stronger reason replaces a weaker one for the same address.
    fileprivate var strength: Int {
      switch self {
      case .unrecognised, .reported: 0
      case .claimed: 1
      case .recordNeeded: 2
      }
    }
  }

  /// An unverified peer's claim to an address.
  struct Claim: Sendable {
    var incarnation: UInt64
    var source: Address
    /// The nonce of the newcomer's `join`. A *notice*, which tells the newcomer that its address is wrong, must repeat
    /// this nonce. Nil if the newcomer sent no `join` that is large enough to cover a notice.
    var join: UInt64?
    /// How many more bytes we may send for this claim.
    var credit = 0

    /// The claimant may refute a few accusations before its ack, each of which raises its incarnation by one.
    private static let maximumRefutations: UInt64 = 15

    /// Returns `.taken` if the ack from the claimed address was sent by a process other than the claimant.
    fileprivate func problem(afterAckFrom sender: Message.Sender) -> AdvertisedAddressProblem? {
      // A claimant that sent from the claimed address is its owner.
      if source == sender.address { return nil }
      guard sender.incarnation >= incarnation else { return .taken }
      let refutations = sender.incarnation - incarnation
      return refutations > Claim.maximumRefutations ? .taken : nil
    }
  }

  /// A hint that we list without a ping if `sample` responds.
  private struct SampledHint: Sendable {
    let hint: Record
    let sample: Address
  }

  private struct Entry: Sendable {
    let address: Address
    var reason: Reason
    var claim: Claim?
    /// The size of the record that we expect in the ack.
    var recordSize: Int
    /// The pings sent so far. For a hint, the request to helpers that follows them counts as one more.
    var attempts = 0
    /// When we ping next, or give up.
    var deadline: Instant
    /// Whether all members are verifying this address now, so that we space our pings out (`Context.spreadWindow`).
    var spreadsPings = false
    var sampled: SampledHint?

    /// The length of a ping that asks for the record.
    var pingSize: Int { Wire.emptyMessageSize(from: address) + recordSize }

    /// Whether we verify the address because a member has mentioned it.
    var isHint: Bool { reason.pool == .hints }

    /// Whether this is a hint that has missed its pings, so that the next step is to ask helpers.
    var needsHelpers: Bool { isHint && attempts == AddressVerifier.pingsPerHint }

    /// Whether a hint is past both its pings and the request to helpers.
    var hasAskedHelpers: Bool { attempts > AddressVerifier.pingsPerHint }

    /// Whether to ping once more.
    var mayPing: Bool {
      switch reason {
      case .recordNeeded: return attempts < AddressVerifier.maximumPings
      case .unrecognised: return attempts == 0
      case .claimed:
        let credit = claim?.credit ?? 0
        return attempts < AddressVerifier.maximumPings && credit >= pingSize
      case .reported: return attempts < AddressVerifier.pingsPerHint
      }
    }
  }

  private var entries: [Entry] = []

  var count: Int { entries.count }

  /// When the next ping is due, or when we give up on the next address.
  private(set) var deadline = Instant.distantFuture

  /// Whether a member mentioned this address, and it has missed our pings.
  func hasMissedPings(_ address: Address) -> Bool {
    entries.contains { $0.isHint && $0.address == address && $0.hasAskedHelpers }
  }

  /// Verifies an address, unless that is under way already. Returns whether this began a verification.
  /// - Parameters:
  ///   - recordSize: the size of the record that the member should send, as far as somebody told us.
  ///   - delay: the time until the first ping.
  @discardableResult
  mutating func verify(
    _ address: Address, because reason: Reason, claim: Claim? = nil, expecting recordSize: Int = Wire.maximumRecordSize,
    after delay: Duration = .zero, _ context: Context
  ) -> Bool {
    guard address != context.localAddress else { return false }
    if let index = entries.firstIndex(where: { $0.address == address }) {
      updateEntry(at: index, because: reason, claim, recordSize, at: context.time)
      return false
    }
    let entriesInPool = entries.count { $0.reason.pool == reason.pool }
    guard entriesInPool < reason.pool.capacity else { return false }
    entries.append(
      Entry(
        address: address, reason: reason, claim: claim, recordSize: recordSize, deadline: context.time + delay,
        spreadsPings: delay > .zero))
    deadline = min(deadline, context.time + delay)
    return true
  }

  /// Whether this reporter corroborates a newcomer: another member has named it before, and our ping still waits for
  /// its turn.
  func isCorroborated(_ hint: Record, by reporter: Address, _ context: Context) -> Bool {
    guard let entry = entries.first(where: { $0.address == hint.address }) else { return false }
    guard let firstReporter = entry.reason.reporter, firstReporter != reporter else { return false }
    let isWaitingForTurn = entry.spreadsPings && entry.attempts == 0
    return isWaitingForTurn && AddressVerifier.mayPresume(hint, context)
  }

  /// Keeps pinging a member that only helpers reach, because its next probe may be minutes away. Such retries leave
  /// half of the capacity free for newcomers.
  mutating func retry(_ member: Address, reachedBy helper: Address, _ context: Context) {
    let reason = Reason.reported(by: helper)
    let pause = max(AddressVerifier.pause, context.spreadWindow)
    guard count < reason.pool.capacity / 2 else { return }
    let wasAdded = verify(member, because: reason, after: pause, context)
    guard wasAdded else { return }
    // Skip the first pings and the request to helpers.
    entries[entries.count - 1].attempts = AddressVerifier.pingsPerHint + 1
  }

  /// Ends a verification without a result.
  mutating func cancel(_ address: Address) {
    entries.removeAll { $0.address == address }
    updateDeadline()
  }

  /// Whether this hint may be listed before its address has responded: never if we hold a tombstone of the address.
  private static func mayPresume(_ hint: Record, _ context: Context) -> Bool {
    hint.state == .alive && hint.incarnation <= context.ceiling.forSecondHandIncarnations
      && !context.members.contains(hint.address)
  }

  /// In a large cluster, pings one of these newly reported members first. If it responds, the others are listed
  /// unverified. We sample only if we already list more than half of `Settings.smallCluster` members. Otherwise an
  /// attacker could make any cluster look large by reporting enough fakes.
  mutating func sample(_ hints: [Record], _ context: Context, using generator: inout Generator) {
    let activeCount = context.members.activeCount
    let smallClusterSize = context.settings.smallCluster
    let hints = hints.filter { AddressVerifier.mayPresume($0, context) }
    let wouldBeLarge = activeCount + hints.count > smallClusterSize
    guard hints.count > 1, wouldBeLarge, activeCount > smallClusterSize / 2 else { return }
    let sample = generator.pick(hints).address
    guard let samplePingAt = entries.last(where: { $0.address == sample })?.deadline else { return }
    for hint in hints where hint.address != sample {
      guard let index = entries.lastIndex(where: { $0.address == hint.address }) else { continue }
      entries[index].sampled = SampledHint(hint: hint, sample: sample)
      let timeForSamplePings = AddressVerifier.pingInterval(context) * AddressVerifier.pingsPerHint
      entries[index].deadline = max(entries[index].deadline, samplePingAt) + timeForSamplePings
    }
    updateDeadline()
  }

  /// Updates a verification whose address comes up again. A claim from a second source is ignored. A stronger
  /// reason replaces a weaker one, and restarts the pings.
  private mutating func updateEntry(
    at index: Int, because reason: Reason, _ claim: Claim?, _ recordSize: Int, at now: Instant
  ) {
    if let claim {
      if let existing = entries[index].claim {
        guard existing.source == claim.source else { return }
        entries[index].claim?.incarnation = claim.incarnation
        entries[index].claim?.join = claim.join ?? existing.join
        entries[index].claim?.credit += claim.credit
      } else {
        entries[index].claim = claim
      }
    }
    guard reason.strength > entries[index].reason.strength else { return }
    let isBetweenPings = entries[index].attempts > 0 && entries[index].mayPing
    entries[index].reason = reason
    entries[index].recordSize = recordSize
    entries[index].attempts = 0
    // Ping at once, unless the next ping of a series is scheduled already.
    if !isBetweenPings { entries[index].deadline = now }
    deadline = min(deadline, entries[index].deadline)
  }

  /// Pings the addresses that are due, or gives up on them. It handles a limited number per event, because after a
  /// flood and a stall all are due at once.
  /// - Returns: the reported addresses that do not respond to us. Other members may reach them.
  mutating func advance(_ context: Context, into outbox: inout Outbox) -> [Address] {
    let now = context.time
    guard deadline <= now else { return [] }
    var failed: [Entry] = []
    var silent: [Address] = []
    var datagramsLeft = AddressVerifier.datagramsPerEvent
    for index in entries.indices where entries[index].deadline <= now && datagramsLeft > 0 {
      datagramsLeft -= 1
      if entries[index].mayPing {
        pingEntry(at: index, into: &outbox)
        var interval = AddressVerifier.pingInterval(context)
        if entries[index].spreadsPings { interval = max(interval, context.spreadWindow) }
        entries[index].deadline = now + interval
      } else if entries[index].needsHelpers {
        // Keep the entry during a pause, so that repeated hints cannot make us ping the address all the time.
        entries[index].attempts += 1
        entries[index].deadline = now + AddressVerifier.pause
        silent.append(entries[index].address)
        // The caller sends a request to each helper. One datagram was counted above.
        datagramsLeft -= context.settings.helpers - 1
      } else if entries[index].isHint, context.isIndirectOnly(entries[index].address) {
        // Other members reach this address, so our pings may have been lost by chance. Keep pinging, with backoff.
        let factor = max(entries[index].attempts - AddressVerifier.attemptsBeforeBackoff, 1)
        let pause = AddressVerifier.pause * min(factor, AddressVerifier.maximumPauseFactor)
        entries[index].deadline = now + max(pause, context.spreadWindow)
        pingEntry(at: index, into: &outbox)
      } else {
        failed.append(entries[index])
      }
    }
    for entry in failed { conclude(entry, problem: .unreachable, context, into: &outbox) }
    updateDeadline()
    return silent
  }

  private mutating func pingEntry(at index: Int, into outbox: inout Outbox) {
    let entry = entries[index]
    entries[index].attempts += 1
    entries[index].claim?.credit -= entry.pingSize
    var request = Outgoing(body: .ping(target: entry.address), destination: entry.address, purpose: .verification)
    request.isBrief = true
    switch entry.reason {
    case .recordNeeded: request.introducesUs = true
    case .unrecognised:
      // The datagram that caused this ping leaves no budget for a record.
      request.expectedRecordSize = 0
    case .claimed:
      request.expectedRecordSize = entry.recordSize
      // The claim's credit covers only `pingSize`, so nothing may be added. If we list the address as dead, the
      // claimant learns that from our ack instead.
      request.limit = entry.pingSize
    case .reported: request.expectedRecordSize = entry.recordSize
    }
    outbox.send(request)
  }

  /// Handles the ack to a verifying ping. If the ack carried the member's record, the member is listed by now. If the
  /// record was missing, we ask again with a larger ping, which is safe now that the address has responded. If another
  /// node claimed the address, that node gets a notice.
  /// - Returns: the member that told us of the address, if one did.
  mutating func ackReceived(from sender: Message.Sender, _ context: Context, into outbox: inout Outbox) -> Address? {
    guard let index = entries.firstIndex(where: { $0.address == sender.address }) else { return nil }
    let entry = entries[index]
    // Merging this ack has just started a new verification, whose ping has yet to be sent.
    if entry.reason == .recordNeeded, entry.attempts == 0 { return nil }
    let hasSentLargePing = entry.reason == .recordNeeded
    if context.isActive(sender.address) || hasSentLargePing {
      let problem = entry.claim?.problem(afterAckFrom: sender)
      conclude(entry, problem: problem, context, into: &outbox)
    } else {
      // The record was missing, so ask for it again now.
      entries[index].reason = .recordNeeded
      entries[index].attempts = 0
      entries[index].deadline = context.time
    }
    updateDeadline()
    return entry.reason.reporter
  }

  /// Removes the hints that need no ping now that this address is verified, and returns the reporter of each. These are
  /// the hints whose sample is this address, and any hint about the address itself. The latter is still pending if the
  /// address acknowledged a challenge before we pinged it.
  mutating func settleHints(by address: Address, _ context: Context, into outbox: inout Outbox) -> [Address] {
    var reporters: [Address] = []
    entries.removeAll { entry in
      guard let reporter = entry.reason.reporter else { return false }
      guard entry.address == address || entry.sampled?.sample == address else { return false }
      // A corroborated member is listed already, and still has to acknowledge our own ping.
      if context.isCorroborated(entry.address) { return false }
      reporters.append(reporter)
      if let hint = entry.sampled?.hint, entry.attempts == 0, !context.members.contains(hint.address) {
        outbox.tell(.presumed(hint, by: reporter))
      }
      return true
    }
    if !reporters.isEmpty { updateDeadline() }
    return reporters
  }

  /// Ends a verification because another process responded at the address.
  mutating func pingMisdirected(to address: Address, _ context: Context, into outbox: inout Outbox) {
    guard let entry = entries.first(where: { $0.address == address }) else { return }
    conclude(entry, problem: .taken, context, into: &outbox)
    updateDeadline()
  }

  /// Removes the entry. If there is a problem with the address, the newcomer that claimed it gets a notice.
  private mutating func conclude(
    _ entry: Entry, problem: AdvertisedAddressProblem?, _ context: Context, into outbox: inout Outbox
  ) {
    entries.removeAll { $0.address == entry.address }
    // A member stops being corroborated when it responds, so this one has not responded.
    if context.isCorroborated(entry.address) { outbox.tell(.verificationFailed(entry.address)) }
    guard let problem, let claim = entry.claim, let nonce = claim.join else { return }
    outbox.notice(problem, to: claim.source, nonce: nonce)
  }

  private mutating func updateDeadline() { deadline = entries.reduce(.distantFuture) { min($0, $1.deadline) } }

  // MARK: Limits

  /// Verifications that share a capacity.
  fileprivate enum Pool {
    case members, claims, hints

    /// How many verifications may be under way. A claim holds its place for one round trip, or for three ping intervals
    /// if no ack comes. A newcomer that finds no room tries again. A hint that gets no ack holds its place for about a
    /// second, and `SourceRateLimiter` limits how fast hints arrive.
    var capacity: Int {
      switch self {
      case .members: 192
      case .claims: 320
      case .hints: 512
      }
    }
  }

  /// The pings for a known or claimed address. At 20 % loss, one address in twenty misses all three.
  private static let maximumPings = 3
  /// The pings for an address that a member has mentioned, before we ask helpers.
  private static let pingsPerHint = 2
  /// Each attempt beyond this number adds one `pause` between the pings of an indirect-only member.
  private static let attemptsBeforeBackoff = 6
  private static let minimumInterval: Duration = .milliseconds(200)

  /// The time between two pings, which grows with the round trips. While many nodes start on one machine, acks are
  /// late. With a fixed interval, needless retries and requests to helpers would be two thirds of verification traffic.
  private static func pingInterval(_ context: Context) -> Duration {
    let roundTrip = Duration.microseconds(context.members.roundTrip.bound)
    return max(minimumInterval, min(roundTrip, pause))
  }

  /// The pause after an address has missed its pings. It delays a slow newcomer by a second, and limits an unused
  /// address to two pings a second.
  private static let pause: Duration = .seconds(1)
  /// The longest pause between two pings of a member that only others reach, as a multiple of `pause`. At 20 % loss,
  /// both of the first two pings go unacknowledged one time in eight, and the next ones find the member within seconds.
  private static let maximumPauseFactor = 10
  /// How many datagrams one event sends for verifications. If all pools are full, pinging every address takes some
  /// thirty events.
  private static let datagramsPerEvent = 32
}
