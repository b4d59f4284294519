// Checks that other members can reach the address that we advertise.
//
// A node that advertises a wrong address still gets acks, because they go to where its datagrams come from. So it
// lists everybody, and nobody lists it. A node cannot see which of its addresses a datagram was sent to, but there are
// three signs:
//
// - A member pings us. Pings go only to the advertised address, so the address works.
// - A member sends a *notice* after our `join`. It has tried to verify our address, and got no ack there, or an ack
//   from another process.
// - A member acks our `join` and sends no notice. That *confirms* that it lists us.
//
// So a node that gets no pings sends a `join` now and then. If members list us, we get several pings a second, and the
// check costs nothing.
//
// A single member may lie, or may have lost three packets. So we raise a *complaint*, which makes the node unready,
// only after notices from two members. If we have only one peer, we must trust it, and both notices may come from it.
//
// A peer also gets no ack if only the way back is broken, as behind a stale port mapping. Then we cannot verify that
// peer, but its pings arrive, so we do not believe that it cannot reach us. Such pings prove nothing about other
// members, because anybody can forge them.
//
// Rejected: pinging our own advertised address (whether we can reach it says nothing about whether others can).

struct ReachabilityMonitor: Sendable {
  /// What is wrong with the address, and which member says so; nil if nothing is wrong.
  private(set) var complaint: AddressComplaint?
  /// When we next check whether a member has reached us.
  private(set) var deadline: Instant
  private var reachedAt: Instant?
  private var lastNoticeAt: Instant?
  /// How many members we have contacted since one last reached us.
  private var contactCount = 0
  /// The member that sent the first notice; nil again once our address has proved to work.
  private var firstReporter: Address?
  /// The last member that we contacted, if it acked without a notice. It lists us, unless a notice still comes.
  private var ackedBy: Address?
  /// How many members in a row listed us.
  private var confirmations = 0
  /// The latest ping of each unverified peer, oldest first.
  private var unverifiedPings: [UnverifiedPing] = []

  private struct UnverifiedPing: Sendable {
    let sender: Address
    let receivedAt: Instant
  }

  /// - Parameter complaint: one about our former address, which stands until a member reaches the new one.
  init(at now: Instant, complaint: AddressComplaint? = nil) {
    deadline = now + ReachabilityMonitor.firstRecheckInterval
    self.complaint = complaint
    if complaint != nil { lastNoticeAt = now }
  }

  /// Records that a member pinged us, or showed otherwise that it lists us, and withdraws any complaint.
  mutating func recordReachable(at now: Instant) {
    reachedAt = now
    ackedBy = nil
    confirmations = 0
    deadline = now + ReachabilityMonitor.recheckInterval
    contactCount = 0
    withdrawComplaint()
  }

  /// Records a ping to our address from a peer that only claims to be `sender`.
  mutating func unverifiedPingReceived(from sender: Address, at now: Instant) {
    unverifiedPings.removeAll { $0.sender == sender }
    if unverifiedPings.count == ReachabilityMonitor.maximumUnverifiedPings { unverifiedPings.removeFirst() }
    unverifiedPings.append(UnverifiedPing(sender: sender, receivedAt: now))
  }

  private func hasRecentPing(from sender: Address, at now: Instant) -> Bool {
    guard let ping = unverifiedPings.first(where: { $0.sender == sender }) else { return false }
    return now - ping.receivedAt < ReachabilityMonitor.recheckInterval
  }

  /// Records that the member that we contacted has acked. A notice may still come.
  mutating func ackReceived(from member: Address) { ackedBy = member }

  /// Records that a member could not reach us, or found another process at our address; ignored while others ping us.
  /// - Parameter others: how many other members are active.
  mutating func noticeReceived(
    _ problem: AdvertisedAddressProblem, from member: Address, among others: Int, at now: Instant
  ) {
    ackedBy = nil
    confirmations = 0
    if let reachedAt, now - reachedAt < ReachabilityMonitor.recheckInterval { return }
    if problem == .unreachable, hasRecentPing(from: member, at: now) { return }
    lastNoticeAt = now
    let isBelieved = complaint != nil || isConclusive(problem, from: member, among: others)
    // Keep the reporter while the problem stays the same, or each notice would publish a new state.
    if isBelieved, complaint?.problem != problem {
      complaint = AddressComplaint(problem: problem, reporter: member)
    }
    if firstReporter == nil { firstReporter = member }
  }

  /// Whether this notice, together with any earlier one, is enough for a complaint.
  private func isConclusive(_ problem: AdvertisedAddressProblem, from member: Address, among others: Int) -> Bool {
    let hasEarlierNotice = firstReporter != nil
    if others >= 2 { return hasEarlierNotice && firstReporter != member }
    // With one peer, wait for a second notice: a notice is also sent after three lost pings, which happens 5 % of the
    // time at 20 % loss. But packet loss cannot explain that another process has taken our address.
    return hasEarlierNotice || problem == .taken
  }

  /// At the deadline, withdraws the complaint if the member that we contacted last lists us, or notices have stopped.
  /// - Parameter mayExpire: whether the second of these is enough.
  mutating func reviewComplaint(mayExpire: Bool, at now: Instant) {
    guard deadline <= now else { return }
    let confirmingMember = countConfirmation()
    if confirmingMember != nil { return recordReachable(at: now) }
    guard mayExpire, let lastNoticeAt else { return }
    if now - lastNoticeAt > ReachabilityMonitor.noticeLifetime { withdrawComplaint() }
  }

  /// Contacts a member to learn whether it reaches us, if no member has shown that for a while.
  mutating func advance(
    _ context: Context, isLeaving: Bool, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard deadline <= context.time else { return }
    let localAddress = context.localAddress
    let firstReporter = firstReporter
    // Choose one peer, or none if we are leaving.
    let peerCount = context.activePeerCount
    let wantedCount = isLeaving ? 0 : min(peerCount, 1)
    let member = context.members.random(wantedCount, using: &generator) { candidate in
      guard candidate.isActive, candidate.isReached, candidate.address != localAddress else { return false }
      // Get a second opinion from another member, if there is one.
      return peerCount == 1 || candidate.address != firstReporter
    }.first
    scheduleNextCheck(didContact: member != nil, at: context.time)
    if let member { outbox.join(member, for: .reach) }
  }

  /// Counts the last ack as a confirmation, and returns its sender if we have enough confirmations. Withdrawing a
  /// complaint takes several in a row, because one lost notice must not outweigh two that arrived.
  mutating func countConfirmation() -> Address? {
    guard let ackedBy else { return nil }
    confirmations += 1
    if complaint != nil, confirmations < ReachabilityMonitor.confirmationsToWithdraw { return nil }
    return ackedBy
  }

  private mutating func withdrawComplaint() {
    complaint = nil
    lastNoticeAt = nil
    firstReporter = nil
  }

  /// Schedules the next check. `didContact` tells whether the present check has contacted a member.
  mutating func scheduleNextCheck(didContact: Bool, at now: Instant) {
    ackedBy = nil
    if didContact { contactCount += 1 }
    if contactCount <= ReachabilityMonitor.quickChecks {
      deadline = now + ReachabilityMonitor.firstRecheckInterval
    } else {
      deadline = now + ReachabilityMonitor.recheckInterval
    }
  }

  /// We contact a member after this long without a ping, and ignore notices for this long after a ping. A member is
  /// pinged 12 times in this time, in a cluster of any size. With a shorter interval, healthy nodes would sometimes
  /// send needless `join`s.
  private static let recheckInterval: Duration = .seconds(5)
  /// How often we ask at first: two notices take 0.6 s each, so people learn of a wrong address within three seconds.
  private static let firstRecheckInterval: Duration = .seconds(1)
  /// How many checks use `firstRecheckInterval`.
  private static let quickChecks = 3
  /// How long we remember a notice: time for six `join`s. If the problem persists, at least one of them should bring a
  /// new notice.
  private static let noticeLifetime: Duration = .seconds(30)
  /// How many members in a row must list us before we withdraw the complaint. At 20 % loss, one complaint in 125 is
  /// withdrawn wrongly. Members that really list us ping us long before that.
  private static let confirmationsToWithdraw = 3
  /// How many unverified peers' pings we remember. A notice usually comes 0.2 s after its sender's last ping, so this
  /// covers 160 peers a second. A longer list would slow down each such ping.
  private static let maximumUnverifiedPings = 32
}
