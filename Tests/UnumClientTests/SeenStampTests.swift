// What a client does when nodes are behind the stamp that it has seen.
//
// Requests carry that stamp as `seen=generation.value`, and a node that is behind refuses them. A node is connected in
// the state "ready", and cut off from the majority in the state "cut_off".

import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct SeenStampTests {
  private let stamp = Stamp(generation: 7, value: 1)

  /// A node that holds the stamp 1.5, and a client of it that has seen the higher `stamp`.
  private func makeLaggingNode(state: String) async throws -> (FakeNode, ClusterClient) {
    let node = try await FakeNode { request in
      guard request.contains("seen=") else { return .value(5, state: state) }
      return .node(503, #"{"detail":"","reason":"behind"}"#, state: state)
    }
    let client = try client(node.address)
    client.recordStamp(stamp, fromCluster: FakeNode.cluster)
    return (node, client)
  }

  @Test func `a stamp counts as lost once nodes have been behind for five seconds without a break`() {
    var seen = SeenStamp()
    let start = ContinuousClock.now
    let steps = [
      (second: 0, isBehind: true, isLost: false),
      (second: 4, isBehind: false, isLost: false),
      (second: 5, isBehind: true, isLost: false),
      (second: 9, isBehind: true, isLost: false),
      (second: 10, isBehind: true, isLost: true),
    ]

    for step in steps {
      let isLost = seen.record(isBehind: step.isBehind, at: start + .seconds(step.second))
      #expect(isLost == step.isLost, "at second \(step.second)")
    }

    // Seeing a stamp restarts the five seconds.
    seen.record(stamp, at: start + .seconds(10))
    let isLost = seen.record(isBehind: true, at: start + .seconds(11))
    #expect(!isLost)
  }

  @Test func `a lower stamp is required only after the seen one is marked as lost, and is never the greatest`() {
    var seen = SeenStamp()
    let lower = Stamp(generation: 6, value: 1)
    seen.record(stamp, at: .now)

    _ = seen.markLost(lower)
    seen.record(lower, at: .now)
    #expect(seen.requiredStamp == stamp)

    _ = seen.markLost(stamp)
    seen.record(lower, at: .now)
    #expect(seen.requiredStamp == lower)
    #expect(seen.stamp == stamp)
  }

  @Test func `the voters' answer to a second watch does not undo what the first has seen since`() {
    var seen = SeenStamp()
    let agreed = Stamp(generation: 1, value: 0)
    let next = Stamp(generation: 2, value: 1)
    seen.record(stamp, at: .now)

    seen.replace(stamp, with: agreed, at: .now)
    #expect([seen.stamp, seen.requiredStamp] == [agreed, agreed])

    seen.record(next, at: .now)
    seen.replace(stamp, with: agreed, at: .now)
    #expect([seen.stamp, seen.requiredStamp] == [next, next])
  }

  @Test(arguments: ["cut_off", "unready"]) func `without a connected node a read fails`(state: String) async throws {
    let (node, client) = try await makeLaggingNode(state: state)

    await #expect(throws: StoreError.self) { try await client.read() }

    #expect(node.requests.map { $0.contains("seen=7.1") } == [true])
  }

  @Test(
    arguments: [
      Write(.set(1)), Write(.set(1), isForced: true), Write(.setTimed(1, for: .seconds(9), then: 0)),
      Write(.setTimed(1, for: .seconds(9), then: nil)),
    ], ["ready", "cut_off"])
  func `a write that finds its node behind is repeated at once, without the stamp`(write: Write, state: String)
    async throws
  {
    let (node, client) = try await makeLaggingNode(state: state)

    _ = try await client.write(write)

    #expect(node.requests.map { $0.contains("seen=") } == [true, false])
  }

  @Test func `a write goes to a node that has the stamp before it does without`() async throws {
    let (lagging, _) = try await makeLaggingNode(state: "ready")
    let current = try await FakeNode(.value(0, generation: 8))
    let client = try client(lagging.address, current.address)
    client.recordStamp(stamp, fromCluster: FakeNode.cluster)

    try await client.set(0)

    #expect([lagging.writeCount, current.writeCount] == [1, 1])
    #expect(current.requests.last?.contains("seen=7.1") == true)
  }

  /// This node responds with the lower stamp 1.5 instead of refusing, as a node with voters does.
  @Test func `a lower stamp from the voters replaces the one that was seen`() async throws {
    let node = try await FakeNode(.value(5))
    let client = try client(node.address)
    client.recordStamp(stamp, fromCluster: FakeNode.cluster)

    for _ in 1...2 { _ = try await client.read() }

    #expect(node.requests.map { $0.contains("seen=1.5") } == [false, true])
  }

  @Test func `a client takes over the cluster of one that has seen only an initial value`() throws {
    let old = try client("old")
    let new = try client("new")
    old.recordStamp(.initial, fromCluster: "staging")

    new.takeOver(from: old)

    #expect(new.cluster == "staging")
  }

  @Test func `a client takes over the greatest stamp of one whose requests have gone back`() throws {
    let old = try client("old")
    let new = try client("new")
    old.recordStamp(stamp, fromCluster: "shop")
    old.recordStamp(.initial, fromCluster: "shop", after: stamp)

    new.takeOver(from: old)

    #expect(new.lastSeen == stamp)
  }

  @Test func `a read follows the connected nodes, although a cut-off node has the stamp`() async throws {
    let (connected, _) = try await makeLaggingNode(state: "ready")
    let cutOff = try await FakeNode(always: .value(1, generation: 7, state: "cut_off"))
    let client = try client(cutOff.address, connected.address)
    client.recordStamp(stamp, fromCluster: FakeNode.cluster)

    #expect(try await client.read().value == 5)
    // The client asks repeatedly for five seconds, and only then gives up its stamp.
    #expect(connected.requests.count > 2)
    #expect(!cutOff.requests.isEmpty)
    #expect(client.lastSeen == stamp, "a read moves no watch")
  }
}
