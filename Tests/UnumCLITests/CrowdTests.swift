// A node and a crowd of clients that hold connections without using them.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct CrowdTests {
  /// Opens more connections than the node keeps, each with a request that never ends, and says when it is done. It
  /// comes again and again, because on a busy machine the first requests reach their deadline before the last are read.
  private static let crowd = """
    import resource, socket, sys, time
    resource.setrlimit(resource.RLIMIT_NOFILE, (2000, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    def connect(number):
        return socket.create_connection(("127.0.0.1", int(sys.argv[1])), source_address=(f"127.0.0.{2 + number % 8}", 0))
    while True:
        held = [connect(number) for number in range(1500)]
        for client in held:
            # The node turns some away.
            try: client.sendall(b"GET /get HTTP/1.1\\r\\nHost: a\\r\\nX: " + b"x" * 15000)
            except OSError: pass
        print("held", flush=True)
        time.sleep(8)
        for client in held: client.close()
    """

  /// Memory that a sanitizer watches is never given back.
  private static let isWatched = ["ASAN_OPTIONS", "TSAN_OPTIONS"].contains {
    ProcessInfo.processInfo.environment[$0] != nil
  }

  @Test(.enabled(if: TestMachine.isLinux, "needs /proc and all of 127.0.0.0/8"), .enabled(if: !isWatched))
  func `a crowd shuts out no probe, and its memory is released`()
    async throws
  {
    let node = try await RunningNode("crowded")
    let port = try #require(node.http.split(separator: ":").last)
    let before = try memory(of: node)
    let crowd = try Running(["-c", CrowdTests.crowd, String(port)], program: "/usr/bin/python3")
    try await eventually("the crowd is there", within: .seconds(120)) {
      crowd.standardOutput.contains("held")
    }
    // Each probe opens a connection of its own.
    for path in ["/livez", "/readyz", "/get"] { #expect(try await node.get(path) != nil, "\(path)") }
    // A busy node may still be reading what the crowd sent, so its peak counts, not what it has now.
    try await eventually("the crowd costs enough to show anything") {
      try memory(of: node, peak: true) > before + 15_000
    }
    crowd.send(SIGKILL)
    try await eventually("half of it is given back", within: .seconds(120)) {
      try memory(of: node) < (before + memory(of: node, peak: true)) / 2
    }
  }

  /// A client that was answered and stays, and then another machine that opens more connections than there is room for.
  /// Says what became of the first.
  private static let neighbours = """
    import socket, sys
    def connect(machine):
        return socket.create_connection(("127.0.0.1", int(sys.argv[1])), source_address=(f"127.0.0.{machine}", 0))
    def ask(client):
        client.sendall(b"GET /livez HTTP/1.1\\r\\nHost: a\\r\\n\\r\\n")
        return client.recv(4096)
    first = connect(2)
    ask(first)
    crowd = [connect(3) for number in range(200)]
    # Once the last one is answered, all have been let in, and whoever had to go is gone.
    ask(crowd[-1])
    first.setblocking(False)
    try: print("gone" if first.recv(1) == b"" else "answered twice")
    except BlockingIOError: print("stays")
    """

  @Test(
    .enabled(if: TestMachine.isLinux, "needs all of 127.0.0.0/8"),
    arguments: [([], "stays\n"), (["--connections-per-client", "1000"], "gone\n")] as [([String], String)])
  func `a machine with more than its share makes way first, and the share is a setting`(
    options: [String], first: String
  ) async throws {
    let node = try await RunningNode("shared", options: options, openFiles: (soft: 200, hard: 300))
    let port = try #require(node.http.split(separator: ":").last)
    let outcome = try await Running.run(
      ["-c", CrowdTests.neighbours, String(port)], program: "/usr/bin/python3")
    #expect(outcome.standardOutput == first, "\(outcome.standardError)")
  }

  /// Resident memory in kilobytes: what it is now, or the most that it ever was.
  private func memory(of node: RunningNode, peak: Bool = false) throws -> Int {
    let status = try String(contentsOfFile: "/proc/\(node.process.pid)/status", encoding: .utf8)
    let size = try #require(status.firstMatch(of: peak ? /VmHWM:\s+(\d+)/ : /VmRSS:\s+(\d+)/)).1
    return try #require(Int(size))
  }
}
