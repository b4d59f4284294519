// Refutes records of ourselves that we did not make, by raising our incarnation above theirs.
//
// Only we may raise our incarnation. Our record then outranks any accusation (SWIM, section 4.2). It also outranks any
// record left over from an earlier process at our address, even if that process's clock was ahead of ours.
//
// An *accusation* repeats our own incarnation, and we refute it within a period. A *rival* record has a higher
// incarnation than ours, so another process made it. A single rival record stems from an earlier process. If they keep
// coming, a running process or an attacker is competing for our address. In such a conflict, each refutation doubles
// the wait for the next.

/// The records that we still have to refute, and when we may.
struct Refutation: Sendable {
  /// The worst accusation at our own incarnation, and when we may refute it.
  private var accusation: Record?
  private var refuteAccusationAt: Instant
  /// The highest rival record, and when we may refute it.
  private var rival: Record?
  private var refuteRivalAt: Instant
  /// When the next record has to be refuted. Stored, because it is read after each event.
  private(set) var deadline = Instant.distantFuture
  /// The wait between two refutations of rival records; zero until we have refuted the first.
  private var rivalWait = Duration.zero

  /// The longest wait in a conflict. It also ends a conflict: if no rival record arrives for this long after a wait,
  /// the doubling starts again.
  private static let maximumWait: Duration = .seconds(60)

  /// No process starts at an incarnation this high, so such a rival record is forged. We ignore it, because refuting it
  /// could use up our incarnations. That is safe: other members accept such an incarnation only from us. The limit
  /// leaves room for 2^61 refutations.
  private static let lowestForgedIncarnation = Wire.maximumIncarnation / 2

  init(at now: Instant) {
    refuteAccusationAt = now
    refuteRivalAt = now
  }

  private mutating func updateDeadline() {
    deadline = .distantFuture
    if accusation != nil { deadline = min(deadline, refuteAccusationAt) }
    if rival != nil { deadline = min(deadline, refuteRivalAt) }
  }

  /// Counts a stall of this process towards the waits, so that a node that was declared dead meanwhile refutes at once.
  /// The waits exist only to protect other members from load, and for those members the time has passed.
  mutating func shortenWaits(by stall: Duration) {
    refuteAccusationAt = refuteAccusationAt - stall
    refuteRivalAt = refuteRivalAt - stall
    updateDeadline()
  }

  enum Reaction: Sendable {
    /// The record agrees with our own.
    case agrees
    /// The received record is older than our own, so its sender should be told.
    case outdated
    /// We did not make the record, and will refute it after the wait, unless it is implausibly high.
    case disputed
  }

  /// Compares a record of ourselves with our own, and notes it if it has to be refuted.
  mutating func merge(_ record: Record, own: Record) -> Reaction {
    if record.incarnation < own.incarnation { return .outdated }
    // Refute only a state that is worse than our own. So once we have left, we refute no accusation.
    if record.incarnation == own.incarnation {
      if record.state == own.state { return .agrees }
      if record.state < own.state { return .outdated }
    }
    enqueue(record, own: own.incarnation)
    return .disputed
  }

  /// Queues a record to refute. A record with the maximum incarnation is ignored: we cannot outrank it, and it would
  /// displace a record that we can refute.
  mutating func enqueue(_ record: Record, own ownIncarnation: UInt64) {
    guard record.incarnation < Wire.maximumIncarnation else { return }
    defer { updateDeadline() }
    let isRival = record.incarnation > ownIncarnation
    if isRival {
      guard record.incarnation < Refutation.lowestForgedIncarnation else { return }
      if let rival, !record.outranks(rival) { return }
      rival = record
    } else {
      if let accusation, !record.outranks(accusation) { return }
      accusation = record
    }
  }

  /// Removes and returns the record to refute now, if there is one and its wait is over.
  mutating func takeRecordToRefute(own: Record, at now: Instant, _ settings: Settings) -> Record? {
    guard deadline <= now, let record = dequeue(at: now, settings) else { return nil }
    let isStillRelevant = record.incarnation >= own.incarnation
    guard isStillRelevant, record.incarnation < Wire.maximumIncarnation else { return nil }
    return record
  }

  /// Removes the queued record whose wait is over, and starts the next wait. A rival record goes first, because the
  /// incarnation that refutes it also refutes any queued accusation.
  mutating func dequeue(at now: Instant, _ settings: Settings) -> Record? {
    defer { updateDeadline() }
    if let record = rival, refuteRivalAt <= now {
      rival = nil
      accusation = nil
      let isNewConflict = now - refuteRivalAt > Refutation.maximumWait
      let doubled = max(rivalWait + rivalWait, settings.period)
      rivalWait = isNewConflict ? settings.period : min(doubled, Refutation.maximumWait)
      refuteRivalAt = now + rivalWait
      return record
    }
    guard let record = accusation, refuteAccusationAt <= now else { return nil }
    accusation = nil
    refuteAccusationAt = now + settings.period
    return record
  }
}
