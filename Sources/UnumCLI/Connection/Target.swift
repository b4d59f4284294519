// Which nodes a command asks, for which cluster, and with which secrets. This is the only place that decides.
//
// A target is a function of the command's flags, its variables and the systemd units' files. Each value keeps its
// origin, so that an error can name the place to change. "Choose a node" in the guide has the order.
//
// A command trusts the node's variables that it finds, although another program may use `CLUSTER_NAME` or `HTTP_ADDR`
// too. The user must then give `--cluster`, or set `UNUM_ADDR`. A sidecar sees none of the node's variables, so it
// needs `UNUM_ADDR`, `--cluster` and its own token.

import Unum

struct Target: Sendable {
  /// Where the addresses come from.
  enum Origin: Sendable {
    case arguments([String])
    case variable([String])
    /// The node's port. The cluster's name and the secrets come from that node too, unless the user gives others.
    case node(LocalNode)
    case defaultPort
  }

  let origin: Origin
  /// The cluster's name, if it is known before a node responds.
  let cluster: String?
  /// The options or variables that name secrets.
  let secretsDirectory: OptionValue?
  let tokenFile: OptionValue?
  let caFile: OptionValue?
  /// The node that the command would ask without an address. With an address, it only serves for advice: that address
  /// might belong to another cluster, so it must not get this node's secrets.
  let localNode: LocalNode?
  let unitFiles: [LocalNode]
  private let describedNode: LocalNode?
  /// Whether the user has given the cluster's name.
  let hasClusterFlag: Bool

  /// - Parameter learntCluster: the cluster that an earlier client has reached, and that this one must keep to.
  init(
    _ arguments: [String], flags: TrustOptions, environment: [String: String] = CurrentProcess.variables,
    unitFiles: [LocalNode] = LocalNode.readUnitFiles(), learntCluster: String? = nil
  ) {
    let options = OptionSources(flags: flags.secretFlags, environment: environment)
    secretsDirectory = options.given(Setting.Client.secretsDirectory)
    tokenFile = options.given(Setting.Client.tokenFile)
    caFile = options.given(Setting.Client.caFile)
    self.unitFiles = unitFiles
    hasClusterFlag = flags.cluster != nil

    let described = LocalNode(variables: environment)
    let wantedCluster = flags.cluster ?? learntCluster
    var node = Self.node(of: wantedCluster, among: unitFiles, or: described)
    // Variables that name no cluster may have led to the response from which the name was learnt.
    if node == nil, flags.cluster == nil, described?.knownCluster == nil { node = described }
    describedNode = described
    localNode = node

    origin = Self.origin(arguments: arguments, variable: environment[Setting.Client.addressVariable], node: node)
    if case .node(let node) = origin {
      cluster = wantedCluster ?? node.knownCluster
    } else {
      cluster = wantedCluster
    }
  }

  private static func node(of cluster: String?, among units: [LocalNode], or described: LocalNode?) -> LocalNode? {
    if let cluster {
      if let named = units.first(where: { $0.knownCluster == cluster }) { return named }
      return described?.cluster == cluster ? described : nil
    }
    if let described { return described }
    // Without a name, a unit is chosen only if all units belong to one cluster.
    guard Set(units.map(\.cluster)).count == 1 else { return nil }
    return units.first { $0.knownCluster != nil }
  }

  private static func origin(arguments: [String], variable: String?, node: LocalNode?) -> Origin {
    if !arguments.isEmpty { return .arguments(arguments) }
    if let variable, !addresses(in: variable).isEmpty { return .variable(addresses(in: variable)) }
    guard let node else { return .defaultPort }
    return .node(node)
  }

  private static func addresses(in list: String) -> [String] { OptionValue.items(list) }

  /// Throws a `ConfigurationError` if the node's file is unreadable, or its port is unknown.
  func addresses() throws -> [String] {
    switch origin {
    case .arguments(let words), .variable(let words): return words.flatMap(Self.addresses(in:))
    case .node(let node): return ["\(try node.address())"]
    case .defaultPort:
      if let error = mainUnit?.contentError { throw error }
      // Another cluster may have the default port, and would serve any request that names no cluster.
      if cluster == nil, let problem = mainUnit?.problem {
        throw ConfigurationError(
          given: LocalNode.directory, problem: problem.cause, remedy: "add --cluster with the name of your cluster")
      }
      return ["127.0.0.1"]
    }
  }

  /// The node of `unum.service`, whose file could name any cluster.
  private var mainUnit: LocalNode? { unitFiles.first { $0.unit == "unum" } }

  /// The local node, if the addresses come from it.
  var askedNode: LocalNode? {
    guard case .node(let node) = origin else { return nil }
    return node
  }

  /// The tokens that the user has named, or else those of the asked node. The node's are skipped if this user may not
  /// read them, because the request may need none.
  func tokens() throws(ConfigurationError) -> SecretFile? {
    if let tokenFile { return try tokenFile.file(of: .tokens) }
    if let secretsDirectory { return try SecretsDirectory(secretsDirectory).file(.tokens) }
    guard let tokens = askedNode?.tokens, !tokens.isAccessDenied else { return nil }
    return tokens
  }

  // MARK: Messages

  /// Where the addresses and the name came from; nil if the user typed them.
  var originDescription: String? {
    switch origin {
    case .arguments: nil
    case .variable: "The address is from \(Setting.Client.addressVariable)"
    case .node(let node): node.origin
    case .defaultPort: "The address is the default"
    }
  }

  /// Refuses an ambiguous write: this machine runs several clusters, and the default port reaches only one of them.
  func requireOneCluster() throws(ConfigurationError) {
    switch origin {
    case .arguments, .variable: return
    case .node, .defaultPort: break
    }
    let names = Set(unitFiles.map(\.cluster))
    guard !hasClusterFlag, names.count > 1 else { return }
    throw ConfigurationError(
      given: LocalNode.directory, problem: "this host has \(names.count) clusters",
      remedy: "add \(Self.choice(among: names))")
  }

  /// Why the default port may be the wrong one. An unreadable file of `unum.service` could describe any cluster.
  var warning: String? {
    guard case .defaultPort = origin else { return nil }
    guard let problem = mainUnit?.problem else { return nil }
    return "warning: \(problem.cause), so the default port is asked, without that node's token"
  }

  /// Why none of this host's clusters was chosen; nil if one was, or if they are unknown.
  var clusterProblem: String? {
    guard case .defaultPort = origin, warning == nil else { return nil }
    var names = Set(unitFiles.compactMap(\.knownCluster))
    if let name = describedNode?.knownCluster { names.insert(name) }
    guard !names.isEmpty else { return nil }
    let choice = Self.choice(among: names)
    if let cluster { return "this host has no cluster \"\(cluster)\". Use \(choice)" }
    return names.count > 1 ? "this host has \(names.count) clusters. Add \(choice)" : nil
  }

  static func choice(among clusters: Set<String>) -> String {
    clusters.sorted().map { "--cluster \($0)" }.joined(separator: " or ")
  }
}
