// A made-up state of a node, for the tests of the status, the member list and the metrics.
//
// The numbers are arbitrary, but the tests expect them.

@testable import UnumCore

struct Sample {
  var stamp = Stamp.initial
  var isReady = true
  var members: [Member] = []
  var overwrittenWrites: UInt64 = 0

  func status() -> StatusSnapshot {
    StatusSnapshot(
      stamp: stamp, state: NodeState(), members: members,
      convergence: ConvergenceCount(of: members.compactMap(\.convergence)), sets: 7,
      overwrittenWrites: overwrittenWrites, unknownWrites: 0, clocksAhead: 0, retractions: 0,
      localHealth: 2, counters: Counters())
  }

  func report() -> ClusterStatus {
    var report = ClusterStatus(
      cluster: "demo", size: nil, stamp: stamp, timeLeft: nil, members: members, own: [], voters: [], proposer: nil)
    report.node.sets = 7
    report.node.overwrittenWrites = overwrittenWrites
    return report
  }

  /// A member at 10.0.0.`host`.
  static func member(_ name: String, host: UInt32, status: MemberStatus = .alive, isSelf: Bool = false) -> Member {
    Member(
      name: name, address: Address(ipv4: 0x0A00_0000 + host, port: 7946), httpPort: 8080, status: status,
      incarnation: 1_795_219_200_000_000, stamp: Stamp(generation: 3, value: -5), lastHeard: .milliseconds(250),
      roundTrip: .microseconds(1204), convergence: isSelf ? nil : .current, isSelf: isSelf, version: "0.1.0")
  }
}
