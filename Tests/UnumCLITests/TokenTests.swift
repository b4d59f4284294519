// A node that wants tokens.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct TokenTests {
  /// Where commands run, with the program in their path.
  private final class Shell {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("unum-tokens-\(UUID().uuidString)")

    init() throws { try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: false) }

    deinit { try? FileManager.default.removeItem(at: folder) }

    func run(_ command: String, at node: String = "") async throws -> Outcome {
      let script = "cd '\(folder.path)' && PATH=$PATH:'\(Running.products.path)' && \(command)"
      return try await Running(["-c", script], environment: ["UNUM_ADDR": node], program: "/bin/bash").outcome()
    }
  }

  /// What the log of any node, and its answers, must never show.
  private func token(in shell: Shell) async throws -> String {
    try await shell.run("cut -d ' ' -f 2 tokens").standardOutput.trimmingCharacters(in: .newlines)
  }

  @Test func `commands send their token, and a change of tokens counts at once`() async throws {
    let shell = try Shell()
    #expect(try await shell.run("(umask 077; echo write abcdefghijklmnopqrstuvwxyz > tokens)").status == 0)
    let guarded = try await RunningNode(
      "guarded", options: ["--token-file", shell.folder.path + "/tokens"], isService: true)
    try await guarded.waitUntilReady()
    let (node, http) = (guarded.process, guarded.http)
    #expect(try await shell.run("UNUM_TOKEN_FILE=tokens unum set 6", at: http).standardOutput == "6\n")
    #expect(try await shell.run("unum set 7", at: http).status == 1)
    #expect(try await shell.run("unum get", at: http).standardOutput == "6\n")

    // The old token is worth nothing any more, and a broken file changes nothing.
    let old = try await token(in: shell)
    #expect(try await shell.run("mv tokens old; (umask 077; sed 's/ ./ -/' old > tokens)").status == 0)
    node.send(SIGHUP)
    try await eventually("the new token counts") {
      try await shell.run("UNUM_TOKEN_FILE=tokens unum set 8", at: http).status == 0
    }
    #expect(try await shell.run("UNUM_TOKEN_FILE=old unum set 9", at: http).status == 1)
    #expect(try await shell.run("cp -p tokens new; echo write > tokens").status == 0)
    node.send(SIGHUP)
    try await eventually("an explanation") {
      node.standardError.contains("Keeping the old tokens: --token-file ")
    }
    #expect(try await shell.run("unum set 10 --token-file new", at: http).standardOutput == "10\n")
    // Once there is a token for reading, `keys` needs one.
    #expect(try await shell.run("(umask 077; cat new; sed 's/^write ./read -/' new) > tokens").status == 0)
    node.send(SIGHUP)
    let refused = try await waitFor("members are shown to nobody") {
      let said = try await shell.run("unum keys", at: http)
      return said.status == 1 ? said : nil
    }
    #expect(refused.standardError.contains("name a file with one in --token-file"))
    #expect(!node.standardError.contains(old))
    node.send(SIGTERM)
    #expect(try await node.outcome().status == 0)
  }

  @Test func `a file that others may read is refused`() async throws {
    let shell = try Shell()
    for (command, problem) in [
      ("true", "cannot be read (No such file or directory)"),
      (
        "echo write abcdefghijklmnopqrstuvwxyz > tokens; chmod 644 tokens",
        "every user of this machine may read or change it"
      ),
      ("rm tokens; mkfifo -m 600 tokens", "is not a regular file"),
      ("rm tokens; (umask 077; echo write short > tokens)", "the token in line 1 has 5 characters"),
    ] {
      let outcome = try await shell.run("\(command); unum --token-file tokens")
      #expect(outcome.status == 64)
      #expect(outcome.complaints.count == 1 && outcome.standardError.contains(problem), "\(outcome.standardError)")
      #expect(!outcome.standardError.contains("abcdefghijkl"))
    }
  }
}
