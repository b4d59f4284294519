// Checks the linearizability of a history with timed writes, `setBit` or a switch's values. The sweep of
// `ClientHistory` cannot do that, because a value no longer shows which write it descends from.
//
// The generation in a result still gives the operation's place in the order. Every generation without a confirmed write
// needs an explanation: either it is the end of a timed write, or an open write (one whose outcome is unknown) made it.
// An open write explains one generation at most, so we look for a bipartite matching.
//
// Every flaw that this check finds is real. It may miss a flaw among stamps that nobody saw, because it assumes that
// those had whatever value fits.

internal import UnumCore

struct HistoryMatching {
  private let entries: [ClientHistory.Entry]
  private let initial: Stamp
  /// The stamps that results show or imply.
  private var stamps: [UInt64: Stamp]
  /// The writes whose outcome is unknown.
  private let openWrites: [ClientHistory.Entry]
  /// One element for each generation that an open write must explain: the indices of the `openWrites` that fit it.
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
      try recordSeen(stamp)
      guard entry.hasWritten else { continue }
      let isFirstWriter = written.insert(stamp.generation).inserted
      guard isFirstWriter else { throw HistoryError(description: "two writes made \(stamp)") }
      if let base = entry.impliedBase { try recordSeen(base) }
    }
    try checkOrder(of: completed)
    var highestSeen = initial.generation
    for entry in completed {
      try checkResult(of: entry)
      guard let stamp = entry.stamp else { continue }
      // Somebody has written each generation up to this one by now.
      while highestSeen < stamp.generation {
        highestSeen += 1
        if written.contains(highestSeen) { continue }
        guard explain(highestSeen, before: entry.end) else {
          throw HistoryError(
            description: "no operation can have written generation \(highestSeen), which led to \(stamp)")
        }
      }
    }
  }

  private mutating func recordSeen(_ stamp: Stamp) throws(HistoryError) {
    guard stamp.generation >= initial.generation else { throw HistoryError(description: "nobody wrote \(stamp)") }
    let other = stamps.updateValue(stamp, forKey: stamp.generation)
    guard let other, other != stamp else { return }
    throw HistoryError(description: "\(stamp) and \(other) have one generation")
  }

  /// Checks that each result is at least as new as all results that were returned before its operation began.
  /// `completed` is sorted by `end`.
  private func checkOrder(of completed: [ClientHistory.Entry]) throws(HistoryError) {
    var earlier = completed[...]
    var highestSeen = initial
    for entry in completed.sorted(by: { $0.start < $1.start }) {
      while let finished = earlier.first, finished.end < entry.start {
        earlier.removeFirst()
        if let stamp = finished.stamp { highestSeen = max(highestSeen, stamp) }
      }
      let minimumGeneration = highestSeen.generation + entry.generationIncrease
      guard let stamp = entry.stamp, stamp.generation < minimumGeneration else { continue }
      throw HistoryError(
        description: "\(entry.operation.description) began after \(highestSeen), and was answered with \(stamp)")
    }
  }

  private func checkResult(of entry: ClientHistory.Entry) throws(HistoryError) {
    guard var stamp = entry.stamp else { return }
    let isPossible: Bool
    if entry.hasWritten {
      isPossible = fits(entry.operation, stamp.generation)
    } else {
      // The operation changed nothing, so repeating it on the result's stamp must give the same result.
      isPossible = entry.operation.apply(to: &stamp) == entry.outcome
    }
    if isPossible { return }
    throw HistoryError(description: "\(entry.operation.description) cannot have the answer that it got, with \(stamp)")
  }

  /// Whether this operation can have made this generation.
  private func fits(_ operation: ConsensusOperation, _ generation: UInt64) -> Bool {
    let observed = stamps[generation]
    // A conditional operation succeeds only on top of the stamp in its condition.
    let base = stamps[generation - 1] ?? operation.condition
    guard var stamp = base else {
      // The base is unknown, so any base will do.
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

  /// Explains this generation as the end of a timed write, or assigns an open write to it. Returns false if both fail.
  private mutating func explain(_ generation: UInt64, before time: Int) -> Bool {
    if canBeEnd(generation, before: time) { return true }
    candidates.append(
      openWrites.indices.filter { openWrites[$0].start < time && fits(openWrites[$0].operation, generation) })
    var tried: Set<Int> = []
    return match(candidates.count - 1, &tried)
  }

  /// Assigns a write to the generation of `candidates[index]`, by Kuhn's algorithm. A write that is already assigned
  /// can be taken, if its present generation can be matched with another write.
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
  /// The stamp before this write, if known: the result of an `.add` minus its amount, or else the write's condition.
  fileprivate var impliedBase: Stamp? {
    if case .add(let amount) = operation.change, let stamp, stamp.generation > 0 {
      return Stamp(generation: stamp.generation - 1, value: stamp.value &- amount)
    }
    return operation.condition
  }
}
