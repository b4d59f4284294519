// `unum watch`: each new value, from whichever node has it first.

import ArgumentParser
import UnumClient
import UnumCore

/// Prints the value, and each new one.
struct WatchCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the value of a cluster, and each new one, until Ctrl-C.",
    discussion: """
      It follows all addresses at once, and warns on standard error while the value may be stale.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Go back to an older value if all nodes stay behind, as when the cluster has started over.")
  var followReset = false
  @OptionGroup var options: ClientOptions

  func run() async throws {
    try await options.withClient(addresses) { client in
      for try await event in client.watch(followsReset: followReset) {
        switch event {
        case .value(let stamp), .reset(let stamp):
          try options.sessionFile?.merge(client.session, isReset: event == .reset(stamp))
          // A reader that went away, as `head` does, has seen enough.
          guard try Terminal.answer(options.line(stamp, stamp)) else { return }
        case .warning(.behind(let stamp)) where !followReset:
          Terminal.complain("\(ValueWatch.Warning.behind(stamp)) (--follow-reset goes back to its value)")
        case .warning(let warning): Terminal.complain(warning.description)
        }
      }
    }
  }
}
