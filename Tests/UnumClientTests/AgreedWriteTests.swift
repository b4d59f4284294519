// The client's requests to a cluster with voters. Above all, a write that may have been applied is never sent again.
//
// An ETag is a stamp, written `generation.value`. A `FakeNode` gives a fixed reply: `.value(5)` is the value 5 of
// generation 1, and `.hold("")` never responds.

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

    let sum = try await client(node.address).add(-2)
    try await client(node.address).add(2, ifCurrent: Self.stamp)
    try await client(node.address).set(7, ifCurrent: Self.stamp)

    #expect(sum.stamp == Stamp(generation: 1, value: 5))
    #expect(node.requests.allSatisfy { $0.hasPrefix("POST ") })
    #expect(node.targets == ["/add/-2", "/add/2", "/set/7"])
    let hasCondition = node.requests.map { $0.contains("If-Match: \"3.-5\"\r\n") }
    #expect(hasCondition == [false, true, true])
  }

  @Test func `a timeout goes to the node`() async throws {
    let node = try await FakeNode(.value(5))

    try await client(node.address).add(2, timeout: .seconds(100))
    try await client(node.address).set(7, timeout: .milliseconds(1500))
    _ = try await client(node.address).readLinearizable(timeout: .seconds(3))

    let targets = ["/add/2?timeout=100000ms", "/set/7?timeout=1500ms", "/get?linearizable=&timeout=3000ms"]
    #expect(node.targets == targets)
  }

  @Test(arguments: [
    FakeNode.Reply.problem(504, "unknown"),
    .problem(500, "internal"),
    .close(""),
    .notANode(503),
    .notANode(412),
    // A body that is not the expected JSON, and a refusal that is cut short.
    .node(200, "6"),
    .close(FakeNode.Reply.head(503, "Content-Length: 99\r\n")),
  ])
  func `a write that may have been applied is sent once`(reply: FakeNode.Reply) async throws {
    let first = try await FakeNode(reply)
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address)

    for (index, write) in writes(of: client).enumerated() {
      let error = await #expect(throws: StoreError.self) { try await write() }
      #expect(error?.code == .unknown)
      #expect(first.writeCount == index + 1)
      #expect(second.writeCount == 0)
    }
  }

  @Test(arguments: ["no_quorum", "not_bootstrapped", "no_seat", "disks_lost", "below_known", "timeout"])
  func `a write that was not applied goes to the next node, with its condition`(reason: String) async throws {
    let first = try await FakeNode(.problem(503, reason))
    let second = try await FakeNode(.value(5))

    let result = try await client(first.address, second.address).add(1, ifCurrent: Self.stamp)

    #expect(result.stamp.value == 5)
    #expect(first.writeCount == 1)
    #expect(second.writeCount == 1)
    #expect(second.requests.last?.contains("If-Match: ") == true)
  }

  @Test(arguments: [(412, "condition_failed"), (409, "overflow")])
  func `a refusal of the voters is final, and has their stamp`(status: Int, reason: String) async throws {
    let first = try await FakeNode(.problem(status, reason, fields: "ETag: \"9.7\"\r\n"))
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address) { $0.cluster = FakeNode.cluster }

    for write in writes(of: client) {
      let error = await #expect(throws: StoreError.self) { try await write() }
      #expect(error?.code.rawValue == reason)
      #expect(error?.code.wasWritten == false)
      #expect(error?.current == Stamp(generation: 9, value: 7))
      #expect(client.lastSeen == error?.current)
    }
    #expect(second.requests.isEmpty)
  }

  @Test func `a linearizable read fails over to a node with a majority, and stays linearizable`() async throws {
    let first = try await FakeNode(.problem(503, "no_quorum"))
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address)

    #expect(try await client.readLinearizable().value == 5)
    #expect(client.lastSeen?.value == 5)
    let requests = (first.requests + second.requests).filter { !$0.contains("/readyz") }
    #expect(requests.count == 2)
    #expect(requests.allSatisfy { $0.contains("linearizable=") })
  }

  @Test(arguments: [("no_quorum", StoreError.Code.noQuorum), ("overloaded", .unavailable)])
  func `the error has the nodes' code if they all agree, and else is unavailable`(reason: String, code: StoreError.Code)
    async throws
  {
    let first = try await FakeNode(.problem(503, "no_quorum"))
    let second = try await FakeNode(.problem(503, reason))
    let client = try client(first.address, FakeNode.unusedAddress, second.address)

    let error = await #expect(throws: StoreError.self) { try await client.add(1) }

    #expect(error?.code == code)
    #expect(first.writeCount == 1)
    #expect(second.writeCount == 1)
  }
}
