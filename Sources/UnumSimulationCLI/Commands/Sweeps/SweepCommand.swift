// `unum-sim sweep`: measures the protocol with other settings than its defaults, so that those can be chosen.
//
// `Tests/Benchmarks/results` keeps the output, and the comments in `Settings` cite it.

import ArgumentParser
import UnumSimulation

struct SweepCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sweep",
    abstract: "Vary the protocol's settings, and print a line of CSV for each variant.",
    discussion: """
      'detection' shows how soon a crash is found, against false alarms and traffic. 'streams' shows what a stream of \
      writes costs, and how far the nodes lag. Each takes some minutes.
      """)

  enum Subject: String, CaseIterable, ExpressibleByArgument {
    case detection, streams
  }

  @Argument(help: "What to measure.") var subject: Subject

  func run() throws {
    switch subject {
    case .detection:
      try write(DetectionSweep.columns)
      for variant in DetectionSweep.variants {
        try write(DetectionSweep().row(for: variant))
      }
    case .streams:
      try write(StreamSweep.columns)
      for point in StreamSweep.points {
        try write(StreamSweep.row(for: point))
      }
    }
  }

  private func write(_ cells: [String]) throws {
    try Output.write(cells.joined(separator: ",") + "\n")
  }
}
