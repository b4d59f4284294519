// Replays a node's last minutes alongside the node, and shows what happened.
//
// The node is held up only for as long as it takes to copy it. At the end the replay is compared with the node. So each
// replay also checks, in production, that a node depends on nothing but its events; trials can only check that in
// simulation.

import Logging
import NIOConcurrencyHelpers
import NIOPosix
import UnumCore

/// Runs replays, one at a time.
final class Replayer: Sendable {
  private struct State {
    var isRunning = false
    /// How many replays ended in the node's state, and how many did not.
    var exact: UInt64 = 0
    var different: UInt64 = 0
  }

  /// One thread for all nodes of the process, started for the first replay. NIO's own pool starts a thread for each
  /// processor. On a large machine that is more than a service may have (`TasksMax`), and a process that cannot start a
  /// thread dies.
  private static let thread: NIOThreadPool = {
    let thread = NIOThreadPool(numberOfThreads: 1)
    thread.start()
    return thread
  }()

  private let state = NIOLockedValueBox(State())
  private let lines: LogLines
  private let log: NodeLog
  private let clocks: Clocks

  init(lines: LogLines, log: NodeLog, clocks: Clocks) { (self.lines, self.log, self.clocks) = (lines, log, clocks) }

  /// Starts a replay, and calls back once, on any thread.
  /// - Parameter copy: copies the node, and what happened to it before.
  func replay(
    _ wanted: ReplayWanted, of copy: () -> (node: Node, past: Recorder)?,
    completion: @escaping @Sendable (ReplayAnswer) -> Void
  ) {
    let isFirst = state.withLockedValue { state in
      defer { state.isRunning = true }
      return !state.isRunning
    }
    guard isFirst else { return completion(.busy) }
    guard let (node, past) = copy() else {
      state.withLockedValue { $0.isRunning = false }
      return completion(.off)
    }
    Replayer.thread.submit { [self] _ in
      let replay = run(past, to: node, wanted)
      state.withLockedValue { state in
        state.isRunning = false
        guard let replay else { return }
        if replay.isExact { state.exact += 1 } else { state.different += 1 }
      }
      if let replay, !replay.isExact { log.write(LogLines.replayDiffers) }
      completion(replay.map { .done($0) } ?? .off)
    }
  }

  /// Runs the recorded events again; nil if there are none.
  private func run(_ past: Recorder, to node: Node, _ wanted: ReplayWanted) -> Replay? {
    let begin = clocks.now()
    var replay = Replay()
    let teller = ReplayText(about: wanted.about, status: node.status(at: begin), log: lines)
    let end = past.replay(since: begin.monotonic - wanted.last) { entry, effects in
      replay.events += 1
      replay.lines += teller.lines(entry, effects)
    }
    guard let end else { return nil }
    // A description includes every field of every part, even fields that are added later.
    replay.isExact = String(describing: end) == String(describing: node)
    replay.time = clocks.now().monotonic - begin.monotonic
    return replay
  }

  /// How many replays ended in the node's own state, and how many did not.
  var metrics: [ShellMetric] {
    let now = state.withLockedValue { $0 }
    return [("exact", now.exact), ("different", now.different)].map { outcome, count in
      ShellMetric(
        name: "unum_replays_total", help: "Replays of this node's past, by whether they ended in its present state.",
        labels: [("outcome", outcome)], value: Double(count))
    }
  }
}

/// Puts into words what a node received and what it did, as traces and the log do.
struct ReplayText {
  /// A line is shown only if it mentions one of these names; nil shows all lines.
  private let names: [String]?
  private let log: LogLines

  /// - Parameters:
  ///   - about: a member's name or address.
  ///   - status: knows which names belong to which addresses.
  init(about: String?, status: StatusSnapshot, log: LogLines) {
    self.log = log
    names = about.map { about in
      let members = status.members.filter { $0.name == about || "\($0.address)" == about }
      return [about] + members.flatMap { ["\($0.address)", ForeignText.name($0.name)] }
    }
  }

  func lines(_ entry: Recorder.Entry, _ effects: [Effect]) -> [Replay.Line] {
    var lines: [Replay.Line] = []
    func add(_ mark: String, _ text: String) {
      guard names?.contains(where: { ReplayText.mentions($0, in: text) }) ?? true else { return }
      lines.append(Replay.Line(time: entry.now.wall, mark: mark, text: text))
    }
    switch entry.event {
    case .received(let bytes, _): add("<<", entry.event.inWords + ReplayText.content(bytes))
    // A timer firing is of no interest; its effects are.
    case .timePassed: break
    default: add("<<", entry.event.inWords)
    }
    for effect in effects {
      switch effect {
      case .send(let bytes, _): add(">>", effect.inWords + ReplayText.content(bytes))
      case .notify, .resolve, .dial: add(">>", effect.inWords)
      case .report(.summary): break
      case .report(let report): for line in log.lines(for: report) { add("", line.message) }
      default: add("", effect.inWords)
      }
    }
    return lines
  }

  /// Whether the text contains this name as a whole word: `n1` is not in `n10`.
  private static func mentions(_ name: String, in text: String) -> Bool {
    text.ranges(of: name).contains { range in
      let neighbours = text[..<range.lowerBound].suffix(1) + text[range.upperBound...].prefix(1)
      return !neighbours.contains { $0.isLetter || $0.isNumber }
    }
  }

  private static func content(_ bytes: [UInt8]) -> String {
    guard let header = Header(bytes), let message = try? Wire.decode(bytes, cluster: header.cluster) else { return "" }
    return ": " + message.inWords
  }
}
