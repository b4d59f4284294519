// Fast crash detection by idle TCP connections.
//
// When a process ends, its machine closes its TCP connections and refuses new ones. So a node that has a connection to
// a member learns within a round trip what a probe finds out after a second. Each node keeps a connection to the next
// few members in a ring, ordered by a hash of their addresses. So every member has the same number of monitors (with
// rendezvous hashing, one in twenty has none), they are seldom on one machine, and a change affects only neighbours.
//
// The end of a connection is only a hint, because servers, proxies and firewalls end connections too. So we ping the
// member and try its port. If it does not answer and its port refuses connections, we accuse it with evidence. Others
// then check for themselves (see `Suspicions`), and it still takes their own pings to declare a death.

/// The members that this node monitors, and those whose connection ended.
struct ConnectionMonitor: Equatable, Sendable {
  /// What the failure detector has to act on.
  struct Decisions: Equatable, Sendable {
    /// Members that we monitor from now on.
    var added: [Address] = []
    /// Members that do not answer, and whose port refuses connections.
    var accused: [Address] = []
    /// Members that do not answer, and whose port has not refused a connection so far.
    var silent: [Address] = []
  }

  /// The check of a member whose connection ended.
  private struct Inquiry: Equatable, Sendable {
    let address: Address
    let incarnation: UInt64
    /// How long we wait for an answer.
    let timeout: Duration
    var due: Instant
    var pings = 0
    /// How many more times we may try its port.
    var dialsLeft = 3
    /// Whether to try its port with the next ping.
    var mustDial = true
    var isRefused = false
  }

  private(set) var monitored: [Address] = []
  private var lost = LostConnections()
  private var inquiries: [Inquiry] = []
  /// When to choose the monitored members again.
  private var choiceAt = Instant.distantFuture
  /// The latest time to which that choice may be put off.
  private var latestChoice = Instant.distantFuture
  private var turn = 0
  private var isStopped = false

  /// How long the list must stay as it is before we choose again, and how long we wait for that at most. When a hundred
  /// nodes start at once, the list changes all the time, and each choice costs three connections. Until we choose, a
  /// member that has lost a monitor has one fewer, and a newcomer may have none.
  private static let choiceDelay: Duration = .milliseconds(100)
  private static let longestChoiceDelay: Duration = .seconds(1)
  /// The most inquiries at a time: ample, even if all three monitored members end at once.
  private static let capacity = 16

  var deadline: Instant { inquiries.reduce(choiceAt) { min($0, $1.due) } }

  /// Schedules a new choice of members, because the member list changed.
  mutating func listChanged(_ context: Context) {
    guard context.settings.monitoredMembers > 0, !isStopped else { return }
    if choiceAt == .distantFuture { latestChoice = context.time + ConnectionMonitor.longestChoiceDelay }
    choiceAt = min(latestChoice, context.time + ConnectionMonitor.choiceDelay)
  }

  /// The monitored member that gets the next notify. We send notifies anyway, and they keep the connections open, so
  /// the monitored members take turns. One whose connection ended comes first, when it is time to connect again.
  mutating func next(at now: Instant) -> Address? {
    if let address = lost.next(at: now) { return address }
    for _ in monitored {
      turn = (turn + 1) % monitored.count
      if !lost.contains(monitored[turn]) { return monitored[turn] }
    }
    return nil
  }

  /// Ends all connections, because we are leaving.
  mutating func stop(into outbox: inout Outbox) {
    isStopped = true
    choiceAt = .distantFuture
    inquiries = []
    monitored = []
    outbox.emit(.keepConnections([]))
  }

  // MARK: Events

  /// Starts an inquiry, because the connection to a monitored member ended and we did not close it.
  mutating func lostConnection(to address: Address, _ context: Context) {
    guard monitored.contains(address) else { return }
    lost.add(address, at: context.time)
    guard let index = context.members.index(of: address), context.members[index].state == .alive,
      !inquiries.contains(where: { $0.address == address }), inquiries.count < ConnectionMonitor.capacity
    else { return }
    inquiries.append(
      Inquiry(
        address: address, incarnation: context.members[index].incarnation,
        timeout: context.evidenceTimeout(for: context.members[index]), due: context.time))
  }

  /// Records whether a member's port accepted our connection. An open port does not prove that the process runs: when
  /// the kernel ends a process, it may close the connection a moment before the port.
  mutating func portAnswered(_ address: Address, isOpen: Bool) {
    guard let index = inquiries.firstIndex(where: { $0.address == address }) else { return }
    inquiries[index].isRefused = !isOpen
    inquiries[index].mustDial = isOpen
  }

  /// Ends the inquiry into a member that has answered us.
  mutating func answered(_ address: Address) {
    if !inquiries.isEmpty { inquiries.removeAll { $0.address == address } }
  }

  /// Chooses again if the list changed, and continues the inquiries.
  /// - Parameter pingsNeeded: the number of pings in a row that a running member cannot miss by chance.
  mutating func advance(pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) -> Decisions {
    var decisions = Decisions()
    if choiceAt <= context.time {
      choiceAt = .distantFuture
      let chosen = verified(ConnectionMonitor.choose(context), context, into: &outbox)
      // A member that ended and started again is monitored anew.
      decisions.added = chosen.filter { !monitored.contains($0) || lost.contains($0) }
      for address in decisions.added { lost.reconnect(to: address, at: context.time) }
      if chosen != monitored { outbox.emit(.keepConnections(chosen)) }
      monitored = chosen
      lost.keep(chosen)
    }
    // If another process runs there now, the inquiry was about its predecessor.
    inquiries.removeAll { inquiry in
      context.members.index(of: inquiry.address).map { context.members[$0].incarnation } != inquiry.incarnation
    }
    // A quarter fewer pings than a death takes: a wrong accusation costs a little traffic, a late one delays everybody.
    let needed = pingsNeeded - pingsNeeded / 4
    for index in inquiries.indices where inquiries[index].due <= context.time {
      if inquiries[index].isRefused, inquiries[index].pings >= needed {
        decisions.accused.append(inquiries[index].address)
      } else {
        if inquiries[index].pings == context.settings.pingsBeforeDeath {
          decisions.silent.append(inquiries[index].address)
        }
        ask(&inquiries[index], needed: needed, context, into: &outbox)
      }
    }
    // If the port does not refuse for half a second, the machine may be gone, and the usual probe finds that out.
    inquiries.removeAll { decisions.accused.contains($0.address) || $0.pings > Settings.mostPingsNeeded + 4 }
    return decisions
  }

  /// Pings the member, and tries its port if need be. We wait for an answer only if missing it leads to an accusation.
  private func ask(_ inquiry: inout Inquiry, needed: Int, _ context: Context, into outbox: inout Outbox) {
    let address = inquiry.address
    outbox.ask(.ping(target: address), address, for: .suspicion)
    if inquiry.mustDial, inquiry.dialsLeft > 0, let index = context.members.index(of: address) {
      outbox.emit(.dial(address, http: context.members[index].http))
      inquiry.mustDial = false
      inquiry.dialsLeft -= 1
    }
    inquiry.pings += 1
    let quick = inquiry.pings < needed ? context.settings.evidenceInterval : inquiry.timeout
    let slow = max(inquiry.timeout, context.settings.suspectPingInterval)
    inquiry.due = context.time + (inquiry.pings < Settings.mostPingsNeeded ? quick : slow)
  }

  // MARK: Choosing members

  /// Returns the chosen members that we may connect to. Pings those that are only presumed, and likewise our ring
  /// neighbours for pushes, because we need them verified before their probes come round. Then we choose again.
  private mutating func verified(_ chosen: [Address], _ context: Context, into outbox: inout Outbox) -> [Address] {
    let neighbours = (0..<context.settings.ringNeighbours).compactMap(context.ringNeighbour)
    let presumed = (chosen + neighbours).filter(context.isPresumed)
    for address in presumed { outbox.ask(.ping(target: address), address, for: .suspicion) }
    if !presumed.isEmpty {
      latestChoice = context.time + ConnectionMonitor.longestChoiceDelay
      choiceAt = latestChoice
    }
    return chosen.filter { !presumed.contains($0) }
  }

  /// The members to monitor: the next ones after us in the ring.
  static func choose(_ context: Context) -> [Address] {
    let ourPlace = place(of: context.ourselves)
    /// The nearest first.
    var chosen: [(distance: UInt64, address: Address)] = []
    for index in 0..<context.members.count
    where context.members[index].isActive && context.members[index].maySoonBeDialled {
      let address = context.members[index].address
      let distance = place(of: address) &- ourPlace
      let isFull = chosen.count == context.settings.monitoredMembers
      guard address != context.ourselves, !isFull || distance < chosen.last?.distance ?? 0 else { continue }
      if isFull { chosen.removeLast() }
      chosen.insert((distance, address), at: chosen.firstIndex { $0.distance > distance } ?? chosen.count)
    }
    return chosen.map(\.address)
  }

  private static func place(of address: Address) -> UInt64 {
    Hash.mix(address.high ^ Hash.mix(address.low ^ Hash.mix(UInt64(address.port) + 1)))
  }
}
