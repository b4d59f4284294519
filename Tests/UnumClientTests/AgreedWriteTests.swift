// What the client asks of a cluster with voters, and above all that it never sends a write twice on a guess.

import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct AgreedWriteTests {
  private static let stamp = Stamp(generation: 3, value: -5)

  /// Every way to write that needs voters.
  private func writes(of client: ClusterClient) -> [() async throws -> Void] {
    [
      { try await client.add(1) }, { try await client.add(1, waitFor: .all) },
      { try await client.set(1, ifCurrent: Self.stamp) },
      { try await client.set(1, ifCurrent: Self.stamp, waitFor: .all) },
    ]
  }

  @Test func `a write is a POST, and has its condition as an ETag`() async throws {
    let node = try await FakeNode(.value(5))
    #expect(try await client(node.address).add(-2).stamp == Stamp(generation: 1, value: 5))
    try await client(node.address).add(2, ifCurrent: Self.stamp)
    try await client(node.address).set(7, ifCurrent: Self.stamp)
    #expect(node.requests.map { $0.prefix { $0 != "H" } } == ["POST /add/-2 ", "POST /add/2 ", "POST /set/7 "])
    #expect(node.requests.map { $0.contains("If-Match: \"3.-5\"\r\n") } == [false, true, true])
  }

  @Test func `a timeout goes to the node`() async throws {
    let node = try await FakeNode(.value(5))
    try await client(node.address).add(2, timeout: .seconds(100))
    try await client(node.address).set(7, timeout: .milliseconds(1500))
    _ = try await client(node.address).readLinearizable(timeout: .seconds(3))
    let targets = ["/add/2?timeout=100000ms", "/set/7?timeout=1500ms", "/get?linearizable=&timeout=3000ms"]
    #expect(node.requests.map { String($0.split(separator: " ")[1]) } == targets)
  }

  @Test(arguments: [
    FakeNode.Reply.problem(504, "unknown"), .problem(500, "internal"), .close(""), .notANode(503),
    .notANode(412),
    .node(200, "6"), .close(FakeNode.Reply.head(503, "Content-Length: 99\r\n")),
  ])
  func `a write that may have been applied is sent once`(reply: FakeNode.Reply) async throws {
    let first = try await FakeNode(reply)
    let second = try await FakeNode(.value(5))
    for (index, write) in writes(of: try client(first.address, second.address)).enumerated() {
      let error = await #expect(throws: StoreError.self) { try await write() }
      #expect(error?.code == .unknown)
      #expect(first.writes == index + 1)
      #expect(second.writes == 0)
    }
  }

  @Test(arguments: ["no_majority", "not_bootstrapped", "no_seat", "disks_lost", "below_known", "timeout"])
  func `a write that was not applied goes to the next node, with its condition`(reason: String) async throws {
    let first = try await FakeNode(.problem(503, reason))
    let second = try await FakeNode(.value(5))
    #expect(try await client(first.address, second.address).add(1, ifCurrent: Self.stamp).stamp.value == 5)
    #expect([first, second].map(\.writes) == [1, 1])
    #expect(second.requests.last?.contains("If-Match: ") == true)
  }

  @Test(arguments: [(412, "condition_failed"), (409, "overflow")])
  func `a refusal of the voters is final, and has their stamp`(status: Int, reason: String) async throws {
    let first = try await FakeNode(.problem(status, reason, fields: "ETag: \"9.7\"\r\n"))
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address)
    for write in writes(of: client) {
      let error = await #expect(throws: StoreError.self) { try await write() }
      #expect(error?.code.rawValue == reason)
      #expect(error?.code.wasWritten == false)
      #expect(error?.current == Stamp(generation: 9, value: 7))
      #expect(client.lastSeen == error?.current)
    }
    #expect(second.requests.isEmpty)
  }

  @Test func `a linearizable read goes on to a node that has a majority, and is never a plain one`() async throws {
    let first = try await FakeNode(.problem(503, "no_majority"))
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address)
    #expect(try await client.readLinearizable().value == 5 && client.lastSeen?.value == 5)
    #expect((first.requests + second.requests).map { $0.contains("linearizable=") } == [true, true])
  }

  @Test(arguments: [("no_majority", StoreError.Code.noMajority), ("overloaded", .unavailable)])
  func `the error has the code that all responses share`(reason: String, code: StoreError.Code) async throws {
    let first = try await FakeNode(.problem(503, "no_majority"))
    let second = try await FakeNode(.problem(503, reason))
    let client = try client(first.address, FakeNode.nobody, second.address)
    let error = await #expect(throws: StoreError.self) { try await client.add(1) }
    #expect(error?.code == code)
    #expect([first, second].map(\.writes) == [1, 1])
  }
}
