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
    var used: Instant
    /// Whether a firewall has forgotten the connection, unknown to both ends.
    var isForgotten = false
  }

  private var monitored: [Int: [Address]] = [:]
  private var list: [Connection] = []
  /// How long connections to each host may be idle before a firewall forgets them.
  private var idleTimeouts: [Int: Duration] = [:]

  /// Sets the members that a host's process monitors, and closes its other connections.
  mutating func monitor(_ members: [Address], by host: Int) {
    monitored[host] = members
    list.removeAll { $0.from.host == host && !members.contains($0.member) }
  }

  /// Opens the connection of a delivered notify, if the member is monitored.
  mutating func open(from: Process, to: Process, of member: Address, at now: Instant) {
    guard monitored[from.host]?.contains(member) ?? false else { return }
    list.removeAll { $0.from.host == from.host && $0.member == member }
    list.append(Connection(from: from, to: to, member: member, used: now))
  }

  /// Ends the connections of a host's process. Returns those whose other end hears of it.
  mutating func endAll(of host: Int, isBehindProxy: Bool, at now: Instant) -> [Connection] {
    monitored[host] = nil
    list.removeAll { $0.from.host == host }
    return isBehindProxy ? [] : reset(to: host, at: now)
  }

  /// Ends the connections to a host. Returns those whose other end hears of it.
  mutating func reset(to host: Int, at now: Instant) -> [Connection] {
    forgetIdle(at: now)
    let ended = list.filter { $0.to.host == host && !$0.isForgotten }
    list.removeAll { $0.to.host == host }
    return ended
  }

  mutating func setIdleTimeout(to host: Int, _ limit: Duration?, at now: Instant) {
    forgetIdle(at: now)
    idleTimeouts[host] = limit
  }

  /// Removes and returns the connection for the next notify if it was forgotten: the sender notices only now.
  mutating func takeForgotten(from host: Int, of member: Address, at now: Instant) -> Connection? {
    forgetIdle(at: now)
    return list.firstIndex { $0.from.host == host && $0.member == member && $0.isForgotten }.map { list.remove(at: $0) }
  }

  private mutating func forgetIdle(at now: Instant) {
    guard !idleTimeouts.isEmpty else { return }
    for index in list.indices {
      guard let limit = idleTimeouts[list[index].to.host], now - list[index].used > limit else { continue }
      list[index].isForgotten = true
    }
  }
}
