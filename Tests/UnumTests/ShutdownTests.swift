// Services that follow a node, in one group with it.

import Logging
import NIOConcurrencyHelpers
import ServiceLifecycle
import SocketFixtures
import TestHelpers
import Testing
import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ShutdownTests {
  enum Source: CaseIterable { case updates, states, memberEvents }

  private struct Reader: Service {
    let node: UnumNode
    let source: Source
    let hasRead = NIOLockedValueBox(false)
    /// Whether its loop ended because it was told to stop; nil until the end.
    let wasTold = NIOLockedValueBox<Bool?>(nil)

    func run() async {
      switch source {
      case .updates: for await _ in node.updates { hasRead.withLockedValue { $0 = true } }
      case .states: for await _ in node.readinessUpdates { hasRead.withLockedValue { $0 = true } }
      case .memberEvents: for await _ in node.memberEvents { hasRead.withLockedValue { $0 = true } }
      }
      wasTold.withLockedValue { $0 = Task.isShuttingDownGracefully }
    }
  }

  @Test(arguments: Source.allCases)
  func `readers that are listed after the node end when they are told to`(source: Source) async throws {
    let node = UnumNode(configuration: .test(), logger: Log().logger)
    let readers = (0..<2).map { _ in Reader(node: node, source: source) }
    let services: [any Service] = [node] + readers
    let group = ServiceGroup(services: services, logger: Log().logger)
    async let running: Void = group.run()
    try await eventually("all read") { readers.allSatisfy { $0.hasRead.withLockedValue { $0 } } }
    await group.triggerGracefulShutdown()
    try await eventually("all end") {
      readers.allSatisfy { $0.wasTold.withLockedValue { $0 } != nil }
    }
    try await running
    #expect(readers.allSatisfy { $0.wasTold.withLockedValue { $0 } == true })
  }

  @Test func `a reader that is no service ends with the node`() async throws {
    let node = UnumNode(configuration: .test(), logger: Log().logger)
    let group = ServiceGroup(services: [node], logger: Log().logger)
    async let running: Void = group.run()
    try await node.waitUntilStarted()
    for await _ in node.updates { await group.triggerGracefulShutdown() }
    try await running
  }

  private struct Waiter: Service {
    let node: UnumNode
    func run() async { await #expect(throws: UnumNode.StoppedError.self) { try await node.waitUntilReady() } }
  }

  @Test func `a service stops waiting for a node that never becomes ready`() async throws {
    var configuration = UnumNode.Configuration.test()
    configuration.size = 3
    configuration.seeds = [try TestNetwork.unusedAddress()]
    let node = UnumNode(configuration: configuration, logger: Log().logger)
    let group = ServiceGroup(services: [node, Waiter(node: node)], logger: Log().logger)
    async let running: Void = group.run()
    try await node.waitUntilStarted()
    await group.triggerGracefulShutdown()
    try await eventually("the node leaves") { node.readiness == .leaving }
    try await running
  }
}
