// TCP connections, as far as a node needs them to notice that a process ended: the ones that a process keeps to the
// members it monitors.

internal import UnumCore

/// The connections that are open.
struct Connections {
  /// A process of a host.
  typealias Process = (host: Int, process: Int)

  /// A connection that a process keeps to a member.
  struct Connection {
    var from: Process
    var to: Process
    var member: Address
    /// When a notify last went over it.
    var used: Instant
    /// Something on the way has forgotten it, and neither end knows.
    var isForgotten = false
  }

  private var monitored: [Int: [Address]] = [:]
  private var list: [Connection] = []
  /// How long connections to a host may be idle before something on the way forgets them.
  private var idleTimeouts: [Int: Duration] = [:]

  /// From now on a host's process keeps its connections to these members only.
  mutating func monitor(_ members: [Address], by host: Int) {
    monitored[host] = members
    list.removeAll { $0.from.host == host && !members.contains($0.member) }
  }

  /// A notify got through. Its connection stays open if the member is monitored.
  mutating func open(from: Process, to: Process, of member: Address, at now: Instant) {
    guard monitored[from.host]?.contains(member) ?? false else { return }
    list.removeAll { $0.from.host == from.host && $0.member == member }
    list.append(Connection(from: from, to: to, member: member, used: now))
  }

  /// A host's process ended, or its machine with it.
  /// - Returns: other hosts' connections to it.
  mutating func endAll(of host: Int, isBehindProxy: Bool, at now: Instant) -> [Connection] {
    monitored[host] = nil
    list.removeAll { $0.from.host == host }
    return isBehindProxy ? [] : reset(to: host, at: now)
  }

  /// The connections to a host end.
  /// - Returns: those whose other end hears of it.
  mutating func reset(to host: Int, at now: Instant) -> [Connection] {
    forgetIdle(at: now)
    let ended = list.filter { $0.to.host == host && !$0.isForgotten }
    list.removeAll { $0.to.host == host }
    return ended
  }

  // MARK: Idle connections

  /// From now on, something on the way to a host forgets connections that were idle for this long; nil ends that.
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
