// A whole node, and a history that the fuzzer writes: datagrams of members and of unverified peers, responses to real
// requests of the node, clients, clocks that jump. After each event, the rules of a node are checked from outside.
//
// Checksums and the cluster's hash are correct, and responses carry the nonces of requests, or no input would ever get
// in. The simulation checks a cluster of honest nodes on a bad network; this is one node among liars.

@testable import UnumCore

/// The fuzz target `node`.
enum NodeTarget {
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    var history = NodeHistory(FuzzInput(bytes))
    try history.run()
  }
}

/// Feeds a node the events that the input describes, and checks the rules after each.
struct NodeHistory {
  private var input: FuzzInput
  private(set) var node: Node
  /// The monotonic clock and the wall clock, in microseconds.
  private var time: Int64 = 0
  private var wall = FuzzInput.wall
  private var rules: NodeRules
  private var requestCount: UInt64 = 0

  init(_ input: FuzzInput) {
    self.input = input
    let bits = self.input.byte()
    var settings = Settings()
    let seedCount = Int(bits.field(0...1))
    settings.seeds = Array(["a", "b", "c"].prefix(seedCount))
    if bits.isSet(3) { settings.maximumMembers = 4 }
    if bits.isSet(4) { settings.size = 3 }
    let now = Now(monotonic: Instant(microseconds: 0), wall: wall)
    node = Node(
      identity: Identity(address: FuzzInput.node, name: "n", httpPort: 8080), settings: settings, seed: UInt64(bits),
      key: SecretKey(low: 1, high: 2), now: now)
    rules = NodeRules(node)
  }

  /// Runs the whole history, and then lets enough time pass for every request to complete.
  mutating func run() throws(BrokenRule) {
    try runDueTimers()
    while !input.isEmpty {
      try handle(try nextEvent())
      try runDueTimers()
    }
    for _ in 0..<NodeHistory.maximumQuietDeadlines {
      guard rules.hasPendingRequests else { break }
      try advanceToDeadline()
    }
    try expect(!rules.hasPendingRequests, "a client never got a result")
    let listed = node.status(at: now).members.count
    try expect(listed <= max(node.settings.maximumMembers, 1), "\(listed) members")
  }

  /// Enough deadlines for a write to complete that arrived just after the start. A busy node has hundreds a second.
  private static let maximumQuietDeadlines = 4000

  private var now: Now { Now(monotonic: Instant(microseconds: time), wall: wall) }

  private mutating func handle(_ event: Event) throws(BrokenRule) {
    let before = NodeRules.Before(event, node)
    let effects = node.handle(event, at: now)
    try rules.check(event, before, effects: effects, node)
  }

  /// Wakes the node until its deadline is in the future. That may take a few wake-ups, because its parts take turns.
  private mutating func runDueTimers() throws(BrokenRule) {
    for _ in 0..<16 {
      guard node.nextDeadline.microseconds <= time else { return }
      try handle(.timePassed)
    }
    throw BrokenRule("a deadline that does not move: \(node.nextDeadline.microseconds) at \(time)")
  }

  private mutating func advanceToDeadline() throws(BrokenRule) {
    time = max(time, node.nextDeadline.microseconds)
    try handle(.timePassed)
    try runDueTimers()
  }

  /// Nine thousand years in microseconds.
  private static let lastTime: Int64 = 1 << 58

  private mutating func nextEvent() throws(BrokenRule) -> Event {
    switch input.below(16) {
    case 0:
      let milliseconds = Int64(input.byte())
      time += milliseconds * 1000
      return .timePassed
    case 1:
      for _ in 0..<input.below(32) { try advanceToDeadline() }
      return .timePassed
    case 2:
      let jump: Int64 = 1 << input.below(58)
      time = min(time + jump, NodeHistory.lastTime)
      return .timePassed
    case 3:
      wall = input.number(near: FuzzInput.wall)
      return .timePassed
    case 4:
      let noise = input.take(input.below(64))
      return .received(noise, from: input.address())
    case 5:
      // The factor lets one byte choose a length of up to 1,275 bytes.
      let body = input.take(Int(input.byte()) * 5)
      return .received(Wire.framed(body), from: input.address())
    case 6, 7, 8: return datagram(nonce: nil)
    case 9, 10, 11: return response()
    case 12:
      requestCount += 1
      return .writeRequested(write(input.integer()), RequestID(requestCount))
    case 13:
      requestCount += 1
      let stamp = input.stamp(near: wall)
      // A notify has no age and no clock, so their bytes say whether it is a member's, and with which provenance.
      let times = input.times(near: wall)
      let provenance = times.age.isKnown ? FuzzInput.provenance(from: times.clock) : nil
      return .notified(stamp, by: input.name(), RequestID(requestCount), provenance: provenance)
    case 14:
      let addresses = (0..<input.below(20)).map { _ in input.address() }
      // The node has at most three seeds, so the indices -1 and 3 are always out of range.
      let seedIndex = input.below(5) - 1
      return .resolved(seed: seedIndex, addresses, failure: addresses.isEmpty ? "no" : nil)
    default: return unusualEvent()
    }
  }

  /// A write of this value. Its options are derived from the value, so that they consume no input.
  private func write(_ value: Int64) -> Write {
    let bits = UInt8(truncatingIfNeeded: value)
    let changes: [Write.Change] = [
      .set(value), .setTimed(value, for: .seconds(1), then: 0), .setTimed(value, for: .seconds(1), then: nil),
      .setBit(0, to: true),
    ]
    let goals: [CopyGoal?] = [nil, .count(2), .majority, .all]
    return Write(changes[Int(bits.field(0...1))], waitFor: goals[Int(bits.field(2...3))], isForced: bits.isSet(4))
  }

  private mutating func unusualEvent() -> Event {
    switch input.below(8) {
    case 0, 1: .connectionEnded(input.address())
    case 2: .statusRequested
    case 3: .alarmsChanged(AlarmSet(rawValue: UInt32(input.byte()) << 8))  // Any of alarms 8 to 15.
    case 4: notifyResponse()
    case 5: .dialCompleted(input.address(), isOpen: input.flag())
    case 6: .leaveRequested
    default: .moved(to: Identity(address: input.address(), name: "n", httpPort: 8080))
    }
  }

  /// A member's own response to a notify, which counts whether the member is active or dead.
  private mutating func notifyResponse() -> Event {
    let member = input.address()
    return .notifyDelivered(member, receiver: member)
  }

  /// A datagram from some member, mostly from its own address.
  private mutating func datagram(nonce: UInt64?) -> Event {
    let sender = input.address()
    let source = input.chance(in256: 200) ? sender : input.address()
    let message = input.message(from: sender, nonce: nonce, near: wall)
    return .received(encoded(message), from: source)
  }

  /// A response to a recent request of the node, mostly honest.
  private mutating func response() -> Event {
    guard !rules.sentRequests.isEmpty else { return datagram(nonce: nil) }
    let request = input.pick(rules.sentRequests.reversed())
    guard input.chance(in256: 200) else { return datagram(nonce: request.nonce) }
    var message = input.message(from: request.to, nonce: request.nonce, near: wall)
    // Now and then the response names another sender, as that of a seed may.
    if input.byte() > 240 { message.sender.address = input.address() }
    switch request.body {
    case .ping, .join: if input.chance(in256: 160) { message.body = .ack }
    case .pingRequest(let target, _):
      message.body = input.flag() ? .indirectAck(target: target, incarnation: FuzzInput.wall) : .nack
    case .pull: message.body = .page(more: input.flag())
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice, .consensus: break
    }
    if input.chance(in256: 200) {
      let sender = message.sender
      let ownRecord = Record(
        address: sender.address, incarnation: sender.incarnation, state: .alive, name: "m", httpPort: 8080)
      message.rumours.insert(ownRecord, at: 0)
    }
    return .received(encoded(message), from: request.to)
  }

  /// The encoded message, without the records that do not fit.
  private func encoded(_ message: Message) -> [UInt8] {
    var message = message
    while Wire.totalSize(of: message) > Wire.maximumPlainSize { message.rumours.removeLast() }
    return Wire.encode(message, cluster: FuzzInput.cluster)
  }
}
