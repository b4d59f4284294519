// Turns flags, environment and host name into everything that a node needs to know.
//
// It is one pure function: the same three inputs give the same configuration or the same error, so all options are
// tested as a table. If a value is certainly wrong before a socket is opened, that is an error here. If only the
// network can tell, as with a seed that does not resolve, it is not: the value may be right in a minute.

package import Logging
package import Unum
import UnumCore

/// How the log is written.
package struct LogSettings: Equatable, Sendable {
  package var level: Logger.Level
  package var format: LogFormat

  package init(level: Logger.Level = .info, format: LogFormat = .text) {
    self.level = level
    self.format = format
  }
}

/// What `unum serve` runs with.
package struct ServeConfiguration: Sendable {
  package var agent: AgentConfiguration
  package var log: LogSettings
  /// Whether other machines may ask for traces.
  package var showsTraces = false
  /// The files of tokens and keys, if there are any.
  package var secrets = SecretSettings()
  /// Connections that one machine may keep while others wait for a place; nil for the usual share of all.
  package var connectionsPerClient: Int?
}

/// The values of a variable that turns something on.
private enum Decision: String, CaseIterable {
  case yes, no
}

/// Which clients may do something.
enum Clients: String, CaseIterable {
  case loopback, any
}

/// Merges flags and environment, and checks the result. A flag wins; an empty variable counts as unset.
package func resolve(
  flags: [Setting: String], environment: [String: String], hostName: String
) throws(ConfigurationError) -> ServeConfiguration {
  let options = GivenOptions(flags: flags, environment: environment)
  let bind = try options.socket(.bind, default: Address(ipv4: 0, port: DefaultPort.gossip))
  let http = try options.socket(.http, default: Address(ipv4: 0, port: DefaultPort.http))
  var settings = Settings()
  settings.reportInterval = .seconds(try options.wholeSeconds(.reportInterval, default: 5))
  settings.startsAlone = try options.choice(.alone, default: Decision.no) == .yes
  settings.size = try options.nodes(.size)
  var agent = AgentConfiguration(
    bind: bind, http: http,
    advertise: try options.advertised(boundTo: bind),
    name: try options.label(.name) ?? GivenOptions.cut(hostName),
    cluster: try options.label(.cluster) ?? settings.cluster,
    seeds: try options.hosts(.join, defaultPort: DefaultPort.gossip),
    notify: try options.hosts(.notify, defaultPort: DefaultPort.http),
    settings: settings)
  agent.data = try options.path(.data, "directory")
  agent.forgetsMembers = try options.isNone(.join)
  agent.allowedHosts = try options.names(.allowedHost)
  agent.stopTimes.lameDuck = .seconds(try options.wholeSeconds(.drain, default: 0))
  agent.traceMemory = try options.megabytes(.traceMemory) ?? agent.traceMemory
  let log = LogSettings(
    level: try options.choice(.logLevel, default: .info), format: try options.choice(.logFormat, default: .text))
  let secrets = SecretSettings(
    tokens: try options.secrets(.tokenFile, .tokens),
    opensNotify: try options.choice(.openNotify, default: Decision.no) == .yes,
    keys: try options.secrets(.keyFile, .keys), seal: try options.choice(.seal, default: .require))
  if secrets.keys == nil, let given = options.given(.seal) {
    throw given.error("there are no keys", remedy: "name a file of them with --key-file (KEY_FILE), or leave this out")
  }
  return ServeConfiguration(
    agent: agent, log: log, showsTraces: try options.choice(.traceFrom, default: Clients.loopback) == .any,
    secrets: secrets,
    connectionsPerClient: try options.count(.connectionsPerClient))
}

/// The log's settings alone, for subcommands that take no other setting of a node.
package func resolveLog(
  flags: [Setting: String], environment: [String: String], defaultLevel: Logger.Level
) throws(ConfigurationError) -> LogSettings {
  let options = GivenOptions(flags: flags, environment: environment)
  return LogSettings(
    level: try options.choice(.logLevel, default: defaultLevel),
    format: try options.choice(.logFormat, default: .text))
}
