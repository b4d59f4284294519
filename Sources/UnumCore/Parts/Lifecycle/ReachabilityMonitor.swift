// Checks that other members can reach the address that we advertise.
//
// A node that advertises a wrong address still gets answers, because they go to where its datagrams come from. So it
// lists everybody, and nobody lists it. A node cannot see which of its addresses a datagram was sent to, but there are
// three signs. A member that pings us used the advertised address, because no ping goes anywhere else. A member that we
// `join` and that does not list us verifies that address, and sends a notice if nobody answers there, or another
// process does. And a member that answers the `join` and sends no notice lists us. So a node that no member pings
// contacts one now and then. If members list us, we get several pings a second, and the check costs nothing.
//
// A single member may lie, or may have lost three packets: we accept a notice only when a second one comes, from
// another member where there is one. With a single other member nobody can tell whether it lies; we believe it, because
// most do not. Rejected: pinging our own advertised address (whether a machine or a port mapping leads it back to us
// says nothing about what others reach).

struct ReachabilityMonitor: Equatable, Sendable {
  /// What is wrong with the address, and which member says so; nil if nothing is wrong.
  private(set) var complaint: AddressComplaint?
  /// When we next check whether a member has reached us.
  private(set) var deadline: Instant
  private var reachedAt: Instant?
  private var noticedAt: Instant?
  private var asked = 0
  /// The member that sent the first notice, if there was no sign to the contrary since.
  private var firstReporter: Address?
  /// The last member that we contacted, if it answered without a notice. It lists us, unless a notice still comes.
  private var listedBy: Address?
  /// How many members in a row listed us.
  private var listings = 0

  init(at now: Instant) { deadline = now + ReachabilityMonitor.firstRecheckInterval }

  /// Records that a member pinged us, or showed otherwise that it lists us, and withdraws any complaint.
  mutating func reached(at now: Instant) {
    reachedAt = now
    listedBy = nil
    listings = 0
    deadline = now + ReachabilityMonitor.recheckInterval
    asked = 0
    withdraw()
  }

  /// Records that the member that we contacted has answered. A notice may still come.
  mutating func answered(by member: Address) { listedBy = member }

  /// Records that a member could not reach us, or found another process at our address; ignored while others ping us.
  /// - Parameter others: how many other members are active.
  mutating func noticed(_ why: AdvertisedAddressProblem, by member: Address, among others: Int, at now: Instant) {
    listedBy = nil
    listings = 0
    if let reachedAt, now - reachedAt < ReachabilityMonitor.recheckInterval { return }
    noticedAt = now
    let first = firstReporter
    firstReporter = first ?? member
    // Three lost pings also lead to a notice (5 % at 20 % loss); but when another process answers, no loss explains it.
    let isSecond = others < 2 ? first != nil || why == .taken : first.map { $0 != member } ?? false
    if complaint != nil || isSecond { complaint = AddressComplaint(why: why, by: member) }
  }

  /// At the deadline, withdraws the complaint if the member that we contacted last lists us, or notices have stopped.
  mutating func judge(at now: Instant) {
    guard deadline <= now else { return }
    if listing() != nil { return reached(at: now) }
    if let noticedAt, now - noticedAt > ReachabilityMonitor.memory { withdraw() }
  }

  /// Contacts a member to learn whether it reaches us, if no member has shown that for a while.
  mutating func advance(
    _ context: Context, isLeaving: Bool, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard deadline <= context.time else { return }
    let ourselves = context.ourselves
    let firstReporter = firstReporter
    let others = isLeaving ? 0 : context.others
    let member = context.members.random(min(others, 1), using: &generator) {
      $0.isActive && $0.isReached && $0.address != ourselves && (others == 1 || $0.address != firstReporter)
    }.first
    checked(asking: member != nil, at: context.time)
    if let member { outbox.join(member, for: .reach) }
  }

  /// The member that we contacted last, if it lists us. While there is a complaint, several members in a row must list
  /// us, because one lost notice must not outweigh two that arrived.
  mutating func listing() -> Address? {
    guard let listedBy else { return nil }
    listings += 1
    return complaint == nil || listings >= ReachabilityMonitor.listingsToWithdraw ? listedBy : nil
  }

  private mutating func withdraw() {
    complaint = nil
    noticedAt = nil
    firstReporter = nil
  }

  /// Schedules the next check. `asking` tells whether this one has contacted a member.
  mutating func checked(asking: Bool, at now: Instant) {
    listedBy = nil
    if asking { asked += 1 }
    deadline =
      now
      + (asked <= ReachabilityMonitor.quickChecks
        ? ReachabilityMonitor.firstRecheckInterval : ReachabilityMonitor.recheckInterval)
  }

  /// We contact a member after this long without a ping, and ignore notices for this long after a ping. A member is
  /// pinged 12 times in this time, in a cluster of any size. With less, healthy nodes would ask now and then.
  private static let recheckInterval: Duration = .seconds(5)
  /// How often we ask at first: two notices take 0.6 s each, so people learn of a wrong address within three seconds.
  private static let firstRecheckInterval: Duration = .seconds(1)
  private static let quickChecks = 3
  /// How long we remember a notice: time for six `join`s. While any member is there, not all six answers will be lost.
  private static let memory: Duration = .seconds(30)
  /// How many members in a row must list us before we withdraw the complaint. At 20 % loss, one complaint in 125 is
  /// withdrawn wrongly. Members that really list us ping us long before that.
  private static let listingsToWithdraw = 3
}
