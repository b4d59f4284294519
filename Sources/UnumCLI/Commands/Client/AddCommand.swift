// `unum add`: adds to the value through the voters.

import ArgumentParser
import UnumClient

struct AddCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add", abstract: "Add to the value and print the sum; needs voters.",
    discussion: """
      \(ClientOptions.commonHelp)

      Status 3: the amount may or may not be added. A retry could add it twice, unless both tries have the same --if.

      Status 4: not added, because --if does not match, a timer is running, or the sum would overflow 64 bits.

      Status 5: added, but too few nodes confirmed it for --wait.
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
