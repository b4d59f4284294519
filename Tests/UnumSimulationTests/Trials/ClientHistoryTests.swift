// The sweep that judges histories has a dumb twin, which tries every order.

import Testing
import UnumCore
import UnumSimulation

extension ConsensusOperation {
  /// What the guide promises. The sweep asks the core, so without this a mistake of the core would be its own judge.
  fileprivate func outcome(changing stamp: inout Stamp) -> RequestResult {
    if let condition, condition != stamp { return .conditionFailed(stamp) }
    let exact: Int128
    var timer: Stamp.Timer?
    switch change {
    case nil: return .done(stamp)
    case .set(let value): exact = Int128(value)
    case .setTimed(let value, let duration, let then):
      exact = Int128(value)
      timer = Stamp.Timer(duration: duration, then: then ?? stamp.timer?.then ?? stamp.value)
    case .add where stamp.timer != nil, .setBit where stamp.timer != nil: return .timerRunning(stamp)
    case .setBit(let bit, let isOn): exact = Int128(isOn ? stamp.value | 1 << bit : stamp.value & ~(1 << bit))
    case .add(let amount): exact = Int128(stamp.value) + Int128(amount)
    }
    guard let value = Int64(exactly: exact) else { return .overflow(stamp) }
    stamp = Stamp(generation: stamp.generation + 1, value: value, timer: timer)
    return .done(stamp)
  }
}

extension ClientHistory {
  /// Whether some order explains all results. Any operations will do, but only a few.
  fileprivate var hasOrder: Bool {
    func extend(_ left: [Entry], from stamp: Stamp) -> Bool {
      guard let firstEnd = left.filter({ !$0.isOpen }).map(\.end).min() else { return true }
      if let end = stamp.end, extend(left, from: end) { return true }
      return left.indices.contains { index in
        var (rest, next) = (left, stamp)
        let entry = rest.remove(at: index)
        let outcome = entry.operation.outcome(changing: &next)
        // An open operation that changes nothing may as well never happen.
        let fits = entry.isOpen ? next != stamp : outcome == entry.outcome
        return entry.start < firstEnd && fits && extend(rest, from: next)
      }
    }
    return extend(entries.filter { $0.isOpen || $0.stamp != nil }, from: initial)
  }

  /// A correct history, in which some writes are then lost or made twice, and some results falsified.
  fileprivate static func random(hasTimers: Bool = false, using generator: inout Generator) -> ClientHistory {
    var history = ClientHistory(initial: Stamp(generation: UInt64(generator.below(3)), value: 42))
    var (stamp, stamps) = (history.initial, [history.initial])
    for number in 0...generator.below(7) {
      let set: ConsensusOperation.Change = .set(Int64(number + 1) * Schedule.valueSpacing)
      var changes = [.read, .read, set, set, .add(1), .add(1), .add(1), .add(.max)]
      if hasTimers {
        let value = Int64(number + 1) * Schedule.valueSpacing
        changes += [nil, nil, 5, 6].map { .setTimed(value, for: .seconds(1), then: $0) }
        changes += [.setBit(40, to: true), .setBit(40, to: false)]
        if generator.chance(0.4) { stamp = stamp.end ?? stamp }
      }
      var operation = ConsensusOperation(changes[generator.below(changes.count)])
      let near = stamps[max(0, stamps.count - 1 - generator.below(3))]
      if generator.chance(0.3) {
        operation.condition = near
        // The client saw it somewhere, at some time.
        history.entries.append(
          Entry(ConsensusOperation(.read), start: -9_000, end: 99_000 + number, outcome: .done(near)))
      } else if generator.chance(0.05) {
        operation.condition = Stamp(generation: stamp.generation, value: -1)
      }
      var next = stamp
      var outcome = operation.apply(to: &next)
      if generator.chance(0.05) { _ = operation.apply(to: &next) }
      if generator.chance(0.9) { stamp = next }
      stamps.append(next)
      if generator.chance(0.05) { outcome = generator.chance(0.5) ? .done(near) : .conditionFailed(near) }
      if generator.chance(0.4) { outcome = generator.chance(0.85) ? .unknown(.timeout) : .notApplied(.timeout) }
      // The last two digits keep all times apart.
      let start = 100 * (10 * number - generator.below(25) + (generator.chance(0.05) ? 30 : 0)) + number
      let end = max(start, 1000 * number + number) + 100 * generator.below(25) + 50
      history.entries.append(Entry(operation, start: start, end: end, outcome: outcome))
    }
    return history
  }
}

@Suite(.simulationThreads) struct ClientHistoryTests {
  @Test func `the sweep and a search through all orders agree on small histories`() throws {
    var generator = Generator(seed: 1)
    var wrong = 0
    for _ in 0..<20_000 {
      let history = ClientHistory.random(using: &generator)
      let flaw = history.flaw
      try #require((flaw == nil) == history.hasOrder, "\(flaw ?? "no flaw"): \(history)")
      if flaw != nil { wrong += 1 }
    }
    #expect((4_000...16_000).contains(wrong), "both verdicts must be common")
  }

  @Test func `with timers and bits, each flaw that is found is real, and few are missed`() throws {
    var generator = Generator(seed: 1)
    var wrong = 0
    var found = 0
    for _ in 0..<5_000 {
      let history = ClientHistory.random(hasTimers: true, using: &generator)
      let flaw = history.flaw
      let hasOrder = history.hasOrder
      try #require(flaw == nil || !hasOrder, "\(flaw ?? ""): \(history)")
      if !hasOrder { wrong += 1 }
      if flaw != nil { found += 1 }
    }
    #expect(wrong > 500 && found * 10 > wrong * 9, "\(found) of \(wrong)")
  }

  @Test func `an end cannot follow a write on top of its timed write`() {
    let timed = Stamp(generation: 1, value: 7, timer: Stamp.Timer(duration: .seconds(1), then: 42))
    var history = ClientHistory(initial: .initial)
    history.entries = [
      .init(ConsensusOperation(.setTimed(7, for: .seconds(1), then: nil)), start: 1, end: 2, outcome: .done(timed)),
      .init(ConsensusOperation(.read), start: 5, end: 6, outcome: .done(Stamp(generation: 2, value: 42))),
    ]
    #expect(history.flaw == nil)
    history.entries[1].outcome = .done(Stamp(generation: 3, value: 42))
    history.entries.append(
      .init(ConsensusOperation(.set(8)), start: 3, end: 4, outcome: .done(Stamp(generation: 2, value: 8))))
    #expect(history.flaw?.hasPrefix("no operation can have written generation 3") == true)
  }
}
