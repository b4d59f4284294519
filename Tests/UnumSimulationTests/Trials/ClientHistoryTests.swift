// Tests the linearizability checker, `ClientHistory.flaw`, against a brute-force search through all orders.
//
// An operation is "open" if its client never learned the outcome. It may take effect at any time after its start, or
// never. A stamp is a value with its generation, and `stamp.end` is the stamp that follows when its timer ends.

import Testing
import UnumCore
import UnumSimulation

extension ConsensusOperation {
  /// Applies the operation as the guide specifies. The checker uses the core's `apply`, so it cannot find a bug there.
  fileprivate func outcome(changing stamp: inout Stamp) -> RequestResult {
    if let condition, condition != stamp { return .conditionFailed(stamp) }
    let exact: Int128
    var timer: Stamp.Timer?
    switch change {
    case nil: return .done(stamp)  // A read.
    case .set(let value): exact = Int128(value)
    case .setTimed(let value, let duration, let then):
      exact = Int128(value)
      let defaultFinalValue = stamp.timer?.then ?? stamp.value
      timer = Stamp.Timer(duration: duration, then: then ?? defaultFinalValue)
    case .add where stamp.timer != nil, .setBit where stamp.timer != nil: return .timerRunning(stamp)
    case .setBit(let bit, let isOn):
      let mask: Int64 = 1 << bit
      exact = Int128(isOn ? stamp.value | mask : stamp.value & ~mask)
    case .add(let amount): exact = Int128(stamp.value) + Int128(amount)
    }
    guard let value = Int64(exactly: exact) else { return .overflow(stamp) }
    stamp = Stamp(generation: stamp.generation + 1, value: value, timer: timer)
    return .done(stamp)
  }
}

extension ClientHistory {
  /// Whether some order of the operations explains all results. The search is exponential, so keep histories short.
  fileprivate var isLinearizable: Bool {
    // A result without a stamp says that the operation was not applied.
    let relevant = entries.filter { $0.isOpen || $0.stamp != nil }
    return Self.canOrder(relevant, startingFrom: initial)
  }

  private static func canOrder(_ entries: [Entry], startingFrom stamp: Stamp) -> Bool {
    let completed = entries.filter { !$0.isOpen }
    guard let firstEnd = completed.map(\.end).min() else { return true }
    // A running timer may end before the next operation.
    if let afterTimer = stamp.end, canOrder(entries, startingFrom: afterTimer) { return true }

    // An operation can come first only if it started before any other had ended.
    for (index, entry) in entries.enumerated() where entry.start < firstEnd {
      var next = stamp
      let outcome = entry.operation.outcome(changing: &next)
      if entry.isOpen {
        // An open operation that changes nothing may as well never happen.
        guard next != stamp else { continue }
      } else {
        guard outcome == entry.outcome else { continue }
      }
      var remaining = entries
      remaining.remove(at: index)
      if canOrder(remaining, startingFrom: next) { return true }
    }
    return false
  }

  fileprivate mutating func append(_ change: ConsensusOperation.Change, start: Int, end: Int, returning stamp: Stamp) {
    entries.append(Entry(ConsensusOperation(change), start: start, end: end, outcome: .done(stamp)))
  }
}

/// Makes short random histories, in which some writes are lost or applied twice, and some results are false.
private struct HistoryGenerator {
  let hasTimers: Bool
  var generator = Generator(seed: 1)

  mutating func next() -> ClientHistory {
    var stamp = Stamp(generation: UInt64(generator.below(3)), value: 42)
    var pastStamps = [stamp]
    var history = ClientHistory(initial: stamp)
    for number in 0...generator.below(7) {
      if hasTimers, generator.chance(0.4), let afterTimer = stamp.end { stamp = afterTimer }
      var operation = ConsensusOperation(randomChange(number: number))
      let age = generator.below(3)
      let recentStamp = pastStamps.dropLast(age).last ?? history.initial
      if generator.chance(0.3) {
        operation.condition = recentStamp
        // The client must have read that stamp at some time, so add a read that spans the whole history.
        history.append(.read, start: -9_000, end: 99_000 + number, returning: recentStamp)
      } else if generator.chance(0.05) {
        // A condition that always fails, because nobody writes -1.
        operation.condition = Stamp(generation: stamp.generation, value: -1)
      }

      var next = stamp
      let trueOutcome = operation.apply(to: &next)
      let isAppliedTwice = generator.chance(0.05)
      if isAppliedTwice { _ = operation.apply(to: &next) }
      let isKept = generator.chance(0.9)
      if isKept { stamp = next }
      pastStamps.append(next)

      let outcome = reportedOutcome(for: trueOutcome, falseStamp: recentStamp)
      let (start, end) = randomInterval(number: number)
      history.entries.append(ClientHistory.Entry(operation, start: start, end: end, outcome: outcome))
    }
    return history
  }

  private mutating func randomChange(number: Int) -> ConsensusOperation.Change {
    // The checker requires that each set writes a unique multiple of the spacing. Repeated entries are more likely.
    let value = Int64(number + 1) * Schedule.valueSpacing
    var changes: [ConsensusOperation.Change] = [
      .read, .read, .set(value), .set(value), .add(1), .add(1), .add(1), .add(.max),
    ]
    if hasTimers {
      let finalValues: [Int64?] = [nil, nil, 5, 6]
      changes += finalValues.map { .setTimed(value, for: .seconds(1), then: $0) }
      let bitAboveAllValues = 40
      changes += [.setBit(bitAboveAllValues, to: true), .setBit(bitAboveAllValues, to: false)]
    }
    return generator.pick(changes)
  }

  /// The outcome that the client sees: the true one, a false one, or a timeout.
  private mutating func reportedOutcome(for trueOutcome: RequestResult, falseStamp: Stamp) -> RequestResult {
    var outcome = trueOutcome
    if generator.chance(0.05) {
      outcome = generator.chance(0.5) ? .done(falseStamp) : .conditionFailed(falseStamp)
    }
    if generator.chance(0.4) {
      outcome = generator.chance(0.85) ? .unknown(.timeout) : .notApplied(.timeout)
    }
    return outcome
  }

  /// An interval around the time at which the operation was applied. A few intervals start after that time.
  private mutating func randomInterval(number: Int) -> (start: Int, end: Int) {
    // Operations are applied about 1,000 apart, and extend up to 2,400 in each direction, so neighbours overlap. All
    // times must be distinct: the last two digits are `number` for a start, and `number + 50` for an end.
    let appliedAt = 1000 * number + number
    var start = appliedAt - 100 * generator.below(25)
    if generator.chance(0.05) { start += 3000 }
    let end = max(start, appliedAt) + 100 * generator.below(25) + 50
    return (start, end)
  }
}

@Suite(.simulationThreads) struct ClientHistoryTests {
  @Test func `the checker and a search through all orders agree on small histories`() throws {
    var histories = HistoryGenerator(hasTimers: false)
    var flawed = 0
    for _ in 0..<20_000 {
      let history = histories.next()
      let flaw = history.flaw
      let isAccepted = flaw == nil
      try #require(isAccepted == history.isLinearizable, "\(flaw ?? "no flaw"): \(history)")
      if !isAccepted { flawed += 1 }
    }

    #expect((4_000...16_000).contains(flawed), "both verdicts must be common")
  }

  @Test func `with timers and bits, each flaw that is found is real, and few are missed`() throws {
    var histories = HistoryGenerator(hasTimers: true)
    var flawed = 0
    var found = 0
    for _ in 0..<5_000 {
      let history = histories.next()
      if history.isLinearizable {
        try #require(history.flaw == nil, "\(history)")
      } else {
        flawed += 1
        if history.flaw != nil { found += 1 }
      }
    }

    #expect(flawed > 500)
    #expect(found > flawed * 9 / 10)
  }

  @Test func `a timer cannot end after another write has replaced its timed write`() {
    // When the timer ends, the initial value 42 returns.
    let timed = Stamp(generation: 1, value: 7, timer: Stamp.Timer(duration: .seconds(1), then: 42))
    var started = ClientHistory(initial: .initial)
    started.append(.setTimed(7, for: .seconds(1), then: nil), start: 1, end: 2, returning: timed)

    var ended = started
    ended.append(.read, start: 5, end: 6, returning: Stamp(generation: 2, value: 42))
    #expect(ended.flaw == nil)

    var replaced = started
    replaced.append(.read, start: 5, end: 6, returning: Stamp(generation: 3, value: 42))
    replaced.append(.set(8), start: 3, end: 4, returning: Stamp(generation: 2, value: 8))
    #expect(replaced.flaw?.hasPrefix("no operation can have written generation 3") == true)
  }
}
