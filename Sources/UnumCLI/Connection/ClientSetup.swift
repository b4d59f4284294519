// Finds a command's nodes and secrets in its options, its variables and the units' files.

import ArgumentParser
import Unum
import UnumClient

/// A client, and the files that its token and its certificates come from.
struct ClientSetup: Sendable {
  let client: ClusterClient
  /// The cluster's name, if it is known before a node answers.
  let cluster: String?
  private let files: [FileReloader]
  /// Why the client may ask the wrong node.
  private(set) var warning: String?

  init(_ given: [String], trust: TrustOptions) throws {
    // A node's secrets go only to that node's cluster, and never to an address that the user names.
    let isLocal = ClusterClient.named(given).isEmpty
    let node = isLocal ? trust.localNode : nil
    cluster = trust.cluster ?? node?.knownCluster
    client = try Self.client(of: try node.map { ["\(try $0.address())"] } ?? given, cluster: cluster)
    files = try trust.load(into: client, defaultsOf: node)
    if isLocal, node == nil, let cause = LocalNode.unreadableFile {
      warning = "warning: \(cause), so the default port is asked, without that node's token"
    }
  }

  /// A client without secrets, of the nodes that the user names, or else of the default port.
  static func client(of given: [String], cluster: String?, timeout: Duration? = nil) throws -> ClusterClient {
    let named = ClusterClient.named(given)
    let addresses = named.isEmpty ? ["127.0.0.1"] : named
    var configuration = ClusterClient.Configuration(addresses: addresses, cluster: cluster)
    if let timeout { configuration.timeout = timeout }
    do {
      return try ClusterClient(configuration)
    } catch let error as StoreError {
      throw ConfigurationError(
        given: given.isEmpty ? "UNUM_ADDR" : "address", problem: error.description,
        remedy: "give host, host:port or a URL")
    } catch let error as OpenFileLimit.TooLowError {
      Terminal.printError("no node answered (\(addresses.joined(separator: ", ")): \(error)); raise the limit")
      throw ExitCode(2)
    }
  }

  /// The addresses and the files, by which setups differ.
  var sources: [String] { client.addresses + files.flatMap(\.paths) }

  /// Runs a command, and meanwhile gives the client what the files hold.
  func run(_ command: (ClusterClient) async throws -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { await FileReloader.follow(files) { Terminal.printError($1) } }
      defer { tasks.cancelAll() }
      try await command(client)
    }
  }
}
