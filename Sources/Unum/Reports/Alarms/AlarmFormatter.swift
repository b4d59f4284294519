// Turns faults in a node's health snapshot and key ring into alarms, each with the one remedy that applies.
// Rare causes are left to the guide's Troubleshooting.md.

import UnumCore
import UnumText

struct AlarmFormatter {
  /// The node's name, escaped.
  let name: String
  let configuration: NodeConfiguration
  /// The node's address, if it is known. The alarm about a wrong address says where it came from.
  let advertised: AdvertisedAddress?
  /// The configured seeds, without duplicates.
  var seeds: [String] = []
  /// Why a seed's name does not resolve, by its index in `seeds`.
  var unresolved: [Int: String] = [:]

  func faults(in health: HealthSnapshot, keys: KeyRing<ClusterKey>?) -> [Alarm] {
    let disk = health.state.diskFailure.map {
      Alarm(.diskFailed, "\(name) takes no writes, because its disk failed (\($0))")
    }
    // A wrong address also cuts the node off and blocks its gossip. The remedies of those alarms would mislead.
    let isReachable = health.state.addressComplaint == nil
    return [
      disk,
      health.state.addressComplaint.map(addressFault),
      consensusFault(health),
      isReachable ? cutOffFault(health) : nil,
      incompatibleSeed(health, hasKeys: keys != nil),
      cannotForce(health),
      keys.flatMap(unfinishedKeyChange),
      duplicateVoter(health),
      differingInitialValues(health),
      isReachable ? health.blockedMember.map(gossipBlocked) : nil,
    ].compactMap(\.self)
  }

  private func setting(_ key: ConfigurationKey) -> String { configuration.nameOfSetting(key) }

  private func consensusFault(_ health: HealthSnapshot) -> Alarm? {
    guard let status = health.consensus, let problem = status.problem else { return nil }
    let detail = "writes to \(name) fail, because \(problem.description(listing: status.voters))"
    let kind: Alarm.Kind = problem == .noSeat ? .noSeat : .noQuorum
    return Alarm(kind, detail, remedy: remedyOfRootCause(health) ?? remedy(for: problem, in: status))
  }

  /// Refers to an alarm that explains why this node reaches too few others, which may well have a quorum without it.
  private func remedyOfRootCause(_ health: HealthSnapshot) -> String? {
    if health.state.addressComplaint != nil { return "Fix the alarm \(Alarm.Kind.addressUnreachable.name) first" }
    if health.incompatiblePeer != nil { return "Fix the alarm \(Alarm.Kind.seedIncompatible.name) first" }
    return nil
  }

  private func remedy(for problem: ConsensusProblem, in status: ConsensusStatus) -> String {
    switch problem {
    case .noMajority: quorumRemedy(status.voters)
    case .notBootstrapped: "Start all voters. If they are running, check their \(setting(.name)) and \(setting(.seeds))"
    case .noSeat: seatRemedy(status)
    case .disksLost: "Stop the writers, and \(Alarm.Kind.recoverQuorum)"
    case .timeout: "Check the voters' disks, and UDP between them"
    case .belowKnown: "Start all voters. If the alarm stays, \(Alarm.Kind.recoverQuorum)"
    }
  }

  private func quorumRemedy(_ voters: [VoterStatus]) -> String {
    let absent = voters.filter { $0.state == .away || $0.state == .cutOff }.map(\.name)
    guard !absent.isEmpty else { return Alarm.Kind.noQuorum.remedy }
    let names = UntrustedText.list(absent)
    return "Start or reconnect \(names). If a majority is gone for good, \(Alarm.Kind.recoverQuorum)"
  }

  private func seatRemedy(_ status: ConsensusStatus) -> String {
    let hasCopiedDisk = status.voters.contains { $0.state == .diskCopied }
    if hasCopiedDisk { return "Restart the voter that has the copy on an empty directory" }
    guard let duplicate = status.duplicated.first else { return "Start or reconnect the other voters" }
    return "Run only one node with the name \(UntrustedText.name(duplicate))"
  }

  private func addressFault(_ complaint: AddressComplaint) -> Alarm {
    let address = advertised.map { " \($0.address) (\($0.source.description))" } ?? ""
    let remedy = "Set \(setting(.advertise)) to an address that leads to \(name)"
    if complaint.problem == .taken {
      let detail = "members find another process at \(name)'s advertised address\(address)"
      return Alarm(.addressUnreachable, detail, remedy: remedy)
    }
    return Alarm(
      .addressUnreachable, "members cannot reach \(name) at its advertised address\(address)",
      remedy: "\(remedy). If this one does, let UDP through to it")
  }

  private func duplicateVoter(_ health: HealthSnapshot) -> Alarm? {
    guard let voter = health.consensus?.duplicated.first else { return nil }
    let members = health.duplicateVoters.map(\.description).joined(separator: " and ")
    return Alarm(.duplicateVoter, "\(name) sees the same voter's name, \(UntrustedText.name(voter)), at \(members)")
  }

  private func differingInitialValues(_ health: HealthSnapshot) -> Alarm? {
    guard let other = health.otherInitialValue, health.latest.generation == 0 else { return nil }
    let detail =
      "\(UntrustedText.name(other.name)) at \(other.address) started with \(other.value), and \(name) with "
      + "\(health.latest.value); each keeps its own until somebody writes"
    let remedy = "Write a value, and give all nodes the same value for \(setting(.initialValue))"
    return Alarm(.initialValuesDiffer, detail, remedy: remedy)
  }

  private func gossipBlocked(_ member: HealthSnapshot.BlockedMember) -> Alarm {
    if let peer = member.unreadable {
      return Alarm(.gossipBlocked, peer.description(as: "member", of: name), remedy: "Give all nodes the same keys")
    }
    let other = UntrustedText.name(member.name)
    let detail =
      "\(name) reaches \(other) at \(member.address) over TCP but not UDP, so writes need seconds to get there"
    let remedy = "Let UDP pass between them, in both directions. If it does, run unum status on \(other)"
    return Alarm(.gossipBlocked, detail, remedy: remedy)
  }

  private func cutOffFault(_ health: HealthSnapshot) -> Alarm? {
    guard let consequence = cutOffConsequence(health) else { return nil }
    let detail = "\(name) \(reach(health)), so \(consequence)"
    if let remedy = remedyOfRootCause(health) { return Alarm(.cutOff, detail, remedy: remedy) }
    // A node that knows who is missing has been a member before, so its seeds are not the likely cause.
    guard health.missingMembers.isEmpty else { return Alarm(.cutOff, detail) }
    let remedy = "Start the other nodes. If they are running, check \(setting(.seeds)) and the firewall for UDP"
    guard health.areSeedsSilent else { return Alarm(.cutOff, detail, remedy: remedy) }
    return Alarm(.cutOff, "\(detail); \(silentSeeds(in: health))", remedy: remedy)
  }

  /// What it means for this node that it is cut off; nil if it is not.
  private func cutOffConsequence(_ health: HealthSnapshot) -> String? {
    if health.state.unreadyReason == .starting, health.areSeedsSilent { return "it is not ready" }
    if case .withoutMajority(_, let needed) = health.state.unreadyReason {
      return "it is not ready (a majority is \(needed) nodes)"
    }
    return health.state.isCutOff ? "its value may be out of date" : nil
  }

  /// Who is missing, as in `cannot reach n1, 10.0.0.3:7946 and 2 more`, or else how many nodes are not.
  private func reach(_ health: HealthSnapshot) -> String {
    if !health.missingMembers.isEmpty { return "cannot reach \(health.missingMemberList)" }
    if health.activeCount == 1 { return "reaches no other node" }
    if health.consensus != nil { return "reaches no majority of the voters" }
    let others = health.activeCount - 1
    return others == 1 ? "reaches only 1 other node" : "reaches only \(others) other nodes"
  }

  /// The clause for silent seeds. It names two likely causes: a name that does not resolve, and an HTTP port.
  func silentSeeds(in health: HealthSnapshot) -> String {
    let silent = seeds.enumerated().filter { !health.reachedSeeds.contains($0.offset) }
    guard !silent.isEmpty else { return "its seeds lead only to itself" }
    let list = silent.map { index, seed -> String in
      let name = UntrustedText.host(seed)
      if let failure = unresolved[index] { return "\(name) does not resolve: \(UntrustedText.host(failure))" }
      // A seed without a port is contacted at the default port, not at this node's own. So name that port.
      let lacksPort = HostPort(seed, defaultPort: 0)?.port == 0
      if lacksPort { return "\(name) at port \(DefaultPort.gossip)" }
      return name
    }
    // `unum local` serves up to a hundred nodes on the ports from the default HTTP port up.
    let usualHTTPPorts = DefaultPort.http...(DefaultPort.http + 100)
    let seedPorts = silent.compactMap { HostPort($0.element, defaultPort: DefaultPort.gossip)?.port }
    var text = "no seed has answered (\(list.joined(separator: ", ")))"
    if let port = seedPorts.first(where: usualHTTPPorts.contains) {
      text += "; \(port) is usually an HTTP port, but seeds are joined over UDP, usually at \(DefaultPort.gossip)"
    }
    return text
  }

  private func incompatibleSeed(_ health: HealthSnapshot, hasKeys: Bool) -> Alarm? {
    guard let peer = health.incompatiblePeer else { return nil }
    var outcome = "\(name) ignores a seed"
    if case .blockedByPeer = health.state.unreadyReason { outcome = "\(name) cannot join" }
    let detail = "\(outcome), because \(peer.description(as: "the node at", of: name))"
    return Alarm(.seedIncompatible, detail, remedy: remedy(for: peer, hasKeys: hasKeys))
  }

  private func remedy(for peer: IncompatiblePeer, hasKeys: Bool) -> String {
    let unlessReplaced = Alarm.Kind.unlessReplaced
    switch peer.reason {
    case .otherKey where hasKeys:
      return "Copy the current key file to the host that lacks it. \(unlessReplaced)"
    case .otherKey, .noKey:
      // A single step would partition a running cluster.
      return "Give both nodes the key; a cluster's first key takes the three steps in Security.md. \(unlessReplaced)"
    case .cluster:
      let settings = peer.settings.map(setting).joined(separator: ", ")
      return "If both nodes are meant to be one cluster, make these equal: \(settings). \(unlessReplaced)"
    case .version: return "Upgrade the older node, one release at a time"
    case .peerIsItselfBlocked: return "Read that member's log, which names the seed"
    }
  }

  private func cannotForce(_ health: HealthSnapshot) -> Alarm? {
    guard let reason = health.cannotForceReason else { return nil }
    if reason == .beforeRelease {
      return Alarm(.cannotForce, "\(name) cannot force a write until its clock is set", remedy: "Set the clock")
    }
    // A forced write's generation is its time in milliseconds. Round down, or each write would change the alarm's text.
    let seconds = health.latest.lastGeneration / 1000
    let until = Timestamp.text(microseconds: seconds * 1_000_000)
    return Alarm(
      .cannotForce, "\(name) cannot force a write until \(until), because the generation is ahead of its clock",
      remedy: "Correct the clocks of all nodes. If that time is too far off, follow \(Alarm.runbooks)")
  }

  private func unfinishedKeyChange(_ ring: KeyRing<ClusterKey>) -> Alarm? {
    let acceptsPlain = ring.mode != .require
    guard ring.keys.count > 1 || acceptsPlain else { return nil }
    var accepted = ring.keys.map { "key \($0.id)" }
    if acceptsPlain { accepted.append("plain datagrams") }
    return Alarm(.keyChangeUnfinished, "\(name) accepts \(accepted.joined(separator: " and "))")
  }
}

extension HealthSnapshot {
  /// The missing members, escaped, as in `n1, 10.0.0.3:7946 and 2 more`.
  var missingMemberList: String {
    let names = UntrustedText.list(missingMembers)
    return omittedMissingCount > 0 ? "\(names) and \(omittedMissingCount) more" : names
  }
}
