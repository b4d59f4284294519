import UnumCore

/// What clients see without asking the node. It has its own brief lock, so that `/get` never waits for the protocol.
struct PublishedState {
  var stamp: Stamp
  /// The readiness that the protocol has announced last. It goes on changing while the node drains.
  private var announced = DetailedReadiness.starting
  private var isDraining = false
  /// Whether the value may be shown to clients. It is true while the node serves, and keeps its last state once the
  /// node leaves.
  private(set) var knowsValue = false
  var memberChanges: UInt64 = 0
  var alarms: [Alarm] = []
  /// The number of the last finished round of asking the members for their status.
  var statusRound: UInt64 = 0
  /// The last lines of the log, oldest first.
  private(set) var lines: [LogLine] = []

  init(stamp: Stamp) { self.stamp = stamp }

  /// The readiness that `/readyz` reports.
  var readiness: DetailedReadiness { isDraining ? .leaving : announced }
  /// The node's connectivity if it serves clients, which a draining node still does; otherwise nil.
  var serving: Connectivity? { announced.serving }

  /// Shows the node as leaving at once, before the protocol hears of the stop.
  mutating func beginDraining() { isDraining = true }

  /// Publishes the protocol's readiness. Leaving is final.
  mutating func show(_ readiness: DetailedReadiness) {
    guard announced != .leaving else { return }
    announced = readiness
    if readiness != .leaving { knowsValue = readiness.serving != nil }
  }

  /// Keeps a log line among the most recent ones.
  mutating func add(_ line: LogLine, at wall: UInt64) {
    var line = line
    let lastNumber = lines.last?.number ?? 0
    line.number = lastNumber + 1
    line.time = wall
    if lines.count == PublishedState.keptLines { lines.removeFirst() }
    lines.append(line)
  }

  /// How many log lines to keep: as many as the page shows, and enough for a whole partition of a typical cluster.
  private static let keptLines = 100
}
