// Fuzzes the paging of member lists in pulls, and the queue of rumours.
//
// A member list is divided into buckets by address. A pull carries a digest of each bucket, and the response lists the
// members of the buckets that differ, page by page.

@testable import UnumCore

/// The fuzz target `pages`.
enum PagesTarget {
  /// The first byte chooses between the two.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    var input = FuzzInput(bytes)
    if input.flag() { try fuzzRumours(&input) } else { try fuzzList(&input) }
  }

  // MARK: Pages

  /// Announces members to a node, and pulls them back: each member of a differing bucket must come once, in order.
  private static func fuzzList(_ input: inout FuzzInput) throws(BrokenRule) {
    var reader = PageReader(maximumMembers: input.flag() ? 16 : 10_000)
    reader.joinPeer()
    let buckets = input.buckets()
    while !input.isEmpty {
      let count = 1 + input.below(16)
      let records = (0..<count).map { _ in input.record(near: FuzzInput.wall) }
      reader.announce(records, extraCopies: input.below(32))
    }
    try reader.checkPages(buckets)
  }

  // MARK: Rumours

  /// Adds claims and takes them for datagrams. Each is sent at most as often as it may be, the least sent go first,
  /// those that do not fit stay, and the queue keeps to its limit.
  private static func fuzzRumours(_ input: inout FuzzInput) throws(BrokenRule) {
    let limit = 1 + input.below(40)
    let transmissions = 1 + input.below(8)
    var rumours = RumourQueue()
    // Each rumour has a unique incarnation, which serves as its key here.
    var timesSent: [UInt64: Int] = [:]
    var nextIncarnation: UInt64 = 1
    while !input.isEmpty {
      if input.flag() {
        let address = FuzzInput.member(input.below(8))
        rumours.add(Rumour(address: address, incarnation: nextIncarnation, state: .alive), limit: limit)
        nextIncarnation += 1
      } else {
        let taken = try fillDatagram(from: &rumours, transmissions: transmissions, &input)
        let counts = taken.map { timesSent[$0.incarnation, default: 0] }
        try expect(counts == counts.sorted(), "the least sent rumours do not come first: \(counts)")
        for record in taken { timesSent[record.incarnation, default: 0] += 1 }
      }
      try expect(rumours.count <= limit, "\(rumours.count) rumours, with a limit of \(limit)")
      try expect(timesSent.values.allSatisfy { $0 <= transmissions }, "a rumour was sent over \(transmissions) times")
    }
    try expect(rumours.countedByHand == rumours.count, "\(rumours.count) rumours, counted \(rumours.countedByHand)")
  }

  /// Takes the rumours for one datagram. The input decides how many fit, and which are out of date by now.
  private static func fillDatagram(
    from rumours: inout RumourQueue, transmissions: Int, _ input: inout FuzzInput
  ) throws(BrokenRule) -> [Record] {
    let room = input.below(12)
    // One rumour in this many is out of date.
    let outdatedInterval = UInt64(2 + input.below(9))
    let countBefore = rumours.count
    var offered = 0
    let taken = rumours.take(
      transmissions: transmissions,
      record: { rumour in
        let isOutdated = rumour.incarnation % outdatedInterval == 1
        return isOutdated ? nil : rumour.aliveRecord
      },
      fits: { _ in
        offered += 1
        return offered <= room
      })
    try expect(taken.count <= room, "\(taken.count) rumours in room for \(room)")
    try expect(rumours.count <= countBefore, "taking grew the queue from \(countBefore) to \(rumours.count)")
    try expect(Set(taken.map(\.incarnation)).count == taken.count, "a rumour twice in one datagram")
    return taken
  }
}

/// A node, and the one member that fills and reads its list.
private struct PageReader {
  private var node: Node
  private let peer = Address(ipv4: 0x0A00_0002, port: 7946)
  private var now = Now(monotonic: Instant(microseconds: 0), wall: FuzzInput.wall)

  init(maximumMembers: Int) {
    var settings = Settings()
    settings.seeds = ["peer"]
    settings.maximumMembers = maximumMembers
    node = Node(
      identity: Identity(address: FuzzInput.node, name: "n", httpPort: 8080), settings: settings, seed: 3,
      key: SecretKey(low: 1, high: 2), now: now)
  }

  /// The peer responds to the node's join, and is a member from then on.
  mutating func joinPeer() {
    _ = node.handle(.timePassed, at: now)
    let effects = node.handle(.resolved(seed: 0, [peer], failure: nil), at: now)
    for case .send(let bytes, _) in effects {
      guard let request = try? Wire.decode(bytes, cluster: FuzzInput.cluster) else { continue }
      receive(message(.ack, nonce: request.nonce, [record(of: peer)]))
    }
  }

  /// Announces each record, and copies of it in the following subnets, so that a short input can fill many pages.
  mutating func announce(_ records: [Record], extraCopies: Int) {
    for record in records {
      for offset in 0...UInt64(extraCopies) {
        var record = record
        record.address.low &+= offset << 8
        if record.address != peer { announce(record) }
      }
    }
  }

  /// The peer announces a member, which acknowledges the ping that follows. The ack makes the member alive, so the peer
  /// then repeats any other state.
  private mutating func announce(_ record: Record) {
    let effects = receive(message(.gossip, [record]))
    for case .send(let bytes, to: record.address) in effects {
      guard let request = try? Wire.decode(bytes, cluster: FuzzInput.cluster) else { continue }
      var ack = message(.ack, nonce: request.nonce, [record])
      ack.sender.address = record.address
      ack.sender.incarnation = record.incarnation
      ack.rumours[0].state = .alive
      ack.rumours[0].accuser = nil
      receive(ack)
    }
    if record.state != .alive { receive(message(.gossip, [record])) }
  }

  /// The members whose bucket has another digest than in `buckets`, except for the node and the peer.
  private func members(differingFrom buckets: [UInt64]) -> [Address] {
    let members = node.context.members
    // A pull may have fewer digests than there are buckets. Each digest is then the sum of several buckets.
    var ownBuckets = [UInt64](repeating: 0, count: buckets.count)
    for bucket in 0..<Wire.bucketCount { ownBuckets[bucket % buckets.count] &+= members.buckets[bucket] }
    let addresses = (0..<members.count).map { members[$0].address }
    return addresses.filter { address in
      guard address != peer, address != FuzzInput.node else { return false }
      let bucket = Membership.bucket(of: address) % buckets.count
      return ownBuckets[bucket] != buckets[bucket]
    }
  }

  /// Pulls all pages, and checks that they list exactly the members of the differing buckets.
  mutating func checkPages(_ buckets: [UInt64]) throws(BrokenRule) {
    var expected = members(differingFrom: buckets)
    var found: [Address] = []
    var after: Address?
    for page in 0... {
      try expect(page <= expected.count + 1, "pages without end")
      let response = try self.page(after: after, buckets)
      found += response.records
      guard response.more else { break }
      guard let last = response.records.last else { throw BrokenRule("an empty page says that there is more") }
      after = last
    }
    let others = found.filter { $0 != FuzzInput.node && $0 != peer }
    // In a large cluster, a newcomer gets only one contiguous part of the list. A newcomer knows only itself and its
    // seed, so at most two of its buckets are filled.
    let isNewcomer = buckets.count(where: { $0 != 0 }) <= 2
    if isNewcomer, node.memberCount > node.settings.smallCluster {
      let fromFirstReceived = expected.drop { $0 != others.first }
      expected = Array(fromFirstReceived.prefix(others.count))
    }
    try expect(others == expected, "\(expected.count) members, and \(others.count) in pages")
  }

  /// One page, and whether there are more.
  private mutating func page(
    after: Address?, _ buckets: [UInt64]
  ) throws(BrokenRule) -> (records: [Address], more: Bool) {
    var request = message(.pull(after: after, buckets: buckets), nonce: 99, [])
    // A response may not exceed its request, so pulls are padded. Pulls with fewer digests are for small paths.
    request.paddedSize = buckets.count < Wire.bucketCount ? Wire.safePlainSize : Wire.maximumPlainSize
    let size = Wire.encode(request, cluster: FuzzInput.cluster).count
    for case .send(let bytes, to: peer) in receive(request) {
      try expect(bytes.count <= size, "\(bytes.count) bytes in response to \(size)")
      guard let response = try? Wire.decode(bytes, cluster: FuzzInput.cluster), response.nonce == request.nonce,
        case .page(let more) = response.body
      else { continue }
      return (response.rumours.map(\.address), more)
    }
    throw BrokenRule("a pull got no response")
  }

  @discardableResult
  private mutating func receive(_ message: Message) -> [Effect] {
    node.handle(.received(Wire.encode(message, cluster: FuzzInput.cluster), from: peer), at: now)
  }

  private func message(_ body: Message.Body, nonce: UInt64 = 0, _ records: [Record]) -> Message {
    var sender = Message.Sender(address: peer, incarnation: FuzzInput.wall)
    sender.cookie = FuzzInput.cookie
    return Message(sender: sender, stamp: .initial, digest: 1, nonce: nonce, body: body, rumours: records)
  }

  private func record(of address: Address) -> Record {
    Record(address: address, incarnation: FuzzInput.wall, state: .alive, name: "p", httpPort: 8080)
  }
}

extension RumourQueue {
  /// The count, found by taking everything.
  fileprivate var countedByHand: Int {
    var copy = self
    let records = copy.take(transmissions: 0, record: { $0.aliveRecord }, fits: { _ in true })
    return records.count
  }
}

extension Rumour {
  fileprivate var aliveRecord: Record {
    Record(address: address, incarnation: incarnation, state: .alive, name: "", httpPort: 0)
  }
}
