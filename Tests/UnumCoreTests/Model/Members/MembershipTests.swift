// The member list: its digest, its memory use, and the ways to find members in it.
//
// A member is *active* if it is alive or suspect, and otherwise a *tombstone*. The *walk* is the order in which a node
// probes the others: by address, starting after its own. `start` is time zero.

import Testing

@testable import UnumCore

struct MembershipTests {
  /// A list of this node, which is `Peer(0)`, and of `records`.
  private static func list(_ records: [Record]) -> Membership {
    var list = Membership(localMember: MemberEntry(record: Peer(0).record(), since: start))
    for record in records { _ = list.insert(MemberEntry(record: record, since: start)) }
    return list
  }

  @Test func `equal lists have equal digests in whatever order they were learnt`() {
    var records = (1...50).map { Peer($0).record() }
    let expected = Self.list(records)
    var generator = Generator(seed: 1)

    for _ in 0..<20 {
      generator.shuffle(&records)
      let list = Self.list(records)
      #expect(list.digest == expected.digest)
      #expect(list.buckets == expected.buckets)
    }
  }

  @Test func `the digest is the sum of its buckets, and covers only active addresses and incarnations`() {
    let records = (1...50).map { Peer($0).record() }
    var list = Self.list(records)
    let before = list.digest
    #expect(list.buckets.reduce(0, &+) == before)

    // Suspicions, names, ports and measurements differ between healthy nodes all the time.
    var suspect = records[3]
    suspect.state = .suspect
    suspect.name = "other"
    let position = list.index(of: suspect.address)!
    list.update(at: position, to: suspect, since: Instant(microseconds: 1))
    list.updateObservations(at: position) { $0.recordContact(at: Instant(microseconds: 9), durability: .stored) }
    #expect(list.digest == before)

    var dead = suspect
    dead.state = .dead
    let digestOfSurvivors = Self.list(records.filter { $0.address != dead.address }).digest
    list.update(at: position, to: dead, since: Instant(microseconds: 2))
    #expect(list.digest != before)
    #expect(list.digest == digestOfSurvivors)

    list.remove(at: position)
    #expect(list.digest == digestOfSurvivors)

    var restarted = records[5]
    restarted.incarnation += 1
    list.update(at: list.index(of: restarted.address)!, to: restarted, since: Instant(microseconds: 3))
    #expect(list.digest != digestOfSurvivors)
    #expect(list.buckets.reduce(0, &+) == list.digest)
  }

  @Test func `a member takes 152 bytes`() {
    // A cluster of 10,000 nodes holds 100 million entries, so eight more bytes cost nearly a gigabyte.
    #expect(MemoryLayout<MemberEntry>.stride == 152)
    #expect(MemoryLayout<RoundTrip>.size == 16)
  }

  @Test func `a member's record and observations are read back as they were stored`() {
    let record = Peer(3).record()
    var member = MemberEntry(record: record, since: Instant(microseconds: 5))

    #expect(member.record == record)
    #expect(member.address == record.address)
    #expect(member.state == .alive)
    #expect(member.lastContact == nil)
    #expect(member.stamp == nil)
    #expect(member.roundTrip.estimate == nil)
    #expect(!member.hasAcknowledged)

    let highest = Stamp(generation: 1 << 53, value: .min)
    // The extreme times and stamps. `Int64.min` itself stands for "never".
    let observations: [(time: Int64, stamp: Stamp)] = [(.min + 1, .initial), (0, highest), (.max, .initial)]
    for (time, stamp) in observations {
      member.forgetStamp()
      member.recordContact(at: Instant(microseconds: time), durability: .inMemory)
      member.recordStamp(stamp)
      #expect(member.lastContact == Instant(microseconds: time))
      #expect(member.stamp == stamp)
    }

    member.recordStamp(highest)
    member.recordStamp(.initial)
    #expect(member.stamp == highest, "an older datagram came late")

    member.forgetStamp()
    #expect(member.stamp == nil)

    var other = Record(
      address: record.address, incarnation: .max, state: .suspect, name: String(repeating: "n", count: 64),
      httpPort: .max, accuser: Peer(1).address)
    member.apply(other, at: Instant(microseconds: 6))
    other.accuser = nil  // An entry does not store the accuser.
    #expect(member.record == other)
    #expect(member.isActive)
    #expect(member.since == Instant(microseconds: 6))
  }

  @Test func `a growing list reserves at most an eighth more room than it needs`() {
    var list = Self.list([])
    var maximumRatio = 0.0
    for number in 1...2000 {
      _ = list.insert(MemberEntry(record: Peer(number).record(), since: start))
      // In a short list, even a few spare entries are a large share.
      if number > 100 { maximumRatio = max(maximumRatio, Double(list.capacity) / Double(list.count)) }
    }

    // The limit is above 1.125, because the allocator rounds up.
    #expect(maximumRatio < 1.2)
  }

  @Test func `members are found whatever order they came in, and other addresses are not`() {
    var generator = Generator(seed: 2)
    var numbers = Array(1...200)
    generator.shuffle(&numbers)
    let evenNumbers = numbers.filter { $0.isMultiple(of: 2) }
    var list = Self.list(evenNumbers.map { Peer($0).record() })
    func listedNumbers() -> [Int] { (1...200).filter { list.index(of: Peer($0).address) != nil } }

    #expect(listedNumbers() == evenNumbers.sorted())
    for index in 1..<list.count { #expect(list[index - 1].address < list[index].address) }

    for number in numbers where number.isMultiple(of: 4) {
      list.remove(at: list.index(of: Peer(number).address)!)
    }
    #expect(listedNumbers() == Array(stride(from: 2, through: 200, by: 4)))

    #expect(list.activeCount == 51, "50 peers and this node")
  }

  @Test func `the count of active members follows every change of state`() {
    var list = Self.list((1...3).map { Peer($0).record() })
    #expect(list.activeCount == 4)

    let steps: [(state: Record.State, activeCount: Int)] = [
      (.suspect, 4), (.dead, 3), (.left, 3), (.alive, 4), (.left, 3), (.suspect, 4),
    ]
    for step in steps {
      list.update(at: 1, to: Peer(1).record(step.state), since: Instant(microseconds: 1))
      #expect(list.activeCount == step.activeCount)
      #expect(list.tombstoneCount == 4 - step.activeCount)
    }
  }

  @Test func `the walk goes round in address order, and skips dead members and this node`() {
    let dead = Peer(3).record(.dead)
    let list = Self.list([1, 2, 4, 5].map { Peer($0).record() } + [dead])

    let walked = (0..<6).map { list.activeMember(atOffset: $0, after: Peer(0).address) }
    #expect(walked == [1, 2, 4, 5, 1, 2].map { Peer($0).address })
    #expect(list.activeMember(atOffset: 1, after: Peer(4).address) == Peer(0).address)
    // There are four other active members, so this offset wraps round to 1.
    #expect(list.activeMember(atOffset: 1_000_000_000_001, after: Peer(2).address) == Peer(5).address)
    #expect(Self.list([]).activeMember(atOffset: 3, after: Peer(0).address) == nil)
    #expect(Self.list([dead]).activeMember(atOffset: 3, after: Peer(0).address) == nil)
  }

  @Test func `at any step of the walk all nodes reach different members, with or without tombstones`() {
    let allAlive = [1, 2, 4, 5].map { Peer($0).record() }
    let withTombstone = [Peer(1).record(), Peer(3).record(.dead), Peer(5).record()]
    for others in [allAlive, withTombstone] {
      let list = Self.list(others)
      let active = [Peer(0).address] + others.filter { $0.state == .alive }.map(\.address)
      for offset in UInt64(0)..<12 {
        let targets = active.compactMap { list.activeMember(atOffset: offset, after: $0) }
        #expect(Set(targets) == Set(active))
        #expect(zip(active, targets).allSatisfy { origin, target in origin != target })
      }
    }
  }

  @Test func `random members are distinct and eligible, and a short list yields all of them`() {
    var generator = Generator(seed: 3)
    let suspects = [20, 40, 60]
    let records = (1...60).map { Peer($0).record(suspects.contains($0) ? .suspect : .alive) }
    let list = Self.list(records)
    var counts: [Address: Int] = [:]

    for _ in 0..<500 {
      let chosen = list.random(3, using: &generator) { $0.state == .suspect }
      #expect(chosen.sorted() == suspects.map { Peer($0).address })
      for address in list.random(3, using: &generator, where: { $0.state == .alive }) {
        counts[address, default: 0] += 1
      }
    }

    #expect(counts.count == 58, "57 alive peers and this node")
    #expect(counts.values.reduce(0, +) == 1_500)
    // 500 draws of three among 58 members make about 26 for each. The seed is fixed.
    #expect(counts.values.allSatisfy { (8...50).contains($0) })
    #expect(list.random(3, using: &generator) { $0.state == .left }.isEmpty)
  }

  @Test func `buckets are chosen by address alone and fill evenly`() {
    var counts = [Int](repeating: 0, count: Wire.bucketCount)
    for number in 1...1280 { counts[Membership.bucket(of: Peer(number).address)] += 1 }

    // Each of the 128 buckets should get about 10.
    #expect(counts.allSatisfy { (1...25).contains($0) })
  }

  /// A member is *indirect-only* until it has responded to this node directly.
  @Test(arguments: [
    (others: 1, indirectOnly: 0, mayListAnother: true),
    (others: 4, indirectOnly: 1, mayListAnother: false),
    (others: 7, indirectOnly: 1, mayListAnother: false),
    (others: 8, indirectOnly: 1, mayListAnother: true),
    (others: 8, indirectOnly: 2, mayListAnother: false),
    (others: 12, indirectOnly: 2, mayListAnother: true),
  ])
  func `a quarter of the others may be listed without having responded to us, and one in a small cluster`(
    others: Int, indirectOnly: Int, mayListAnother: Bool
  ) {
    var list = Self.list((1...others).map { Peer($0).record() })
    for number in 1...others where number > indirectOnly {
      list.updateObservations(at: list.index(of: Peer(number).address)!) { $0.markVerified(.direct(cookie: 1)) }
    }

    #expect(list.mayListIndirectOnly == mayListAnother)
  }

  @Test func `a member with an older stamp is behind only if it had contact since our stamp changed`() {
    let changeTime: Int64 = 5
    let ours = Stamp(generation: 3, value: 1)
    let older = Stamp(generation: 2, value: 1)
    func convergence(_ held: Stamp?, lastContact time: Int64, _ state: Record.State = .alive) -> Convergence? {
      var member = MemberEntry(record: Peer(1).record(state), since: start)
      member.recordContact(at: Instant(microseconds: time), durability: .inMemory)
      if let held { member.recordStamp(held) }
      return Convergence(of: member, against: ours, since: Instant(microseconds: changeTime))
    }

    #expect(convergence(ours, lastContact: changeTime - 1) == .current)
    #expect(convergence(older, lastContact: changeTime + 1) == .behind)
    #expect(convergence(older, lastContact: changeTime) == .unheard)
    #expect(convergence(nil, lastContact: changeTime + 1) == .unheard)
    #expect(convergence(ours, lastContact: changeTime + 1, .dead) == nil)
  }

  @Test func `removing a member moves the list's change counter`() throws {
    var members = try #require(Membership(of: (0...3).map { Peer($0).record() }))
    let before = members.changeCount
    members.remove(at: 2)

    #expect(members.changeCount != before)
  }

  @Test func `stamps above the ceiling are forgotten, and the greatest other one of an active member is returned`() {
    var members = Context.withPeers(4).members
    // With a ceiling of 100, the greatest that counts is 7: 101 is too high, and the member with 9 dies.
    let generations: [UInt64] = [7, 101, 9, 5]
    for (index, generation) in zip(1...4, generations) {
      members.updateObservations(at: index) { $0.recordStamp(Stamp(generation: generation, value: 1)) }
    }
    members.update(at: 3, to: Peer(3).record(.dead), since: start)

    #expect(members.greatestStamp(upTo: 100) == Stamp(generation: 7, value: 1))

    members.forgetStamps(above: 100)
    #expect((0...4).map { members[$0].stamp?.generation } == [nil, 7, nil, 9, 5])
    #expect(members.greatestStamp(upTo: 4) == nil)
  }
}
