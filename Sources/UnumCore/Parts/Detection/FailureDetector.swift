// SWIM's failure detector with Lifeguard. A member that fails goes through these steps:
//
//   1. It sends no ack during our `Probe`, so we *accuse* it: we mark it as suspect, and gossip that (`suspect`).
//   2. Other members that get no ack accuse it too, which shortens its time to refute the suspicion (`confirm`).
//   3. If that time runs out and the member still misses our pings, we mark it as dead (`declareDead`).
//
// SWIM comes first in this file, up to the end of "Pings and their acks". The later sections are Unum's additions.
//
// Only the failure detector changes the member list. This file acts on our own observations.
// `FailureDetector+Claims.swift` acts on what other members gossip.

struct FailureDetector: Sendable {
  var probe: Probe
  var suspicions: Suspicions
  var monitor = ConnectionMonitor()
  var refutation: Refutation
  private var indirectPings = IndirectPings()
  private var nextTombstoneSweep: Instant

  /// How often we look for expired tombstones (the entries of dead and departed members). A tombstone lasts an hour, so
  /// a few seconds more do not matter.
  static let forgetInterval: Duration = .seconds(6)

  init(at now: Instant, _ settings: Settings, using generator: inout Generator) {
    // A random phase; otherwise nodes that start together would probe together for ever.
    let phase = Duration.microseconds(generator.below(Int(settings.period.microseconds)))
    probe = Probe(at: now + phase)
    suspicions = Suspicions(at: now)
    refutation = Refutation(at: now)
    nextTombstoneSweep = now + FailureDetector.forgetInterval
  }

  // MARK: Time

  @inline(__always)
  func deadline(_ settings: Settings) -> Instant {
    var deadline = min(refutation.deadline, indirectPings.deadline)
    deadline = min(deadline, monitor.deadline)
    deadline = min(deadline, suspicions.deadline)
    deadline = min(deadline, probe.deadline(settings))
    return min(deadline, nextTombstoneSweep)
  }

  /// Runs the timers that are due. Refuting comes first, because it changes how others see us.
  mutating func advance(_ context: inout Context, using generator: inout Generator, into outbox: inout Outbox) {
    refute(&context, into: &outbox)
    let silentTargets = indirectPings.advance(at: context.time, into: &outbox)
    // These targets missed a ping that we sent as a helper, so we probe them next. A large cluster skips this step:
    // each helper's probe would ask three more helpers, and so on, until all members probe one address.
    if !context.isLarge {
      for target in silentTargets { probe.prioritize(target, context) }
    }
    if monitor.deadline <= context.time { advanceMonitor(&context, using: &generator, into: &outbox) }
    if suspicions.deadline <= context.time { advanceSuspicions(&context, using: &generator, into: &outbox) }
    if let failure = probe.advance(context, using: &generator, into: &outbox) {
      accuse(after: failure, &context, using: &generator, into: &outbox)
    }
    if nextTombstoneSweep <= context.time { forgetExpiredTombstones(&context, into: &outbox) }
  }

  private mutating func forgetExpiredTombstones(_ context: inout Context, into outbox: inout Outbox) {
    nextTombstoneSweep = context.time + FailureDetector.forgetInterval
    for member in context.tombstonePolicy.forgetExpired(in: &context.members, at: context.time) {
      outbox.report(.memberForgotten(name: member.name, member.address))
    }
  }

  // MARK: From alive to suspect to dead

  /// Suspects a member that has failed our probe, or confirms the suspicion if there is one.
  private mutating func accuse(
    after failure: Probe.Failure, _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard let record = context.record(of: failure.target) else { return }
    outbox.counters.failedProbes += 1
    let isAlreadySuspect = record.state != .alive
    if isAlreadySuspect {
      confirm(record.address, by: context.localAddress, context, into: &outbox)
      return
    }
    let accusation = Suspicions.Accusation(accuser: context.localAddress, missedPings: failure.pings, isOurs: true)
    suspect(record, accusation, because: .probeFailed, &context, using: &generator, into: &outbox)
  }

  /// Marks a member as suspect, and gossips the accusation. If we already suspect an earlier incarnation of the member,
  /// the new suspicion replaces the old one.
  mutating func suspect(
    _ claim: Record, _ accusation: Suspicions.Accusation, because reason: StatusChangeReason, _ context: inout Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    // Never suspect ourselves. This node may have moved to the address of a member that it was still probing or
    // monitoring.
    guard claim.address != context.localAddress, let member = context.members[claim.address] else { return }
    suspicions.begin(of: member, incarnation: claim.incarnation, accusation, context, using: &generator)
    outbox.counters.suspicions += 1
    var record = claim
    record.state = .suspect
    change(to: record, because: reason, &context, using: &generator, into: &outbox)
    guard accusation.shouldGossip else { return }
    spread(Rumour(record, accuser: accusation.accuser, hasEvidence: accusation.hasEvidence), context, into: &outbox)
  }

  /// Adds an accuser to a suspicion, and gossips the confirmation if it shortens the suspicion.
  mutating func confirm(_ address: Address, by accuser: Address, _ context: Context, into outbox: inout Outbox) {
    if let rumour = suspicions.confirm(address, by: accuser, context) { spread(rumour, context, into: &outbox) }
  }

  /// Pings suspects, and declares dead those whose suspicion has expired.
  private mutating func advanceSuspicions(
    _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    let results = suspicions.advance(pingsNeeded: probe.pingsNeeded(context.settings), context, into: &outbox)
    // We also accuse a suspect that keeps missing our pings, as if it had failed our probe. Without this confirmation,
    // most suspicions would have too few accusers, and last twice as long as `Settings.suspicionMinimum`.
    for address in results.unresponsive { confirm(address, by: context.localAddress, context, into: &outbox) }
    for address in results.needingHelpers {
      let helpers = context.randomPeers(context.settings.helpers, using: &generator)
      outbox.ask(helpers, toPing: address, within: context.settings.probeTimeout)
    }
    for address in results.expired { declareDead(address, &context, using: &generator, into: &outbox) }
  }

  /// Marks a suspect as dead, and gossips the death.
  private mutating func declareDead(
    _ address: Address, _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard var record = context.record(of: address), let suspicion = suspicions[address] else { return }
    assert(record.state == .suspect, "a suspicion ends when its member's state changes")
    record.state = .dead
    outbox.counters.deaths += 1
    change(to: record, because: suspicion.reasonForDeath, &context, using: &generator, into: &outbox)
    let rumour = Rumour(record, accuser: context.localAddress, hasEvidence: suspicion.evidence == .refused)
    spread(rumour, context, into: &outbox)
  }

  // MARK: Pings and their acks

  /// Handles a member's datagram: merges its claims, updates its sender's entry, and acknowledges a ping or `join`.
  /// - Returns: the records that the sender lacks, and whether the member list has changed.
  mutating func receive(
    _ incoming: inout Incoming, _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) -> (corrections: [Record], listChanged: Bool) {
    if FailureDetector.mayHaveBypassedGossipPort(incoming), context.members.contains(incoming.sender) {
      incoming.locate(in: context)
      updateMemberStamp(from: &incoming, &context)
      return (corrections: [], listChanged: false)
    }
    let (corrections, listChanged) = merge(&incoming, &context, using: &generator, into: &outbox)
    updateIdentity(from: incoming, &context, into: &outbox)
    updateMemberStamp(from: &incoming, &context)
    let message = incoming.message
    if let request = incoming.completedRequest {
      responseReceived(to: request, message, &context, using: &generator, into: &outbox)
    } else if let ack = Outgoing(acknowledging: message, at: incoming.replyAddress, with: corrections, context) {
      outbox.send(ack)
    } else if case .pingRequest(let target, let timeout) = message.body {
      let dropReason = indirectPings.accept(
        target, for: incoming.sender, timeoutMilliseconds: timeout, nonce: message.nonce,
        hasMissedPing: suspicions.hasMissedPing(target),
        context, into: &outbox)
      if let dropReason { outbox.counters.drop(dropReason) }
    }
    return (corrections, listChanged)
  }

  /// Whether this response may have arrived at the short-lived port of a `join`. A cookie depends on the destination,
  /// so a response with the member's usual cookie was sent to our gossip port.
  ///
  /// Short-lived ports work even if a firewall has closed our gossip port. If such a response brought either node back
  /// to life, that node would fail its next probe, and die again every few seconds. So we ignore its claims.
  /// `Admission` pings a dead member that has responded, and the ack of that ping brings both nodes back.
  private static func mayHaveBypassedGossipPort(_ incoming: Incoming) -> Bool {
    incoming.request?.purpose == .join && !incoming.hasCookie
  }

  private mutating func responseReceived(
    to request: PendingRequests.Request, _ message: Message, _ context: inout Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let sender = message.sender.address
    switch message.body {
    case .ack:
      let roundTrip = context.time - request.sentAt
      outbox.counters.recordRoundTrip(roundTrip)
      if let index = context.members.index(of: sender) {
        context.members.ackReceived(fromMemberAt: index, after: roundTrip, at: context.time)
      }
      suspicions.ackReceived(from: sender)
      monitor.ackReceived(from: sender)
      probe.ackReceived(from: sender, sentAt: request.sentAt, context.settings)
      if case .relay(let number) = request.purpose {
        indirectPings.ackReceived(forRelay: number, from: message.sender, into: &outbox)
      }
    case .indirectAck(let target, let incarnation):
      // The target was still running when we asked the helper (see `Lifespan`).
      if let index = context.members.index(of: target), context.members[index].incarnation == incarnation {
        context.members.updateObservations(at: index) { $0.extendLifespan(to: request.sentAt) }
      }
      probe.helperResponded(sender)
      probe.ackReceived(from: target, sentAt: nil, context.settings)
      helperReached(target, incarnation: incarnation, &context, using: &generator, into: &outbox)
    case .nack: probe.helperResponded(sender)
    case .misdirected where request.purpose == .probe:
      // Our ping reached a process other than the target.
      guard let failure = probe.pingMisdirected(to: request.target, context) else { return }
      accuse(after: failure, &context, using: &generator, into: &outbox)
    default: break
    }
  }

  // MARK: Members that have never responded to us (see `MemberEntry.Verification`)

  /// Handles a helper's report that a member has acknowledged its ping, with this incarnation.
  private mutating func helperReached(
    _ address: Address, incarnation: UInt64, _ context: inout Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard let index = context.members.index(of: address) else { return }
    if context.members[index].isPresumed {
      // We knew this member only from reports. We ask helpers only after it has missed our own pings, so it is now
      // *indirect-only*: helpers reach it, but we do not.
      guard context.members.mayListIndirectOnly else { return }
      context.members.updateObservations(at: index) { $0.markVerified(.indirect) }
    }
    suspicions.ackReceived(from: address)
    // An indirect-only member cannot send us its refutation, so we take its incarnation from the helper.
    guard context.members[index].isIndirectOnly else { return }
    var record = context.members[index].record
    if incarnation > record.incarnation, incarnation <= context.ceiling.forSecondHandIncarnations {
      record.incarnation = incarnation
      record.state = .alive
      // The member may have restarted with another release or size.
      record.version = .unknown
      record.clusterSize = nil
      change(to: record, because: .refuted, &context, using: &generator, into: &outbox)
    } else if let suspicion = suspicions[address] {
      // The member has not refuted yet. We cannot reach it, so we gossip the suspicion for others to pass on.
      spread(Rumour(record, accuser: suspicion.accusers.first), context, into: &outbox)
    }
  }

  // MARK: Evidence from connections

  /// Runs the `ConnectionMonitor`. Suspects each member that sends no ack and whose HTTP port refuses connections.
  private mutating func advanceMonitor(
    _ context: inout Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    let decisions = monitor.advance(pingsNeeded: probe.pingsNeeded(context.settings), context, into: &outbox)
    for address in decisions.silent { probe.prioritize(address, context) }
    let accusation = Suspicions.Accusation(accuser: context.localAddress, isOurs: true, hasEvidence: true)
    for address in decisions.accused {
      guard let record = context.record(of: address), record.state == .alive else { continue }
      suspect(record, accusation, because: .connectionLost, &context, using: &generator, into: &outbox)
    }
  }

  /// Handles a response to our notify, which shows that the connection is open. If we list the member as dead, the
  /// response also shows that the member still runs.
  mutating func notifyDelivered(to address: Address, _ context: inout Context) {
    monitor.notifyDelivered(to: address, at: context.time)
    guard let index = context.members.index(of: address) else { return }
    let now = context.time
    context.members.updateObservations(at: index) { $0.recordNotifyResponse(at: now) }
  }

  mutating func connectionEnded(to address: Address, _ context: Context) {
    monitor.connectionEnded(to: address, context)
    suspicions.evidenceReported(against: address, context)
  }

  mutating func dialCompleted(to address: Address, isOpen: Bool, _ context: Context) {
    monitor.dialCompleted(to: address, isOpen: isOpen)
    suspicions.dialCompleted(to: address, isOpen: isOpen, at: context.time)
  }

  // MARK: Ourselves

  /// Worsens the local health, because this process was paused for `stall` (Lifeguard).
  mutating func processStalled(for stall: Duration, _ settings: Settings) {
    probe.worsenHealth(by: 1, settings)
    refutation.shortenWaits(by: stall)
  }

  /// Handles our clock being set back. That lowers the `GenerationCeiling`, so we forget members' stamps that now
  /// exceed it.
  func clockWasWrong(_ context: inout Context) { context.members.forgetStamps(above: context.ceiling.forMembers) }

  /// Stops probing, and lists this node as left.
  mutating func leave(_ context: inout Context, into outbox: inout Outbox) {
    probe.stop()
    monitor.stop(into: &outbox)
    var record = context.ownRecord
    record.state = .left
    context.members.update(at: context.ownIndex, to: record, since: context.time)
    spread(Rumour(record, accuser: nil), context, into: &outbox)
  }

  /// Forgets all other members.
  mutating func restart(_ context: inout Context) {
    for index in (0..<context.members.count).reversed() where context.members[index].address != context.localAddress {
      context.members.remove(at: index)
    }
    suspicions.removeAll()
    indirectPings.removeAll()
    probe.cancel()
  }

  /// Lists this node as a new member at another address. The list must hold no other members (see `restart`).
  mutating func move(to identity: Identity, _ context: inout Context) {
    assert(context.members.count == 1)
    let nextIncarnation = max(context.now.firstIncarnation, context.ownIncarnation + 1)
    let incarnation = min(nextIncarnation, Wire.maximumIncarnation)
    context.members.remove(at: context.ownIndex)
    context.identity.address = identity.address
    context.identity.httpPort = identity.httpPort
    let record = Record(context.identity, incarnation: incarnation, clusterSize: context.settings.size)
    _ = context.members.insert(MemberEntry(record: record, since: context.time))
    refutation = Refutation(at: context.time)
    monitor.listChanged(context)
  }
}
