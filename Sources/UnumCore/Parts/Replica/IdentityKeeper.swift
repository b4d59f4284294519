// Keeps the values of different clusters apart, also if nobody has named them. Otherwise a reused address, or the
// leftover of a trial, would replace a cluster's value. A node is *written* once it holds a stamp above generation 0.
//
// The identity. A cluster with the default name and no voters has one. New nodes propose identities and agree on the
// least, and a node that is not written takes that of a written one. Two written nodes with different identities refuse
// each other. A node that was written before it could agree with its seeds has none, and refuses no identity.
//
// An address alone brings no identity. A cluster calls at the address of its lost member for ever, and whoever has that
// address now may be another cluster's. So a node ignores such calls from another identity, unless it has a `Link`.
// That also holds if only one of the two has an identity, unless the node may be the caller's emptied first node.
//
// The mark. A stamp that was written alone (see `Provenance`) replaces no written stamp, whatever the cluster's name:
// its holder and the holder of an earlier write refuse each other. A later write has no mark, and ends that. An
// unwritten node needs a link for it too.
//
// Rejected: a random identity, which splits a cluster for good when its first node is emptied; marking the node rather
// than its stamp, which lets an empty neighbour carry the value in; and taking an identity only from our own seeds,
// which shuts out a replaced node whose seed is gone.

struct IdentityKeeper: Sendable {
  /// What to do with another node's datagram or post.
  enum Verdict {
    case admit
    /// The sender may be another cluster's. With a `Link` we would admit it.
    case ignore
    case refuse
  }

  /// Whether nodes that we have not met may have agreed on another identity: we still wait for the cluster's value, or
  /// a majority has begun without one of its seeds.
  var isProvisional = true
  /// Zero for none.
  private var identity: UInt32
  private var storedIdentity: UInt32
  /// What we admit besides our own: the last provenance that came over a link, and at first our own proposal.
  private var linked: Provenance
  /// The last generation of the stamp that was written alone, so that the mark covers its timer's end too.
  private var markedGeneration: UInt64?
  /// Until when an unwritten node takes another identity only from a seed.
  private var awaitsSeedUntil: Instant
  private var nextReportAt: Instant
  private let usesIdentity: Bool
  private let hasSeeds: Bool

  /// Set in the proposal of a node with seeds, so that a node without seeds ranks first.
  private static let seededBit: UInt32 = 1 << 31
  /// A lost member's address is contacted for ever, so more reports would fill the log.
  private static let reportInterval: Duration = .seconds(60)

  init(_ stored: Provenance, of restored: Stamp, _ context: Context) {
    let settings = context.settings
    usesIdentity = settings.cluster == Settings.defaultCluster && settings.voters == nil
    hasSeeds = !settings.seeds.isEmpty
    storedIdentity = stored.identity
    let isNew = stored.identity == 0 && restored.generation == 0 && !settings.startsAlone
    linked = Provenance(identity: IdentityKeeper.proposal(context))
    identity = usesIdentity && isNew ? linked.identity : stored.identity
    if stored.isWrittenAlone { markedGeneration = restored.lastGeneration }
    awaitsSeedUntil = hasSeeds ? context.time + settings.joinTimeout : context.time
    nextReportAt = context.time
  }

  /// A hash of the seeds, or of our address if there are none. So emptied nodes found the same cluster again.
  private static func proposal(_ context: Context) -> UInt32 {
    let seeds = context.settings.seeds
    let text = seeds.isEmpty ? context.localAddress.description : seeds.sorted().joined(separator: ",")
    let hash = max(UInt32(truncatingIfNeeded: Hash.of(text)) & ~seededBit, 1)
    return seeds.isEmpty ? hash : hash | seededBit
  }

  /// What we send and store beside this stamp of ours.
  func provenance(of stamp: Stamp) -> Provenance {
    Provenance(identity: identity, isWrittenAlone: stamp.lastGeneration == markedGeneration)
  }

  // MARK: Whom to admit

  /// Judges a datagram, and reports a node from which we stay apart.
  /// - Parameter target: the address of the request that the datagram responds to, if it does.
  mutating func judge(
    _ message: Message, inResponseTo target: Address?, holding ours: Stamp, link: () -> Link, _ context: Context,
    into outbox: inout Outbox
  ) -> Verdict {
    let peer = target ?? message.sender.address
    if message.isWritten, refuses(message.stamp, message.provenance, holding: ours) {
      outbox.counters.drop(.cluster)
      report(.peerRefused(peer), context, into: &outbox)
      return .refuse
    }
    let awaitsSeed = context.time < awaitsSeedUntil
    // A seed that withholds its stamp has not brought us the value yet.
    if awaitsSeed, target != nil, !message.withholdsStamp, link() == .expected { awaitsSeedUntil = context.time }
    guard IdentityKeeper.speaksForCluster(message), isForeign(message.provenance, holding: ours) else { return .admit }
    switch link() {
    case .unrelated:
      if message.body == .join, !awaitsSeed {
        report(.peerIgnored(peer, isWritten: ours.generation > 0), context, into: &outbox)
      }
      return .ignore
    // Many clusters have no identity, so this link must admit no other sender. Waiting for our seed would gain nothing,
    // because the link would admit this one afterwards too.
    case _ where message.provenance == Provenance(): return .admit
    case .known where awaitsSeed && message.isWritten && ours.generation == 0: return .ignore
    case .expected, .known:
      linked = message.provenance
      return .admit
    }
  }

  /// Whether the sender brings a cluster's value or identity.
  private static func speaksForCluster(_ message: Message) -> Bool {
    if message.isWritten { return true }
    // A waiting node has only a proposal, which it gives up for ours. But its lost members were of its own cluster.
    let isSettled = message.sender.isAuthoritative || message.referral?.isToSeed == false
    return isSettled && message.provenance.identity != 0
  }

  /// Judges a post, which brings a written stamp.
  func judge(_ theirs: Stamp, _ other: Provenance, holding ours: Stamp) -> Verdict {
    if refuses(theirs, other, holding: ours) { return .refuse }
    return isForeign(other, holding: ours) ? .ignore : .admit
  }

  /// Whether this written stamp and ours are the values of different clusters, so that no link can join us.
  private func refuses(_ theirs: Stamp, _ other: Provenance, holding ours: Stamp) -> Bool {
    guard ours.generation > 0 else { return false }
    let identitiesDiffer = identity != 0 && other.identity != 0 && other.identity != identity
    let wouldIntrudeHere = other.isWrittenAlone && theirs.lastGeneration > ours.lastGeneration
    let wouldIntrudeThere =
      ours.lastGeneration == markedGeneration && theirs.generation > 0 && ours.lastGeneration > theirs.lastGeneration
    return identitiesDiffer || wouldIntrudeHere || wouldIntrudeThere
  }

  /// Whether we need a link to admit this provenance.
  private func isForeign(_ other: Provenance, holding ours: Stamp) -> Bool {
    // An emptied first node knows its cluster only by the identity. Without one, any caller may be that cluster.
    let mayBeOurs = other.identity == 0 && !hasSeeds && ours.generation == 0
    let isOtherIdentity = usesIdentity && other.identity != identity && !mayBeOurs
    let mayBeTrial = other.isWrittenAlone && ours.generation == 0
    return (isOtherIdentity || mayBeTrial) && other != linked
  }

  /// Reports that we stay apart from a node.
  mutating func report(_ report: Report, _ context: Context, into outbox: inout Outbox) {
    guard nextReportAt <= context.time else { return }
    nextReportAt = context.time + IdentityKeeper.reportInterval
    outbox.report(report)
  }

  // MARK: Taking an identity

  /// Learns from an admitted datagram, before its stamp is merged.
  /// - Parameter isAuthoritative: whether our own wait for the cluster's value is over.
  mutating func meet(_ message: Message, holding ours: Stamp, isAuthoritative: Bool) {
    let other = message.provenance
    if message.isWritten { return meet(writtenNodeWith: message.stamp, other, holding: ours) }
    guard usesIdentity, ours.generation == 0, other.identity != 0 else { return }
    // A ready node may take a write at any moment, so its identity ranks before that of a waiting one.
    let isOtherReady = message.sender.isAuthoritative
    let isLeast = identity == 0 || other.identity < identity
    let ranksFirst = isOtherReady == isAuthoritative ? isLeast : isOtherReady
    if ranksFirst { identity = other.identity }
  }

  /// Learns from an admitted written node, before its stamp is merged.
  mutating func meet(writtenNodeWith theirs: Stamp, _ other: Provenance, holding ours: Stamp) {
    let isWritten = ours.generation > 0
    if !isWritten, other.isWrittenAlone, theirs.generation > 0 { markedGeneration = theirs.lastGeneration }
    if usesIdentity, !isWritten || identity == 0 { identity = other.identity }
  }

  /// Drops a provisional identity at our first write, which nodes with another one would never take.
  mutating func writeCame(holding ours: Stamp) {
    if isProvisional, ours.generation == 0 { identity = 0 }
  }

  // MARK: The disk

  /// Whether the disk has yet to be given our identity.
  var needsStoring: Bool { identity != storedIdentity }

  mutating func markStored() { storedIdentity = identity }
}
