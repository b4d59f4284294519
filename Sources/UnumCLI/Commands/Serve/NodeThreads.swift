// The event loops and the thread pool that the program gives its nodes.

import Logging
import NIOCore
import NIOPosix
import Unum
import UnumHTTP

/// The threads that nodes run on. They end with the process.
///
/// Rejected: NIO's shared ones, of which there is one for each processor. On a large machine that is more than a
/// service may have (`TasksMax`), and a process that cannot start a thread dies.
struct NodeThreads: Sendable {
  /// The protocol has a loop of its own, because a busy HTTP loop must not delay an ack.
  private let protocols = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private let http = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  /// A DNS lookup may hang for half a minute, and names that hang usually hang together.
  private let lookUps = NIOThreadPool(numberOfThreads: 8)

  init() { lookUps.start() }

  /// A node and its server.
  func server(_ node: UnumNode.Configuration, _ server: UnumServer.Configuration, logger: Logger) -> UnumServer {
    var server = server
    // The log belongs to the process, and so does this metric: every node of `unum local` shows it.
    server.routes.extraMetrics = { [others = server.routes.extraMetrics] in
      let help = "Log lines that nobody read in time or that could not be written."
      return others() + [
        Metric(name: "unum_log_lines_dropped_total", help: help, value: Double(LogWriter.standardError.dropped))
      ]
    }
    var configuration = node
    configuration.nameOfSetting = { Setting.of($0).fullName }
    let node = UnumNode(configuration: configuration, eventLoopGroup: protocols, threadPool: lookUps, logger: logger)
    return UnumServer(node: node, configuration: server, eventLoopGroup: http)
  }
}
