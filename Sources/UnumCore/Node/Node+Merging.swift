// Merging claims: a claim about a member becomes a change of the list, and the change is handed to the parts that it
// concerns.
//
// `Merge` decides what a claim changes. This file decides which parts learn of the change. Rejected: observers that
// parts register with (nobody would decide the order in which they run).

extension Node {
  // MARK: Claims

  /// Merges a record.
  ///
  /// - Parameters:
  ///   - sender: the node that sent it.
  ///   - isOwnWord: whether the record comes from the member itself, with its cookie or in answer to our nonce.
  /// - Returns: the record to send back: ours, if the sender's claim is older.
  mutating func merge(_ record: Record, from sender: Address, isOwnWord: Bool) -> Record? {
    if record.address == context.ourselves { return mergeOfOurselves(record) }
    let held = context.members.index(of: record.address).map { context.members[$0].record }
    let isReachable = context.canReach(record.address)
    let merge = Merge(
      record, over: held, isOwnWord: isOwnWord, ceiling: context.ceiling.forHearsay, isReachable: isReachable)
    switch merge {
    case .known, .outdatedButAlive: suspicions.heardOfEvidence(in: record, context)
    case .hint: verifyHint(record, toldBy: sender)
    case .outdated: return held.map(withAccuser)
    case .implausible:
      counters.drop(.incarnation)
      if held == nil {
        verifyHint(record, toldBy: sender)
      } else if isReachable, admission.admitsHearsay(from: sender, at: context.time) {
        verifications.verify(record.address, because: .known, context)
      }
    case .unreachable: counters.drop(.address)
    case .newcomer: admit(record, because: .joined)
    case .alive:
      let reason = held?.state == .alive ? Reason.told(by: sender) : .refuted
      change(to: keepingKnownName(record, isOwnWord, by: sender), because: reason)
      spread(Rumours.Claim(record, accuser: nil))
    case .introduced: change(to: record, because: .joined)
    case .suspect(let isConfirmed):
      beginSuspicion(of: keepingKnownName(record, isOwnWord, by: sender), isConfirmed: isConfirmed, from: sender)
    case .confirmed(let accuser):
      if context.isActive(accuser) { confirm(record.address, by: accuser) }
      suspicions.heardOfEvidence(in: record, context)
    case .confirmedFully:
      suspicions.confirmFully(record.address)
      suspicions.heardOfEvidence(in: record, context)
    case .stillDead:
      var record = keepingKnownName(record, isOwnWord, by: sender)
      record.accuser = nil
      change(to: record, because: .told(by: sender))
    case .left:
      change(to: keepingKnownName(record, isOwnWord, by: sender), because: isOwnWord ? .announced : .told(by: sender))
      spread(Rumours.Claim(record, accuser: nil))
      // The member must be able to object to a forged goodbye; pings from sixteen nodes are enough.
      if !isOwnWord, generator.chance(Node.goodbyeVerifiers / Double(context.members.activeCount)) {
        verifications.verify(record.address, because: .known, context)
      }
    }
    return nil
  }

  private static let goodbyeVerifiers = 16.0

  /// We take a member's name and HTTP port only from the member itself, or a liar could make others post to any port.
  /// If others report different ones, the member may have restarted, so we ask it.
  private mutating func keepingKnownName(_ record: Record, _ isOwnWord: Bool, by sender: Address) -> Record {
    guard !isOwnWord, let index = context.members.index(of: record.address) else { return record }
    var introduced = record
    introduced.name = context.members[index].name
    introduced.httpPort = context.members[index].httpPort
    let member = context.members[index]
    let isNews = introduced != record && record.state != .left && member.isActive && member.isReached
    if isNews, admission.admitsHearsay(from: sender, at: context.time) {
      verifications.verify(record.address, because: .known, context)
    }
    return introduced
  }

  /// Verifies a hint: a member says that a node runs at an address that we do not list as active. That node becomes a
  /// member only if it answers.
  mutating func verifyHint(_ record: Record, toldBy teller: Address) {
    guard context.canReach(record.address) else { return counters.drop(.address) }
    guard admission.admitsHearsay(from: teller, at: context.time) else { return counters.drop(.flood) }
    var record = record
    record.accuser = nil
    let isNew = verifications.verify(
      record.address, because: .told(by: teller), expecting: Wire.size(of: record), context)
    if !isNew { admission.returnHearsay(to: teller, at: context.time) }
  }

  /// Lists a node that answers other members but not us, on their word. We never send it anything but pings.
  mutating func admitUnreached(_ address: Address, incarnation: UInt64, by helper: Address) {
    guard context.members.mayListUnreached, incarnation <= context.ceiling.forHearsay else { return }
    // It has not told us its name or its port yet.
    let record = Record(
      address: address, incarnation: incarnation, state: .alive, name: Wire.truncated(address.description), httpPort: 0)
    if let index = context.members.index(of: address) {
      guard record.outranks(context.members[index].record) else { return }
      context.members.observe(at: index) { $0.learn(cookie: 0) }
      change(to: record, because: .told(by: helper))
    } else {
      admit(record, because: .told(by: helper))
    }
  }

  /// Adds a member that was not in the list and has just answered us.
  private mutating func admit(_ record: Record, because reason: Reason) {
    guard context.retention.makePlace(in: &context.members) else { return counters.drop(.full) }
    var alive = record
    alive.state = .alive
    _ = context.members.insert(MemberEntry(record: alive, since: context.time))
    becameActive(record.address)
    emit(.report(.memberChanged(name: record.name, record.address, from: nil, to: .alive, because: reason)))
    summaries.changed(record.address)
    spread(Rumours.Claim(alive, accuser: nil), because: .newcomer)
  }

  /// Replaces the record of a member, and updates everything that depends on it.
  private mutating func change(to record: Record, because reason: Reason) {
    guard let index = context.members.index(of: record.address) else { return }
    let held = context.members[index].record
    context.members.update(at: index, to: record, since: context.time)
    if record.state != .suspect { suspicions.remove(record.address) }
    // Our earlier pings may have been lost in the partition from which the member is returning.
    if record.state == .alive { probe.cancel(record.address) }
    switch record.state {
    case .alive, .suspect: if held.state >= .dead { becameActive(record.address) }
    case .dead:
      book.add(record.address, at: context.time, context.settings, using: &generator)
      listChanged()
    case .left:
      book.remove(record.address)
      listChanged()
    }
    guard held.state != record.state || held.incarnation != record.incarnation else { return }
    summaries.changed(record.address)
    guard held.state != record.state else { return }
    emit(
      .report(
        .memberChanged(
          name: context.members[index].name, record.address, from: held.state.status, to: record.state.status,
          because: reason)))
  }

  /// A member became active.
  private mutating func becameActive(_ address: Address) {
    probe.added(address, using: &generator)
    book.stopJoining()
    ticker.memberReturned()
    copies.memberJoined(at: context.time)
    if let size = context.settings.size, context.members.activeCount == size + 1 {
      emit(.report(.sizeTooSmall(size: size)))
    }
    listChanged()
  }

  /// The set of active members has changed.
  private mutating func listChanged() {
    antiEntropy.listChanged(at: context.time, context.settings)
    sentinels.listChanged(context)
  }

  // MARK: Suspicion and death

  /// Chooses the members to watch, and accuses those that do not answer and whose port refuses.
  mutating func watchMembers() {
    let decisions = sentinels.advance(pingsNeeded: probe.pingsNeeded(context.settings), context, into: &outbox)
    ticker.post(register.stamp, register.lineage, to: decisions.added, context, into: &outbox)
    for address in decisions.silent { probe.prioritize(address, context) }
    for address in decisions.accused { beginSuspicionWithEvidence(of: address) }
  }

  /// Pings suspects, and declares dead those whose suspicion has expired.
  mutating func judgeSuspects() {
    let verdicts = suspicions.advance(
      pingsNeeded: probe.pingsNeeded(context.settings), context, into: &outbox)
    // A suspect that misses enough of our pings to be declared dead counts as having failed our probe, only sooner.
    // Without this, most suspicions run for twice the minimum because confirmations are missing.
    for address in verdicts.unresponsive { confirm(address, by: context.ourselves) }
    for address in verdicts.expired { declareDead(address) }
  }

  /// Our own probe of a member failed: we accuse it.
  mutating func beginSuspicion(_ failure: Probe.Failure) {
    guard let index = context.members.index(of: failure.target) else { return }
    counters.count(.failedProbe)
    let record = context.members[index].record
    guard record.state == .alive else { return confirm(record.address, by: context.ourselves) }
    let accusation = Suspicions.Accusation(accuser: context.ourselves, unanswered: failure.pings, isOurs: true)
    beginSuspicion(of: record, accusation, because: .probeFailed)
  }

  /// Others accuse a member.
  private mutating func beginSuspicion(of record: Record, isConfirmed: Bool, from sender: Address) {
    let accusation = Suspicions.Accusation(
      accuser: record.accuser, isConfirmed: isConfirmed, hasEvidence: record.hasEvidence)
    beginSuspicion(of: record, accusation, because: .told(by: record.accuser ?? sender))
  }

  /// A member that we watch does not answer, and its port refuses.
  mutating func beginSuspicionWithEvidence(of address: Address) {
    guard let index = context.members.index(of: address), context.members[index].state == .alive else { return }
    let accusation = Suspicions.Accusation(accuser: context.ourselves, isOurs: true, hasEvidence: true)
    beginSuspicion(of: context.members[index].record, accusation, because: .connectionLost)
  }

  /// Marks an active member as suspect, or as suspect in a higher incarnation, with that incarnation's name and port.
  private mutating func beginSuspicion(
    of claim: Record, _ accusation: Suspicions.Accusation, because reason: Reason
  ) {
    // After a move, our address may be that of a member which a probe or a sentinel still has in mind.
    guard claim.address != context.ourselves, let index = context.members.index(of: claim.address) else { return }
    suspicions.begin(
      of: context.members[index], incarnation: claim.incarnation, accusation, context, using: &generator)
    counters.count(.suspicion)
    var record = claim
    record.state = .suspect
    record.accuser = nil
    change(to: record, because: reason)
    spread(Rumours.Claim(record, accuser: accusation.accuser))
  }

  /// One more member accuses a suspect.
  mutating func confirm(_ address: Address, by accuser: Address) {
    if let claim = suspicions.confirm(address, by: accuser, context) { spread(claim) }
  }

  mutating func declareDead(_ address: Address) {
    guard let index = context.members.index(of: address), context.members[index].state == .suspect,
      let suspicion = suspicions[address]
    else { return }
    var record = context.members[index].record
    record.state = .dead
    counters.count(.death)
    change(to: record, because: suspicion.reasonForDeath)
    spread(Rumours.Claim(record, accuser: context.ourselves, hasEvidence: suspicion.evidence == .seen))
  }

  // MARK: Evidence from connections

  /// A member's HTTP port refused our notify.
  mutating func noteRefusedConnection(by address: Address) {
    if ticker.refused(by: address, context) { probe.prioritize(address, context) }
  }

  /// A member answered our notify, so its process is running.
  mutating func noteDeliveredNotify(to address: Address, isTaken: Bool) {
    // Anybody may have a dead member's address by now, and ask for a token there.
    guard isTaken || context.isActive(address) else { return }
    ticker.delivered(to: address, context, into: &outbox)
    suspicions.answeredNotify(address)
    guard let index = context.members.index(of: address) else { return }
    context.members.observe(at: index) { [now = context.time] in $0.keepTombstone(at: now) }
  }

  /// The connection to a member that we watch has ended.
  mutating func noteLostConnection(to address: Address) {
    sentinels.lostConnection(to: address, context)
    suspicions.heardOfEvidence(against: address, context)
  }

  /// A member's port accepted or refused the connection that we dialled.
  mutating func notePort(at address: Address, isOpen: Bool) {
    sentinels.portAnswered(address, isOpen: isOpen)
    suspicions.portAnswered(address, isOpen: isOpen, at: context.time)
  }

  // MARK: Ourselves

  /// Merges a record about ourselves. Returns our own record if the sender's is older, or if we just refuted it.
  private mutating func mergeOfOurselves(_ record: Record) -> Record? {
    let own = context.ownRecord
    switch refutation.merge(record, own: own) {
    case .agrees: return nil
    case .outdated: return own
    case .disputed: return refute() ? context.ownRecord : nil
    }
  }

  /// Outbids a record held against us, if there is one and its wait is over.
  @discardableResult
  mutating func refute() -> Bool {
    var own = context.ownRecord
    guard let record = refutation.take(own: own, at: context.time, context.settings) else { return false }
    own.incarnation = record.incarnation + 1
    context.members.update(at: context.ownIndex, to: own, since: context.time)
    counters.count(.refutation)
    if record.state == .suspect || record.state == .dead { probe.worsenHealth(by: 1, context.settings) }
    emit(.report(.refuted(record.state.status, incarnation: own.incarnation)))
    spread(Rumours.Claim(own, accuser: nil))
    return true
  }
}
