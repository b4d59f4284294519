// Options and addresses: lines of `option=value` or `VARIABLE=value`, as people write them, and every way in which the
// program reads an address from text.

import Unum
import UnumCore
import UnumHTTP
import UnumText

@testable import UnumCLI

/// The fuzz target `options`.
enum OptionsTarget {
  /// Each line is a setting; a line without `=` is the host name. The result must be a configuration with which a node
  /// can run, or an error of one line.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    try checkTokens(bytes)
    try checkKeys(bytes)
    let text = String(decoding: bytes, as: UTF8.self)
    var flags: [String: String] = [:]
    var environment: [String: String] = [:]
    for line in text.split(separator: "\n") {
      try fuzzAddress(String(line))
      guard let equals = line.firstIndex(of: "=") else {
        try checkLabel(AgentConfiguration.nodeName(from: String(line)))
        continue
      }
      let (name, value) = (String(line[..<equals]), String(line[line.index(after: equals)...]))
      if Setting.all.contains(where: { $0.name == name }) { flags[name] = value } else { environment[name] = value }
    }
    do {
      try checkConfiguration(try OptionSources(flags: flags, environment: environment).resolve())
    } catch let error as ConfigurationError {
      let line = UntrustedText.visible(error.description, limit: .max)
      try expect(!line.contains(where: \.isNewline), "an error of several lines: \(line)")
      try expect(line.utf8.count < Limits.errorLine, "an error of \(line.utf8.count) bytes")
    } catch let error as BrokenRule {
      throw error
    } catch {
      throw BrokenRule("\(error)")
    }
  }

  /// The same bytes as a file of tokens: each token that it gives can travel in a request.
  private static func checkTokens(_ bytes: [UInt8]) throws(BrokenRule) {
    guard let tokens = try? AccessTokens.tokens(in: bytes) else { return }
    try expect(!tokens.isEmpty, "a file without tokens passed")
    for token in tokens {
      let isVisible = token.bytes.allSatisfy { $0 > 0x20 && $0 < 0x7F }
      try expect(isVisible && (22...256).contains(token.bytes.count), "a token of \(token.bytes.count) bytes passed")
    }
  }

  /// The same bytes as a file of keys: each key that it gives has one text, which is in the file.
  private static func checkKeys(_ bytes: [UInt8]) throws(BrokenRule) {
    guard let ring = try? ClusterKeys.ring(in: bytes, mode: .require) else { return }
    // The mark that some editors put in front belongs to no key.
    let bytes = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? Array(bytes.dropFirst(3)) : bytes
    let texts = Set(
      bytes.split { " \t\r\n".utf8.contains($0) }.compactMap { Base64.bytes($0).flatMap { ClusterKey($0) }?.id })
    try expect(ring.keys.allSatisfy { texts.contains($0.id) }, "a key that is not in the file")
    try expect(Set(ring.keys.map(\.id)).count == ring.keys.count, "a key twice")
  }

  private static func checkConfiguration(_ configuration: ServeConfiguration) throws(BrokenRule) {
    guard let agent = try? AgentConfiguration(configuration.node), let http = try? configuration.server.bindAddress()
    else {
      throw BrokenRule("options passed that the libraries refuse")
    }
    for label in [agent.name, agent.cluster] { try checkLabel(label) }
    for address in [agent.bind, http] { try checkSpelling(address) }
    if case .literal(let advertise) = agent.advertise {
      try expect(advertise.with(port: 1).isValidDestination, "\(advertise) is advertised")
      try checkSpelling(advertise)
    }
    for host in agent.seeds + agent.notify {
      guard let parsed = HostPort(host, defaultPort: 1) else { throw BrokenRule("\(host) passed as a host") }
      try expect(parsed.port != 0, "\(host) has port 0")
      if let address = Address(ip: parsed.host, port: parsed.port) {
        try expect(address.isValidDestination, "\(host) passed as a host")
      }
    }
    try expect((1...10_000).contains(agent.settings.size ?? 1), "a size of \(agent.settings.size ?? 0)")
    try expect(!agent.given.forgetsMembers || agent.seeds.isEmpty, "none together with \(agent.seeds)")
    try expect(Set(agent.seeds).count == agent.seeds.count, "a seed twice in \(agent.seeds)")
    let seeds = agent.seeds.isEmpty ? "none" : agent.seeds.joined(separator: ",")
    let options = OptionSources(
      flags: ["join": seeds, "bind": agent.bind.description], environment: ["NODE_NAME": agent.name])
    let again = try? AgentConfiguration(options.resolve().node)
    try expect(again?.seeds == agent.seeds, "\(agent.seeds) reads otherwise the second time")
    try expect(again?.bind == agent.bind, "\(agent.bind) reads otherwise the second time")
    try expect(again?.name == agent.name, "\(agent.name) reads otherwise the second time")
  }

  private static func checkLabel(_ label: String) throws(BrokenRule) {
    try expect((1...Wire.maximumNameLength).contains(label.utf8.count), "a label of \(label.utf8.count) bytes")
    try expect(UntrustedText.isVisible(label), "control characters in \(label)")
  }

  /// Reads one text as an address, and as the bytes of one.
  private static func fuzzAddress(_ text: String) throws(BrokenRule) {
    if let parsed = HostPort(text, defaultPort: 7946) {
      try expect(!parsed.host.isEmpty, "no host in \(text)")
      if let address = Address(ip: parsed.host, port: parsed.port) { try checkSpelling(address) }
    }
    var input = FuzzInput(Array(text.utf8))
    try checkSpelling(Address(high: input.integer(), low: input.integer(), port: input.integer()))
  }

  /// An address that we print reads as the same one.
  private static func checkSpelling(_ address: Address) throws(BrokenRule) {
    let text = address.description
    guard let parsed = HostPort(text, defaultPort: 0) else { throw BrokenRule("\(text) is no host and port") }
    try expect(Address(ip: parsed.host, port: parsed.port) == address, "\(text) reads as another address")
  }
}

private enum Limits {
  /// A value is cut to 80 characters, each of which may have many bytes. A host in a list is not cut; it has at most
  /// 253 bytes, or what was typed. Input has at most 4 KiB, and an escaped byte takes at most 8.
  static let errorLine = 40_000
}
