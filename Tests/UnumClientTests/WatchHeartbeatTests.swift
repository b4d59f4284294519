// A named watch tells its first address that its reader is running.
//
// It promises that with `heartbeats` in its stream's query. Each heartbeat is a separate request, with `alive=NAME`.

import NIOConcurrencyHelpers
import SocketFixtures
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct WatchHeartbeatTests {
  private static let events = FakeNode.Reply.head() + "event: value\ndata: {\"generation\":1,\"value\":1}\n\n"

  @Test(arguments: [(200, Duration.milliseconds(1)), (503, Duration.longerThanAnyTest)])
  func `only the first address gets the name, a heartbeat at once, and another after the interval or a failure`(
    status: Int, interval: Duration
  ) async throws {
    let reply: @Sendable (String) -> FakeNode.Reply = { request in
      let isHeartbeat = request.contains("alive=")
      return isHeartbeat ? .node(status, "") : .hold(Self.events)
    }
    let nodes = try await [FakeNode(reply), FakeNode(reply)]
    let client = try client(nodes[0].address, nodes[1].address) { $0.tuning.heartbeatInterval = interval }
    var watch = client.watchWithWarnings()
    watch.name = "site"
    watch.failureReport = { "reader" }

    try await withThrowingTaskGroup(of: Void.self) { [watch] tasks in
      tasks.addTask { for try await _ in watch {} }
      defer { tasks.cancelAll() }
      try await eventually("the second address hears of the failure") {
        nodes[1].requests.contains { $0.contains("failing=reader") }
      }
      try await eventually("two heartbeats arrive") { nodes[0].requests.count { $0.contains("alive=site") } >= 2 }
    }

    #expect(nodes[0].requests.contains { $0.contains("name=site") })
    #expect(!nodes[1].requests.contains { $0.contains("=site") })
  }

  @Test func `a reader that recovers ends the stream that reports its failure`() async throws {
    let node = try await FakeNode(.hold(Self.events))
    var watch = try client(node.address).watchWithWarnings()
    let report = NIOLockedValueBox<String?>("reader")
    watch.failureReport = { report.withLockedValue { $0 } }
    let unreadEvents = watch.makeAsyncIterator()
    try await eventually("the node hears of the failure") { node.requests.contains { $0.contains("failing=reader") } }

    report.withLockedValue { $0 = nil }

    try await eventually("a stream without a report opens") { node.requests.contains { !$0.contains("failing=") } }
    await node.waitForClosedConnections(1)
    withExtendedLifetime(unreadEvents) {}
  }

  @Test func `the first heartbeat waits until the reader works, and then goes out at once`() async throws {
    let node = try await FakeNode { $0.contains("alive=") ? .node(200, "") : .hold(Self.events) }
    var watch = try client(node.address) { $0.tuning.heartbeatInterval = .longerThanAnyTest }.watchWithWarnings()
    watch.name = "site"
    let reader = NIOLockedValueBox((isWorking: false, questionCount: 0))
    watch.isReaderWorking = {
      reader.withLockedValue { reader in
        if !node.requests.isEmpty { reader.questionCount += 1 }
        return reader.isWorking
      }
    }

    try await withThrowingTaskGroup(of: Void.self) { [watch] tasks in
      tasks.addTask { for try await _ in watch {} }
      defer { tasks.cancelAll() }
      try await eventually("the watch has asked often") { reader.withLockedValue { $0.questionCount } >= 8 }
      #expect(!node.requests.contains { $0.contains("alive=") })

      reader.withLockedValue { $0.isWorking = true }
      try await eventually("a heartbeat arrives") { node.requests.contains { $0.contains("alive=site") } }
    }
  }

  @Test func `a watch whose reader hangs reconnects, but sends no heartbeat`() async throws {
    let node = try await FakeNode(.hold(Self.events))
    let restarting = try await FakeNode(.close(Self.events))
    var watch = try client(restarting.address, node.address).watchWithWarnings()
    watch.name = "site"

    let unreadEvents = watch.makeAsyncIterator()
    try await eventually("the watch reconnects twice") { restarting.requests.count >= 3 }

    for request in restarting.requests {
      #expect(request.contains("heartbeats"))
      #expect(!request.contains("alive="))
    }
    withExtendedLifetime(unreadEvents) {}
  }

  @Test func `a stamp counts as applied once the reader asks for the next event`() async throws {
    let node = try await FakeNode { $0.contains("alive=") ? .node(200, "") : .hold(Self.events) }
    var watch = try client(node.address) { $0.tuning.heartbeatInterval = .longerThanAnyTest }.watchWithWarnings()
    watch.name = "site"

    try await withThrowingTaskGroup(of: Void.self) { [watch] tasks in
      tasks.addTask { for try await _ in watch {} }
      defer { tasks.cancelAll() }
      try await eventually("the node hears the stamp") { node.requests.contains { $0.contains("Unum-Applied: 1.1") } }
    }
  }

  @Test func `a reader that works outside its loop says what it has applied`() async throws {
    let node = try await FakeNode { $0.contains("alive=") ? .node(200, "") : .hold(Self.events) }
    var watch = try client(node.address) { $0.tuning.heartbeatInterval = .longerThanAnyTest }.watchWithWarnings()
    let applied = AppliedStamp()
    watch.name = "site"
    watch.appliedStamp = applied

    try await withThrowingTaskGroup(of: Void.self) { [watch] tasks in
      tasks.addTask { for try await _ in watch {} }
      defer { tasks.cancelAll() }
      try await eventually("the node hears of none") { node.requests.contains { $0.contains("Unum-Applied: none") } }

      applied.update(to: Stamp(generation: 0, value: 42))
      try await eventually("the node hears the stamp") { node.requests.contains { $0.contains("Unum-Applied: 0.42") } }
    }

    #expect(node.requests.count { $0.contains("alive=") } == 2)
  }
}
