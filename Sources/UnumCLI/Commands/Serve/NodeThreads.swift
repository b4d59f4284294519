// The event loops and the thread pool that the program gives its nodes. They end with the process.
//
// NIO's shared groups have a thread for each processor. On a large machine that is more than a service may have
// (`TasksMax`), and a process that cannot start a thread dies.

import Logging
import NIOCore
import NIOPosix
import Unum
import UnumHTTP

struct NodeThreads: Sendable {
  /// The protocol's event loop. It is separate, because a busy HTTP loop must not delay an ack.
  private let protocolLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private let httpLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  /// The threads for DNS lookups. A lookup may hang for half a minute, and several names usually hang together.
  private let lookupPool = NIOThreadPool(numberOfThreads: 8)

  init() { lookupPool.start() }

  func makeServer(
    nodeConfiguration: UnumNode.Configuration, serverConfiguration: UnumServer.Configuration, logger: Logger
  ) -> UnumServer {
    var serverConfiguration = serverConfiguration
    // The log belongs to the process, and so does this metric: every node of `unum local` shows it.
    let otherMetrics = serverConfiguration.routes.extraMetrics
    serverConfiguration.routes.extraMetrics = {
      let help = "Log lines that nobody read in time or that could not be written."
      return otherMetrics() + [
        Metric(name: "unum_log_lines_dropped_total", help: help, value: Double(LogWriter.standardError.dropped))
      ]
    }
    let node = UnumNode(
      configuration: nodeConfiguration, eventLoopGroup: protocolLoop, threadPool: lookupPool, logger: logger)
    return UnumServer(node: node, configuration: serverConfiguration, eventLoopGroup: httpLoop)
  }
}
