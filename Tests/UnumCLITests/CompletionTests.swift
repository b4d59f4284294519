// Presses Tab in real shells.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads, .enabled(if: TestMachine.isLinux, "completes paths in /proc"))
struct CompletionTests {
  /// Each prints, for each line that it is given, what the last word becomes.
  private enum Shell: String, CaseIterable {
    case bash, zsh, fish

    var path: String { "/usr/bin/\(rawValue)" }

    /// The program comes before the lines.
    var script: String {
      switch self {
      case .bash:
        // What the shell itself does before it calls the function.
        #"""
        . <("$0" --generate-completion-script bash)
        for COMP_LINE; do
          COMPREPLY=() COMP_POINT=${#COMP_LINE}
          read -ra COMP_WORDS <<< "$COMP_LINE"
          COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
          _unum unum "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
          echo "${COMPREPLY[@]}"
        done
        """#
      case .zsh:
        // Only a shell with a terminal completes. In it, a function shows the last word that the program would get.
        #"""
        export UNUM=$0
        zmodload zsh/zpty
        zpty shell zsh -f -i
        zpty -w shell 'PS1= && autoload -U compinit && compinit -D -u && . <($UNUM --generate-completion-script zsh)'
        zpty -w shell 'unum() { print -r "<$@[-1]>" } && print READY | tr A-Z a-z'
        zpty -r shell shown '*ready*'
        for line; do
          zpty -w shell "$line"$'\t'
          zpty -r shell shown '*<*>*'
          print -r -- "${${shown##*<}%%>*}"
        done
        """#
      case .fish:
        #"""
        $argv[1] --generate-completion-script fish | source
        for line in $argv[2..]
          string join -- ' ' (complete --do-complete $line | string replace --regex '\t.*' '')
        end
        """#
      }
    }
  }

  /// Lines, each with the only word that fits its end.
  private static let lines = [
    ("unum hi", "history"), ("unum members --wa", "--watch"), ("unum set 5 --wai", "--wait"),
    ("unum get --lin", "--linearizable"), ("unum add 1 --i", "--if"), ("unum local --vo", "--voters"),
    // Without a command it is `serve`.
    ("unum --jo", "--join"), ("unum --name a --dr", "--drain"), ("unum serve --jo", "--join"),
    ("unum --log-level w", "warning"), ("unum local --log-format j", "json"), ("unum --trace-from a", "any"),
    ("unum set 5 --wait m", "majority"), ("unum --data /pro", "/proc"),
    ("unum get --session /proc/upt", "/proc/uptime"),
  ]

  private func expectCompletions(in shell: Shell) async throws {
    let before = shell == .fish ? ["--no-config", "-c", shell.script] : ["-c", shell.script]
    let outcome = try await Running.run(
      before + [Running.unum] + CompletionTests.lines.map(\.0), environment: ["HOME": "/nonexistent", "TERM": "dumb"],
      program: shell.path)
    let words = outcome.standardOutput.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
    try #require(words.count == CompletionTests.lines.count, "\(outcome)")
    for ((line, expected), word) in zip(CompletionTests.lines, words) {
      // Some shells add the slash of a directory.
      #expect(word == expected || word == expected + "/", "\(line)")
    }
  }

  @Test func `bash completes`() async throws { try await expectCompletions(in: .bash) }

  @Test(.enabled(if: FileManager.default.isExecutableFile(atPath: Shell.zsh.path), "zsh is not installed"))
  func `zsh completes`() async throws { try await expectCompletions(in: .zsh) }

  @Test(.enabled(if: FileManager.default.isExecutableFile(atPath: Shell.fish.path), "fish is not installed"))
  func `fish completes`() async throws { try await expectCompletions(in: .fish) }
}
