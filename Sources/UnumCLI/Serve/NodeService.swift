// Everything that the program does with `Agent`: it starts a node, runs it as a service, and gives it a log.

import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Unum
import UnumCore

/// The threads that nodes run on: one for datagrams and the protocol, one for HTTP. They end with the process.
///
/// A second HTTP thread made the server slower on two cores. The protocol has its own, because a busy HTTP thread must
/// not delay an ack, or others would suspect the node for being popular.
struct Loops: Sendable {
  let protocols = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  let http = MultiThreadedEventLoopGroup(numberOfThreads: 1)
}

/// One node, from start to stop.
struct NodeService: Service {
  let configuration: AgentConfiguration
  let loops: Loops
  let logger: Logger
  /// The access rules and the keys, each time they change.
  var secretChanges = AsyncStream<(AccessRules, KeyRing<ClusterKey>?)> { $0.finish() }

  func run() async throws {
    let agent = try await start()
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { for await (access, keys) in secretChanges { agent.change(access, keys) } }
      if let manager = ServiceManager.current {
        tasks.addTask { await manager.report(on: agent, http: loops.http.next(), logger: logger) }
      }
      try await agent.run()
      tasks.cancelAll()
    }
  }

  /// Binds the sockets and begins to join.
  func start() async throws -> Agent {
    try await Agent.start(
      configuration: configuration, version: Version.current, udp: loops.protocols, http: loops.http, logger: logger,
      extraMetrics: { [NodeService.droppedLines] })
  }

  /// The log belongs to the process, and so does this metric: every node of `unum local` shows it.
  private static var droppedLines: ShellMetric {
    ShellMetric(
      name: "unum_log_lines_dropped_total", help: "Log lines that nobody read in time or that could not be written.",
      value: Double(LogWriter.standardError.dropped))
  }
}

/// The program's log, on standard error.
func makeLogger(_ settings: LogSettings) -> Logger {
  var logger = Logger(label: "unum") { _ in LogSink(format: settings.format) }
  logger.logLevel = settings.level
  return logger
}
