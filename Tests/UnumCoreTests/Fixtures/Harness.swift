// A few whole nodes on a perfect network, for tests of what they do together. A datagram takes a millisecond unless a
// link is cut. Random faults, and invariants after each step, belong to the simulation.

import Testing

@testable import UnumCore

/// Nodes by name, and the network between them.
struct Harness {
  /// One node, running or not.
  struct Host {
    var name: String
    var node: Node
    var isRunning = true
    /// Stopped, as by SIGSTOP: datagrams wait, and deadlines pass.
    var isPaused = false
    /// The datagrams that arrived while the node was paused.
    fileprivate var socketBuffer: [Datagram] = []
    /// Microseconds that are added to the wall clock.
    var clockError: Int64 = 0
    var restarts: UInt64 = 0
    var seeds: [String]
    /// Nil until the node first stores its votes. A sync takes no time, unless the disk hangs.
    var disk: Disk?
    var isDiskHung = false

    var address: Address { node.identity.address }
  }

  /// The contents of a voter's disk.
  struct Disk {
    var votes: VoterRecord
    var stamp: Stamp
  }

  /// An effect, with its time and the name of its node.
  struct LogEntry {
    var at: Int64
    var name: String
    var effect: Effect
  }

  fileprivate struct Datagram {
    var arrival: Int64
    var bytes: [UInt8]
    var from: Address
    var to: Address
  }

  /// One direction of the path between two nodes.
  private struct Link: Hashable {
    var from: String
    var to: String
  }

  /// The one-way delay of a datagram, in microseconds.
  private static let latency: Int64 = 1000

  /// The port that stands for a real node's short-lived sockets.
  private static let shortLivedPort: UInt16 = 50_000

  private(set) var hosts: [Host] = []
  /// Microseconds since the start.
  private(set) var time: Int64 = 0
  private(set) var log: [LogEntry] = []
  private var cutLinks: Set<Link> = []
  private var inFlight: [Datagram] = []
  private var requestCount: UInt64 = 0
  private var livelock = LivelockDetector(maximumEvents: 10_000)
  /// Changes the settings of nodes that start from now on.
  var configure: (inout Settings) -> Void = { _ in }
  /// The nodes whose firewall drops what arrives at the gossip port. Their joins leave from a short-lived port.
  var closedPorts: Set<String> = []
  /// For each name of a load balancer, the node that it leads to.
  var balancers: [String: String] = [:]

  private func now(clockError: Int64) -> Now {
    let wall = Int64(NodeFixture.wall) + time + clockError
    return Now(monotonic: Instant(microseconds: time), wall: UInt64(max(wall, 1)))
  }

  private func index(_ name: String) -> Int { hosts.firstIndex { $0.name == name }! }
  subscript(name: String) -> Node { hosts[index(name)].node }
  func disk(of name: String) -> Disk? { hosts[index(name)].disk }

  /// Node "a" has the number 1, node "b" the number 2, and so on.
  static func number(of name: String) -> Int { Int(name.utf8.first! - UInt8(ascii: "a")) + 1 }

  /// Node "a" is at 10.0.0.1, and so on, even before it starts.
  static func address(_ name: String) -> Address { Address(ipv4: 0x0A00_0000 + UInt32(number(of: name)), port: 7946) }

  /// The identity that a node gives an empty disk. It differs at each restart.
  static func diskIdentity(of name: String, restarts: UInt64) -> UInt64 { address(name).low &+ (restarts << 32) }

  func status(of name: String, on observer: String) -> MemberStatus? {
    let member = status(on: observer).members.first { $0.address == Harness.address(name) }
    return member?.status
  }

  func status(on observer: String) -> StatusSnapshot {
    let host = hosts[index(observer)]
    return host.node.status(at: now(clockError: host.clockError))
  }

  /// The effects of all nodes, from this position in the log on.
  func effects(since position: Int) -> [Effect] { log[position...].map(\.effect) }

  // MARK: Actions

  /// Starts a node, or restarts it on its disk.
  mutating func start(_ name: String, seeds: [String] = [], clockError: Int64 = 0) {
    if let index = hosts.firstIndex(where: { $0.name == name }) {
      hosts[index].restarts += 1
      hosts[index].clockError = clockError
      hosts[index].seeds = seeds
      hosts[index].isRunning = true
      hosts[index].node = makeNode(name, seeds: seeds, restarts: hosts[index].restarts, clockError: clockError)
    } else {
      let node = makeNode(name, seeds: seeds, restarts: 0, clockError: clockError)
      hosts.append(Host(name: name, node: node, clockError: clockError, seeds: seeds))
    }
    handle(name, .timePassed)
  }

  /// Starts these nodes. The first one is the seed of the others.
  mutating func startCluster(_ names: [String]) {
    start(names[0])
    for name in names.dropFirst() { start(name, seeds: [names[0]]) }
  }

  private func makeNode(_ name: String, seeds: [String], restarts: UInt64, clockError: Int64) -> Node {
    var settings = Settings()
    settings.seeds = seeds
    // Members are monitored over TCP, which this network does not have.
    settings.monitoredMembers = 0
    configure(&settings)

    let emptyDisk = Disk(
      votes: VoterRecord(identity: Harness.diskIdentity(of: name, restarts: restarts)),
      stamp: settings.voters?.initial ?? .initial)
    let host = hosts.first { $0.name == name }
    let disk = host?.disk ?? emptyDisk
    let address = Harness.address(name)
    // The arbitrary factor gives each start of each node its own seed.
    let randomSeed = address.low &* 7919 &+ restarts
    return Node(
      identity: Identity(address: address, name: name, httpPort: 8080), settings: settings,
      seed: randomSeed, key: SecretKey(low: address.low, high: restarts), now: now(clockError: clockError),
      restored: disk.stamp, votes: disk.votes)
  }

  mutating func crash(_ name: String) { hosts[index(name)].isRunning = false }
  mutating func wipe(_ name: String) { hosts[index(name)].disk = nil }
  mutating func mount(_ disk: Disk?, on name: String) { hosts[index(name)].disk = disk }
  mutating func hangDisk(of name: String) { hosts[index(name)].isDiskHung = true }
  mutating func pause(_ name: String) { hosts[index(name)].isPaused = true }

  /// Resumes a paused node. It reads the datagrams in its socket before it runs its timers.
  mutating func resume(_ name: String) {
    let index = index(name)
    hosts[index].isPaused = false
    let buffered = hosts[index].socketBuffer
    hosts[index].socketBuffer = []
    for datagram in buffered { handle(index, .received(datagram.bytes, from: datagram.from)) }
    handle(index, .timePassed)
  }

  mutating func set(_ name: String, _ value: Int64) {
    requestCount += 1
    handle(name, .setRequested(value, RequestID(requestCount)))
  }

  mutating func handle(_ name: String, _ event: Event) { handle(index(name), event) }

  /// Cuts or heals the links between two sides, both ways.
  mutating func link(_ left: [String], _ right: [String], isCut: Bool) {
    for one in left {
      for other in right {
        let bothWays = [Link(from: one, to: other), Link(from: other, to: one)]
        if isCut {
          cutLinks.formUnion(bothWays)
        } else {
          cutLinks.subtract(bothWays)
        }
      }
    }
  }

  private mutating func handle(_ index: Int, _ event: Event) {
    let effects = hosts[index].node.handle(event, at: now(clockError: hosts[index].clockError))
    var didStore = false
    for effect in effects {
      log.append(LogEntry(at: time, name: hosts[index].name, effect: effect))
      switch effect {
      case .send(let bytes, let destination):
        send(bytes, from: source(of: bytes, from: hosts[index], to: destination), to: destination)
      case .resolve(let seedIndex):
        let address = Harness.address(hosts[index].seeds[seedIndex])
        handle(index, .resolved(seed: seedIndex, [address], failure: nil))
      case .storeVotes(let votes, let stamp, _):
        guard !hosts[index].isDiskHung else { continue }
        hosts[index].disk = Disk(votes: votes, stamp: stamp)
        didStore = true
      case .left: hosts[index].isRunning = false
      case .notify, .keepConnections, .dial, .publish, .retract, .accepted, .complete, .publishState, .report, .store,
        .publishMembers, .publishStatus, .confirmFresh:
        break
      }
    }
    if didStore { handle(index, .stored) }
  }

  private func source(of bytes: [UInt8], from host: Host, to destination: Address) -> Address {
    guard closedPorts.contains(host.name), DatagramPreview(bytes)?.kind == .join else { return host.address }
    if host.node.context.isActive(destination) { return host.address }
    return host.address.with(port: Harness.shortLivedPort)
  }

  private mutating func send(_ bytes: [UInt8], from source: Address, to destination: Address) {
    inFlight.append(Datagram(arrival: time + Harness.latency, bytes: bytes, from: source, to: destination))
  }

  /// Injects a datagram. It has a valid cookie only if its source is the node that it names as its sender.
  mutating func forge(_ message: Message, from source: Address, to name: String) {
    let destination = Harness.address(name)
    var message = message
    message.sender.cookie = 0
    if source == message.sender.address, let sender = hosts.first(where: { $0.address == source }) {
      message.sender.cookie = sender.node.cookie(for: destination)
    }
    send(Wire.encode(message, cluster: NodeFixture.cluster), from: source, to: destination)
  }

  // MARK: Time

  /// Runs all nodes for `duration`, and returns their effects.
  @discardableResult
  mutating func run(_ duration: Duration) -> ArraySlice<LogEntry> {
    let logStart = log.count
    let end = time + duration.microseconds
    while step(until: end) {}
    time = end
    return log[logStart...]
  }

  /// Runs until `condition` holds. Returns false if that takes longer than `duration`.
  mutating func run(atMost duration: Duration, until condition: (Harness) -> Bool) -> Bool {
    let end = time + duration.microseconds
    while !condition(self) {
      guard step(until: end) else { return false }
    }
    return true
  }

  /// Handles the next datagram or deadline; a datagram wins a tie. Returns false if nothing is due by `end`.
  private mutating func step(until end: Int64) -> Bool {
    livelock.countEvent(at: time)
    guard !livelock.isDetected else { return false }

    let running = hosts.indices.filter { hosts[$0].isRunning && !hosts[$0].isPaused }
    let nextHost = running.min { hosts[$0].node.nextDeadline < hosts[$1].node.nextDeadline }
    var deadline = Int64.max
    if let nextHost { deadline = max(hosts[nextHost].node.nextDeadline.microseconds, time) }

    // All datagrams have the same latency, so the first one sent arrives first.
    if let datagram = inFlight.first, datagram.arrival <= min(deadline, end) {
      inFlight.removeFirst()
      time = max(time, datagram.arrival)
      deliver(datagram)
      return true
    }
    guard let nextHost, deadline <= end else { return false }
    time = deadline
    handle(nextHost, .timePassed)
    return true
  }

  /// The index of the host that receives datagrams to this address; nil if they are lost.
  private func receiver(at address: Address) -> Int? {
    if let balancer = balancers.first(where: { Harness.address($0.key) == address }) { return index(balancer.value) }
    return hosts.firstIndex { host in
      if host.address == address { return !closedPorts.contains(host.name) }
      return host.address.with(port: Harness.shortLivedPort) == address
    }
  }

  private mutating func deliver(_ datagram: Datagram) {
    guard let target = receiver(at: datagram.to), hosts[target].isRunning else { return }
    let sender = hosts.first { $0.address == datagram.from }
    if let sender, cutLinks.contains(Link(from: sender.name, to: hosts[target].name)) { return }

    if hosts[target].isPaused {
      hosts[target].socketBuffer.append(datagram)
    } else {
      handle(target, .received(datagram.bytes, from: datagram.from))
    }
  }
}
