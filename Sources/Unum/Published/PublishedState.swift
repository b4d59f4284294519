// What clients see without asking the node.
//
// It has its own lock, which is held only for nanoseconds, so that `/get` never waits for the protocol.

import UnumCore

/// The value and the readiness as last published.
struct PublishedState {
  var stamp = Stamp.initial
  private(set) var readiness = ReadinessState.starting
  /// Whether the node serves clients, or did when its stop began.
  private(set) var knowsValue = false
  /// How often the members have changed.
  var memberChanges: UInt64 = 0
  /// The last lines of the log, oldest first.
  private(set) var lines: [LogLine] = []

  /// Publishes the node's readiness. A stop shows at once, before the node hears of it, and is final.
  mutating func show(_ readiness: ReadinessState) {
    guard self.readiness != .leaving else { return }
    self.readiness = readiness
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
