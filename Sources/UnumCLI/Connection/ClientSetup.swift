// Makes the client for a command's target, and runs the command with it.

import ArgumentParser
import Logging
import NIOPosix
import UnumClient

/// A client, and the files that its token and its certificates come from.
struct ClientSetup: Sendable {
  let target: Target
  let client: ClusterClient
  private var reloaders: [FileReloader] = []

  init(_ target: Target, timeout: Duration? = nil, loadsSecrets: Bool = true) throws {
    self.target = target
    var configuration = ClusterClient.Configuration(addresses: try target.addresses(), cluster: target.cluster)
    if let timeout { configuration.timeout = timeout }
    // The default tracer does nothing, but preparing a span for it takes six searches for conformances.
    configuration.http.tracing.tracer = nil
    client = try Self.makeClient(configuration, origin: target.origin)
    if loadsSecrets { reloaders = try target.loadSecrets(into: client) }
  }

  /// Makes a client whose warnings are printed with `Terminal.printError`.
  private static func makeClient(_ configuration: ClusterClient.Configuration, origin: Target.Origin) throws
    -> ClusterClient
  {
    var command: String?
    if case .arguments(let arguments) = origin {
      command = CurrentProcess.arguments.dropFirst().first
      try StrayWords.refuseUnits(among: arguments)
    }
    try StrayWords.refuse(among: configuration.addresses, of: command)
    do {
      return try ClusterClient(
        configuration: configuration, eventLoopGroup: eventLoopGroup.get(),
        logger: Logger(label: "unum") { _ in TerminalLogHandler() })
    } catch let error as StoreError {
      let source = command == nil ? Setting.Client.addressVariable : "address"
      let isTooMany = configuration.addresses.count > ClusterClient.maximumAddresses
      let remedy = isTooMany ? "give a few nodes of the cluster" : "give host, host:port or a URL"
      throw ConfigurationError(given: source, problem: error.description, remedy: remedy)
    } catch let error as OpenFileLimit.TooLowError {
      throw CommandError(exitCode: .noResponse, reason: "failed", detail: "No node was asked: \(error)")
    }
  }

  /// The event loop of all clients. It is never shut down, because exiting the process is quicker.
  private static let eventLoopGroup = Result {
    try OpenFileLimit.raiseForClient()
    // NIO's shared group has a loop for each processor, and each loop takes three file descriptors.
    return MultiThreadedEventLoopGroup(numberOfThreads: 1)
  }

  /// The addresses and the files' paths, for comparing two setups.
  var sources: [String] { client.addresses + reloaders.flatMap(\.paths) }

  /// Runs a command as `run` does, and turns the client's errors into a `CommandError`.
  func runCommand(_ command: (ClusterClient) async throws -> Void) async throws {
    try await StrayWords.refuseUnknownUnit(in: CurrentProcess.arguments, of: client)
    if let warning = target.warning { Terminal.printError(warning) }
    var failure: (any Error)?
    do {
      try await run(command)
    } catch let error as StoreError {
      failure = await self.failure(for: error)
    } catch {
      failure = error
    }
    await UnresolvedNames.warnAfterWork(of: client)
    if let failure { throw failure }
  }

  /// Runs a command, and meanwhile reloads the client's token and certificates when their files change.
  func run(_ command: (ClusterClient) async throws -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        await FileReloader.follow(reloaders) { _, message in Terminal.printError(message) }
      }
      tasks.addTask { await UnresolvedNames.warnDuringWork(of: client) }
      defer { tasks.cancelAll() }
      try await command(client)
    }
  }
}

extension String {
  /// This message, followed by another sentence if there is one. The sentence comes without its full stop.
  func adding(sentence: String?) -> String {
    guard let sentence else { return self }
    let separator = hasSuffix(".") ? " " : ". "
    return "\(self)\(separator)\(sentence)."
  }
}
