// Steps for tests that bring a cluster into one exact situation, which random faults would reach only by rare luck.

import UnumCore

@testable import UnumSimulation

extension Cluster {
  /// A cluster whose nodes have met, and take writes.
  static func settled(_ hosts: Int, _ settings: Settings = Settings(), disks: [Int] = []) -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, hosts: hosts)
    configuration.settings = settings
    configuration.disks = disks
    var cluster = Cluster(configuration)
    cluster.run(for: settings.period * 10)
    return cluster
  }

  /// The record that a host's node has of itself.
  func ownRecord(of host: Int) -> Record {
    Record(nodes[host].identity, incarnation: nodes[host].claim(about: hosts[host].address)!.incarnation)
  }

  /// A datagram of gossip with the sender's cookie. It has the sender's incarnation, unless the record is about it.
  func gossip(_ record: Record, stamp: Stamp, from host: Int, to receiver: Int) -> [UInt8] {
    let own = record.address == hosts[host].address ? record : ownRecord(of: host)
    var sender = Message.Sender(address: own.address, incarnation: own.incarnation)
    sender.cookie = nodes[host].cookie(for: hosts[receiver].address)
    let message = Message(sender: sender, stamp: stamp, digest: 0, body: .gossip, rumours: [record])
    return Wire.encode(message, cluster: Hash.of(hosts[host].settings.clusterIdentity))
  }

  /// Makes a node raise its incarnation by one, to refute an accusation.
  mutating func accuse(_ host: Int, by accuser: Int) {
    var record = ownRecord(of: host)
    record.state = .suspect
    record.accuser = hosts[accuser].address
    receive(gossip(record, stamp: stamp(of: accuser), from: accuser, to: host), from: hosts[accuser].address, on: host)
  }

  /// Drops all traffic between the groups, until `heal`.
  mutating func partition(_ groups: [Int]...) { perform(.impair(FaultID(1), Impairment.partition(groups))) }

  mutating func heal() { perform(.end(FaultID(1))) }

  /// From now on, drops a host's datagrams of these kinds, and no others.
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
    perform(.worsen(FaultID(2), conditions))
    perform(effect, of: host)
    perform(.end(FaultID(2)))
  }
}
