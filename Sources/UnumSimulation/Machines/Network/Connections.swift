internal import UnumCore

/// The open TCP connections that processes keep to the members they monitor, to notice when a process ends.
struct Connections {
  typealias Process = (host: Int, process: Int)

  /// A connection that a process keeps to a member.
  struct Connection {
    var from: Process
    var to: Process
    var member: Address
    /// When a notify last used the connection.
    var lastUsed: Instant
    /// Whether a firewall has forgotten the connection, unknown to both ends.
    var isForgotten = false
  }

  private var monitored: [Int: [Address]] = [:]
  /// The connections that each host has opened. Each notify searches its sender's connections, so we index them by
  /// host.
  private var opened: [[Connection]] = []
  /// How long connections to each host may be idle before a firewall forgets them.
  private var idleTimeouts: [Int: Duration] = [:]

  mutating func addHost() { opened.append([]) }

  /// Sets the members that a host's process monitors, and closes its other connections.
  mutating func monitor(_ members: [Address], by host: Int) {
    monitored[host] = members
    opened[host].removeAll { !members.contains($0.member) }
  }

  /// Records that a notify was delivered. Its connection stays open only if the sender monitors the member.
  mutating func recordNotify(from: Process, to: Process, of member: Address, at now: Instant) {
    guard monitored[from.host]?.contains(member) == true else { return }
    opened[from.host].removeAll { $0.member == member }
    opened[from.host].append(Connection(from: from, to: to, member: member, lastUsed: now))
  }

  /// Ends the connections of a host's process. Returns those whose opener notices the end.
  mutating func endAll(of host: Int, isBehindProxy: Bool, at now: Instant) -> [Connection] {
    monitored[host] = nil
    opened[host] = []
    if isBehindProxy { return [] }
    return reset(to: host, at: now)
  }

  /// Ends the connections to a host. Returns those whose opener notices the end.
  mutating func reset(to host: Int, at now: Instant) -> [Connection] {
    forgetIdle(at: now)
    let ended = opened.joined().filter { $0.to.host == host && !$0.isForgotten }
    for opener in opened.indices { opened[opener].removeAll { $0.to.host == host } }
    return ended
  }

  mutating func setIdleTimeout(to host: Int, _ limit: Duration?, at now: Instant) {
    forgetIdle(at: now)
    idleTimeouts[host] = limit
  }

  /// Removes and returns the host's connection to this member, if a firewall has forgotten it. Call this for each
  /// notify, because a sender notices a forgotten connection only when it tries to use it.
  mutating func takeForgotten(from host: Int, of member: Address, at now: Instant) -> Connection? {
    forgetIdle(at: now)
    guard let index = opened[host].firstIndex(where: { $0.member == member && $0.isForgotten }) else { return nil }
    return opened[host].remove(at: index)
  }

  private mutating func forgetIdle(at now: Instant) {
    guard !idleTimeouts.isEmpty else { return }
    for host in opened.indices {
      for (index, connection) in opened[host].enumerated() {
        guard let limit = idleTimeouts[connection.to.host], now - connection.lastUsed > limit else { continue }
        opened[host][index].isForgotten = true
      }
    }
  }
}
