// `unum local`: a whole cluster in one process, to try things out and to develop against. No Docker, no configuration.
//
// The nodes are real: each has its own sockets, gossips and serves HTTP. They share a process, so one node cannot be
// crashed alone. We accept that, because a process for each node would need supervising, and would outlive a killed
// parent.

import ArgumentParser
import Logging
import ServiceLifecycle
import SystemPackage
import Unum
import UnumHTTP
import UnumText

struct LocalCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "local",
    abstract: "Run a whole cluster in this process, by default on loopback.",
    discussion: "Ctrl-C ends it.")

  /// The allowed number of nodes. More would still run well, but nobody could read the output.
  private static let allowedNodeCounts = 1...100
  /// Where the other commands look for a node.
  fileprivate static let defaultHTTP = "127.0.0.1:\(DefaultPort.http)"

  @Option(help: ArgumentHelp("Number of nodes, 1 to 100.", valueName: "count")) var nodes = "5"
  @Option(help: ArgumentHelp("How many of them vote: 1, 3 or 5. Their disks are temporary.", valueName: "count"))
  var voters: String?
  @Option(
    help: ArgumentHelp("The first node's HTTP address; ports count up, and 0 picks free ones.", valueName: "ip:port"))
  var http = LocalCommand.defaultHTTP
  @Option(help: Setting.logLevel.argumentHelp(default: "warning"), completion: Setting.logLevel.completion)
  var logLevel: String?
  @Option(help: Setting.logFormat.argumentHelp(), completion: Setting.logFormat.completion) var logFormat: String?

  func run() async throws {
    let nodes = try OptionValue(self.nodes, of: "--nodes").count(in: LocalCommand.allowedNodeCounts)
    let http = try firstHTTPAddress(for: nodes)
    let voters = try voterCount(among: nodes)
    var defaults = ServeConfiguration()
    defaults.log.level = .warning
    let options = OptionSources.ofProcess([Setting.logLevel.name: logLevel, Setting.logFormat.name: logFormat])
    let log = try options.resolve([.logLevel, .logFormat], onto: defaults).log
    let openFiles = try OpenFileLimit.raiseForNode()
    let signals = await StopSignals()
    let logger = makeLogger(log)
    UnknownVariables.warn(logger, options: options, read: [.logLevel, .logFormat])
    let disks = voters > 0 ? try TemporaryDirectory() : nil
    defer { disks?.remove() }
    let cluster = LocalCluster(
      nodes: nodes, voters: voters, disks: disks, http: http, openFiles: openFiles, logger: logger)
    try await withTaskExecutorPreference(cluster.threads.tasks) {
      try await supervise(cluster, until: signals, logger: logger) {
        logger.info("SIGHUP: ignored, because there is nothing to reload", metadata: ["event": "sighup"])
      }
    }
  }

  private func firstHTTPAddress(for nodes: Int) throws -> Address {
    let address = try OptionSources(flags: [Setting.http.name: http]).resolve([.http]).httpAddress()
    let maximumFirstPort = Int(UInt16.max) - (nodes - 1)
    guard address.port <= maximumFirstPort else {
      throw OptionValue(http, of: Setting.http.flag)
        .error("too high for \(nodes) consecutive ports", remedy: "give a port from 0 to \(maximumFirstPort)")
    }
    return address
  }

  /// How many nodes vote; 0 without the option.
  private func voterCount(among nodes: Int) throws(ConfigurationError) -> Int {
    guard let voters else { return 0 }
    let given = OptionValue(voters, of: "--voters")
    guard let count = Int(countText: voters.trimmed), UnumNode.Configuration.voterCounts.contains(count) else {
      throw given.error("invalid number of voters", remedy: "give 1, 3 or 5")
    }
    guard count <= nodes else {
      throw given.error("more voters than nodes", remedy: "give fewer, or --nodes \(count)")
    }
    return count
  }
}

/// The error for an HTTP port that is in use. It names this subcommand's option.
struct LocalPortInUseError: Error, CustomStringConvertible {
  var problem: String
  var description: String { "\(problem); stop it, or choose other ports, as in --http 127.0.0.1:9000" }
}

/// The nodes of `unum local`. They are one service, so that they all leave at once and not one after another.
private struct LocalCluster: Service {
  let nodes: Int
  /// How many nodes vote. The voters are the first nodes.
  let voters: Int
  let disks: TemporaryDirectory?
  /// Where the first node listens for HTTP.
  let http: Address
  let openFiles: Int
  let logger: Logger
  let threads: NodeThreads = NodeThreads()

  /// The IP address at which the nodes gossip, and at which they and this machine's clients reach each HTTP port.
  private var reachable: Address { http.isUnspecified ? Address(ipv4: 0x7F00_0001, port: 0) : http.with(port: 0) }

  func run() async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      var started: [UnumServer] = []
      for index in 0..<nodes {
        let server = makeServer(index, seed: started.first?.node.address)
        tasks.addTask { try await server.run() }
        do {
          try await server.node.waitUntilStarted()
        } catch let error as StartError where error.cause == .portInUse {
          throw LocalPortInUseError(problem: error.problem)
        } catch is UnumNode.StoppedError {
          // The cluster is stopping already, so start no more nodes.
          return try await tasks.waitForAll()
        }
        started.append(server)
      }
      // Write on a separate thread, so that signals are handled even if nobody reads the output.
      LogWriter(descriptor: .standardOutput).write(welcome(started) + "\n")
      try await tasks.waitForAll()
    }
  }

  /// Makes one node. All nodes join the first one and learn of each other by gossip.
  private func makeServer(_ index: Int, seed: Address?) -> UnumServer {
    let name = LocalCluster.name(index)
    let directory = index < voters ? disks?.path.appending(name).string : nil
    var node = UnumNode.Configuration(
      size: nodes, cluster: "local", name: name, bind: "\(reachable)", dataDirectory: directory)
    if let seed { node.seeds = ["\(seed)"] }
    node.advertise = reachable.host
    // The first node waits for the others as long as any node waits for its seeds, but only until it has a majority.
    node.tuning.isNewCluster = seed == nil
    node.tuning.firstStampTimeout = node.tuning.joinTimeout
    // This command lacks the options that a node's messages point to.
    node.nameOfSetting = { "unum serve \(Setting.of($0).flag)" }
    node.voters = (0..<voters).map(LocalCluster.name)
    let port = http.port == 0 ? 0 : http.port + UInt16(index)
    var server = UnumServer.Configuration(address: "\(http.with(port: port))")
    server.openFiles = openFiles / nodes
    var logger = logger
    logger[metadataKey: "node"] = "\(name)"
    return threads.makeServer(nodeConfiguration: node, serverConfiguration: server, logger: logger)
  }

  private static func name(_ index: Int) -> String { "node\(index + 1)" }

  private static func welcomeLine(for node: UnumNode, at url: String) -> String {
    let name = node.configuration.name ?? ""
    let gossipAddress = node.address?.description ?? ""
    var line = "  \(name)  \(url)  gossip on \(gossipAddress)"
    if node.configuration.voters.contains(name) { line += "  votes" }
    return line
  }

  /// The welcome text: each node's addresses, and what to type next.
  private func welcome(_ servers: [UnumServer]) -> String {
    let addresses = servers.map { reachable.with(port: $0.address?.port ?? 0).description }
    let urls = addresses.map { "http://\($0)" }
    let list = zip(servers, urls).map { server, url in Self.welcomeLine(for: server.node, at: url) }
    let firstURL = urls.first ?? ""
    let lastURL = urls.last ?? ""
    let heading = nodes == 1 ? "One node" : "\(nodes) nodes, one value"
    let writeRequest = voters > 0 ? "-X POST \(firstURL)/add/1" : "\(firstURL)/set/5"
    let readRequest = voters > 0 ? "'\(lastURL)/get?linearizable'" : "\(lastURL)/get"
    var addressArgument = ""
    if let address = addresses.first, address != LocalCommand.defaultHTTP { addressArgument = " " + address }
    var cleanupNote = ""
    if let disks { cleanupNote = ", and removes \(disks.path)" }
    return """
      \(heading): open \(firstURL) in a browser, or use curl.
      \(list.joined(separator: "\n"))

      Write on one, read on another:
        curl \(writeRequest)
        curl \(readRequest)

      Or use the commands:
        unum get\(addressArgument)
        unum status\(addressArgument)

      Ctrl-C ends it\(cleanupNote).
      """
  }
}
