// What every part (a component of `Node`) may read: the node's identity, its settings, the time, and the member list. A
// part gets it for one call. Only the failure detector gets it as `inout`, so no other part can change the list.

/// What a part may read during an event.
struct Context: Equatable, Sendable {
  var identity: Identity
  let settings: Settings
  /// The time of the current event. Its monotonic part leaves out the stalls of this process.
  var now: Now
  /// The sum of all stalls of this process. It is subtracted from the parts' clock and added to the deadline that
  /// callers see, which postpones all deadlines at once.
  var stalled = Duration.zero
  var members: Membership

  var time: Instant { now.monotonic }

  /// The monotonic time including stalls, for the timer of a timed write, which does not wait for this process.
  var uptime: Instant { time + stalled }

  var ourselves: Address { identity.address }

  /// How many other members are active; one too few while this node leaves, because it is then inactive in its list.
  var others: Int { members.activeCount - 1 }

  /// How many nodes are a majority; nil if the operator has not stated the cluster's size.
  var majority: Int? { settings.size.map { max($0, members.activeCount) / 2 + 1 } }

  /// Whether there are too many members for all to do the same thing at once (see `Settings.smallCluster`).
  var isLarge: Bool { members.activeCount > settings.smallCluster }

  /// The time over which members spread out the requests that all of them must send to the same member.
  var window: Duration { settings.turnSpacing * members.activeCount }

  /// The factor by which a large cluster slows its probes and pulls when all members answer late. If the cause is a
  /// lack of processors, the usual pace would keep them late for good.
  var slowdown: Double { isLarge ? multiplier(for: members.roundTrip.bound) : 1 }

  /// A random delay within `window` for a request that all members send; zero in a small cluster.
  func turn(using generator: inout Generator) -> Duration {
    isLarge ? .microseconds(generator.below(Int(window.microseconds))) : .zero
  }

  var ceiling: GenerationCeiling { GenerationCeiling(wall: now.wall, released: settings.released) }

  var retention: TombstonePolicy { TombstonePolicy(ourselves: ourselves, settings, ceiling: ceiling.forHearsay) }

  var ownRecord: Record { members[ownIndex].record }

  var ownIncarnation: UInt64 { members[ownIndex].incarnation }

  var ownIndex: Int {
    guard let index = members.index(of: identity.address) else { preconditionFailure("a node is in its own list") }
    return index
  }

  func record(of address: Address) -> Record? { members.index(of: address).map { members[$0].record } }

  /// Our record of another member, if it is not listed as alive.
  func accusation(of address: Address) -> Record? {
    guard address != ourselves, let index = members.index(of: address), members[index].state != .alive else {
      return nil
    }
    return members[index].record
  }

  func isActive(_ address: Address) -> Bool { members.index(of: address).map { members[$0].isActive } ?? false }

  /// Up to `count` random members that are alive and have answered us, except `other`.
  func randomPeers(_ count: Int, except other: Address? = nil, using generator: inout Generator) -> [Address] {
    let ourselves = ourselves
    return members.random(count, using: &generator) {
      $0.state == .alive && $0.isReached && $0.address != ourselves && $0.address != other
    }
  }

  /// The active neighbour with this number, counted from zero in address order, alternately after and before us.
  func ringNeighbour(_ number: Int) -> Address? {
    // A node that leaves does not count itself as active, and so has one neighbour fewer.
    guard number < others else { return nil }
    return members.active(UInt64(number % 2 == 0 ? number / 2 : others - 1 - number / 2), after: ourselves)
  }

  /// The receivers of a push: our ring neighbours, and random members, of which `fewer` are left out (see `StampPush`).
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

  /// Whether an active member at this address answers others, but not us.
  func isUnreached(_ address: Address) -> Bool { members.index(of: address).map { members[$0].isUnreached } ?? false }

  /// Whether an active member at this address is only presumed (see `MemberEntry.isPresumed`).
  func isPresumed(_ address: Address) -> Bool {
    members.index(of: address).map { members[$0].isActive && members[$0].isPresumed } ?? false
  }

  /// Whether the member at this address is listed only on the word of two (see `MemberEntry.isSeconded`).
  func isSeconded(_ address: Address) -> Bool { members.index(of: address).map { members[$0].isSeconded } ?? false }

  /// Whether a datagram to this address can reach the right member. A loopback address identifies a member only if all
  /// nodes advertise one; otherwise it leads to whatever process has that port on this machine.
  func canReach(_ address: Address) -> Bool {
    switch settings.reach {
    case .ipv4 where !address.isIPv4, .ipv6 where address.isIPv4: false
    case .ipv4, .ipv6, .both: !address.isLoopback || ourselves.isLoopback
    }
  }

  /// Whether to verify the address that a datagram from this source claims. A loopback address counts only if the
  /// datagram came over loopback, or we would ping whatever listens here, and admit a node that only we can reach.
  func canVerify(_ claimed: Address, seenAt source: Address) -> Bool {
    canReach(claimed) || (claimed.isLoopback && source.isLoopback && claimed.isIPv4 == source.isIPv4)
  }

  /// The factor for this member's timeouts: 1 while its round trips stay below the time between two pings, so that the
  /// second ping is sent only when the first is late.
  ///
  /// A member's first answers date from its busy join, so they count as slow only if other members are slow too. In a
  /// large cluster its last answer may be minutes old, so recent answers of others count as well.
  func timeoutMultiplier(for member: MemberEntry) -> Double {
    let own = member.roundTrip.bound
    let all = members.roundTrip.bound
    let known = member.answers >= Context.answersNeeded ? own : member.hasAnswered ? min(own, all) : all
    return max(multiplier(for: known), slowdown)
  }

  /// The factor for timeouts, given a bound on round trips in microseconds.
  private func multiplier(for bound: Int64) -> Double {
    let spacing = settings.directPings.count > 1 ? settings.directPings[1] : settings.probeTimeout
    return min(max(1, Double(bound) / Double(spacing.microseconds)), Context.largestMultiplier)
  }

  /// How long we wait for the answer to our last ping to a member whose port refuses: a little more than a round trip.
  ///
  /// Many members were measured only during their busy join, so after few answers we use the shorter of their own and
  /// the usual round trip. `RoundTrip.bound` would stay at 0.1 s for a while, in any network. A distant newcomer still
  /// has time: its refusal takes as long as its answer, unless a firewall close to us refuses on its behalf.
  func evidenceTimeout(for member: MemberEntry) -> Duration {
    let all = members.roundTrip.estimate ?? .zero
    let own = member.roundTrip.estimate ?? all
    return max(settings.evidenceInterval, (member.answers >= Context.answersNeeded ? own : min(own, all)) * 5 / 4)
  }

  /// How many answers it takes for a member's own round trip to count; each halves the effect of a slow first one.
  /// Until then, a member that is the only one more than 0.35 s away is suspected now and then.
  private static let answersNeeded = 4
  /// The largest timeout factor, for round trips of 0.7 s. With more, a probe could take minutes at the worst health.
  private static let largestMultiplier = 10.0
}
