// Nodes of this version beside nodes of a made-up later one, which add to each datagram whatever a later version may
// add.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct UpgradeTests {
  private static let cluster = Hash.of(Settings().cluster)
  private static let addresses = [
    Address(ipv4: 0x0A00_0001, port: 7946), Address(high: 0xFD00 << 48, low: 7, port: 7946),
  ]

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
      let ours = Wire.encode(message, cluster: Self.cluster)
      let later = FutureWireFormat.rewritten(ours)
      let limit = ours.count <= Wire.safePlainSize ? Wire.safePlainSize : Wire.maximumPlainSize
      #expect(later.count <= limit, "\(message)")
      #expect(later.count == ours.count || message.paddedSize == 0)
      var expected = message
      expected.sender.highestVersion = FutureWireFormat.number
      expected.paddedSize = later.count
      #expect(try Wire.decode(later, cluster: Self.cluster) == expected)
      #expect(later[1] != 0 && (message.body != .gossip || later[Wire.kindOffset] == FutureWireFormat.kind))
    }
  }

  @Test func `a header alone stays as it is`() {
    let header = Header(cluster: 1).bytes
    #expect(FutureWireFormat.rewritten(header) == header)
  }

  /// Above 64 members, most learn of a newcomer only second-hand. A host comes back before anybody has missed it.
  @Test(arguments: [(5, 0.2), (20, 0.1), (80, 0)])
  func `every node shows the version that each member runs now, also after a rollback`(hosts: Int, loss: Double) {
    var configuration = ClusterConfiguration(seed: 1, seeds: (0..<hosts).map { $0 == 0 ? [[1]] : [[0]] })
    configuration.conditions.loss = loss
    var cluster = Cluster(configuration)
    var expected = [String?](repeating: "0.1.0", count: hosts)
    func check(_ moment: Comment) {
      cluster.run(for: .seconds(15))
      let wrong = (0..<hosts).filter { cluster.status(of: $0).members.map(\.version) != expected }
      #expect(wrong.isEmpty && cluster.violation == nil, moment)
    }
    check("at the start")
    for (host, isLater) in [(2, true), (0, true), (2, false)] {
      cluster.perform(.crash(host))
      cluster.perform(.upgrade(host, isLater))
      cluster.run(for: .milliseconds(5))
      cluster.perform(.start(host))
      expected[host] = isLater ? "0.2.0" : "0.1.0"
      check("after n\(host) restarted")
    }
  }

  /// A node keeps a member's old name until the member has told it the new one, and gossips the old one meanwhile.
  /// Those who heard only that kept it for ever.
  @Test(arguments: [(20, 0.1), (80, 0)])
  func `every node learns the new name of a member that restarts before it is missed`(hosts: Int, loss: Double) {
    var configuration = ClusterConfiguration(seed: 1, seeds: (0..<hosts).map { $0 == 0 ? [[1]] : [[0]] })
    configuration.conditions.loss = loss
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(15))
    for action in [Action.vanish(2), .rename(2, as: 99), .start(2)] { cluster.perform(action) }
    // Long enough for it to probe each member.
    cluster.run(for: .seconds(60))
    let wrong = (0..<hosts).filter { !cluster.status(of: $0).members.contains { $0.name == "n99" } }
    #expect(wrong.isEmpty)
    #expect(cluster.violation == nil)
  }
}
