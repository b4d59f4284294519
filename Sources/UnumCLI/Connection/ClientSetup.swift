// Finds a command's nodes and secrets in its options, its variables and the systemd units' files (`LocalNode`).

import ArgumentParser
import Unum
import UnumClient

/// A client, and the files that its token and its certificates come from.
struct ClientSetup: Sendable {
  let client: ClusterClient
  /// The cluster's name, if it is known before a node responds.
  let cluster: String?
  /// Where the addresses and the name came from; nil if the user typed them.
  let origin: String?
  /// The addresses in the command's arguments.
  let givenAddresses: [String]
  /// The systemd unit whose node the client asks, if a unit's file has chosen it.
  let unit: String?
  /// Why none of this host's clusters was chosen, if the client falls back to the default port.
  let clusterProblem: String?
  private let reloaders: [FileReloader]
  /// Why the client may ask the wrong node.
  private(set) var warning: String?

  /// - Parameter learntCluster: the cluster that an earlier client has reached, and that this one must keep to.
  init(_ given: [String], trust: TrustOptions, learntCluster: String? = nil) throws {
    // An address that the user names might belong to another cluster, so it must not get the local node's secrets.
    let isLocal = ClusterClient.explicitAddresses(given).isEmpty
    let node = isLocal ? Self.localNode(trust: trust, learntCluster: learntCluster) : nil
    cluster = trust.cluster ?? learntCluster ?? node?.knownCluster
    origin = Self.origin(of: given, node: node)
    givenAddresses = given
    unit = node?.unit
    let usesDefaultPort = isLocal && node == nil
    clusterProblem = usesDefaultPort ? LocalNode.problem(finding: cluster) : nil
    var addresses = given
    if let node { addresses = ["\(try node.address())"] }
    client = try Self.client(of: addresses, cluster: cluster)
    reloaders = try trust.load(into: client, defaultsOf: node)
    if usesDefaultPort, let cause = LocalNode.unitFileProblem {
      warning = "warning: \(cause), so the default port is asked, without that node's token"
    }
  }

  private static func origin(of given: [String], node: LocalNode?) -> String? {
    if let node { return node.origin }
    guard given.isEmpty else { return nil }
    return ClusterClient.addressesInEnvironment.isEmpty ? "The address is the default" : "The address is from UNUM_ADDR"
  }

  private static func localNode(trust: TrustOptions, learntCluster: String?) -> LocalNode? {
    guard trust.cluster == nil, let learntCluster else { return trust.localNode }
    return LocalNode.find(learntCluster: learntCluster)
  }

  /// Makes a client without secrets. It uses the addresses that the user has given, or else the default port.
  static func client(of given: [String], cluster: String?, timeout: Duration? = nil) throws -> ClusterClient {
    var addresses = ClusterClient.explicitAddresses(given)
    let command = given.isEmpty ? nil : CurrentProcess.arguments.dropFirst().first
    try StrayWords.refuse(among: addresses, of: command)
    if addresses.isEmpty { addresses = ["127.0.0.1"] }
    var configuration = ClusterClient.Configuration(addresses: addresses, cluster: cluster)
    if let timeout { configuration.timeout = timeout }
    do {
      return try ClusterClient(configuration)
    } catch let error as StoreError {
      let source = given.isEmpty ? "UNUM_ADDR" : "address"
      throw ConfigurationError(given: source, problem: error.description, remedy: "give host, host:port or a URL")
    } catch let error as OpenFileLimit.TooLowError {
      Terminal.printError("No node was asked: \(error)")
      throw ExitCode.noResponse
    }
  }

  /// The addresses and the files' paths, for comparing two setups.
  var sources: [String] { client.addresses + reloaders.flatMap(\.paths) }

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
