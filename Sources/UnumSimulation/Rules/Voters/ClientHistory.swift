// The history of clients' operations, and a check that it is linearizable: that one order explains all answers.
//
// In general that takes a search through all orders. Here one sweep is exact, because each write raises the generation
// by one, so answers say where in the order they belong. What remains is to find, for each generation that no answer
// claims, an operation with an unknown outcome that could have written it. Clients make that easy:
//
// - They add 1, or so much that it always overflows.
// - Each sets its own multiple of `Schedule.valueSpacing`, so a value shows its set and how many adds have followed.
// - A condition is a stamp that the history has as an answer, or one that can never be.
//
// Timed writes and single bits do not keep to that, so `HistoryMatching` checks the histories that have some.

package import UnumCore

/// The operations of all clients.
package struct ClientHistory: Sendable {
  /// One operation. Its times only order events, and no two are equal.
  package struct Entry: Sendable {
    package var operation: ConsensusOperation
    package var start: Int
    package var end: Int
    /// The answer; nil if none came, which is the same as an unknown outcome.
    package var outcome: Answer?

    package init(_ operation: ConsensusOperation, start: Int, end: Int = .max, outcome: Answer? = nil) {
      self.operation = operation
      self.start = start
      self.end = end
      self.outcome = outcome
    }

    /// The stamp in its answer.
    package var stamp: Stamp? {
      switch outcome {
      case .done(let stamp, _), .conditionFailed(let stamp), .overflow(let stamp), .timerRunning(let stamp): stamp
      default: nil
      }
    }

    /// Whether the operation may take effect at any time after its start, or never.
    package var isOpen: Bool {
      switch outcome {
      case .unknown, nil: true
      default: false
      }
    }

    var hasWritten: Bool { if case .done = outcome { operation.change != .read } else { false } }

    fileprivate var needsMatching: Bool {
      switch operation.change {
      case .setTimed, .setBit: true
      case .set, .add, nil: false
      }
    }
  }

  /// The first stamp. Its value is above 0 and far below `Schedule.valueSpacing`.
  package let initial: Stamp
  package var entries: [Entry] = []

  package init(initial: Stamp) { self.initial = initial }

  /// Why no order explains the answers; nil if the history is linearizable.
  package var flaw: String? {
    do throws(HistoryError) {
      if entries.contains(where: \.needsMatching) {
        var matching = HistoryMatching(self)
        try matching.run()
      } else {
        var sweep = LinearizabilitySweep(initial: initial)
        try sweep.run(entries)
      }
      return nil
    } catch {
      return error.words
    }
  }

  /// This history with each "not applied" turned into an unknown outcome.
  var withoutPromises: ClientHistory {
    var history = self
    for index in entries.indices {
      if case .notApplied = entries[index].outcome { history.entries[index].outcome = nil }
    }
    return history
  }
}

/// Why no order explains a history.
struct HistoryError: Error { var words: String }

/// One pass through a history, in the order of time.
private struct LinearizabilitySweep {
  /// The values that answers show or imply, by generation.
  private var values: [UInt64: Int64]
  /// The generations that answered writes made.
  private var written: Set<UInt64> = []
  /// The values of the sets that somebody saw. Such a set cannot stand in for a write that nobody saw.
  private var seenSets: Set<Int64> = []
  /// The highest generation in any answer so far.
  private var floor: UInt64
  /// Open writes that have started and explain no generation yet: those that fit only one, and how many fit any.
  private var constrained: [ConsensusOperation] = []
  private var spareAdds = 0
  private var spareSets = 0
  private let initial: Stamp

  init(initial: Stamp) {
    self.initial = initial
    values = [initial.generation: initial.value]
    floor = initial.generation
  }

  mutating func run(_ entries: [ClientHistory.Entry]) throws(HistoryError) {
    var events: [(time: Int, entry: Int, isEnd: Bool)] = []
    for (index, entry) in entries.enumerated() {
      events.append((entry.start, index, false))
      guard let stamp = entry.stamp else { continue }
      events.append((entry.end, index, true))
      try learn(stamp)
      if entry.hasWritten, !written.insert(stamp.generation).inserted {
        throw HistoryError(words: "two writes made \(stamp)")
      }
    }
    var floors = [UInt64](repeating: 0, count: entries.count)
    for (_, index, isEnd) in events.sorted(by: { $0.time < $1.time }) {
      if isEnd {
        try finish(entries[index], notBefore: floors[index])
      } else {
        floors[index] = floor
        if entries[index].isOpen { offer(entries[index].operation) }
      }
    }
  }

  /// Records a stamp, and those before it back to the last set.
  private mutating func learn(_ seen: Stamp) throws(HistoryError) {
    guard seen.generation >= initial.generation, seen.value > 0 else {
      throw HistoryError(words: "nobody wrote \(seen)")
    }
    var stamp = seen
    while values[stamp.generation] == nil {
      values[stamp.generation] = stamp.value
      if stamp.value.isMultiple(of: Schedule.valueSpacing) {
        guard seenSets.insert(stamp.value).inserted else { throw HistoryError(words: "\(stamp.value) was set twice") }
        return
      }
      stamp = Stamp(generation: stamp.generation - 1, value: stamp.value - 1)
    }
    guard values[stamp.generation] != stamp.value else { return }
    throw HistoryError(words: "\(seen) cannot follow \(known(stamp.generation))")
  }

  /// The stamp of a generation, with a value that fits nothing if nobody saw it.
  private func known(_ generation: UInt64) -> Stamp { Stamp(generation: generation, value: values[generation] ?? .min) }

  private mutating func offer(_ operation: ConsensusOperation) {
    switch operation.change {
    case .add(1) where operation.condition == nil: spareAdds += 1
    case .set(let value) where operation.condition == nil && !seenSets.contains(value): spareSets += 1
    case .add(1), .set: constrained.append(operation)
    case .add, .setTimed, .setBit, nil: break
    }
  }

  private mutating func finish(_ entry: ClientHistory.Entry, notBefore least: UInt64) throws(HistoryError) {
    guard let stamp = entry.stamp else { return }
    let step: UInt64 = entry.hasWritten ? 1 : 0
    guard stamp.generation >= least + step else {
      throw HistoryError(
        words: "\(entry.operation.inWords) began after \(known(least)), and was answered with \(stamp)")
    }
    var before = known(stamp.generation - step)
    guard entry.operation.apply(to: &before) == entry.outcome else {
      throw HistoryError(words: "\(entry.operation.inWords) cannot have the answer that it got, with \(stamp)")
    }
    // Somebody has written each generation up to this one by now.
    while floor < stamp.generation {
      floor += 1
      guard written.contains(floor) || explain(floor) else {
        throw HistoryError(words: "no operation can have written generation \(floor), which led to \(stamp)")
      }
    }
  }

  /// Uses up an open write for this generation: the one that is of least use later.
  private mutating func explain(_ generation: UInt64) -> Bool {
    let value = values[generation]
    if let index = constrained.firstIndex(where: { fits($0, generation) }) {
      constrained.remove(at: index)
    } else if value == nil, spareSets > 0 {
      spareSets -= 1
    } else if value?.isMultiple(of: Schedule.valueSpacing) != true, spareAdds > 0 {
      spareAdds -= 1
    } else {
      return false
    }
    return true
  }

  private func fits(_ operation: ConsensusOperation, _ generation: UInt64) -> Bool {
    var stamp = known(generation - 1)
    guard case .done = operation.apply(to: &stamp) else { return false }
    return values[generation].map { $0 == stamp.value } ?? !seenSets.contains(stamp.value)
  }
}
