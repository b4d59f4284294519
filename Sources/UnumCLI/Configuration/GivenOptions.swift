// The options that were given, and a way to read each kind of value from them. Each kind has its check, and its message
// for a value that is wrong.

import Logging
import Unum
import UnumCore

/// Flags and environment, and the ways to read a value from them.
struct GivenOptions {
  let flags: [Setting: String]
  let environment: [String: String]

  /// The value that applies, if any was given. Only an empty variable counts as unset: somebody who types an option and
  /// leaves its value empty has made a mistake, but compose files and manifests set empty variables all the time.
  func given(_ setting: Setting) -> Given? {
    if let flag = flags[setting] { return Given(setting: setting, text: flag, isFlag: true) }
    guard let variable = environment[setting.variable], !variable.isEmpty else { return nil }
    return Given(setting: setting, text: variable, isFlag: false)
  }
}

extension GivenOptions {
  /// More seeds or peers than this are a mistake: the address book must hold all seeds, and it has 64 entries.
  private static let maximumHosts = 64
  /// A day. Nobody wants log lines less often than that, or waits longer for a stop.
  private static let maximumSeconds = 86_400
  /// More memory than anybody would spend on one integer.
  private static let maximumMegabytes = 4096
  /// The largest cluster that has been tried, in the simulation.
  private static let maximumSize = 10_000
  /// The longest host name in DNS, as text (RFC 1035, section 2.3.4).
  private static let maximumHostName = 253

  /// An address to bind: `ip`, `ip:port`, `[v6]:port` or `:port` for all IPv4 addresses. Port 0 takes any free one.
  func socket(_ setting: Setting, default standard: Address) throws(ConfigurationError) -> Address {
    guard let given = given(setting) else { return standard }
    let isPortAlone = given.text.hasPrefix(":") && !given.text.dropFirst().contains(":")
    let text = isPortAlone ? "0.0.0.0" + given.text : given.text
    let remedy = "give ip, ip:port or [ipv6]:port, such as \(setting.defaultText) or [::]:\(standard.port)"
    guard let address = GivenOptions.address(text, defaultPort: standard.port) else {
      if let port = GivenOptions.impossiblePort(text) {
        throw given.error("there is no port \(port)", remedy: "give one from 1 to 65535, or 0 for any free one")
      }
      throw given.error("not an IP address and port", remedy: remedy)
    }
    guard address.isUnspecified || address.with(port: 1).isReachable else {
      throw given.error("a node cannot listen on a multicast or broadcast address", remedy: remedy)
    }
    return address
  }

  /// The address to advertise to peers. With nil the agent finds one itself. Port 0 stands for the bound port.
  ///
  /// The agent checks the address families too, for callers without options. If the check fails here, the program ends
  /// with status 64 before anything is bound.
  func advertised(boundTo bind: Address) throws(ConfigurationError) -> GivenAddress? {
    guard let given = given(.advertise) else { return nil }
    let remedy = "give the ip, interface, network or host name at which others reach this node, with :port if needed"
    guard let wanted = GivenOptions.advertised(given.text) else {
      throw given.error("not an IP address, an interface, a network such as 10.0.0.0/8, or a host name", remedy: remedy)
    }
    let address: Address
    switch wanted {
    case .name: return wanted
    case .network(let network, _): address = network.base
    case .literal(let literal):
      guard literal.with(port: 1).isReachable else {
        throw given.error("an unspecified, multicast or broadcast address reaches no node", remedy: remedy)
      }
      address = literal
    }
    guard bind.canSend(to: address) else {
      throw given.error(
        "is \(address.isIPv4 ? "IPv4" : "IPv6"), but \(Setting.bind.flag) \(bind) is not",
        remedy: "bind to [::]:\(bind.port), which takes both, or advertise an address of the other family")
    }
    return wanted
  }

  /// A network's port follows its length, as in `fd00::/8:7000`, so it needs no brackets.
  private static func advertised(_ text: String) -> GivenAddress? {
    if let slash = text.firstIndex(of: "/") {
      guard let rest = hostPort(String(text[slash...].dropFirst()), defaultPort: 0), let length = Int(rest.host),
        let base = address(String(text[..<slash]), defaultPort: 0), base.port == 0
      else { return nil }
      return Subnet(base, length: length).map { .network($0, port: rest.port) }
    }
    if let literal = address(text, defaultPort: 0) { return .literal(literal) }
    guard let name = hostPort(text, defaultPort: 0) else { return nil }
    // The interface of a VLAN ends in a number, as in `eth0.100`, which no host name does.
    let isVLAN = name.host.first?.isLetter == true && !name.host.contains(":") && name.host.utf8.count < 16
    return isVLAN || isHost(text, defaultPort: 1) ? .name(name) : nil
  }

  /// A comma-separated list of hosts, trimmed, in order, each once. The word `none` is an empty list, so that a flag
  /// can override the environment with it; write a host of that name as `none:7946`.
  ///
  /// An empty flag does not mean "none". It comes from `--join "$SEEDS"` where nobody has set `SEEDS`, and would start
  /// a cluster of one beside the real one. The same goes for a list of nothing but commas.
  func hosts(_ setting: Setting, defaultPort: UInt16) throws(ConfigurationError) -> [String] {
    guard let given = given(setting), try !isNone(setting) else { return [] }
    var hosts: [String] = []
    for host in GivenOptions.items(given.text) where !hosts.contains(host) {
      guard GivenOptions.isHost(host, defaultPort: defaultPort) else {
        if let port = GivenOptions.impossiblePort(host) {
          throw given.error("there is no port \(port)", remedy: "give one from 1 to 65535")
        }
        throw given.error(
          "'\(host)' is not a host that can be reached",
          remedy: "give host, host:port or [ipv6]:port, separated by commas, such as node1:\(defaultPort)")
      }
      hosts.append(host)
    }
    guard !hosts.isEmpty || !(given.isFlag || given.text.contains(",")) else {
      throw given.error("names no host", remedy: "give host or host:port, separated by commas, or the word none")
    }
    guard hosts.count <= GivenOptions.maximumHosts else {
      throw given.error("\(hosts.count) hosts", remedy: "give at most \(GivenOptions.maximumHosts), a few are enough")
    }
    return hosts
  }

  /// Whether a list was given as `none`, in small letters or capitals.
  func isNone(_ setting: Setting) throws(ConfigurationError) -> Bool {
    guard let given = given(setting) else { return false }
    let items = GivenOptions.items(given.text.lowercased())
    guard items.contains("none") else { return false }
    guard items.allSatisfy({ $0 == "none" }) else {
      throw given.error("none together with hosts", remedy: "give either hosts or the word none")
    }
    return true
  }

  /// What stands between the commas, trimmed, without the blanks.
  static func items(_ list: String) -> [String] {
    list.split(separator: ",").map { $0.trimmingSpaces() }.filter { !$0.isEmpty }
  }

  /// A comma-separated list of names that browsers may use, without ports, because a browser may come through any port.
  func names(_ setting: Setting) throws(ConfigurationError) -> [String] {
    let names = try hosts(setting, defaultPort: DefaultPort.http)
    guard let given = given(setting), let wrong = names.first(where: { $0.contains(":") }) else { return names }
    throw given.error("'\(wrong)' has a port", remedy: "give the name alone, which counts for every port")
  }

  /// A label for people: not blank, without control characters, at most `Wire.maximumName` bytes of UTF-8.
  func label(_ setting: Setting) throws(ConfigurationError) -> String? {
    guard let given = given(setting) else { return nil }
    let text = given.text[...].trimmingSpaces()
    let remedy = "give 1 to \(Wire.maximumName) bytes of text in one line"
    guard !text.isEmpty else { throw given.error("is blank", remedy: remedy) }
    guard text.utf8.count <= Wire.maximumName else {
      throw given.error("is \(text.utf8.count) bytes of UTF-8", remedy: remedy)
    }
    guard ForeignText.isVisible(text) else { throw given.error("has control characters", remedy: remedy) }
    return text
  }

  /// A file or directory, which need not exist yet.
  /// - Parameter kind: what it is, for the message.
  func path(_ setting: Setting, _ kind: String) throws(ConfigurationError) -> String? {
    guard let given = given(setting) else { return nil }
    guard !given.text.isEmpty, ForeignText.isVisible(given.text) else {
      throw given.error(
        "names no \(kind)",
        remedy: "give the path of one, or leave it out")
    }
    return given.text
  }

  /// A file of secrets.
  func secrets(_ setting: Setting, _ kind: SecretFile.Kind) throws(ConfigurationError) -> SecretFile? {
    try path(setting, "file").map { SecretFile(kind: kind, given: given(setting)?.description ?? "", path: $0) }
  }

  /// One of the cases of an enumeration. Case does not matter: LOG_LEVEL=INFO is as common as info.
  func choice<Choice: CaseIterable & RawRepresentable<String>>(
    _ setting: Setting, default standard: Choice
  ) throws(ConfigurationError) -> Choice {
    guard let given = given(setting) else { return standard }
    guard let choice = Choice(rawValue: given.text.lowercased()) else {
      let all = Choice.allCases.map(\.rawValue).joined(separator: ", ")
      throw given.error("unknown", remedy: "give one of \(all)")
    }
    return choice
  }

  /// Whole seconds.
  func wholeSeconds(_ setting: Setting, default standard: Int) throws(ConfigurationError) -> Int {
    guard let given = given(setting) else { return standard }
    guard let seconds = Int(given.text), (0...GivenOptions.maximumSeconds).contains(seconds) else {
      throw given.error(
        "not a number of seconds", remedy: "give a whole number from 0 to \(GivenOptions.maximumSeconds)")
    }
    return seconds
  }

  /// A limit of at least one; nil if it was not given.
  func count(_ setting: Setting) throws(ConfigurationError) -> Int? {
    guard let given = given(setting) else { return nil }
    guard let count = Int(given.text), count > 0 else {
      throw given.error("not a number above 0", remedy: "give a whole number, 1 or more")
    }
    return count
  }

  /// A number of nodes; nil if it was not given.
  func nodes(_ setting: Setting) throws(ConfigurationError) -> Int? {
    guard let given = given(setting) else { return nil }
    guard let count = Int(given.text), (1...GivenOptions.maximumSize).contains(count) else {
      throw given.error("not a number of nodes", remedy: "give a whole number from 1 to \(GivenOptions.maximumSize)")
    }
    return count
  }

  /// A number of bytes, given in megabytes of 2^20; nil if it was not given.
  func megabytes(_ setting: Setting) throws(ConfigurationError) -> Int? {
    guard let given = given(setting) else { return nil }
    guard let count = Int(given.text), (0...GivenOptions.maximumMegabytes).contains(count) else {
      throw given.error("not a number of MB", remedy: "give a whole number from 0 to \(GivenOptions.maximumMegabytes)")
    }
    return count << 20
  }

  /// The system's host name as a label. A name that is too long is nobody's mistake, so we cut it; an empty one becomes
  /// "unnamed".
  static func cut(_ hostName: String) -> String {
    var name = ""
    for character in hostName where ForeignText.isVisible(String(character)) {
      guard name.utf8.count + character.utf8.count <= Wire.maximumName else { break }
      name.append(character)
    }
    return name.allSatisfy { $0 == " " } ? "unnamed" : name
  }

  /// A numeric address with its port.
  private static func address(_ text: String, defaultPort: UInt16) -> Address? {
    guard let parsed = hostPort(text, defaultPort: defaultPort) else { return nil }
    return Address(ip: parsed.host, port: parsed.port)
  }

  /// Whether a seed or peer is plausible: a reachable numeric address, or a possible name with a port other than 0. A
  /// text whose last label is a number is not a name (RFC 1123, section 2.1): `10.0.0.300` is a typing error.
  private static func isHost(_ text: String, defaultPort: UInt16) -> Bool {
    guard let parsed = hostPort(text, defaultPort: defaultPort) else { return false }
    if let address = Address(ip: parsed.host, port: parsed.port) { return address.isReachable }
    let isName = parsed.host.utf8.count <= maximumHostName && !parsed.host.contains(":") && parsed.port != 0
    let labels = parsed.host.split(separator: ".", omittingEmptySubsequences: false)
    let last = labels.last { !$0.isEmpty } ?? ""
    return isName && !last.isEmpty && !last.allSatisfy(\.isNumber)
  }

  /// The port, if it is the only thing wrong with this text; else nil.
  private static func impossiblePort(_ text: String) -> Substring? {
    guard let colon = text.lastIndex(of: ":") else { return nil }
    let port = text[text.index(after: colon)...]
    let isNumber = !port.isEmpty && port.utf8.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    guard isNumber, UInt16(port) == nil else { return nil }
    guard hostPort(String(text[...colon]) + "1", defaultPort: 1) != nil else { return nil }
    // Nobody needs to see all digits of a long number.
    return port.prefix(20)
  }

  /// A host and a port, with only the characters that either may have; brackets are for IPv6.
  private static func hostPort(_ text: String, defaultPort: UInt16) -> HostPort? {
    let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
    let isPlain = { (byte: UInt8) in letters.contains(byte | 0x20) || "0123456789.:-_[]".utf8.contains(byte) }
    guard text.utf8.allSatisfy(isPlain), let parsed = HostPort(text, defaultPort: defaultPort) else { return nil }
    guard !parsed.host.contains("["), !parsed.host.contains("]") else { return nil }
    return text.hasPrefix("[") && !parsed.host.contains(":") ? nil : parsed
  }
}

extension Substring {
  /// The text without spaces and tabs at either end.
  func trimmingSpaces() -> String {
    let isSpace = { (character: Character) in character == " " || character == "\t" }
    guard let first = firstIndex(where: { !isSpace($0) }), let last = lastIndex(where: { !isSpace($0) }) else {
      return ""
    }
    return String(self[first...last])
  }
}
