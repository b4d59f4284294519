// What `unum-sim fleet` prints.

import ArgumentParser
import Foundation
import TestHelpers
import Testing

@testable import UnumSimulationCLI

@Suite(.ownThreads) struct FleetCommandTests {
  private func situations(_ line: String) throws -> [String: [String: Double]] {
    let command = try FleetCommand.parse(line.split(separator: " ").map(String.init))
    let object = try JSONSerialization.jsonObject(with: Data(command.object(of: command.playSituations()).text.utf8))
    return try #require((object as? [String: Any])?["situations"] as? [String: [String: Double]])
  }

  @Test func `the JSON has the figures of each situation`() throws {
    let figures = try situations("--nodes 20")
    #expect(figures.keys.sorted() == ["churn", "heal", "join", "kill", "start", "status", "tenth", "write"])
    #expect(figures.values.allSatisfy { $0["nodes"] == 20 })
    #expect((0.95...1.5).contains(try #require(figures["start"]?["seconds"])))
    #expect((0.0003...0.003).contains(try #require(figures["write"]?["seconds"])))
    #expect(try #require(figures["write"]?["busiest_over_mean"]) > 5)
    #expect(try #require(figures["kill"]?["to_dead_host_per_second"]) > 4 * 19)
    #expect((19...1000).contains(try #require(figures["kill"]?["most_requests_per_second"])))
    #expect(figures["join"]?["to_dead_host_per_second"] == 0)
  }

  /// About two in three partitions cause some when they heal.
  @Test func `false suspicions are counted`() throws {
    let areCounted = try (1...10).contains { seed in
      let figures = try situations("--nodes 20 --seed \(seed)")
      return try #require(figures["heal"]?["false_suspicions_per_node"]) > 0
    }
    #expect(areCounted)
  }

  @Test func `the seed and the loss decide the figures`() throws {
    let figures = try situations("--nodes 10")
    #expect(try situations("--nodes 10") == figures)
    #expect(try situations("--nodes 10 --seed 2") != figures)
    #expect(try situations("--nodes 10 --loss 5") != figures)
  }

  @Test func `one situation can be played alone`() throws {
    #expect(try situations("--nodes 10 --only kill").keys.sorted() == ["kill"])
  }

  @Test func `the table fits eighty columns`() throws {
    let command = try FleetCommand.parse(["--nodes", "10"])
    let lines = command.text(of: try command.playSituations()).split(separator: "\n")
    #expect(lines.count == 13)
    #expect(lines.allSatisfy { $0.count <= 80 })
  }
}
