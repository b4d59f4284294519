// Options and error handling shared by the client commands, which wrap `UnumClient` for the shell.

import ArgumentParser
import Logging
import NIOPosix
import Unum
import UnumClient
import UnumSystem
import UnumText

/// The options of `get`, `set`, `add`, `watch` and `members`.
struct ClientOptions: ParsableArguments {
  @Flag(help: "Print JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  /// The part of the help that all client commands share.
  static let commonHelp = """
    An address is host, host:port, :port, or an http or https URL. Given several, the command prefers a node that is \
    connected to its cluster. Given none, it uses UNUM_ADDR, or else the local node, or else 127.0.0.1:8080. It finds \
    the local node and its secrets through /etc/default or the node's environment variables.

    UNUM_SECRETS_DIR, UNUM_TOKEN_FILE and UNUM_CA_FILE set the defaults of --secrets-dir, --token-file and --ca-file.

    The exit status is 0 on success, 1 if a node refuses or is not ready, 2 if no node answers, and 64 for a usage \
    error.
    """

  func withClient(_ addresses: [String], _ command: (ClusterClient) async throws -> Void) async throws {
    try await ClusterClient.run(addresses, trust: trust, json: json, command)
  }

  func refuseJSON(withETag etag: Bool) throws(ConfigurationError) {
    guard etag, json else { return }
    throw ConfigurationError(given: "--etag", problem: "cannot be used with --json", remedy: "give only one of them")
  }

  /// The line to print: the value, or with `--json` the node's whole response.
  func line(valueOf stamp: Stamp, orJSONOf response: some Encodable) -> String {
    json ? JSON.text(response) : "\(stamp.value)"
  }
}

extension ClusterClient {
  /// The addresses that the user has given: those in the arguments, or else those of `UNUM_ADDR`.
  static func explicitAddresses(_ arguments: [String]) -> [String] {
    arguments.isEmpty ? addressesInEnvironment : arguments.flatMap(splitAtCommas)
  }

  static var addressesInEnvironment: [String] { splitAtCommas(CurrentProcess.variable("UNUM_ADDR") ?? "") }

  private static func splitAtCommas(_ list: String) -> [String] { list.split(separator: ",").map(String.init) }

  /// Runs a command with a client for these addresses, and turns its errors into a line and an exit status.
  static func run(
    _ addresses: [String], trust: TrustOptions, json: Bool = false,
    _ command: (ClusterClient) async throws -> Void
  ) async throws {
    try await run(ClientSetup(addresses, trust: trust), trust: trust, json: json, command)
  }

  static func run(
    _ setup: ClientSetup, trust: TrustOptions, json: Bool = false, _ command: (ClusterClient) async throws -> Void
  ) async throws {
    if let warning = setup.warning { Terminal.printError(warning) }
    var failure: (any Error)?
    do {
      try await setup.run(command)
    } catch let error as StoreError {
      await error.report(asJSON: json, trust: trust, setup: setup)
      failure = error.exitCode
    } catch let error as NodeError {
      Terminal.printError(error.description.adding(sentence: setup.origin))
      failure = ExitCode.noResponse
    } catch {
      failure = error
    }
    await UnresolvedNames.warnAfterWork(of: setup.client)
    if let failure { throw failure }
  }

  /// Makes a client whose warnings are printed with `Terminal.printError`.
  convenience init(_ configuration: Configuration) throws {
    try self.init(
      configuration: configuration, eventLoopGroup: MultiThreadedEventLoopGroup.ofClients.get(),
      logger: Logger(label: "unum") { _ in TerminalLogHandler() })
  }
}

extension MultiThreadedEventLoopGroup {
  /// The event loop of all clients. It is never shut down, because exiting the process is quicker.
  static let ofClients = Result {
    try OpenFileLimit.raiseForClient()
    // NIO's shared group has a loop for each processor, and each loop takes three file descriptors.
    return MultiThreadedEventLoopGroup(numberOfThreads: 1)
  }
}

extension ExitCode {
  /// No node has responded.
  static let noResponse = ExitCode(2)
  /// The write may or may not have been applied.
  static let unknownOutcome = ExitCode(3)
  /// The current value does not allow the write.
  static let conflict = ExitCode(4)
  /// The value was written, but it could not be forced, or too few members have confirmed it.
  static let notAsAsked = ExitCode(5)
}

extension StoreError {
  /// Prints the node's own JSON, or else a one-line message.
  func report(asJSON json: Bool, trust: TrustOptions, setup: ClientSetup) async {
    if json, let refusal { return Terminal.printLine(refusal.body) }
    let message = await setup.message(for: self, trust: trust)
    Terminal.printError(message)
    let namedFailures = failures.filter { message.lowercased().contains($0.description.lowercased()) }
    UnresolvedNames.markReported(namedFailures.map(\.address))
  }

  /// Whether any node has responded, if only to refuse or to say that it is not ready.
  var hasNodeResponse: Bool { failures.contains(where: \.isFromNode) }

  var exitCode: ExitCode {
    switch code {
    case .unavailable where !hasNodeResponse: .noResponse
    case .unknown: .unknownOutcome
    case .conditionFailed, .overflow, .timerRunning: .conflict
    case .tooFewCopies: .notAsAsked
    default: .failure
    }
  }
}

extension TrustOptions {
  private static let adviceWorker = BlockingWorker()
  /// How long a message waits for the local nodes' files. They take a millisecond, unless their file system hangs.
  private static let adviceTimeout: Duration = .seconds(1)
  private static let generalAdviceOnToken = "Name a file with one in --token-file"

  /// The remedy for a 401 response, which means that the token is missing or unknown.
  func adviceOnToken(hasToken: Bool) async -> String {
    if hasToken { return "Use one from the node's own token file" }
    let advice = await Self.adviceWorker.run(within: Self.adviceTimeout) { adviceFromLocalFiles() }
    return advice ?? Self.generalAdviceOnToken
  }

  private func adviceFromLocalFiles() -> String {
    if let file = localNode?.tokens, file.isAccessDenied {
      return "\(file.path) is only for \(file.owners); use sudo and no address, or give --token-file"
    }
    if cluster == nil {
      let nodesWithTokens = LocalNode.all.filter { $0.tokens != nil }
      if !nodesWithTokens.isEmpty {
        let choice = nodesWithTokens.map { "--cluster \($0.cluster)" }.joined(separator: " or ")
        return "For a cluster on this host, add \(choice), and no address. For another, add --token-file"
      }
    }
    return Self.generalAdviceOnToken
  }
}
