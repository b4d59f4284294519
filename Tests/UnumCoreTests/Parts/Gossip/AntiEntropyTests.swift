import Testing

@testable import UnumCore

struct AntiEntropyTests {
  /// A node with some members, none of which responds by itself. It has sent all its rumours.
  private static func fixture(_ peers: ClosedRange<Int>) -> NodeFixture {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join(peers.map { Peer($0) }, responding: true)
    fixture.advance(by: .seconds(10))
    return fixture
  }

  /// The records of all pages that a peer with these members pulls, as long as there are more.
  private static func pages(_ fixture: inout NodeFixture, buckets: [UInt64], padded: Int = 1184) -> [[Record]] {
    var pages: [[Record]] = []
    var after: Address?
    while true {
      let effects = fixture.receive(.pull(after: after, buckets: buckets), from: Peer(1), nonce: 9, padded: padded)
      guard let page = effects.sent(.page).first, case .page(let more) = page.message.body else {
        Issue.record("no page came")
        return pages
      }
      #expect(page.size <= padded)
      pages.append(page.message.rumours)
      guard more else { return pages }
      after = page.message.rumours.last?.address
      guard pages.count < 100 else { return pages }
    }
  }

  @Test func `a pull from an equal list gets an empty page, however often it was folded`() {
    var fixture = Self.fixture(1...20)
    for count in [128, 64, 32, 16] {
      #expect(Self.pages(&fixture, buckets: fixture.node.context.members.buckets(foldedTo: count)) == [[]])
    }
  }

  @Test(arguments: [128, 64, 32, 16])
  func `small pages hold every member of the differing buckets once, in address order`(count: Int) {
    var fixture = Self.fixture(1...100)
    let pages = Self.pages(&fixture, buckets: .init(repeating: 1, count: count), padded: Wire.size(ofPull: count))
    #expect(pages.flatMap { $0 }.map(\.address) == ([0] + (2...100)).map { Peer($0).address })
    // One difference brings the members that share its bucket once all are folded, and no others.
    var theirs = fixture.node.context.members.buckets(foldedTo: count)
    let differing = Membership.bucket(of: Peer(30).address) % count
    theirs[differing] &+= 1
    let expected = (2...100).map { Peer($0).address }.filter { Membership.bucket(of: $0) % count == differing }
    let got = Self.pages(&fixture, buckets: theirs, padded: Wire.size(ofPull: count)).flatMap { $0 }.map(\.address)
    #expect(got.filter { $0 != Peer(0).address } == expected)
  }

  @Test func `a folded digest is the sum of the buckets that were folded into it`() {
    let list = Self.fixture(1...60).node.context.members
    for count in [64, 32, 16] {
      for (bucket, digest) in list.buckets(foldedTo: count).enumerated() {
        let together = (0..<128).filter { $0 % count == bucket }.reduce(0) { $0 &+ list.buckets[$1] }
        #expect(digest == together)
      }
    }
  }

  @Test func `a node checks a mismatch that lasts two seconds, and then pulls`() throws {
    var fixture = Self.fixture(1...3)
    fixture.digests[Peer(2).address] = 1
    fixture.receive(from: Peer(2))
    let line = fixture.timeline(.seconds(3))
    let pulls = line.filter { ![$0.effect].sent(.pull).isEmpty }
    let first = try #require(pulls.first)
    #expect((2_000...2_010).contains(first.at), "\(first.at) ms")
    #expect([first.effect].sent.map(\.to) == [Peer(2).address])
    #expect([first.effect].sent.map(\.size) == [Wire.maximumPlainSize])
  }

  @Test func `a node that has just joined does not wait for two seconds before it pulls`() throws {
    var fixture = NodeFixture()
    fixture.join((1...3).map { Peer($0) })
    // The lists differed while they joined, and a node follows one difference at a time.
    for peer in fixture.responding { fixture.receive(from: peer) }
    fixture.digests[Peer(2).address] = 1
    fixture.receive(from: Peer(2))
    let pull = try #require(fixture.timeline(.seconds(3)).first { ![$0.effect].sent(.pull).isEmpty })
    #expect((100...1_000).contains(pull.at), "\(pull.at) ms")
  }

  /// The first pull of a node among 200 members, whose lists all differ from its own after a join.
  private static func firstPull(age: Int, seed: UInt64) -> (milliseconds: Int, to: Address)? {
    var fixture = NodeFixture.preloaded(peers: 200, seed: seed) { $0.turnSpacing = .milliseconds(20) }
    fixture.node.detector.probe.stop()
    fixture.advance(by: .seconds(age))
    for peer in fixture.responding { fixture.digests[peer.address] = 1 }
    fixture.receive(from: Peer(2))
    fixture.join([Peer(900)])
    return fixture.timeline(.seconds(6)).lazy.compactMap { at, effect in [effect].sent(.pull).first.map { (at, $0.to) }
    }.first
  }

  @Test
  func
    `in a large cluster a new node pulls soon from any member, an old one after a window from the one that differed`()
  {
    let new = (1...5).compactMap { Self.firstPull(age: 0, seed: $0) }
    #expect(new.map { $0.milliseconds / 100 } == [3, 3, 3, 3, 3])
    #expect(Set(new.map(\.to)).count > 3)
    let old = Self.firstPull(age: 10, seed: 1)
    #expect(old.map { $0.milliseconds / 100 } == 40)
    #expect(old?.to == Peer(2).address)
  }

  @Test func `a node that keeps meeting members is new for a minute`() {
    var antiEntropy = AntiEntropy(at: start, Settings())
    let seconds = (0..<100).prefix { second in
      antiEntropy.memberArrived(at: start + .seconds(second))
      return antiEntropy.isNew(at: start + .seconds(second))
    }
    #expect(seconds.count == 60)
  }

  @Test func `a mismatch that has ended causes no pull`() {
    var fixture = Self.fixture(1...3)
    fixture.receive(from: Peer(2), digest: 1)
    #expect(fixture.advance(by: .seconds(10)).sent(.pull).isEmpty)
  }

  /// A stage that has just sent a pull to peer 2.
  private static func pulling(_ peers: ClosedRange<Int>) -> (NodeFixture, Sent?) {
    var fixture = fixture(peers)
    // By then the node is no longer a newcomer.
    fixture.advance(by: .seconds(11))
    fixture.digests[Peer(2).address] = 1
    // The node probes each of six within 4.8 s, and the difference then lasts for two.
    for _ in 0..<8_000 {
      if let pull = fixture.advance(by: .milliseconds(1)).sent(.pull).first { return (fixture, pull) }
    }
    return (fixture, nil)
  }

  @Test func `a node merges a page, and asks the same member for the next one`() throws {
    var (fixture, pull) = Self.pulling(1...4)
    let nonce = try #require(pull).message.nonce
    let news = [Peer(50).record(), Peer(51).record()]
    let page = fixture.receive(.page(more: true), from: Peer(2), nonce: nonce, digest: 1, rumours: news)
    let effects = fixture.introduce([Peer(50)], after: page)
    #expect(fixture.member(Peer(50))?.status == .alive)
    #expect(fixture.member(Peer(51)) == nil)
    let next = try #require(effects.sent(.pull).first)
    #expect(next.to == Peer(2).address)
    guard case .pull(let after, _) = next.message.body else { return }
    #expect(after == Peer(51).address)
  }

  @Test func `the next pull continues after the page's records, whatever the page says about us`() throws {
    var (fixture, pull) = Self.pulling(1...4)
    let nonce = try #require(pull).message.nonce
    // Both come before us in address order, so those between them and us are still to come.
    let page = (1...2).map { number in
      var record = Peer(50 + number).record()
      record.address = Address(ipv4: 0x0900_0000 | UInt32(number), port: 7946)
      return record
    }
    let accusation = Record(
      address: Peer(0).address, incarnation: fixture.ownRecord.incarnation, state: .suspect, name: "self",
      httpPort: 8080,
      accuser: Peer(2).address)
    let effects = fixture.receive(
      .page(more: true), from: Peer(2), nonce: nonce, digest: 1, rumours: [accusation] + page)
    let next = try #require(effects.sent(.pull).first)
    guard case .pull(let after, _) = next.message.body else { return }
    #expect(after == page[1].address)
  }

  /// When the next pull may begin after one whose only page has these records.
  private static func wait(after rumours: [Record], stamp: Stamp) throws -> Duration {
    var (fixture, pull) = Self.pulling(1...4)
    let nonce = try #require(pull).message.nonce
    var peer = Peer(2)
    peer.stamp = stamp
    fixture.receive(.page(more: false), from: peer, nonce: nonce, digest: 1, rumours: rumours)
    #expect(fixture.node.stamp == stamp)
    #expect(fixture.node.gossip.antiEntropy.pull == nil)
    return fixture.node.gossip.antiEntropy.notBefore - fixture.node.context.time
  }

  @Test func `a page counts as useful only if it has news of members, whatever its stamp`() throws {
    let newer = Stamp(generation: 5, value: 1)
    #expect(try Self.wait(after: [], stamp: .initial) == .seconds(2))
    #expect(try Self.wait(after: [], stamp: newer) == .seconds(2))
    #expect(try Self.wait(after: [Peer(3).record()], stamp: newer) == .seconds(2))
    // A hint does not count yet: the wait gets short again once that address responds.
    #expect(try Self.wait(after: [Peer(50).record()], stamp: newer) == .seconds(2))
    #expect(try Self.wait(after: [Peer(3).record(.left)], stamp: newer) == .seconds(1))
    // Nor does an accusation against us, though we refute it at once. Other news on the same page still counts.
    let accusation = Peer(0).record(.suspect, incarnation: NodeFixture.wall, accuser: Peer(2).address)
    #expect(try Self.wait(after: [accusation], stamp: newer) == .seconds(2))
    #expect(try Self.wait(after: [accusation, Peer(3).record(.left)], stamp: newer) == .seconds(1))
    // It would be wrong to ask whether the digest moved, because suspicion is outside of it.
    #expect(try Self.wait(after: [Peer(3).record(.suspect, accuser: Peer(2).address)], stamp: newer) == .seconds(1))
  }

  @Test func `a node asks three times for a lost page, then tries another peer, and gives up after three`() throws {
    var (fixture, pull) = Self.pulling(1...6)
    var asked = [try #require(pull).to]
    asked += fixture.advance(by: .milliseconds(2_500)).sent(.pull).map(\.to)
    #expect(asked.count == 9)
    for index in stride(from: 0, to: asked.count - 2, by: 3) {
      #expect(Set(asked[index..<index + 3]).count == 1)
    }
    #expect(asked.count > 6 && asked[0] != asked[3] && asked[3] != asked[6])
  }

  @Test func `fruitless pulls back off to one a minute, and a change resets the wait`() {
    // The node is no longer a newcomer.
    var machine = AntiEntropy(at: Instant(microseconds: -20_000_000), Settings())
    var now = Instant(microseconds: 0)
    var waits: [Int64] = []
    for _ in 0..<9 {
      machine.endPull(didChangeList: false, at: now, Settings())
      waits.append((machine.notBefore - now).microseconds / 1_000_000)
      now = machine.notBefore
    }
    #expect(waits == [2, 4, 8, 16, 32, 60, 60, 60, 60])
    machine.endPull(didChangeList: false, at: now, Settings())
    machine.listChanged(at: now, Settings())
    #expect(machine.notBefore == now + .seconds(1))
    machine.endPull(didChangeList: true, at: now, Settings())
    #expect(machine.notBefore == now + .seconds(1))
  }

  @Test func `a dead record of an unknown address is not stored, or tombstones would live for ever`() throws {
    for state in [Record.State.dead, .left] {
      var (fixture, pull) = Self.pulling(1...4)
      let nonce = try #require(pull).message.nonce
      fixture.receive(.page(more: false), from: Peer(2), nonce: nonce, rumours: [Peer(50).record(state)])
      fixture.receive(from: Peer(2), rumours: [Peer(51).record(state)])
      #expect(fixture.member(Peer(50)) == nil)
      #expect(fixture.member(Peer(51)) == nil)
    }
  }

  @Test func `dead members are forgotten in time, and their tombstones elsewhere do not bring them back`() {
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(60) }
    fixture.join((1...4).map { Peer($0) })
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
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
    #expect(fixture.node.outbox.counters.dropCount(.full) == 1)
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
    fixture.digests = [Peer(1).address: 1, Peer(2).address: 1]
    var effects: [Effect] = []
    var pulls = 0
    for _ in 0..<5_000 {
      effects += fixture.advance(by: .milliseconds(1))
      guard let pull = effects.sent(.pull).last else { continue }
      pulls += 1
      // Every peer sends the same record again and again, so the cursor never moves on.
      guard let peer = [Peer(1), Peer(2)].first(where: { $0.address == pull.to }) else { continue }
      effects = fixture.receive(
        .page(more: true), from: peer, nonce: pull.message.nonce, digest: 1, rumours: [Peer(2).record()])
    }
    #expect(pulls > 0)
    #expect(pulls <= 12)
  }

  @Test func `a mismatch with a member that stopped responding gives way to one with another member`() {
    let settings = Settings()
    var antiEntropy = AntiEntropy(at: start, settings)
    func differs(from peer: Peer, at now: Instant) {
      let isTime = antiEntropy.recordComparison(
        with: peer.address, isEqual: false, isOnRequest: false, at: now, settings)
      #expect(!isTime)
    }
    differs(from: Peer(1), at: start)
    let due = antiEntropy.deadline(settings)
    var asked = antiEntropy.takePeerToPing(at: due, settings)
    #expect(asked == Peer(1).address)
    let late = antiEntropy.deadline(settings)
    asked = antiEntropy.takePeerToPing(at: late, settings)
    #expect(asked == nil)
    differs(from: Peer(2), at: late)
    asked = antiEntropy.takePeerToPing(at: antiEntropy.deadline(settings), settings)
    #expect(asked == Peer(2).address)
  }

  @Test func `a mismatch is pulled at once from the member that we asked about it, and later from others`() {
    let settings = Settings()
    let moment = start + .milliseconds(1)
    for (isOnRequest, at, isTime) in [
      (true, moment, true), (false, moment, false), (false, start + settings.mismatchGrace, true),
    ] {
      var antiEntropy = AntiEntropy(at: start, settings)
      let peer = Peer(1).address
      let first = antiEntropy.recordComparison(
        with: peer, isEqual: false, isOnRequest: false, at: start, settings)
      let second = antiEntropy.recordComparison(
        with: peer, isEqual: false, isOnRequest: isOnRequest, at: at, settings)
      #expect(!first)
      #expect(second == isTime)
    }
  }

  @Test func `each pull is counted once`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.digests[Peer(2).address] = 1
    let pulls = fixture.advance(by: .seconds(20)).sent(.pull).count
    #expect(pulls > 0)
    #expect(fixture.node.outbox.counters.pulls == UInt64(pulls))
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
    let buckets = [UInt64](repeating: 1, count: Wire.bucketCount)
    let effects = fixture.receive(
      .pull(after: nil, buckets: buckets), from: Peer(1), source: Peer(77).address, nonce: 3)
    #expect(effects.sent(.page).map(\.to) == [Peer(77).address])
  }

  /// An incoming datagram may be longer than one of ours, by the bytes that are reserved for encryption.
  @Test func `a pull of the maximum size gets a page that leaves room for encryption`() {
    var fixture = NodeFixture.settled(peers: 60)
    for size in [Wire.maximumPlainSize + 1, Wire.maximumSize] {
      // Ours would not be that long, so the padding is made by hand.
      var bytes = Wire.encode(
        Peer(1).message(.pull(after: nil, buckets: .init(repeating: 1, count: 128)), nonce: 3),
        cluster: NodeFixture.cluster)
      bytes.removeLast(4)
      bytes += [UInt8](repeating: 0, count: size - 4 - bytes.count)
      let checksum = Checksum.crc32c(bytes[...])
      bytes += [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) }
      let page = fixture.handle(.received(bytes, from: Peer(1).address)).sent(.page)
      #expect(page.count == 1)
      #expect(page.allSatisfy { $0.size <= Wire.maximumPlainSize && $0.size > 1_000 })
    }
  }

  @Test func `a peer that always has more is asked for as many pages as a full list has, and no more`() throws {
    var fixture = NodeFixture { $0.maximumMembers = 8 }
    fixture.join([Peer(1)])
    fixture.digests[Peer(1).address] = 1
    var pages = 0
    for _ in 0..<8_000 {
      for pull in fixture.advance(by: .milliseconds(1)).sent(.pull) {
        guard pages < 50 else { break }
        pages += 1
        // Tombstones of unknown addresses: none is stored, and each comes after the last in address order.
        fixture.receive(
          .page(more: true), from: Peer(1), nonce: pull.message.nonce, digest: 1,
          rumours: [Peer(1_000 + pages).record(.left)])
      }
      if pages > 0 && fixture.node.gossip.antiEntropy.pull == nil { break }
    }
    #expect(pages == 4)
  }

  @Test func `a last page is complete, even if the asker's accusation takes some of its room`() throws {
    var asker = Peer(1)
    asker.name = String(repeating: "a", count: Wire.maximumNameLength)
    var accusing = NodeFixture()
    accusing.join([asker] + (2...9).map { Peer($0) })
    accusing.accuse(asker, by: Peer(2))
    var complete = 0
    for size in 300...500 {
      var fixture = accusing
      let pull = Message.Body.pull(after: nil, buckets: .init(repeating: 1, count: 16))
      let page = try #require(fixture.receive(pull, from: asker, nonce: 5, padded: size).sent(.page).first).message
      guard page.body == .page(more: false) else { continue }
      complete += 1
      #expect(page.rumours.count == 10, "in \(size) bytes")
    }
    #expect((1...200).contains(complete))
  }
}

extension Wire {
  /// The pull of a node with so many digests.
  fileprivate static func size(ofPull buckets: Int) -> Int { buckets == 128 ? 1184 : buckets == 64 ? 608 : 500 }
}
