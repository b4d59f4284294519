// What `unum-sim fleet` prints.
//
// The command puts a simulated cluster through several situations, such as a mass start or a killed node, and measures
// each until all nodes agree again.

import ArgumentParser
import Foundation
import TestHelpers
import Testing

@testable import UnumSimulationCLI

@Suite(.simulationThreads) struct FleetCommandTests {
  private struct FleetReport: Decodable {
    var situations: [String: [String: Double]]
  }

  /// Runs the command with these arguments, and returns the figures in its JSON, by situation and name.
  private func situations(_ line: String) throws -> [String: [String: Double]] {
    let command = try FleetCommand.parse(line.split(separator: " ").map(String.init))
    let json = try command.object(of: command.playSituations()).text
    return try JSONDecoder().decode(FleetReport.self, from: Data(json.utf8)).situations
  }

  @Test func `the JSON has the figures of each situation`() throws {
    let figures = try situations("--nodes 20")
    func figure(_ name: String, of situation: String) throws -> Double { try #require(figures[situation]?[name]) }

    #expect(figures.keys.sorted() == ["churn", "heal", "join", "kill", "start", "status", "tenth", "write"])
    #expect(figures.values.allSatisfy { $0["nodes"] == 20 })
    #expect((0.95...1.5).contains(try figure("seconds", of: "start")))
    #expect((0.0003...0.003).contains(try figure("seconds", of: "write")))
    // The writer sends to every member itself, so it is far busier than the average node.
    #expect(try figure("busiest_over_mean", of: "write") > 5)
    let survivors = 19.0
    let pingsBeforeDeath = 4.0
    #expect(try figure("to_dead_host_per_second", of: "kill") > pingsBeforeDeath * survivors)
    #expect((survivors...1000).contains(try figure("most_requests_per_second", of: "kill")))
    #expect(try figure("to_dead_host_per_second", of: "join") == 0)
  }

  /// About two in three partitions cause false suspicions when they heal, so we try several seeds.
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

    // A title, two lines of column headings, eight situations, and two closing sentences.
    #expect(lines.count == 13)
    #expect(lines.allSatisfy { $0.count <= 80 })
  }
}
