// `unum keys`: who uses which key, so that an operator knows when a rotation may go on.

import ArgumentParser
import Unum
import UnumCore

/// Prints the key with which each member seals.
struct KeysCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keys", abstract: "Print which key each member seals its datagrams with.",
    discussion: """
      Remove an old key from the files only when no active member uses it any more.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []

  func run() async throws {
    let client = try NodeClient(addresses)
    let (head, body) = try await ClientOptions.orEnd { () throws(ClientFailure) in
      try await client.ask("GET", "/members?format=json", within: .seconds(5))
    }
    guard head.status == 200, body.contains("{\"name\":") else {
      Terminal.complain(JSONText.string("detail", in: body) ?? "this answer is not from a node: status \(head.status)")
      throw ExitCode(1)
    }
    try Terminal.answer(KeysCommand.text(members: body))
  }

  /// The active members and their keys, and how many use each.
  /// - Parameter members: the answer to `/members?format=json`.
  package static func text(members: String) -> String {
    // Quotes inside a member's strings are escaped, so this delimiter cannot occur there.
    let objects = members.split(separator: "{\"name\":").dropFirst().map { "{\"name\":" + $0 }
    var rows = [["NAME", "ADDRESS", "KEY"]]
    var uses: [(key: String, members: Int)] = []
    for object in objects where ["alive", "suspect"].contains(JSONText.string("status", in: object)) {
      let key = JSONText.string("key", in: object) ?? "none"
      let name = JSONText.string("name", in: object).map { ForeignText.name($0) } ?? "-"
      rows.append([name, JSONText.string("address", in: object) ?? "-", key])
      if let place = uses.firstIndex(where: { $0.key == key }) {
        uses[place].members += 1
      } else {
        uses.append((key, 1))
      }
    }
    let summary = uses.map { use in
      "\(use.members) active member\(use.members == 1 ? " uses" : "s use") \(use.key == "none" ? "no key" : use.key)"
    }
    let dead = objects.filter { JSONText.string("status", in: $0) == "dead" }.map { object in
      let name = JSONText.string("name", in: object).map { ForeignText.name($0) } ?? "a member"
      return "\(name) is dead here; if its process runs, it may have another key"
    }
    return Table.aligned(rows) + "\n" + (summary + dead).joined(separator: "\n")
  }
}
