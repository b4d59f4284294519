// `unum keys`: prints the key with which each member encrypts, so that an operator knows when a rotation may go on.

import ArgumentParser
import Unum
import UnumClient
import UnumText

struct KeysCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keys", abstract: "Print which key each member encrypts with.",
    discussion: """
      Remove an old key from the files only when no active member uses it any more.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try await ClusterClient.run(addresses, trust: trust) { client in
      try Terminal.answer(KeysCommand.text(members: try await client.members().members))
    }
  }

  /// A table of the active members and their keys, and how many members use each key.
  private static func text(members: [Member]) -> String {
    func name(_ member: Member) -> String { UntrustedText.name(member.name) }
    let active = members.filter(\.isActive)
    let rows =
      [["NAME", "ADDRESS", "KEY"]]
      + active.map { [name($0), $0.address.description, $0.encryptionKey?.description ?? "none"] }
    let uses = Dictionary(grouping: active) { $0.encryptionKey?.description ?? "no key" }.sorted { $0.key < $1.key }.map
    {
      key, users in
      "\(users.count) active member\(users.count == 1 ? " uses" : "s use") \(key)"
    }
    let dead = members.filter { $0.status == .dead }.map {
      "\(name($0)) is dead here; if its process runs, it may have another key"
    }
    return Table.aligned(rows) + "\n" + (uses + dead).joined(separator: "\n")
  }
}
