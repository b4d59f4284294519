// A node on a machine without a network, or whose network comes later: in a network namespace with nothing but
// loopback.

import Foundation
import TestHelpers
import Testing

@Suite(.ownThreads, .enabled(if: TestMachine.isLinux, "needs network namespaces"))
struct NoNetworkTests {
  private static let ownNetwork = ["--user", "--map-root-user", "--net"]
  private static let path = ["PATH": "/usr/sbin:/usr/bin:/sbin:/bin"]

  /// Some containers forbid users their own namespaces.
  private static func isAllowed(_ command: String = "true") async throws -> Bool {
    try await Running.run(
      ownNetwork + ["/bin/sh", "-c", command], environment: path, program: "/usr/bin/unshare"
    ).status == 0
  }

  /// A cable to nowhere, and an address for it.
  private static let cable = """
    ip link add cable type veth peer name end && ip link set end up && ip link set cable up && \
    ip address add 10.0.0.2/24 dev cable
    """

  /// Starts a node on a machine whose only interface is loopback. The process is the node itself.
  /// - Parameter laterCommand: a shell runs this as soon as the node says that it waits. The test itself might be too late, on a
  ///   busy machine.
  private func startOnLoopback(_ arguments: [String], then laterCommand: String? = nil) throws -> Running {
    let later =
      laterCommand.map {
        "(until grep -q 'no address yet' /dev/fd/2; do kill -0 $$ && sleep 0.1 || exit; done; \($0)) &"
      } ?? ""
    return try Running(
      NoNetworkTests.ownNetwork + [
        "/bin/sh", "-c",
        """
        ip link set lo up || exit
        \(later)
        exec "$0" "$@"
        """, Running.unum, "--bind", "0.0.0.0:0", "--http", "127.0.0.1:0",
      ] + arguments, environment: NoNetworkTests.path, program: "/usr/bin/unshare")
  }

  private static let waits =
    "This machine has no address yet at which others could reach it: waiting up to 30 s for one"

  @Test(
    .enabled("namespaces are allowed") { (try? await isAllowed(cable)) ?? false }, arguments: ["10.0.0.9", "a.test"])
  func `a node that starts before its network waits for an address`(seed: String) async throws {
    let node = try startOnLoopback(["--join", seed], then: NoNetworkTests.cable)
    let text = try await waitFor("the start") {
      node.standardError.contains("HTTP 127.0.0.1:") ? node.standardError : nil
    }
    #expect(text.contains(" at 10.0.0.2:"), "\(text)")
    #expect(text.matches(of: /This machine has no address/).count == 1, "\(text)")
    #expect(text.contains(NoNetworkTests.waits), "\(text)")
  }

  @Test(.enabled("namespaces are allowed") { (try? await isAllowed("ip link set lo up")) ?? false })
  func `a node that waits for its network stops when it is told to`() async throws {
    let node = try startOnLoopback(["--join", "10.0.0.9"])
    try await eventually("a line that says so") { node.standardError.contains(NoNetworkTests.waits) }
    node.send(SIGTERM)
    // Less than the wait, and far more than a stop needs.
    let outcome = try await node.outcome(within: .seconds(15))
    #expect(outcome.status == 0 && outcome.standardError.hasSuffix(" Stopped\n"), "\(outcome)")
  }

  @Test(
    .enabled("namespaces are allowed") { (try? await isAllowed("ip link set lo up")) ?? false },
    arguments: [[], ["--join", "127.0.0.1:9"], ["--join", "[::1]:9"]])
  func `a node that needs no network does not wait for one`(arguments: [String]) async throws {
    let node = try startOnLoopback(arguments)
    let text = try await waitFor("the start") {
      node.standardError.contains("HTTP 127.0.0.1:") ? node.standardError : nil
    }
    #expect(text.contains(" at 127.0.0.1:") && !text.contains("This machine has no address"), "\(text)")
  }

  @Test(.enabled("namespaces are allowed") { (try? await isAllowed()) ?? false })
  func `a node that cannot send a datagram to itself says why, and goes on`() async throws {
    let node = try Running(
      [
        "--user", "--map-root-user", "--net", Running.unum, "serve", "--bind", "0.0.0.0:0", "--advertise",
        "10.0.0.9:7946",
        "--http", "0.0.0.0:0",
      ], program: "/usr/bin/unshare")
    let text = try await waitFor("the node is ready") {
      node.standardError.contains(" Ready: ") ? node.standardError : nil
    }
    let lines = text.split(separator: "\n")
    let line = try #require(lines.first { $0.contains("Cannot send a datagram to ourselves at 0.0.0.0:") })
    #expect(line.contains(" error ") && line.contains(" (Network is unreachable): check "), "\(text)")
    #expect(lines.count { $0.contains("Cannot send") } == 1)
  }
}
