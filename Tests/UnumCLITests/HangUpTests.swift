// SIGHUP: the terminal has closed, or the operator wants files to be read again.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct HangUpTests {
  private static let addresses = ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--cluster", "program tests"]

  @Test func `without a terminal SIGHUP ends nothing`() async throws {
    let node = try await RunningNode("service", isService: true).process
    try await eventually("the start") { node.standardError.contains("Ready: ") }
    node.send(SIGHUP)
    try await eventually("the signal is heard") {
      node.standardError.contains("SIGHUP: ignored, because there is nothing to reload\n")
    }
    node.send(SIGTERM)
    let outcome = try await node.outcome()
    #expect(outcome.status == 0)
    #expect(outcome.standardError.contains("Stopping: SIGTERM\n"))
  }

  /// Runs a program at a terminal, which it closes on SIGINT, and prints the status with which the program ends. With
  /// `away`, the program's streams lead elsewhere, as in `unum < /dev/null > log 2>&1`.
  private static let terminal = """
    import os, pty, signal, sys
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    child, terminal = pty.fork()
    if child == 0:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
        if sys.argv[1] == "away":
            for stream in range(3):
                os.dup2(os.open(os.devnull, os.O_RDWR), stream)
        os.execv(sys.argv[2], sys.argv[2:])
    signal.sigwait([signal.SIGINT])
    os.close(terminal)
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
    """

  @Test(arguments: ["here", "away"])
  func `a node leaves when its terminal closes`(streams: String) async throws {
    let first = try await RunningNode("stays")
    let options = Self.addresses + ["--name", "goes", "--join", first.gossip]
    let terminal = try Running(["-c", Self.terminal, streams, Running.unum] + options, program: "/usr/bin/python3")
    try await eventually("two members") { try await first.members()["goes"] == "alive" }
    terminal.send(SIGINT)
    #expect(try await terminal.outcome().standardOutput == "0\n")
    try await eventually("left, not dead") { try await first.members()["goes"] == "left" }
  }
}
