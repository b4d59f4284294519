// Refutes records of ourselves that we did not make, by raising our incarnation above theirs.
//
// Only we raise our incarnation, so our record with a higher one outranks any accusation (SWIM, section 4.2), and any
// record left over from an earlier process at our address, whatever either clock showed.
//
// An accusation repeats our own incarnation, and we answer it within a period. A record with a higher incarnation was
// made by another process. If that happens once, it was an earlier process. If it keeps happening, another process or
// an attacker is in conflict with us over the address, and each refutation doubles the wait for the next.

/// The records that we still have to refute, and when we may.
struct Refutation: Equatable, Sendable {
  /// The worst accusation at our own incarnation, and when we may answer it.
  private var accusation: Record?
  private var accusationAt: Instant
  /// The highest record of us with an incarnation that is not ours, and when we may answer it.
  private var claim: Record?
  private var claimAt: Instant
  /// When the next record has to be refuted. Stored, because it is read after each event.
  private(set) var deadline = Instant.distantFuture
  /// The wait between two refutations of claims; zero until we have answered the first.
  private var claimWait = Duration.zero

  /// The longest wait in a conflict: one rumour a minute. The conflict ends if no claim comes this long after a wait.
  private static let longestWait: Duration = .seconds(60)

  /// The incarnation from which a claim is ignored as forged: no process starts so high, and exceeding it would use up
  /// the range that refuting needs. Others accept such a claim only from us. The rest lasts for 2^61 refutations.
  private static let highestClaim = Wire.maximumIncarnation / 2

  init(at now: Instant) {
    accusationAt = now
    claimAt = now
  }

  private mutating func schedule() {
    deadline = min(accusation == nil ? .distantFuture : accusationAt, claim == nil ? .distantFuture : claimAt)
  }

  /// Counts a stall of this process towards the waits, so that a node that was declared dead meanwhile refutes at once.
  /// The waits limit the load on other members, whose clocks ran on.
  mutating func shortenWaits(by stall: Duration) {
    accusationAt = accusationAt - stall
    claimAt = claimAt - stall
    schedule()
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
    if record.incarnation == own.incarnation, record.state <= own.state {
      return record.state == own.state ? .agrees : .outdated
    }
    enqueue(record, own: own.incarnation)
    return .disputed
  }

  /// Queues a record to refute. A record at the very end of the range can't be refuted, and must not hide one that can.
  mutating func enqueue(_ record: Record, own incarnation: UInt64) {
    guard record.incarnation < Wire.maximumIncarnation else { return }
    defer { schedule() }
    if record.incarnation > incarnation {
      guard record.incarnation < Refutation.highestClaim else { return }
      if claim.map(record.outranks) ?? true { claim = record }
    } else if accusation.map(record.outranks) ?? true {
      accusation = record
    }
  }

  /// The record to refute now, if there is one and its wait is over.
  mutating func take(own: Record, at now: Instant, _ settings: Settings) -> Record? {
    guard deadline <= now, let record = take(at: now, settings) else { return nil }
    return record.incarnation >= own.incarnation && record.incarnation < Wire.maximumIncarnation ? record : nil
  }

  mutating func take(at now: Instant, _ settings: Settings) -> Record? {
    defer { schedule() }
    if let record = claim, claimAt <= now {
      claim = nil
      accusation = nil
      let isOver = now - claimAt > Refutation.longestWait
      let doubled = max(claimWait + claimWait, settings.period)
      claimWait = isOver ? settings.period : min(doubled, Refutation.longestWait)
      claimAt = now + claimWait
      return record
    }
    guard let record = accusation, accusationAt <= now else { return nil }
    accusation = nil
    accusationAt = now + settings.period
    return record
  }
}
