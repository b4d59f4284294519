// Every option of a node, in one list: its flag, its environment variable, its default and what it is for.
//
// The help of `unum serve`, the table in `unum --help` and the error messages are all made from this list, so they
// cannot disagree. Rejected: defaults written at the options themselves. ArgumentParser silently swallows a bad
// environment value that is used as a default, and a flag that repeats the default could not win over the environment.

import Unum
import UnumCore

/// One setting of a node.
package enum Setting: String, CaseIterable, Sendable {
  case advertise
  case join
  case bind
  case http
  case name
  case cluster
  case size
  case notify
  case data
  case alone
  case allowedHost = "allowed-host"
  case tokenFile = "token-file"
  case openNotify = "open-notify"
  case keyFile = "key-file"
  case seal
  case connectionsPerClient = "connections-per-client"
  case watchers
  case logLevel = "log-level"
  case logFormat = "log-format"
  case reportInterval = "report-interval"
  case drain
  case traceFrom = "trace-from"
  case traceMemory = "trace-memory"

  /// The settings whose flags may be repeated, and then add up.
  static let lists: [Setting] = [.join, .notify, .allowedHost]

  /// The flag, as it is typed.
  package var flag: String { "--\(rawValue)" }

  /// The environment variable; the flag wins over it.
  package var variable: String {
    switch self {
    case .advertise: "ADVERTISE_ADDR"
    case .join: "CLUSTER_ADDR"
    case .bind: "BIND_ADDR"
    case .http: "HTTP_ADDR"
    case .name: "NODE_NAME"
    case .cluster: "CLUSTER_NAME"
    case .size: "CLUSTER_SIZE"
    case .notify: "NOTIFY_ADDR"
    case .data: "DATA_DIR"
    case .alone: "ALONE"
    case .allowedHost: "ALLOWED_HOSTS"
    case .tokenFile: "TOKEN_FILE"
    case .openNotify: "OPEN_NOTIFY"
    case .keyFile: "KEY_FILE"
    case .seal: "SEAL"
    case .connectionsPerClient: "CONNECTIONS_PER_CLIENT"
    case .watchers: "WATCHERS"
    case .logLevel: "LOG_LEVEL"
    case .logFormat: "LOG_FORMAT"
    case .reportInterval: "REPORT_INTERVAL"
    case .drain: "DRAIN_SECONDS"
    case .traceFrom: "TRACE_FROM"
    case .traceMemory: "TRACE_MEMORY"
    }
  }

  /// What its value looks like, for the help; empty for a flag that takes none.
  package var placeholder: String {
    switch self {
    case .advertise: "where[:port]"
    case .join, .notify: "host[:port],…"
    case .bind, .http: "ip:port"
    case .name, .cluster: "name"
    case .allowedHost: "host,…"
    case .size, .connectionsPerClient, .watchers: "count"
    case .tokenFile, .keyFile: "file"
    case .seal: "mode"
    case .data: "dir"
    case .alone, .openNotify: ""
    case .logLevel: "level"
    case .logFormat: "format"
    case .reportInterval, .drain: "seconds"
    case .traceFrom: "clients"
    case .traceMemory: "MB"
    }
  }

  /// How it is typed, with what its value looks like.
  package var usage: String { placeholder.isEmpty ? flag : "\(flag) <\(placeholder)>" }

  /// The default if neither flag nor variable is given, in words for the help.
  package var defaultText: String {
    switch self {
    case .advertise: "detected"
    case .join, .size, .notify, .data, .allowedHost, .tokenFile, .keyFile: "none"
    case .bind: "0.0.0.0:\(DefaultPort.gossip)"
    case .http: "0.0.0.0:\(DefaultPort.http)"
    case .name: "host name"
    case .cluster: "unum"
    case .alone, .openNotify: "no"
    case .seal: "require"
    case .connectionsPerClient: "a sixteenth"
    case .watchers: "1024"
    case .logLevel: "info"
    case .logFormat: "text"
    case .reportInterval: "5"
    case .drain: "0"
    case .traceFrom: "loopback"
    case .traceMemory: "8"
    }
  }

  /// One sentence for the help.
  package var summary: String {
    switch self {
    case .advertise: "Where peers reach this node: an IP, interface, network or host name."
    case .join: "Members to join, UDP; names are looked up again on every attempt."
    case .bind: "The UDP address to listen on."
    case .http: "The HTTP address to listen on; peers learn the port by gossip."
    case .name: "The member's name, a label of at most 64 bytes."
    case .cluster: "The cluster's name; clusters with different names never merge."
    case .size: "How many nodes the cluster should have; a majority is more than half."
    case .notify: "More peers to post /notify to, HTTP (port \(DefaultPort.http))."
    case .data: "Keep the value in this directory, so that it survives power cuts."
    case .alone: "Start even without a majority, or if a seed is not understood."
    case .allowedHost: "Host names that browsers may use for this node, besides its own."
    case .tokenFile: "Tokens that clients need, a scope and a token on each line."
    case .openNotify: "Accept /notify from anyone, even if there are tokens or keys."
    case .keyFile: "Keys that seal datagrams, one per line; the first one seals."
    case .seal: "require, prefer or accept seals, while a cluster gets its first key."
    case .connectionsPerClient: "Connections that one machine may keep when the node is full."
    case .watchers: "Clients that may wait for changes at once; each takes 35 KB."
    case .logLevel: "trace, debug, info, notice, warning, error or critical."
    case .logFormat: "text for people or json for machines, on standard error."
    case .reportInterval: "Seconds between log lines of members and state; 0 means never."
    case .traceFrom: "Who may ask for /trace: loopback (this machine) or any."
    case .traceMemory: "MB of memory for recent events, shown by /trace; 0 turns it off."
    case .drain: "Seconds to keep serving after a signal, while /readyz already says 503."
    }
  }

  /// The table of all settings, two lines each, none longer than the 80 columns of a terminal.
  package static var table: String {
    allCases.map { setting in
      optionEntry(
        setting.usage, aside: "\(setting.variable) (\(setting.defaultText))", summary: setting.summary)
    }.joined(separator: "\n")
  }
}

extension Setting {
  /// The option for a setting of the library.
  init(_ setting: StartError.Setting) {
    switch setting {
    case .bind: self = .bind
    case .advertise: self = .advertise
    case .seeds: self = .join
    case .notifyPeers: self = .notify
    case .name: self = .name
    case .cluster: self = .cluster
    case .size: self = .size
    case .dataDirectory: self = .data
    case .http: self = .http
    }
  }
}

extension StartError {
  /// The error in one line that names options.
  var namingOptions: String { description { "\(UnumCLI.Setting($0).flag) (\(UnumCLI.Setting($0).variable))" } }
}

/// An option's two lines in such a table: its usage, with a remark from column 38 on, and then what it does.
func optionEntry(_ usage: String, aside: String, summary: String) -> String {
  "  \(usage)\(String(repeating: " ", count: max(2, 36 - usage.count)))\(aside)\n      \(summary)"
}
