// Finds and repairs member lists that still differ after rumours have passed (Demers and others 1987, section 1.3).
//
// Every datagram carries a digest of its sender's list. If a member's digest keeps differing from ours, we send the
// member a *pull*. The list is divided into *buckets* by address, and the pull has a digest for each bucket. The member
// responds with its records from the buckets that differ.
//
// A pull is padded to be as large as its response, a *page* of records. So it cannot amplify an attack, and a node may
// serve anyone's pull. That is also how a newcomer gets the list. Rejected: pushing whole lists over TCP every 30 s (a
// megabyte at ten thousand members, whether or not they differ).
//
// In a large cluster, a pull takes more pages and news takes longer to settle, so no wait is shorter than
// `Context.spreadWindow`, which grows with the number of members.
//
// A node that has just joined pulls far more often, because it misses rumours while it is still learning of members. In
// a mass start all lists differ, so such a node pulls from a random member. Otherwise all new nodes would pull from the
// few members that they hear from first: the seed, and the members on the last page of a list.

struct AntiEntropy: Sendable {
  /// A member whose digest differs from ours.
  private struct Difference: Sendable {
    var peer: Address
    var since: Instant
    /// When we asked the peer whether its digest still differs.
    var pingSentAt: Instant?
  }

  struct Pull: Sendable {
    let peer: Address
    /// Where the previous page ended; nil for the first page.
    let after: Address?
    /// The number of this request among all pulls of this node.
    let number: UInt64
    /// How many times we have asked this peer for this page.
    let tries: Int
    /// How many peers we may still ask for this page, including this one.
    let peersLeft: Int
    let deadline: Instant
    /// Whether one of its pages changed our list.
    fileprivate(set) var didChangeList: Bool
    /// How many pages have arrived.
    fileprivate(set) var pages: Int

    /// Whether a page that ends at this address goes beyond the previous page. An empty page does not.
    fileprivate func makesProgress(endingAt lastAddress: Address?) -> Bool {
      guard let lastAddress else { return false }
      guard let after else { return true }
      return lastAddress > after
    }
  }

  /// The minimum time between two pulls.
  private static let pullInterval: Duration = .seconds(1)
  /// How long we wait for a page before we request it again.
  private static let pageTimeout: Duration = .milliseconds(200)
  /// How many times we request one page before we ask another peer.
  private static let pageTries = 3

  private var difference: Difference?
  /// The earliest time for the next pull.
  private(set) var notBefore: Instant
  /// The time between two pulls. It doubles after each pull that changes nothing.
  private var backoff: Duration
  private(set) var pull: Pull?
  private var lastPullNumber: UInt64 = 0
  /// Whether our list is out of date after a rejoin. Until we have pulled a new one, we serve no pulls.
  private(set) var isRestarting = false
  private(set) var pathMTU: PathMTU
  /// Until when we count as a new node, and the latest time to which that may be extended.
  private var newUntil: Instant
  private let newAtMostUntil: Instant
  /// `Context.spreadWindow` and `Context.slowdown`, when the list last changed.
  private var spreadWindow = Duration.zero
  private var slowdown = 1.0
  /// The rate limit, in records, for serving pulls that take more than one page.
  private var longPullBudget: TokenBucket

  init(at now: Instant, _ settings: Settings) {
    notBefore = now
    newUntil = now + AntiEntropy.newNodePeriod
    newAtMostUntil = now + AntiEntropy.maximumNewNodePeriod
    longPullBudget = TokenBucket(perSecond: AntiEntropy.recordRate, burst: AntiEntropy.recordRate, at: now)
    backoff = AntiEntropy.quickInterval
    pathMTU = PathMTU(at: now)
  }

  /// Whether this node has just joined.
  func isNew(at now: Instant) -> Bool { now < newUntil }

  /// How long a difference that began at this time must last before we pull.
  private func grace(from start: Instant, _ settings: Settings) -> Duration {
    adjustedWait(settings.mismatchGrace, at: start)
  }

  /// The time from a pull that changed our list to the next pull.
  private func interval(at now: Instant, _ settings: Settings) -> Duration {
    adjustedWait(AntiEntropy.pullInterval, at: now)
  }

  /// A wait that is shorter for a new node, and longer in a large cluster.
  private func adjustedWait(_ usual: Duration, at now: Instant) -> Duration {
    var delay = usual
    var window = spreadWindow
    if isNew(at: now) {
      delay = min(delay, AntiEntropy.quickInterval)
      window = min(window, AntiEntropy.newNodeWindow)
    }
    return max(delay, AntiEntropy.scale(window, by: slowdown))
  }

  /// Multiplies a duration, and rounds it down to whole microseconds.
  private static func scale(_ duration: Duration, by factor: Double) -> Duration {
    .microseconds(Int64(Double(duration.microseconds) * factor))
  }

  func deadline(_ settings: Settings) -> Instant {
    if let pull { return pull.deadline }
    guard let difference else { return .distantFuture }
    if let pingSentAt = difference.pingSentAt { return pingSentAt + AntiEntropy.comparisonTimeout }
    return max(difference.since + grace(from: difference.since, settings), notBefore)
  }

  // MARK: Events

  /// Compares a member's digest with ours, and pulls from the member if the difference has lasted.
  /// - Parameter isOnRequest: whether the digest came in the ack of our comparison ping (see `takePeerToPing`).
  mutating func compare(
    _ digest: UInt64, with peer: Address, isOnRequest: Bool, _ context: Context, into outbox: inout Outbox
  ) {
    let isEqual = digest == context.members.digest
    let shouldPull = recordComparison(
      with: peer, isEqual: isEqual, isOnRequest: isOnRequest, at: context.time, context.settings)
    guard shouldPull else { return }
    requestPage(from: peer, after: nil, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
  }

  /// Pulls from a node that has just acked our `join`, unless we pulled a moment ago.
  mutating func joinAcknowledged(by peer: Address, _ context: Context, into outbox: inout Outbox) {
    guard pull == nil, notBefore <= context.time else { return }
    requestPage(from: peer, after: nil, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
  }

  /// Asks a peer whether its digest still differs, and repeats a pull that has timed out.
  mutating func advance(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    if var peer = takePeerToPing(at: context.time, context.settings) {
      if context.isLarge, isNew(at: context.time) {
        // Choose a random member instead, to spread the load of a mass start.
        let randomOffset = generator.next()
        peer = context.members.activeMember(atOffset: randomOffset, after: context.localAddress) ?? peer
        difference?.peer = peer
      }
      if context.isActive(peer) { outbox.ask(.ping(target: peer), peer, for: .comparison) }
    }
    guard let current = pull, current.deadline <= context.time else { return }
    if current.tries < AntiEntropy.pageTries {
      requestPage(
        from: current.peer, after: current.after, tries: current.tries + 1, peersLeft: current.peersLeft, context,
        into: &outbox)
    } else if current.peersLeft > 1, let other = context.randomPeers(1, except: current.peer, using: &generator).first {
      requestPage(from: other, after: current.after, peersLeft: current.peersLeft - 1, context, into: &outbox)
    } else {
      endPull(didChangeList: current.didChangeList, at: context.time, context.settings)
    }
  }

  /// Continues or ends a pull after a page, whose records are merged already.
  /// - Parameters:
  ///   - lastAddress: the greatest address of the page's records.
  ///   - didChangeList: whether they changed our list.
  mutating func pageReceived(
    ofPull number: UInt64, more: Bool, lastAddress: Address?, didChangeList: Bool, _ context: Context,
    into outbox: inout Outbox
  ) {
    guard var current = pull, current.number == number else { return }
    let settings = context.settings
    if didChangeList { current.didChangeList = true }
    current.pages += 1
    pull = current
    pathMTU.pageReceived(afterTries: current.tries, at: context.time)
    // Limit the number of pages, and require progress from each, or an attacker could keep us pulling for ever.
    let maximumPages = settings.maximumMembers / AntiEntropy.minimumRecordsPerPage
    let mayContinue = current.pages < maximumPages && current.makesProgress(endingAt: lastAddress)
    if more, mayContinue {
      // Stay with this peer: while many nodes join, most others know little, and would end the pull early.
      requestPage(from: current.peer, after: lastAddress, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
    } else {
      endPull(didChangeList: current.didChangeList, at: context.time, settings)
    }
  }

  /// Records that our list has changed. This resets the backoff that fruitless pulls have built up.
  mutating func listChanged(window: Duration = .zero, slowdown: Double = 1, at now: Instant, _ settings: Settings) {
    self.spreadWindow = window
    self.slowdown = slowdown
    backoff = interval(at: now, settings)
    notBefore = min(notBefore, now + backoff)
  }

  /// Extends the time in which we count as new, for as long as we keep meeting members.
  mutating func memberArrived(at now: Instant) {
    guard isNew(at: now) else { return }
    let extended = max(newUntil, now + AntiEntropy.newNodePeriod / 2)
    newUntil = min(extended, newAtMostUntil)
  }

  /// Switches back to large datagrams. A large page proves that they get through, even if it came late.
  mutating func largePageReceived(at now: Instant) { pathMTU = PathMTU(at: now) }

  /// Starts over, because our list is out of date. If there is nobody to join, we keep serving pulls from the old list.
  mutating func restart(at now: Instant, _ settings: Settings, canJoin: Bool) {
    let lastPullNumber = lastPullNumber
    self = AntiEntropy(at: now, settings)
    self.lastPullNumber = lastPullNumber
    isRestarting = canJoin
  }

  // MARK: Pages for others

  /// The records of the buckets whose digests differ from these, in address order, as many as fit into `room` bytes.
  ///
  /// In a large cluster, only a few pulls a second may go on beyond their first page. Any further requester gets one
  /// page of active members, from a random position, and pulls the rest from those members. The limit keeps a seed from
  /// sending its whole list to everybody in a mass start or after a partition. The random position keeps the requesters
  /// from all contacting the same few members first.
  /// - Parameters:
  ///   - after: where the previous page ended.
  ///   - addingAccuser: adds the accuser to a suspect's record before it is sent.
  mutating func makePage(
    for pull: Message, after: Address?, _ theirDigests: [UInt64], room: Int, addingAccuser: (Record) -> Record,
    _ context: Context
  ) -> (records: [Record], more: Bool) {
    let members = context.members
    let requester = pull.sender.address
    let page = AntiEntropy.records(
      of: members, from: after, differingFrom: theirDigests, room: room, addingAccuser: addingAccuser
    ) {
      $0.address != after && $0.address != requester
    }
    let beginsLongPull = after == nil && page.more
    guard beginsLongPull, context.isLarge else { return page }
    let minimumCost = AntiEntropy.recordRate / 2
    let cost = max(members.count, minimumCost)
    let isWithinRateLimit = longPullBudget.take(cost, at: context.time)
    if isWithinRateLimit { return page }
    // Start at a random position that leaves enough members after it to fill a page.
    let membersToFillPage = context.settings.smallCluster / 2
    let positionCount = UInt64(members.activeCount - membersToFillPage)
    let pseudoRandom = Membership.hash(of: requester) ^ pull.nonce
    let start = members.active(Int(pseudoRandom % positionCount))
    let sample = AntiEntropy.records(
      of: members, from: start, differingFrom: theirDigests, room: room, addingAccuser: addingAccuser
    ) {
      $0.isActive && $0.address != requester
    }
    return (sample.records, more: false)
  }

  private static func records(
    of members: Membership, from start: Address?, differingFrom theirDigests: [UInt64], room: Int,
    addingAccuser: (Record) -> Record, where isWanted: (MemberEntry) -> Bool
  ) -> (records: [Record], more: Bool) {
    let ourDigests = members.buckets(foldedTo: theirDigests.count)
    var records: [Record] = []
    var room = room
    let startIndex = if let start { members.insertionIndex(of: start) } else { 0 }
    for index in startIndex..<members.count {
      let bucket = Membership.bucket(of: members[index].address) % theirDigests.count
      guard ourDigests[bucket] != theirDigests[bucket], isWanted(members[index]) else { continue }
      let record = addingAccuser(members[index].record)
      room -= Wire.size(of: record)
      guard room >= 0 else { return (records, more: true) }
      records.append(record)
    }
    return (records, more: false)
  }

  // MARK: Progress

  /// Records whether a member's digest differs from ours. True when it is time to pull from it.
  mutating func recordComparison(
    with peer: Address, isEqual: Bool, isOnRequest: Bool, at now: Instant, _ settings: Settings
  ) -> Bool {
    if isEqual {
      if difference?.peer == peer { difference = nil }
      return false
    }
    guard pull == nil else { return false }
    guard let current = difference else {
      difference = Difference(peer: peer, since: now)
      return false
    }
    guard current.peer == peer, now >= notBefore else { return false }
    return isOnRequest || now - current.since >= grace(from: current.since, settings)
  }

  /// Returns the peer to ping for its current digest, if that is due, and records the ping as sent. If an earlier ping
  /// has timed out instead, it forgets the difference.
  mutating func takePeerToPing(at now: Instant, _ settings: Settings) -> Address? {
    guard pull == nil, deadline(settings) <= now, let current = difference else { return nil }
    guard current.pingSentAt == nil else {
      difference = nil
      return nil
    }
    difference?.pingSentAt = now
    return current.peer
  }

  private mutating func requestPage(
    from peer: Address, after: Address?, tries: Int = 1, peersLeft: Int, _ context: Context,
    into outbox: inout Outbox
  ) {
    let multiplier = if let member = context.members[peer] { context.timeoutMultiplier(for: member) } else { 1.0 }
    let timeout = AntiEntropy.scale(AntiEntropy.pageTimeout, by: multiplier)
    lastPullNumber += 1
    pull = Pull(
      peer: peer, after: after, number: lastPullNumber, tries: tries, peersLeft: peersLeft,
      deadline: context.time + timeout,
      didChangeList: pull?.didChangeList ?? false, pages: pull?.pages ?? 0)
    let size = pathMTU.sizeOfPull(ofTry: tries, at: context.time)
    let buckets = context.members.buckets(foldedTo: PathMTU.buckets(in: size))
    var request = Outgoing(
      body: .pull(after: after, buckets: buckets), destination: peer, purpose: .pull(lastPullNumber))
    request.limit = size
    request.isBrief = true
    outbox.send(request)
  }

  /// Ends a pull. The next one may start after the usual interval, or much later if this one changed nothing.
  mutating func endPull(didChangeList: Bool, at now: Instant, _ settings: Settings) {
    let interval = interval(at: now, settings)
    if didChangeList {
      backoff = interval
    } else {
      let doubled = max(backoff, interval) * 2
      backoff = min(doubled, settings.pullBackoff)
    }
    notBefore = now + backoff
    pull = nil
    difference = nil
    isRestarting = false
  }

  /// How long a node counts as new after its start.
  private static let newNodePeriod: Duration = .seconds(10)
  /// How soon a new node pulls again. Rumours need less time than this to arrive. Fifty nodes that start together know
  /// each other after a quarter of a second; with the usual waits they would need two seconds.
  private static let quickInterval: Duration = .milliseconds(100)
  /// How long a node is new at most. Where members are replaced all the time, it would otherwise be new for ever.
  private static let maximumNewNodePeriod: Duration = .seconds(60)
  /// A new node's limit on `spreadWindow`: about the time that it takes to pull thousands of records.
  private static let newNodeWindow: Duration = .milliseconds(300)
  /// How many records a second we send for pulls of several pages. Such a pull is charged for the whole list, but for
  /// at least 3,000 records, so we serve at most two pulls a second. A higher rate would spread the news of a newcomer
  /// faster, and too many members would ping it at once.
  private static let recordRate = 6000
  /// How long we wait for the ack of a ping that compares digests: several round trips.
  private static let comparisonTimeout: Duration = .milliseconds(500)
  /// How many peers we ask for one page before we give up the pull.
  private static let peersPerPage = 3
  /// The size of a page without its records, with the longest header (that of an IPv6 sender).
  static let pageOverhead = 104
  /// Every page but the last has at least this many records. The worst case is a small page with the longest names,
  /// which begins with an accusation of the requester.
  private static let minimumRecordsPerPage = 2
}
