// What systemd hears of a node, with a socket in its place.

import Foundation
import TestHelpers
import Testing

@testable import UnumCLI

@Suite(.ownThreads) struct ServiceManagerTests {
  /// Prints each datagram that comes to a Unix socket in a line of its own.
  private static let listener = """
    import socket, sys
    inbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    inbox.bind(sys.argv[1].replace("@", "\\0"))
    print("bound", flush=True)
    while True: print(inbox.recv(4096).decode().replace("\\n", " "), flush=True)
    """

  @Test(arguments: ["", "@"])
  func `it hears that a node has started, that it works, how it is, and that it stops`(prefix: String) async throws {
    let path = prefix.isEmpty ? FileManager.default.temporaryDirectory.path + "/" : prefix
    let socket = path + "unum-test-\(UUID().uuidString)"
    defer { if prefix.isEmpty { try? FileManager.default.removeItem(atPath: socket) } }
    let manager = try Running(["-c", ServiceManagerTests.listener, socket], program: "/usr/bin/python3")
    let heard = { manager.standardOutput.split(separator: "\n").map(String.init) }
    try await eventually("a socket") { heard() == ["bound"] }
    let node = try await RunningNode(
      "managed", options: ["--drain", "1"], environment: ["NOTIFY_SOCKET": socket, "WATCHDOG_USEC": "200000"])
    let started = "READY=1 STATUS=Value 42, generation 0; 1 of 1 members active"
    try await eventually("the start") { heard().contains(started) }
    // A unit that is ordered after it finds a node that is ready.
    #expect(try await node.get("/readyz") != nil)
    let works = { (state: String) in
      { heard().last == "WATCHDOG=1 STATUS=Value 5, generation 1; " + state }
    }
    #expect(try await node.get("/set/5") == "5")
    try await eventually("signs of life", works("1 of 1 members active"))
    let other = try await RunningNode("other", join: [node.gossip])
    try await eventually("another member", works("2 of 2 members active"))
    other.process.send(SIGKILL)
    try await eventually("its death", works("1 of 2 members active"))
    node.process.send(SIGTERM)
    #expect(try await node.process.outcome().status == 0)
    #expect(
      heard().filter { !$0.hasPrefix("WATCHDOG=1") } == [
        "bound", started, "STOPPING=1 STATUS= EXTEND_TIMEOUT_USEC=11000000",
      ])
    // Signs of life go on until the end, and must not bring the state back.
    #expect(heard().last == "WATCHDOG=1")
  }

  @Test func `a node runs even if the socket does not exist`() async throws {
    let node = try await RunningNode("unheard", environment: ["NOTIFY_SOCKET": "/nowhere/socket"])
    try await eventually("a warning") {
      node.process.standardError.contains(
        "Cannot tell the service manager at /nowhere/socket: No such file or directory\n")
    }
    #expect(try await node.get("/get") == "42")
  }

  @Test func `the environment says whom to tell, and how often`() {
    let manager = { (socket: String?, interval: String?, watched: String?) in
      ServiceManager(socket: socket, interval: interval, watched: watched, process: 7)
    }
    for nobody in [nil, "", "relative", "vsock:2:3"] { #expect(manager(nobody, "1000000", nil) == nil) }
    for (interval, watched, pulse) in [
      (nil, nil, nil), ("", nil, nil), ("0", nil, nil), ("-2", nil, nil), ("x", nil, nil),
      ("30000000", nil, .seconds(15)), ("30000000", "", .seconds(15)), ("30000000", "7", .seconds(15)),
      ("30000000", "8", nil),
    ] as [(String?, String?, Duration?)] {
      let found = manager("/run/systemd/notify", interval, watched)
      #expect(found?.socket == "/run/systemd/notify")
      #expect(found?.pulse == pulse, "\(interval ?? "nil") \(watched ?? "nil")")
    }
  }
}
