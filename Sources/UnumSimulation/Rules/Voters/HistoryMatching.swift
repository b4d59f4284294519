// Checks a history that has timed writes or single bits, whose values do not say where they come from.
//
// Answers still say where in the order they belong. Each generation that no answer claims must be the end of a timed
// write, or have an operation of its own with an unknown outcome: a matching in a bipartite graph. A flaw that this
// finds is real. It may miss one among stamps that nobody saw, because it takes each of those for whatever fits.

internal import UnumCore

struct HistoryMatching {
  private let entries: [ClientHistory.Entry]
  private let initial: Stamp
  /// The stamps that answers show or imply.
  private var stamps: [UInt64: Stamp]
  /// The writes whose outcome is unknown.
  private let open: [ClientHistory.Entry]
  /// The generations that an open write must have made, each with the writes that can have made it.
  private var candidates: [[Int]] = []
  /// For each open write that is in use, the index of its generation in `candidates`.
  private var matches: [Int: Int] = [:]

  init(_ history: ClientHistory) {
    entries = history.entries
    initial = history.initial
    stamps = [initial.generation: initial]
    open = entries.filter { $0.isOpen && $0.operation.change != .read }
  }

  mutating func run() throws(HistoryError) {
    let answered = entries.filter { $0.stamp != nil }.sorted { $0.end < $1.end }
    var written: Set<UInt64> = []
    for entry in answered {
      guard let stamp = entry.stamp else { continue }
      try learn(stamp)
      guard entry.hasWritten else { continue }
      guard written.insert(stamp.generation).inserted else { throw HistoryError(words: "two writes made \(stamp)") }
      if let base = entry.impliedBase { try learn(base) }
    }
    try checkOrder(of: answered)
    var floor = initial.generation
    for entry in answered {
      try checkAnswer(of: entry)
      // Somebody has written each generation up to this one by now.
      while let stamp = entry.stamp, floor < stamp.generation {
        floor += 1
        guard written.contains(floor) || explain(floor, before: entry.end) else {
          throw HistoryError(words: "no operation can have written generation \(floor), which led to \(stamp)")
        }
      }
    }
  }

  private mutating func learn(_ stamp: Stamp) throws(HistoryError) {
    guard stamp.generation >= initial.generation else { throw HistoryError(words: "nobody wrote \(stamp)") }
    guard let other = stamps.updateValue(stamp, forKey: stamp.generation), other != stamp else { return }
    throw HistoryError(words: "\(stamp) and \(other) have one generation")
  }

  /// Checks that no answer is below one that came before its operation began. `answered` is in the order of ends.
  private func checkOrder(of answered: [ClientHistory.Entry]) throws(HistoryError) {
    var earlier = answered[...]
    var floor = initial
    for entry in answered.sorted(by: { $0.start < $1.start }) {
      while let first = earlier.first, first.end < entry.start {
        floor = max(floor, earlier.removeFirst().stamp ?? floor)
      }
      guard let stamp = entry.stamp, stamp.generation < floor.generation + (entry.hasWritten ? 1 : 0) else { continue }
      throw HistoryError(words: "\(entry.operation.inWords) began after \(floor), and was answered with \(stamp)")
    }
  }

  private func checkAnswer(of entry: ClientHistory.Entry) throws(HistoryError) {
    guard var stamp = entry.stamp else { return }
    if entry.hasWritten ? fits(entry.operation, stamp.generation) : entry.operation.apply(to: &stamp) == entry.outcome {
      return
    }
    throw HistoryError(words: "\(entry.operation.inWords) cannot have the answer that it got, with \(stamp)")
  }

  /// Whether this operation can have made this generation.
  private func fits(_ operation: ConsensusOperation, _ generation: UInt64) -> Bool {
    guard var stamp = stamps[generation - 1] ?? operation.condition else {
      return stamps[generation].map { operation.change?.canMake($0) == true } ?? true
    }
    guard case .done = operation.apply(to: &stamp), stamp.generation == generation else { return false }
    return stamps[generation] ?? stamp == stamp
  }

  /// Whether this generation can be the end of a timed write that began before this time.
  private func canBeEnd(_ generation: UInt64, before time: Int) -> Bool {
    let stamp = stamps[generation]
    if let base = stamps[generation - 1] { return base.end.map { stamp ?? $0 == $0 } ?? false }
    return stamp?.timer == nil
      && open.contains { entry in
        guard entry.start < time, case .setTimed(_, _, let then) = entry.operation.change else { return false }
        return then == nil || stamp == nil || then == stamp?.value
      }
  }

  private mutating func explain(_ generation: UInt64, before time: Int) -> Bool {
    guard !canBeEnd(generation, before: time) else { return true }
    candidates.append(open.indices.filter { open[$0].start < time && fits(open[$0].operation, generation) })
    var tried: Set<Int> = []
    return match(candidates.count - 1, &tried)
  }

  /// Matches a generation by Kuhn's algorithm: takes a free write, or one whose generation can take another.
  private mutating func match(_ index: Int, _ tried: inout Set<Int>) -> Bool {
    for write in candidates[index] where tried.insert(write).inserted {
      if let other = matches[write], !match(other, &tried) { continue }
      matches[write] = index
      return true
    }
    return false
  }
}

extension ClientHistory.Entry {
  /// The stamp before this write, if its answer says which that was.
  fileprivate var impliedBase: Stamp? {
    guard let stamp, stamp.generation > 0, case .add(let amount) = operation.change else { return operation.condition }
    return Stamp(generation: stamp.generation - 1, value: stamp.value &- amount)
  }
}
