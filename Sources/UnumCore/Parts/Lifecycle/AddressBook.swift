// The addresses that a node never stops contacting, so that it cannot stay isolated: seeds and the last lost members.
//
// A node contacts one random entry in each interval, so that a partition of any length heals in about a second in a
// small cluster, and at a constant cost in a large one. Missing seeds do not wait for their turn: a seed that restarts
// may know nobody else, and has to hear the value before it stops waiting. Rejected: giving up after a time (a longer
// partition would never heal) and gossiping the book (nobody could ever forget an address).
//
// Over the months the book fills with members that will never return. So that they do not slow a node down, they pass
// most of their turns on to the members that were lost last, and take no look-ups away from the seeds.

/// Where a member was when this node last ran.
package struct RememberedMember: Equatable, Sendable {
  package var address: Address
  /// When it was lost, in microseconds since 1970; nil if it was active.
  package var lost: UInt64?

  package init(address: Address, lost: UInt64?) {
    self.address = address
    self.lost = lost
  }
}

struct AddressBook: Equatable, Sendable {
  enum Entry: Sendable {
    case seed(Int)
    case member(LostMember)
  }

  /// A member that is gone and may come back.
  struct LostMember: Equatable, Sendable {
    var address: Address
    var since: Instant
  }

  private var seeds: [SeedAddresses]
  /// The lost members, in the order in which they were lost.
  private(set) var gone: [LostMember] = []
  /// When we contact the next entry.
  private var entryAt: Instant
  /// When we try the next addresses of seeds that have many.
  private var quickAt = Instant.distantFuture
  /// Whether no seed has answered yet, since the start or since we began to rejoin.
  private(set) var isJoining: Bool
  /// How many times we have contacted all seeds while joining.
  private var attempts = 0
  private var isStopped = false
  /// When we may next contact a seed that we cannot read.
  private var unreadableAt: Instant

  init(seeds count: Int, at now: Instant) {
    seeds = Array(repeating: SeedAddresses(), count: count)
    isJoining = count > 0
    entryAt = now
    unreadableAt = now
  }

  var deadline: Instant { min(entryAt, quickAt) }

  var count: Int { seeds.count + gone.count }

  /// Whether no seed has answered the quick attempts of the first three seconds, or any since.
  var areSeedsSilent: Bool { isJoining && attempts > AddressBook.joinBackoff.count }

  /// Whether we contact this address until somebody answers there.
  func contains(_ address: Address) -> Bool {
    gone.contains { $0.address == address } || isSeed(address)
  }

  /// Whether a seed's name leads to this address.
  func isSeed(_ address: Address) -> Bool { seeds.contains { $0.contains(address) } }

  /// Whether each seed's first look-up has ended.
  var hasLookedUpAll: Bool { seeds.allSatisfy(\.hasBeenLookedUp) }

  /// Whether we may now send a `join` to a seed whose datagrams we cannot read. The limit is one a second for all seeds
  /// together, because the source may be forged, and a `join` is longer than the datagram that we got.
  mutating func contactsUnreadable(at now: Instant) -> Bool {
    guard unreadableAt <= now else { return false }
    unreadableAt = now + .seconds(1)
    return true
  }

  /// Whether we know of a node that is not an active member.
  func knowsOthers(_ context: Context) -> Bool { !gone.isEmpty || missesSeeds(context) }

  /// Whether a seed is not resolved, or has an address that leads to no active member.
  private func missesSeeds(_ context: Context) -> Bool { seeds.contains { $0.missing(context) != [] } }

  // MARK: Events

  /// Adds a lost member. If the book is full, it drops the member that was lost first.
  mutating func add(_ address: Address, at now: Instant, _ settings: Settings) {
    remove(address)
    gone.append(LostMember(address: address, since: now))
    if count > settings.addressBookSize { gone.removeFirst() }
  }

  /// Restores the members from this node's last run. Those that were active when it ended count as lost now.
  mutating func restore(_ members: [RememberedMember], except ourselves: Address, at now: Now, _ settings: Settings) {
    let inOrder = members.sorted { ($0.lost ?? .max, $0.address) < ($1.lost ?? .max, $1.address) }
    for member in inOrder where member.address != ourselves {
      let age = now.wall - min(member.lost ?? now.wall, now.wall)
      add(member.address, at: now.monotonic - .microseconds(Int64(clamping: age)), settings)
    }
  }

  mutating func remove(_ address: Address) { gone.removeAll { $0.address == address } }

  /// Records which node answered our `join` to this address. The node may be this one.
  mutating func met(_ node: Address, at address: Address, _ context: Context) {
    for seed in seeds.indices { seeds[seed].met(node, at: address) }
    if node != context.ourselves || !missesSeeds(context) { isJoining = false }
  }

  mutating func stopJoining() { isJoining = false }

  /// Starts joining again, as at the start, because our list is out of date.
  mutating func restart(at now: Instant) {
    entryAt = now
    attempts = 0
    isJoining = !seeds.isEmpty
  }

  /// Stops contacting, because we are leaving.
  mutating func stop() { isStopped = true }

  /// Contacts a seed whose look-up has ended. If its name does not resolve, we use the last known addresses.
  mutating func resolved(
    _ seed: Int, _ addresses: [Address], failure: String?, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard seeds.indices.contains(seed) else { return }
    let addresses = addresses.filter(\.isReachable)
    let wantsContact = seeds[seed].wantsContact(at: addresses)
    if let failure = seeds[seed].resolved(addresses, failure: failure, using: &generator) {
      outbox.report(.seedUnresolved(seed: seed, failure: failure))
    }
    if wantsContact { contactSeed(seed, context, using: &generator, into: &outbox) }
  }

  /// Contacts the missing seeds and one entry of the book, or all seeds while joining.
  /// - Parameter isWaiting: whether we still wait for the cluster's stamp. Any seed may be the one that knows it.
  mutating func advance(
    isWaiting: Bool, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    contactQuickly(context, using: &generator, into: &outbox)
    guard entryAt <= context.time else { return }
    guard !isStopped else { return entryAt = .distantFuture }
    if isJoining || isWaiting && !seeds.isEmpty { return contactAll(context, using: &generator, into: &outbox) }
    entryAt = context.time + context.settings.contactInterval
    let others = Double(max(context.others, 1))
    if generator.chance(AddressBook.seedContacts / others) { contactMissing(context, using: &generator, into: &outbox) }
    guard generator.chance(AddressBook.share(of: count, among: context.others)) else { return }
    switch draw(at: context.time, among: context.others, context.settings, using: &generator) {
    case .seed(let seed):
      if isWorthLookUp(seed, context, using: &generator) { lookUp(seed, context, using: &generator, into: &outbox) }
    case .member(let gone):
      if !context.isActive(gone.address) { outbox.join(gone.address) }
      fallthrough
    case nil: refreshSeed(context, using: &generator, into: &outbox)
    }
  }

  /// The share of the members that should contact one of so many entries in an interval. It may exceed 1.
  private static func share(of entries: Int, among others: Int) -> Double {
    entryContacts * Double(entries) / Double(max(others, 1))
  }

  /// How many times longer than in a small cluster one node takes to contact a missing seed again.
  static func seedSlowdown(_ context: Context) -> Double { max(1, Double(context.others) / seedContacts) }

  /// How many members of a large cluster contact a missing seed, or any other entry, in each interval on average. In a
  /// small cluster all do. One restarted seed in 3,000 then hears nothing in its first second. More would only load a
  /// seed that returns, or whoever has its address.
  private static let seedContacts = 8.0
  private static let entryContacts = 4.0

  // MARK: Contacts

  /// A random entry; nil when no entry is due.
  func draw(at now: Instant, among others: Int, _ settings: Settings, using generator: inout Generator) -> Entry? {
    guard count > 0 else { return nil }
    let index = generator.below(count)
    guard index >= seeds.count else { return .seed(index) }
    // The member that was lost last has rank 1.
    let rank = count - index
    let recent = gone.count { now - $0.since <= settings.longGoneAfter }
    if rank > recent, !generator.chance(0.1) {
      // Draw again without the members that are long gone, so that they do not delay contact with recent ones.
      let heir = drawRank(upTo: recent + seeds.count, among: others, using: &generator)
      return heir.flatMap { $0 <= recent ? member(ranked: $0) : nil }
    }
    let keptShare = max(Double(AddressBook.fullRanks) / Double(rank), AddressBook.leastShare)
    guard keptShare < 1, !generator.chance(keptShare) else { return member(ranked: rank) }
    let heirs = min(generator.pick(AddressBook.heirCounts), rank)
    return member(ranked: drawRank(upTo: heirs, among: others, using: &generator) ?? rank)
  }

  /// The rank that gets another member's turn; nil if enough members of a large cluster contact these ranks already.
  private func drawRank(upTo last: Int, among others: Int, using generator: inout Generator) -> Int? {
    generator.chance(AddressBook.share(of: last, among: others)) ? 1 + generator.below(last) : nil
  }

  private func member(ranked rank: Int) -> Entry { .member(gone[gone.count - rank]) }

  /// So many lost members keep all their turns, and earlier ones fewer and fewer, down to `leastShare`. A full book
  /// passes on two thirds. With more, a partition would heal slowly if many members have died on each side since.
  private static let fullRanks = 4
  private static let leastShare = 0.25
  /// A turn is passed on to one of the last so many members. We cannot know how many of them a partition has taken.
  private static let heirCounts = [1, 2, 4, 8]

  /// A seed whose addresses are all active has nothing to tell us, but its name may later resolve to others.
  private func isWorthLookUp(_ seed: Int, _ context: Context, using generator: inout Generator) -> Bool {
    !seeds[seed].allListed { context.isActive($0) } || generator.chance(0.1)
  }

  /// Makes the look-up that a book without lost members would have made in this turn. We contact the seed only if its
  /// name has new addresses.
  private mutating func refreshSeed(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    guard !seeds.isEmpty, generator.chance(AddressBook.share(of: seeds.count, among: context.others)) else { return }
    let seed = generator.below(seeds.count)
    guard isWorthLookUp(seed, context, using: &generator) else { return }
    seeds[seed].refreshed()
    outbox.emit(.resolve(seed: seed))
  }

  /// Looks up a seed's name again. Meanwhile we contact the known addresses without waiting for the answer: if the name
  /// server is gone, look-ups hang for half a minute.
  private mutating func lookUp(
    _ seed: Int, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    if seeds[seed].isAwaited { contactSeed(seed, context, using: &generator, into: &outbox) }
    seeds[seed].lookedUp()
    outbox.emit(.resolve(seed: seed))
  }

  /// Contacts the next few of a seed's addresses.
  private mutating func contactSeed(
    _ seed: Int, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    let isJoining = isJoining
    let isQuick = isJoining || seeds[seed].isQuick
    let most = isQuick ? SeedAddresses.perQuickContact : SeedAddresses.perContact
    let addresses = seeds[seed].next(most, using: &generator) { address in
      // We contact our own address too while joining: another process might have had it first. Any other address where
      // we met ourselves stays in turn, because a load balancer may lead to others next time.
      address == context.ourselves ? isJoining : !context.isActive(address)
    }
    for address in addresses { outbox.join(address) }
    if seeds[seed].isQuick { quickAt = min(quickAt, context.time + SeedAddresses.quickInterval) }
  }

  /// For each seed, contacts a few of its addresses that lead to no active member.
  private func contactMissing(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    for seed in seeds {
      var missing = seed.missing(context) ?? []
      generator.shuffle(&missing)
      for address in missing.prefix(SeedAddresses.perContact) { outbox.join(address) }
    }
  }

  /// Continues with seeds that have more addresses than we contact at a time.
  private mutating func contactQuickly(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard quickAt <= context.time else { return }
    quickAt = .distantFuture
    guard !isStopped else { return }
    for seed in seeds.indices where seeds[seed].isQuick {
      contactSeed(seed, context, using: &generator, into: &outbox)
    }
  }

  private mutating func contactAll(
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    attempts += 1
    for seed in seeds.indices { lookUp(seed, context, using: &generator, into: &outbox) }
    if !gone.isEmpty { outbox.join(generator.pick(gone).address) }
    let backoff = min(attempts, AddressBook.joinBackoff.count) - 1
    entryAt = context.time + AddressBook.joinBackoff[backoff]
  }

  /// The waits while joining: short at first, for lost packets, nodes that start together and load balancers that
  /// choose another node each time; a second once the node has stopped waiting for the value.
  private static let joinBackoff: [Duration] = [
    100, 200, 400, 500, 500, 500, 500, 1000,
  ].map { .milliseconds($0) }
}
