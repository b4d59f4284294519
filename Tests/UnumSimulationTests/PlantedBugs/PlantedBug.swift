// Bugs that somebody might write, each with the rule that must find it: what a bug consists of, and the tools to make
// one.
//
// They change what goes into a node and what comes out of it, so that the core need not change. A bug inside shows at
// this boundary anyway, or it would not be one. A bug that needs a place is on host 2 of four.

import UnumCore
import UnumSimulation

/// One bug.
struct PlantedBug: Sendable {
  /// The mistake in the code.
  var name: String
  /// The rule that finds it.
  var rule: ViolationError.Rule
  /// The faults and the load that expose it.
  var kinds: [FaultKind]
  /// How long the faults last.
  var faults: Duration
  /// The hosts that have a disk.
  var disks: [Int]
  /// Whether nodes forget the dead within seconds, and the trial waits for that.
  var forgets: Bool
  /// Whether the hosts take only encrypted datagrams.
  var isEncrypted: Bool
  /// Whether the hosts know how many they are.
  var hasSize: Bool
  /// Who votes; nil without voters.
  var roles: ConsensusRoles?
  /// Whether no other rule finds the bug.
  var isFoundByNoOther: Bool
  /// Makes a fresh mutation for each run, because bugs have state.
  var make: @Sendable () -> Mutation

  init(
    _ name: String, _ rule: ViolationError.Rule, under kinds: [FaultKind] = [.writes, .notifies],
    for faults: Duration = .seconds(8), forgets: Bool = false, onDisk: Bool = false, isEncrypted: Bool = false,
    hasSize: Bool = false, onlyIt: Bool = false,
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) {
    self.name = name
    self.rule = rule
    self.kinds = kinds
    self.faults = faults
    self.forgets = forgets
    self.isEncrypted = isEncrypted
    self.hasSize = hasSize
    disks = onDisk ? [PlantedBug.place] : []
    isFoundByNoOther = onlyIt
    make = {
      var mutation = Mutation()
      plant(&mutation)
      return mutation
    }
  }

  /// The run of a seed. It is short, and so is its bound on settling, because a cluster that does not settle takes all
  /// of that.
  func trial(_ seed: UInt64) -> Trial {
    var trial = Trial(seed: seed, hosts: PlantedBug.hosts, kinds: kinds, faults: faults)
    trial.settings.pullBackoff = .seconds(3)
    trial.settings.contactInterval = .milliseconds(500)
    trial.settings.maximumLocalHealth = 2
    trial.disks = disks
    trial.roles = roles
    if isEncrypted { trial.keys = KeyRing([.first]) }
    if hasSize { trial.settings.size = PlantedBug.hosts }
    if forgets { trial.settings.tombstoneLifetime = .seconds(5) }
    return trial
  }

  static let hosts = 4
  /// The host that has the bug.
  static let place = 2
  static let all: [PlantedBug] =
    ValueBugs.all + DiskBugs.all + DatagramBugs.all + MemberBugs.all + VoterBugs.all
    + TimerBugs.all
}

// MARK: What bugs are made with

/// The cluster of all bugs that need no voters.
let plainCluster = Hash.of(Settings().cluster)

/// The cookies on members' datagrams to one host. A bug that trusts unverified peers uses them to pass one off as a
/// member.
struct SeenCookies {
  private var ofMembers: [Address: UInt64] = [:]

  /// Notes a member's own datagram, and says what marks those of this address.
  mutating func cookie(of address: Address, after event: Event) -> UInt64 {
    if let (message, from) = event.message, from == message.sender.address, Host.slot(of: from) != nil {
      ofMembers[from] = message.sender.cookie
    }
    return ofMembers[address] ?? 0
  }
}

extension Effect {
  var isPublish: Bool { if case .publish = self { true } else { false } }
  var isCompletion: Bool { if case .complete = self { true } else { false } }
  var isSend: Bool { if case .send = self { true } else { false } }
}

extension Event {
  var isReceived: Bool { if case .received = self { true } else { false } }
  /// The datagram's message and source; nil for other events and for bytes that are not a message.
  var message: (message: Message, from: Address)? {
    guard case .received(let bytes, let from) = self else { return nil }
    return (try? Wire.decode(bytes, cluster: plainCluster)).map { ($0, from) }
  }
  /// A datagram from outside the cluster.
  var unverifiedPeer: (bytes: [UInt8], address: Address)? {
    guard case .received(let bytes, let from) = self, Host.slot(of: from) == nil else { return nil }
    return (bytes, from)
  }

  /// The same datagram with different content and a correct checksum.
  func rewritten(from source: Address? = nil, in cluster: UInt64 = plainCluster, _ change: (inout Message) -> Void)
    -> Event
  {
    guard case .received(let bytes, let from) = self, let original = try? Wire.decode(bytes, cluster: cluster) else {
      return self
    }
    var message = original
    change(&message)
    guard message != original || source != nil else { return self }
    return .received(Wire.encode(message, cluster: cluster), from: source ?? from)
  }
}

extension [Effect] {
  /// The same with other contents in the datagrams, and correct checksums.
  func rewritten(in cluster: UInt64 = plainCluster, _ change: (inout Message, _ to: Address) -> Void) -> [Effect] {
    map { effect in
      guard case .send(let bytes, let to) = effect, let original = try? Wire.decode(bytes, cluster: cluster) else {
        return effect
      }
      var message = original
      change(&message, to)
      return message == original ? effect : .send(Wire.encode(message, cluster: cluster), to: to)
    }
  }
}

extension Mutation {
  /// What one host's effects become.
  mutating func plant(on place: Int = PlantedBug.place, _ change: @escaping (Event, [Effect]) -> [Effect]) {
    effects = { host, event, effects in host == place ? change(event, effects) : effects }
  }

  /// Changes the settings that every process starts with.
  mutating func plant(setting change: @escaping (inout Settings) -> Void) {
    settings = { _, settings in
      var settings = settings
      change(&settings)
      return settings
    }
  }

  /// Changes the receipts that one host gives.
  mutating func plant(receipt change: @escaping (inout Receipt) -> Void) {
    plant { _, effects in
      effects.map { effect in
        guard case .complete(let request, .copied(var receipt)) = effect else { return effect }
        change(&receipt)
        return .complete(request, .copied(receipt))
      }
    }
  }

  /// Makes each host send this to the first one at these intervals, from its fourth second until this age. Nobody can
  /// read it, so only its number does harm.
  mutating func chatter(every interval: Duration, kind body: Message.Body, until age: Duration) {
    var (now, next, end): ([Int: Instant], [Int: Instant], [Int: Instant]) = ([:], [:], [:])
    let sender = Message.Sender(address: Host.address(inSlot: 1), incarnation: 1)
    let bytes = Wire.encode(Message(sender: sender, stamp: .initial, digest: 0, body: body), cluster: plainCluster)
      .dropLast()
    clock = { host, clock in
      now[host] = clock.monotonic
      if next[host] == nil { (next[host], end[host]) = (clock.monotonic + .seconds(3), clock.monotonic + age) }
      return clock
    }
    deadline = { host, deadline in min(deadline, next[host] ?? deadline) }
    effects = { host, _, effects in
      guard let now = now[host], next[host] ?? .distantFuture <= now else { return effects }
      next[host] = now < end[host] ?? now ? now + interval : .distantFuture
      return host == 0 ? effects : effects + [.send(Array(bytes), to: Host.address(inSlot: 0))]
    }
  }

  /// Changes what one host receives.
  mutating func plant(on place: Int = PlantedBug.place, hearing change: @escaping (Event) -> Event?) {
    event = { host, event in host == place ? change(event) : event }
  }
}
