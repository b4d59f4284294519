// The table of log lines: a node writes each line in it word for word, and no line is missing.

import Logging
import NIOCore
import SystemPackage
import Testing
import Unum
import UnumCore

@testable import UnumCLI

@Suite(.ownThreads) struct DocumentLogTests {
  private static let one = Address(ipv4: 0x0A00_0001, port: 7946)
  private static let two = Address(ipv4: 0x0A00_0002, port: 7946)

  /// One report of each kind, and of each reason, with the names and numbers of the table.
  private static let reports: [Report] = [
    .valueChanged(from: .initial, to: Stamp(generation: 1, value: 5), notifier: "n2"),
    .concurrentWrites(kept: Stamp(generation: 2, value: 9), dropped: Stamp(generation: 2, value: 3)),
    .writeContested(Stamp(generation: 2, value: 3), by: Stamp(generation: 2, value: 9)),
    .writeKept(Stamp(generation: 2, value: 3), by: Stamp(generation: 4, value: 8)),
    .writesLost(5, last: Stamp(generation: 2, value: 3), to: Stamp(generation: 2, value: 9)),
    .writesUnknown(12, since: Stamp(generation: 50, value: 9)),
    .stampGivenUp(Stamp(generation: 1_890_000_000_000_000, value: 3), for: Stamp(generation: 2, value: 9)),
    .clocksDiffer(name: "n2", two, by: .seconds(86_400 * 400)),
    .memberChanged(name: "n2", two, from: nil, to: .alive, because: .joined),
    .memberChanged(name: "n2", two, from: nil, to: .alive, because: .told(by: one)),
    .memberChanged(name: "n2", two, from: .alive, to: .suspect, because: .probeFailed),
    .memberChanged(name: "n2", two, from: .alive, to: .suspect, because: .connectionLost),
    .memberChanged(name: "n2", two, from: .suspect, to: .alive, because: .refuted),
    .memberChanged(name: "n2", two, from: .suspect, to: .dead, because: .suspicionExpired(unansweredPings: 4)),
    .memberChanged(name: "n2", two, from: .suspect, to: .dead, because: .portRefused(unansweredPings: 4)),
    .memberChanged(name: "n2", two, from: .alive, to: .left, because: .announced),
    .memberElsewhere(name: "n2", two, source: Address(ipv4: 0x0A00_0009, port: 40_001)),
    .memberForgotten(name: "n2", two),
    .ready(.synchronised), .ready(.first), .ready(.alone),
    .summary(
      members: [
        MemberSummary(name: "n1", address: one, status: .alive),
        MemberSummary(name: "n2", address: two, status: .suspect),
      ], active: 2, stamp: .initial),
    .stalled(.milliseconds(1200)),
    .advertisedAddressRefused(by: two, .unreachable), .advertisedAddressRefused(by: two, .taken),
    .advertisedAddressReached(by: two), .advertisedAddressReached(by: nil),
    .seedUnresolved(seed: 0, failure: "Name or service not known"),
    .noSeedAnswered(attempts: 3),
    .heldBack(Obstacle(.version(3), Address(ipv4: 0x0A00_0009, port: 7946))),
    .heldBack(Obstacle(.cluster, Address(ipv4: 0x0A00_0009, port: 7946))), .heldBack(Obstacle(.heldBack, two)),
    .goesOn(without: Obstacle(.cluster, Address(ipv4: 0x0A00_0009, port: 7946))),
    .withoutMajority(met: 2, needed: 3), .sizeTooSmall(size: 5), .answersOnlyHTTP(name: "n2", two),
    .refuted(.dead, incarnation: 17), .storeFailed("Input/output error"),
  ]

  /// The kind of a report. A new kind does not compile until it is added here; then the test demands a sample.
  private static func kind(of report: Report) -> Int {
    switch report {
    case .valueChanged: 0
    case .concurrentWrites: 1
    case .stampGivenUp: 2
    case .clocksDiffer: 3
    case .writeContested: 4
    case .memberChanged: 5
    case .memberForgotten: 6
    case .ready: 7
    case .summary: 8
    case .stalled: 9
    case .advertisedAddressRefused: 10
    case .advertisedAddressReached: 11
    case .seedUnresolved: 12
    case .noSeedAnswered: 13
    case .refuted: 14
    case .heldBack: 15
    case .writeKept: 16
    case .writesUnknown: 17
    case .memberElsewhere: 18
    case .storeFailed: 19
    case .goesOn: 20
    case .writesLost: 21
    case .withoutMajority: 22
    case .sizeTooSmall: 23
    case .answersOnlyHTTP: 24
    }
  }

  /// The lines that depend on where the advertised address came from.
  private static var addressLines: [LogLine] {
    let (old, new) = (Address(ipv4: 0x0A00_0001, port: 7946), Address(ipv4: 0x0A00_0003, port: 7946))
    let refused = [AdvertisedAddress.Source.configured, .defaultRoute].flatMap { source in
      var lines = LogLines(seeds: [])
      lines.advertised = AdvertisedAddress(address: old, source: source)
      return lines.lines(for: .advertisedAddressRefused(by: two, .unreachable))
    }
    return refused + [
      LogLines.moved(from: old, to: AdvertisedAddress(address: new, source: .defaultRoute), because: .vanished)
    ]
  }

  @Test func `every line that a node can log is in the table with its level`() throws {
    #expect(Set(DocumentLogTests.reports.map(DocumentLogTests.kind)) == Set(0...24))
    let rows = Document.rows(try Document("Sources/Unum/README.md").section("## The log"))
    let logLines = LogLines(seeds: ["seed-1", "10.0.0.9:7946"])
    let flood = LogEntry.report(.valueChanged(from: .initial, to: Stamp(generation: 9, value: 5), notifier: "n2"))
    let keys = (1...2).compactMap { number in ClusterKey((0..<32).map { $0 + number }) }
    let sealing = [KeyRing(keys), KeyRing([keys[0]], mode: .prefer), KeyRing([keys[0]], mode: .accept)].compactMap(
      \.self)
    let open = LogLines.openToAll(datagrams: Address(ipv4: 0, port: 7946), http: Address(ipv4: 0, port: 8080))
    let lines =
      DocumentLogTests.addressLines + DocumentLogTests.reports.flatMap { logLines.lines(for: $0) }
      + logLines.lines(for: .written(Stamp(generation: 1, value: 5))) + logLines.lines(for: flood, others: 2312)
      + sealing.map { LogLines.sealing(with: $0) } + [
        LogLines.noAddressYet, LogLines.keysOpen,
      ] + [open].compactMap(\.self)
    for line in lines {
      let row = rows.first { $0[0] == line.message }
      #expect(row?[1] == line.level.rawValue, "\(line.message)")
    }
    // The program around the node writes the others, which tests of processes see.
    #expect(rows.count == lines.count + 22)
  }

  /// One failure of each kind, with the addresses of the table.
  private static let failures: [StartError] = [
    .binding(.bind, to: Address(ipv4: 0, port: 7946), IOError(errnoCode: Errno.addressInUse.rawValue, reason: "")),
    .binding(
      .http, to: Address(ipv4: 0xCB00_7109, port: 8080),
      IOError(errnoCode: Errno.addressNotAvailable.rawValue, reason: "")),
    .cannotSend(Address(ipv4: 0, port: 7946)),
    .notReachable(Address(ipv4: 0xE000_0001, port: 7946)),
    .otherFamily(
      advertised: Address(high: 0xFD00 << 48, low: 5, port: 7946), bound: Address(ipv4: 0, port: 7946)),
    .tooFewFiles(allowed: 20, needed: 64),
    .nothingToAdvertise(in: "network 10.0.0.0/8", bound: Address(ipv4: 0, port: 7946), others: ["192.168.0.2 on eth0"]),
    .unknownName("eth7", reason: "it does not resolve"),
    .directoryInUse("/data"), .unusable("/data/value", Errno.permissionDenied), .damaged("/data/value", .unreadable),
    .damaged("/data/value", .otherCluster),
  ]

  @Test func `every line about a failed start is in its table`() throws {
    let rows = Document.rows(try Document("Sources/Unum/README.md").section("## When a node does not start"))
    for failure in DocumentLogTests.failures {
      #expect(rows.contains { $0[0] == "unum: \(failure.namingOptions)" }, "\(failure.namingOptions)")
    }
    #expect(rows.count == DocumentLogTests.failures.count)
  }
}
