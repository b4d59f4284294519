// What the HTTP interface needs from a node, and no more, so that tests of routes and the server need no sockets,
// clocks or cluster.

package import UnumCore

/// A node, as its clients see it. Every method may be called from any thread.
package protocol Backend: AnyObject, Sendable {
  /// The name of its cluster.
  var cluster: String { get }

  /// The last published stamp. This never waits for the protocol.
  var published: Stamp { get }

  /// Whether `/readyz` says yes, and if not, why.
  var readiness: ReadinessState { get }

  /// How many nodes the cluster should have; nil if the operator has not said.
  var size: Int? { get }

  /// Writes a value. It calls `completion` exactly once, on any thread: usually at once, but later if the node has just
  /// started or has a disk.
  func set(_ value: Int64, completion: @escaping @Sendable (Answer) -> Void)

  /// Calls back once enough members hold this stamp, or after this time, or soon after the client has gone.
  func waitForCopies(
    of stamp: Stamp, _ goal: CopyGoal, within time: Duration, until withdrawal: Withdrawal,
    completion: @escaping @Sendable (Answer) -> Void)

  /// Merges a stamp from a peer. `notifier` comes from the request, cut to `Wire.maximumName` bytes.
  func notify(
    _ stamp: Stamp, _ lineage: Lineage, by notifier: String, completion: @escaping @Sendable (Answer) -> Void)

  /// Calls `wake` once, on any thread, after the next change of the published stamp or of the members, or the next line
  /// of the log. To hear of the one after that, call again.
  func atNextChange(_ wake: @escaping @Sendable () -> Void)

  /// The node's whole public state. It takes time in proportion to the members, so it is not for the hot path.
  func status() -> StatusSnapshot

  /// The last lines of the node's log, oldest first, without the periodic ones.
  func recentLines() -> [LoggedLine]

  /// Replays the node's recent past, and calls back with what happened, on any thread.
  func replay(_ wanted: ReplayWanted, completion: @escaping @Sendable (ReplayAnswer) -> Void)

  /// Counters that the shell keeps in addition to those of the core, with names and help texts for `/metrics`. The HTTP
  /// server adds its own, which are not among these.
  func shellMetrics() -> [ShellMetric]
}

/// One series of the shell's own counters.
package struct ShellMetric: Sendable {
  /// The Prometheus name, with `unum_` in front.
  package var name: String
  package var help: String
  /// Pairs of label and value. The renderer escapes the values.
  package var labels: [(String, String)]
  /// Counter or gauge.
  package var isCounter: Bool
  package var value: Double
  /// Replaces the value, for figures whose percentiles matter.
  package var histogram: TimeHistogram?

  package init(name: String, help: String, labels: [(String, String)] = [], isCounter: Bool = true, value: Double) {
    self.name = name
    self.help = help
    self.labels = labels
    self.isCounter = isCounter
    self.value = value
  }

  package init(name: String, help: String, labels: [(String, String)] = [], _ histogram: TimeHistogram) {
    self.init(name: name, help: help, labels: labels, value: 0)
    self.histogram = histogram
  }
}
