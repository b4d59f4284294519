// What must hold after each step of every node, whatever the network does. The rules look only from outside, so that
// they do not depend on the node being right. `ConvergenceRules` checks the state after the faults.
//
// Each rule, or group of rules, is a type with its own state, and knows no other rule. Here they get the step, the
// node, and the shared ground truth (`WriteHistory`, `IncarnationLedger`, `Accusation`, `StampHistory`).

internal import UnumCore

/// All rules that are checked at each step.
struct Invariants {
  /// The rules of one process.
  private struct Process {
    var settings = Settings()
    /// Whether the process advertises another's address. Its claims about itself then do not count.
    var isImpostor = false
    /// The identity of its disk, if it votes.
    var votingDisk: UInt64?
    /// The number of voters, if a majority of copies means a majority of the voters; nil if it means one of all hosts.
    var countedVoters: Int?
    var results = ResultRules()
    var stamps: StampRules
    var transit = TransitTimes()
    var losses = LossRules()
    var readiness = ReadinessRule()
    var silentSeeds = SilentSeedRule()
    var asking = AskingRule()
    var confirmation = ConfirmationRule()
    var waitsForAll = WaitForAllRule()
    var datagrams = DatagramRules()
    var reflection = ReflectionRule()
    var traffic = TrafficRule()
    var bounds = BoundRules()
    var lifecycle = LifecycleRules()
    var deaths = DeathRules()
    var incarnations = IncarnationRules()
    var accusations = AccusationRules()
    var copies = CopyRules()
    var countdown = CountdownRules()
  }

  /// Rules that are left out, to see whether another one finds the same bug.
  var ignored: Set<ViolationError.Rule> = []
  /// Whether to check the rules that keep something for each pair of a node and a member.
  var checksPairwiseRules = true
  /// The rules about voters; nil without voters.
  var voting: VotingRules?
  /// How many of the hosts are `Guests`, and so do not count in the cluster's size.
  var guestCount = 0
  var origins = OriginRules()
  var foundings = FoundingLedger()
  /// Every address at which a voter has run.
  private var voterAddresses: Set<Address> = []
  private(set) var history = WriteHistory()
  private(set) var incarnations = IncarnationLedger()
  private var accusations: Set<Accusation> = []
  private var stampHistory = StampHistory()
  private var writeBases = WriteBaseRule()
  private(set) var load = LoadRule()
  private var processes: [Process] = []
  private var disks: [DiskRules] = []
  private var receipts = ReceiptRule()
  private(set) var order = OrderRule()
  private var earlyEnds = EarlyEndRule()

  // MARK: Recording events

  mutating func addHost() {
    processes.append(Process(stamps: StampRules()))
    disks.append(DiskRules())
    writeBases.addHost()
  }

  /// Resets the host's rules for a new process.
  mutating func processStarted(_ host: Int, _ node: Node, on machine: Host, at time: Instant) {
    let settings = machine.settings
    let isImpostor = machine.borrowedAddress != nil
    let countedVoters = settings.size == nil ? settings.voters?.names.count : nil
    let processNumber = stampHistory.addProcess(with: node.stamp)
    processes[host] = Process(
      settings: settings, isImpostor: isImpostor, votingDisk: node.votes?.identity,
      countedVoters: countedVoters, stamps: StampRules(node.stamp),
      readiness: ReadinessRule(from: time, settings), silentSeeds: SilentSeedRule(settings),
      asking: AskingRule(from: time, settings), confirmation: ConfirmationRule(for: node, agreed: voting?.ledger.stamp),
      traffic: TrafficRule(settings),
      deaths: DeathRules(settings), incarnations: IncarnationRules(settings),
      accusations: AccusationRules(settings),
      copies: CopyRules(settings, process: processNumber, isImpostor: isImpostor),
      countdown: CountdownRules(settings, clock: machine.clock))
    processes[host].countdown.begin(node.stamp, timeLeft: machine.timeLeftOnDisk, at: time)
    earlyEnds.allowDrift(of: machine.clock)
    earlyEnds.recordStart(node.stamp, at: time)
    if let initial = settings.voters?.initial { history.allow(initial, at: time) }
    writeBases.processStarted(host, at: time)
    load.processStarted(host, at: time)
    foundings.processStarted(host, isEmpty: node.stamp.generation == 0 && machine.provenanceOnDisk.identity == 0)
    if node.votes != nil { voterAddresses.insert(node.identity.address) }
    // The voters' initial stamp is part of the cluster's identity, so every disk counts as having stored it.
    var storedStamp = disks[host].synced
    if let synced = storedStamp, let initial = settings.voters?.initial { storedStamp = max(synced, initial) }
    receipts.processStarted(host, with: node.stamp, stored: storedStamp, isVoter: node.votes != nil)
    trackOwnIncarnation(of: node, host)
    processes[host].copies.trackIncarnation(of: node, &stampHistory)
  }

  mutating func clockChanged(to clock: HostClock) {
    history.allowDrift(of: clock)
    order.clockChanged(to: clock)
    earlyEnds.clockChanged(to: clock)
  }

  /// Records that a host has a new disk, which owes nothing that the old one had promised.
  mutating func diskReplaced(on host: Int) {
    disks[host] = DiskRules()
    markSynced(.initial, on: host)
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    disks[host].markSynced(stamp)
    receipts.markSynced(stamp, on: host)
  }

  /// Checks the votes that a host's disk has now.
  mutating func check(synced votes: VoterRecord, on host: Int, at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    let isNewCommit = voting?.markSynced(votes, on: host, &findings) == true
    if isNewCommit {
      earlyEnds.recordStart(votes.state.stamp, at: time)
      // A client that sets the value which was to follow makes the very stamp of the timer's end.
      let mayBeClientsWrite = voting?.history.hasOpenSet(to: votes.state.stamp.value) == true
      if !mayBeClientsWrite { earlyEnds.check(votes.state.stamp, at: time, &findings) }
    }
    if voting?.ledger.isCommitted(votes.state.stamp) == true { history.allow(votes.state.stamp, at: time) }
    // A blank disk counts as having accepted the initial stamp.
    if let initial = voting?.history.initial { receipts.markAccepted(max(votes.state.stamp, initial), on: host) }
    return violation(findings, host, at: time)
  }

  /// Checks the stamp that a host's new process begins with.
  mutating func checkStart(of host: Int, with stamp: Stamp, at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    disks[host].checkStart(stamp, &findings)
    voting?.processStarted(host, with: stamp, at: time, &findings)
    return violation(findings, host, at: time)
  }

  /// Records that the host's process knows these members from the start.
  mutating func recordPreloaded(_ host: Int, at address: Address, with members: [Record]) {
    guard checksPairwiseRules else { return }
    let addresses = members.map(\.address)
    processes[host].reflection.recordPreloaded(members: addresses)
    processes[host].silentSeeds.recordPreloaded(members: addresses)
    processes[host].readiness.recordPreloaded(members: addresses.filter { $0 != address })
  }

  /// Records an outside action that may have blocked or cleared a path.
  mutating func updatePaths(_ snapshot: HostsSnapshot, _ network: Network, isFlooded: Bool, namesAreCorrect: Bool) {
    guard checksPairwiseRules else { return }
    writeBases.updatePaths(snapshot, network, isQuiet: network.isQuiet && !isFlooded, namesAreCorrect: namesAreCorrect)
    for host in processes.indices {
      processes[host].countdown.updatePunctuality(of: host, snapshot)
    }
  }

  /// Records a claim of the adversary that nodes may believe.
  mutating func allowClaim(_ claim: Adversary.Claim) {
    incarnations.raise(to: claim.incarnation, of: claim.address)
    if claim.source == claim.address { stampHistory.markClaimedByLiar(claim.address, claim.incarnation) }
    accusations.insert(Accusation(accuser: claim.source, accused: claim.address, incarnation: claim.incarnation))
  }

  /// Records that the adversary speaks as this member, whose cookie it has.
  mutating func allowForgery(as member: Address, on host: Int) {
    receipts.markImpersonated(host)
    stampHistory.markImpersonated(member, incarnations.highest(of: member))
  }

  // MARK: Queries

  /// The stamp that the host's process published last.
  func published(_ host: Int) -> Stamp { processes[host].stamps.published }

  /// How long the stamp was in datagrams on its way to the host's process (see `TransitTimes`).
  func transitTime(of stamp: Stamp, to host: Int) -> Duration? { processes[host].transit[stamp] }

  func reportedLosses(of host: Int) -> (overwritten: Int, unknown: Int) { processes[host].losses.reported }

  func hasPendingRequest(on host: Int) -> Bool { processes[host].results.hasPendingRequest }

  // MARK: Checks

  /// The first rule that this step breaks.
  mutating func check(_ step: Step, _ node: Node, slots: Int, _ snapshot: HostsSnapshot) -> ViolationError? {
    let host = step.host
    let members = snapshot.hosts.count
    var findings = ViolationCollector(ignoring: ignored)
    trackOwnIncarnation(of: node, host)
    let publishedBefore = published(host)
    let released = processes[host].settings.released
    voting?.check(step, shown: publishedBefore, disk: processes[host].votingDisk, &findings)
    // `DiskRules` do not apply to a voter: it shows what a majority of disks has, even if its own disk lags.
    let isVoter = processes[host].votingDisk != nil
    if !isVoter { disks[host].check(step, &findings) }
    processes[host].results.check(step, &history, &findings)
    if voting == nil { earlyEnds.check(step, knowsAge: node.knowsAge, &history, &findings) }
    processes[host].countdown.check(step, node, &findings)
    processes[host].stamps.check(step, released: released, &history, &findings)
    processes[host].transit.record(step)
    let transit = processes[host].transit
    processes[host].losses.check(step, history, transit, &findings)
    load.check(step, &findings)
    guard checksPairwiseRules else { return violation(findings, host, at: step.time) }
    receipts.check(step, history, transit, hosts: processes[host].countedVoters ?? members - guestCount, &findings)
    order.check(step, &findings)
    processes[host].waitsForAll.check(step, node, snapshot, &findings)
    checkStartAndOrigin(step, node, &findings)
    processes[host].datagrams.check(step, &findings)
    processes[host].reflection.check(step, &findings)
    processes[host].traffic.check(step, members: members, &findings)
    processes[host].bounds.check(step, members: members, &findings)
    processes[host].lifecycle.check(step, &findings)
    processes[host].deaths.check(step, slots: slots, &findings)
    processes[host].incarnations.check(step, node, incarnations, &findings)
    processes[host].accusations.check(step, node, &accusations, &findings)
    processes[host].copies.check(step, node, &stampHistory, &findings)
    writeBases.check(step, node, snapshot, &findings)
    return violation(findings, host, at: step.time)
  }

  /// Checks with which value a process begins, and from whom it takes later ones.
  private mutating func checkStartAndOrigin(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    let host = step.host
    if case .moved(let identity) = step.event, node.votes != nil { voterAddresses.insert(identity.address) }
    processes[host].readiness.check(step, &findings)
    processes[host].silentSeeds.check(step, node, &findings)
    processes[host].asking.check(step, &findings)
    processes[host].confirmation.check(step, voters: voterAddresses, &findings)
    origins.check(step, &findings)
    foundings.record(step, isGuest: host >= processes.count - guestCount)
  }

  /// Checks the history of the voters' clients. No single host is to blame, so a violation names host 0.
  func checkHistory(at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    voting?.checkHistory(&findings)
    return violation(findings, 0, at: time)
  }

  /// Checks a node's status.
  func check(_ view: StatusSnapshot, of host: Int, at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    processes[host].copies.check(view, &findings)
    return violation(findings, host, at: time)
  }

  /// The report of a broken rule; nil if the rule is left out.
  func violation(_ rule: ViolationError.Rule, _ host: Int, _ detail: String, at time: Instant) -> ViolationError? {
    if ignored.contains(rule) { return nil }
    return ViolationError(rule: rule, host: host, time: time, detail: detail)
  }

  private func violation(_ findings: ViolationCollector, _ host: Int, at time: Instant) -> ViolationError? {
    findings.first.map { ViolationError(rule: $0.rule, host: host, time: time, detail: $0.detail) }
  }

  /// Records the incarnation that a node has chosen, unless it advertises another's address.
  private mutating func trackOwnIncarnation(of node: Node, _ host: Int) {
    guard !processes[host].isImpostor, let localRecord = node.claim(about: node.identity.address) else { return }
    if localRecord.incarnation > incarnations.highest(of: localRecord.address) {
      incarnations.raise(to: localRecord.incarnation, of: localRecord.address)
    }
  }
}
