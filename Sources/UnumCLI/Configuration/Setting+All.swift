// Every option of a node, in one list.
//
// To add one, give `UnumNode.Configuration` or `UnumServer.Configuration` a property, and add an entry here. Flags,
// variables, help, completions and error messages are all made from this list, so they cannot disagree.

import Logging
import Unum
import UnumHTTP

extension Setting {
  static let all = network + cluster + security + tls + clients + diagnostics

  static let network: [Setting] = [
    Setting(
      "advertise", .text("where[:port]"), variable: "ADVERTISE_ADDR", default: "detected",
      help: "The address for peers to use: an IP, interface, network or host name."
    ) { $0.node.advertise = $1.text },
    Setting(
      "join", .list("host[:port],…"), variable: "CLUSTER_ADDR", default: "none",
      help: "Seeds to join, over UDP; names are resolved again on every attempt."
    ) {
      $0.node.seeds = try $1.hosts()
      $0.node.forgetsMembers = try $1.isNone()
    },
    Setting(
      "bind", .text("ip:port"), variable: "BIND_ADDR", default: "0.0.0.0:\(DefaultPort.gossip)",
      help: "The UDP address to listen on."
    ) { $0.node.bind = $1.text },
    Setting(
      "http", .text("ip:port"), variable: "HTTP_ADDR", default: "0.0.0.0:\(DefaultPort.http)",
      help: "The HTTP address to listen on; peers learn the port by gossip."
    ) { $0.server.address = $1.text },
  ]

  static let cluster: [Setting] = [
    Setting(
      "name", .text("name"), variable: "NODE_NAME", default: "host name",
      help: "The member's name, a label of at most 64 bytes."
    ) { $0.node.name = $1.label },
    Setting(
      "cluster", .text("name"), variable: "CLUSTER_NAME", default: "unum",
      help: "The cluster's name; clusters with different names never merge."
    ) { $0.node.cluster = $1.label },
    Setting(
      "size", .text("count"), variable: "CLUSTER_SIZE", default: "none",
      help: "How many nodes the cluster should have; a majority is more than half."
    ) { $0.node.size = try $1.count() },
    Setting(
      "voters", .list("name,…"), variable: "VOTERS", default: "none",
      help: "1, 3 or 5 nodes that must agree on each write; the same on all nodes."
    ) { $0.node.voters = $1.names },
    Setting(
      "initial", .integer, variable: "INITIAL_VALUE", default: "\(Stamp.initial.value)",
      help: "The value that all nodes start with; with voters also generation.value."
    ) { configuration, given in
      // Settings are applied in the order of this list, so the voters are known by now.
      let stamp = try given.initial(hasVoters: !configuration.node.voters.isEmpty)
      configuration.node.initialGeneration = stamp.generation
      configuration.node.initialValue = stamp.value
      configuration.node.initialTimer = stamp.timer
    },
    Setting(
      "notify", .list("host[:port],…"), variable: "NOTIFY_ADDR", default: "none",
      help: "More peers to post /notify to, HTTP (port \(DefaultPort.http))."
    ) { $0.node.notifyPeers = try $1.hosts() },
    Setting(
      "data", .directory, variable: "DATA_DIR", default: "none",
      help: "Keep the value in this directory, so that it survives power cuts."
    ) { $0.node.dataDirectory = $1.text },
    Setting(
      "alone", .flag, variable: "ALONE", default: "no",
      help: "Start even without a majority, or if a seed is incompatible."
    ) { $0.node.startsAlone = try $1.isYes() },
  ]

  static let security: [Setting] = [
    Setting(
      "secrets-dir", .directory, variable: "SECRETS_DIR", default: "none", mayGetSecret: true,
      help: "The keys and tokens of unum keygen; for --https also tls.crt and tls.key."
    ) { configuration, given in
      // Settings are applied in the order of this list, so the option for a single file wins.
      let directory = try SecretsDirectory(given)
      configuration.secrets = SecretSettings(
        directory: directory, tokens: directory.file(.tokens), keys: directory.file(.keys))
    },
    Setting(
      "allowed-host", .list("host,…"), variable: "ALLOWED_HOSTS", default: "none",
      help: "Host names that browsers may use for this node, besides its own."
    ) { $0.server.routes.allowedHosts = try $1.hostNames() },
    Setting(
      "allowed-origin", .list("origin,…"), variable: "ALLOWED_ORIGINS", default: "none",
      help: "Origins that may read flags, /get and /watch (CORS), but never write."
    ) { $0.server.routes.allowedOrigins = try $1.origins() },
    Setting(
      "token-file", .file, variable: "TOKEN_FILE", default: "none", mayGetSecret: true,
      help: "Client tokens: a scope, a token and an optional name on each line."
    ) { $0.secrets.tokens = try $1.file(of: .tokens) },
    Setting(
      "open-notify", .flag, variable: "OPEN_NOTIFY", default: "no",
      help: "Accept /notify from anyone, even if there are tokens or keys."
    ) { $0.server.routes.opensNotify = try $1.isYes() },
    Setting(
      "key-file", .file, variable: "KEY_FILE", default: "none", mayGetSecret: true,
      help: "Gossip encryption keys, one per line; the first encrypts, all decrypt."
    ) { $0.secrets.keys = try $1.file(of: .keys) },
  ]

  static let tls: [Setting] = [
    Setting(
      "https", .text("ip:port"), variable: "HTTPS_ADDR", default: "none",
      help: "The HTTPS address to listen on; remote clients must send tokens here."
    ) { configuration, given in
      configuration.server.secureAddress = given.text
      let directory = configuration.secrets.directory
      configuration.certificate = CertificateFiles(
        chain: directory?.file(.certificate), key: directory?.file(.privateKey))
    },
    Setting(
      "tls-cert-file", .file, variable: "TLS_CERT_FILE", default: "none", mayGetSecret: true,
      help: "The certificate for --https, and then its chain, in PEM format."
    ) { $0.certificate.chain = try $1.file(of: .certificates) },
    Setting(
      "tls-key-file", .file, variable: "TLS_KEY_FILE", default: "none", mayGetSecret: true,
      help: "The certificate's private key, in PEM format."
    ) { $0.certificate.key = try $1.file(of: .privateKeys) },
  ]

  static let clients: [Setting] = [
    Setting(
      "connections-per-client", .text("count"), variable: "CONNECTIONS_PER_CLIENT", default: "a sixteenth",
      help: "Connections that one client host may keep at the connection limit."
    ) { $0.server.routes.connectionsPerClient = try $1.count() },
    Setting(
      "watchers", .text("count"), variable: "WATCHERS", default: "1024",
      help: "Clients that may wait for changes at once; each takes 10 KB."
    ) { $0.server.routes.watchers = try $1.count() },
    Setting(
      "expect-watch", .list("name,…"), variable: "EXPECT_WATCH", default: "none",
      help: "Raise an alarm while no unum watch with this --name follows the node."
    ) { $0.server.routes.expectedWatches = try $1.watchNames() },
    Setting(
      "drain", .text("time"), variable: "DRAIN_SECONDS", default: "0",
      help: "Time to keep serving after a signal, while /readyz already says 503."
    ) { $0.server.drainTime = try $1.time() },
  ]

  static let diagnostics: [Setting] = [
    logLevel,
    logFormat,
    Setting(
      "report-interval", .text("time"), variable: "REPORT_INTERVAL", default: "5",
      help: "Time between log lines of members and state; 0 means never."
    ) { $0.node.reportInterval = try $1.time() },
    Setting(
      "trace-from", .choice("clients", of: TraceAccess.self), variable: "TRACE_FROM", default: "loopback",
      help: "Who may ask for /trace: loopback (this machine) or any."
    ) { $0.server.routes.showsTraces = try $1.choice(of: TraceAccess.self) == .any },
    Setting(
      "trace-memory", .text("MB"), variable: "TRACE_MEMORY", default: "1",
      help: "MB of memory for recent events, shown by /trace; 0 turns it off."
    ) { $0.node.traceMemory = try $1.megabytes() },
  ]

  // `unum local` takes these two as well.

  static let logLevel = Setting(
    "log-level", .choice("level", of: Logger.Level.self), variable: "LOG_LEVEL", default: "info",
    help: "trace, debug, info, notice, warning, error or critical."
  ) { $0.log.level = try $1.choice(of: Logger.Level.self) }

  static let logFormat = Setting(
    "log-format", .choice("format", of: LogFormat.self), variable: "LOG_FORMAT", default: "text",
    help: "text or json; the log goes to standard error."
  ) { $0.log.format = try $1.choice(of: LogFormat.self) }
}

/// The clients that may read `/trace`.
private enum TraceAccess: String, CaseIterable {
  case loopback, any
}
