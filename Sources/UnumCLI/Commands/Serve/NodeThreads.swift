// The threads that the program gives its nodes. All begin here, and end with the process.
//
// NIO's shared groups and Swift's own pool have a thread for each processor, which can be more than a service may have
// (`TasksMax`). NIO then dies. Swift starts its threads on demand, and puts whoever has woken a task to sleep until it
// can. If that is the protocol's thread, the node is declared dead.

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
  /// The executor for all of the nodes' tasks. They only wait and make reports. With one thread, a long report would
  /// delay a signal; with many, reports would take the protocol's processor.
  let tasks: ThreadPoolExecutor = ThreadPoolExecutor(threads: 2)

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
