// `unum serve`: one node of a cluster, until somebody stops it.

import ArgumentParser
import Logging
import ServiceLifecycle
import Unum
import UnumCore
import UnumHTTP

/// Runs one node.
struct Serve: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "serve",
    abstract: "Run one node of a cluster.",
    discussion: """
      An option wins over its environment variable, which is shown in brackets; an empty variable counts as unset. \
      Lists add up; other options may be given once. Without keys and tokens, anyone who reaches a node may write.

      On SIGTERM or SIGINT the node finishes open requests and tells the others that it is leaving, in less than five \
      seconds. A second signal ends it at once. SIGHUP stops a node that runs in a terminal; any other node reloads its \
      tokens, keys and certificate.

      The exit status is 0 after an orderly stop, 1 if the node cannot start, 64 if an option is wrong, 65 if the value \
      on disk is damaged or belongs to another cluster, and 130 or 143 after a second signal.
      """)

  @OptionGroup var options: ServeOptions

  func run() async throws {
    var configuration = try GivenOptions.ofProcess(options.flags).resolve()
    configuration.server.openFiles = try OpenFiles.raiseForNode()
    let (logger, secrets) = (makeLogger(configuration.log), configuration.secrets)
    UnknownVariables.warn(logger, for: Serve.self, node: .ofProcess(options.flags))
    (configuration.server.routes.tokens, configuration.node.keys) = try secrets.read()
    configuration.server.certificate = try configuration.certificate.read()
    // This comes before anything is bound, so that we do not miss a signal during the start.
    let signals = await StopSignals()
    let (hangUps, hangUp) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    let server = Threads().server(configuration.node, configuration.server, logger: logger)
    let service = ServedNode(
      server: server, drainTime: configuration.server.drainTime, secrets: secrets,
      certificate: configuration.certificate, hangUps: hangUps, logger: logger)
    try await supervise(service, until: signals, serving: service.drainTime, logger: logger) { hangUp.yield() }
  }
}

/// One node, with what the program adds: secrets that are read again, and reports to systemd.
private struct ServedNode: Service {
  let server: UnumServer
  let drainTime: Duration
  let secrets: SecretSettings
  let certificate: CertificateFiles
  let hangUps: AsyncStream<Void>
  let logger: Logger

  func run() async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        guard (try? await server.node.waitUntilStarted()) != nil else { return }
        for await _ in hangUps { reload() }
      }
      if let manager = ServiceManager.current {
        tasks.addTask { await manager.report(on: server, serving: drainTime, logger: logger) }
      }
      try await server.run()
      tasks.cancelAll()
    }
  }

  /// Neither part depends on the other: a certificate that has expired must not keep a stolen token valid.
  private func reload() {
    if let names = secrets.names { reloadSecrets(names) }
    if certificate.chain != nil {
      reloadCertificate()
    } else if secrets.names == nil {
      logger.info("SIGHUP: ignored, because there is nothing to reload")
    }
  }

  private func reloadCertificate() {
    do {
      guard let new = try certificate.read() else { return }
      server.replaceCertificate(with: new)
      logger.notice("SIGHUP: reloaded the certificate, which is valid until \(new.expiry)")
    } catch {
      logger.error("SIGHUP: the certificate stays as it is: \(error)")
    }
  }

  private func reloadSecrets(_ names: String) {
    do {
      let (tokens, keys) = try secrets.read()
      server.routes.replaceTokens(with: tokens)
      if let keys { _ = server.node.replaceKeys(with: keys) }
      logger.notice("SIGHUP: reloaded the \(names)")
    } catch {
      logger.error("SIGHUP: the \(names) stay as they are: \(error)")
    }
  }
}
