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
    /// The number of voters in a cluster without a size, where a majority of copies means a majority of voters.
    var countedVoters: Int?
    var answers = AnswerRules()
    var stamps: StampRules
    var authority = ReadinessRule()
    var datagrams = DatagramRules()
    var reached = ReflectionRule()
    var traffic = TrafficRule()
    var bounds = BoundRules()
    var life = LifecycleRules()
    var deaths = DeathRules()
    var incarnations = IncarnationRules()
    var authorship = AccusationRules()
    var copies = CopyRules()
    var countdown = CountdownRules()
  }

  /// Rules that are left out, to see whether another one finds the same bug.
  var ignored: Set<ViolationError.Rule> = []
  /// Whether to check the rules that keep something for each pair of a node and a member.
  var followsPairs = true
  /// The rules about voters; nil without voters.
  var voting: VotingRules?
  private(set) var history = WriteHistory()
  private(set) var incarnations = IncarnationLedger()
  private var accusations: Set<Accusation> = []
  private var lives = StampHistory()
  private var reach = WriteBaseRule()
  private(set) var load = LoadRule()
  private var processes: [Process] = []
  private var disks: [DiskRules] = []
  private var receipts = ReceiptRule()
  private var ends = EarlyEndRule()

  // MARK: What happens

  mutating func addHost() {
    processes.append(Process(stamps: StampRules()))
    disks.append(DiskRules())
    reach.addHost()
  }

  /// Resets the host's rules for a new process.
  mutating func started(_ host: Int, _ node: Node, on machine: Host, at time: Instant) {
    let settings = machine.settings
    let isImpostor = machine.advertised != nil
    processes[host] = Process(
      settings: settings, isImpostor: isImpostor, votingDisk: node.votes?.identity,
      countedVoters: settings.size == nil ? settings.voters?.names.count : nil, stamps: StampRules(node.stamp),
      authority: ReadinessRule(from: time, settings),
      traffic: TrafficRule(settings),
      deaths: DeathRules(settings), incarnations: IncarnationRules(settings),
      authorship: AccusationRules(settings),
      copies: CopyRules(settings, life: lives.begin(with: node.stamp), isImpostor: isImpostor),
      countdown: CountdownRules(settings, clock: machine.clock))
    processes[host].countdown.begin(node.stamp, left: machine.timeLeftOnDisk, at: time)
    ends.allowDrift(of: machine.clock)
    ends.began(node.stamp, at: time)
    history.linkEnd(of: node.stamp)
    if let initial = settings.voters?.initial { history.mayHold(initial) }
    reach.started(host, at: time)
    load.started(host, at: time)
    // The voters' first stamp is part of the cluster's identity, which every disk has.
    receipts.started(host, with: node.stamp, stored: disks[host].synced.map { max($0, settings.voters?.initial ?? $0) })
    trackOwnIncarnation(of: node, host)
    processes[host].copies.trackIncarnation(of: node, &lives)
  }

  mutating func markSynced(_ stamp: Stamp, on host: Int) {
    disks[host].markSynced(stamp)
    receipts.markSynced(stamp, on: host)
  }

  /// Checks the votes that a host's disk has now.
  mutating func check(synced votes: VoterRecord, on host: Int, at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    if voting?.markSynced(votes, on: host, &findings) == true {
      ends.began(votes.state.stamp, at: time)
      ends.check(votes.state.stamp, at: time, &findings)
    }
    if voting?.ledger.isCommitted(votes.state.stamp) == true { history.mayHold(votes.state.stamp) }
    // A blank disk stands for the first stamp.
    if let initial = voting?.history.initial { receipts.markAccepted(max(votes.state.stamp, initial), on: host) }
    return violation(findings, host, at: time)
  }

  /// Checks the stamp that a host's new process begins with.
  mutating func checkStart(of host: Int, with stamp: Stamp, at time: Instant) -> ViolationError? {
    var findings = ViolationCollector(ignoring: ignored)
    disks[host].checkStart(stamp, &findings)
    voting?.started(host, with: stamp, at: time, &findings)
    return violation(findings, host, at: time)
  }

  /// Records that the host's process knows these members from the start.
  mutating func acquaint(_ host: Int, at address: Address, with members: [Record]) {
    guard followsPairs else { return }
    let addresses = members.map(\.address)
    processes[host].reached.acquaint(with: addresses)
    processes[host].authority.acquaint(with: addresses.filter { $0 != address })
  }

  /// Records an outside action that may have blocked or cleared a path.
  mutating func updatePaths(_ now: HostsSnapshot, _ network: Network, isFlooded: Bool, namesAreTrue: Bool) {
    guard followsPairs else { return }
    reach.updatePaths(now, network, isQuiet: network.isQuiet && !isFlooded, namesAreTrue: namesAreTrue)
    for host in processes.indices {
      processes[host].countdown.updatePunctuality(of: host, now)
    }
  }

  /// Records a claim of the adversary that nodes may believe.
  mutating func allowClaim(_ claim: Adversary.Claim) {
    incarnations.raise(to: claim.incarnation, of: claim.address)
    if claim.source == claim.address { lives.markClaimedByLiar(claim.address, claim.incarnation) }
    accusations.insert(Accusation(accuser: claim.source, accused: claim.address, incarnation: claim.incarnation))
  }

  /// Records that the adversary speaks as this member, whose cookie it has.
  mutating func allowForgery(as member: Address) {
    lives.markMisquoted(member, incarnations.highest(of: member))
  }

  // MARK: What is known

  /// The stamp that the host's process published last.
  func published(_ host: Int) -> Stamp { processes[host].stamps.published }

  /// How many writes of the host's process were lost if it holds the last stamp (see `Cluster.losses`).
  func losses(of host: Int) -> Int? {
    history.hasCollision ? nil : processes[host].stamps.losses(history)
  }

  /// How many writes the host's process has reported as overwritten.
  func overwritten(_ host: Int) -> Int { processes[host].stamps.overwritten.count }

  func owesAnswer(_ host: Int) -> Bool { processes[host].answers.owesAnswer }

  // MARK: Checks

  /// The first rule that this step breaks.
  mutating func check(_ step: Step, _ node: Node, slots: Int, _ now: HostsSnapshot) -> ViolationError? {
    let host = step.host
    let members = now.hosts.count
    var findings = ViolationCollector(ignoring: ignored)
    trackOwnIncarnation(of: node, host)
    let held = published(host)
    let released = processes[host].settings.released
    voting?.check(step, shown: held, disk: processes[host].votingDisk, &findings)
    // What a voter shows is on a majority of disks, which need not include its own.
    if processes[host].votingDisk == nil { disks[host].check(step, &findings) }
    processes[host].answers.check(step, held: held, &history, &findings)
    if voting == nil { ends.check(step, &history, &findings) }
    processes[host].countdown.check(step, node, &findings)
    processes[host].stamps.check(step, released: released, &history, &findings)
    load.check(step, &findings)
    guard followsPairs else { return violation(findings, host, at: step.time) }
    receipts.check(step, history, hosts: processes[host].countedVoters ?? members, &findings)
    processes[host].authority.check(step, &findings)
    processes[host].datagrams.check(step, &findings)
    processes[host].reached.check(step, &findings)
    processes[host].traffic.check(step, members: members, &findings)
    processes[host].bounds.check(step, members: members, &findings)
    processes[host].life.check(step, &findings)
    processes[host].deaths.check(step, slots: slots, &findings)
    processes[host].incarnations.check(step, node, incarnations, &findings)
    processes[host].authorship.check(step, node, &accusations, &findings)
    processes[host].copies.check(step, node, &lives, &findings)
    reach.check(step, node, now, &findings)
    return violation(findings, host, at: step.time)
  }

  /// Checks the history of the voters' clients. No single host is to blame for a violation.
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
    ignored.contains(rule) ? nil : ViolationError(rule: rule, host: host, time: time, detail: detail)
  }

  private func violation(_ findings: ViolationCollector, _ host: Int, at time: Instant) -> ViolationError? {
    findings.first.map { ViolationError(rule: $0.rule, host: host, time: time, detail: $0.detail) }
  }

  /// Records the incarnation that a node has chosen, unless it advertises another's address.
  private mutating func trackOwnIncarnation(of node: Node, _ host: Int) {
    guard !processes[host].isImpostor, let own = node.claim(about: node.identity.address) else { return }
    if own.incarnation > incarnations.highest(of: own.address) {
      incarnations.raise(to: own.incarnation, of: own.address)
    }
  }
}
