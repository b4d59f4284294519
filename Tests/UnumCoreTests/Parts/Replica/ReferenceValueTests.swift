// Compares the real node with its reference model, `ReferenceValue`, on every short history of writes, gossip and notifies.
//
// The searches have no `#expect` for each case, because tens of thousands of expectations would take minutes.

import Testing

@testable import UnumCore

private enum ReferenceEvent {
  case set(value: Int)
  case gossip(generation: Int, value: Int, age: Int = 0)
  case notify(generation: Int, value: Int)
}

/// A difference between the node and its model. It ends the search, because more would follow from it.
private struct Difference: Error, CustomStringConvertible {
  var description: String
}

private func makeStamp(generation: Int, value: Int) -> Stamp {
  Stamp(generation: UInt64(generation), value: Int64(value))
}

extension ReferenceValue {
  fileprivate var stamp: Stamp { makeStamp(generation: generation, value: value) }

  fileprivate func matches(_ replica: Replica) -> Bool {
    guard replica.register.stamp == stamp else { return false }
    let writes = replica.ownWrites
    return writes.accepted == sets && writes.overwritten == overwritten && writes.unknown == 0
  }
}

/// A real node and its model, which get the same events. Their clocks stand still.
private struct Pair {
  var fixture = NodeFixture()
  var model: ReferenceValue

  /// The node accepts writes, and has one member.
  init() {
    fixture.advance(by: .seconds(2))
    fixture.join([Peer(1)], responding: false)
    model = ReferenceValue(wall: Int(fixture.now.wall), released: Int(Settings().released), age: Int(fixture.time))
  }

  mutating func setWallClock(_ wall: Int) {
    // The fixture adds the elapsed time again. The subtraction wraps for a wall clock of 0.
    fixture.wallAtStart = UInt64(wall) &- UInt64(fixture.time)
    model.wall = wall
  }

  @discardableResult
  mutating func apply(_ event: ReferenceEvent) -> (effects: [Effect], modelAccepted: Bool) {
    let effects: [Effect]
    let modelAccepted: Bool
    switch event {
    case .set(let value):
      effects = fixture.handle(.setRequested(Int64(value), RequestID(1)))
      modelAccepted = model.set(value)
    case .gossip(let generation, let value, let age):
      effects = fixture.receiveGossip(makeStamp(generation: generation, value: value), age: .known(.microseconds(age)))
      modelAccepted = model.receiveGossip(generation: generation, value: value, age: age)
    case .notify(let generation, let value):
      effects = fixture.handle(.notified(makeStamp(generation: generation, value: value), by: "client", RequestID(1)))
      modelAccepted = model.receiveNotify(generation: generation, value: value)
    }
    return (effects, modelAccepted)
  }

  /// Applies a valid event, and returns whether the node's state and effects agree with the model.
  mutating func applyAndCompare(_ event: ReferenceEvent) -> Bool {
    let before = model
    let (effects, modelAccepted) = apply(event)

    let expectedResults: [RequestResult] =
      switch event {
      case .set: [.done(model.stamp)]
      case .gossip: []
      case .notify(let generation, let value): [.done(makeStamp(generation: generation, value: value))]
      }
    let expectedPublished = model.stamp == before.stamp ? [] : [model.stamp]
    let reportedLosses = effects.reports.count { if case .writeOverwritten = $0 { true } else { false } }
    return modelAccepted
      && fixture.node.stamp == model.stamp
      && effects.results == expectedResults
      && effects.published == expectedPublished
      && reportedLosses == model.overwritten - before.overwritten
      && model.matches(fixture.node.replica)
  }
}

struct ReferenceValueTests {
  private func allEvents(generations: [Int], values: ClosedRange<Int>) -> [ReferenceEvent] {
    var events = values.map { ReferenceEvent.set(value: $0) }
    for generation in generations {
      for age in [0, 4] { events += values.map { .gossip(generation: generation, value: $0, age: age) } }
      events += values.map { .notify(generation: generation, value: $0) }
    }
    return events
  }

  /// Runs every history of `depth` more events, and returns how many there were.
  private func search(_ events: [ReferenceEvent], depth: Int, from pair: Pair, history: [ReferenceEvent] = []) throws
    -> Int
  {
    guard depth > 0 else { return 1 }
    var count = 0
    for event in events {
      var next = pair
      guard next.applyAndCompare(event) else {
        let register = next.fixture.node.replica.register
        throw Difference(description: "after \(history), \(event): the model has \(next.model), the node \(register)")
      }
      count += try search(events, depth: depth - 1, from: next, history: history + [event])
    }
    return count
  }

  @Test func `after every short history a node holds, returns and counts what its model does`() throws {
    // A write can meet a lower, an equal and a higher stamp.
    let clock = Pair().model.wall
    let few = allEvents(generations: [clock - 1, clock, clock + 1], values: 0...1)
    let deepHistories = try search(few, depth: 3, from: Pair())
    #expect(deepHistories == few.count * few.count * few.count)

    let many = allEvents(generations: [1, clock - 1, clock, clock + 1, clock + 3], values: -2...2)
    let wideHistories = try search(many, depth: 2, from: Pair())
    #expect(wideHistories == many.count * many.count)
  }

  private static let release = Int(Settings().released)
  private static let wallClocks: [Int] = [
    0, release - 1, release + 1, release + ReferenceValue.day, release + 400 * ReferenceValue.day,
  ]

  /// The ceiling is the highest generation that a node accepts: its clock in microseconds, plus a margin. A clock that
  /// is before the release date counts as that date.
  @Test(arguments: wallClocks)
  func `a node and its model refuse the same stamps at the edges of the ceiling`(wall: Int) {
    var initial = Pair()
    initial.setWallClock(wall)
    let memberCeiling = initial.model.memberCeiling
    var generations: [Int] = []
    for edge in [max(wall, Self.release), initial.model.notifyCeiling, memberCeiling] {
      generations += (edge - 2)...(edge + 2)
    }

    for held in [0] + generations where held <= memberCeiling {
      var pair = initial
      pair.apply(.gossip(generation: held, value: 1, age: 4))
      compareWrite(on: pair)
      for generation in generations {
        compareNotify(generation: generation, on: pair)
        compareGossip(generation: generation, on: pair)
      }
    }
  }

  private func compareWrite(on pair: Pair) {
    var pair = pair
    let (effects, modelAccepted) = pair.apply(.set(value: 3))
    let nodeAccepted = effects.results == [.done(pair.fixture.node.stamp)]
    #expect(nodeAccepted == modelAccepted)
    #expect(pair.fixture.node.stamp.generation == pair.model.generation)
  }

  private func compareNotify(generation: Int, on pair: Pair) {
    var pair = pair
    let (effects, modelAccepted) = pair.apply(.notify(generation: generation, value: 2))
    let nodeAccepted = effects.results == [.done(makeStamp(generation: generation, value: 2))]
    let expectedDrops: UInt64 = nodeAccepted ? 0 : 1
    #expect(nodeAccepted == modelAccepted)
    #expect(pair.fixture.node.outbox.counters.dropCount(.notify) == expectedDrops)
    #expect(pair.fixture.node.stamp.generation == pair.model.generation)
  }

  private func compareGossip(generation: Int, on pair: Pair) {
    var pair = pair
    let (_, modelAccepted) = pair.apply(.gossip(generation: generation, value: 1))
    let nodeAccepted = pair.fixture.node.outbox.counters.dropCount(.stamp) == 0
    #expect(nodeAccepted == modelAccepted)
    #expect(pair.fixture.node.stamp.generation == pair.model.generation)
  }
}
