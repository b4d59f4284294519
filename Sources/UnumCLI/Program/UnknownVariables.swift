// Warns of environment variables that begin with `UNUM_` and have no effect.
//
// They are not errors, because scripts and orchestrators may use the prefix for their own purposes. No warning shows a
// value, which may be a secret.

import ArgumentParser
import Logging
import Unum
import UnumText

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

enum UnknownVariables {
  private static let prefix = "UNUM_"

  /// Logs the warnings of a command that runs nodes.
  static func warn(_ logger: Logger, for type: any ParsableCommand.Type, node: GivenOptions? = nil) {
    for line in warnings(for: SubcommandDescriptor(type: type), node: node) {
      logger.warning("\(UntrustedText.visible(line, limit: .max))")
    }
  }

  /// One line for each such variable of this process.
  /// - Parameter node: the options of the node, if the command is `serve`.
  static func warnings(for command: SubcommandDescriptor, node: GivenOptions? = nil) -> [String] {
    let ours = ProcessInfo.processInfo.environment.filter { name, value in
      name.hasPrefix(prefix) && !value.isEmpty && !isFromKubernetes(name, value)
    }
    return ours.keys.sorted().compactMap { warning(about: $0, command, node) }
  }

  private static func warning(about name: String, _ command: SubcommandDescriptor, _ node: GivenOptions?) -> String? {
    let word = UnknownOption.spelledAsOption(name.dropFirst(prefix.count))
    guard ([command] + SubcommandDescriptor.all).contains(where: { $0.variables.contains(name) }) else {
      return "\(name) is ignored: there is no such variable"
        + (meant(by: word, command).map { "; did you mean \($0)?" } ?? "")
    }
    // One environment may serve a node and its clients. But nobody must believe that UNUM_TOKEN_FILE protects the node.
    guard let node, let setting = Setting.all.first(where: { $0.name == word }), node.given(setting) == nil else {
      return nil
    }
    return "\(name) is ignored: only clients read it; did you mean \(setting.variable)?"
  }

  /// A variable that the command reads, or else one of its options.
  private static func meant(by word: String, _ command: SubcommandDescriptor) -> String? {
    let named = command.variables
    let settings = Setting.all.filter { named.contains($0.variable) }
    let clients =
      command.takesAddresses ? SubcommandDescriptor.all.flatMap(\.variables).filter { $0.hasPrefix(prefix) } : []
    let meanings =
      clients.map { (word: UnknownOption.spelledAsOption($0.dropFirst(prefix.count)), name: $0) }
      + settings.map { (word: $0.name, name: $0.variable) }
      + settings.map { (word: UnknownOption.spelledAsOption($0.variable), name: $0.variable) }
      + command.options.map { (word: $0, name: "--\($0)") }
    if let setting = UnknownOption.setting(called: word), named.contains(setting.variable) { return setting.variable }
    let nearest = Spelling.nearest(to: word, among: meanings.map(\.word))
    return meanings.first { $0.word == nearest }?.name
  }

  /// Kubernetes describes a service such as `unum-peers` in `UNUM_PEERS_SERVICE_HOST`, `UNUM_PEERS_SERVICE_PORT_HTTP`,
  /// `UNUM_PEERS_PORT=tcp://…`, `UNUM_PEERS_PORT_80_TCP_ADDR` and their like.
  private static func isFromKubernetes(_ name: String, _ value: String) -> Bool {
    let words = name.split(separator: "_")
    if words.last == "PORT", value.contains("://") { return true }
    return zip(words, words.dropFirst()).contains { word, next in
      word == "SERVICE" && (next == "HOST" || next == "PORT") || word == "PORT" && UInt16(next) != nil
    }
  }
}
