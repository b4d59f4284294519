// Which evidence lets a node follow a new route to its seeds.

import Testing
import UnumCore

@testable import Unum

struct RouteVerifierTests {
  private static let cluster: UInt64 = 7
  private let current = Address(ip: "192.168.0.2", port: 7946)!
  private let tunnel = Address(ip: "10.8.0.2", port: 7946)!
  private let bridge = Address(ip: "172.17.0.1", port: 7946)!
  private let seed = Address(ip: "10.8.0.1", port: 7946)!

  private func ack(nonce: UInt64) -> [UInt8] {
    let sender = Message.Sender(address: seed, incarnation: 1)
    let message = Message(sender: sender, stamp: .minimum, digest: 0, nonce: nonce, body: .ack)
    return Wire.encode(message, cluster: Self.cluster)
  }

  private func ack(of join: [UInt8]) throws -> [UInt8] {
    ack(nonce: try Wire.decode(join, cluster: Self.cluster).nonce)
  }

  private func nextJoin(of verifier: RouteVerifier) throws -> [UInt8] {
    try #require(verifier.joins(from: current, to: [seed], among: []).first).bytes
  }

  /// A "t" or "b" is a check that finds a route through the tunnel or the bridge, and a dash is one that finds none.
  /// "J" sends a join. "A" is the ack of the last join, "O" is that join itself, and "X" is the ack of another request.
  @Test(arguments: [
    (steps: "tJAttttt", isVerified: true),
    (steps: "ttttttttJA", isVerified: true),
    (steps: "tJAtttt", isVerified: false),
    (steps: "tJttttt", isVerified: false),
    (steps: "tJOttttt", isVerified: false),
    (steps: "tJXttttt", isVerified: false),
    (steps: "ttttt-tJAtttt", isVerified: false),
    (steps: "tJAttttt-", isVerified: false),
    (steps: "tJA-tttttt", isVerified: false),
    (steps: "tJ-tAttttt", isVerified: false),
    (steps: "bJtAttttt", isVerified: false),
  ])
  func `a route needs six checks in a row, and the ack of a join that was sent among them`(
    steps: String, isVerified: Bool
  ) throws {
    let routes: [Character: Address] = ["t": tunnel, "b": bridge]
    var verifier = RouteVerifier(cluster: Self.cluster)
    var join: [UInt8] = []

    for step in steps {
      switch step {
      case "J": join = try nextJoin(of: verifier)
      case "A": _ = verifier.consume(try ack(of: join))
      case "O": _ = verifier.consume(join)
      case "X": _ = verifier.consume(ack(nonce: 1))
      default: verifier.record(routes[step])
      }
    }

    #expect(verifier.isVerified == isVerified)
  }

  @Test func `only the datagrams of the joins are kept from the core`() throws {
    var verifier = RouteVerifier(cluster: Self.cluster)
    verifier.record(tunnel)
    let join = try nextJoin(of: verifier)

    let consumed = [join, try ack(of: join), ack(nonce: 1), [1, 2, 3]].map { verifier.consume($0) }

    #expect(consumed == [true, true, false, false])
  }

  @Test func `no join follows an ack`() throws {
    var verifier = RouteVerifier(cluster: Self.cluster)
    verifier.record(tunnel)

    _ = verifier.consume(try ack(of: nextJoin(of: verifier)))

    #expect(verifier.joins(from: current, to: [seed], among: []).isEmpty)
  }

  @Test func `in a large cluster an active seed gets a join in each check, and a missing seed seldom`() {
    let checkCount = 1000
    let peers = Set((1...1000).map { Address(ipv4: 0x0A09_0000 + $0, port: 7946) })
    let activeSeed = Address(ipv4: 0x0A09_0001, port: 7946)
    var verifier = RouteVerifier(cluster: Self.cluster)
    verifier.record(tunnel)

    let joins = (0..<checkCount).flatMap { _ in verifier.joins(from: current, to: [activeSeed, seed], among: peers) }

    #expect(joins.count { $0.to == activeSeed } == checkCount)
    // Eight are expected.
    #expect(joins.count { $0.to == seed } < checkCount / 10)
  }
}
