// Turns faults in a node's health snapshot and key ring into alarms, each with the most specific remedy available.

import UnumCore
import UnumText

struct AlarmFormatter {
  let configuration: NodeConfiguration
  /// The node's address, if it is known. The advice about a wrong address depends on its source.
  let advertised: AdvertisedAddress?
  /// The configured seeds, without duplicates.
  var seeds: [String] = []
  /// Why a seed's name does not resolve, by its index in `seeds`.
  var unresolved: [Int: String] = [:]

  func faults(in health: HealthSnapshot, keys: KeyRing<ClusterKey>?) -> [Alarm] {
    let disk = health.state.diskFailure.map {
      Alarm(.diskFailed, "the disk failed (\($0)), so this node takes no writes; reads and gossip continue")
    }
    // A wrong address also cuts the node off and blocks its gossip. The remedies of those alarms would mislead.
    let isReachable = health.state.addressComplaint == nil
    return [
      disk,
      consensusFault(health),
      health.state.addressComplaint.map(addressFault),
      isReachable ? cutOffFault(health) : nil,
      incompatibleSeed(health),
      cannotForce(health),
      keys.flatMap(unfinishedKeyChange),
      duplicateVoter(health),
      differingInitialValues(health),
      isReachable ? health.blockedMember.map(gossipBlocked) : nil,
    ].compactMap(\.self)
  }

  private func alarm(_ kind: Alarm.Kind, _ detail: String, remedy: String? = nil, about settings: [ConfigurationKey])
    -> Alarm
  {
    Alarm(kind, detail, remedy: configuration.message(remedy ?? kind.remedy, about: settings))
  }

  private func consensusFault(_ health: HealthSnapshot) -> Alarm? {
    guard let status = health.consensus, let problem = status.problem else { return nil }
    let detail = "writes and linearizable reads fail, because \(problem.description(listing: status.voters))"
    guard problem == .noSeat else { return alarm(.noQuorum, detail, remedy: problem.remedy, about: problem.settings) }
    let hasCopiedDisk = status.voters.contains { $0.state == .diskCopied }
    let remedy = hasCopiedDisk ? "Restart the voter that has the copy on an empty directory" : problem.remedy
    return alarm(.noSeat, detail, remedy: remedy, about: problem.settings)
  }

  private func addressFault(_ complaint: AddressComplaint) -> Alarm {
    let address = advertised.map { " \($0.address) (\($0.source.description))" } ?? ""
    if complaint.problem == .taken {
      return alarm(
        .addressUnreachable, "members find another process at this node's advertised address\(address)",
        remedy: "Advertise an address that leads here", about: [.advertise])
    }
    var remedy = Alarm.Kind.addressUnreachable.remedy
    // A configured address may be a gateway's port mapping, whose connection tracking may still lead to our previous
    // process. The members' retries keep that stale entry alive, so the operator must delete it.
    if let advertised, advertised.source == .configured {
      remedy +=
        ". If a port mapping does, its gateway may still track connections to the previous process: run "
        + "conntrack -D -p udp --dport \(advertised.address.port) there"
    }
    return alarm(
      .addressUnreachable, "members cannot reach this node at its advertised address\(address)", remedy: remedy,
      about: [.advertise])
  }

  private func duplicateVoter(_ health: HealthSnapshot) -> Alarm? {
    guard let name = health.consensus?.duplicated.first else { return nil }
    let members = health.duplicateVoters.map(\.description).joined(separator: " and ")
    let detail =
      "the members \(members) have the same voter's name, \(UntrustedText.name(name)); if one has a copy of the "
      + "other's disk, both sides of a partition may take writes"
    return alarm(.duplicateVoter, detail, about: [.name])
  }

  private func differingInitialValues(_ health: HealthSnapshot) -> Alarm? {
    guard let other = health.otherInitialValue, health.latest.generation == 0 else { return nil }
    let detail =
      "member \(UntrustedText.name(other.name)) \(other.address) started with \(other.value), and this node with "
      + "\(health.latest.value); each keeps its own until somebody writes"
    return alarm(.initialValuesDiffer, detail, about: [.initialValue])
  }

  private func gossipBlocked(_ member: HealthSnapshot.BlockedMember) -> Alarm {
    if let peer = member.unreadable {
      return alarm(
        .gossipBlocked, peer.description(as: "member"), remedy: "Give all nodes the same keys", about: peer.settings)
    }
    let detail =
      "TCP answers, UDP does not: member \(UntrustedText.name(member.name)) \(member.address) is listed as dead, but "
      + "takes notifies, so writes need seconds to get there"
    return Alarm(.gossipBlocked, detail)
  }

  private func cutOffFault(_ health: HealthSnapshot) -> Alarm? {
    guard var fault = stillWaitingToJoin(health) ?? inMinority(health) else { return nil }
    if let missing = missingMembers(in: health) { fault.detail?.append("; missing: \(missing)") }
    if health.areSeedsSilent, health.incompatiblePeer == nil { fault.detail?.append("; \(silentSeeds(in: health))") }
    return fault
  }

  /// Who is missing, as in `n1, 10.0.0.3:7946 and 2 more`; nil if the node knows of nobody.
  private func missingMembers(in health: HealthSnapshot) -> String? {
    guard !health.missingMembers.isEmpty else { return nil }
    let list = UntrustedText.list(health.missingMembers)
    guard health.omittedMissingCount > 0 else { return list }
    return "\(list) and \(health.omittedMissingCount) more"
  }

  private func stillWaitingToJoin(_ health: HealthSnapshot) -> Alarm? {
    if health.state.unreadyReason == .starting, health.areSeedsSilent {
      return alarm(.cutOff, "this node still waits for the cluster's value", about: [.seeds])
    }
    guard case .withoutMajority = health.state.unreadyReason else { return nil }
    return alarm(
      .cutOff, "this node is not ready: \(health.state.description), and others may hold a later value",
      remedy: "Start more nodes, check the seeds, UDP and the size, or let this node start alone (with a value on disk "
        + "it goes on after a minute)", about: [.seeds, .size, .startsAlone])
  }

  private func inMinority(_ health: HealthSnapshot) -> Alarm? {
    guard health.state.isCutOff else { return nil }
    let risk = "so the value may be out of date"
    if health.consensus != nil {
      return Alarm(.cutOff, "no majority of the voters is active, \(risk)", remedy: Alarm.Kind.noQuorum.remedy)
    }
    let members =
      if let size = configuration.size { "only \(health.activeCount) of \(size) members" } else { "no other member" }
    let verb = health.activeCount == 1 ? "is" : "are"
    return alarm(.cutOff, "\(members) \(verb) active, \(risk)", about: [.size])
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

  private func incompatibleSeed(_ health: HealthSnapshot) -> Alarm? {
    guard let peer = health.incompatiblePeer else { return nil }
    guard case .blockedByPeer = health.state.unreadyReason else {
      let detail = "\(peer.description); this node goes on without it"
      return alarm(.seedIncompatible, detail, remedy: peer.remedy, about: peer.settings)
    }
    let detail =
      "\(peer.description); this node waits for a member that knows the value, unless it is told to start alone"
    return alarm(.seedIncompatible, detail, remedy: peer.remedy, about: peer.settings + [.startsAlone])
  }

  private func cannotForce(_ health: HealthSnapshot) -> Alarm? {
    guard let reason = health.cannotForceReason else { return nil }
    if reason == .beforeRelease {
      return Alarm(.cannotForce, "a write cannot be forced until this node's clock is set", remedy: "Set the clock")
    }
    // A forced write's generation is its time in milliseconds. Round down, or each write would change the alarm's text.
    let seconds = health.latest.lastGeneration / 1000
    let until = Timestamp.text(microseconds: seconds * 1_000_000)
    return Alarm(
      .cannotForce, "a write cannot be forced until \(until), because the generation is ahead of this node's clock")
  }

  private func unfinishedKeyChange(_ ring: KeyRing<ClusterKey>) -> Alarm? {
    let acceptsPlain = ring.mode != .require
    guard ring.keys.count > 1 || acceptsPlain else { return nil }
    var accepted = ring.keys.map { "key \($0.id)" }
    if acceptsPlain { accepted.append("plain datagrams") }
    return alarm(.keyChangeUnfinished, "this node accepts \(accepted.joined(separator: " and "))", about: [.keys])
  }
}
