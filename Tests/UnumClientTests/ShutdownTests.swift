// The client's sequences in a service that is told to stop.

import Logging
import ServiceLifecycle
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClientShutdownTests {
  enum Source: CaseIterable { case watch, trace }

  private struct Reader: Service {
    let client: ClusterClient
    let source: Source
    let elements = AsyncStream.makeStream(of: Void.self)

    func run() async throws {
      defer { elements.continuation.finish() }
      switch source {
      case .watch: for try await _ in client.watch() { elements.continuation.yield() }
      case .trace: for try await _ in try await client.trace() { elements.continuation.yield() }
      }
      #expect(!Task.isCancelled, "only the time limit ended it")
    }
  }

  @Test(arguments: Source.allCases) func `a sequence ends at a graceful shutdown`(source: Source) async throws {
    let events = "event: state\ndata: {\"state\":\"ready\"}\n\nevent: value\ndata: {\"generation\":1,\"value\":5}\n\n"
    let node = try await FakeNode(.hold(FakeNode.Reply.head(200, "Content-Type: text/event-stream\r\n") + events))
    let reader = Reader(client: try client(node.address), source: source)
    let group = ServiceGroup(services: [reader], logger: Logger(label: "test"))
    async let running: Void = group.run()
    for await _ in reader.elements.stream { break }
    await group.triggerGracefulShutdown()
    try await running
    #expect(!node.requests.isEmpty)
  }
}
