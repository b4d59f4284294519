// Refutes records of ourselves that we did not make, by raising our incarnation above theirs.
//
// Only we raise our incarnation, so our record with a higher one outranks any accusation (SWIM, section 4.2), and any
// record left over from an earlier process at our address, whatever either clock showed.
//
// An *accusation* repeats our own incarnation, and we refute it within a period. A *claim* has a higher incarnation, so
// it was made by another process. If that happens once, it was an earlier process. If it keeps happening, another
// process or an attacker is in conflict with us over the address, and each refutation doubles the wait for the next.

/// The records that we still have to refute, and when we may.
struct Refutation: Equatable, Sendable {
  /// The worst accusation at our own incarnation, and when we may refute it.
  private var accusation: Record?
  private var refuteAccusationAt: Instant
  /// The highest record of us with an incarnation that is not ours, and when we may refute it.
  private var claim: Record?
  private var refuteClaimAt: Instant
  /// When the next record has to be refuted. Stored, because it is read after each event.
  private(set) var deadline = Instant.distantFuture
  /// The wait between two refutations of claims; zero until we have refuted the first.
  private var claimWait = Duration.zero

  /// The longest wait in a conflict: one rumour a minute. The conflict ends if no claim comes this long after a wait.
  private static let maximumWait: Duration = .seconds(60)

  /// The incarnation from which a claim is ignored as forged: no process starts so high, and exceeding it would use up
  /// the range that refuting needs. Others accept such a claim only from us. The remaining range lasts for 2^61
  /// refutations.
  private static let forgedIncarnation = Wire.maximumIncarnation / 2

  init(at now: Instant) {
    refuteAccusationAt = now
    refuteClaimAt = now
  }

  private mutating func updateDeadline() {
    deadline = .distantFuture
    if accusation != nil { deadline = min(deadline, refuteAccusationAt) }
    if claim != nil { deadline = min(deadline, refuteClaimAt) }
  }

  /// Counts a stall of this process towards the waits, so that a node that was declared dead meanwhile refutes at once.
  /// The waits limit the load on other members, whose clocks ran on.
  mutating func shortenWaits(by stall: Duration) {
    refuteAccusationAt = refuteAccusationAt - stall
    refuteClaimAt = refuteClaimAt - stall
    updateDeadline()
  }

  enum Reaction: Equatable, Sendable {
    /// The record agrees with our own.
    case agrees
    /// Our own record outranks the record, and its sender should be told.
    case outdated
    /// We did not make the record, and will refute it after the wait, unless it is implausibly high.
    case disputed
  }

  /// Compares a record of ourselves with our own, and notes it if it has to be refuted.
  mutating func merge(_ record: Record, own: Record) -> Reaction {
    if record.incarnation < own.incarnation { return .outdated }
    // Refute only a state that is worse than our own. No state is worse than `left`.
    if record.incarnation == own.incarnation {
      if record.state == own.state { return .agrees }
      if record.state < own.state { return .outdated }
    }
    enqueue(record, own: own.incarnation)
    return .disputed
  }

  /// Queues a record to refute. A record with the maximum incarnation is ignored: we cannot outrank it, and it would
  /// displace a record that we can refute.
  mutating func enqueue(_ record: Record, own incarnation: UInt64) {
    guard record.incarnation < Wire.maximumIncarnation else { return }
    defer { updateDeadline() }
    if record.incarnation > incarnation {
      guard record.incarnation < Refutation.forgedIncarnation else { return }
      if let claim, !record.outranks(claim) { return }
      claim = record
    } else {
      if let accusation, !record.outranks(accusation) { return }
      accusation = record
    }
  }

  /// Removes and returns the record to refute now, if there is one and its wait is over.
  mutating func take(own: Record, at now: Instant, _ settings: Settings) -> Record? {
    guard deadline <= now, let record = take(at: now, settings) else { return nil }
    let isStillRelevant = record.incarnation >= own.incarnation
    guard isStillRelevant, record.incarnation < Wire.maximumIncarnation else { return nil }
    return record
  }

  /// Removes the queued record whose wait is over, and starts the next wait. Refuting a claim refutes an accusation
  /// too.
  mutating func take(at now: Instant, _ settings: Settings) -> Record? {
    defer { updateDeadline() }
    if let record = claim, refuteClaimAt <= now {
      claim = nil
      accusation = nil
      let isNewConflict = now - refuteClaimAt > Refutation.maximumWait
      let doubled = max(claimWait + claimWait, settings.period)
      claimWait = isNewConflict ? settings.period : min(doubled, Refutation.maximumWait)
      refuteClaimAt = now + claimWait
      return record
    }
    guard let record = accusation, refuteAccusationAt <= now else { return nil }
    accusation = nil
    refuteAccusationAt = now + settings.period
    return record
  }
}
