// The configuration of a node, once its texts are read and checked.
//
// If a value is certainly wrong before a socket is opened, that is an error here. If only the network can tell, as with
// a seed that does not resolve, it is not: the value may be right in a minute.

package import UnumCore

/// Everything that an `Agent` needs to know.
package struct AgentConfiguration: Sendable {
  /// The address of the UDP socket. Port 0 takes any free one.
  package let bind: Address
  /// The address at which peers reach the node; if nil, the agent finds it (see `AdvertisedAddress`).
  package let advertise: GivenAddress?
  package let name: String
  /// The protocol's settings, including the cluster's name, the seeds and the peers to notify.
  package private(set) var settings: Settings
  /// The rest needs no check.
  package let given: UnumNode.Configuration

  package var cluster: String { settings.cluster }
  package var seeds: [String] { settings.seeds }
  package var notify: [String] { settings.notifyPeers }

  /// More seeds or peers than this are a mistake: the address book must hold all seeds, and it has 64 entries.
  private static let maximumHosts = 64
  /// The largest cluster that has been tried, in the simulation.
  private static let maximumSize = 10_000
  /// Nobody wants log lines less often than once a day.
  private static let longestInterval: Duration = .seconds(86_400)

  package init(_ given: UnumNode.Configuration) throws(StartError) {
    self.given = given
    bind = try Address(listening: given.bind, defaultPort: DefaultPort.gossip, for: .bind)
    advertise = try given.advertise.map { [bind] text throws(StartError) in try GivenAddress(text, boundTo: bind) }
    name = try AgentConfiguration.label(given.name ?? AgentConfiguration.cut(Machine.hostName), .name)
    settings = given.tuning
    settings.cluster = try AgentConfiguration.label(given.cluster, .cluster)
    settings.seeds = try AgentConfiguration.hosts(given.seeds, .seeds, defaultPort: DefaultPort.gossip)
    settings.notifyPeers = try AgentConfiguration.hosts(given.notifyPeers, .notifyPeers, defaultPort: DefaultPort.http)
    settings.startsAlone = given.startsAlone
    settings.reportInterval = min(max(given.reportInterval, .zero), AgentConfiguration.longestInterval)
    settings.size = given.size
    if let size = given.size, !(1...AgentConfiguration.maximumSize).contains(size) {
      throw .wrong(
        .size, "\(size) is not a number of nodes", "give a whole number from 1 to \(AgentConfiguration.maximumSize)")
    }
    if let path = given.dataDirectory, path.isEmpty || !ForeignText.isVisible(path) {
      throw .wrong(.dataDirectory, "names no directory", "give the path of one, or leave it out")
    }
  }

  /// A label for people: not blank, without control characters, at most `Wire.maximumName` bytes of UTF-8.
  private static func label(_ text: String, _ setting: StartError.Setting) throws(StartError) -> String {
    let remedy = "give 1 to \(Wire.maximumName) bytes of text in one line"
    guard !text.allSatisfy({ $0 == " " }) else { throw .wrong(setting, "is blank", remedy) }
    guard text.utf8.count <= Wire.maximumName else {
      throw .wrong(setting, "is \(text.utf8.count) bytes of UTF-8", remedy)
    }
    guard ForeignText.isVisible(text) else { throw .wrong(setting, "has control characters", remedy) }
    return text
  }

  /// The system's host name as a label. A name that is too long is nobody's mistake, so we cut it; an empty one becomes
  /// "unnamed".
  package static func cut(_ hostName: String) -> String {
    var name = ""
    for character in hostName where ForeignText.isVisible(String(character)) {
      guard name.utf8.count + character.utf8.count <= Wire.maximumName else { break }
      name.append(character)
    }
    return name.allSatisfy { $0 == " " } ? "unnamed" : name
  }

  /// The hosts in order, each once.
  private static func hosts(_ list: [String], _ setting: StartError.Setting, defaultPort: UInt16) throws(StartError)
    -> [String]
  {
    var hosts: [String] = []
    for host in list where !hosts.contains(host) {
      guard HostPort.isPlausible(host, defaultPort: defaultPort) else {
        if let port = HostPort.impossiblePort(host) {
          throw .wrong(setting, "there is no port \(port)", "give one from 1 to 65535")
        }
        throw .wrong(
          setting, "'\(host)' is not a host that can be reached",
          "give host, host:port or [ipv6]:port, such as node1:\(defaultPort)")
      }
      hosts.append(host)
    }
    guard hosts.count <= maximumHosts else {
      throw .wrong(setting, "\(hosts.count) hosts", "give at most \(maximumHosts), a few are enough")
    }
    return hosts
  }
}
