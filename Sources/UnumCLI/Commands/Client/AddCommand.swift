// `unum add`: adds to the value through the voters.

import ArgumentParser
import UnumClient

struct AddCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add", abstract: "Add to the value and print the sum; needs voters.",
    discussion: """
      \(ClientOptions.commonHelp)

      It is 3 if the amount may have been added; a second try could count twice, unless both have the same --if. \
      It is 4 if the condition does not hold, a timer runs, or the sum does not fit into 64 bits. \
      It is 5 if the amount was added, but too few members confirm it for --wait.
      """)

  @Argument(
    parsing: .allUnrecognized,
    help: ArgumentHelp("The amount, which may be negative, and nodes to ask.", valueName: "amount address"),
    completion: .nothing)
  var words: [String]
  @OptionGroup var options: WriteOptions

  func run() async throws {
    try options.refuseOptions(among: words)
    try await options.run(words) { amount in
      .add(try WriteOptions.value(amount, example: "unum add 5"))
    }
  }
}
