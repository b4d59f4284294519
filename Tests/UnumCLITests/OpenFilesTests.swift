// A node and the number of files that the system lets it open.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads) struct OpenFilesTests {
  @Test(.enabled(if: TestMachine.isLinux, "needs /proc"))
  func aSoftLimitThatCanBeRaisedKeepsNoNodeFromStarting() async throws {
    let node = try await RunningNode("low", openFiles: (soft: 20, hard: 300))
    let limits = try String(contentsOfFile: "/proc/\(node.process.pid)/limits", encoding: .utf8)
    #expect(limits.contains(/Max open files +300 +300/), "\(limits)")
  }

  @Test(arguments: [["serve"], ["local", "--nodes", "2"]])
  func aProcessThatMayOpenHardlyAnyFilesSaysSoAndDoesNotStart(_ arguments: [String]) async throws {
    for limit in [12, 20, 63] {
      let script = "ulimit -Sn \(limit) && ulimit -Hn \(limit) && exec \"$0\" \"$@\""
      let outcome = try await Running.run(["-c", script, Running.unum] + arguments, program: "/bin/bash")
      #expect(outcome.status == 1)
      #expect(
        outcome.standardError.contains(
          "this process may open \(limit) files, and a node needs at least 64; raise the limit"),
        "\(outcome.standardError)")
    }
  }

  @Test(arguments: [
    (8, "not ready: this process may open 8 files, and needs 12 to ask\n"), (12, "ready: "), (20, "ready: "),
  ])
  func `a health check needs hardly any files, or says so`(limit: Int, line: String) async throws {
    let node = try await RunningNode("asked")
    try await node.waitUntilReady()
    let script = "ulimit -Sn \(limit) && ulimit -Hn \(limit) && exec \"$0\" health --http \(node.http)"
    let outcome = try await Running.run(["-c", script, Running.unum], program: "/bin/bash")
    #expect(outcome.standardOutput.hasPrefix(line), "\(outcome)")
    #expect(outcome.status == (line.hasPrefix("not") ? 1 : 0))
  }

  @Test(arguments: [(8, 2), (12, 0)])
  func `a client needs hardly any files, or says so, however many processors there are`(
    limit: Int, status: Int32
  ) async throws {
    let node = try await RunningNode("asked")
    let script = "ulimit -Sn \(limit) && ulimit -Hn \(limit) && exec \"$0\" get \(node.http)"
    let outcome = try await Running.run(
      ["-c", script, Running.unum], environment: ["NIO_SINGLETON_GROUP_LOOP_COUNT": "32"], program: "/bin/bash")
    #expect(outcome.status == status, "\(outcome)")
    let complaint = "unum: no node answered (\(node.http): this process may open 8 files, and needs 12 to ask); "
    #expect(status == 0 ? outcome.standardOutput == "42\n" : outcome.standardError.hasPrefix(complaint), "\(outcome)")
  }

  /// Takes away all free files of a running node, connects, and says whether the node rests. Then gives the files back.
  /// (At its start a node takes no more connections than there are files for, so a low limit alone does not bring it
  /// there.)
  private static let starve = """
    import os, resource, socket, sys, time
    pid, port = map(int, sys.argv[1:])
    hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)[1]
    def spent():
        with open(f"/proc/{pid}/stat") as stat:
            return sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, hard))
    client = socket.create_connection(("127.0.0.1", port))
    client.sendall(b"GET /get HTTP/1.1\\r\\nHost: a\\r\\nConnection: close\\r\\n\\r\\n")
    begun = spent()
    time.sleep(2)
    print("rests" if spent() - begun < 0.2 else "spins")
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (hard, hard))
    print(client.recv(15).decode())
    """

  @Test(.enabled(if: TestMachine.isLinux, "needs prlimit and /proc"))
  func `a node without a free file idles until it has one, then answers the waiting client`() async throws {
    let node = try await RunningNode("starved")
    let port = try #require(node.http.split(separator: ":").last)
    let outcome = try await Running.run(
      ["-c", OpenFilesTests.starve, "\(node.process.pid)", String(port)], program: "/usr/bin/python3")
    #expect(outcome.standardOutput == "rests\nHTTP/1.1 200 OK\n", "\(outcome.standardError)")
  }
}
