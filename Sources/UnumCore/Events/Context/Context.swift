// What every part of a node may read: the node's identity, its settings, the time, and the member list.
//
// A part (a component of `Node`) gets this for one call, along with the generator and the outbox, and keeps none of it.
// Only the failure detector gets it as `inout`, so no other part can change the member list.

/// What a part may read during an event.
struct Context: Equatable, Sendable {
  var identity: Identity
  let settings: Settings
  /// The time of the current event. Its monotonic part leaves out the stalls of this process.
  var now: Now
  /// The sum of all stalls of this process. It is subtracted from the clock that the parts see and added to the
  /// deadline that callers see, and so moves all deadlines of all parts at once.
  var stalled = Duration.zero
  var members: Membership

  /// The monotonic time of the current event.
  var time: Instant { now.monotonic }

  /// The same with the stalls left in, for the timer of a timed write, which does not wait for this process.
  var uptime: Instant { time + stalled }

  /// The address that identifies this node.
  var ourselves: Address { identity.address }

  /// How many active members there are besides us. A node that leaves is not active in its own list, and then this is
  /// one too few.
  var others: Int { members.activeCount - 1 }

  /// How many nodes are a majority; nil if the operator has not stated the cluster's size.
  var majority: Int? { settings.size.map { max($0, members.activeCount) / 2 + 1 } }

  /// Whether there are too many members for all to do the same thing at once (see `Settings.smallCluster`).
  var isLarge: Bool { members.activeCount > settings.smallCluster }

  /// The time over which members spread what all of them have to ask of one.
  var window: Duration { settings.turnSpacing * members.activeCount }

  /// By how much a large cluster slows down its probes and pulls: by as much as the answers of all members are late. If
  /// that is for lack of processors, the usual pace would keep them late for good.
  var slowdown: Double { isLarge ? multiplier(for: members.roundTrip.bound) : 1 }

  /// How long we wait for our turn to ask what all members have to ask; not at all in a small cluster.
  func turn(using generator: inout Generator) -> Duration {
    isLarge ? .microseconds(generator.below(Int(window.microseconds))) : .zero
  }

  var ceiling: Ceiling { Ceiling(wall: now.wall, released: settings.released) }

  /// The rules by which tombstones leave the member list now.
  var retention: Retention { Retention(ourselves: ourselves, settings, ceiling: ceiling.forHearsay) }

  /// Our record of ourselves.
  var ownRecord: Record { members[ownIndex].record }

  /// Our own incarnation, which only we raise.
  var ownIncarnation: UInt64 { members[ownIndex].incarnation }

  var ownIndex: Int {
    guard let index = members.index(of: identity.address) else { preconditionFailure("a node is in its own list") }
    return index
  }

  /// Our record of the member at this address; nil if it is not listed.
  func record(of address: Address) -> Record? { members.index(of: address).map { members[$0].record } }

  /// Our record of another member, if it is not listed as alive.
  func accusation(of address: Address) -> Record? {
    guard address != ourselves, let index = members.index(of: address), members[index].state != .alive else {
      return nil
    }
    return members[index].record
  }

  /// Whether an active member has this address.
  func isActive(_ address: Address) -> Bool { members.index(of: address).map { members[$0].isActive } ?? false }

  /// Up to `count` random members that are alive and have answered us, except this one.
  func randomPeers(_ count: Int, except other: Address? = nil, using generator: inout Generator) -> [Address] {
    let ourselves = ourselves
    return members.random(count, using: &generator) {
      $0.state == .alive && $0.isReached && $0.address != ourselves && $0.address != other
    }
  }

  /// The active members next to us in address order, counted from zero: after and before us, alternately.
  func ringNeighbour(_ number: Int) -> Address? {
    // A node that leaves does not count itself as active, and so has one neighbour fewer.
    guard number < others else { return nil }
    return members.active(UInt64(number % 2 == 0 ? number / 2 : others - 1 - number / 2), after: ourselves)
  }

  /// The receivers of a push: our neighbours in the ring, and others at random (see `Push`).
  /// - Parameter fewer: how many of the random ones to leave out.
  func pushTargets(_ fanout: Int, fewer: Int = 0, using generator: inout Generator, where wants: (MemberEntry) -> Bool)
    -> [Address]
  {
    var peers: [Address] = []
    peers.reserveCapacity(fanout)
    let ourselves = ourselves
    for number in 0..<min(settings.ringNeighbours, fanout) {
      guard let peer = ringNeighbour(number), let index = members.index(of: peer), members[index].isReached,
        wants(members[index])
      else { continue }
      peers.append(peer)
    }
    peers += members.random(max(0, fanout - peers.count - fewer), using: &generator) { member in
      member.isReached && member.address != ourselves && wants(member) && !peers.contains(member.address)
    }
    return peers
  }

  /// Whether this is the address of an active member that others can reach and we cannot.
  func isUnreached(_ address: Address) -> Bool { members.index(of: address).map { members[$0].isUnreached } ?? false }

  /// Whether this is the address of an active member that we presume.
  func isPresumed(_ address: Address) -> Bool {
    members.index(of: address).map { members[$0].isActive && members[$0].isPresumed } ?? false
  }

  /// Whether a datagram to this address can reach the right member. A loopback address leads to whatever process has it
  /// on this machine. It means the same thing to all nodes only if they all advertise one; otherwise only the member's
  /// own datagram shows that it is here.
  func canReach(_ address: Address) -> Bool {
    switch settings.reach {
    case .ipv4 where !address.isIPv4, .ipv6 where address.isIPv4: false
    case .ipv4, .ipv6, .both: !address.isLoopback || ourselves.isLoopback
    }
  }

  /// Whether to verify the address that a datagram from this source claims. We accept a loopback address only if the
  /// datagram came over loopback: otherwise it would make us ping whatever listens on this machine, and admit a node
  /// that only we can reach.
  func canVerify(_ claimed: Address, seenAt source: Address) -> Bool {
    canReach(claimed) || (claimed.isLoopback && source.isLoopback && claimed.isIPv4 == source.isIPv4)
  }

  /// How many times longer than in a LAN this member's answers may take: 1 while its round trips stay below the time
  /// between two pings, so that the second ping is sent only when the first is late.
  ///
  /// A member's slow first answers count only if other members are slow too: it gave most of them while it joined. When
  /// a hundred members joined at once on one machine, one in ten was later declared dead only after four seconds
  /// because of them. In a large cluster, a member's own last answer may be minutes old, so recent answers of others
  /// count too: if processors run short, all waits grow.
  func timeoutMultiplier(for member: MemberEntry) -> Double {
    let own = member.roundTrip.bound
    let all = members.roundTrip.bound
    let known = member.answers >= Context.answersNeeded ? own : member.hasAnswered ? min(own, all) : all
    return max(multiplier(for: known), slowdown)
  }

  /// - Parameter bound: of round trips, in microseconds.
  private func multiplier(for bound: Int64) -> Double {
    let spacing = settings.directPings.count > 1 ? settings.directPings[1] : settings.probeTimeout
    return min(max(1, Double(bound) / Double(spacing.microseconds)), Context.largestMultiplier)
  }

  /// How long we wait for the answer to our last ping to a member whose port refuses: a little more than a round trip.
  ///
  /// After only a few answers, we use the member's own round trip or the usual one, whichever is shorter, because many
  /// members were measured just once, in the busy moment when they joined. The bound above would be too cautious: after
  /// such a moment it stays at a tenth of a second for a while, in any network. A distant newcomer still has enough
  /// time: its refusal takes as long as its first answer, unless a firewall close to us refuses on its behalf.
  func evidenceTimeout(for member: MemberEntry) -> Duration {
    let all = members.roundTrip.estimate ?? .zero
    let own = member.roundTrip.estimate ?? all
    return max(settings.evidenceInterval, (member.answers >= Context.answersNeeded ? own : min(own, all)) * 5 / 4)
  }

  /// After this many answers, a member's own measurements count. Each answer halves the effect of a slow first one.
  /// Until then, a member that is the only one more than 0.35 s away is suspected now and then.
  private static let answersNeeded = 4
  /// Probes wait for round trips of up to 0.7 s; with more, a probe would take minutes at the worst local health.
  private static let largestMultiplier = 10.0
}
