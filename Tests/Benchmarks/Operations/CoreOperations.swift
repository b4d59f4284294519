// The core's frequent operations, on one node whose members exist only as records: what a datagram, a write and a
// change of a member cost a node, with the datagrams that it relays.
//
// The node's own tickers are set to an hour, so that the counts do not include probes that happen to fall between two
// operations. Each operation's effects are checked, because a node that did nothing would look cheapest.
//
// A stamp is a value with its generation.

import UnumCore

/// One real node, whose members are played by this code.
struct CoreOperations {
  private var node: Node
  private var time = Instant(microseconds: 1)
  private let members: [Address]
  /// Datagrams that the node has sent so far.
  private var sent = 0

  /// The wall clock at the start, in microseconds since 1970.
  private static let wall: UInt64 = 1_800_000_000_000_000
  /// The incarnation with which all members begin.
  private static let firstIncarnation = wall - 1_000_000
  /// Each operation is pushed to four members in each of three rounds.
  private static let pushesPerOperation = 12
  /// This many records fit into one datagram, with room to spare.
  private static let recordsPerDatagram = 20
  /// The time between two operations. It lets all rounds of pushes finish, and keeps the node below its rate limit.
  private static let operationInterval: Duration = .milliseconds(200)

  /// A node with this many members besides itself. It has relayed all news of them before it is used.
  private init(members count: Int) {
    var settings = Settings()
    settings.firstStampTimeout = .zero
    // Otherwise the node would delay meeting members and pushing, as it does in a large cluster.
    settings.smallCluster = .max
    settings.newsRate = settings.pushRate
    settings.reportInterval = .zero
    settings.period = .seconds(3600)
    settings.notifyInterval = .seconds(3600)
    settings.reportSpacing = .seconds(3600)
    settings.mismatchGrace = .seconds(3600)

    members = (1...count).map { Address(ipv4: 0x0A01_0000 + UInt32($0), port: 7946) }
    let own = Identity(address: Address(ipv4: 0x0A00_0001, port: 7946), name: "self", httpPort: 8080)
    let key = SecretKey(low: 1, high: 2)
    let now = Now(monotonic: time, wall: Self.wall)
    node = Node(identity: own, settings: settings, seed: 1, key: key, now: now)
    handle(.timePassed)
    join()
  }

  /// The first member joins, and then announces the others.
  private mutating func join() {
    let first = Self.record(members[0])
    var pingNonce: UInt64?
    let contact = Self.datagram(from: members[0], .join, wantsIntroduction: true, rumours: [first])
    let effects = handle(.received(contact, from: members[0]))
    for case .send(let bytes, let destination) in effects where destination == members[0] {
      guard let message = try? Wire.decode(bytes, cluster: Self.cluster) else { continue }
      if case .ping = message.body { pingNonce = message.nonce }
    }
    guard let pingNonce else { fatalError("the node did not ping the newcomer") }
    receive(.ack, nonce: pingNonce, rumours: [first])

    for start in stride(from: 1, to: members.count, by: Self.recordsPerDatagram) {
      let end = min(start + Self.recordsPerDatagram, members.count)
      meet(members[start..<end])
    }

    // Drain the rumour queue: every ack carries rumours, until each has been sent often enough.
    let own = node.identity.address
    for _ in 0..<members.count { receive(.ping(target: own), nonce: 1) }
    advanceTime(by: .seconds(10))
    let listed = node.status(at: now).members.count
    guard listed == members.count + 1 else { fatalError("\(listed) members instead of \(members.count + 1)") }
  }

  /// The first member announces others, and each acknowledges the ping that follows.
  private mutating func meet(_ others: ArraySlice<Address>) {
    let announcement = Self.datagram(from: members[0], .gossip, rumours: others.map { Self.record($0) })
    let effects = handle(.received(announcement, from: members[0]))
    for case .send(let bytes, let address) in effects {
      guard let request = try? Wire.decode(bytes, cluster: Self.cluster),
        request.body == .ping(target: address)
      else { continue }
      let ack = Self.datagram(from: address, .ack, nonce: request.nonce, rumours: [Self.record(address)])
      handle(.received(ack, from: address))
    }
  }

  // MARK: Operations

  /// Pings from a member, each of which is acknowledged.
  static func pings(_ count: Int, members: Int) {
    var core = CoreOperations(members: members)
    let before = core.sent
    let ping = datagram(from: core.members[0], .ping(target: core.node.identity.address), nonce: 1)
    for _ in 0..<count { core.handle(.received(ping, from: core.members[0])) }
    core.expectSent(count, since: before)
  }

  /// Greater stamps, each pushed to four members in three rounds.
  static func stamps(_ count: Int, members: Int) {
    let core = repeatOperation(count, members: members) { core, number in
      core.receive(.gossip, stamp: Stamp(generation: UInt64(number), value: 7))
    }
    guard core.node.stamp.generation == count else { fatalError("the node holds \(core.node.stamp)") }
  }

  /// Clients' writes, each pushed to four members in three rounds: the node has measured no loss yet, and so uses
  /// fan-out.
  static func writes(_ count: Int, members: Int) {
    let core = repeatOperation(count, members: members) { core, number in
      core.handle(.setRequested(Int64(number), RequestID(UInt64(number))))
    }
    guard core.node.stamp.value == count else { fatalError("the node holds \(core.node.stamp)") }
  }

  /// Restarts of members, one after another, as reported by the first member. Each is relayed like a write.
  static func changes(_ count: Int, members: Int) {
    let core = repeatOperation(count, members: members) { core, number in
      // Cycle through all members but the first, which is the reporter.
      let turn = (number - 1) % (core.members.count - 1)
      let member = core.members[1 + turn]
      core.receive(.gossip, rumours: [record(member, incarnation: firstIncarnation + UInt64(number))])
    }
    let restarted = core.node.status(at: core.now).members.filter {
      $0.address != core.node.identity.address && $0.incarnation > firstIncarnation
    }
    guard restarted.count == min(count, members - 1) else { fatalError("\(restarted.count) members changed") }
  }

  /// Runs an operation `count` times, numbered from one, and checks that the node pushed each.
  private static func repeatOperation(
    _ count: Int, members: Int, _ operation: (inout CoreOperations, Int) -> Void
  ) -> CoreOperations {
    var core = CoreOperations(members: members)
    let before = core.sent
    for number in 1...count {
      operation(&core, number)
      core.advanceTime(by: operationInterval)
    }
    core.expectSent(pushesPerOperation * count, since: before)
    return core
  }

  private func expectSent(_ count: Int, since before: Int) {
    guard sent - before == count else { fatalError("\(sent - before) datagrams sent instead of \(count)") }
  }

  // MARK: The node and its time

  private static let cluster = Hash.of(Settings().cluster)
  private var now: Now { Now(monotonic: time, wall: Self.wall + UInt64(time.microseconds)) }

  @discardableResult
  private mutating func handle(_ event: Event) -> [Effect] {
    let effects = node.handle(event, at: now)
    // A node that nobody pings asks every five seconds whether it can be reached; that is not part of any operation.
    for case .send(let bytes, _) in effects where bytes[Wire.kindOffset] != Message.Kind.join.rawValue { sent += 1 }
    return effects
  }

  /// Lets time pass, like a timer that is never late.
  private mutating func advanceTime(by duration: Duration) {
    let end = time + duration
    while node.nextDeadline <= end {
      time = max(time, node.nextDeadline)
      handle(.timePassed)
    }
    time = end
  }

  /// Gives the node a datagram from the first member. By default it carries the node's own stamp.
  private mutating func receive(
    _ body: Message.Body, nonce: UInt64 = 0, stamp: Stamp? = nil, rumours: [Record] = []
  ) {
    let bytes = Self.datagram(
      from: members[0], body, nonce: nonce, stamp: stamp ?? node.stamp, rumours: rumours)
    handle(.received(bytes, from: members[0]))
  }

  private static func record(_ address: Address, incarnation: UInt64 = firstIncarnation) -> Record {
    Record(address: address, incarnation: incarnation, state: .alive, name: "member", httpPort: 8080)
  }

  private static func datagram(
    from sender: Address, _ body: Message.Body, nonce: UInt64 = 1, stamp: Stamp = .initial,
    wantsIntroduction: Bool = false, rumours: [Record] = []
  ) -> [UInt8] {
    var message = Message(
      sender: Message.Sender(address: sender, incarnation: firstIncarnation, wantsIntroduction: wantsIntroduction),
      stamp: stamp,
      digest: 0, nonce: nonce, body: body, rumours: rumours)
    message.age.isKnown = true
    message.sender.cookie = 1
    if wantsIntroduction { message.paddedSize = Wire.introductionSize }
    return Wire.encode(message, cluster: cluster)
  }
}
