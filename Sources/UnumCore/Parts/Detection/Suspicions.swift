// The members that we suspect: we ping them, count their accusers, and declare them dead unless they refute in time.
//
// Members that hear of a suspicion ping the suspect themselves, some at once and the others later. So the suspect
// learns of the accusation within a round trip, and no node declares a death without having pinged. `Suspicion`
// explains the terms witness, bystander and evidence.
//
// A suspect that has never responded to us may still be reachable for other members. So once it has missed two pings,
// each further ping comes with requests to new random helpers. A bystander that checks a reported death usually needs
// only one ping, and so asks no helpers.

struct Suspicions: Sendable {
  /// What the failure detector has to do after `advance`.
  struct ReviewResults: Sendable {
    /// Members that have just missed `Settings.pingsBeforeDeath` of our pings. We now accuse them ourselves.
    var unresponsive: [Address] = []
    /// Members whose time to refute is over.
    var expired: [Address] = []
    /// Members that helpers should ping for us now.
    var needingHelpers: [Address] = []
  }

  /// The cause of a suspicion.
  struct Accusation: Sendable {
    var accuser: Address?
    /// Whether another member declared the suspect dead. That shrinks the timeout to its minimum.
    var isReportedDead = false
    /// How many pings of our failed probe the suspect missed; 0 when others accuse.
    var missedPings = 0
    /// Whether we are the accuser: our own probe failed, or our own connection ended.
    var isOurs = false
    /// Whether the accuser lost its connection to the suspect, and was refused a new one.
    var hasEvidence = false
    /// Whether other members are told of the suspicion.
    var shouldGossip = true

    /// What we know of the evidence when the suspicion begins. We ignore reported evidence if we may not dial the
    /// member, for example because its address might belong to a third party.
    fileprivate func evidence(against member: MemberEntry) -> Suspicion.Evidence {
      guard hasEvidence else { return .none }
      if isOurs { return .refused }
      return member.maySoonBeDialled ? .reported : .none
    }
  }

  private var table = SuspicionTable()
  /// Limits how often we dial a port to check reported evidence. The burst allows for a rack of 64 members that crash
  /// at once. The rate keeps an attacker from causing more than ten dials a second.
  private var dialLimiter: TokenBucket
  /// Limits how often we ask helpers, because liars can give us hundreds of suspects. It is enough for five suspects at
  /// a time.
  private var helperLimiter: TokenBucket

  init(at now: Instant) {
    dialLimiter = TokenBucket(perSecond: 10, burst: 64, at: now)
    helperLimiter = TokenBucket(perSecond: 50, burst: 64, at: now)
  }

  var isEmpty: Bool { table.isEmpty }

  var deadline: Instant { table.deadline }

  subscript(address: Address) -> Suspicion? { table[address] }

  /// A record as we send it: with its first accuser, if the member is suspect.
  func withAccuser(_ record: Record) -> Record {
    guard record.state == .suspect else { return record }
    var record = record
    let suspicion = self[record.address]
    record.accuser = suspicion?.accusers.first
    record.hasEvidence = suspicion?.hasEvidence ?? false
    return record
  }

  /// Our record of this member, if it is not listed as alive.
  func accusation(of address: Address, _ context: Context) -> Record? {
    context.accusation(of: address).map(withAccuser)
  }

  /// Starts a suspicion of this member, replacing any suspicion of an earlier incarnation.
  mutating func begin(
    of member: MemberEntry, incarnation: UInt64, _ accusation: Accusation, _ context: Context,
    using generator: inout Generator
  ) {
    let firstPingDelay = Suspicions.firstPingDelay(after: accusation, context, using: &generator)
    var suspicion = Suspicion(
      of: member.address, incarnation: incarnation, accuser: accusation.accuser,
      isReportedDead: accusation.isReportedDead,
      missedPings: accusation.missedPings, timeoutMultiplier: context.timeoutMultiplier(for: member),
      firstPingDelay: firstPingDelay, evidence: accusation.evidence(against: member),
      evidenceTimeout: context.evidenceTimeout(for: member), at: context.time)
    if !accusation.isOurs, !Suspicions.isWitness(of: member.address, context) {
      suspicion.becomeBystander(delay: context.spreadDelay(using: &generator), context.settings)
    }
    suspicion.hasAcknowledged = self[member.address]?.hasAcknowledged ?? false
    table[member.address] = suspicion
  }

  /// How long a witness waits before its first ping to a new suspect.
  private static func firstPingDelay(after accusation: Accusation, _ context: Context, using generator: inout Generator)
    -> Duration
  {
    if accusation.hasEvidence { return .zero }
    // Our own probe has just pinged the member.
    if accusation.isOurs { return context.settings.suspectPingInterval }
    // A large cluster has few witnesses, and all ping at once. In a small one every member is a witness, so only a
    // random few do.
    let shareOfPingers = Double(context.settings.suspectPingers) / Double(context.members.activeCount)
    let probability = context.isLarge ? 1 : shareOfPingers
    let pingsAtOnce = generator.chance(probability)
    return pingsAtOnce ? .zero : context.settings.suspectPingInterval
  }

  /// Whether we are one of the members that keep pinging this suspect. In a large cluster a hash of both addresses
  /// decides. That yields enough witnesses even while member lists differ. The suspect's neighbours would be a worse
  /// choice, because they often fail together with it.
  static func isWitness(of suspect: Address, _ context: Context) -> Bool {
    guard context.isLarge else { return true }
    let pairHash = Hash.mix(Membership.hash(of: suspect) &+ Hash.mix(Membership.hash(of: context.localAddress)))
    // True for `witnesses` out of `activeCount` members, on average.
    return pairHash % UInt64(context.members.activeCount) < context.settings.witnesses
  }

  mutating func remove(_ address: Address) { table[address] = nil }

  mutating func removeAll() { table = SuspicionTable() }

  /// Adds an accuser to a suspicion. Returns a rumour to pass on if the accuser is new and shortens the timeout. A new
  /// accuser does not change the member's record, so nothing else would gossip the confirmation.
  mutating func confirm(_ address: Address, by accuser: Address, _ context: Context) -> Rumour? {
    guard var suspicion = table[address] else { return nil }
    let wasAdded = suspicion.confirm(
      by: accuser, confirmationsNeeded: Suspicions.confirmationsNeeded(context), at: context.time)
    guard wasAdded else { return nil }
    table[address] = suspicion
    return Rumour(address: address, incarnation: suspicion.incarnation, state: .suspect, accuser: accuser)
  }

  /// Records that another member declared a suspect dead.
  mutating func deathReported(of address: Address, at now: Instant) { table[address]?.deathReported(at: now) }

  /// Records another member's report that the suspect has refuted (see `Suspicion.isDisputed`).
  mutating func dispute(_ address: Address) { table[address]?.isDisputed = true }

  /// Whether this member is suspect, and has missed our last ping.
  func hasMissedPing(_ address: Address) -> Bool {
    guard let suspicion = table[address] else { return false }
    return suspicion.missedPings > 0
  }

  /// Records the evidence against a suspect, if the accuser in this record has any.
  mutating func evidenceReported(in record: Record, _ context: Context) {
    guard record.hasEvidence, self[record.address]?.incarnation == record.incarnation else { return }
    evidenceReported(against: record.address, context)
  }

  /// Records evidence against a suspect, if we may connect to its port.
  mutating func evidenceReported(against address: Address, _ context: Context) {
    guard let member = context.members[address], member.maySoonBeDialled else { return }
    table[address]?.evidenceReported(at: context.time)
  }

  mutating func dialCompleted(to address: Address, isOpen: Bool, at now: Instant) {
    table[address]?.dialCompleted(isOpen: isOpen, at: now)
  }

  /// Handles each suspect whose review is due: either its suspicion ends in a death, or we go on pinging it.
  /// - Parameter pingsNeeded: how many missed pings in a row are too many for packet loss to explain.
  mutating func advance(pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) -> ReviewResults {
    let confirmationsNeeded = Suspicions.confirmationsNeeded(context)
    var results = ReviewResults()
    for var suspicion in table.due(at: context.time) {
      defer { table[suspicion.address] = suspicion }
      suspicion.ackDeadlinePassed()
      if suspicion.missedPings == context.settings.pingsBeforeDeath { results.unresponsive.append(suspicion.address) }

      let expiry = suspicion.expiry(confirmationsNeeded: confirmationsNeeded, context.settings)
      let hasMissedEnough = suspicion.missedPings >= pingsToExpire(for: suspicion, pingsNeeded: pingsNeeded, context)
      let hasExpired = hasMissedEnough && expiry <= context.time
      if hasExpired || suspicion.isProvenDead(pingsNeeded: pingsNeeded) {
        results.expired.append(suspicion.address)
        continue
      }

      let isPostponed = suspicion.postponeBystanderPing(
        hasMissedEnough: hasMissedEnough, expiry: expiry, at: context.time)
      if isPostponed { continue }
      checkReportedEvidence(&suspicion, context, into: &outbox)
      ping(&suspicion, pingsNeeded: pingsNeeded, context, into: &outbox)
      if takeHelperAllowance(for: suspicion, context) { results.needingHelpers.append(suspicion.address) }
    }
    return results
  }

  /// How many pings the suspect must miss before the suspicion can expire.
  private func pingsToExpire(for suspicion: Suspicion, pingsNeeded: Int, _ context: Context) -> Int {
    if suspicion.isDisputed, context.isCorroborated(suspicion.address) { return Suspicions.pingsIfDisputed }
    let usualPings = context.settings.pingsBeforeDeath
    let isCheckingReportedDeath = suspicion.isBystander && suspicion.isReportedDead && !suspicion.hasAcknowledged
    guard isCheckingReportedDeath else { return usualPings }
    // Another member has declared the death, so we require only `pingsNeeded / usualPings` pings, rounded up. That is
    // one ping on a good network, and more as packet loss raises `pingsNeeded`.
    let cappedPings = min(pingsNeeded, Settings.maximumPingsNeeded)
    return (cappedPings - 1) / usualPings + 1
  }

  /// Dials the suspect's port, if evidence has been reported and we are a witness.
  private mutating func checkReportedEvidence(
    _ suspicion: inout Suspicion, _ context: Context, into outbox: inout Outbox
  ) {
    guard suspicion.evidence == .reported, !suspicion.isBystander else { return }
    guard let member = context.members[suspicion.address], member.mayBeDialled else { return }
    guard dialLimiter.take(at: context.time) else { return }
    suspicion.dialStarted()
    outbox.emit(.dial(member.address, http: member.http))
  }

  private func ping(_ suspicion: inout Suspicion, pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) {
    let address = suspicion.address
    let interval =
      context.isIndirectOnly(address) ? Suspicions.indirectOnlyInterval : context.settings.suspectPingInterval
    if suspicion.isBystander {
      suspicion.bystanderPingSent(window: max(context.spreadWindow, interval), context)
    } else {
      suspicion.pingSent(interval: interval, pingsNeeded: pingsNeeded, context.settings, at: context.time)
    }
    outbox.ask(.ping(target: address), address, for: .suspicion)
  }

  /// Whether to ask helpers along with this ping. If so, this takes a token from the rate limiter.
  private mutating func takeHelperAllowance(for suspicion: Suspicion, _ context: Context) -> Bool {
    guard suspicion.missedPings >= Suspicions.pingsBeforeHelpers else { return false }
    guard let member = context.members[suspicion.address], !member.isReached else { return false }
    return helperLimiter.take(at: context.time)
  }

  mutating func ackReceived(from address: Address) {
    guard !table.isEmpty else { return }
    table[address]?.ackReceived()
  }

  /// How many pings the suspect must miss before we ask helpers, as in a probe. If we asked sooner, one lost datagram
  /// could make us list the member as indirect-only.
  private static let pingsBeforeHelpers = 2
  /// How many pings a disputed suspect must miss. The last 16 pings each involve three helpers. If a quarter of the
  /// members can reach the suspect, all 48 helpers fail only once in a million times. More pings would let liars keep
  /// an invented member listed for longer.
  private static let pingsIfDisputed = 18

  /// The time between two pings to a member that only others reach. It is long because a helper may have lied, and the
  /// address may belong to a third party. The price is that we detect such a member's death some seconds later.
  private static let indirectOnlyInterval: Duration = .seconds(1)

  /// How many confirmations shrink a suspicion to its minimum: fewer if there are not enough members to give them.
  private static func confirmationsNeeded(_ context: Context) -> Int {
    // Neither the suspect nor its first accuser can confirm.
    let possibleConfirmations = max(context.members.activeCount - 2, 0)
    return min(context.settings.confirmations, possibleConfirmations)
  }
}
