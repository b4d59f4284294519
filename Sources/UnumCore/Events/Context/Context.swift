// What every part (a component of `Node`) may read: the node's identity, its settings, the time, and the member list. A
// part gets the context for one call. Only the failure detector gets it as `inout`, so no other part can change the
// list.

/// What a part may read during an event.
struct Context: Sendable {
  var identity: Identity
  let settings: Settings
  /// The time of the current event. Its monotonic part leaves out the stalls of this process.
  var now: Now
  /// The sum of all stalls, the times during which this process did not run. The parts' clock (`time`) leaves them out,
  /// so a stall postpones all deadlines at once. `Node` adds the sum back when it gives a deadline to its caller.
  var stalled = Duration.zero
  var members: Membership

  var time: Instant { now.monotonic }

  /// The monotonic time including stalls, for the timer of a timed write, which keeps running during a stall.
  var uptime: Instant { time + stalled }

  /// Whether the wall clock can be right. Many machines start in 1970.
  var isClockSet: Bool { now.wall >= settings.released }

  var localAddress: Address { identity.address }

  /// How many other members are active. While this node leaves, the result is one too low, because `activeCount` no
  /// longer includes this node.
  var activePeerCount: Int { members.activeCount - 1 }

  /// How many nodes are a majority; nil if the operator has not stated the cluster's size.
  var majority: Int? {
    guard let size = settings.size else { return nil }
    // If more members are active than the operator has stated, the majority grows with them.
    return max(size, members.activeCount) / 2 + 1
  }

  /// Whether there are too many members for all to do the same thing at once (see `Settings.smallCluster`).
  var isLarge: Bool { members.activeCount > settings.smallCluster }

  /// The time over which members spread out the requests that all of them must send to the same member.
  var spreadWindow: Duration { settings.turnSpacing * members.activeCount }

  /// The factor by which a large cluster slows its probes and pulls when all members respond late. If the cause is a
  /// lack of CPU, the usual rate would keep the members overloaded.
  var slowdown: Double {
    guard isLarge else { return 1 }
    return multiplier(for: members.roundTrip.bound)
  }

  /// A random delay within `spreadWindow` for a request that all members send; zero in a small cluster.
  func spreadDelay(using generator: inout Generator) -> Duration {
    guard isLarge else { return .zero }
    return .microseconds(generator.below(Int(spreadWindow.microseconds)))
  }

  var ceiling: GenerationCeiling { GenerationCeiling(wall: now.wall, released: settings.released) }

  var tombstonePolicy: TombstonePolicy {
    TombstonePolicy(localAddress: localAddress, settings, ceiling: ceiling.forSecondHandIncarnations)
  }

  var ownRecord: Record { members[ownIndex].record }

  var ownIncarnation: UInt64 { members[ownIndex].incarnation }

  var ownIndex: Int {
    guard let index = members.index(of: identity.address) else { preconditionFailure("a node is in its own list") }
    return index
  }

  func record(of address: Address) -> Record? { members[address]?.record }

  /// Our record of another member, if it is not listed as alive.
  func accusation(of address: Address) -> Record? {
    // This runs for every datagram that we send, so use the index, which avoids a copy of the member.
    guard address != localAddress, let index = members.index(of: address) else { return nil }
    if members[index].state == .alive { return nil }
    return members[index].record
  }

  func isActive(_ address: Address) -> Bool { members[address]?.isActive == true }

  /// Up to `count` random members that are alive and have responded to us, except `other`.
  func randomPeers(_ count: Int, except other: Address? = nil, using generator: inout Generator) -> [Address] {
    let localAddress = self.localAddress
    return members.random(count, using: &generator) { member in
      guard member.state == .alive, member.isReached else { return false }
      return member.address != localAddress && member.address != other
    }
  }

  /// An active neighbour on the ring of addresses. Number 0 is the first member after us, 1 the first before us, 2 the
  /// second after us, and so on.
  func ringNeighbour(_ number: Int) -> Address? {
    // While this node leaves, `activePeerCount` is one too low, so one neighbour is left out.
    guard number < activePeerCount else { return nil }
    let distance = number / 2
    let isAfterUs = number.isMultiple(of: 2)
    // The ring wraps around, so the last member after us is the first one before us.
    let offset = isAfterUs ? distance : activePeerCount - 1 - distance
    return members.activeMember(atOffset: UInt64(offset), after: localAddress)
  }

  /// Up to `fanout` receivers of a push: our ring neighbours, and then random members (see `StampPush`).
  /// - Parameter omittedCount: how many of the random members to leave out.
  func pushTargets(
    _ fanout: Int, omitting omittedCount: Int = 0, using generator: inout Generator,
    where needsPush: (MemberEntry) -> Bool
  ) -> [Address] {
    var peers: [Address] = []
    peers.reserveCapacity(fanout)
    let localAddress = self.localAddress
    for number in 0..<min(settings.ringNeighbours, fanout) {
      guard let peer = ringNeighbour(number), let member = members[peer] else { continue }
      if member.isReached, needsPush(member) { peers.append(peer) }
    }
    let randomCount = max(0, fanout - peers.count - omittedCount)
    peers += members.random(randomCount, using: &generator) { member in
      guard member.isReached, member.address != localAddress else { return false }
      return needsPush(member) && !peers.contains(member.address)
    }
    return peers
  }

  /// Whether an active member at this address acknowledges the pings of others, but not ours.
  func isIndirectOnly(_ address: Address) -> Bool { members[address]?.isIndirectOnly == true }

  /// Whether an active member at this address is only presumed (see `MemberEntry.isPresumed`).
  func isPresumed(_ address: Address) -> Bool {
    guard let member = members[address] else { return false }
    return member.isActive && member.isPresumed
  }

  /// Whether the member at this address is listed only because two others reported it (see
  /// `MemberEntry.isCorroborated`).
  func isCorroborated(_ address: Address) -> Bool { members[address]?.isCorroborated == true }

  /// Whether a datagram to this address can reach the right member. A loopback address identifies a member only if all
  /// nodes advertise one; otherwise it leads to whatever process has that port on this machine.
  func canReach(_ address: Address) -> Bool {
    switch settings.reach {
    case .ipv4: if !address.isIPv4 { return false }
    case .ipv6: if address.isIPv4 { return false }
    case .both: break
    }
    if address.isLoopback { return localAddress.isLoopback }
    return true
  }

  /// Whether we may verify the address that a datagram's sender advertises. A loopback address counts only if the
  /// datagram came over loopback. Otherwise we would ping whatever listens here, and admit a node that only we can
  /// reach.
  func canVerify(_ claimed: Address, seenAt source: Address) -> Bool {
    if canReach(claimed) { return true }
    let isSameFamily = claimed.isIPv4 == source.isIPv4
    return claimed.isLoopback && source.isLoopback && isSameFamily
  }

  /// The factor that stretches a slow member's timeouts, so that a probe's second ping is sent only when the first ack
  /// is late. It is 1 if the member's round trips are shorter than the usual time between two pings.
  ///
  /// A member is busy while it joins, so its first acks count as slow only if other members are slow too. In a large
  /// cluster, a member's last ack may be minutes old. So the factor is at least `slowdown`, which is based on the
  /// recent acks of all members.
  func timeoutMultiplier(for member: MemberEntry) -> Double {
    let memberBound = member.roundTrip.bound
    let clusterBound = members.roundTrip.bound
    let bound =
      if member.ackCount >= Context.minimumRoundTripSamples {
        memberBound
      } else if member.hasAcknowledged {
        min(memberBound, clusterBound)
      } else {
        clusterBound
      }
    return max(multiplier(for: bound), slowdown)
  }

  /// The factor for timeouts, given a bound on round trips in microseconds.
  private func multiplier(for bound: Int64) -> Double {
    // `directPingOffsets` lists when each ping of a probe is sent, counted from the first.
    let hasSecondPing = settings.directPingOffsets.count > 1
    let pingSpacing = hasSecondPing ? settings.directPingOffsets[1] : settings.probeTimeout
    let ratio = Double(bound) / Double(pingSpacing.microseconds)
    return min(max(1, ratio), Context.maximumMultiplier)
  }

  /// How long we wait after our last ping to a member whose port refuses connections: just over a round trip.
  ///
  /// Many members were measured only while they were busy joining. With so few samples, we use the cluster's round trip
  /// if that is shorter. This is safe even for a distant newcomer: its refusal of our connection takes as long to
  /// arrive as its ack would, unless a firewall near us sends the refusal.
  ///
  /// Rejected: waiting for `RoundTrip.bound`, which stays at 0.1 s for a while even in a fast network.
  func evidenceTimeout(for member: MemberEntry) -> Duration {
    let clusterRoundTrip = members.roundTrip.estimate ?? .zero
    var roundTrip = member.roundTrip.estimate ?? clusterRoundTrip
    if member.ackCount < Context.minimumRoundTripSamples { roundTrip = min(roundTrip, clusterRoundTrip) }
    let roundTripWithMargin = roundTrip * 5 / 4
    return max(Settings.evidenceInterval, roundTripWithMargin)
  }

  /// How many acks we need before we trust a member's own round trip. The first ack is often slow, and each further ack
  /// halves its effect. The price is that a new member more than 0.35 s away is occasionally suspected, if all other
  /// members are closer.
  private static let minimumRoundTripSamples = 4
  /// The largest timeout factor, for round trips of 0.7 s. A larger factor would let a probe take minutes at the worst
  /// local health.
  private static let maximumMultiplier = 10.0
}
