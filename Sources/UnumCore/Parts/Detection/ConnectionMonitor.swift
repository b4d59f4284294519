// Fast crash detection by idle TCP connections.
//
// When a process ends, its machine closes its TCP connections and refuses new ones. So a node that is connected to a
// member learns of its crash within a round trip, whereas a probe takes a second. Each node keeps a connection to the
// next few members in a ring, ordered by a hash of their addresses.
//
// The ring gives every member the same number of monitors, whereas rendezvous hashing would leave one member in twenty
// with none. A member's monitors seldom share a machine, and a join or leave affects only ring neighbours.
//
// The end of a connection proves nothing, because servers, proxies and firewalls end connections too. So an *inquiry*
// pings the member and dials its HTTP port. If no ack comes and the port refuses, we accuse the member with evidence.
// Others then check for themselves (see `Suspicions`), and it still takes their own pings to declare a death.

/// The connections to the members that this node monitors, and the inquiries into those that ended.
struct ConnectionMonitor: Sendable {
  /// What the failure detector has to act on.
  struct Decisions: Sendable {
    /// Members that send no ack, and whose port refuses connections.
    var accused: [Address] = []
    /// Members that send no ack, and whose port has not refused a connection so far.
    var silent: [Address] = []
  }

  /// The check of a member whose connection ended.
  private struct Inquiry: Sendable {
    let address: Address
    let incarnation: UInt64
    let ackTimeout: Duration
    var deadline: Instant
    var pings = 0
    /// How many more times we may dial the port.
    var dialsLeft = 3
    /// Whether to dial the port with the next ping.
    var mustDial = true
    var isRefused = false
  }

  private var connections: [MonitoredConnection] = []
  private var inquiries: [Inquiry] = []
  /// When to choose the monitored members again.
  private var nextChoice = Instant.distantFuture
  /// The latest time to which that choice may be put off.
  private var choiceDeadline = Instant.distantFuture
  private var isStopped = false

  /// How long the member list must stay unchanged before we choose again. When a hundred nodes start at once, the list
  /// changes all the time, and each choice costs three connections.
  private static let choiceDelay: Duration = .milliseconds(100)
  /// How long changes may put off the choice. Until we choose, a newcomer may have no monitor.
  private static let maximumChoiceDelay: Duration = .seconds(1)
  /// The limit on concurrent inquiries. It is ample, because by default we monitor only three members.
  private static let maximumInquiries = 16
  /// The pings after which an inquiry gives up, which takes about half a second. If the whole machine is gone, its port
  /// never refuses us, and we leave the detection to the usual probe.
  private static let maximumInquiryPings = Settings.maximumPingsNeeded + 4

  var monitored: [Address] { connections.map(\.address) }

  var deadline: Instant {
    var earliest = nextChoice
    for connection in connections { earliest = min(earliest, connection.nextPost) }
    for inquiry in inquiries { earliest = min(earliest, inquiry.deadline) }
    return earliest
  }

  /// Does what is due: choosing members, posting to them, and the next step of each inquiry.
  /// - Parameter pingsNeeded: the number of pings in a row that a running member cannot miss by chance.
  mutating func advance(pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) -> Decisions {
    if nextChoice <= context.time { chooseAgain(context, into: &outbox) }
    postDueNotifies(context, into: &outbox)
    return advanceInquiries(pingsNeeded: pingsNeeded, context, into: &outbox)
  }

  /// Ends all connections, because we are leaving.
  mutating func stop(into outbox: inout Outbox) {
    isStopped = true
    nextChoice = .distantFuture
    inquiries = []
    connections = []
    outbox.emit(.keepConnections([]))
  }

  // MARK: Choosing members

  /// Schedules a new choice of members, because the member list changed.
  mutating func listChanged(_ context: Context) {
    guard context.settings.monitoredMembers > 0, !isStopped else { return }
    let isChoiceScheduled = nextChoice != .distantFuture
    if !isChoiceScheduled { choiceDeadline = context.time + Self.maximumChoiceDelay }
    nextChoice = min(choiceDeadline, context.time + Self.choiceDelay)
  }

  private mutating func chooseAgain(_ context: Context, into outbox: inout Outbox) {
    nextChoice = .distantFuture
    let candidates = Self.choose(context)
    verifyPresumedMembers(among: candidates, context, into: &outbox)

    let chosen = candidates.filter { !context.isPresumed($0) }
    if chosen != monitored { outbox.emit(.keepConnections(chosen)) }
    connections = chosen.map { address in
      let existing = connections.first { $0.address == address }
      return existing ?? MonitoredConnection(to: address, at: context.time)
    }
    for index in connections.indices { connections[index].reconnectIfEnded(at: context.time) }
  }

  /// Pings the candidates that we know only from reports, because we connect only to members that have sent us an ack.
  /// Then schedules another choice, to pick up those that respond. Pushes also require an ack, so we ping the
  /// neighbours that we push to (`Context.ringNeighbour`) as well.
  private mutating func verifyPresumedMembers(
    among candidates: [Address], _ context: Context, into outbox: inout Outbox
  ) {
    let neighbours = (0..<context.settings.ringNeighbours).compactMap(context.ringNeighbour)
    let presumed = (candidates + neighbours).filter(context.isPresumed)
    guard !presumed.isEmpty else { return }
    for address in presumed {
      guard outbox.allowPing(to: address, context) else { continue }
      outbox.ask(.ping(target: address), address, for: .suspicion)
    }
    choiceDeadline = context.time + Self.maximumChoiceDelay
    nextChoice = choiceDeadline
  }

  /// The members to monitor: the next ones after us in the ring, the nearest first.
  static func choose(_ context: Context) -> [Address] {
    let localPosition = ringPosition(of: context.localAddress)
    let wantedCount = context.settings.monitoredMembers
    var nearest: [(distance: UInt64, address: Address)] = []
    for index in 0..<context.members.count {
      guard context.members[index].isActive, context.members[index].maySoonBeDialled else { continue }
      let address = context.members[index].address
      guard address != context.localAddress else { continue }

      // The subtraction wraps around the ring.
      let distance = ringPosition(of: address) &- localPosition
      let rank = nearest.count { $0.distance <= distance }
      guard rank < wantedCount else { continue }
      if nearest.count == wantedCount { nearest.removeLast() }
      nearest.insert((distance, address), at: rank)
    }
    return nearest.map(\.address)
  }

  /// A hash of the address. Adding 1 makes it differ from `Membership.hash(of:)`.
  private static func ringPosition(of address: Address) -> UInt64 {
    Hash.mix(address.high ^ Hash.mix(address.low ^ Hash.mix(UInt64(address.port) + 1)))
  }

  // MARK: Keeping connections open

  private mutating func postDueNotifies(_ context: Context, into outbox: inout Outbox) {
    for index in connections.indices where connections[index].nextPost <= context.time {
      connections[index].notifyPosted(at: context.time)
      // The member may have died since we chose it.
      guard let member = context.members[connections[index].address], member.isActive else { continue }
      if member.mayBeDialled { outbox.tell(.notifyDue(member.address)) }
    }
  }

  /// Records a delivered notify, whether the ticker posted it or we did.
  mutating func notifyDelivered(to address: Address, at now: Instant) {
    guard let index = connections.firstIndex(where: { $0.address == address }) else { return }
    connections[index].notifyDelivered(at: now)
  }

  /// Handles the end of a connection that we did not close ourselves.
  mutating func connectionEnded(to address: Address, _ context: Context) {
    guard let index = connections.firstIndex(where: { $0.address == address }) else { return }
    connections[index].connectionEnded(at: context.time)
    startInquiry(into: address, context)
  }

  // MARK: Inquiries

  private mutating func startInquiry(into address: Address, _ context: Context) {
    guard let member = context.members[address], member.state == .alive else { return }
    if inquiries.contains(where: { $0.address == address }) { return }
    guard inquiries.count < Self.maximumInquiries else { return }
    let ackTimeout = context.evidenceTimeout(for: member)
    inquiries.append(
      Inquiry(address: address, incarnation: member.incarnation, ackTimeout: ackTimeout, deadline: context.time))
  }

  /// Records whether a member's port accepted our connection. An open port is dialled again: when the kernel ends a
  /// process, it may close the connection a moment before the port.
  mutating func dialCompleted(to address: Address, isOpen: Bool) {
    guard let index = inquiries.firstIndex(where: { $0.address == address }) else { return }
    inquiries[index].isRefused = !isOpen
    inquiries[index].mustDial = isOpen
  }

  /// Ends the inquiry into a member that has sent us an ack.
  mutating func ackReceived(from address: Address) {
    if !inquiries.isEmpty { inquiries.removeAll { $0.address == address } }
  }

  private mutating func advanceInquiries(pingsNeeded: Int, _ context: Context, into outbox: inout Outbox) -> Decisions {
    // Drop an inquiry if the member's incarnation has changed: the inquiry may be about a process that has been
    // replaced.
    inquiries.removeAll { context.members[$0.address]?.incarnation != $0.incarnation }

    // We accuse after three quarters of the pings that a death requires. A wrong accusation costs only a little
    // traffic, whereas a late accusation delays detection on every node.
    let pingsToAccuse = pingsNeeded - pingsNeeded / 4
    var decisions = Decisions()
    for (index, inquiry) in inquiries.enumerated() where inquiry.deadline <= context.time {
      if inquiry.isRefused, inquiry.pings >= pingsToAccuse {
        decisions.accused.append(inquiry.address)
        continue
      }
      if inquiry.pings == context.settings.pingsBeforeDeath { decisions.silent.append(inquiry.address) }
      Self.pingAndDial(&inquiries[index], pingsToAccuse: pingsToAccuse, context, into: &outbox)
    }
    inquiries.removeAll { decisions.accused.contains($0.address) || $0.pings > Self.maximumInquiryPings }
    return decisions
  }

  private static func pingAndDial(
    _ inquiry: inout Inquiry, pingsToAccuse: Int, _ context: Context, into outbox: inout Outbox
  ) {
    let address = inquiry.address
    outbox.ask(.ping(target: address), address, for: .suspicion)
    inquiry.pings += 1

    if inquiry.mustDial, inquiry.dialsLeft > 0, let member = context.members[address] {
      outbox.emit(.dial(address, http: member.http))
      inquiry.mustDial = false
      inquiry.dialsLeft -= 1
    }

    if inquiry.pings >= Settings.maximumPingsNeeded {
      // Only the dial's result is still missing, so slow down.
      inquiry.deadline = context.time + max(inquiry.ackTimeout, context.settings.suspectPingInterval)
    } else if inquiry.pings >= pingsToAccuse {
      // The next step may be the accusation, so the ack gets its full time.
      inquiry.deadline = context.time + inquiry.ackTimeout
    } else {
      inquiry.deadline = context.time + Settings.evidenceInterval
    }
  }
}
