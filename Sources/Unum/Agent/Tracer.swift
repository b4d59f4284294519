// Replays a node's recent events on a copy of it, and shows what happened.
//
// The node is held up only while it is copied. At the end, the replayed copy must equal the real node. This checks in
// production that a node's state depends on nothing but its events.

import Logging
import NIOConcurrencyHelpers
import UnumCore

/// Starts replays, one at a time.
final class Tracer: Sendable {
  fileprivate struct State {
    var isRunning = false
    /// How many replays ended in the node's state, and how many did not.
    var exact: UInt64 = 0
    var different: UInt64 = 0
  }

  fileprivate let state = NIOLockedValueBox(State())
  fileprivate let log: NodeLog

  init(log: NodeLog) { self.log = log }

  /// Starts a replay of recent events.
  /// - Parameter last: how far back the replay begins.
  /// - Parameter about: the name or address of the only member to show; nil shows all members.
  /// - Parameter copy: copies the node and its recorded events.
  func trace(
    last: Duration, about: String?, of copy: () -> (node: Node, past: EventRecorder)?
  ) throws(Trace.UnavailableError) -> Trace {
    let wasRunning = state.withLockedValue { exchange(&$0.isRunning, with: true) }
    guard !wasRunning else { throw .busy }
    guard let (node, past) = copy(), let replay = past.replay(since: .sinceBoot - last) else {
      state.withLockedValue { $0.isRunning = false }
      throw .off
    }
    let formatter = TraceFormatter(about: about, status: node.status(at: .system), log: log.formatter)
    return Trace(replay, of: node, formatter, by: self)
  }

  var metrics: [Metric] {
    let counts = state.withLockedValue { $0 }
    return [("exact", counts.exact), ("different", counts.different)].map { outcome, count in
      Metric(
        name: "unum_replays_total", help: "Trace replays, by whether they ended in the node's current state.",
        labels: [("outcome", outcome)], value: Double(count))
    }
  }
}

/// A replay in progress. It advances as fast as its reader, so its text is never in memory as a whole. The next replay
/// can start when this one is finished or dropped.
package final class Trace: Sendable {
  package enum UnavailableError: Error {
    case busy
    /// The node records no events.
    case off
  }

  /// Something that the node received, sent or decided.
  package struct Line: Equatable, Sendable {
    /// Microseconds since 1970.
    package var time: UInt64
    /// `<<` for input, `>>` for output; empty for the node's decisions.
    package var mark: String
    package var text: String
  }

  /// How many events were replayed, how long that took, and whether the replay ended in exactly the node's state.
  package typealias Summary = (events: Int, time: Duration, isExact: Bool)

  private let progress: NIOLockedValueBox<(replay: EventRecorder.Replay, events: Int)>
  private let released = Latch()
  private let startedAt = Instant.sinceBoot
  private let node: Node
  private let formatter: TraceFormatter
  private let tracer: Tracer

  /// The number of events in one chunk, which is some 50 KB of text and a few milliseconds of work.
  private static let chunkSize = 256

  fileprivate init(_ replay: EventRecorder.Replay, of node: Node, _ formatter: TraceFormatter, by tracer: Tracer) {
    progress = NIOLockedValueBox((replay: replay, events: 0))
    self.node = node
    self.formatter = formatter
    self.tracer = tracer
  }

  deinit { allowNextReplay() }

  private func allowNextReplay() {
    let isFirstRelease = released.open()
    if isFirstRelease { tracer.state.withLockedValue { $0.isRunning = false } }
  }

  /// Replays the next chunk of events, and returns their lines; nil after the last event.
  package func nextLines() -> [Line]? {
    let steps = progress.withLockedValue { progress in
      let steps = (0..<Trace.chunkSize).compactMap { _ in progress.replay.next() }
      progress.events += steps.count
      return steps
    }
    guard !steps.isEmpty else { return nil }
    return steps.flatMap(formatter.lines)
  }

  /// Compares the end of the replay with the node. Call it once, after the last lines.
  package func finish() -> Summary {
    let (replay, events) = progress.withLockedValue { $0 }
    // Compare descriptions, because reflection covers every field, including any that we add in future.
    let isExact = String(describing: replay.node) == String(describing: node)
    tracer.state.withLockedValue { state in
      if isExact { state.exact += 1 } else { state.different += 1 }
    }
    if !isExact { tracer.log.write(LogFormatter.replayDiffers) }
    allowNextReplay()
    return (events, .sinceBoot - startedAt, isExact)
  }
}
