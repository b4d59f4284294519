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
    subcommands: [TrialsCommand.self, FleetCommand.self, SweepCommand.self])

  /// Refuses a repeated option. ArgumentParser would keep the last value and drop the others in silence.
  func validate() throws {
    var seen: Set<Substring> = []
    for argument in CommandLine.arguments where argument.hasPrefix("--") {
      let option = argument.prefix { $0 != "=" }
      let isFirstUse = seen.insert(option).inserted
      guard isFirstUse else {
        throw ValidationError("\(option): given more than once; give it only once")
      }
    }
  }
}
