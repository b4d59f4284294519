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
    let text = String(decoding: bytes, as: UTF8.self)
    try checkTokens(text)
    try checkKeys(text)
    try checkEnvironmentFile(text)
    var flags: [String: String] = [:]
    var environment: [String: String] = [:]
    for line in text.split(separator: "\n") {
      try fuzzAddress(String(line))
      guard let equals = line.firstIndex(of: "=") else {
        try checkLabel(AgentConfiguration.nodeName(from: String(line)))
        continue
      }
      let name = String(line[..<equals])
      let value = String(line[equals...].dropFirst())
      let isFlag = Setting.all.contains { $0.name == name }
      if isFlag { flags[name] = value } else { environment[name] = value }
    }
    try checkResolving(OptionSources(flags: flags, environment: environment, accountHome: { "/home/fuzz" }))
  }

  private static func checkResolving(_ options: OptionSources) throws(BrokenRule) {
    do {
      try checkConfiguration(options.resolve())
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

  /// Reads the text as a token file. Each token that is accepted must be valid in an HTTP header.
  private static func checkTokens(_ text: String) throws(BrokenRule) {
    guard let tokens = try? AccessTokens.tokens(in: text) else { return }
    try expect(!tokens.isEmpty, "a file without tokens passed")
    let visibleASCII = UInt8(ascii: "!")...UInt8(ascii: "~")
    for token in tokens {
      try expect(token.bytes.allSatisfy(visibleASCII.contains), "a token with an invisible character passed")
      try expect(Limits.tokenLengths.contains(token.bytes.count), "a token of \(token.bytes.count) bytes passed")
    }
  }

  /// Reads the text as a unit's file. No value can be longer than the file.
  private static func checkEnvironmentFile(_ text: String) throws(BrokenRule) {
    let values = EnvironmentFile.variables(in: text).values
    try expect(values.joined().utf8.count <= text.utf8.count, "variables that are not in the file")
  }

  /// Reads the text as a key file. Each key of the ring must be in the file, and in the ring only once.
  private static func checkKeys(_ text: String) throws(BrokenRule) {
    guard let ring = try? ClusterKeys.ring(in: text, mode: .require) else { return }
    let words = text.unicodeScalars.split { !$0.isASCII || $0 <= " " }
    let decodedWords = words.compactMap { Base64.bytes(String($0).utf8) }
    let idsInFile = decodedWords.compactMap { ClusterKey($0)?.id }
    let idsInRing = Set(ring.keys.map(\.id))
    try expect(idsInRing.isSubset(of: idsInFile), "a key that is not in the file")
    try expect(idsInRing.count == ring.keys.count, "a key twice")
  }

  private static func checkConfiguration(_ configuration: ServeConfiguration) throws(BrokenRule) {
    guard let agent = try? AgentConfiguration(configuration.node), let http = try? configuration.httpAddress()
    else {
      throw BrokenRule("options passed that the libraries refuse")
    }
    for label in [agent.name, agent.cluster] { try checkLabel(label) }
    for address in [agent.bind, http] { try checkRoundTrip(of: address) }
    if case .literal(let advertise) = agent.advertise {
      // Check only the IP address, with any valid port.
      try expect(advertise.with(port: 1).isValidDestination, "\(advertise) is advertised")
      try checkRoundTrip(of: advertise)
    }
    for host in agent.seeds {
      guard let parsed = HostPort(host, defaultPort: 1) else { throw BrokenRule("\(host) passed as a host") }
      try expect(parsed.port != 0, "\(host) has port 0")
      if let address = Address(ip: parsed.host, port: parsed.port) {
        try expect(address.isValidDestination, "\(host) passed as a host")
      }
    }
    if let size = agent.settings.size { try expect((1...10_000).contains(size), "a size of \(size)") }
    let hasJoinNone = agent.given.forgetsMembers
    if hasJoinNone { try expect(agent.seeds.isEmpty, "--join none together with \(agent.seeds)") }
    try expect(Set(agent.seeds).count == agent.seeds.count, "a seed twice in \(agent.seeds)")
    try checkRoundTrip(of: agent)
  }

  /// The seeds, the address and the name stay the same when we print them and parse them again.
  private static func checkRoundTrip(of agent: AgentConfiguration) throws(BrokenRule) {
    let seeds = agent.seeds.isEmpty ? "none" : agent.seeds.joined(separator: ",")
    let options = OptionSources(
      flags: ["join": seeds, "bind": agent.bind.description, "data": "none"], environment: ["NODE_NAME": agent.name])
    let again = try? AgentConfiguration(options.resolve().node)
    try expect(again?.seeds == agent.seeds, "\(agent.seeds) changes when it is parsed again")
    try expect(again?.bind == agent.bind, "\(agent.bind) changes when it is parsed again")
    try expect(again?.name == agent.name, "\(agent.name) changes when it is parsed again")
  }

  private static func checkLabel(_ label: String) throws(BrokenRule) {
    try expect((1...Wire.maximumNameLength).contains(label.utf8.count), "a label of \(label.utf8.count) bytes")
    try expect(UntrustedText.isVisible(label), "control characters in \(label)")
  }

  /// Reads one text as an address, and as the bytes of one.
  private static func fuzzAddress(_ text: String) throws(BrokenRule) {
    if let parsed = HostPort(text, defaultPort: 7946) {
      try expect(!parsed.host.isEmpty, "no host in \(text)")
      if let address = Address(ip: parsed.host, port: parsed.port) { try checkRoundTrip(of: address) }
    }
    var input = FuzzInput(Array(text.utf8))
    try checkRoundTrip(of: Address(high: input.integer(), low: input.integer(), port: input.integer()))
  }

  /// An address stays the same when we print it and parse it again.
  private static func checkRoundTrip(of address: Address) throws(BrokenRule) {
    let text = address.description
    guard let parsed = HostPort(text, defaultPort: 0) else { throw BrokenRule("\(text) is no host and port") }
    try expect(Address(ip: parsed.host, port: parsed.port) == address, "\(text) reads as another address")
  }
}

private enum Limits {
  static let tokenLengths = 22...256
  /// An error may quote the whole input. That has at most 4 KiB, and escaping turns a byte into at most eight, which
  /// makes 32 KiB. The rest is room for the message.
  static let errorLine = 40_000
}
