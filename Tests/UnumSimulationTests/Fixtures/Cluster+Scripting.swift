// Steps for tests that bring a cluster into one exact situation, which random faults would reach only by rare luck.
//
// A host is a simulated machine, known by its number. Nodes are "acquainted" if each lists exactly the running nodes as
// active. A `Mutation` is a set of hooks that see, and may change, what goes into a node and what comes out.

import UnumCore

@testable import UnumSimulation

extension Cluster {
  // MARK: Building clusters

  /// A cluster whose nodes have joined each other, and accept writes.
  static func settled(hosts: Int, settings: Settings = Settings(), disks: [Int] = []) -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, hosts: hosts)
    configuration.settings = settings
    configuration.disks = disks
    var cluster = Cluster(configuration)
    cluster.run(for: settings.period * 10)
    return cluster
  }

  /// A settled cluster that knows its size. The first three hosts are the seeds of all.
  static func sized(hosts: Int, hasDisks: Bool = false, clockOffsets: [Duration] = [], seed: UInt64 = 1) -> Cluster {
    var configuration = ClusterConfiguration(seed: seed, seeds: Array(repeating: .hosts(0, 1, 2), count: hosts))
    configuration.settings.size = hosts
    configuration.disks = hasDisks ? Array(0..<hosts) : []
    configuration.clockOffsets = clockOffsets
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(8))
    return cluster
  }

  /// A cluster whose members know each other from the start, after it has run for `warmUp`.
  static func acquainted(
    hosts: Int, settings: Settings = .withoutReports, conditions: NetworkConditions = .lan, seed: UInt64 = 1,
    warmUp: Duration = .seconds(3)
  ) -> Cluster {
    var cluster = Cluster(seed: seed, conditions: conditions)
    cluster.startAcquainted(hosts, settings: settings)
    cluster.run(for: warmUp)
    return cluster
  }

  /// Like `acquainted`, but without the rules whose cost is quadratic in the number of hosts. After the default
  /// warm-up, members no longer count as new.
  static func large(hosts: Int, settings: Settings = .withoutReports, warmUp: Duration = .seconds(11)) -> Cluster {
    var cluster = Cluster(seed: 1)
    cluster.checkOnlyStampsAndLoad()
    cluster.startAcquainted(hosts, settings: settings)
    cluster.run(for: warmUp)
    return cluster
  }

  /// Adds hosts without starting them. Host 0 is the seed of the others.
  mutating func addHosts(_ count: Int, settings: Settings = Settings()) {
    for seeds in ClusterConfiguration.joiningFirst(count) { addHost(seeds: seeds, settings: settings) }
  }

  mutating func startProcesses(on hosts: some Sequence<Int>) {
    for host in hosts { perform(.start(host)) }
  }

  /// A client's plain write.
  mutating func write(_ value: Int64, on host: Int) { perform(.set(host, value)) }

  // MARK: Observing

  /// The value that each host published last.
  var values: [Int64] { hosts.indices.map { stamp(of: $0).value } }

  /// The distinct stamps of the running nodes.
  var distinctStamps: Set<Stamp> { Set(running.map { stamp(of: $0) }) }

  /// The distinct values of the running nodes.
  var distinctValues: Set<Int64> { Set(distinctStamps.map(\.value)) }

  /// Runs until all nodes list each other, a rule is broken, or the timeout has passed. Returns the time taken.
  @discardableResult
  mutating func runUntilAcquainted(checkingEvery interval: Duration, timeout: Duration) -> Duration {
    let start = time
    while !isAcquainted, violation == nil, time - start < timeout { run(for: interval) }
    return time - start
  }

  /// From now on, calls `observe` for each datagram that a node sends.
  mutating func observeDatagrams(_ observe: @escaping (_ sender: Int, Message.Kind?, _ destination: Address) -> Void) {
    mutation = Mutation()
    mutation?.effects = { host, _, effects in
      for case .send(let bytes, let destination) in effects {
        observe(host, DatagramPreview(bytes)?.kind, destination)
      }
      return effects
    }
  }

  // MARK: Hand-made datagrams

  /// The record that a host's node has of itself.
  func ownRecord(of host: Int) -> Record {
    let claim = nodes[host].claim(about: hosts[host].address)!
    return Record(nodes[host].identity, incarnation: claim.incarnation)
  }

  /// A gossip datagram with the sender's cookie. If the record is about the sender, the header takes its incarnation.
  func gossip(_ record: Record, stamp: Stamp, from host: Int, to receiver: Int) -> [UInt8] {
    let isAboutSender = record.address == hosts[host].address
    let senderRecord = isAboutSender ? record : ownRecord(of: host)
    var sender = Message.Sender(address: senderRecord.address, incarnation: senderRecord.incarnation)
    sender.cookie = nodes[host].cookie(for: hosts[receiver].address)
    var message = Message(sender: sender, stamp: stamp, digest: 0, body: .gossip, rumours: [record])
    message.provenance = nodes[host].provenance(of: stamp)
    return Wire.encode(message, cluster: Hash.of(hosts[host].settings.clusterIdentity))
  }

  /// Makes a node raise its incarnation by one, to refute an accusation.
  mutating func accuse(_ host: Int, by accuser: Int) {
    var record = ownRecord(of: host)
    record.state = .suspect
    record.accuser = hosts[accuser].address
    let accusation = gossip(record, stamp: stamp(of: accuser), from: accuser, to: host)
    receive(Packet(bytes: accusation, source: hosts[accuser].address), on: host)
  }

  // MARK: Network faults

  /// Impairs these paths until `heal`.
  mutating func impair(_ paths: [Impairment]) { perform(.impair(FaultID(1), paths)) }

  /// Drops all traffic between the groups, until `heal`.
  mutating func partition(_ groups: [Int]...) { impair(Impairment.partition(groups)) }

  mutating func heal() { perform(.end(FaultID(1))) }

  /// From now on, drops a host's datagrams of these kinds. Each call replaces the previous one.
  mutating func drop(_ kinds: [Message.Kind?], from sender: Int) {
    mutation = Mutation()
    mutation?.effects = { host, _, effects in
      effects.filter { effect in
        guard host == sender, case .send(let bytes, _) = effect else { return true }
        return !kinds.contains(DatagramPreview(bytes)?.kind)
      }
    }
  }

  /// Sends one datagram or notify, which the network delays.
  mutating func send(_ effect: Effect, from host: Int, delay: Duration) {
    var conditions = NetworkConditions.none
    conditions.delay = delay
    // The whole network is slow, but only for this one send. Fault 1 belongs to `impair`.
    perform(.worsen(FaultID(2), conditions))
    perform(effect, of: host)
    perform(.end(FaultID(2)))
  }
}
