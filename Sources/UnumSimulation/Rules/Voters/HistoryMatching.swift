// Checks a history that has timed writes or single bits, whose values do not say where they come from.
//
// Results still say where in the order they belong. Each generation that no result claims must be the end of a timed
// write, or have an operation of its own with an unknown outcome: a matching in a bipartite graph. A flaw that this
// finds is real. It may miss one among stamps that nobody saw, because it assumes that each of those is whatever fits.

internal import UnumCore

struct HistoryMatching {
  private let entries: [ClientHistory.Entry]
  private let initial: Stamp
  /// The stamps that results show or imply.
  private var stamps: [UInt64: Stamp]
  /// The writes whose outcome is unknown.
  private let openWrites: [ClientHistory.Entry]
  /// The generations that an open write must have made, each with the writes that can have made it.
  private var candidates: [[Int]] = []
  /// For each open write that is in use, the index of its generation in `candidates`.
  private var matches: [Int: Int] = [:]

  init(_ history: ClientHistory) {
    entries = history.entries
    initial = history.initial
    stamps = [initial.generation: initial]
    openWrites = entries.filter { $0.isOpen && $0.operation.change != .read }
  }

  mutating func run() throws(HistoryError) {
    let completed = entries.filter { $0.stamp != nil }.sorted { $0.end < $1.end }
    var written: Set<UInt64> = []
    for entry in completed {
      guard let stamp = entry.stamp else { continue }
      try learn(stamp)
      guard entry.hasWritten else { continue }
      let isFirstWriter = written.insert(stamp.generation).inserted
      guard isFirstWriter else { throw HistoryError(description: "two writes made \(stamp)") }
      if let base = entry.impliedBase { try learn(base) }
    }
    try checkOrder(of: completed)
    var floor = initial.generation
    for entry in completed {
      try checkResult(of: entry)
      // Somebody has written each generation up to this one by now.
      while let stamp = entry.stamp, floor < stamp.generation {
        floor += 1
        if written.contains(floor) { continue }
        guard explain(floor, before: entry.end) else {
          throw HistoryError(description: "no operation can have written generation \(floor), which led to \(stamp)")
        }
      }
    }
  }

  private mutating func learn(_ stamp: Stamp) throws(HistoryError) {
    guard stamp.generation >= initial.generation else { throw HistoryError(description: "nobody wrote \(stamp)") }
    let other = stamps.updateValue(stamp, forKey: stamp.generation)
    guard let other, other != stamp else { return }
    throw HistoryError(description: "\(stamp) and \(other) have one generation")
  }

  /// Checks that no result is below one that came before its operation began. `completed` is in the order of ends.
  private func checkOrder(of completed: [ClientHistory.Entry]) throws(HistoryError) {
    var earlier = completed[...]
    var floor = initial
    for entry in completed.sorted(by: { $0.start < $1.start }) {
      while let finished = earlier.first, finished.end < entry.start {
        earlier.removeFirst()
        if let stamp = finished.stamp { floor = max(floor, stamp) }
      }
      guard let stamp = entry.stamp, stamp.generation < floor.generation + entry.generationIncrease else { continue }
      throw HistoryError(
        description: "\(entry.operation.description) began after \(floor), and was answered with \(stamp)")
    }
  }

  private func checkResult(of entry: ClientHistory.Entry) throws(HistoryError) {
    guard var stamp = entry.stamp else { return }
    let isPossible: Bool
    if entry.hasWritten {
      isPossible = fits(entry.operation, stamp.generation)
    } else {
      isPossible = entry.operation.apply(to: &stamp) == entry.outcome
    }
    if isPossible { return }
    throw HistoryError(description: "\(entry.operation.description) cannot have the answer that it got, with \(stamp)")
  }

  /// Whether this operation can have made this generation.
  private func fits(_ operation: ConsensusOperation, _ generation: UInt64) -> Bool {
    let observed = stamps[generation]
    let base = stamps[generation - 1] ?? operation.condition
    guard var stamp = base else {
      guard let observed else { return true }
      return operation.change?.canMake(observed) == true
    }
    guard case .done = operation.apply(to: &stamp), stamp.generation == generation else { return false }
    return observed == nil || observed == stamp
  }

  /// Whether this generation can be the end of a timed write that began before this time.
  private func canBeEnd(_ generation: UInt64, before time: Int) -> Bool {
    let observed = stamps[generation]
    if let base = stamps[generation - 1] {
      guard let end = base.end else { return false }
      return observed == nil || observed == end
    }
    // Nobody saw the base, so it must come from an open timed write. An end has no timer of its own.
    guard observed?.timer == nil else { return false }
    return openWrites.contains { entry in
      guard entry.start < time, case .setTimed(_, _, let then) = entry.operation.change else { return false }
      guard let then, let observed else { return true }
      return then == observed.value
    }
  }

  /// Finds the end of a timed write, or assigns an open write, that made this generation. Returns false if none can.
  private mutating func explain(_ generation: UInt64, before time: Int) -> Bool {
    guard !canBeEnd(generation, before: time) else { return true }
    candidates.append(
      openWrites.indices.filter { openWrites[$0].start < time && fits(openWrites[$0].operation, generation) })
    var tried: Set<Int> = []
    return match(candidates.count - 1, &tried)
  }

  /// Matches a generation by Kuhn's algorithm: takes a free write, or one whose generation can take another.
  private mutating func match(_ index: Int, _ tried: inout Set<Int>) -> Bool {
    for write in candidates[index] where !tried.contains(write) {
      tried.insert(write)
      if let other = matches[write] {
        let wasReassigned = match(other, &tried)
        guard wasReassigned else { continue }
      }
      matches[write] = index
      return true
    }
    return false
  }
}

extension ClientHistory.Entry {
  /// The stamp before this write, if its result says which that was.
  fileprivate var impliedBase: Stamp? {
    guard let stamp, stamp.generation > 0, case .add(let amount) = operation.change else { return operation.condition }
    return Stamp(generation: stamp.generation - 1, value: stamp.value &- amount)
  }
}
