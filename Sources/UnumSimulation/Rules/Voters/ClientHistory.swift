// The history of clients' operations, and a check that it is linearizable: that one order explains all results.
//
// In general that takes a search through all orders. Here one pass is enough: each write raises the generation by one,
// so a result's generation gives its place in the order. Some generations have no confirmed write. For each of these we
// must find an open operation (one whose outcome is unknown) that could have written it. The simulated clients make
// that easy:
//
// - They add 1, or so much that it always overflows.
// - Each `.set` writes a unique multiple of `Schedule.valueSpacing`. So 3,000,002 is a set of 3,000,000 and two adds.
// - A condition is a stamp that the history has as a result, or one that can never exist.
//
// Timed writes, single bits and a switch's values break these conventions, so `HistoryMatching` checks such histories.

package import UnumCore

/// The operations of all clients.
package struct ClientHistory: Sendable {
  /// One operation. Its times only order events, and no two are equal.
  package struct Entry: Sendable {
    package var operation: ConsensusOperation
    package var start: Int
    /// When the result came; `Int.max` if none did.
    package var end: Int
    /// The result; nil if none came, which is the same as an unknown outcome.
    package var outcome: RequestResult?

    package init(_ operation: ConsensusOperation, start: Int, end: Int = .max, outcome: RequestResult? = nil) {
      self.operation = operation
      self.start = start
      self.end = end
      self.outcome = outcome
    }

    /// The stamp in its result.
    package var stamp: Stamp? {
      switch outcome {
      case .done(let stamp), .conditionFailed(let stamp), .overflow(let stamp), .timerRunning(let stamp): stamp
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

    var hasWritten: Bool {
      guard case .done = outcome else { return false }
      return operation.change != .read
    }

    /// By how much the operation is known to have raised the generation.
    var generationIncrease: UInt64 { hasWritten ? 1 : 0 }

    fileprivate var needsMatching: Bool {
      switch operation.change {
      case .setTimed, .setBit: true
      case .set(let value): value < Schedule.valueSpacing
      case .add, nil: false  // nil is a read.
      }
    }
  }

  /// The first stamp. Its value is above 0 and far below `Schedule.valueSpacing`.
  package let initial: Stamp
  package var entries: [Entry] = []

  package init(initial: Stamp) { self.initial = initial }

  /// Why no order explains the results; nil if the history is linearizable.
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
      return error.description
    }
  }

  /// Whether a client's write of this value may take effect now.
  func hasOpenSet(to value: Int64) -> Bool { entries.contains { $0.isOpen && $0.operation.change == .set(value) } }

  /// This history with each "not applied" turned into an unknown outcome.
  var treatingNotAppliedAsUnknown: ClientHistory {
    var history = self
    for index in entries.indices {
      if case .notApplied = entries[index].outcome { history.entries[index].outcome = nil }
    }
    return history
  }
}

/// Why no order explains a history.
struct HistoryError: Error { var description: String }

/// One pass through a history, in the order of time.
private struct LinearizabilitySweep {
  /// The values that results show or imply, by generation.
  private var values: [UInt64: Int64]
  /// The generations that confirmed writes made.
  private var written: Set<UInt64> = []
  /// The values of the `.set` operations that results show or imply. Each of these operations has a known generation,
  /// so it cannot explain another one.
  private var seenSets: Set<Int64> = []
  /// The highest generation in any result so far.
  private var highestSeen: UInt64
  /// The unused open writes that fit only one generation each, because they have a condition or their value was seen.
  private var constrained: [ConsensusOperation] = []
  /// How many other open adds and sets are still unused. Those are not tied to a generation.
  private var spareAdds = 0
  private var spareSets = 0
  private let initial: Stamp

  init(initial: Stamp) {
    self.initial = initial
    values = [initial.generation: initial.value]
    highestSeen = initial.generation
  }

  mutating func run(_ entries: [ClientHistory.Entry]) throws(HistoryError) {
    var events: [(time: Int, entry: Int, isEnd: Bool)] = []
    for (index, entry) in entries.enumerated() {
      events.append((time: entry.start, entry: index, isEnd: false))
      guard let stamp = entry.stamp else { continue }
      events.append((time: entry.end, entry: index, isEnd: true))
      try learn(stamp)
      guard entry.hasWritten else { continue }
      let isFirstWriter = written.insert(stamp.generation).inserted
      guard isFirstWriter else { throw HistoryError(description: "two writes made \(stamp)") }
    }
    var highestSeenAtStart = [UInt64](repeating: 0, count: entries.count)
    for (_, index, isEnd) in events.sorted(by: { $0.time < $1.time }) {
      if isEnd {
        try checkResult(of: entries[index], notBefore: highestSeenAtStart[index])
      } else {
        highestSeenAtStart[index] = highestSeen
        if entries[index].isOpen { addOpenOperation(entries[index].operation) }
      }
    }
  }

  /// Records a stamp and the stamps that it implies. For example, the value 3,000,002 implies that the two generations
  /// before it had 3,000,001 and 3,000,000, which a `.set` wrote.
  private mutating func learn(_ seen: Stamp) throws(HistoryError) {
    guard seen.generation >= initial.generation, seen.value > 0 else {
      throw HistoryError(description: "nobody wrote \(seen)")
    }
    var stamp = seen
    while values[stamp.generation] == nil {
      values[stamp.generation] = stamp.value
      if stamp.value.isMultiple(of: Schedule.valueSpacing) {
        let isNewValue = seenSets.insert(stamp.value).inserted
        guard isNewValue else { throw HistoryError(description: "\(stamp.value) was set twice") }
        return
      }
      stamp = Stamp(generation: stamp.generation - 1, value: stamp.value - 1)
    }
    // We have reached a generation whose value is already known. The implied value must agree with it.
    if values[stamp.generation] == stamp.value { return }
    throw HistoryError(description: "\(seen) cannot follow \(observedStamp(stamp.generation))")
  }

  /// The stamp of a generation. If nobody saw it, the value is `Int64.min`, which matches no condition.
  private func observedStamp(_ generation: UInt64) -> Stamp {
    Stamp(generation: generation, value: values[generation] ?? .min)
  }

  /// Makes an open operation available to explain a generation.
  private mutating func addOpenOperation(_ operation: ConsensusOperation) {
    switch operation.change {
    case .add(1) where operation.condition == nil: spareAdds += 1
    case .set(let value) where operation.condition == nil && !seenSets.contains(value): spareSets += 1
    case .add(1), .set: constrained.append(operation)
    case .add, .setTimed, .setBit, nil: break  // nil is a read.
    }
  }

  private mutating func checkResult(of entry: ClientHistory.Entry, notBefore minimumGeneration: UInt64)
    throws(HistoryError)
  {
    guard let stamp = entry.stamp else { return }
    guard stamp.generation >= minimumGeneration + entry.generationIncrease else {
      throw HistoryError(
        description:
          "\(entry.operation.description) began after \(observedStamp(minimumGeneration)), and was answered with \(stamp)"
      )
    }
    var before = observedStamp(stamp.generation - entry.generationIncrease)
    guard entry.operation.apply(to: &before) == entry.outcome else {
      throw HistoryError(
        description: "\(entry.operation.description) cannot have the answer that it got, with \(stamp)")
    }
    // Somebody has written each generation up to this one by now.
    while highestSeen < stamp.generation {
      highestSeen += 1
      if written.contains(highestSeen) { continue }
      guard assignOpenWrite(to: highestSeen) else {
        throw HistoryError(
          description: "no operation can have written generation \(highestSeen), which led to \(stamp)")
      }
    }
  }

  /// Uses up an open write to explain this generation. Returns false if none fits. We take the least flexible write
  /// first, to save the others for later generations: a constrained write, then a `.set`, then an `.add`.
  private mutating func assignOpenWrite(to generation: UInt64) -> Bool {
    let observedValue = values[generation]
    let wasMadeBySet = observedValue?.isMultiple(of: Schedule.valueSpacing) == true
    if let index = constrained.firstIndex(where: { fits($0, generation) }) {
      constrained.remove(at: index)
    } else if observedValue == nil, spareSets > 0 {
      spareSets -= 1
    } else if !wasMadeBySet, spareAdds > 0 {
      spareAdds -= 1
    } else {
      return false
    }
    return true
  }

  private func fits(_ operation: ConsensusOperation, _ generation: UInt64) -> Bool {
    var stamp = observedStamp(generation - 1)
    guard case .done = operation.apply(to: &stamp) else { return false }
    if let observedValue = values[generation] { return stamp.value == observedValue }
    // Nobody saw this generation, so a `.set` that was seen belongs to another one.
    return !seenSets.contains(stamp.value)
  }
}
