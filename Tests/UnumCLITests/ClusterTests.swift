// Real processes as a cluster, which the tests write to, kill and restart.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct ClusterTests {
  private func expect(_ statuses: [String: String], on nodes: [RunningNode]) async throws {
    for node in nodes {
      try await eventually("\(statuses) on \(node.name)") { try await node.members() == statuses }
    }
  }

  @Test func threeProcessesConvergeLoseOneAndTakeItBackWithTheCurrentValue() async throws {
    let one = try await RunningNode("one")
    let two = try await RunningNode("two", join: [one.gossip])
    // The third node knows only the second one. It hears of the first by gossip.
    let three = try await RunningNode("three", join: [two.gossip])
    let alive = ["one": "alive", "two": "alive", "three": "alive"]
    try await expect(alive, on: [one, two, three])
    // It has peers now, so it must not say that there are none.
    #expect(try await one.get("/readyz") == "ready: has the cluster's value")
    #expect(try await one.get("/set/5") == "5")
    try await expectValue("5", on: [one, two, three])

    two.process.send(SIGKILL)
    try await expect(alive.merging(["two": "dead"]) { $1 }, on: [one, three])
    #expect(try await three.get("/set/-6") == "-6")
    try await expectValue("-6", on: [one, three])

    let again = try await RunningNode("two", join: [one.gossip], gossip: two.gossip, http: two.http)
    try await expectValue("-6", on: [again])
    try await expect(alive, on: [one, again, three])
    #expect(try await again.get("/set/8") == "8")
    try await expectValue("8", on: [one, again, three])
  }

  /// The others keep connections to it, and try its port when these end. Without that, they would only miss its
  /// answers.
  @Test func `a killed process is detected by its closed port`() async throws {
    let one = try await RunningNode("one")
    let three = try await RunningNode("three", join: [one.gossip])
    var two = try await RunningNode("two", join: [one.gossip])
    let alive = ["one": "alive", "two": "alive", "three": "alive"]
    // A busy machine may take so long that the missing answers decide.
    for _ in 0..<5 {
      try await expect(alive, on: [one, two, three])
      let victim = two
      try await eventually("both others are connected to it, and so is whoever asks") {
        let open = try await victim.get("/metrics")?.firstMatch(of: /\nunum_http_connections (\d+)/)?.output.1
        return open.flatMap { Int($0) }.map { $0 >= 3 } ?? false
      }
      two.process.send(SIGKILL)
      try await expect(alive.merging(["two": "dead"]) { $1 }, on: [one, three])
      let line = /Member: two \S+ is dead \(was suspect\): its port refuses connections/
      if one.process.standardError.contains(line), three.process.standardError.contains(line) { return }
      two = try await RunningNode("two", join: [one.gossip], gossip: two.gossip, http: two.http)
    }
    Issue.record("nobody tried its port")
  }

  @Test func `a node whose only seed has no address says so, and why`() async throws {
    let node = try await RunningNode("lonely", join: ["nowhere.invalid"])
    let line = /No seed has answered \d+ attempts \(nowhere\.invalid does not resolve: \w/
    // Where no name server answers, the first look-up takes half a minute.
    try await eventually("the reason", within: .seconds(120)) {
      node.process.standardError.contains(line)
    }
  }
}
