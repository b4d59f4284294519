// This node's copy of the value: the stamp, what led to it, and the outcomes of the writes that this node accepted.
//
// The greater stamp wins, whatever its lineage says: the order must not depend on what a node happens to know. The
// lineage only says what the winner replaced (see `OwnWriteOutcomes`).
//
// Generation 0 is the exception. Nobody wrote it: it is each node's own setting, and is never adopted. Otherwise one
// node that starts without the setting would turn a whole cluster's 0 into 42.

package struct Register: Equatable, Sendable {
  private(set) var held: StampWithLineage
  /// When we adopted this stamp. A member that has shown an older one since then is behind.
  private(set) var changed: Instant
  package private(set) var ownWrites = OwnWriteOutcomes()
  private(set) var ancestry: Ancestry
  /// How often this node retracted a stamp that was above the ceiling.
  package private(set) var retractions: UInt64 = 0
  /// Our latest write, until it is accepted: nobody may see it yet, and the next write is made on top of it.
  private var unaccepted: StampWithLineage?

  /// Starts with the write from the node's last run, or its initial value. `isAgreed` is true if there are voters.
  init(_ restored: StampWithLineage = .initial, isAgreed: Bool = false, at now: Instant) {
    held = restored
    ancestry = Ancestry(of: restored, isAgreed: isAgreed)
    changed = now
  }

  package var stamp: Stamp { held.stamp }
  package var lineage: Lineage { held.lineage }
  /// The write that the next one is made on top of.
  package var latest: StampWithLineage { unaccepted ?? held }

  /// Writes a value on top of the latest one; nil when that would pass the ceiling. Nobody sees it before `accept`.
  /// - Parameter forced: the generation of a forced write.
  mutating func write(_ value: Int64, timer: Stamp.Timer? = nil, forced: UInt64? = nil, ceiling: UInt64)
    -> StampWithLineage?
  {
    let new =
      forced.map { latest.forcing(Stamp(generation: $0, value: value, timer: timer)) }
      ?? latest.next(value, timer: timer)
    guard new.stamp.lastGeneration <= ceiling else { return nil }
    ancestry.follow(new)
    unaccepted = new
    return new
  }

  /// Accepts a write of ours, once the disk, if any, has it. A greater stamp may have come meanwhile.
  /// - Parameter clock: the wall clock in milliseconds.
  mutating func accept(_ write: StampWithLineage, at now: Instant, clock: UInt64 = 0) {
    ownWrites.accept(write, at: clock)
    if unaccepted?.stamp == write.stamp { unaccepted = nil }
    if write.stamp > stamp { hold(write, at: now) }
  }

  /// Withdraws the writes that are not accepted yet, because the disk failed. They may appear after a restart.
  mutating func withdraw() {
    if unaccepted != nil { ancestry.follow(held) }
    unaccepted = nil
  }

  /// Adopts another node's stamp if it is greater than ours and not of generation 0. Returns whether it did.
  mutating func merge(_ other: StampWithLineage, at now: Instant) -> Bool {
    guard other.generation > 0 else { return false }
    if other.stamp > latest.stamp {
      ancestry.follow(other)
      unaccepted = nil
    }
    guard other.stamp > stamp else {
      // A notify of the Go tutorial's program may have brought the stamp before its writer's own datagram did.
      if lineage == .unknown, other.stamp == stamp, other.lineage != .unknown {
        held.lineage = other.lineage
        if unaccepted == nil { ancestry.follow(held) }
      }
      return false
    }
    hold(other, at: now)
    return true
  }

  /// Returns the writes of ours that were lost since the last call.
  /// - Parameter clock: the wall clock in milliseconds, if another node's stamp may have come since.
  mutating func judge(clock: UInt64 = 0) -> OwnWriteOutcomes.Losses {
    ownWrites.judge(ancestry, held: held, clock: clock)
  }

  /// Replaces our stamp with a lesser one. The ancestry is lost, so the outcomes of our writes become unknown.
  mutating func giveUp(for other: Stamp, at now: Instant) -> OwnWriteOutcomes.Losses {
    hold(StampWithLineage(other), at: now)
    ancestry = Ancestry(of: held, isAgreed: ancestry.isAgreed)
    unaccepted = nil
    retractions += 1
    return ownWrites.forgetAll()
  }

  private mutating func hold(_ write: StampWithLineage, at now: Instant) {
    held = write
    changed = now
  }
}
