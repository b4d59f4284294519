// What clients see without asking the node.
//
// It has its own lock, which is held only for nanoseconds, so that `/get` never waits for the protocol.

import UnumCore

/// The value and the readiness as last published.
struct PublishedState {
  var stamp: Stamp
  /// The readiness that the protocol has announced last. It goes on changing while the node drains.
  private var announced = DetailedNodeState.starting
  private var isDraining = false
  /// Whether the node serves clients, or did when its stop began.
  private(set) var knowsValue = false
  /// How often the members have changed.
  var memberChanges: UInt64 = 0
  /// The last lines of the log, oldest first.
  private(set) var lines: [LogLine] = []

  init(stamp: Stamp) { self.stamp = stamp }

  /// The answer to `/readyz`.
  var readiness: DetailedNodeState { isDraining ? .leaving : announced }
  /// How the node became ready; nil if it does not serve clients. Draining does not change it.
  var serving: Connectivity? { announced.serving }

  /// Shows a stop at once, before the protocol hears of it.
  mutating func beginDraining() { isDraining = true }

  /// Publishes the protocol's readiness. Leaving is final.
  mutating func show(_ readiness: DetailedNodeState) {
    guard announced != .leaving else { return }
    announced = readiness
    if readiness != .leaving { knowsValue = readiness.serving != nil }
  }

  /// Keeps a line of the log for a while.
  mutating func add(_ line: LogLine, at wall: UInt64) {
    var line = line
    line.number = (lines.last?.number ?? 0) + 1
    line.time = wall
    if lines.count == PublishedState.keptLines { lines.removeFirst() }
    lines.append(line)
  }

  /// As many lines as a page shows. That is enough for a whole partition of a typical cluster; more would only take
  /// memory.
  private static let keptLines = 100
}
