// How many bytes a node may send because of one datagram from an unverified peer, which "pays" for them with its own
// size. `UnverifiedPeersTests` adds up what a whole node sends.
//
// A *long* datagram is padded to `Wire.introductionSize`. `credit(after:)` is the bytes that are left for pings after a
// response of the given size. A *notice* tells a newcomer that its address is wrong, and repeats `joinNonce`.

import Testing

@testable import UnumCore

struct AmplificationLimitTests {
  private static let unverifiedPeer = Peer(9)
  private static let ping = Message.Body.ping(target: Peer(0).address)
  private static let pingSize = Wire.pingSize(of: unverifiedPeer.address, from: Peer(0).address)
  private static let nonce: UInt64 = 7
  private static let longSize = Wire.introductionSize

  private static func budget(
    _ body: Message.Body, size: Int, rumours: [Record] = [], isListed: Bool = false, wantsIntroduction: Bool = false
  ) -> AmplificationLimit {
    var message = unverifiedPeer.message(body, nonce: nonce, rumours: rumours)
    message.sender.wantsIntroduction = wantsIntroduction
    return AmplificationLimit(message, size: size, isListed: isListed, localAddress: Peer(0).address)
  }

  @Test func `only a long join pays for a notice`() {
    let noticeSize = Wire.encode(Peer(0).message(.notice(.unreachable)), cluster: 1).count
    #expect(Self.budget(.join, size: Self.longSize).credit(after: 0) == Self.longSize - noticeSize)
    #expect(Self.budget(.join, size: Self.longSize).joinNonce == Self.nonce)
    #expect(Self.budget(.join, size: Self.longSize - 1).joinNonce == nil)
    #expect(Self.budget(Self.ping, size: Self.longSize).joinNonce == nil)
  }

  @Test func `a long datagram reserves a ping that asks for the sender's record, or else for the largest one`() {
    let sendersRecord = Self.unverifiedPeer.record()
    let cases = [
      (rumours: [Peer(300).record(), sendersRecord], recordSize: Wire.size(of: sendersRecord)),
      (rumours: [Peer(3).record()], recordSize: Wire.maximumRecordSize),
    ]
    for (rumours, recordSize) in cases {
      let budget = Self.budget(Self.ping, size: Self.longSize, rumours: rumours)
      let reservedSize = Wire.emptyMessageSize(from: Self.unverifiedPeer.address) + recordSize
      #expect(budget.expectedRecordSize == recordSize)
      #expect(budget.credit(after: budget.maximumResponseSize) == reservedSize)
      #expect(budget.credit(after: 100) == Self.longSize - 100)
    }
  }

  @Test func `a short datagram from an unknown address pays only for its response`() {
    let budget = Self.budget(Self.ping, size: Self.longSize - 1)
    #expect(budget.maximumResponseSize == Self.longSize - 1)
    #expect(budget.expectedRecordSize == nil)
    #expect(!budget.paysForPing(after: 0))
  }

  @Test func `a short datagram in a member's name reserves a ping to that member, unless it asks who we are`() {
    let budget = Self.budget(Self.ping, size: 200, isListed: true)
    #expect(budget.maximumResponseSize == 200 - Self.pingSize)
    #expect(budget.paysForPing(after: budget.maximumResponseSize))
    #expect(!budget.paysForPing(after: budget.maximumResponseSize + 1))
    #expect(Self.budget(Self.ping, size: 200, isListed: true, wantsIntroduction: true).maximumResponseSize == 200)
  }
}
