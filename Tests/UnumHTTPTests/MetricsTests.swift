// The page of metrics, read by a strict parser.

import TestHelpers
import Testing
import Unum

@testable import UnumHTTP

@Suite(.ownThreads) struct MetricsTests {
  private func page(_ sample: Sample = Sample(), adding extra: [Metric] = []) throws -> MetricsPage {
    let metrics = Metric.all(of: sample.status(), isReady: sample.isReady) + extra
    return try MetricsPage(MetricsText.render(metrics))
  }

  @Test func `values are those of the node`() throws {
    var sample = Sample()
    sample.stamp = Stamp(generation: 9, value: -7)
    sample.members = [
      Sample.member("a", host: 1, isSelf: true), Sample.member("b", host: 2), Sample.member("c", host: 3),
      Sample.member("d", host: 4, status: .dead),
    ]
    sample.isReady = false

    let page = try page(sample)

    #expect(page.value("unum_value") == -7)
    #expect(page.value("unum_generation") == 9)
    #expect(page.value("unum_members", ["status": "alive"]) == 3)
    #expect(page.value("unum_members", ["status": "dead"]) == 1)
    #expect(page.value("unum_members", ["status": "left"]) == 0)
    // `Sample` marks all other members as current, and has 7 sets and a local health of 2.
    #expect(page.value("unum_members_convergence", ["copy": "current"]) == 3)
    #expect(page.value("unum_sets_total") == 7)
    #expect(page.value("unum_local_health") == 2)
    #expect(page.value("unum_ready") == 0)
    #expect(page.value("unum_datagrams_total", ["kind": "ping", "direction": "sent"]) == 0)
    #expect(page.value("unum_messages_dropped_total", ["reason": "not_member"]) == 0)
  }

  /// The series of `unum_members_versions`, for active members with these versions and one member that has left.
  private func memberCounts(forVersions versions: [String?]) throws -> [String?: Double] {
    var sample = Sample()
    for (index, version) in versions.enumerated() {
      var member = Sample.member("n", host: UInt32(index))
      member.version = version
      sample.members.append(member)
    }
    sample.members.append(Sample.member("x", host: 99, status: .left))
    let series = try page(sample).samples.filter { $0.name == "unum_members_versions" }
    return Dictionary(uniqueKeysWithValues: series.map { ($0.labels["version"], $0.value) })
  }

  @Test func `active members are counted by version`() throws {
    let counts = try memberCounts(forVersions: ["0.2.0", "0.1.0", nil, "0.2.0"])

    #expect(counts == ["0.1.0": 1, "0.2.0": 2, "unknown": 1])
  }

  @Test func `the eight most common versions get a series each, and the others share one`() throws {
    let rareVersions = (1...20).map { "0.0.\($0)" }

    let counts = try memberCounts(forVersions: rareVersions + ["9.0.0", "9.0.0"])

    #expect(counts.count == 9)
    #expect(counts["9.0.0"] == 2)
    // Seven of the 20 rare versions have a series of their own.
    #expect(counts["other"] == 13)
  }

  @Test func `labels and help texts are escaped, and series of one name are grouped`() throws {
    let hostile = "a\"b\\c\nd} 7\u{1B}"
    let help = "One\\two\nthree."

    let page = try page(adding: [
      Metric(name: "unum_a_total", help: help, labels: [("host", hostile)], value: 1),
      Metric(name: "unum_b_total", help: help, labels: [("host", "x")], value: 2.5),
      Metric(name: "unum_a_total", help: help, labels: [("host", "")], value: 3),
    ])

    #expect(page.value("unum_a_total", ["host": hostile]) == 1)
    #expect(page.value("unum_a_total", ["host": ""]) == 3)
    #expect(page.value("unum_b_total", ["host": "x"]) == 2.5)
    #expect(page.helps["unum_a_total"] == #"One\\two\nthree."#)
  }

  @Test(arguments: [Double.infinity, -.infinity, 1e300, 0.1])
  func `infinite, huge and fractional numbers are read back exactly`(value: Double) throws {
    let metric = Metric(name: "unum_x", help: "X.", labels: [], isCounter: false, value: value)

    let page = try page(adding: [metric])

    #expect(page.value("unum_x") == value)
  }
}
