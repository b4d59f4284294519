// The options as ArgumentParser sees them: optional strings, and nothing more. `resolve` decides what they mean, and
// what applies if they are missing, together with the environment.

import ArgumentParser
import Logging
import Unum
import UnumCore

/// The options of a node.
struct ServeOptions: ParsableArguments {
  @Option(help: Setting.advertise.help) var advertise: String?
  @Option(help: Setting.join.help) var join: [String] = []
  @Option(help: Setting.bind.help) var bind: String?
  @Option(help: Setting.http.help) var http: String?
  @Option(help: Setting.name.help) var name: String?
  @Option(help: Setting.cluster.help) var cluster: String?
  @Option(help: Setting.size.help) var size: String?
  @Option(help: Setting.notify.help) var notify: [String] = []
  @Option(help: Setting.data.help, completion: .directory) var data: String?
  @Flag(help: Setting.alone.help) var alone = false
  @Option(help: Setting.allowedHost.help) var allowedHost: [String] = []
  @Option(help: Setting.tokenFile.help, completion: .file()) var tokenFile: String?
  @Flag(help: Setting.openNotify.help) var openNotify = false
  @Option(help: Setting.keyFile.help, completion: .file()) var keyFile: String?
  @Option(help: Setting.seal.help, completion: .words(of: SealMode.self)) var seal: String?
  @Option(help: Setting.connectionsPerClient.help) var connectionsPerClient: String?
  @Option(help: Setting.watchers.help) var watchers: String?
  @Option(help: Setting.reportInterval.help) var reportInterval: String?
  @Option(help: Setting.drain.help) var drain: String?
  @Option(help: Setting.traceFrom.help, completion: .words(of: Clients.self)) var traceFrom: String?
  @Option(help: Setting.traceMemory.help) var traceMemory: String?
  @OptionGroup var log: LogOptions

  /// The options that were given.
  var flags: [Setting: String] {
    let given: [Setting: String?] = [
      .advertise: advertise, .join: list(join), .bind: bind, .http: http, .name: name, .cluster: cluster, .size: size,
      .notify: list(notify), .data: data, .alone: alone ? "yes" : nil, .allowedHost: list(allowedHost),
      .reportInterval: reportInterval,
      .tokenFile: tokenFile, .openNotify: openNotify ? "yes" : nil, .keyFile: keyFile,
      .seal: seal, .watchers: watchers, .drain: drain,
      .connectionsPerClient: connectionsPerClient, .traceFrom: traceFrom, .traceMemory: traceMemory,
    ]
    return log.flags.merging(given.compactMapValues { $0 }) { flag, _ in flag }
  }

  /// The values of a repeated option as one list. A value that names no host is a mistake, which the others must not
  /// hide, so it takes their place and `resolve` refuses it.
  private func list(_ values: [String]) -> String? {
    guard !values.isEmpty else { return nil }
    return values.first { GivenOptions.items($0).isEmpty } ?? values.joined(separator: ",")
  }
}

/// The options of the log, for every subcommand that runs nodes. Their help does not name the default level, because
/// each subcommand has its own.
struct LogOptions: ParsableArguments {
  @Option(help: Setting.logLevel.helpWithoutDefault, completion: .words(of: Logger.Level.self)) var logLevel: String?
  @Option(help: Setting.logFormat.help, completion: .words(of: LogFormat.self)) var logFormat: String?

  /// The options that were given.
  var flags: [Setting: String] {
    let given: [Setting: String?] = [.logLevel: logLevel, .logFormat: logFormat]
    return given.compactMapValues { $0 }
  }
}

extension Setting {
  /// Its help in `unum serve --help`.
  fileprivate var help: ArgumentHelp {
    ArgumentHelp(
      "\(summary) [\(variable); default: \(defaultText)]", valueName: placeholder.isEmpty ? nil : placeholder)
  }

  /// The same, for a setting whose default depends on the subcommand.
  fileprivate var helpWithoutDefault: ArgumentHelp {
    ArgumentHelp("\(summary) [\(variable)]", valueName: placeholder)
  }
}
