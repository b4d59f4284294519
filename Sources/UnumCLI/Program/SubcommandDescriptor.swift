// The options and variables of each command. They are read from its help, so that no list can fall behind the
// definitions.

import ArgumentParser

/// One of the program's commands.
struct SubcommandDescriptor {
  let type: any ParsableCommand.Type

  static var all: [SubcommandDescriptor] {
    RootCommand.configuration.subcommands.map { SubcommandDescriptor(type: $0) }
  }

  /// The command of a line that begins with this word.
  static func selected(by word: String?) -> SubcommandDescriptor {
    all.first { $0.name == word } ?? SubcommandDescriptor(type: ServeCommand.self)
  }

  /// Refuses a word that stands where a command should. ArgumentParser would take it for an argument of `serve`.
  /// - Parameter arguments: the command line, without the program's name.
  static func refuseUnknown(in arguments: some Collection<String>) throws {
    let names = all.map(\.name) + ["help"]
    guard let word = arguments.first(where: { $0 != "help" }), !word.hasPrefix("-"), !names.contains(word) else {
      return
    }
    let meant = word == "version" ? "--version" : Spelling.nearest(to: word.lowercased(), among: names)
    throw ValidationError("Unknown command '\(word)'" + (meant.map { "; did you mean \($0)?" } ?? ""))
  }

  var name: String { type.configuration.commandName ?? "" }

  /// Its options, without their dashes.
  var options: [String] {
    let entries = help.split(separator: "\n").filter { $0.hasPrefix("  -") }
    let flags = entries.compactMap { $0.split(separator: " ").first { $0.hasPrefix("--") } }
    return flags.map { String($0.dropFirst(2)) }
  }

  /// The variables that its help names, and other words in capitals.
  var variables: [String] { help.split { !$0.isUppercase && $0 != "_" }.map(String.init) }

  /// Whether it asks nodes whose addresses are its arguments.
  var takesAddresses: Bool { help.contains("address>") }

  private var help: String { RootCommand.helpMessage(for: type) }
}
