// Finds and repairs lists that still differ after rumours have passed: it compares digests, which every datagram
// carries, and pulls the records of the buckets that differ (Demers and others 1987, section 1.3, by pull).
//
// A pull is as large as its answer, so a node may answer anyone's pull: that is also how a newcomer gets the list.
// Rejected: pushing whole lists over TCP every 30 s (a megabyte at ten thousand members, whether or not they differ).
//
// In a large cluster, a pull takes more pages and news takes longer to settle, so no wait is shorter than the window in
// which members take turns.
//
// A node that has just joined pulls far more often, because it misses rumours while it is still learning of members.
// In a mass start all lists differ, so such a node pulls from a random member. Otherwise all would pull from the few
// that they hear from first: the seed, and the members on the last page of a list.

struct AntiEntropy: Equatable, Sendable {
  /// A member whose digest differs from ours.
  private struct Difference: Equatable, Sendable {
    var peer: Address
    var since: Instant
    /// When we asked the peer whether its digest still differs.
    var asked: Instant?
  }

  struct Pull: Equatable, Sendable {
    let peer: Address
    let after: Address?
    /// The number of this request among all pulls of this node.
    let number: UInt64
    let tries: Int
    let peersLeft: Int
    let due: Instant
    /// Whether one of its pages changed our list.
    fileprivate(set) var learnt: Bool
    /// How many pages have arrived.
    fileprivate(set) var pages: Int
  }

  private var difference: Difference?
  private(set) var notBefore: Instant
  private var wait: Duration
  private(set) var pull: Pull?
  private var number: UInt64 = 0
  /// Whether our list is out of date after a rejoin. Until we have pulled a new one, we answer no pulls.
  private(set) var isRestarting = false
  private(set) var pathSize: PathMTU
  /// Until when we count as a new node, and the latest time to which that may be extended.
  private var joinsUntil: Instant
  private let joinsAtMostUntil: Instant
  /// `Context.window` and `Context.slowdown`, when the list last changed.
  private var window = Duration.zero
  private var slowdown = 1.0
  /// Limits the pulls of others that take more than one page.
  private var longPulls: TokenBucket

  init(at now: Instant, _ settings: Settings) {
    notBefore = now
    joinsUntil = now + AntiEntropy.joining
    joinsAtMostUntil = now + AntiEntropy.longestJoining
    longPulls = TokenBucket(perSecond: AntiEntropy.recordRate, burst: AntiEntropy.recordRate, at: now)
    wait = AntiEntropy.quickInterval
    pathSize = PathMTU(at: now)
  }

  /// Whether this node has just joined.
  func isNew(at now: Instant) -> Bool { now < joinsUntil }

  /// How long a difference that began at this time must last before we pull.
  private func grace(from start: Instant, _ settings: Settings) -> Duration {
    adjusted(settings.mismatchGrace, at: start)
  }

  /// The time from a pull that taught us something to the next pull.
  private func interval(at now: Instant, _ settings: Settings) -> Duration { adjusted(settings.pullInterval, at: now) }

  /// A wait that is shorter for a new node, and longer in a large cluster.
  private func adjusted(_ usual: Duration, at now: Instant) -> Duration {
    let (usual, window) =
      isNew(at: now) ? (min(usual, AntiEntropy.quickInterval), min(window, AntiEntropy.newWindow)) : (usual, window)
    return max(usual, .microseconds(Int64(Double(window.microseconds) * slowdown)))
  }

  func deadline(_ settings: Settings) -> Instant {
    if let pull { return pull.due }
    guard let difference else { return .distantFuture }
    if let asked = difference.asked { return asked + AntiEntropy.comparisonTimeout }
    return max(difference.since + grace(from: difference.since, settings), notBefore)
  }

  // MARK: Events

  /// Compares a member's digest with ours, and pulls from the member if the difference has lasted.
  mutating func compare(
    _ digest: UInt64, with peer: Address, isOnRequest: Bool, _ context: Context, into outbox: inout Outbox
  ) {
    let isEqual = digest == context.members.digest
    let isTime = isTimeToPull(
      from: peer, isEqual: isEqual, isOnRequest: isOnRequest, at: context.time, context.settings)
    guard isTime else { return }
    pull(from: peer, after: nil, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
  }

  /// Pulls from a node that we have just met, unless we pulled a moment ago.
  mutating func met(_ peer: Address, _ context: Context, into outbox: inout Outbox) {
    guard pull == nil, notBefore <= context.time else { return }
    pull(from: peer, after: nil, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
  }

  /// Asks a peer whether its digest still differs, and repeats a pull that was not answered.
  mutating func advance(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    if var peer = peerToAsk(at: context.time, context.settings) {
      if context.isLarge, isNew(at: context.time) {
        peer = context.members.active(generator.next(), after: context.ourselves) ?? peer
        difference?.peer = peer
      }
      if context.isActive(peer) { outbox.ask(.ping(target: peer), peer, for: .comparison) }
    }
    guard let current = pull, current.due <= context.time else { return }
    if current.tries < context.settings.pageTries {
      pull(
        from: current.peer, after: current.after, tries: current.tries + 1, peersLeft: current.peersLeft, context,
        into: &outbox)
    } else if current.peersLeft > 1, let other = context.randomPeers(1, except: current.peer, using: &generator).first {
      pull(from: other, after: current.after, peersLeft: current.peersLeft - 1, context, into: &outbox)
    } else {
      ended(learnt: current.learnt, at: context.time, context.settings)
    }
  }

  /// Continues or ends a pull after a page, whose records are merged already.
  /// - Parameters:
  ///   - last: the greatest address of the page's records.
  ///   - learnt: whether they changed our list.
  mutating func receivedPage(
    ofPull number: UInt64, more: Bool, last: Address?, learnt: Bool, _ context: Context, into outbox: inout Outbox
  ) {
    guard var current = pull, current.number == number else { return }
    let settings = context.settings
    current.learnt = current.learnt || learnt
    current.pages += 1
    pull = current
    pathSize.receivedPage(afterTries: current.tries, at: context.time, settings)
    // The cursor must advance with each page, or an attacker could keep us pulling for ever.
    let isFurther = last.map { last in current.after.map { $0 < last } ?? true } ?? false
    if more, isFurther, current.pages < settings.maximumMembers / AntiEntropy.recordsOfAPage, let last {
      // Stay with this peer: while many nodes join, most others know little, and would end the pull early.
      pull(from: current.peer, after: last, peersLeft: AntiEntropy.peersPerPage, context, into: &outbox)
    } else {
      ended(learnt: current.learnt, at: context.time, settings)
    }
  }

  /// Resets the backoff after fruitless pulls, because our list changed.
  mutating func listChanged(window: Duration = .zero, slowdown: Double = 1, at now: Instant, _ settings: Settings) {
    self.window = window
    self.slowdown = slowdown
    wait = interval(at: now, settings)
    notBefore = min(notBefore, now + wait)
  }

  /// Extends the time in which we count as new, for as long as we keep meeting members.
  mutating func memberArrived(at now: Instant) {
    if isNew(at: now) { joinsUntil = min(max(joinsUntil, now + AntiEntropy.joining / 2), joinsAtMostUntil) }
  }

  /// Returns to large datagrams, because a large page has come, even if too late for its pull.
  mutating func receivedLargePage(at now: Instant) { pathSize = PathMTU(at: now) }

  /// Starts over, because our list is out of date. If there is nobody to join, we still answer pulls with it.
  mutating func restart(at now: Instant, _ settings: Settings, canJoin: Bool) {
    let number = number
    self = AntiEntropy(at: now, settings)
    self.number = number
    isRestarting = canJoin
  }

  // MARK: Pages for others

  /// The records of the buckets whose digests differ from these, in address order, as many as fit into `room` bytes.
  ///
  /// In a large cluster, only a few pulls a second may go on beyond their first page. The others get one page of active
  /// members, from a random position, and pull the rest from those members. Otherwise a seed would send its whole list
  /// to each newcomer, and to many when a partition heals, and all of them would contact the same few members first.
  /// - Parameters:
  ///   - after: where the previous page ended.
  ///   - prepare: turns a record into the form that we send.
  mutating func makePage(
    answering pull: Message, after: Address?, _ theirs: [UInt64], room: Int, prepare: (Record) -> Record,
    _ context: Context
  ) -> (records: [Record], more: Bool) {
    let (members, asker) = (context.members, pull.sender.address)
    let page = AntiEntropy.records(of: members, from: after, differingFrom: theirs, room: room, prepare: prepare) {
      $0.address != after && $0.address != asker
    }
    let cost = max(members.count, AntiEntropy.recordRate / 2)
    guard page.more, after == nil, context.isLarge, !longPulls.take(cost, at: context.time) else { return page }
    // Leave enough members after that position to fill a page.
    let positions = UInt64(members.activeCount - context.settings.smallCluster / 2)
    let first = members.active(Int((Membership.hash(of: asker) ^ pull.nonce) % positions))
    let sample = AntiEntropy.records(of: members, from: first, differingFrom: theirs, room: room, prepare: prepare) {
      $0.isActive && $0.address != asker
    }
    return (sample.records, false)
  }

  private static func records(
    of members: Membership, from first: Address?, differingFrom theirs: [UInt64], room: Int,
    prepare: (Record) -> Record, where isWanted: (MemberEntry) -> Bool
  ) -> (records: [Record], more: Bool) {
    let ours = members.buckets(foldedTo: theirs.count)
    var records: [Record] = []
    var room = room
    for index in (first.map { members.insertionIndex(of: $0) } ?? 0)..<members.count {
      let bucket = Membership.bucket(of: members[index].address) % theirs.count
      guard ours[bucket] != theirs[bucket], isWanted(members[index]) else { continue }
      let record = prepare(members[index].record)
      room -= Wire.size(of: record)
      guard room >= 0 else { return (records, true) }
      records.append(record)
    }
    return (records, false)
  }

  // MARK: Progress

  /// Records whether a member's digest differs from ours. True when it is time to pull from it.
  mutating func isTimeToPull(
    from peer: Address, isEqual: Bool, isOnRequest: Bool, at now: Instant, _ settings: Settings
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

  /// The peer to ask now whether it still differs, if any. Drops a peer that did not answer that question.
  mutating func peerToAsk(at now: Instant, _ settings: Settings) -> Address? {
    guard pull == nil, deadline(settings) <= now, let current = difference else { return nil }
    guard current.asked == nil else {
      difference = nil
      return nil
    }
    difference?.asked = now
    return current.peer
  }

  private mutating func pull(
    from peer: Address, after: Address?, tries: Int = 1, peersLeft: Int, _ context: Context,
    into outbox: inout Outbox
  ) {
    let multiplier = context.members.index(of: peer).map { context.timeoutMultiplier(for: context.members[$0]) } ?? 1
    let wait = Duration.microseconds(Int64(Double(context.settings.pageTimeout.microseconds) * multiplier))
    number += 1
    pull = Pull(
      peer: peer, after: after, number: number, tries: tries, peersLeft: peersLeft, due: context.time + wait,
      learnt: pull?.learnt ?? false, pages: pull?.pages ?? 0)
    let size = pathSize.sizeOfPull(ofTry: tries, at: context.time)
    let buckets = context.members.buckets(foldedTo: PathMTU.buckets(in: size))
    var request = Outgoing(
      body: .pull(after: after, buckets: buckets), destination: peer, purpose: .pull(number))
    request.limit = size
    request.isBrief = true
    outbox.send(request)
  }

  /// Ends a pull. The next one may start after the usual interval, or much later if this one taught us nothing.
  mutating func ended(learnt: Bool, at now: Instant, _ settings: Settings) {
    let interval = interval(at: now, settings)
    wait = learnt ? interval : min(max(wait, interval) * 2, settings.pullBackoff)
    notBefore = now + wait
    pull = nil
    difference = nil
    isRestarting = false
  }

  /// How long a node is new, and how soon it pulls again meanwhile, which is longer than rumours travel. Fifty nodes
  /// that start together know each other after a quarter of a second; with the usual waits it would take two seconds.
  private static let joining: Duration = .seconds(10)
  private static let quickInterval: Duration = .milliseconds(100)
  /// The longest that a node is new. Where members are replaced all the time, it would otherwise be new for ever.
  private static let longestJoining: Duration = .seconds(60)
  /// What a new node waits in place of a longer window: about the time that it takes to pull thousands of records.
  private static let newWindow: Duration = .milliseconds(300)
  /// How many records a second we send for pulls of several pages. A pull is charged for the whole list, and for at
  /// least half of this rate, so we answer two a second at most. A higher rate would spread the news of a newcomer
  /// faster, and too many members would ping it at once.
  private static let recordRate = 6000
  /// How long we wait for the answer to a comparing ping: several round trips.
  private static let comparisonTimeout: Duration = .milliseconds(500)
  /// How many peers we ask for one page before we give up the pull.
  private static let peersPerPage = 3
  /// The size of a page without its records, with the longest header (that of an IPv6 sender).
  static let pageOverhead = 104
  /// The fewest records in a page that is not the last: a small page that begins with an accusation of the asker, with
  /// the longest names.
  private static let recordsOfAPage = 2
}
