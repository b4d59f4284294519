// Turns flags and environment into the configurations of a node and its server.
//
// It opens nothing, so all options are tested as a table. The libraries check what is theirs, and we put the name of the
// option on their errors.

package import Logging
import Unum
import UnumCore
import UnumHTTP

/// How lines are written.
package enum LogFormat: String, CaseIterable, Sendable {
  /// `2026-11-21T04:37:52.123Z info message key=value`, for people.
  case text
  /// One JSON object on each line, for machines.
  case json
}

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
struct ServeConfiguration: Sendable {
  var node: UnumNode.Configuration
  var server: UnumServer.Configuration
  var log: LogSettings
  /// The files of tokens and keys, if there are any.
  var secrets: SecretSettings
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
func resolve(flags: [Setting: String], environment: [String: String]) throws(ConfigurationError) -> ServeConfiguration {
  let options = GivenOptions(flags: flags, environment: environment)
  let (node, server) = (try options.node(), try options.server())
  do {
    try node.validate()
    _ = try server.bindAddress()
  } catch {
    throw options.error(error)
  }
  let secrets = SecretSettings(
    tokens: try options.secrets(.tokenFile, .tokens), keys: try options.secrets(.keyFile, .keys),
    seal: try options.choice(.seal, default: .require))
  if secrets.keys == nil, let given = options.given(.seal) {
    throw given.error("there are no keys", remedy: "name a file of them with --key-file (KEY_FILE), or leave this out")
  }
  let log = try resolveLog(flags: flags, environment: environment, defaultLevel: .info)
  return ServeConfiguration(node: node, server: server, log: log, secrets: secrets)
}

extension GivenOptions {
  /// Enough for ten minutes of a quiet node, or one second of a node under full load. With less, the minute before a
  /// partition would be gone by the time somebody asks.
  static let usualTraceMemory = 8 << 20

  fileprivate func node() throws(ConfigurationError) -> UnumNode.Configuration {
    var node = UnumNode.Configuration(seeds: try list(.join), size: try count(.size), name: label(.name))
    node.cluster = label(.cluster) ?? node.cluster
    node.bind = given(.bind)?.text ?? node.bind
    node.advertise = given(.advertise)?.text
    node.notifyPeers = try list(.notify)
    node.dataDirectory = given(.data)?.text
    node.forgetsMembers = try isNone(.join)
    node.startsAlone = try choice(.alone, default: Decision.no) == .yes
    node.reportInterval = .seconds(try wholeSeconds(.reportInterval, default: 5))
    node.traceMemory = try megabytes(.traceMemory) ?? GivenOptions.usualTraceMemory
    return node
  }

  fileprivate func server() throws(ConfigurationError) -> UnumServer.Configuration {
    var server = UnumServer.Configuration()
    server.address = given(.http)?.text ?? server.address
    server.drainTime = .seconds(try wholeSeconds(.drain, default: 0))
    server.routes.connectionsPerClient = try count(.connectionsPerClient)
    server.routes.watchers = try count(.watchers) ?? server.routes.watchers
    server.routes.allowedHosts = try names(.allowedHost)
    server.routes.opensNotify = try choice(.openNotify, default: Decision.no) == .yes
    server.routes.showsTraces = try choice(.traceFrom, default: Clients.loopback) == .any
    return server
  }

  /// The address that a node with these options binds for HTTP.
  func httpAddress() throws(ConfigurationError) -> Address {
    var server = UnumServer.Configuration()
    server.address = given(.http)?.text ?? server.address
    do { return try server.bindAddress() } catch { throw self.error(error) }
  }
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
