// Anti-entropy: when a node pulls another's member list, and what the pages of the response hold.
//
// Each datagram has a digest of its sender's list. After a lasting *mismatch*, a node sends a *pull* with one digest
// for each of 128 *buckets* of members. A short pull has them *folded* into 64, 32 or 16. The response is a *page* with
// the records of the buckets that differ. A node is *new* for its first ten seconds, and pulls sooner then. Peer 0 is
// the node under test.

import Testing

@testable import UnumCore

struct AntiEntropyTests {
  /// A node that has known these peers for ten seconds, and has sent all its rumours.
  private static func fixture(_ peers: ClosedRange<Int>) -> NodeFixture {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join(peers.map { Peer($0) }, responding: true)
    fixture.advance(by: .seconds(10))
    return fixture
  }

  /// Peer 1 pulls with these digests until the last page. Returns the records of each page.
  private static func pages(_ fixture: inout NodeFixture, buckets: [UInt64], padded: Int = Wire.maximumPlainSize)
    -> [[Record]]
  {
    var pages: [[Record]] = []
    var after: Address?
    while pages.count < 100 {
      let effects = fixture.receive(.pull(after: after, buckets: buckets), from: Peer(1), nonce: 9, padded: padded)
      guard let page = effects.sent(.page).first, case .page(let more) = page.message.body else {
        Issue.record("no page came")
        return pages
      }
      #expect(page.size <= padded)
      pages.append(page.message.rumours)
      guard more else { return pages }
      after = page.message.rumours.last?.address
    }
    return pages
  }

  @Test func `a pull from an equal list gets an empty page, however often it was folded`() {
    var fixture = Self.fixture(1...20)
    for count in [128, 64, 32, 16] {
      let pages = Self.pages(&fixture, buckets: fixture.node.context.members.buckets(foldedTo: count))
      #expect(pages == [[]])
    }
  }

  @Test(arguments: [
    (buckets: 128, size: 1184),
    (buckets: 64, size: 608),
    (buckets: 32, size: 500),
    (buckets: 16, size: 500),
  ])
  func `small pages hold every member of the differing buckets once, in address order`(buckets: Int, size: Int) {
    var fixture = Self.fixture(1...100)
    // Peer 1 pulls, and does not get its own record.
    let others = Peer.numbered(2...100).map(\.address)

    let allDiffer = Array(repeating: NodeFixture.otherDigest, count: buckets)
    let everything = Self.pages(&fixture, buckets: allDiffer, padded: size).joined().map(\.address)
    #expect(everything == [Peer(0).address] + others)

    // One difference brings the members of that folded bucket, and no others.
    var oneDiffers = fixture.node.context.members.buckets(foldedTo: buckets)
    let differing = Membership.bucket(of: Peer(30).address) % buckets
    oneDiffers[differing] &+= 1
    let expected = others.filter { Membership.bucket(of: $0) % buckets == differing }
    let pulled = Self.pages(&fixture, buckets: oneDiffers, padded: size).joined().map(\.address)
    #expect(pulled.filter { $0 != Peer(0).address } == expected)
  }

  @Test func `a folded digest is the sum of the buckets that were folded into it`() {
    let list = Self.fixture(1...60).node.context.members
    for count in [64, 32, 16] {
      for (bucket, digest) in list.buckets(foldedTo: count).enumerated() {
        let parts = stride(from: bucket, to: Wire.bucketCount, by: count).map { list.buckets[$0] }
        #expect(digest == parts.reduce(0, &+))
      }
    }
  }

  @Test func `a node checks a mismatch that lasts two seconds, and then pulls`() throws {
    var fixture = Self.fixture(1...3)
    fixture.digests[Peer(2).address] = NodeFixture.otherDigest

    fixture.receive(from: Peer(2))
    let timeline = fixture.timeline(.seconds(3))

    let pullTime = try #require(timeline.sendTimes(of: .pull).first)
    let pull = timeline.effects.sent(.pull)[0]
    #expect((2_000...2_010).contains(pullTime))
    #expect(pull.to == Peer(2).address)
    #expect(pull.size == Wire.maximumPlainSize)
  }

  @Test func `a node that has just joined does not wait for two seconds before it pulls`() throws {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...3))

    // A node follows one mismatch at a time, so first end the mismatch that arose while the peers joined.
    for peer in fixture.responding { fixture.receive(from: peer) }
    fixture.digests[Peer(2).address] = NodeFixture.otherDigest
    fixture.receive(from: Peer(2))
    let timeline = fixture.timeline(.seconds(3))

    let pullTime = try #require(timeline.sendTimes(of: .pull).first)
    #expect((100...1_000).contains(pullTime))
  }

  /// The first pull of a node among 200 members, whose lists all differ from its own after a join.
  private static func firstPull(age: Duration, seed: UInt64) throws -> (milliseconds: Int, to: Address) {
    var fixture = NodeFixture.preloaded(peers: 200, seed: seed) { $0.turnSpacing = .milliseconds(20) }
    fixture.node.detector.probe.stop()
    fixture.advance(by: age)
    for peer in fixture.responding { fixture.digests[peer.address] = NodeFixture.otherDigest }
    fixture.receive(from: Peer(2))
    fixture.join([Peer(900)])
    let timeline = fixture.timeline(.seconds(6))
    let pull = try #require(timeline.effects.sent(.pull).first)
    return (timeline.sendTimes(of: .pull)[0], pull.to)
  }

  @Test func `in a large cluster a new node pulls soon, from any member`() throws {
    let pulls = try (1...5).map { try Self.firstPull(age: .zero, seed: $0) }
    // A new node waits 300 ms, however large the cluster is.
    for pull in pulls { #expect((300..<400).contains(pull.milliseconds)) }
    #expect(Set(pulls.map(\.to)).count > 3)
  }

  @Test func `in a large cluster an old node pulls after a spread window, from the member that differed`() throws {
    let pull = try Self.firstPull(age: .seconds(10), seed: 1)
    // The spread window is 20 ms for each of about 200 members.
    #expect((4_000..<4_100).contains(pull.milliseconds))
    #expect(pull.to == Peer(2).address)
  }

  @Test func `a node that keeps meeting members is new for a minute`() {
    var antiEntropy = AntiEntropy(at: start, Settings())
    for second in 0..<60 {
      antiEntropy.memberArrived(at: start + .seconds(second))
      #expect(antiEntropy.isNew(at: start + .seconds(second)))
    }

    antiEntropy.memberArrived(at: start + .seconds(60))
    #expect(!antiEntropy.isNew(at: start + .seconds(60)))
  }

  @Test func `a mismatch that has ended causes no pull`() {
    var fixture = Self.fixture(1...3)

    // Only this datagram differs. The peer's later acks have the node's own digest.
    fixture.receive(from: Peer(2), digest: NodeFixture.otherDigest)
    let effects = fixture.advance(by: .seconds(10))

    #expect(effects.sent(.pull).isEmpty)
  }

  /// A node that has just sent a pull to peer 2.
  private static func pulling(_ peers: ClosedRange<Int>) throws -> (fixture: NodeFixture, pull: Sent) {
    var fixture = fixture(peers)
    // By then the node is no longer a newcomer.
    fixture.advance(by: .seconds(11))
    fixture.digests[Peer(2).address] = NodeFixture.otherDigest
    // The node probes each of six peers within 4.8 s, and the mismatch must then last for 2 s.
    let pull = try fixture.advance(untilSent: .pull, within: .seconds(8))
    return (fixture, pull)
  }

  @Test func `a node merges a page, and asks the same member for the next one`() throws {
    var (fixture, pull) = try Self.pulling(1...4)
    let nonce = pull.message.nonce
    let news = [Peer(50).record(), Peer(51).record()]
    let page = fixture.receive(
      .page(more: true), from: Peer(2), nonce: nonce, digest: NodeFixture.otherDigest, rumours: news)

    // Only peer 50 acks the node's verifying ping.
    let effects = fixture.introduce([Peer(50)], after: page)
    #expect(fixture.member(Peer(50))?.status == .alive)
    #expect(fixture.member(Peer(51)) == nil)
    let next = try #require(effects.sent(.pull).first)
    #expect(next.to == Peer(2).address)

    guard case .pull(let after, _) = next.message.body else {
      Issue.record("not a pull: \(next.message.body)")
      return
    }
    #expect(after == Peer(51).address)
  }

  @Test func `the next pull continues after the page's records, whatever the page says about us`() throws {
    var (fixture, pull) = try Self.pulling(1...4)
    let nonce = pull.message.nonce

    // These addresses sort before ours. A pull that continued after our own record would skip all addresses between.
    let page = (1...2).map { number in
      var record = Peer(50 + number).record()
      record.address = Address(text: "9.0.0.\(number):7946")!
      return record
    }
    let accusation = Peer(0).record(.suspect, incarnation: fixture.ownRecord.incarnation, accuser: Peer(2).address)
    let effects = fixture.receive(
      .page(more: true), from: Peer(2), nonce: nonce, digest: NodeFixture.otherDigest, rumours: [accusation] + page)
    let next = try #require(effects.sent(.pull).first)
    guard case .pull(let after, _) = next.message.body else {
      Issue.record("not a pull: \(next.message.body)")
      return
    }

    #expect(after == page[1].address)
  }

  /// Responds to a pull with one page of these records. Returns how long the node then waits before it may pull again.
  private static func wait(after rumours: [Record], stamp: Stamp) throws -> Duration {
    var (fixture, pull) = try Self.pulling(1...4)
    let nonce = pull.message.nonce
    var peer = Peer(2)
    peer.stamp = stamp
    fixture.receive(.page(more: false), from: peer, nonce: nonce, digest: NodeFixture.otherDigest, rumours: rumours)
    #expect(fixture.node.stamp == stamp)
    #expect(fixture.node.gossip.antiEntropy.pull == nil)
    return fixture.node.gossip.antiEntropy.notBefore - fixture.node.context.time
  }

  @Test func `a page counts as useful only if it has news of members, whatever its stamp`() throws {
    let newer = Stamp(generation: 5, value: 1)
    let backedOff = Duration.seconds(2)
    let short = Duration.seconds(1)
    #expect(try Self.wait(after: [], stamp: .initial) == backedOff)
    #expect(try Self.wait(after: [], stamp: newer) == backedOff)
    #expect(try Self.wait(after: [Peer(3).record()], stamp: newer) == backedOff)
    #expect(try Self.wait(after: [Peer(3).record(.left)], stamp: newer) == short)
    // A record of an unknown member does not count until its address responds.
    #expect(try Self.wait(after: [Peer(50).record()], stamp: newer) == backedOff)
    // An accusation against us does not count, but other news on the same page does.
    let accusation = Peer(0).record(.suspect, incarnation: NodeFixture.wall, accuser: Peer(2).address)
    #expect(try Self.wait(after: [accusation], stamp: newer) == backedOff)
    #expect(try Self.wait(after: [accusation, Peer(3).record(.left)], stamp: newer) == short)
    // A suspicion counts, although it does not change the digest.
    #expect(try Self.wait(after: [Peer(3).record(.suspect, accuser: Peer(2).address)], stamp: newer) == short)
  }

  @Test func `a node asks three times for a lost page, then tries another peer, and gives up after three`() throws {
    var (fixture, pull) = try Self.pulling(1...6)

    let retries = fixture.advance(by: .milliseconds(2_500)).sent(.pull)

    let targets = [pull.to] + retries.map(\.to)
    try #require(targets.count == 9)
    let first = targets[0]
    let second = targets[3]
    let third = targets[6]
    #expect(targets == [first, first, first, second, second, second, third, third, third])
    #expect(first != second)
    #expect(second != third)
  }

  @Test func `fruitless pulls back off to one a minute, and a change resets the wait`() {
    // The node is no longer a newcomer.
    var antiEntropy = AntiEntropy(at: start - .seconds(20), Settings())
    var now = start
    var waits: [Int64] = []
    for _ in 0..<9 {
      antiEntropy.endPull(didChangeList: false, at: now, Settings())
      waits.append((antiEntropy.notBefore - now).microseconds / 1_000_000)
      now = antiEntropy.notBefore
    }
    #expect(waits == [2, 4, 8, 16, 32, 60, 60, 60, 60])

    antiEntropy.endPull(didChangeList: false, at: now, Settings())
    antiEntropy.listChanged(at: now, Settings())
    #expect(antiEntropy.notBefore == now + .seconds(1))

    antiEntropy.endPull(didChangeList: true, at: now, Settings())
    #expect(antiEntropy.notBefore == now + .seconds(1))
  }

  @Test func `a dead record of an unknown address is not stored, or tombstones would live for ever`() throws {
    for state in [Record.State.dead, .left] {
      var (fixture, pull) = try Self.pulling(1...4)
      let nonce = pull.message.nonce
      fixture.receive(.page(more: false), from: Peer(2), nonce: nonce, rumours: [Peer(50).record(state)])
      fixture.receive(from: Peer(2), rumours: [Peer(51).record(state)])
      #expect(fixture.member(Peer(50)) == nil)
      #expect(fixture.member(Peer(51)) == nil)
    }
  }

  @Test func `dead members are forgotten in time, and their tombstones elsewhere do not bring them back`() {
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(60) }
    fixture.join(Peer.numbered(1...4))
    fixture.silence(Peer(1))

    fixture.advance(until: Peer(1), is: .dead, within: .seconds(10))
    let effects = fixture.advance(by: .seconds(70))
    #expect(effects.reports.contains(.memberForgotten(name: "p1", Peer(1).address)))

    fixture.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(fixture.member(Peer(1)) == nil)
  }

  @Test func `a full list evicts its oldest tombstone for a newcomer, but never an active member`() {
    var fixture = NodeFixture { $0.maximumMembers = 4 }
    fixture.join([Peer(1), Peer(2), Peer(3)])

    fixture.meet([Peer(9)], reportedBy: Peer(1))
    #expect(fixture.member(Peer(9)) == nil)
    #expect(fixture.dropCount(.full) == 1)

    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .milliseconds(10))
    fixture.receive(from: Peer(3), rumours: [Peer(3).record(.left)])
    fixture.meet([Peer(8)], reportedBy: Peer(1))
    #expect(fixture.member(Peer(2)) == nil)
    #expect(fixture.member(Peer(8))?.status == .alive)
    #expect(fixture.member(Peer(3))?.status == .left)
  }

  @Test func `a page that always says more does not keep us pulling`() {
    var fixture = Self.fixture(1...2)
    fixture.digests = [Peer(1).address: NodeFixture.otherDigest, Peer(2).address: NodeFixture.otherDigest]
    var effects: [Effect] = []

    var pulls = 0
    for _ in 0..<5_000 {
      effects += fixture.advance(by: .milliseconds(1))
      guard let pull = effects.sent(.pull).last else { continue }
      pulls += 1
      // Every peer sends the same record again and again, so the cursor never moves on.
      let peer = Peer(at: pull.to)
      effects = fixture.receive(
        .page(more: true), from: peer, nonce: pull.message.nonce, digest: NodeFixture.otherDigest,
        rumours: [Peer(2).record()])
    }

    #expect(pulls > 0)
    #expect(pulls <= 12, "a node that kept pulling would send thousands")
  }

  @Test func `a mismatch with a member that stopped responding gives way to one with another member`() {
    let settings = Settings()
    var antiEntropy = AntiEntropy(at: start, settings)
    func recordMismatch(with peer: Peer, at now: Instant) {
      let isPullDue = antiEntropy.recordComparison(
        with: peer.address, isEqual: false, isOnRequest: false, at: now, settings)
      #expect(!isPullDue)
    }

    recordMismatch(with: Peer(1), at: start)
    let firstPinged = antiEntropy.takePeerToPing(at: antiEntropy.deadline(settings), settings)
    #expect(firstPinged == Peer(1).address)

    // Peer 1 does not respond.
    let timeout = antiEntropy.deadline(settings)
    let pingedAtTimeout = antiEntropy.takePeerToPing(at: timeout, settings)
    #expect(pingedAtTimeout == nil)

    recordMismatch(with: Peer(2), at: timeout)
    let nextPinged = antiEntropy.takePeerToPing(at: antiEntropy.deadline(settings), settings)
    #expect(nextPinged == Peer(2).address)
  }

  @Test(arguments: [
    (isOnRequest: true, delay: Duration.milliseconds(1), shouldPull: true),
    (isOnRequest: false, delay: .milliseconds(1), shouldPull: false),
    (isOnRequest: false, delay: Settings().mismatchGrace, shouldPull: true),
  ])
  func `a repeated mismatch causes a pull at once if we asked about it, and otherwise after the grace period`(
    isOnRequest: Bool, delay: Duration, shouldPull: Bool
  ) {
    let settings = Settings()
    var antiEntropy = AntiEntropy(at: start, settings)

    let peer = Peer(1).address

    let pullsAtFirst = antiEntropy.recordComparison(with: peer, isEqual: false, isOnRequest: false, at: start, settings)
    let pullsAtSecond = antiEntropy.recordComparison(
      with: peer, isEqual: false, isOnRequest: isOnRequest, at: start + delay, settings)

    #expect(!pullsAtFirst)
    #expect(pullsAtSecond == shouldPull)
  }

  @Test func `each pull is counted once`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.digests[Peer(2).address] = NodeFixture.otherDigest

    let pulls = fixture.advance(by: .seconds(20)).sent(.pull).count

    #expect(pulls > 0)
    #expect(fixture.node.counters.pulls == UInt64(pulls))
  }

  @Test func `an old mismatch does not shorten the backoff after fruitless pulls`() {
    var antiEntropy = AntiEntropy(at: start - .seconds(20), Settings())
    for _ in 0..<5 { antiEntropy.endPull(didChangeList: false, at: start, Settings()) }
    _ = antiEntropy.recordComparison(with: Peer(1).address, isEqual: false, isOnRequest: false, at: start, Settings())

    #expect(antiEntropy.deadline(Settings()) == antiEntropy.notBefore)
    #expect(antiEntropy.notBefore > start + .seconds(10))
  }

  @Test func `an unverified peer's pull gets a response where it came from, and not at the address that it claims`() {
    var fixture = NodeFixture()
    let effects = fixture.receive(.pullOfEverything(), from: Peer(1), source: Peer(77).address, nonce: 3)
    #expect(effects.sent(.page).map(\.to) == [Peer(77).address])
  }

  /// An incoming datagram may be longer than one of ours, by the bytes that are reserved for encryption.
  @Test func `a pull of the maximum size gets a page that leaves room for encryption`() {
    var fixture = NodeFixture.settled(peers: 60)
    for size in [Wire.maximumPlainSize + 1, Wire.maximumSize] {
      let bytes = Peer(1).message(.pullOfEverything(), nonce: 3).encoded(paddedTo: size)
      let page = fixture.handle(.received(bytes, from: Peer(1).address)).sent(.page)
      #expect(page.count == 1)
      #expect(page.allSatisfy { $0.size <= Wire.maximumPlainSize })
      #expect(page.allSatisfy { $0.size > 1_000 })
    }
  }

  @Test func `a peer that always has more is asked for as many pages as a full list has, and no more`() throws {
    var fixture = NodeFixture { $0.maximumMembers = 8 }
    fixture.join([Peer(1)])
    fixture.digests[Peer(1).address] = NodeFixture.otherDigest

    var pages = 0
    for _ in 0..<8_000 {
      for pull in fixture.advance(by: .milliseconds(1)).sent(.pull) {
        guard pages < 50 else { break }  // Stops a node that would pull for ever.
        pages += 1
        // Tombstones of unknown addresses: none is stored, and each comes after the last in address order.
        fixture.receive(
          .page(more: true), from: Peer(1), nonce: pull.message.nonce, digest: NodeFixture.otherDigest,
          rumours: [Peer(1_000 + pages).record(.left)])
      }
      let hasPullEnded = pages > 0 && fixture.node.gossip.antiEntropy.pull == nil
      if hasPullEnded { break }
    }

    #expect(pages == 4, "eight members, and at least two on each page")
  }

  @Test func `a last page is complete, even if an accusation of the requester takes some of its room`() throws {
    var requester = Peer(1)
    requester.name = String(repeating: "a", count: Wire.maximumNameLength)
    var accusing = NodeFixture()
    accusing.join([requester] + Peer.numbered(2...9))
    accusing.accuse(requester, by: Peer(2))

    var complete = 0
    for size in 300...500 {
      var fixture = accusing
      let effects = fixture.receive(.pullOfEverything(buckets: 16), from: requester, nonce: 5, padded: size)
      let page = try #require(effects.sent(.page).first).message
      guard page.body == .page(more: false) else { continue }
      complete += 1
      // The accusation, this node, and the eight other peers.
      #expect(page.rumours.count == 10, "in \(size) bytes")
    }

    #expect((1...200).contains(complete), "the list must fit into some of the sizes, but not all")
  }
}
