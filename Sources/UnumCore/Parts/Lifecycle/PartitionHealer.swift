// Finds the rest of the cluster again after a partition.
//
// Each side of a partition declares the other side dead, and stops probing it. So in each `Settings.contactInterval`, a
// node sends a `join` to a random entry of its `AddressBook`. In a small cluster, that heals a partition in about a
// second. In a large cluster each member acts only with a small probability, so that the load on an address stays
// constant.
//
// Rejected: giving up after a time, because a longer partition would never heal.

/// Chooses the contacts of one round from the entries of the address book. It keeps no state between rounds.
struct PartitionHealer {
  enum Entry {
    /// An index into `Settings.seeds`.
    case seed(Int)
    case member(AddressBook.LostMember)
  }

  /// A look-up of a seed's name that the address book should start.
  enum LookUpRequest {
    /// Contact the seed after the look-up.
    case contact(seed: Int)
    /// Contact the seed only if its name has new addresses.
    case refresh(seed: Int)
  }

  let seeds: [SeedAddresses]
  /// The lost members, in the order in which they were lost.
  let lostMembers: [AddressBook.LostMember]

  private var entryCount: Int { seeds.count + lostMembers.count }

  /// Contacts the missing seeds and one random entry, each with a probability that falls as the cluster grows.
  func runRound(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) -> LookUpRequest? {
    let others = context.activePeerCount
    let missingSeedChance = Self.contactsPerMissingSeed / Double(max(others, 1))
    if generator.chance(missingSeedChance) { contactMissingSeeds(context, using: &generator, into: &outbox) }
    guard generator.chance(Self.contactChance(of: entryCount, among: others)) else { return nil }
    switch draw(at: context.time, among: others, context.settings, using: &generator) {
    case .seed(let seed):
      guard decideToLookUp(seed, context, using: &generator) else { return nil }
      return .contact(seed: seed)
    case .member(let member):
      if !context.isActive(member.address) { outbox.join(member.address) }
      return drawRefresh(context, using: &generator)
    case nil:
      return drawRefresh(context, using: &generator)
    }
  }

  /// Contacts a few of each seed's addresses that lead to no active member. Such *missing* seeds get extra contacts,
  /// because a seed that restarts may know nobody else, and must hear the value before it stops waiting.
  private func contactMissingSeeds(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    for seed in seeds {
      var missing = seed.missingAddresses(context) ?? []
      generator.shuffle(&missing)
      for address in missing.prefix(SeedAddresses.perContact) { outbox.join(address) }
    }
  }

  /// The probability that this node contacts one of these entries in an interval, so that each entry gets
  /// `contactsPerEntry` contacts from the whole cluster. In a small cluster it exceeds 1.
  private static func contactChance(of entries: Int, among others: Int) -> Double {
    contactsPerEntry * Double(entries) / Double(max(others, 1))
  }

  /// The factor by which the cluster's size stretches the time between this node's contacts with a missing seed.
  static func seedSlowdown(_ context: Context) -> Double {
    max(1, Double(context.activePeerCount) / contactsPerMissingSeed)
  }

  /// How many members of a large cluster contact a missing seed in each interval, on average. With eight, only one
  /// restarted seed in 3,000 hears nothing in its first second. More contacts would merely add load at its address.
  private static let contactsPerMissingSeed = 8.0
  /// How many members of a large cluster contact each entry of the book in each interval, on average.
  private static let contactsPerEntry = 4.0

  // MARK: Choosing an entry

  /// Chooses a random entry to contact; nil to contact none in this interval.
  ///
  /// Over the months the book fills with members that will never return, so the choice favours recent losses. Each lost
  /// member has a *rank*: 1 for the most recent loss, 2 for the one before, and so on. We first draw evenly among all
  /// entries. If that gives a high rank, we usually discard it and draw again among the low ranks.
  func draw(at now: Instant, among others: Int, _ settings: Settings, using generator: inout Generator) -> Entry? {
    guard entryCount > 0 else { return nil }
    let index = generator.below(entryCount)
    guard index >= seeds.count else { return .seed(index) }
    // The lost members follow the seeds, oldest first, so the last index has rank 1.
    let rank = entryCount - index
    let recentCount = lostMembers.count { now - $0.since <= settings.longGoneAfter }
    let isLongGone = rank > recentCount
    if isLongGone, !generator.chance(Self.longGoneKeepChance) {
      // Draw again without the members that are long gone, so that they do not delay contact with recent ones. Ranks
      // above `recentCount` stand for the seeds. For those we return nil, and the caller runs `drawRefresh`.
      let newRank = drawRank(upTo: recentCount + seeds.count, among: others, using: &generator)
      guard let newRank, newRank <= recentCount else { return nil }
      return member(ranked: newRank)
    }
    let keepChance = max(Double(Self.alwaysKeptRanks) / Double(rank), Self.minimumKeepChance)
    let keepsDraw = keepChance >= 1 || generator.chance(keepChance)
    if keepsDraw { return member(ranked: rank) }
    // Draw again among the low ranks. If that gives nothing, the first draw stands.
    let maximumRank = min(generator.pick(Self.redrawRankLimits), rank)
    let newRank = drawRank(upTo: maximumRank, among: others, using: &generator)
    return member(ranked: newRank ?? rank)
  }

  /// A random rank, or nil to skip the contact. In a large cluster most draws are skipped, so that the members do not
  /// all contact the same few addresses.
  private func drawRank(upTo maximumRank: Int, among others: Int, using generator: inout Generator) -> Int? {
    guard generator.chance(Self.contactChance(of: maximumRank, among: others)) else { return nil }
    return 1 + generator.below(maximumRank)
  }

  private func member(ranked rank: Int) -> Entry { .member(lostMembers[lostMembers.count - rank]) }

  /// A draw up to this rank is always kept. For higher ranks the chance to keep it falls to `minimumKeepChance`, so a
  /// full book discards two draws in three. Discarding more would slow the healing of an old partition, whose members
  /// have high ranks if many others have died since.
  private static let alwaysKeptRanks = 4
  private static let minimumKeepChance = 0.25
  /// The chance that a draw is kept although its member was lost more than `Settings.longGoneAfter` ago.
  private static let longGoneKeepChance = 0.1
  /// The limit of a second draw is picked at random from these ranks. The best limit would be the number of members
  /// that a partition has cut off, which we cannot know.
  private static let redrawRankLimits = [1, 2, 4, 8]

  // MARK: Looking up seeds

  /// The chance that we look up a seed whose addresses are all active.
  private static let activeSeedLookUpChance = 0.1

  /// Decides whether to look up a seed. If all its addresses are active members, we do so only now and then, in case
  /// its name has gained addresses.
  private func decideToLookUp(_ seed: Int, _ context: Context, using generator: inout Generator) -> Bool {
    let areAllActive = seeds[seed].allAddressesSatisfy { context.isActive($0) }
    guard areAllActive else { return true }
    return generator.chance(Self.activeSeedLookUpChance)
  }

  /// May choose a random seed to look up, after a draw that chose no seed. Otherwise look-ups would become rare as the
  /// book fills with lost members.
  private func drawRefresh(_ context: Context, using generator: inout Generator) -> LookUpRequest? {
    guard !seeds.isEmpty else { return nil }
    let chance = Self.contactChance(of: seeds.count, among: context.activePeerCount)
    guard generator.chance(chance) else { return nil }
    let seed = generator.below(seeds.count)
    guard decideToLookUp(seed, context, using: &generator) else { return nil }
    return .refresh(seed: seed)
  }
}
