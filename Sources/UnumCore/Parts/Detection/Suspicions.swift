// The members that we suspect: we ping them, count their accusers, and declare them dead unless they refute in time.
//
// Members that hear of a suspicion ping the suspect themselves, some at once and the others later, so that the accused
// learns of it within a round trip, and each node declares a death only after its own pings.
//
// A suspect that has never answered us may be cut off from us alone. So once it has missed two pings, each further ping
// comes with requests to new random helpers. A bystander that follows a verdict is usually done before that.

struct Suspicions: Equatable, Sendable {
  struct PingResults: Equatable, Sendable {
    /// Members that have just missed as many of our pings as a death takes: we now accuse them ourselves.
    var unresponsive: [Address] = []
    /// Members whose time to refute is over.
    var expired: [Address] = []
    /// Members that helpers should ping for us now.
    var needingHelpers: [Address] = []
  }

  /// The cause of a suspicion.
  struct Accusation: Equatable, Sendable {
    var accuser: Address?
    /// Whether another member declared the suspect dead, which counts as all confirmations.
    var isConfirmed = false
    /// How many pings of our failed probe stayed unanswered; 0 when others accuse.
    var unanswered = 0
    /// Whether we are the accuser: our own probe failed, or our own connection ended.
    var isOurs = false
    /// Whether the accuser's connection to the suspect ended, and its port refuses another one.
    var hasEvidence = false
    /// Whether other members are told of the suspicion.
    var isSpread = true

    /// What we know of the evidence when the suspicion begins. We do not look for it at an address that never answered
    /// us, which may belong to an uninvolved third party.
    fileprivate func evidence(against member: MemberEntry) -> Suspicion.PortCheck {
      if isOurs { return hasEvidence ? .seen : .none }
      return hasEvidence && member.maySoonBeDialled ? .told : .none
    }
  }

  private var table = SuspicionTable()
  /// Limits the ports that we try because others claim to have evidence. Sixty-four members in one rack may end at
  /// once, and an attacker can make us try no more than ten a second.
  private var dials: TokenBucket
  /// Limits how often we ask helpers, because liars can give us hundreds of suspects. It is enough for five at a time.
  private var helperRounds: TokenBucket

  init(at now: Instant) {
    dials = TokenBucket(perSecond: 10, burst: 64, at: now)
    helperRounds = TokenBucket(perSecond: 50, burst: 64, at: now)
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

  /// The record that we hold against this member, if it is not listed as alive.
  func accusation(of address: Address, _ context: Context) -> Record? {
    context.accusation(of: address).map(withAccuser)
  }

  /// Marks a member as suspect, or as suspect at a higher incarnation.
  mutating func begin(
    of member: MemberEntry, incarnation: UInt64, _ accusation: Accusation, _ context: Context,
    using generator: inout Generator
  ) {
    // Our own probe has just pinged the member. Of the other witnesses a few ping at once, or all if there is evidence.
    let share = context.isLarge ? 1 : Double(context.settings.suspectPingers) / Double(context.members.activeCount)
    let waits = !accusation.hasEvidence && (accusation.isOurs || !generator.chance(share))
    var suspicion = Suspicion(
      of: member.address, incarnation: incarnation, accuser: accusation.accuser, isConfirmed: accusation.isConfirmed,
      unanswered: accusation.unanswered, timeoutMultiplier: context.timeoutMultiplier(for: member),
      firstPing: waits ? context.settings.suspectPingInterval : .zero, evidence: accusation.evidence(against: member),
      evidenceTimeout: context.evidenceTimeout(for: member), at: context.time)
    if !accusation.isOurs, !Suspicions.isWitness(of: member.address, context) {
      suspicion.becomeBystander(delay: context.turn(using: &generator), context.settings)
    }
    suspicion.hasAnswered = self[member.address]?.hasAnswered ?? false
    table[member.address] = suspicion
  }

  /// Whether we are one of the members that keep pinging this suspect. In a large cluster a hash of both addresses
  /// decides, so there are enough witnesses even while lists differ, and they are not the suspect's neighbours, which
  /// often fail with it.
  static func isWitness(of suspect: Address, _ context: Context) -> Bool {
    guard context.isLarge else { return true }
    let lot = Hash.mix(Membership.hash(of: suspect) &+ Hash.mix(Membership.hash(of: context.ourselves)))
    return lot % UInt64(context.members.activeCount) < context.settings.witnesses
  }

  mutating func remove(_ address: Address) { table[address] = nil }

  mutating func removeAll() { table = SuspicionTable() }

  /// Adds an accuser to a suspicion. For the first few, returns a rumour to pass on: the order of claims ignores
  /// accusers, so merging would drop it as known.
  mutating func confirm(_ address: Address, by accuser: Address, _ context: Context) -> Rumour? {
    guard var suspicion = table[address],
      suspicion.confirm(by: accuser, wanted: Suspicions.wanted(context), at: context.time)
    else { return nil }
    table[address] = suspicion
    return Rumour(address: address, incarnation: suspicion.incarnation, state: .suspect, accuser: accuser)
  }

  /// Records that another member declared a suspect dead.
  mutating func confirmFully(_ address: Address, at now: Instant) { table[address]?.confirmFully(at: now) }

  /// Records a second-hand refutation for a seconded suspect.
  mutating func dispute(_ address: Address) { table[address]?.isDisputed = true }

  /// Whether this member is suspect, and has missed our last ping.
  func isSilent(_ address: Address) -> Bool { (table[address]?.unanswered ?? 0) > 0 }

  /// Records the evidence against a suspect, if the accuser in this record has any.
  mutating func heardOfEvidence(in record: Record, _ context: Context) {
    guard record.hasEvidence, self[record.address]?.incarnation == record.incarnation else { return }
    heardOfEvidence(against: record.address, context)
  }

  /// Records evidence against a suspect, if we may connect to its port.
  mutating func heardOfEvidence(against address: Address, _ context: Context) {
    guard let member = context.members.index(of: address), context.members[member].maySoonBeDialled else { return }
    table[address]?.heardOfEvidence(at: context.time)
  }

  mutating func portAnswered(_ address: Address, isOpen: Bool, at now: Instant) {
    table[address]?.portAnswered(isOpen: isOpen, at: now)
  }

  /// Pings the suspects whose next ping is due.
  /// - Parameter pingsNeeded: the number of pings in a row that a running member cannot miss by chance.
  mutating func advance(pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) -> PingResults {
    let wanted = Suspicions.wanted(context)
    let settings = context.settings
    // After a verdict, a bystander needs one ping, and more only if its own pings often get lost or are answered late.
    let checksNeeded = (min(pingsNeeded, Settings.mostPingsNeeded) - 1) / settings.pingsBeforeDeath + 1
    var results = PingResults()
    for var suspicion in table.due(at: context.time) {
      suspicion.pingWentUnanswered()
      let unanswered = suspicion.unanswered
      let expiry = suspicion.expiry(wanted: wanted, settings)
      if unanswered == settings.pingsBeforeDeath { results.unresponsive.append(suspicion.address) }
      let follows = suspicion.isBystander && suspicion.isConfirmed && !suspicion.hasAnswered
      let usual = follows ? checksNeeded : settings.pingsBeforeDeath
      let isDisputed = suspicion.isDisputed && context.isSeconded(suspicion.address)
      let hasChecked = unanswered >= (isDisputed ? Suspicions.pingsIfDisputed : usual)
      if hasChecked && expiry <= context.time || suspicion.isProven(by: pingsNeeded) {
        results.expired.append(suspicion.address)
      } else if !suspicion.waits(hasChecked: hasChecked, expiry: expiry, at: context.time) {
        ping(&suspicion, needed: pingsNeeded, context, into: &outbox)
        if allowHelpers(for: suspicion, context) { results.needingHelpers.append(suspicion.address) }
      }
      table[suspicion.address] = suspicion
    }
    return results
  }

  /// Pings a suspect, and as a witness tries its port if somebody has evidence.
  private mutating func ping(_ suspicion: inout Suspicion, needed: Int, _ context: Context, into outbox: inout Outbox) {
    let address = suspicion.address
    if suspicion.evidence == .told, !suspicion.isBystander, let member = context.members.index(of: address),
      context.members[member].mayBeDialled, dials.take(at: context.time)
    {
      suspicion.seek()
      outbox.emit(.dial(address, http: context.members[member].http))
    }
    let interval = context.isUnreached(address) ? Suspicions.unreachedInterval : context.settings.suspectPingInterval
    if suspicion.isBystander {
      suspicion.checked(window: max(context.window, interval), context)
    } else {
      suspicion.pinged(interval: interval, needed: needed, context.settings, at: context.time)
    }
    outbox.ask(.ping(target: address), address, for: .suspicion)
  }

  /// Whether to ask helpers along with this ping.
  private mutating func allowHelpers(for suspicion: Suspicion, _ context: Context) -> Bool {
    guard suspicion.unanswered >= Suspicions.pingsBeforeHelpers,
      let index = context.members.index(of: suspicion.address)
    else { return false }
    return !context.members[index].isReached && helperRounds.take(at: context.time)
  }

  mutating func answered(_ address: Address) { if !table.isEmpty { table[address]?.answered() } }

  /// How many pings go without helpers, as in a probe. With fewer, one lost datagram would make a member unreached.
  private static let pingsBeforeHelpers = 2
  /// How many pings a disputed suspect must miss. That makes 48 helpers: if a quarter of the members reach the suspect,
  /// we miss them all once in a million times. More would let liars keep an invented member listed for longer.
  private static let pingsIfDisputed = 18

  /// The time between two pings to a member that only others reach. An attacker may have said that it reaches this
  /// address, whose owner may not want our pings. So the death of such a member may take some seconds longer.
  private static let unreachedInterval: Duration = .seconds(1)

  /// How many confirmations shrink a suspicion to its minimum: fewer if there are not enough members to give them.
  private static func wanted(_ context: Context) -> Int {
    min(context.settings.confirmations, max(context.members.activeCount - 2, 0))
  }
}
