// Rolling upgrades: nodes of this version beside nodes of a made-up later version, whose datagrams use every extension
// that the wire format allows.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct UpgradeTests {
  private static let clusterHash = Hash.of(Settings().cluster)
  private static let addresses = [
    Address(ipv4: 0x0A00_0001, port: 7946), Address(high: 0xFD00 << 48, low: 7, port: 7946),
  ]

  /// Messages of several kinds, each unpadded and padded to several sizes.
  private static func messages(from sender: Address) -> [Message] {
    let records = addresses.map {
      Record(
        address: $0, incarnation: 9, state: .suspect, name: "n", httpPort: 8080, version: SoftwareVersion(1, 2, 3),
        accuser: $0)
    }
    let bodies: [Message.Body] = [
      .ping(target: sender), .ack, .join, .gossip, .page(more: true), .indirectAck(target: sender, incarnation: 3),
      .pull(after: sender, buckets: .init(repeating: 5, count: 16)), .notice(.taken),
    ]
    return bodies.flatMap { body in
      [0, Wire.introductionSize, Wire.safePlainSize, Wire.maximumPlainSize].map { size in
        var message = Message(
          sender: Message.Sender(address: sender, incarnation: 4, wantsIntroduction: true),
          stamp: Stamp(generation: 2, value: -1), digest: 3, nonce: 4, body: body, rumours: records)
        message.paddedSize = size
        return message
      }
    }
  }

  @Test(arguments: addresses)
  func `what a later version adds to a datagram changes nothing that we read`(sender: Address) throws {
    for message in Self.messages(from: sender) {
      let ours = Wire.encode(message, cluster: Self.clusterHash)
      let later = FutureWireFormat.rewritten(ours)

      // A datagram that fitted the smallest path must still fit it. In a padded one, the additions replace padding.
      let limit = ours.count <= Wire.safePlainSize ? Wire.safePlainSize : Wire.maximumPlainSize
      #expect(later.count <= limit, "\(message)")
      if message.paddedSize > 0 { #expect(later.count == ours.count) }

      var expected = message
      // The decoder takes the additions at the end for padding.
      expected.paddedSize = later.count
      #expect(try Wire.decode(later, cluster: Self.clusterHash) == expected)

      // The rewrite really has used the extensions.
      let flagsOffset = 1
      #expect(later[flagsOffset] != ours[flagsOffset])
      if message.body == .gossip { #expect(later[Wire.kindOffset] == FutureWireFormat.kind) }
    }
  }

  @Test func `a header alone stays as it is`() {
    let header = Header(cluster: 1).bytes
    #expect(FutureWireFormat.rewritten(header) == header)
  }

  /// Host 0 is the seed of all others. Its own seed is host 1, so that it can rejoin after a restart.
  private func makeCluster(hosts: Int, loss: Double) -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, hosts: hosts)
    configuration.seeds[0] = .hosts(1)
    configuration.conditions.loss = loss
    return Cluster(configuration)
  }

  /// Above 64 members, most nodes learn of a restart only second-hand. Each restart is too quick to be detected.
  @Test(arguments: [(hosts: 5, loss: 0.2), (hosts: 20, loss: 0.1), (hosts: 80, loss: 0)])
  func `every node shows the version that each member runs now, also after a rollback`(hosts: Int, loss: Double) {
    var cluster = makeCluster(hosts: hosts, loss: loss)
    var versions = [String?](repeating: "0.1.0", count: hosts)

    func restart(_ host: Int, isUpgraded: Bool) {
      cluster.perform(.crash(host))
      cluster.perform(.upgrade(host, isUpgraded))
      cluster.run(for: .milliseconds(5))
      cluster.perform(.start(host))
      versions[host] = isUpgraded ? "0.2.0" : "0.1.0"
    }

    func expectVersionsSpread(_ moment: Comment) {
      cluster.run(for: .seconds(15))
      let outdatedHosts = (0..<hosts).filter { cluster.status(of: $0).members.map(\.version) != versions }
      #expect(outdatedHosts.isEmpty, moment)
      #expect(cluster.violation == nil, moment)
    }

    expectVersionsSpread("at the start")
    restart(2, isUpgraded: true)
    expectVersionsSpread("after the upgrade of a member")
    restart(0, isUpgraded: true)
    expectVersionsSpread("after the upgrade of the seed")
    restart(2, isUpgraded: false)
    expectVersionsSpread("after the rollback")
  }

  /// A node gossips a member's old name until the member itself has sent the new one. A node that receives only such
  /// gossip must not keep the old name for ever.
  @Test(arguments: [(hosts: 20, loss: 0.1), (hosts: 80, loss: 0)])
  func `every node learns the new name of a member that restarts before it is missed`(hosts: Int, loss: Double) {
    var cluster = makeCluster(hosts: hosts, loss: loss)
    cluster.run(for: .seconds(15))

    // Host 2 restarts at once, under the name "n99".
    cluster.perform(.vanish(2))
    cluster.perform(.rename(2, as: 99))
    cluster.perform(.start(2))
    // Long enough for the renamed node to probe each member.
    cluster.run(for: .seconds(60))

    for host in 0..<hosts {
      let names = cluster.status(of: host).members.map(\.name)
      #expect(names.contains("n99"), "on n\(host)")
    }
    #expect(cluster.violation == nil)
  }
}
