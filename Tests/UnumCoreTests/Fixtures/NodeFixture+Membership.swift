// The steps and queries that tests of the membership protocol share.

import Testing

@testable import UnumCore

extension Address {
  /// The number of the `Peer` that has this address: the last three bytes of 10.x.x.x.
  var peerNumber: Int { Int(low & 0xFF_FFFF) }
}

extension Peer {
  init(at address: Address) { self.init(address.peerNumber) }

  static func numbered(_ numbers: some Sequence<Int>) -> [Peer] { numbers.map { Peer($0) } }

  /// This peer after a refutation.
  var inNextIncarnation: Peer {
    var peer = self
    peer.incarnation += 1
    return peer
  }

  /// An impostor, or this peer after a restart. The node treats either as an unverified peer.
  var withUnknownCookie: Peer {
    var peer = self
    peer.cookie = 1
    return peer
  }

  /// This peer while it still waits for the cluster's value.
  var nonAuthoritative: Peer {
    var peer = self
    peer.isAuthoritative = false
    return peer
  }
}

extension Message {
  /// Encodes the message with padding that may exceed what `Wire.encode` allows.
  func encoded(paddedTo size: Int) -> [UInt8] {
    var bytes = Wire.encode(self, cluster: NodeFixture.cluster)
    bytes.removeLast(Wire.checksumSize)
    bytes += [UInt8](repeating: 0, count: size - Wire.checksumSize - bytes.count)
    return bytes + Checksum.crc32c(bytes[...]).bigEndianBytes
  }
}

extension Message.Body {
  /// A pull whose digests differ from the node's in every bucket.
  static func pullOfEverything(buckets: Int = Wire.bucketCount) -> Self {
    .pull(after: nil, buckets: Array(repeating: 1, count: buckets))
  }
}

extension NodeFixture {
  /// A digest that differs from that of the node's member list.
  static let otherDigest: UInt64 = 1

  func dropCount(_ reason: DropReason) -> UInt64 { node.counters.dropCount(reason) }

  /// Stops a peer from responding by itself.
  mutating func silence(_ peer: Peer) { responding.removeAll { $0.address == peer.address } }

  /// A client sets the value.
  @discardableResult
  mutating func requestSet(_ value: Int64, id: UInt64 = 1) -> [Effect] { handle(.setRequested(value, RequestID(id))) }

  /// Completes a look-up of the seed with this index.
  @discardableResult
  mutating func resolveSeed(_ index: Int = 0, to addresses: [Address]) -> [Effect] {
    handle(.resolved(seed: index, addresses, failure: nil))
  }

  // MARK: Datagrams from peers

  /// A join as a real newcomer sends it: with its record, and padded, because a node sends an unverified peer no more
  /// bytes than it has received from that peer.
  @discardableResult
  mutating func receiveJoin(from peer: Peer, source: Address? = nil, nonce: UInt64 = 5) -> [Effect] {
    receive(
      .join, from: peer, source: source, nonce: nonce, rumours: [peer.record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
  }

  @discardableResult
  mutating func receivePing(from peer: Peer, nonce: UInt64 = 1) -> [Effect] {
    receive(.ping(target: Peer(0).address), from: peer, nonce: nonce)
  }

  /// An ack with the peer's own record.
  @discardableResult
  mutating func receiveAck(for request: Sent, from peer: Peer, source: Address? = nil) -> [Effect] {
    receive(.ack, from: peer, source: source, nonce: request.message.nonce, rumours: [peer.record()])
  }

  // MARK: Time

  /// Advances until the node lists a peer with this status. The test fails if that takes longer than `timeout`.
  mutating func advance(
    until peer: Peer, is status: MemberStatus, within timeout: Duration,
    sourceLocation: SourceLocation = #_sourceLocation
  ) {
    let hasStatus = advance(atMost: timeout) { $0.member(peer)?.status == status }
    #expect(hasStatus, "\(peer.name) did not become \(status)", sourceLocation: sourceLocation)
  }

  /// Advances until the node sends a datagram of this kind, and returns the datagram.
  @discardableResult
  mutating func advance(
    untilSent kind: Message.Kind, to address: Address? = nil, within timeout: Duration,
    step: Duration = .milliseconds(1), sourceLocation: SourceLocation = #_sourceLocation
  ) throws -> Sent {
    let deadline = elapsed + timeout
    var sent: Sent?
    while sent == nil, elapsed < deadline {
      sent = advance(by: step).sent(kind, to: address).first
    }
    return try #require(sent, "the node sent no \(kind)", sourceLocation: sourceLocation)
  }
}

extension [Effect] {
  func sent(to address: Address) -> [Sent] { sent.filter { $0.to == address } }

  /// The pings that ask the node at this address for its record.
  func verifyingPings(to address: Address) -> [Sent] {
    sent(.ping, to: address).filter(\.message.sender.wantsIntroduction)
  }

  /// Unlike `sent`, this includes the responses to incompatible peers.
  func rawDatagrams(to address: Address) -> [[UInt8]] {
    compactMap { if case .send(let bytes, address) = $0 { bytes } else { nil } }
  }

  var dialledMembers: [Address] { compactMap { if case .dial(let member, _) = $0 { member } else { nil } } }

  var notifyCount: Int { count { if case .notify = $0 { true } else { false } } }

  /// The connectivity in each report that the node has become ready.
  var readyReports: [Connectivity] {
    reports.compactMap { if case .ready(let connectivity) = $0 { connectivity } else { nil } }
  }
}

extension [Sent] {
  var totalSize: Int { map(\.size).reduce(0, +) }
}

/// The result of `NodeFixture.timeline`: effects, each with its time in milliseconds.
typealias Timeline = [(at: Int, effect: Effect)]

extension Timeline {
  var effects: [Effect] { map(\.effect) }

  /// The times of the effects that match. `matches` gets each effect in an array, to allow the queries of `[Effect]`.
  func times(where matches: ([Effect]) -> Bool) -> [Int] { filter { matches([$0.effect]) }.map(\.at) }

  func sendTimes(of kind: Message.Kind, to address: Address? = nil) -> [Int] {
    times { !$0.sent(kind, to: address).isEmpty }
  }

  func times(when peer: Peer, becomes status: MemberStatus) -> [Int] { times { $0.changes(of: peer) == [status] } }
}
