// The manual page says what the program's help says: every command and every option, in the same words.

import Foundation
import Testing
import Unum

@testable import UnumCLI

@Suite(.ownThreads) struct ManualTests {
  /// A term of the page and its description, without fonts.
  private struct Entry {
    /// The heading above it, which for options names their commands.
    var heading: String
    var term: String
    var text: String
  }

  /// What `--experimental-dump-help` prints, as far as it matters here.
  private struct Help: Decodable {
    var command: Command

    struct Command: Decodable {
      var commandName: String
      var abstract: String?
      var arguments: [Argument]?
      var subcommands: [Command]?

      /// The options that the help shows.
      var options: [Argument] { (arguments ?? []).filter { $0.kind != "positional" && $0.shouldDisplay } }
    }

    struct Argument: Decodable, Equatable {
      struct Name: Decodable, Equatable { var kind, name: String }

      var kind: String
      var names: [Name]?
      var valueName: String?
      var abstract: String?
      var defaultValue: String?
      var shouldDisplay: Bool

      var term: String {
        let flags = (names ?? []).map { ($0.kind == "short" ? "-" : "--") + $0.name }.joined(separator: ", ")
        return kind == "flag" ? flags : "\(flags) \(valueName ?? "")"
      }
      var text: String { (abstract ?? "") + (defaultValue.map { " (default: \($0))" } ?? "") }
    }
  }

  private let source: String
  private let entries: [Entry]

  init() throws {
    source = try Document.file("deploy/unum.1")
    var heading = ""
    var entries: [Entry] = []
    for part in source.components(separatedBy: "\n.") {
      let lines = part.split(separator: "\n")
      if part.hasPrefix("SH ") || part.hasPrefix("SS ") {
        heading = String(part.prefix { $0 != "\n" }.dropFirst(3))
      } else if part == "TP" {
        entries.append(Entry(heading: heading, term: "", text: ""))
      } else if let last = entries.indices.last, entries[last].term == "", let first = lines.first {
        entries[last].term = ManualTests.plain(String(first.drop { $0 != " " }).replacing("\"", with: ""))
        entries[last].text = ManualTests.plain(lines.dropFirst().joined(separator: " "))
      }
    }
    self.entries = entries
  }

  /// The text as a reader sees it.
  private static func plain(_ text: String) -> String {
    text.replacing(/\\f[BIR]/, with: "").replacing("\\-", with: "-").replacing("\\[u2026]", with: "…")
      .replacing(/\s+/, with: " ").trimmingCharacters(in: .whitespaces)
  }

  private func expect(_ term: String, _ text: String, in entries: [Entry]) {
    let found = entries.first { $0.term == term }
    #expect(found?.text.hasPrefix(text) == true, "deploy/unum.1 should say of \(term): \(text)")
  }

  @Test func `the manual page says what the help says`() async throws {
    let outcome = try await Running.run(["--experimental-dump-help"])
    let root = try JSONDecoder().decode(Help.self, from: Data(outcome.standardOutput.utf8)).command
    // The parser does not list the option that prints completions.
    expect(root.options, and: ["--generate-completion-script shell"], under: "Every")
    let commands = (root.subcommands ?? []).filter { $0.commandName != "help" }
    #expect(commands.count >= 10)
    for command in commands {
      expect(command.commandName, command.abstract ?? "", in: entries.filter { $0.heading == "COMMANDS" })
      expect(command.options.filter { !root.options.contains($0) }, under: command.commandName)
    }
  }

  /// The headings with this word list these options, and no obsolete ones.
  private func expect(_ options: [Help.Argument], and others: [String] = [], under word: String) {
    let entries = entries.filter { $0.heading.matches(of: /\w+/).contains { $0.output == word } }
    for option in options { expect(option.term, option.text, in: entries) }
    #expect(Set(entries.map(\.term)) == Set(options.map(\.term) + others), "\(word)")
  }

  @Test func `the manual page is about this version`() {
    #expect(source.contains("\"Unum \(UnumNode.version)\""))
  }

  /// Lines of the examples that no longer work would mislead more than no example.
  @Test func `the manual page's examples name only options that exist`() throws {
    let examples = try #require(source.components(separatedBy: ".SH EXAMPLES").last)
    let terms = entries.map { $0.term.split(separator: " ").first ?? "" }
    for option in ManualTests.plain(examples).matches(of: /--[a-z-]+/) {
      #expect(terms.contains(option.output), "\(option.output)")
    }
  }
}
