// `unum serve`: runs one node of a cluster until it is stopped.

import ArgumentParser
import Logging
import ServiceLifecycle
import Unum
import UnumHTTP

struct ServeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "serve",
    abstract: "Run one node of a cluster.",
    discussion: """
      An option overrides its environment variable, shown in brackets. An empty variable counts as unset, except \
      DATA_DIR. Only options that take a list may be repeated. Without keys and tokens, a node serves only nearby \
      addresses, and they may write.

      On SIGTERM or SIGINT, the node finishes open requests and leaves the cluster within five seconds, plus any \
      --drain time. A second signal stops it at once.

      Changed tokens, keys and certificates are reloaded within seconds. SIGHUP reloads them sooner, but stops a node \
      that runs in a terminal.

      The exit status is 0 after a graceful stop, 1 if the node cannot start, 64 for a usage error, 65 if the value on \
      disk is damaged or belongs to another cluster, and 130 or 143 after a second signal.
      """)

  // Do not wrap these groups in an outer group. In a debug build, each level of nesting quadruples ArgumentParser's
  // checks, so a node would take four times as long to start in tests.
  @OptionGroup(title: "Network") private var network: SettingOptionGroup<Network>
  @OptionGroup(title: "Cluster") private var cluster: SettingOptionGroup<Cluster>
  @OptionGroup(title: "Security") private var security: SettingOptionGroup<Security>
  @OptionGroup(title: "TLS") private var tls: SettingOptionGroup<TLS>
  @OptionGroup(title: "Clients") private var clients: SettingOptionGroup<Clients>
  @OptionGroup(title: "Log") private var diagnostics: SettingOptionGroup<Diagnostics>

  /// The flags that were given, by name.
  private var flags: [String: String] {
    let groups = [network.flags, cluster.flags, security.flags, tls.flags, clients.flags, diagnostics.flags]
    var flags: [String: String] = [:]
    for group in groups {
      flags.merge(group) { first, _ in first }
    }
    return flags
  }

  private enum Network: SettingGroup { static let settings = Setting.network }
  private enum Cluster: SettingGroup { static let settings = Setting.cluster }
  private enum Security: SettingGroup { static let settings = Setting.security }
  private enum TLS: SettingGroup { static let settings = Setting.tls }
  private enum Clients: SettingGroup { static let settings = Setting.clients }
  private enum Diagnostics: SettingGroup { static let settings = Setting.diagnostics }

  func run() async throws {
    let options = OptionSources.ofProcess(flags)
    var configuration = try options.resolve()
    configuration.server.openFiles = try OpenFileLimit.raiseForNode()
    let logger = makeLogger(configuration.log)
    try MistypedNames.check(options, dataDirectory: configuration.node.dataDirectory, logger: logger)
    UnknownVariables.warn(logger, options: options)
    let secrets = try NodeSecrets(loadingInto: &configuration)
    let servesTLS = configuration.server.secureAddress != nil
    if !servesTLS, let directory = configuration.secrets.directory, directory.has(.certificate) {
      logger.warning(
        "\(directory.path(of: .certificate)) is not used, so tokens travel in cleartext: add --https and a port",
        metadata: ["event": "certificate_unused"])
    }
    // Trap signals before anything is bound, so that none is missed during the start.
    let signals = await StopSignals()
    let (hangUps, hangUpContinuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    configuration.node.nameOfSetting = { Setting.of($0).fullName }
    let threads = NodeThreads()
    let server = threads.makeServer(
      nodeConfiguration: configuration.node, serverConfiguration: configuration.server, logger: logger)
    let service = ServedNode(
      server: server, drainTime: configuration.server.drainTime,
      reloaders: secrets.reloaders(for: server, logger: logger),
      hangUps: hangUps, logger: logger)
    server.node.addAlarmSource(NodeSecrets.alarmSource(for: service.reloaders))
    try await withTaskExecutorPreference(threads.tasks) {
      try await supervise(service, until: signals, drainTime: service.drainTime, logger: logger) {
        let action = service.reloaders.isEmpty ? "ignored, because there is nothing to reload" : "checking the files"
        logger.info("SIGHUP: \(action)", metadata: ["event": "sighup"])
        hangUpContinuation.yield()
      }
    }
  }
}

/// One node, with what the program adds: reloading of secrets, and reports to systemd.
private struct ServedNode: Service {
  let server: UnumServer
  let drainTime: Duration
  let reloaders: [FileReloader]
  let hangUps: AsyncStream<Void>
  let logger: Logger

  func run() async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        let hasStarted = (try? await server.node.waitUntilStarted()) != nil
        guard hasStarted else { return }
        await FileReloader.follow(reloaders, hangUps: hangUps) { level, message in
          let event = level == .error ? "secrets_refused" : "secrets_reloaded"
          logger.log(level: level, "\(message)", metadata: ["event": "\(event)"])
        }
      }
      if let manager = SystemdNotifier.current {
        tasks.addTask { await manager.report(on: server, drainTime: drainTime, logger: logger) }
      }
      try await server.run()
      tasks.cancelAll()
    }
  }
}
