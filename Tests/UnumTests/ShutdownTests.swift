// Graceful shutdown of services that use a node, and share a service group with it.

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
    enum State { case starting, reading, endedByShutdown, endedOtherwise }

    let node: UnumNode
    let source: Source
    let state = NIOLockedValueBox(State.starting)
    var currentState: State { state.withLockedValue { $0 } }

    func run() async {
      switch source {
      case .updates: for await _ in node.updates { state.withLockedValue { $0 = .reading } }
      case .states: for await _ in node.readinessUpdates { state.withLockedValue { $0 = .reading } }
      case .memberEvents: for await _ in node.memberEvents { state.withLockedValue { $0 = .reading } }
      }
      let end: State = Task.isShuttingDownGracefully ? .endedByShutdown : .endedOtherwise
      state.withLockedValue { $0 = end }
    }
  }

  @Test(arguments: Source.allCases)
  func `readers that are listed after the node end at a graceful shutdown`(source: Source) async throws {
    let node = UnumNode(configuration: .test(), logger: Log().logger)
    let readers = (0..<2).map { _ in Reader(node: node, source: source) }
    let services: [any Service] = [node] + readers
    let group = ServiceGroup(services: services, logger: Log().logger)
    async let running: Void = group.run()
    try await eventually("all readers read") { readers.allSatisfy { $0.currentState == .reading } }

    await group.triggerGracefulShutdown()

    try await eventually("all readers end") { readers.allSatisfy { $0.currentState != .reading } }
    try await running
    #expect(readers.allSatisfy { $0.currentState == .endedByShutdown })
  }

  @Test func `a reader outside the service group ends with the node`() async throws {
    let node = UnumNode(configuration: .test(), logger: Log().logger)
    let group = ServiceGroup(services: [node], logger: Log().logger)
    async let running: Void = group.run()
    try await node.waitUntilStarted()

    // The first value triggers the shutdown, which must then end this loop.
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
