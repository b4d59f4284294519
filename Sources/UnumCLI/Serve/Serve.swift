// `unum serve`: one node of a cluster, until somebody stops it.

import ArgumentParser
import Logging
import NIOPosix
import Unum
import UnumCore

/// Runs one node.
struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "serve",
    abstract: "Run one node of a cluster.",
    discussion: """
      Every option can also be set by an environment variable; see unum --help. The log level is info unless one of \
      them says otherwise.
      """)

  @OptionGroup var options: ServeOptions

  func run() async throws {
    var configuration = try resolve(
      flags: options.flags, environment: System.environment, hostName: CurrentProcess.hostName)
    configuration.agent.limits = HTTPLimits(
      openFiles: try System.openFilesOfANode(), perClient: configuration.connectionsPerClient)
    configuration.agent.limits.showsTraces = configuration.showsTraces
    let logger = makeLogger(configuration.log)
    let secrets = configuration.secrets
    (configuration.agent.access, configuration.agent.keys) = try secrets.read()
    // This comes before anything is bound, so that we do not miss a signal during the start.
    let signals = await StopSignals()
    let (changes, change) = AsyncStream.makeStream(of: (AccessRules, KeyRing<ClusterKey>?).self)
    let node = NodeService(configuration: configuration.agent, loops: Loops(), logger: logger, secretChanges: changes)
    let reload = secrets.names.map { names in
      { @Sendable () -> Void in
        do {
          change.yield(try secrets.read())
          logger.notice("SIGHUP: reloaded the \(names)")
        } catch {
          logger.error("SIGHUP: the \(names) stay as they are: \(error)")
        }
      }
    }
    try await supervise(
      node, until: signals, serving: configuration.agent.stopTimes.lameDuck, logger: logger, reload: reload)
  }
}
