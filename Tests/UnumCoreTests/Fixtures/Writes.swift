// Writes as tests make them, and what a node says of their ages and their fates.

import Testing

@testable import UnumCore

extension StampAge {
  /// An age that has been counted since the write.
  static func known(_ duration: Duration) -> StampAge { StampAge(duration: duration, isKnown: true) }

  /// An age that has been counted since a node read the stamp from its disk, or got it in a notify.
  static func atLeast(_ duration: Duration) -> StampAge { StampAge(duration: duration, isKnown: false) }
}

extension Stamp {
  /// A stamp whose value holds for some seconds.
  static func timed(generation: UInt64, value: Int64, seconds: Int, then: Int64) -> Stamp {
    Stamp(generation: generation, value: value, timer: Timer(duration: .seconds(seconds), then: then))
  }
}

extension NodeFixture {
  /// The node's wall clock plus `offset`, as a generation.
  func generation(in offset: Duration = .zero) -> UInt64 { UInt64(Int64(now.wall) + offset.microseconds) }

  /// The stamp of a write that is made now, by a clock that is `offset` ahead of the node's.
  func stamp(_ value: Int64, in offset: Duration = .zero) -> Stamp {
    Stamp(generation: generation(in: offset), value: value)
  }

  @discardableResult
  mutating func request(_ write: Write, id: UInt64 = 1) -> [Effect] { handle(.writeRequested(write, RequestID(id))) }

  /// A client sets the value, and waits for copies.
  @discardableResult
  mutating func requestSet(_ value: Int64, waitFor goal: CopyGoal, within timeout: Duration, id: UInt64 = 1) -> [Effect]
  {
    request(Write(.set(value), waitFor: goal, timeout: timeout), id: id)
  }

  @discardableResult
  mutating func receiveNotify(_ stamp: Stamp) -> [Effect] { handle(.notified(stamp, by: "other", RequestID(50))) }

  /// A peer gossips this stamp, and says whether its disk has it.
  @discardableResult
  mutating func receiveGossip(
    _ stamp: Stamp, age: StampAge, from peer: Peer = Peer(1), _ durability: DurabilityState = .inMemory
  ) -> [Effect] {
    var message = peer.holding(stamp, age: age).message(.gossip, digest: node.context.members.digest)
    message.sender.durability = durability
    return receive(message: message)
  }

  /// The ack with which the node would answer a ping of p1 now.
  var ack: Message? {
    var fork = self
    return fork.receivePing(from: Peer(1)).sent(.ack).first?.message
  }

  /// The generation that a write would take now; nil if the node would not make it at once.
  var nextGeneration: UInt64? {
    var fork = self
    let effects = fork.requestSet(0)
    return (effects.stampsToStore + effects.published).last?.generation
  }

  var lostWrites: LostWrites { LostWrites(overwritten: status.overwrittenWrites, unknown: status.unknownWrites) }
}

/// How many of a node's own writes were lost, or may have been.
struct LostWrites: Equatable {
  var overwritten: UInt64 = 0
  var unknown: UInt64 = 0
}

extension Peer {
  /// This peer, holding this stamp.
  func holding(_ stamp: Stamp, age: StampAge = .unknown) -> Peer {
    var peer = self
    peer.stamp = stamp
    peer.age = age
    peer.timeLeft = stamp.timer?.duration
    return peer
  }

  /// This peer, with a wall clock that is so far ahead of the true time.
  func withClock(_ error: Duration) -> Peer {
    var peer = self
    peer.clockError = error
    return peer
  }
}

extension [Effect] {
  /// The stamps that the node hands to its disk.
  var stampsToStore: [Stamp] { compactMap { if case .store(let stamp, _, _) = $0 { stamp } else { nil } } }

  /// The writes whose waits for copies begin.
  var accepted: [Stamp] { compactMap { if case .accepted(_, let stamp) = $0 { stamp } else { nil } } }

  /// The reports that a write of the node's was overwritten, or may have been.
  var losses: [Report] {
    reports.filter {
      switch $0 {
      case .writeOverwritten, .writeUnknown: true
      default: false
      }
    }
  }
}
