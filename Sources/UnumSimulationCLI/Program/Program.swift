// `unum-sim`: runs the nodes' own code in virtual time, over a simulated network whose randomness comes from a seed.
//
// It is a program of its own, so that nobody has to compile or ship the simulator to run a node.

import ArgumentParser

@main
struct Program: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "unum-sim",
    abstract: "Simulate clusters of Unum in virtual time.",
    discussion: "Try it: unum-sim trials --count 20",
    subcommands: [TrialsCommand.self, FleetCommand.self])

  /// Refuses a repeated option. ArgumentParser would keep the last value and drop the others in silence.
  func validate() throws {
    var seen: Set<Substring> = []
    for option in CommandLine.arguments.map({ $0.prefix { $0 != "=" } }) where option.hasPrefix("--") {
      guard seen.insert(option).inserted else {
        throw ValidationError("\(option): given more than once; give it only once")
      }
    }
  }
}
