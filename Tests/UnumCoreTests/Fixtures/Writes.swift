// Writes as tests make them, with the tags of the node under test or of some other node.

@testable import UnumCore

extension TagSource {
  /// The tags of a `NodeFixture` with the default seed.
  static let fixture = TagSource(seed: 1)
  static let peer = TagSource(seed: 99)
}

extension StampWithLineage {
  /// A peer's write on top of this one.
  func next(_ value: Int64) -> StampWithLineage { next(value, tags: .peer) }

  /// A peer's forced write on top of this one.
  func forcing(_ new: Stamp) -> StampWithLineage { forcing(new, tags: .peer) }

  /// Another write with the same stamp and base, whose tag is greater by `difference`.
  func twin(tagDifference difference: Int) -> StampWithLineage {
    var twin = self
    twin.lineage.tag = UInt16(Int(lineage.tag) + difference)
    return twin
  }
}

extension Message {
  /// Lets the sender hold the write that a `NodeFixture` has made with this stamp.
  mutating func holdFixturesWrite(_ stamp: Stamp) {
    self.stamp = stamp
    lineage.tag = TagSource.fixture.tagged(stamp).tag
  }
}

extension NodeFixture {
  var currentWrite: StampWithLineage { node.replica.register.current }

  var lostWrites: LostWrites {
    LostWrites(replaced: status.replacedWrites, overwritten: status.overwrittenWrites, unknown: status.unknownWrites)
  }
}

/// How many of a node's own writes were lost, in each way.
struct LostWrites: Equatable {
  var replaced: UInt64 = 0
  var overwritten: UInt64 = 0
  var unknown: UInt64 = 0
}

extension Peer {
  /// This peer, holding this write.
  func holding(_ write: StampWithLineage) -> Peer {
    var peer = self
    peer.stamp = write.stamp
    peer.lineage = write.lineage
    peer.timeLeft = write.stamp.timer?.duration
    return peer
  }
}
