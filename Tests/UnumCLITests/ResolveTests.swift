// All options as a table: what is given, and what results.

import Logging
import TestHelpers
import Testing
import Unum
import UnumCore
import UnumHTTP

@testable import UnumCLI

private func configuration(_ flags: [String: String] = [:], _ environment: [String: String] = [:]) throws
  -> ServeConfiguration
{
  try OptionSources(flags: flags, environment: environment).resolve()
}

private func setting(_ name: String) -> Setting { Setting.all.first { $0.name == name }! }

private func variable(_ name: String) -> String { setting(name).variable }

private func agent(_ flags: [String: String]) throws -> AgentConfiguration {
  try AgentConfiguration(configuration(flags).node)
}

/// A configuration as text, to compare all of it at once.
private func words(_ configuration: ServeConfiguration) -> String { "\(configuration)" }

@Suite(.ownThreads) struct ResolveTests {
  @Test func nothingGivenMeansTheDefaults() throws {
    let both = try configuration()
    let agent = try AgentConfiguration(both.node)
    #expect(agent.bind.description == "0.0.0.0:7946")
    #expect(try both.server.bindAddress().description == "0.0.0.0:8080")
    #expect(agent.advertise == nil)
    #expect(agent.name == AgentConfiguration.nodeName(from: Machine.hostName))
    #expect(agent.cluster == "unum")
    #expect(agent.seeds == [])
    #expect(agent.notify == [])
    #expect(agent.settings.reportInterval == .seconds(5))
    #expect(!agent.settings.startsAlone)
    #expect(both.log == LogSettings(level: .info, format: .text))
  }

  @Test(arguments: [
    ("advertise", "10.0.0.1", "10.0.0.2"), ("join", "a", "b"), ("bind", "10.0.0.1:1", "10.0.0.1:2"),
    ("http", "10.0.0.1:1", "10.0.0.1:2"), ("name", "a", "b"), ("cluster", "a", "b"), ("notify", "a", "b"),
    ("log-level", "trace", "error"), ("log-format", "json", "text"), ("report-interval", "1", "2"),
    ("alone", "yes", "no"), ("drain", "1", "2"), ("allowed-host", "a", "b"), ("connections-per-client", "1", "2"),
    ("watchers", "1", "2"), ("expect-watch", "a,b", "none"), ("voters", "a,b,c", "d"),
    ("size", "1", "10000"), ("initial", "0", "-1"), ("allowed-origin", "https://a", "http://a:3000"),
  ])
  func aFlagWinsOverTheEnvironmentAndTheEnvironmentOverTheDefault(
    setting: String, one: String, other: String
  ) throws {
    let byFlag = try words(configuration([setting: one]))
    #expect(try byFlag == words(configuration([:], [variable(setting): one])))
    #expect(try byFlag == words(configuration([setting: one], [variable(setting): other])))
    #expect(try byFlag != words(configuration([:], [variable(setting): other])))
    #expect(try byFlag != words(configuration()))
  }

  /// The others describe their default in words, or may be given only together with another option.
  @Test(
    arguments: Set(Setting.all.map(\.name)).subtracting(["advertise", "name", "connections-per-client"])
      .sorted())
  func `the default that the help names is the one that applies`(name: String) throws {
    let text = setting(name).defaultText
    guard text != "none" else { return }
    #expect(try words(configuration([name: text])) == words(configuration()))
  }

  @Test func `a directory of secrets names the files that no option names, and those of TLS only with https`() throws {
    func paths(_ flags: [String: String]) throws -> [String?] {
      let all = try configuration(flags, ["SECRETS_DIR": "d/"])
      return [all.secrets.keys, all.secrets.tokens, all.certificate.chain, all.certificate.key].map { $0?.path }
    }
    #expect(try paths([:]) == ["d/keys", "d/tokens", nil, nil])
    #expect(try paths(["https": ":1"]) == ["d/keys", "d/tokens", "d/tls.crt", "d/tls.key"])
    #expect(try paths(["https": ":1", "key-file": "k", "tls-cert-file": "c"]) == ["k", "d/tokens", "c", "d/tls.key"])
    #expect(try paths(["https": ":1", "token-file": "t", "tls-key-file": "p"]) == ["d/keys", "t", "d/tls.crt", "p"])
    #expect(throws: ConfigurationError.self) { try paths(["tls-cert-file": "c"]) }
  }

  @Test func anEmptyVariableCountsAsUnset() throws {
    let empty = Dictionary(uniqueKeysWithValues: Setting.all.map { ($0.variable, "") })
    #expect(try words(configuration([:], empty)) == words(configuration()))
  }

  @Test(arguments: [
    ("10.0.0.1", "10.0.0.1:7946"), ("10.0.0.1:80", "10.0.0.1:80"), (":7000", "0.0.0.0:7000"), ("::", "[::]:7946"),
    ("[::]:7000", "[::]:7000"), ("[fd00::1]", "[fd00::1]:7946"), ("fd00::1", "[fd00::1]:7946"),
    ("127.0.0.1:0", "127.0.0.1:0"), ("[::ffff:10.0.0.1]:80", "10.0.0.1:80"), ("0.0.0.0:65535", "0.0.0.0:65535"),
  ])
  func anAddressToBindIsAnAddressWithOrWithoutItsPort(text: String, address: String) throws {
    #expect(try agent(["bind": text]).bind.description == address)
    let http = address.hasSuffix(":7946") ? String(address.dropLast(4)) + "8080" : address
    #expect(try configuration(["http": text]).server.bindAddress().description == http)
  }

  @Test(arguments: [
    "", " ", ":", "localhost", "10.0.0.300", "10.0.0", "10.0.0.1:", "10.0.0.1:65536", "10.0.0.1:-1", "10.0.0.1:+80",
    "10.0.0.1:80:80", "[::1", "::1]", "[::1]80", "[::1]:x", "[10.0.0.1]:80", "fe80::1%eth0", "239.0.0.1:80",
    "255.255.255.255", "[ff02::1]:80", "10.0.0.1 :80", "http://10.0.0.1:80", "10.0.0.1\n:80",
  ])
  func aWrongAddressToBindIsRefusedForBothSockets(text: String) {
    for setting in ["bind", "http"] {
      let error = #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
      #expect(error?.given.hasPrefix("--\(setting)") == true)
    }
  }

  @Test(arguments: [
    ("10.0.0.1", "0.0.0.0", "10.0.0.1:0"), ("10.0.0.1:7000", "0.0.0.0", "10.0.0.1:7000"),
    ("fd00::1", "::", "[fd00::1]:0"), ("10.0.0.1", "::", "10.0.0.1:0"), ("[fd00::1]:7000", "fd00::2", "[fd00::1]:7000"),
    ("127.0.0.1:1", "127.0.0.2", "127.0.0.1:1"), ("10.0.0.0/8", "0.0.0.0", "10.0.0.0/8 0"),
    ("fd00::/8:7000", "::", "fd00::/8 7000"),
    ("eth0", "0.0.0.0", "eth0 0"), ("eth0.100:7000", "::", "eth0.100 7000"),
    ("a.long.name.example.com", "::", "a.long.name.example.com 0"),
  ])
  func anAdvertisedAddressMayLackItsPort(text: String, bind: String, address: String) throws {
    switch try #require(try agent(["advertise": text, "bind": bind]).advertise) {
    case .literal(let literal): #expect("\(literal)" == address)
    case .network(let network, let port): #expect("\(network) \(port)" == address)
    case .name(let name): #expect("\(name.host) \(name.port)" == address)
    }
  }

  @Test(arguments: [
    ("0.0.0.0", "0.0.0.0"), ("::", "::"), ("224.0.0.1", "0.0.0.0"), ("255.255.255.255", "0.0.0.0"),
    ("ff02::1", "::"), ("10.0.0.300", "0.0.0.0"), ("10.0.0.0/33", "::"), ("10.0.0.0/", "::"), ("eth0/8", "::"),
    ("10.0.0.0:1/8", "::"), ("eth0:x", "::"), ("", "0.0.0.0"), ("0.0.0.0:7946", "0.0.0.0"),
    // It is of the other address family than the socket, so the node could not respond.
    ("fd00::1", "0.0.0.0"), ("10.0.0.1", "fd00::1"), ("fd00::/8", "0.0.0.0"),
  ])
  func anAdvertisedAddressThatNobodyCanReachIsRefused(text: String, bind: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["advertise": text, "bind": bind]) }
    #expect(error?.given.hasPrefix("--advertise") == true)
  }

  @Test(arguments: [
    ("a", ["a"]), (" a , b:1 ,, [fd00::1]:2,", ["a", "b:1", "[fd00::1]:2"]), ("a,a", ["a"]), ("none", []),
    ("none:1", ["none:1"]),
    ("fd00::1", ["fd00::1"]), ("10.0.0.1,10.0.0.1:7000", ["10.0.0.1", "10.0.0.1:7000"]),
    ("node-1.example.org.,x_y", ["node-1.example.org.", "x_y"]),
  ])
  func aListOfHostsIsTrimmedAndKeepsItsOrder(text: String, hosts: [String]) throws {
    #expect(try agent(["join": text]).seeds == hosts)
    #expect(try agent(["notify": text]).notify == hosts)
  }

  @Test(arguments: [
    "a b", "a:0", "a:x", "a:65536", ":7946", "10.0.0.300", "10.0.0.1:0", "0.0.0.0", "[::]:1", "ff02::1", "224.0.0.1",
    "http://a:8080", "a/b", "a:1:2", "1:2:3", "[a]:1", "a;b", "ok,10.0.0.256", "a:+1", "12345", "é.org",
    ",", " , ,", String(repeating: "a", count: 254), (0...64).map { "h\($0)" }.joined(separator: ","),
  ])
  func aHostThatNobodyCanReachIsRefused(text: String) {
    for setting in ["join", "notify"] {
      let error = #expect(throws: ConfigurationError.self) { try configuration([:], [variable(setting): text]) }
      #expect(error?.given.hasPrefix("\(variable(setting))=") == true)
    }
  }

  /// `--join "$SEEDS"` with a variable that nobody set would start a cluster of one.
  @Test(arguments: ["", " ", "\t"])
  func `an option without a host is a mistake, and a variable without one is not`(text: String) throws {
    for setting in ["join", "notify"] {
      let error = #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
      #expect(error?.remedy.hasSuffix("or the word none") == true)
      #expect(try words(configuration([:], [variable(setting): text])) == words(configuration()))
      let none = try configuration([setting: "none"], [variable(setting): "a"]).node
      #expect(none.seeds + none.notifyPeers == [])
      #expect(none.forgetsMembers == (setting == "join"))
    }
  }

  @Test func `a size is a whole number from 1 to 10000, and there is none by default`() throws {
    #expect(try agent([:]).settings.size == nil)
    #expect(try agent(["size": "5"]).settings.size == 5)
    for text in ["0", "-1", "10001", "2.5", "five", ""] {
      #expect(throws: ConfigurationError.self) { try configuration(["size": text]) }
    }
  }

  @Test(arguments: [
    ("http", ":99999", "99999"), ("bind", "10.0.0.1:65536", "65536"), ("http", "[::]:70000", "70000"),
    ("join", "a,node1:79460", "79460"),
  ])
  func `an impossible port is named with the possible ones`(setting: String, text: String, port: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
    #expect(error?.problem == "invalid port \(port)")
    #expect(error?.remedy.contains("from 1 to 65535") == true)
  }

  @Test(arguments: [String(repeating: "n", count: 64), String(repeating: "é", count: 32), "a b", "名"])
  func aNameMayHaveSixtyFourBytes(name: String) throws {
    #expect(try agent(["name": name]).name == name)
    #expect(try agent(["cluster": name]).cluster == name)
  }

  @Test(arguments: [
    String(repeating: "n", count: 65), String(repeating: "é", count: 33), "", "  ", "a\nb", "a\u{1B}[2J", "a\u{2028}b",
  ])
  func aNameThatIsBlankTooLongOrForgesLinesIsRefused(name: String) {
    #expect(throws: ConfigurationError.self) { try configuration(["name": name]) }
    #expect(throws: ConfigurationError.self) { try configuration(["cluster": name]) }
  }

  @Test(arguments: [("TRACE", Logger.Level.trace), ("critical", .critical), ("Warning", .warning)])
  func aLogLevelMayBeInCapitals(text: String, level: Logger.Level) throws {
    #expect(try configuration(["log-level": text]).log.level == level)
  }

  @Test(arguments: [
    ("log-level", "loud"), ("log-level", ""), ("log-format", "xml"), ("report-interval", "-1"),
    ("report-interval", "0,5"),
    ("report-interval", "86401"), ("report-interval", "5x"), ("report-interval", "9223372036854775808"),
    ("alone", "maybe"), ("alone", ""), ("drain", "-1"), ("drain", "2d"), ("connections-per-client", "0"),
    ("connections-per-client", "6%"), ("watchers", "0"), ("expect-watch", "a,"), ("allowed-host", "unum.example:8080"),
    ("initial", "1.5"), ("initial", "9223372036854775808"), ("allowed-origin", "*"), ("allowed-origin", "a.example"),
    ("allowed-origin", "https://a.example/"), ("allowed-origin", "https://*.example"),
  ])
  func aWrongChoiceOrNumberIsRefused(setting: String, text: String) {
    #expect(throws: ConfigurationError.self) { try configuration([setting: text]) }
  }

  @Test func `voters are names, and the word none overrides the variable`() throws {
    #expect(try configuration(["voters": "a, b ,c"]).node.voters == ["a", "b", "c"])
    #expect(try configuration(["voters": "none"], ["VOTERS": "a,b,c"]).node.voters == [])
  }

  @Test(arguments: ["", " , ", "3", "a,,", "a,b", "a,a,b", "a,b,c,d,e,f,g"])
  func `a wrong list of voters is refused, and never means none`(text: String) {
    let error = #expect(throws: ConfigurationError.self) { try configuration(["voters": text]) }
    #expect(error?.given.hasPrefix("--voters") == true)
  }

  @Test func `only voters begin with a generation`() throws {
    for (text, generation, value) in [
      ("7.-5", 7 as UInt64, -5 as Int64), ("\"7.5\"", 7, 5), ("-5", 0, -5), ("0x10", 0, 16),
    ] {
      let node = try configuration(["voters": "a,b,c", "initial": text]).node
      #expect(node.initialGeneration == generation)
      #expect(node.initialValue == value)
    }
    let timed = try configuration(["voters": "a,b,c", "initial": "7.1.60000.-2"]).node
    #expect(timed.initialTimer == Stamp.Timer(duration: .seconds(60), then: -2))
    let plain = #expect(throws: ConfigurationError.self) { try configuration(["initial": "7.1.60000.0"]) }
    #expect(plain?.remedy.hasPrefix("restore a timed value") == true)
    let lonely = #expect(throws: ConfigurationError.self) { try configuration(["initial": "0.5"]) }
    #expect(lonely?.remedy.hasSuffix("needs --voters") == true)
    for text in ["7.", "-1.5", "1000000000000001.5", "0.1.1800000.0", "7.1.999.0"] {
      let error = #expect(throws: ConfigurationError.self) { try configuration(["voters": "a,b,c", "initial": text]) }
      #expect(error?.given == "--initial \(text)")
    }
  }

  @Test func reportsMayBeTurnedOff() throws {
    #expect(try agent(["report-interval": "1.5m"]).settings.reportInterval == .seconds(90))
    #expect(try agent(["report-interval": "0"]).settings.reportInterval == .zero)
  }

  @Test func anErrorNamesTheOptionTheValueAndTheRemedy() {
    let error = #expect(throws: ConfigurationError.self) { try configuration([:], ["BIND_ADDR": "10.0.0.300"]) }
    #expect(
      error?.description
        == "BIND_ADDR=10.0.0.300: not an IP address and port; "
        + "give ip, ip:port or [ipv6]:port, such as 0.0.0.0:7946 or [::]:7946")
    let long = #expect(throws: ConfigurationError.self) {
      try configuration(["bind": String(repeating: "9", count: 5000)])
    }
    #expect((long?.description.count ?? .max) < 300)
  }

  /// As `KEY_FILE=$(unum keygen)` does. The error goes to a log.
  @Test func `a secret in place of the name of its file is not repeated`() throws {
    for secret in ["OZvDVQRogmjAmWsRQpxVGldDmUnb2vnmxafTZ8rHgJ8=", "/ZvDVQRogmjAmWsRQpxVGldDmUnb2vnmxafTZ8rHgJ8="] {
      #expect(try configuration([:], ["KEY_FILE": secret]).secrets.keys?.given == "KEY_FILE=…")
    }
    #expect(try configuration(["key-file": "/run/secrets/keys"]).secrets.keys?.given == "--key-file /run/secrets/keys")
  }
}
