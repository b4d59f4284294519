// The steps and queries that tests of identities, of stamps that were written alone, and of seeds share.

import Testing

@testable import UnumCore

extension Stamp {
  /// Two writes to a switch.
  static let earlierWrite = Stamp(generation: 10, value: 0)
  static let laterWrite = Stamp(generation: 20, value: 1)
}

extension Peer {
  func withIdentity(_ identity: UInt32) -> Peer {
    var peer = self
    peer.provenance.identity = identity
    return peer
  }

  /// This peer, saying that its stamp was written alone.
  var marked: Peer {
    var peer = self
    peer.provenance.isWrittenAlone = true
    return peer
  }

  /// This peer while it has a timed stamp, for which its datagram has no room.
  var withholding: Peer { holding(.minimum).nonAuthoritative }
}

extension NodeFixture {
  /// A node whose only seed has just been looked up as peer 1, and has not answered; and the `join` to that seed.
  static func joining(
    restored: Stamp = .initial, provenance: Provenance = Provenance(), _ change: (inout Settings) -> Void = { _ in }
  ) throws -> (fixture: NodeFixture, join: Sent) {
    var fixture = NodeFixture(restored: restored, provenance: provenance) {
      $0.seeds = ["seed"]
      change(&$0)
    }
    let join = fixture.resolveSeed(to: [Peer(1).address]).sent(.join).first
    return (fixture, try #require(join))
  }

  /// What the node would tell a node that pings it now.
  var statedProvenance: Provenance? { ack?.provenance }
  var statedIdentity: UInt32? { statedProvenance?.identity }

  /// A member posts its stamp.
  @discardableResult
  mutating func receivePost(from peer: Peer) -> [Effect] {
    handle(.notified(peer.stamp, by: peer.name, RequestID(50), provenance: peer.provenance))
  }

  /// The seed responds to this `join` that it holds another cluster's value.
  @discardableResult
  mutating func receiveRefusal(of join: Sent) -> [Effect] {
    let header = Header(flags: Wire.otherValueFlag, cluster: cluster)
    return handle(.received(header.response(to: Wire.encode(join.message, cluster: cluster)), from: join.to))
  }
}

extension [Effect] {
  /// The effects that ask the disk to store a stamp.
  var stores: [Effect] { filter { if case .store = $0 { true } else { false } } }

  var postedProvenances: [Provenance] {
    compactMap { if case .notify(_, _, let provenance) = $0 { provenance } else { nil } }
  }

  var refusedPeers: [Address] { reports.compactMap { if case .peerRefused(let peer) = $0 { peer } else { nil } } }

  /// Whether the only datagram to this peer says that the node holds another cluster's value.
  func refuse(_ peer: Peer) -> Bool {
    let datagrams = rawDatagrams(to: peer.address)
    guard datagrams.map(\.count) == [Wire.incompatibleResponseSize] else { return false }
    let otherValueFlag: UInt8 = 0b100
    return Header(datagrams[0])?.flags == otherValueFlag
  }
}
