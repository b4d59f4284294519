// A watch in a service that is told to stop.

import Logging
import NIOConcurrencyHelpers
import ServiceLifecycle
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClientShutdownTests {
  private struct Reader: Service {
    let client: ClusterClient
    let hasRead = NIOLockedValueBox(false)

    func run() async throws {
      for try await _ in client.watch() { hasRead.withLockedValue { $0 = true } }
      #expect(!Task.isCancelled, "the shutdown must end the sequence, not the test's time limit")
    }
  }

  @Test func `a watch ends at a graceful shutdown`() async throws {
    let events = "event: state\ndata: {\"state\":\"ready\"}\n\nevent: value\ndata: {\"generation\":1,\"value\":5}\n\n"
    let head = FakeNode.Reply.head(200, "Content-Type: text/event-stream\r\n")
    let node = try await FakeNode(.hold(head + events))
    let reader = Reader(client: try client(node.address))
    let group = ServiceGroup(services: [reader], logger: Logger(label: "test"))
    async let running: Void = group.run()
    try await eventually("the reader has an element") { reader.hasRead.withLockedValue { $0 } }

    await group.triggerGracefulShutdown()

    try await running
    #expect(!node.requests.isEmpty)
  }
}
