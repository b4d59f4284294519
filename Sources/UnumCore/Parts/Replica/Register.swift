// This node's copy of the value: the stamp, what led to it, and the outcomes of the writes that this node accepted.
//
// The greater stamp wins, whatever its lineage says: the order must not depend on what a node happens to know. The
// lineage only says what the winner replaced (see `OwnWrites`).
//
// Generation 0 is the exception. Nobody wrote it: it is each node's own setting, and is never adopted. Otherwise one
// node that starts without the setting would turn a whole cluster's 0 into 42.

/// This node's stamp and the outcomes of its own writes.
package struct Register: Equatable, Sendable {
  /// The stamp, with what it was written on top of.
  private(set) var held: StampWithLineage
  /// When this stamp became ours: a member that we have heard from since then and holds an older one is behind.
  private(set) var changed: Instant
  package private(set) var ownWrites = OwnWrites()
  /// What led to `latest`.
  private(set) var ancestry: Ancestry
  /// How often this node retracted a stamp that was above the ceiling.
  package private(set) var retractions: UInt64 = 0
  /// Our latest write, until it is accepted: nobody may see it yet, and the next write is made on top of it.
  private var unaccepted: StampWithLineage?

  /// - Parameters:
  ///   - restored: what this node held when it last ran, or its initial value.
  ///   - isAgreed: whether voters put all writes into one order.
  init(_ restored: StampWithLineage = .initial, isAgreed: Bool = false, at now: Instant) {
    held = restored
    ancestry = Ancestry(of: restored, isAgreed: isAgreed)
    changed = now
  }

  package var stamp: Stamp { held.stamp }
  /// What the stamp was written on top of.
  var lineage: Lineage { held.lineage }
  /// What the next write is made on top of.
  package var latest: StampWithLineage { unaccepted ?? held }

  /// Writes a value on top of the latest one; nil when that would pass the ceiling. Nobody sees it before `accept`.
  mutating func write(_ value: Int64, timer: Stamp.Timer? = nil, ceiling: UInt64) -> StampWithLineage? {
    let new = latest.next(value, timer: timer)
    guard new.stamp.lastGeneration <= ceiling else { return nil }
    ancestry.follow(new)
    unaccepted = new
    return new
  }

  /// Accepts a write of ours, which the disk has if there is one. A greater stamp may have come meanwhile.
  mutating func accept(_ write: StampWithLineage, at now: Instant) {
    ownWrites.accept(write.stamp)
    if unaccepted?.stamp == write.stamp { unaccepted = nil }
    if write.stamp > stamp { hold(write, at: now) }
  }

  /// Withdraws the writes that are not accepted yet, because the disk failed. They may appear after a restart.
  mutating func withdraw() {
    if unaccepted != nil { ancestry.follow(held) }
    unaccepted = nil
  }

  /// Keeps the greater of our stamp and another's, if somebody wrote that.
  /// - Returns: whether that is the other one.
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

  /// What the changes since the last call did to our own writes.
  mutating func judge() -> OwnWrites.Losses { ownWrites.judge { ancestry.stillContains($0) } }

  /// Holds this stamp in place of a greater one. Nobody can say what led to either.
  mutating func giveUp(for other: Stamp, at now: Instant) -> OwnWrites.Losses {
    hold(StampWithLineage(other), at: now)
    ancestry = Ancestry(of: held)
    unaccepted = nil
    retractions += 1
    return ownWrites.judge { _ in nil }
  }

  private mutating func hold(_ write: StampWithLineage, at now: Instant) {
    held = write
    changed = now
  }
}
