// How far the watches that a node expects have come, as one number for the slowest of them.
//
// A wait for all and a status count a node only once its watches have applied the wanted stamp. A watch reports a whole
// stamp to its node, but members need only its generation, so an ack grows by eight bytes for all watches.

package struct WatchProgress: Comparable, Sendable {
  /// The progress of a node that waits for no watch.
  package static var complete: WatchProgress { WatchProgress(nextGeneration: .max) }
  /// A watch has applied nothing, or the datagram does not say what.
  package static var unconfirmed: WatchProgress { WatchProgress(nextGeneration: 0) }

  /// The least generation that a watch may still lack.
  package let nextGeneration: UInt64

  package init(nextGeneration: UInt64) { self.nextGeneration = nextGeneration }

  /// - Parameter applied: the stamp that each watch has applied; nil for one that has applied none, or is not there.
  init(of applied: [Stamp?], holding own: Stamp) {
    self = applied.lazy.map { WatchProgress(ofWatchAt: $0, holding: own) }.min() ?? .complete
  }

  private init(ofWatchAt applied: Stamp?, holding own: Stamp) {
    // A watch never goes back, so one that is ahead of its node may have ignored the node's stamp.
    guard let applied, applied <= own else {
      self = .unconfirmed
      return
    }
    let hasLostTie = applied.generation == own.generation && applied != own
    nextGeneration = hasLostTie ? applied.generation : applied.generation + 1
  }

  /// Whether all watches have applied this stamp, or a later one.
  func covers(_ stamp: Stamp) -> Bool { nextGeneration > stamp.generation }

  package static func < (left: WatchProgress, right: WatchProgress) -> Bool {
    left.nextGeneration < right.nextGeneration
  }
}
