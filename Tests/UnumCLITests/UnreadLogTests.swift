// A process whose standard error is a full pipe that nobody reads must still end.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct UnreadLogTests {
  /// Fills a pipe, makes it standard error, and becomes the program. The process itself holds the reading end, so the
  /// pipe never breaks. It first prints a free port whose successor is free too, since two nodes need two. It takes
  /// them from below the range out of which the system serves other processes, so that no connection gets them before
  /// the nodes do.
  private static let launcher = """
    import os, socket, sys
    def free(port):
        try: socket.create_server(("127.0.0.1", port)).close()
        except OSError: return False
        return True
    port = 10000 + os.getpid() * 2 % 20000
    while not (free(port) and free(port + 1)): port += 2
    print(port, flush=True)
    reader, writer = os.pipe()
    os.set_inheritable(reader, True)
    os.set_blocking(writer, False)
    try:
        while True: os.write(writer, b"x" * 4096)
    except BlockingIOError: pass
    os.set_blocking(writer, sys.argv[1] == "blocking")
    os.dup2(writer, 2)
    os.execv(sys.argv[2], [word.replace("PORT", str(port)) for word in sys.argv[2:]])
    """

  /// The running process, and the port at which one of its nodes serves.
  private static let commands = [
    ["serve", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:PORT", "--drain", "DRAIN"],
    ["local", "--nodes", "2", "--http-port", "PORT", "--log-level", "info"],
  ]

  private func start(_ command: [String], _ kind: String, drain: Int) async throws -> Running {
    let words = command.map { $0 == "DRAIN" ? "\(drain)" : $0 }
    let process = try Running(
      ["-c", UnreadLogTests.launcher, kind, Running.unum] + words, program: "/usr/bin/python3")
    _ = try await waitFor("a node that answers") {
      try #require(process.isRunning, "the program ended before it answered")
      guard let port = process.standardOutput.split(separator: "\n").first else { return String?.none }
      return try await Running.curl("http://127.0.0.1:\(port)/get")
    }
    return process
  }

  @Test(arguments: commands, ["blocking", "non-blocking"])
  func `one signal ends it cleanly`(command: [String], kind: String) async throws {
    let process = try await start(command, kind, drain: 0)
    process.send(SIGTERM)
    #expect(try await process.outcome(within: .seconds(10)).status == 0)
  }

  @Test(arguments: ["blocking", "non-blocking"])
  func `two signals end it at once`(kind: String) async throws {
    let process = try await start(UnreadLogTests.commands[0], kind, drain: 600)
    process.send(SIGTERM)
    let url = try "http://127.0.0.1:\(#require(process.standardOutput.split(separator: "\n").first))/readyz"
    try await eventually("the drain") {
      try await Running.curl([], url).standardOutput.contains("leaving")
    }
    process.send(SIGINT)
    #expect(try await process.outcome(within: .seconds(10)).status == 128 + SIGINT)
  }

  /// The first signal may have ended it before the second one comes.
  @Test(arguments: ["blocking", "non-blocking"])
  func `two signals end several nodes at once`(kind: String) async throws {
    let process = try await start(UnreadLogTests.commands[1], kind, drain: 0)
    process.send(SIGTERM)
    process.send(SIGTERM)
    #expect([0, 128 + SIGTERM].contains(try await process.outcome(within: .seconds(10)).status))
  }

  @Test(arguments: ["blocking", "non-blocking"])
  func `a start that fails ends too`(kind: String) async throws {
    let process = try Running(
      ["-c", UnreadLogTests.launcher, kind, Running.unum, "--bind", "x"], program: "/usr/bin/python3")
    #expect(try await process.outcome(within: .seconds(10)).status == 64)
  }
}
