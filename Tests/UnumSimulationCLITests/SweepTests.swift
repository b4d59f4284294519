// The rows of `unum-sim sweep`. The whole sweeps take minutes, so these tests measure single, small points.

import TestHelpers
import Testing

@testable import UnumSimulationCLI

@Suite(.simulationThreads) struct SweepTests {
  private func figures(in row: [String], named columns: [String]) throws -> [String: Double] {
    try #require(row.count == columns.count)
    return Dictionary(uniqueKeysWithValues: zip(columns, row)).compactMapValues { Double($0) }
  }

  private func detection(withPeriod milliseconds: Int) throws -> [String: Double] {
    let variant = try #require(DetectionSweep.variants.first { $0.name == "period" && $0.milliseconds == milliseconds })
    let sweep = DetectionSweep(hosts: 5, crashesPerSeed: 2, lossySeconds: 10)
    return try figures(in: sweep.row(for: variant), named: DetectionSweep.columns)
  }

  private func stream(ofNodes hosts: Int, isDirectMail: Bool) throws -> [String: Double] {
    let point = StreamSweep.points.first { $0.hosts == hosts && ($0.settings.smallCluster > 0) == isDirectMail }
    return try figures(in: StreamSweep.row(for: #require(point)), named: StreamSweep.columns)
  }

  @Test func `a shorter period finds a crash sooner, and costs more packets`() throws {
    let quick = try detection(withPeriod: 200)
    let slow = try detection(withPeriod: 800)

    #expect(try #require(quick["detection_median_s"]) < #require(slow["detection_median_s"]))
    #expect(try #require(quick["idle_packets_per_s"]) > 3 * #require(slow["idle_packets_per_s"]))
  }

  @Test func `direct mail costs fewer packets than fan-out`() throws {
    let directMail = try stream(ofNodes: 20, isDirectMail: true)
    let fanOut = try stream(ofNodes: 20, isDirectMail: false)

    #expect(directMail["nodes"] == 20)
    #expect(directMail["writes a second"] == 10)
    #expect(try #require(directMail["packets"]) < #require(fanOut["packets"]))
    #expect(try #require(directMail["99 % ms"]) < 2)
  }
}
