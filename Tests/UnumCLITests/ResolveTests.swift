// How the flags and environment variables of `unum serve` become its configuration.

import Logging
import TestHelpers
import Testing
import Unum
import UnumCore
import UnumHTTP

@testable import UnumCLI

private func configuration(_ flags: [String: String] = [:], environment: [String: String] = [:]) throws
  -> ServeConfiguration
{
  try OptionSources(flags: flags, environment: environment, accountHome: { "/home/ann" }).resolve()
}

private func setting(_ name: String) -> Setting { Setting.all.first { $0.name == name }! }

private func variable(of name: String) -> String { setting(name).variable }

private func agent(_ flags: [String: String]) throws -> AgentConfiguration {
  try AgentConfiguration(configuration(flags).node)
}

/// A configuration as text, to compare all of it at once.
private func describe(_ flags: [String: String] = [:], environment: [String: String] = [:]) throws -> String {
  try String(describing: configuration(flags, environment: environment))
}

@Suite(.ownThreads) struct ResolveTests {
  @Test(arguments: [
    ("advertise", "10.0.0.1"), ("join", "a"), ("bind", ":1"), ("http", ":1"), ("size", "3"), ("initial", "-1"),
    ("alone", "yes"), ("trust", "any"), ("allowed-host", "a"), ("watchers", "5"), ("drain", "1s"),
    ("expect-watch", "a"), ("log-level", "debug"), ("log-format", "json"),
  ])
  func `spaces around a value are ignored`(name: String, value: String) throws {
    #expect(try describe(environment: [variable(of: name): " \(value)\t\r\n"]) == describe([name: value]))
  }

  @Test func `nothing given means the defaults`() throws {
    let defaults = try configuration()
    let agent = try AgentConfiguration(defaults.node)
    #expect(agent.bind.description == "0.0.0.0:7946")
    #expect(try defaults.httpAddress().description == "0.0.0.0:8080")
    #expect(agent.advertise == nil)
    #expect(agent.name == AgentConfiguration.nodeName(from: Machine.hostName))
    #expect(agent.cluster == "unum")
    #expect(agent.seeds == [])
    #expect(agent.settings.reportInterval == .seconds(5))
    #expect(!agent.settings.startsAlone)
    #expect(defaults.log == LogSettings(level: .info, format: .text))
  }

  @Test(arguments: [
    (setting: "advertise", value: "10.0.0.1", otherValue: "10.0.0.2"),
    (setting: "join", value: "a", otherValue: "b"),
    (setting: "bind", value: "10.0.0.1:1", otherValue: "10.0.0.1:2"),
    (setting: "http", value: "10.0.0.1:1", otherValue: "10.0.0.1:2"),
    (setting: "name", value: "a", otherValue: "b"),
    (setting: "cluster", value: "a", otherValue: "b"),
    (setting: "log-level", value: "trace", otherValue: "error"),
    (setting: "log-format", value: "json", otherValue: "text"),
    (setting: "report-interval", value: "1", otherValue: "2"),
    (setting: "alone", value: "yes", otherValue: "no"),
    (setting: "data", value: "a", otherValue: "none"),
    (setting: "data", value: "none", otherValue: "a"),
    (setting: "trust", value: "any", otherValue: "203.0.113.0/24"),
    (setting: "drain", value: "1", otherValue: "2"),
    (setting: "allowed-host", value: "a", otherValue: "b"),
    (setting: "connections-per-client", value: "1", otherValue: "2"),
    (setting: "watchers", value: "1", otherValue: "2"),
    (setting: "expect-watch", value: "a,b", otherValue: "none"),
    (setting: "voters", value: "a,b,c", otherValue: "d"),
    (setting: "size", value: "1", otherValue: "10000"),
    (setting: "initial", value: "0", otherValue: "-1"),
    (setting: "allowed-origin", value: "https://a", otherValue: "http://a:3000"),
  ])
  func `a flag wins over the environment and the environment over the default`(
    setting: String, value: String, otherValue: String
  ) throws {
    let byFlag = try describe([setting: value])
    #expect(try byFlag == describe(environment: [variable(of: setting): value]))
    #expect(try byFlag == describe([setting: value], environment: [variable(of: setting): otherValue]))
    #expect(try byFlag != describe(environment: [variable(of: setting): otherValue]))
    #expect(try byFlag != describe())
  }

  /// The settings whose help gives a value as the default. The others describe their default in words, or have none.
  private static var settingsWithDefaultValue: [String] {
    let describedInWords = ["advertise", "name", "data", "connections-per-client"]
    let withDefault = Setting.all.filter { $0.defaultText != "none" }
    return withDefault.map(\.name).filter { !describedInWords.contains($0) }
  }

  @Test(arguments: settingsWithDefaultValue)
  func `the default that the help names is the one that applies`(name: String) throws {
    #expect(try describe([name: setting(name).defaultText]) == describe())
  }

  @Test func `a directory of secrets supplies the files that no option names, but those of TLS only with https`() throws
  {
    /// The paths of the keys, the tokens, the certificate and its private key.
    func paths(_ flags: [String: String]) throws -> [String?] {
      let resolved = try configuration(flags, environment: ["SECRETS_DIR": "d/"])
      let files = [
        resolved.secrets.keys, resolved.secrets.tokens, resolved.certificate.chain, resolved.certificate.key,
      ]
      return files.map { $0?.path }
    }
    #expect(try paths([:]) == ["d/keys", "d/tokens", nil, nil])
    #expect(try paths(["https": ":1"]) == ["d/keys", "d/tokens", "d/tls.crt", "d/tls.key"])
    #expect(try paths(["https": ":1", "key-file": "k", "tls-cert-file": "c"]) == ["k", "d/tokens", "c", "d/tls.key"])
    #expect(try paths(["https": ":1", "token-file": "t", "tls-key-file": "p"]) == ["d/keys", "t", "d/tls.crt", "p"])
    #expect(throws: ConfigurationError.self) { try paths(["tls-cert-file": "c"]) }
  }

  @Test func `an empty variable counts as unset, unless it is that of the data directory`() throws {
    let variables = Setting.all.map(\.variable).filter { $0 != "DATA_DIR" }
    let empty = Dictionary(uniqueKeysWithValues: variables.map { ($0, "") })
    #expect(try describe(environment: empty) == describe())
  }

  @Test(arguments: [
    (text: "10.0.0.1", gossip: "10.0.0.1:7946", http: "10.0.0.1:8080"),
    (text: "10.0.0.1:80", gossip: "10.0.0.1:80", http: "10.0.0.1:80"),
    (text: ":7000", gossip: "0.0.0.0:7000", http: "0.0.0.0:7000"),
    (text: "::", gossip: "[::]:7946", http: "[::]:8080"),
    (text: "[::]:7000", gossip: "[::]:7000", http: "[::]:7000"),
    (text: "[fd00::1]", gossip: "[fd00::1]:7946", http: "[fd00::1]:8080"),
    (text: "fd00::1", gossip: "[fd00::1]:7946", http: "[fd00::1]:8080"),
    (text: "127.0.0.1:0", gossip: "127.0.0.1:0", http: "127.0.0.1:0"),
    (text: "[::ffff:10.0.0.1]:80", gossip: "10.0.0.1:80", http: "10.0.0.1:80"),
    (text: "0.0.0.0:65535", gossip: "0.0.0.0:65535", http: "0.0.0.0:65535"),
  ])
  func `an address to bind gets the default port if it has none`(text: String, gossip: String, http: String) throws {
    #expect(try agent(["bind": text]).bind.description == gossip)
    #expect(try configuration(["http": text]).httpAddress().description == http)
  }

  @Test(arguments: [
    (bind: "10.0.0.1", text: ":80", expected: "0.0.0.0:80"),
    (bind: "::", text: ":80", expected: "[::]:80"),
    (bind: "fd00::1", text: ":80", expected: "[::]:80"),
    (bind: "::", text: "0.0.0.0:80", expected: "0.0.0.0:80"),
  ])
  func `a port alone takes both families if gossip uses IPv6`(bind: String, text: String, expected: String) throws {
    let resolved = try configuration(["bind": bind, "http": text, "https": text, "secrets-dir": "secrets"])

    #expect(try resolved.httpAddress().description == expected)
    #expect(try resolved.server.secureBindAddress(for: resolved.node)?.description == expected)
  }

  @Test(arguments: [
    "", " ", ":", "localhost", "10.0.0.300", "10.0.0", "10.0.0.1:", "10.0.0.1:65536", "10.0.0.1:-1", "10.0.0.1:+80",
    "10.0.0.1:80:80", "[::1", "::1]", "[::1]80", "[::1]:x", "[10.0.0.1]:80", "fe80::1%eth0", "239.0.0.1:80",
    "255.255.255.255", "[ff02::1]:80", "10.0.0.1 :80", "http://10.0.0.1:80", "10.0.0.1\n:80",
  ])
  func `a wrong address to bind is refused for both sockets`(text: String) {
    for setting in ["bind", "http"] {
      let error = #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
      #expect(error?.given.hasPrefix("--\(setting)") == true)
    }
  }

  @Test(arguments: [
    (text: "10.0.0.1", bind: "0.0.0.0", parsed: "10.0.0.1:0"),
    (text: "10.0.0.1:7000", bind: "0.0.0.0", parsed: "10.0.0.1:7000"),
    (text: "fd00::1", bind: "::", parsed: "[fd00::1]:0"),
    (text: "10.0.0.1", bind: "::", parsed: "10.0.0.1:0"),
    (text: "[fd00::1]:7000", bind: "fd00::2", parsed: "[fd00::1]:7000"),
    (text: "127.0.0.1:1", bind: "127.0.0.2", parsed: "127.0.0.1:1"),
    (text: "10.0.0.0/8", bind: "0.0.0.0", parsed: "10.0.0.0/8 0"),
    (text: "fd00::/8:7000", bind: "::", parsed: "fd00::/8 7000"),
    (text: "eth0", bind: "0.0.0.0", parsed: "eth0 0"),
    (text: "eth0.100:7000", bind: "::", parsed: "eth0.100 7000"),
    (text: "a.long.name.example.com", bind: "::", parsed: "a.long.name.example.com 0"),
  ])
  func `an advertised address is an IP address, a subnet or a name, with port 0 if none is given`(
    text: String, bind: String, parsed: String
  ) throws {
    let advertised = try agent(["advertise": text, "bind": bind]).advertise

    switch try #require(advertised) {
    case .literal(let literal): #expect("\(literal)" == parsed)
    case .network(let network, let port): #expect("\(network) \(port)" == parsed)
    case .name(let name): #expect("\(name.host) \(name.port)" == parsed)
    }
  }

  @Test(arguments: [
    (text: "0.0.0.0", bind: "0.0.0.0"),
    (text: "::", bind: "::"),
    (text: "224.0.0.1", bind: "0.0.0.0"),
    (text: "255.255.255.255", bind: "0.0.0.0"),
    (text: "ff02::1", bind: "::"),
    (text: "10.0.0.300", bind: "0.0.0.0"),
    (text: "10.0.0.0/33", bind: "::"),
    (text: "10.0.0.0/", bind: "::"),
    (text: "eth0/8", bind: "::"),
    (text: "10.0.0.0:1/8", bind: "::"),
    (text: "eth0:x", bind: "::"),
    (text: "", bind: "0.0.0.0"),
    (text: "0.0.0.0:7946", bind: "0.0.0.0"),
    // These are of another address family than the socket, so the node could not respond.
    (text: "fd00::1", bind: "0.0.0.0"),
    (text: "10.0.0.1", bind: "fd00::1"),
    (text: "fd00::/8", bind: "0.0.0.0"),
  ])
  func `an advertised address that nobody can reach is refused`(text: String, bind: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["advertise": text, "bind": bind]) }
    #expect(error?.given.hasPrefix("--advertise") == true)
  }

  @Test(arguments: [
    (text: "a", hosts: ["a"]),
    (text: " a , b:1 ,, [fd00::1]:2,", hosts: ["a", "b:1", "[fd00::1]:2"]),
    (text: "a,a", hosts: ["a"]),
    (text: "none", hosts: []),
    (text: "none:1", hosts: ["none:1"]),
    (text: "fd00::1", hosts: ["fd00::1"]),
    (text: "10.0.0.1,10.0.0.1:7000", hosts: ["10.0.0.1", "10.0.0.1:7000"]),
    (text: "node-1.example.org.,x_y", hosts: ["node-1.example.org.", "x_y"]),
  ])
  func `a list of hosts is trimmed and keeps its order`(text: String, hosts: [String]) throws {
    #expect(try agent(["join": text]).seeds == hosts)
  }

  /// The last two cases exceed the limits of 253 characters in a name and 64 hosts in a list.
  @Test(arguments: [
    "a b", "a:0", "a:x", "a:65536", ":7946", "10.0.0.300", "10.0.0.1:0", "0.0.0.0", "[::]:1", "ff02::1", "224.0.0.1",
    "http://a:8080", "a/b", "a:1:2", "1:2:3", "[a]:1", "a;b", "ok,10.0.0.256", "a:+1", "12345", "é.org",
    ",", " , ,", String(repeating: "a", count: 254), (0...64).map { "h\($0)" }.joined(separator: ","),
  ])
  func `a host that nobody can reach is refused`(text: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(environment: ["CLUSTER_ADDR": text]) }

    #expect(error?.given.hasPrefix("CLUSTER_ADDR=") == true)
  }

  /// `--join "$SEEDS"` with a variable that nobody set would start a cluster of one.
  @Test(arguments: ["", " ", "\t"])
  func `an option without a host is a mistake, and a variable without one is not`(text: String) throws {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["join": text]) }

    #expect(error?.remedy.hasSuffix("or the word none") == true)
    #expect(try describe(environment: ["CLUSTER_ADDR": text]) == describe())
  }

  @Test func `the word none overrides the seeds of a variable, and the members that the disk remembers`() throws {
    let node = try configuration(["join": "none"], environment: ["CLUSTER_ADDR": "a"]).node

    #expect(node.seeds == [])
    #expect(node.forgetsMembers)
  }

  @Test func `a size is a whole number from 1 to 10000, and there is none by default`() throws {
    #expect(try agent([:]).settings.size == nil)
    #expect(try agent(["size": "5"]).settings.size == 5)
    for text in ["0", "-1", "10001", "2.5", "five", ""] {
      #expect(throws: ConfigurationError.self) { try configuration(["size": text]) }
    }
  }

  @Test(arguments: [
    (setting: "http", text: ":99999", port: "99999"),
    (setting: "bind", text: "10.0.0.1:65536", port: "65536"),
    (setting: "http", text: "[::]:70000", port: "70000"),
    (setting: "join", text: "a,node1:79460", port: "79460"),
  ])
  func `the error for an invalid port names that port and the valid range`(setting: String, text: String, port: String)
  {
    let error = #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
    #expect(error?.problem == "invalid port \(port)")
    #expect(error?.remedy.contains("from 1 to 65535") == true)
  }

  @Test(arguments: [String(repeating: "n", count: 64), String(repeating: "é", count: 32), "a b", "名"])
  func `a name may have 64 bytes`(name: String) throws {
    #expect(try agent(["name": name]).name == name)
    #expect(try agent(["cluster": name]).cluster == name)
  }

  @Test(arguments: [
    String(repeating: "n", count: 65), String(repeating: "é", count: 33), "", "  ", "a\nb", "a\u{1B}[2J", "a\u{2028}b",
  ])
  func `a name that is blank, is too long or has control characters is refused`(name: String) {
    #expect(throws: ConfigurationError.self) { try configuration(["name": name]) }
    #expect(throws: ConfigurationError.self) { try configuration(["cluster": name]) }
  }

  @Test(arguments: [("TRACE", Logger.Level.trace), ("critical", .critical), ("Warning", .warning)])
  func `a log level may be in capitals`(text: String, level: Logger.Level) throws {
    #expect(try configuration(["log-level": text]).log.level == level)
  }

  @Test(arguments: [
    (setting: "log-level", text: "loud"),
    (setting: "log-level", text: ""),
    (setting: "log-format", text: "xml"),
    (setting: "report-interval", text: "-1"),
    (setting: "report-interval", text: "0,5"),
    (setting: "report-interval", text: "86401"),
    (setting: "report-interval", text: "5x"),
    (setting: "report-interval", text: "9223372036854775808"),
    (setting: "alone", text: "maybe"),
    (setting: "alone", text: ""),
    (setting: "drain", text: "-1"),
    (setting: "drain", text: "2d"),
    (setting: "connections-per-client", text: "0"),
    (setting: "connections-per-client", text: "6%"),
    (setting: "watchers", text: "0"),
    (setting: "expect-watch", text: "a,"),
    (setting: "allowed-host", text: "unum.example:8080"),
    (setting: "initial", text: "1.5"),
    (setting: "initial", text: "9223372036854775808"),
    (setting: "allowed-origin", text: "*"),
    (setting: "allowed-origin", text: "a.example"),
    (setting: "allowed-origin", text: "https://a.example/"),
    (setting: "allowed-origin", text: "https://*.example"),
  ])
  func `a wrong choice or number is refused`(setting: String, text: String) {
    #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
  }

  @Test(arguments: [
    (text: "203.0.113.0/24", networks: ["203.0.113.0/24"]),
    (text: " 203.0.113.7 , 2001:DB8::/32,", networks: ["203.0.113.7", "2001:db8::/32"]),
    (text: "Any", networks: ["any"]),
    (text: "none", networks: []),
  ])
  func `trust takes networks, addresses, any or none`(text: String, networks: [String]) throws {
    let node = try configuration(["trust": text], environment: ["TRUSTED_NETWORKS": "198.51.100.0/24"]).node

    #expect(node.trustedNetworks == networks)
  }

  @Test(arguments: [
    "", " , ", "all", "example.org", "203.0.113.0/33", "203.0.113.0/-1", "203.0.113.0/", "/24", "203.0.113/24",
    "203.0.113.7:80", "2001:db8::/129", "203.0.113.0/24/8", "203.0.113.0/24,none",
  ])
  func `what is no network is not trusted, and the error shows one`(text: String) throws {
    let error = try #require(throws: ConfigurationError.self) { try configuration(["trust": text]) }

    #expect(error.given.hasPrefix("--trust"))
    #expect(error.remedy.contains("such as 203.0.113.0/24"))
  }

  @Test func `voters are names, and the word none overrides the variable`() throws {
    #expect(try configuration(["voters": "a, b ,c"]).node.voters == ["a", "b", "c"])
    #expect(try configuration(["voters": "none"], environment: ["VOTERS": "a,b,c"]).node.voters == [])
  }

  /// Voters are one, three or five distinct names.
  @Test(arguments: ["", " , ", "3", "a,,", "a,b", "a,a,b", "a,b,c,d,e,f,g"])
  func `a wrong list of voters is refused, and never means none`(text: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["voters": text]) }
    #expect(error?.given.hasPrefix("--voters") == true)
  }

  /// A stamp is written `generation.value`, or `generation.value.milliseconds.then` if it has a timer.
  @Test(arguments: [
    (text: "7.-5", stamp: Stamp(generation: 7, value: -5)),
    (text: "\"7.5\"", stamp: Stamp(generation: 7, value: 5)),
    (text: "2500000000000000.5", stamp: Stamp(generation: 2_500_000_000_000_000, value: 5)),
    (text: "-5", stamp: Stamp(generation: 0, value: -5)),
    (text: "0x10", stamp: Stamp(generation: 0, value: 16)),
    (text: "7.1.60000.-2", stamp: Stamp(generation: 7, value: 1, timer: Stamp.Timer(duration: .seconds(60), then: -2))),
  ])
  func `voters begin with a value or with a whole stamp`(text: String, stamp: Stamp) throws {
    let node = try configuration(["voters": "a,b,c", "initial": text]).node

    #expect(node.initialGeneration == stamp.generation)
    #expect(node.initialValue == stamp.value)
    #expect(node.initialTimer == stamp.timer)
  }

  @Test func `an initial stamp is refused without voters`() {
    let timedError = #expect(throws: ConfigurationError.self) { try configuration(["initial": "7.1.60000.0"]) }
    let untimedError = #expect(throws: ConfigurationError.self) { try configuration(["initial": "0.5"]) }

    #expect(timedError?.remedy.hasPrefix("restore a timed value") == true)
    #expect(untimedError?.remedy.hasSuffix("needs --voters") == true)
  }

  @Test(arguments: [
    "7.",  // No value.
    "-1.5",  // A negative generation.
    "2500000000000001.5",  // A generation that is too high.
    "0.1.1800000.0",  // A timer in generation 0.
    "7.1.999.0",  // A timer below one second.
  ])
  func `an initial stamp that no write could make is refused`(text: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["voters": "a,b,c", "initial": text]) }
    #expect(error?.given == "--initial \(text)")
  }

  @Test func `reports may be turned off`() throws {
    #expect(try agent(["report-interval": "1.5m"]).settings.reportInterval == .seconds(90))
    #expect(try agent(["report-interval": "0"]).settings.reportInterval == .zero)
  }

  @Test func `an error names the option, the value and the remedy`() {
    let error = #expect(throws: ConfigurationError.self) { try configuration(environment: ["BIND_ADDR": "10.0.0.300"]) }
    #expect(
      error?.description
        == "BIND_ADDR=10.0.0.300: not an IP address and port; "
        + "give ip, ip:port or [ipv6]:port, such as 0.0.0.0:7946 or [::]:7946")
  }

  @Test func `an error shortens a long value`() throws {
    let error = try #require(throws: ConfigurationError.self) {
      try configuration(["bind": String(repeating: "9", count: 5000)])
    }
    #expect(error.description.count < 300)
  }

  /// A user may type `KEY_FILE=$(unum keygen)` by mistake, and the error would put that key into a log.
  @Test func `a secret in place of the name of its file is not repeated`() throws {
    // The second key begins with a slash, like a path.
    for secret in ["OZvDVQRogmjAmWsRQpxVGldDmUnb2vnmxafTZ8rHgJ8=", "/ZvDVQRogmjAmWsRQpxVGldDmUnb2vnmxafTZ8rHgJ8="] {
      #expect(try configuration(environment: ["KEY_FILE": secret]).secrets.keys?.given == "KEY_FILE=…")
    }
    #expect(try configuration(["key-file": "/run/secrets/keys"]).secrets.keys?.given == "--key-file /run/secrets/keys")
  }
}
