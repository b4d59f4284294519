// Actions on clusters with voters: operations, lost and restored disks, duplicate names, power cuts, forged votes.

internal import UnumCore

extension Cluster {
  /// Makes this a cluster with voters, before any process starts.
  mutating func assignRoles(_ roles: ConsensusRoles) {
    self.roles = roles
    for host in hosts.indices { hosts[host].settings.voters = roles.voterSet }
    invariants.voting = VotingRules(initial: roles.initial, hosts: hosts.count, hosts[0].settings)
    for host in roles.voters { addDisk(to: host) }
  }

  /// The identity of a host's disk, if it has votes on it.
  func votingDisk(of host: Int) -> UInt64? { votes(on: host)?.identity }

  /// The votes in the file of a host's process; nil if it does not vote.
  func votes(on host: Int) -> VoterRecord? {
    let isVoter = hosts[host].settings.voters?.seat(of: name(of: host)) != nil
    guard isVoter else { return nil }
    return hosts[host].store?.last.votes
  }

  func name(of host: Int) -> String { Host.name(hosts[host].namesake ?? host) }

  mutating func operate(
    _ change: ConsensusOperation.Change, if expectation: OperationCondition?, within timeout: Duration?, on host: Int
  ) {
    guard let change else {
      handle(.readRequested(nextRequest(), within: timeout), on: host)
      return
    }
    let condition = expectation.map { expectation in
      switch expectation {
      case .shown: stamp(of: host)
      case .committed: invariants.voting?.ledger.stamp ?? .initial
      case .wrongValue: Stamp(generation: stamp(of: host).generation, value: -1)
      }
    }
    handle(.writeRequested(Write(change, ifCurrent: condition, timeout: timeout), nextRequest()), on: host)
  }

  /// Requests writes as the server does in one turn of its loop: the node's timers run once, after the last.
  mutating func writeTogether(_ changes: [Write.Change], on host: Int) {
    for change in changes { handle(.writeRequested(Write(change), nextRequest()), on: host, moreFollow: true) }
    handle(.timePassed, on: host)
  }

  /// Whether a fault may take this voter's seat away, by replacing its disk or duplicating its name. The first voter is
  /// always spared. With `ConsensusRoles.sparesMajority`, the other voters must also remain a quorum.
  func mayUnseat(_ voter: Int) -> Bool {
    guard let roles, roles.voters.dropFirst().contains(voter) else { return false }
    guard roles.sparesMajority else { return true }
    guard let state = invariants.voting?.ledger.last else { return false }
    let remainingVoters = roles.voters.filter { $0 != voter && hasOwnDiskAndUniqueName($0) }
    // A disk that has not voted yet loses its identity, and so its seat, at its next start.
    func hasVoted(_ record: VoterRecord) -> Bool {
      let blankRecord = VoterRecord(identity: record.identity)
      return record != blankRecord
    }
    let disks = remainingVoters.compactMap(votes(on:)).filter(hasVoted)
    return CommitLedger.isQuorum(disks.map(\.identity), of: state)
  }

  private func hasOwnDiskAndUniqueName(_ voter: Int) -> Bool {
    let isNameDuplicated = hosts.contains { $0.namesake == voter }
    return hosts[voter].unmountedDisk == nil && !isNameDuplicated
  }

  /// Gives a host its own disk back, or sets that disk aside and gives the host an empty one.
  mutating func mount(_ host: Int, _ shouldBeMounted: Bool) {
    if shouldBeMounted {
      replaceDisk(of: host, with: hosts[host].unmountedDisk)
      hosts[host].unmountedDisk = nil
    } else {
      hosts[host].unmountedDisk = hosts[host].disk
      replaceDisk(of: host, with: SimulatedDisk())
    }
  }

  /// Restores a disk from its backup. Paxos promises nothing once a disk has forgotten a vote, so this checks the
  /// history so far and disables the rules that need Paxos.
  mutating func restore(_ host: Int) {
    violation = violation ?? invariants.checkHistory(at: time)
    invariants.ignored.formUnion(ViolationError.Rule.needingDurableVotes)
    replaceDisk(of: host, with: hosts[host].backup)
  }

  /// Swaps a host's disk. `isFull` carries over to the new disk. Otherwise a disk that was set aside while full would
  /// stay full for ever, because the action that ends that fault affects only the host's current disk.
  private mutating func replaceDisk(of host: Int, with disk: SimulatedDisk?) {
    let isFull = hosts[host].disk?.isFull == true
    hosts[host].disk = disk
    hosts[host].disk?.isFull = isFull
    hosts[host].store = nil
  }

  /// Gives a host's next process the name of `namesake`, and a new disk.
  mutating func rename(_ host: Int, as namesake: Int) {
    let restoresOwnName = namesake == host
    hosts[host].namesake = restoresOwnName ? nil : namesake
    addDisk(to: host)
  }

  /// Counts a vote that a voter has begun to store, and triggers the pending power cut if that is due.
  mutating func countVoteForPowerCut(on host: Int) {
    guard let cut = powerCut else { return }
    if cut.votes > 0 {
      powerCut?.votes -= 1
      return
    }
    powerCut = nil
    let voters = roles?.voters ?? []
    let victims = cut.hitsAll ? voters : [host]
    for victim in victims where hosts[victim].activity != .down {
      schedule(.crash(victim), at: time + cut.delay)
      if cut.wipes, victim == host { schedule(.wipe(victim), at: time + cut.delay) }
      schedule(.start(victim), at: time + cut.delay + cut.outage)
    }
  }

  /// Delivers a forged consensus message to a node. The node must ignore it. We run the node's timers first, so that
  /// any effect is due to the message.
  mutating func forgeVote(to host: Int, as voter: Int) {
    guard let record = votes(on: voter) else { return }
    handle(.timePassed, on: host)
    guard hosts[host].activity == .running else { return }
    let before = (nodes[host].votes, nodes[host].consensusStatus)
    let forgery = adversary.forgedVote(to: host, as: voter, knowing: record, adversaryView)
    let effects = handle(.received(forgery.bytes, from: forgery.source), on: host, moreFollow: true)
    let after = (nodes[host].votes, nodes[host].consensusStatus)
    if after != before || effects.contains(where: \.takesPartInConsensus) {
      recordViolation(
        .unverifiedPeersHaveNoVote, on: host, "acts on a consensus message from \(forgery.source), without a cookie")
    }
    if hosts[host].activity == .running { handle(.timePassed, on: host) }
  }
}

extension Effect {
  fileprivate var takesPartInConsensus: Bool {
    switch self {
    case .storeVotes, .publish, .accepted, .complete: true
    case .send(let bytes, _): DatagramPreview(bytes)?.kind == .consensus
    default: false
    }
  }
}
