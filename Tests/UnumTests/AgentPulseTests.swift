// The sign of life that a service manager gets must stop when any part of the node hangs.

import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Testing

@testable import Unum

@Suite(.ownThreads) struct AgentPulseTests {
  @Test func `a node whose loop hangs gives no sign of life`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    let (protocols, clients) = (loops.next(), loops.next())
    let agent = try await Agent.start(
      configuration: AgentConfiguration(bind: Support.loopback, http: Support.loopback, name: "n1"), version: "1",
      udp: protocols, http: clients, logger: Log().logger)
    try await agent.beat(http: clients)
    for (hanging, other) in [(protocols, clients), (clients, protocols)] {
      let isFree = NIOLockedValueBox(false)
      let end = DispatchSemaphore(value: 0)
      hanging.execute { end.wait() }
      async let wasFree = { () async throws -> Bool in
        try await agent.beat(http: clients)
        return isFree.withLockedValue { $0 }
      }()
      // Time enough for a beat that does not need the hanging loop.
      for _ in 0..<1000 { try await other.submit {}.get() }
      isFree.withLockedValue { $0 = true }
      end.signal()
      #expect(try await wasFree)
    }
    await agent.stop()
    try await loops.shutdownGracefully()
  }
}
