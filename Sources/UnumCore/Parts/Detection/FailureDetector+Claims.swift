// Applies claims about members to the member list. `MergeResult` decides what a claim changes.

extension FailureDetector {
  /// Merges the records in a member's datagram.
  /// - Returns: the records that its sender lacks (ours if it accused us, and those for which its claims are older),
  ///   and whether the list has changed other than by our own refutation.
  mutating func merge(
    _ incoming: inout Incoming, _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) -> (owed: [Record], learnt: Bool) {
    incoming.locate(in: context)
    recordContact(from: incoming, &context, into: &outbox)
    let sender = incoming.message.sender
    let records = incoming.message.rumours
    let isPulled = incoming.message.body.kind == .page && incoming.isFirstAnswer
    var owed: [Record] = []
    var hints: [Record] = []
    var learnt = false
    // The sender's own record comes first, because the others may name it as their accuser.
    for record in records where record.address == sender.address {
      guard incoming.isOwnWord, record.incarnation == sender.incarnation else { continue }
      _ = merge(
        record, from: sender.address, hints: &hints, learnt: &learnt, &context, using: &generator, into: &outbox)
      learnVersion(from: record, &context)
    }
    let isOutdated = !records.isEmpty && FailureDetector.hasOutdatedView(sender.address, context)
    for record in records where record.address != sender.address {
      if isOutdated, FailureDetector.accusesAnotherAlive(record, context) { continue }
      let held = merge(
        record, from: sender.address, hints: &hints, learnt: &learnt, &context, using: &generator, into: &outbox)
      if let held { owed.append(held) }
    }
    // An answer may give any address as its sender's, so it speaks for the address that we have asked.
    if !hints.isEmpty { outbox.tell(.hints(hints, by: incoming.request?.target ?? sender.address, isPulled: isPulled)) }
    if !records.isEmpty { incoming.locate(in: context) }
    // The sender may not know what we hold about it.
    if let index = incoming.member {
      let held = context.members[index].incarnation
      if held > sender.incarnation || held == sender.incarnation && context.members[index].state != .alive {
        owed.append(suspicions.withAccuser(context.members[index].record))
      }
    }
    return (owed, learnt)
  }

  /// Whether to ignore this member's accusations of others, because it has just returned to a large cluster. After a
  /// partition, each side lists the other as dead until it has pinged them all, which takes a few windows. If we believed
  /// the other side meanwhile, we would suspect our own. The accused refute as soon as that side pings them.
  private static func hasOutdatedView(_ member: Address, _ context: Context) -> Bool {
    guard context.isLarge, let index = context.members.index(of: member) else { return false }
    // Allow the grace and one window for the member to pull, two windows for its pings, and one as a margin.
    let healing = context.settings.mismatchGrace + context.window * 4
    return context.members[index].wasDead(after: context.time - healing)
  }

  /// Whether this claim would make us suspect another member.
  private static func accusesAnotherAlive(_ claim: Record, _ context: Context) -> Bool {
    guard claim.state == .suspect || claim.state == .dead, claim.address != context.ourselves,
      let held = context.record(of: claim.address)
    else { return false }
    return held.state == .alive && claim.outranks(held)
  }

  /// Records the cookie of a member that has answered us, and has the member verified again if it may be another
  /// process.
  func updateIdentity(from incoming: Incoming, _ context: inout Context, into outbox: inout Outbox) {
    guard let index = incoming.member else { return }
    let sender = incoming.message.sender
    let held = context.members[index].incarnation
    // An answer from an earlier incarnation: the member restarted with its clock turned back. It has not verified us,
    // so only a long ping gets its record.
    var isInQuestion = sender.incarnation > held || sender.incarnation < held && incoming.request != nil
    if incoming.request?.target == sender.address {
      // A new cookie is from a process that we know only from others' reports, so its name and port may be wrong.
      let port = context.members[index].httpPort
      let isIntroduced = incoming.message.rumours.contains { $0.address == sender.address && $0.httpPort == port }
      // Anybody could send the cookie zero, so it identifies nobody.
      let verification: MemberEntry.Verification = sender.cookie == 0 ? .indirect : .direct(cookie: sender.cookie)
      if context.members[index].verification != verification, !isIntroduced { isInQuestion = true }
      context.members.observe(at: index) { $0.markVerified(verification, hasOwnPort: isIntroduced) }
    }
    if isInQuestion { outbox.tell(.doubt(sender.address, by: nil)) }
  }

  /// Records when we heard from a member, and which stamp it holds.
  func updateMemberStamp(from incoming: inout Incoming, _ context: inout Context) {
    guard let index = incoming.listedProcess(in: context) else { return }
    let isShown = incoming.isStampTaken(context) && !incoming.message.withholdsStamp
    let (now, sender, stamp) = (context.time, incoming.message.sender, incoming.message.stamp)
    let asked = incoming.request?.asked
    incoming.previousStamp = context.members[index].stamp
    context.members.observe(at: index) { member in
      member.spoke(at: now, durability: sender.durability, isLossy: sender.isLossy)
      if let asked { member.ran(after: asked) }
      if isShown { member.showed(stamp) }
    }
  }

  /// Takes a member's version from its own record, in place of what others have said. `MergeResult` ignores versions.
  private func learnVersion(from own: Record, _ context: inout Context) {
    guard let index = context.members.index(of: own.address), context.members[index].incarnation == own.incarnation
    else { return }
    context.members.observe(at: index) { $0.learn(version: own.version) }
  }

  private mutating func recordContact(from incoming: Incoming, _ context: inout Context, into outbox: inout Outbox) {
    // A `join` and its answers need not use anybody's advertised address.
    let purpose = incoming.request?.purpose
    guard incoming.message.body != .join, purpose != .join, purpose != .reach else { return }
    probe.heardMember()
    // The member is behind a port mapping, or has several addresses. That is harmless, but explains packet captures.
    guard incoming.hasCookie, incoming.source != incoming.sender, let index = incoming.member,
      !context.members[index].isElsewhere
    else { return }
    context.members.observe(at: index) { $0.spokeFromElsewhere() }
    outbox.report(.memberElsewhere(name: context.members[index].name, incoming.sender, source: incoming.source))
  }

  /// Merges one record. Returns the record that we hold, if the sender's claim is older and needs an answer.
  /// - Parameters:
  ///   - claim: the record. If it is about the sender itself, it must be known to come from that member.
  ///   - hints: gets the record, if its address has to be verified.
  ///   - learnt: is set if a record of another member changes the list.
  private mutating func merge(
    _ claim: Record, from sender: Address, hints: inout [Record], learnt: inout Bool, _ context: inout Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) -> Record? {
    if claim.address == context.ourselves { return mergeOfOurselves(claim, &context, into: &outbox) }
    let changes = context.members.changes
    defer { if context.members.changes != changes { learnt = true } }
    let held = context.record(of: claim.address)
    let isOwnWord = claim.address == sender
    // A second-hand refutation for a seconded member only makes us ask more helpers. Otherwise a liar could keep an
    // invented member listed.
    if !isOwnWord, let held, claim.incarnation > held.incarnation, context.isSeconded(held.address) {
      if claim.state < .dead { suspicions.dispute(held.address) }
      return nil
    }
    let isReachable = context.canReach(claim.address)
    let merge = MergeResult(
      claim, over: held, isOwnWord: isOwnWord, ceiling: context.ceiling.forHearsay, isReachable: isReachable)
    switch merge {
    case .known, .outdatedButAlive: suspicions.heardOfEvidence(in: claim, context)
    case .hint: hints.append(claim)
    case .outdated: return held.map(suspicions.withAccuser)
    case .implausible:
      outbox.counters.drop(.incarnation)
      if held == nil { hints.append(claim) }
      if held != nil, isReachable { outbox.tell(.doubt(claim.address, by: sender)) }
    case .unreachable: outbox.counters.drop(.address)
    case .newcomer: admit(claim, because: .joined, &context, using: &generator, into: &outbox)
    case .introduced: change(to: claim, because: .joined, &context, using: &generator, into: &outbox)
    case .confirmed(let accuser):
      if context.isActive(accuser) { confirm(claim.address, by: accuser, context, into: &outbox) }
      suspicions.heardOfEvidence(in: claim, context)
    case .confirmedFully:
      suspicions.confirmFully(claim.address, at: context.time)
      suspicions.heardOfEvidence(in: claim, context)
    case .alive, .suspect, .stillDead, .left:
      adopt(claim, merge, from: sender, &context, using: &generator, into: &outbox)
    }
    return nil
  }

  /// Applies a claim that outranks our record of a member.
  private mutating func adopt(
    _ claim: Record, _ merge: MergeResult, from sender: Address, _ context: inout Context,
    using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let isOwnWord = claim.address == sender
    var record = isOwnWord ? claim : keepingKnownName(claim, from: sender, context, into: &outbox)
    record.accuser = nil
    switch merge {
    case .suspect(let isConfirmed):
      let accusation = Suspicions.Accusation(
        accuser: claim.accuser, isConfirmed: isConfirmed, hasEvidence: claim.hasEvidence)
      suspect(
        record, accusation, because: .told(by: claim.accuser ?? sender), &context, using: &generator, into: &outbox)
    case .alive:
      let reason = context.record(of: claim.address)?.state == .alive ? StatusChangeReason.told(by: sender) : .refuted
      change(to: record, because: reason, &context, using: &generator, into: &outbox)
      spread(Rumour(record, accuser: nil), context, into: &outbox)
    case .left:
      change(
        to: record, because: isOwnWord ? .announced : .told(by: sender), &context, using: &generator, into: &outbox)
      spread(Rumour(record, accuser: nil), context, into: &outbox)
      // The member must be able to refute a forged leave; pings from sixteen nodes are enough.
      if !isOwnWord, generator.chance(16 / Double(context.members.activeCount)) {
        outbox.tell(.doubt(record.address, by: nil))
      }
    // `.stillDead`: the member was dead or had left already, and died in a later incarnation.
    default: change(to: record, because: .told(by: sender), &context, using: &generator, into: &outbox)
    }
  }

  /// Returns the claim with the name and HTTP port that we know. We take those only from the member itself, or an
  /// attacker could make others post to any port. If the claim has different ones, the member may have restarted, so we
  /// ask it. We also ask if the claim lacks the version of a new incarnation.
  private func keepingKnownName(_ claim: Record, from sender: Address, _ context: Context, into outbox: inout Outbox)
    -> Record
  {
    guard let index = context.members.index(of: claim.address) else { return claim }
    let member = context.members[index]
    var record = claim
    record.name = member.name
    record.httpPort = member.httpPort
    let losesVersion = claim.version == .unknown && member.version != .unknown && claim.incarnation > member.incarnation
    if record != claim || losesVersion, claim.state != .left, member.isActive, member.isReached {
      outbox.tell(.doubt(claim.address, by: sender))
    }
    return record
  }

  /// Lists a node that answers a helper but not us, on that helper's report. We never send it anything but pings.
  mutating func admitUnreached(
    _ address: Address, incarnation: UInt64, by helper: Address, _ context: inout Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard context.members.mayListUnreached, incarnation <= context.ceiling.forHearsay else { return }
    // It has not told us its name or its port yet.
    let record = Record(
      address: address, incarnation: incarnation, state: .alive, name: Wire.truncated(address.description), httpPort: 0)
    guard let index = context.members.index(of: address) else {
      return admit(record, because: .told(by: helper), &context, using: &generator, into: &outbox)
    }
    guard record.outranks(context.members[index].record) else { return }
    context.members.observe(at: index) { $0.markVerified(.indirect) }
    change(to: record, because: .told(by: helper), &context, using: &generator, into: &outbox)
  }

  // MARK: Seconded members

  /// Lists a newcomer that two members have named, and passes the news on.
  mutating func admitSeconded(
    _ hint: Record, by teller: Address, _ context: inout Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard context.members.index(of: hint.address) == nil, context.members.mayListSeconded else { return }
    admit(hint, as: .seconded, because: .presumed(toldBy: teller), &context, using: &generator, into: &outbox)
    guard context.isActive(hint.address) else { return }
    outbox.tell(.newcomer(Rumour(hint, accuser: nil)))
  }

  /// Suspects a seconded member that has missed its verification. We tell no other member yet: all of them verify it,
  /// with two pings each, so where datagrams get lost some are bound to fail.
  mutating func suspectSeconded(
    _ address: Address, _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard let record = context.record(of: address), record.state == .alive else { return }
    let accusation = Suspicions.Accusation(accuser: context.ourselves, isOurs: true, isSpread: false)
    suspect(record, accusation, because: .probeFailed, &context, using: &generator, into: &outbox)
  }

  // MARK: Changes of the list

  /// Adds a member that is not in the list. If it has answered us itself, `updateIdentity` then takes its cookie.
  mutating func admit(
    _ claim: Record, as verification: MemberEntry.Verification = .indirect, because reason: StatusChangeReason,
    _ context: inout Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    assert(context.members.index(of: claim.address) == nil)
    guard context.retention.makeRoom(in: &context.members) else { return outbox.counters.drop(.full) }
    var record = claim
    record.state = .alive
    let member = MemberEntry(record: record, since: context.time, verification: verification)
    _ = context.members.insert(member)
    becameActive(record.address, context, using: &generator, into: &outbox)
    outbox.report(.memberChanged(name: record.name, record.address, from: nil, to: .alive, because: reason))
    if !member.isPresumed { outbox.tell(.newcomer(Rumour(record, accuser: nil))) }
  }

  /// Replaces the record of a member, and announces the change.
  mutating func change(
    to record: Record, because reason: StatusChangeReason, _ context: inout Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard let index = context.members.index(of: record.address) else { return }
    let held = context.members[index].record
    context.members.update(at: index, to: record, since: context.time)
    if record.state != .suspect { suspicions.remove(record.address) }
    // Our earlier pings may have been lost in the partition from which the member is returning.
    if record.state == .alive { probe.cancel(record.address) }
    if record.state >= .dead {
      monitor.listChanged(context)
      outbox.tell(.gone(record.address, isDead: record.state == .dead))
    } else if held.state >= .dead {
      becameActive(record.address, context, using: &generator, into: &outbox)
    } else if held.state != record.state || held.incarnation != record.incarnation {
      outbox.tell(.changed(record.address))
    }
    guard held.state != record.state else { return }
    outbox.report(
      .memberChanged(
        name: record.name, record.address, from: held.state.status, to: record.state.status, because: reason))
  }

  private mutating func becameActive(
    _ address: Address, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    outbox.tell(.arrived(address))
    probe.added(address, using: &generator)
    monitor.listChanged(context)
    if let size = context.settings.size, context.members.activeCount == size + 1 {
      outbox.report(.note(.sizeTooSmall(size: size)))
    }
  }

  /// Marks an active member as suspect, or as suspect in a higher incarnation.
  mutating func suspect(
    _ claim: Record, _ accusation: Suspicions.Accusation, because reason: StatusChangeReason, _ context: inout Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    // After a move, our address may be that of a member that is still being probed or monitored.
    guard claim.address != context.ourselves, let index = context.members.index(of: claim.address) else { return }
    suspicions.begin(of: context.members[index], incarnation: claim.incarnation, accusation, context, using: &generator)
    outbox.counters.suspicions += 1
    var record = claim
    record.state = .suspect
    change(to: record, because: reason, &context, using: &generator, into: &outbox)
    guard accusation.isSpread else { return }
    spread(Rumour(record, accuser: accusation.accuser, hasEvidence: accusation.hasEvidence), context, into: &outbox)
  }

  /// Adds an accuser to a suspicion, and gossips that if it is news.
  mutating func confirm(_ address: Address, by accuser: Address, _ context: Context, into outbox: inout Outbox) {
    if let rumour = suspicions.confirm(address, by: accuser, context) { spread(rumour, context, into: &outbox) }
  }

  /// Queues a claim for gossip. While no member reaches us, we drop our own accusations: they would stay queued until
  /// the network recovers, and be outdated by then.
  func spread(_ rumour: Rumour, _ context: Context, into outbox: inout Outbox) {
    if !probe.isIsolated || rumour.accuser != context.ourselves { outbox.tell(.rumour(rumour)) }
  }

  // MARK: Ourselves

  /// Merges a record about ourselves. Returns our own record if the sender's is older, or if we just refuted it.
  private mutating func mergeOfOurselves(_ claim: Record, _ context: inout Context, into outbox: inout Outbox)
    -> Record?
  {
    switch refutation.merge(claim, own: context.ownRecord) {
    case .agrees: nil
    case .outdated: context.ownRecord
    case .disputed: refute(&context, into: &outbox) ? context.ownRecord : nil
    }
  }

  /// Refutes a disputed record of ourselves, if there is one and its wait is over.
  @discardableResult
  mutating func refute(_ context: inout Context, into outbox: inout Outbox) -> Bool {
    guard refutation.deadline <= context.time else { return false }
    var own = context.ownRecord
    guard let record = refutation.take(own: own, at: context.time, context.settings) else { return false }
    own.incarnation = record.incarnation + 1
    context.members.update(at: context.ownIndex, to: own, since: context.time)
    outbox.counters.refutations += 1
    if record.state == .suspect || record.state == .dead { probe.worsenHealth(by: 1, context.settings) }
    outbox.report(.refuted(record.state.status, incarnation: own.incarnation))
    spread(Rumour(own, accuser: nil), context, into: &outbox)
    return true
  }
}
