// Address validation: an address gets nothing but pings until it has answered our own nonce.
//
// Anybody who sends datagrams may claim any address, and a member may mention anybody. If we believed either, one
// attacker could fill every list with fake members and have the whole cluster send to a third party. So we ping the
// address first, and the answer, which carries the member's own record, makes it a member here.
//
// An address that has never answered gets as little as possible: a ping just as long as the answer that we want. Pings
// to an address that an unverified peer claims are limited by the size of its claim, to prevent amplification. An
// address that a member mentions gets two pings, followed by a pause. Each kind of address has its own capacity, so
// that no kind crowds out another.
//
// Two nodes verify each other in three datagrams: the answer to a ping carries a challenge, which the asker answers in
// turn. In a large cluster even that is too much for all pairs. There we ping one random *sample* of the new members
// that a datagram mentions. If it answers, we *presume* the others: we list them, and our first ordinary ping to each
// verifies it. If it does not, we ping them all. So fake members are listed only together with real newcomers, which an
// attacker would have to run, and they fail their first probe. Until then, newcomers may pull them too.
//
// All members of a large cluster hear of a newcomer at once, and their pings take turns for seconds. So we also presume
// a newcomer that a second member names, which makes it *seconded*. Our ping still goes out in its turn, and if the
// address does not answer, we suspect it. Two liars can list fakes in this way, but only an eighth of the list, and
// each only until it has missed our pings and those of our helpers.

struct AddressVerifier: Equatable, Sendable {
  /// Why we verify an address.
  enum Reason: Equatable, Sendable {
    /// The member is listed, or has just answered, and something about it is in doubt.
    case known
    /// A datagram with an unknown cookie uses a member's address: the member may have restarted.
    case unrecognised
    /// A newcomer claims the address.
    case claimed
    case told(by: Address)
  }

  /// An unverified peer's claim to an address.
  struct Claim: Equatable, Sendable {
    var incarnation: UInt64
    var source: Address
    /// The nonce of the newcomer's `join`, which a notice must repeat; nil when it sent something else, or a short one.
    var join: UInt64?
    /// How many more bytes we may send for this claim.
    var credit = 0

    /// Whether a process other than the claimant answered at the address. The claimant may have refuted a few
    /// accusations meanwhile, each of which raises its incarnation by one.
    fileprivate func isAnother(than sender: Message.Sender, at address: Address) -> Bool {
      let isClaimant = sender.incarnation >= incarnation && sender.incarnation - incarnation < 16
      return !isClaimant && source != address
    }
  }

  private struct Waiting: Equatable, Sendable {
    let hint: Record
    let sample: Address
  }

  private struct Entry: Equatable, Sendable {
    let address: Address
    var reason: Reason
    var claim: Claim?
    /// The size of the record that we expect in the answer.
    var recordSize: Int
    var tries = 0
    var next: Instant
    /// Whether all members are verifying this address now, so that each ping waits for our turn.
    var takesTurns = false
    /// The hint and its sample, if a sample stands for this address.
    var waiting: Waiting?

    /// The length of a ping that asks for the record.
    var pingSize: Int { Wire.answerSize(from: address) + recordSize }

    /// Whether to ping once more. At 20 % loss, one address in twenty fails three tries.
    var mayPing: Bool {
      switch reason {
      case .known: tries < 3
      case .unrecognised: tries < 1
      case .claimed: tries < 3 && (claim?.credit ?? 0) >= pingSize
      case .told: tries < 2
      }
    }
  }

  private var list: [Entry] = []

  var count: Int { list.count }

  /// When the next ping is due, or when we give up on the next address.
  private(set) var deadline = Instant.distantFuture

  /// Whether a member mentioned this address, and it has missed our pings.
  func isUnreached(_ address: Address) -> Bool {
    list.contains { entry in
      if case .told = entry.reason { entry.address == address && entry.tries > 2 } else { false }
    }
  }

  /// Verifies an address, unless that is under way already. Returns whether this began a verification.
  /// - Parameters:
  ///   - recordSize: the size of the record that the member should send, as far as somebody told us.
  ///   - delay: the time until the first ping.
  @discardableResult
  mutating func verify(
    _ address: Address, because reason: Reason, claim: Claim? = nil, expecting recordSize: Int = Wire.largestRecord,
    after delay: Duration = .zero, _ context: Context
  ) -> Bool {
    guard address != context.ourselves else { return false }
    if let index = list.firstIndex(where: { $0.address == address }) {
      renew(index, because: reason, claim, recordSize, at: context.time)
      return false
    }
    guard
      list.count(where: { AddressVerifier.pool(of: $0.reason) == AddressVerifier.pool(of: reason) }) < capacity(reason)
    else { return false }
    list.append(
      Entry(
        address: address, reason: reason, claim: claim, recordSize: recordSize, next: context.time + delay,
        takesTurns: delay > .zero))
    deadline = min(deadline, context.time + delay)
    return true
  }

  /// Whether this teller seconds a newcomer: another member has named it before, and our ping still waits for its turn.
  func isSeconded(_ hint: Record, by teller: Address, _ context: Context) -> Bool {
    guard let entry = list.first(where: { $0.address == hint.address }), case .told(let first) = entry.reason else {
      return false
    }
    return first != teller && entry.takesTurns && entry.tries == 0 && AddressVerifier.mayPresume(hint, context)
  }

  /// Goes on pinging a member that only helpers reach, as after a failed verification. Its next probe may be minutes
  /// away. Half of the capacity stays free for newcomers.
  mutating func retry(_ member: Address, reachedBy helper: Address, _ context: Context) {
    let reason = Reason.told(by: helper)
    let pause = max(AddressVerifier.pause, context.window)
    guard count < capacity(reason) / 2, verify(member, because: reason, after: pause, context) else { return }
    list[list.count - 1].tries = 3
  }

  /// Ends a verification without a result.
  mutating func cancel(_ address: Address) {
    list.removeAll { $0.address == address }
    schedule()
  }

  /// Whether this hint may be listed before its address has answered: never if we hold a tombstone of the address.
  private static func mayPresume(_ hint: Record, _ context: Context) -> Bool {
    hint.state == .alive && hint.incarnation <= context.ceiling.forHearsay
      && context.members.index(of: hint.address) == nil
  }

  /// In a large cluster, pings one of these newly reported members first. If it answers, the others are listed
  /// unverified. The cluster must already have half the size of a large one, or an attacker could add fakes to any.
  mutating func sample(_ hints: [Record], _ context: Context, using generator: inout Generator) {
    let listed = context.members.activeCount
    let small = context.settings.smallCluster
    let hints = hints.filter { AddressVerifier.mayPresume($0, context) }
    guard hints.count > 1, listed > small / 2, listed + hints.count > small else { return }
    let sample = generator.pick(hints).address
    guard let asked = list.last(where: { $0.address == sample })?.next else { return }
    for hint in hints where hint.address != sample {
      guard let index = list.lastIndex(where: { $0.address == hint.address }) else { continue }
      list[index].waiting = Waiting(hint: hint, sample: sample)
      // Leave the sample time for both of its pings.
      list[index].next = max(list[index].next, asked) + AddressVerifier.interval(context) * 2
    }
    schedule()
  }

  /// Updates a verification whose address comes up again. Only the first claimant learns the result, and a stronger
  /// reason replaces a weaker one.
  private mutating func renew(
    _ index: Int, because reason: Reason, _ claim: Claim?, _ recordSize: Int, at now: Instant
  ) {
    if let claim {
      if let former = list[index].claim {
        guard former.source == claim.source else { return }
        list[index].claim?.incarnation = claim.incarnation
        list[index].claim?.join = claim.join ?? former.join
        list[index].claim?.credit += claim.credit
      } else {
        list[index].claim = claim
      }
    }
    let isBetter: Bool
    switch (list[index].reason, reason) {
    case (.unrecognised, .known), (.unrecognised, .claimed), (.told, .known), (.told, .claimed), (.claimed, .known):
      isBetter = true
    default: isBetter = false
    }
    guard isBetter else { return }
    let mayPingNow = !list[index].mayPing || list[index].tries == 0
    list[index].reason = reason
    list[index].recordSize = recordSize
    list[index].tries = 0
    if mayPingNow { list[index].next = now }
    deadline = min(deadline, list[index].next)
  }

  /// Pings the addresses that are due, or gives up on them. It handles a limited number per event, because after a
  /// flood and a stall all are due at once.
  /// - Returns: the reported addresses that do not answer us. Other members may reach them.
  mutating func advance(_ context: Context, into outbox: inout Outbox) -> [Address] {
    let now = context.time
    guard deadline <= now else { return [] }
    var over: [Entry] = []
    var unreached: [Address] = []
    var left = AddressVerifier.datagramsPerEvent
    for index in list.indices where list[index].next <= now && left > 0 {
      left -= 1
      if list[index].mayPing {
        ping(index, into: &outbox)
        list[index].next = now + max(AddressVerifier.interval(context), list[index].takesTurns ? context.window : .zero)
      } else if case .told = list[index].reason, list[index].tries == 2 {
        // We pause, so that repeated hearsay cannot make us ping it all the time.
        list[index].tries += 1
        list[index].next = now + AddressVerifier.pause
        unreached.append(list[index].address)
        left -= context.settings.helpers - 1
      } else if case .told = list[index].reason, context.isUnreached(list[index].address) {
        // Other members reach this address, so our pings may have been lost by chance. Keep pinging, with backoff.
        let pause = AddressVerifier.pause * min(max(list[index].tries - 6, 1), AddressVerifier.longestPause)
        list[index].next = now + max(pause, context.window)
        ping(index, into: &outbox)
      } else {
        over.append(list[index])
      }
    }
    for entry in over { conclude(entry, with: .unreachable, context, into: &outbox) }
    schedule()
    return unreached
  }

  private mutating func ping(_ index: Int, into outbox: inout Outbox) {
    let entry = list[index]
    list[index].tries += 1
    list[index].claim?.credit -= entry.pingSize
    var request = Outgoing(body: .ping(target: entry.address), destination: entry.address, purpose: .verification)
    request.isBrief = true
    switch entry.reason {
    case .known: request.introducesUs = true
    // The datagram that caused this ping leaves no budget for a record.
    case .unrecognised: request.expectedRecord = 0
    // The claim's budget covers this size, but not a tombstone of the address. Our ack carries that.
    case .claimed:
      request.expectedRecord = entry.recordSize
      request.limit = entry.pingSize
    case .told: request.expectedRecord = entry.recordSize
    }
    outbox.send(request)
  }

  /// Handles the answer to a verifying ping. If it had the member's record, the member is listed by now; otherwise we
  /// send a longer ping, now that the address is proven. If another node claimed the address, that node gets a notice.
  /// - Returns: the member that told us of the address, if one did.
  mutating func answered(by sender: Message.Sender, _ context: Context, into outbox: inout Outbox) -> Address? {
    guard let index = list.firstIndex(where: { $0.address == sender.address }) else { return nil }
    let entry = list[index]
    // This answer itself gave a new reason to ask, and that request is still to come.
    if entry.reason == .known, entry.tries == 0 { return nil }
    let isAnother = entry.claim.map { $0.isAnother(than: sender, at: entry.address) } ?? false
    if context.isActive(sender.address) || entry.reason == .known {
      conclude(entry, with: isAnother ? .taken : nil, context, into: &outbox)
    } else {
      list[index].reason = .known
      list[index].tries = 0
      list[index].next = context.time
    }
    schedule()
    if case .told(let teller) = entry.reason { return teller }
    return nil
  }

  /// Ends the verification of a hint about an address that has proved itself, perhaps by a challenge before our ping,
  /// and of the hints that it is the sample for. Returns the member that told us of each.
  mutating func settleHints(by address: Address, _ context: Context, into outbox: inout Outbox) -> [Address] {
    var tellers: [Address] = []
    list.removeAll { entry in
      guard case .told(let teller) = entry.reason, entry.address == address || entry.waiting?.sample == address,
        !context.isSeconded(entry.address)
      else { return false }
      tellers.append(teller)
      if let hint = entry.waiting?.hint, entry.tries == 0, context.members.index(of: hint.address) == nil {
        outbox.tell(.presumed(hint, by: teller))
      }
      return true
    }
    if !tellers.isEmpty { schedule() }
    return tellers
  }

  /// Ends a verification because another process answered at the address.
  mutating func misdirected(_ address: Address, _ context: Context, into outbox: inout Outbox) {
    guard let entry = list.first(where: { $0.address == address }) else { return }
    conclude(entry, with: .taken, context, into: &outbox)
    schedule()
  }

  private mutating func conclude(
    _ entry: Entry, with refused: AdvertisedAddressProblem?, _ context: Context, into outbox: inout Outbox
  ) {
    list.removeAll { $0.address == entry.address }
    if context.isSeconded(entry.address) { outbox.tell(.unanswered(entry.address)) }
    guard let refused, let claim = entry.claim, let nonce = claim.join else { return }
    outbox.notice(refused, to: claim.source, nonce: nonce)
  }

  private mutating func schedule() { deadline = list.reduce(.distantFuture) { min($0, $1.next) } }

  // MARK: Limits

  private static func pool(of reason: Reason) -> Int {
    switch reason {
    case .known, .unrecognised: 0
    case .claimed: 1
    case .told: 2
    }
  }

  /// How many verifications of this kind may be under way. A claim takes one round trip, or three intervals if nobody
  /// answers, and a newcomer that finds no room comes again. Answers limit what members mention (`SourceRateLimiter`),
  /// and an address that does not answer stays here for a second.
  private func capacity(_ reason: Reason) -> Int {
    switch reason {
    case .known, .unrecognised: 192
    case .claimed: 320
    case .told: 512
    }
  }

  private static let interval: Duration = .milliseconds(200)

  /// The time between two pings, which grows with the round trips. While many nodes start on one machine, answers are
  /// late, and early retries and requests to helpers would make up two thirds of all verification traffic.
  private static func interval(_ context: Context) -> Duration {
    max(interval, min(.microseconds(context.members.roundTrip.bound), pause))
  }

  /// The pause after an address has missed its pings. A new member that answers late is found a second later, and an
  /// unused address gets two pings in that time.
  private static let pause: Duration = .seconds(1)
  /// The longest pause between two pings of a member that only others reach, as a multiple of `pause`. At 20 % loss,
  /// both of the first two pings go unanswered one time in eight, and the next ones find the member within seconds.
  private static let longestPause = 10
  /// How many datagrams one event sends for verifications: a full list takes some thirty events.
  private static let datagramsPerEvent = 32
}
