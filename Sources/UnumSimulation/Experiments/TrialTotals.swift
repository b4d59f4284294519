// Many trials with every kind of fault, added up: how many passed, which faults occurred, how long they took to settle.
//
// Trials are independent, and the sum does not depend on their order, so they may run in parallel. A sweep goes on
// after a violation, because the share of failing seeds shows how rare a bug is.

internal import UnumCore

/// The totals of some trials.
package struct TrialTotals: Sendable {
  /// A trial that broke a rule.
  package struct Broken: Equatable, Sendable {
    package var seed: UInt64
    package var violation: ViolationError
  }

  package private(set) var trials = 0
  /// The trials that broke a rule, in the order of their seeds.
  package private(set) var broken: [Broken] = []
  /// How often each kind of fault occurred, in the order of `FaultKind.allCases`.
  package private(set) var faults = [Int](repeating: 0, count: FaultKind.allCases.count)
  /// The simulated time of all trials.
  package private(set) var time = Duration.zero
  /// The simulated time, counted once for each node.
  package private(set) var nodeTime = Duration.zero
  /// How long clusters took to converge after the faults, in seconds.
  package private(set) var settling = Distribution()
  /// Events that nodes handled, each followed by a check of the rules.
  package private(set) var steps = 0
  package private(set) var tally = VotingTally()
  package private(set) var remedies = Remedies()
  /// A hash of everything that happened in all trials, whatever order they ran in.
  package private(set) var hash: UInt64 = 0

  package init() {}

  /// The trial of a seed, with every kind of fault at its own rate. The seed also decides the number of hosts, unless
  /// that is given, whether there are timed writes, and whether the value is a switch.
  package static func trial(_ seed: UInt64, hosts: Int? = nil, faults: Duration = .seconds(60)) -> Trial {
    var trial = Trial(seed: seed, hosts: hosts ?? TrialTotals.hosts(of: seed), kinds: FaultKind.plain, faults: faults)
    trial.drawsRates = true
    var writeDraws = Generator(seed: seed, for: "timers")
    let hasTimers = writeDraws.chance(TrialTotals.shareWithTimers)
    if !hasTimers { trial = trial.untimed }
    trial.writesSwitch = writeDraws.chance(TrialTotals.shareWithSwitch)
    // This generator draws the cluster's configuration. Each unusual set-up gets a share of the trials.
    var shape = Generator(seed: seed, for: "shape")
    if shape.chance(0.3) { trial.seedless = 1 + shape.below(2) }
    if shape.chance(0.2) {
      trial.settings.tombstoneLifetime = .seconds(5 + shape.below(16))
      trial.settings.longGoneAfter = .seconds(5 + shape.below(16))
      trial.hasIntroducer = trial.hosts > 3 && shape.chance(0.5)
    }
    if shape.chance(0.3) { trial.disks = (0..<trial.hosts).filter { _ in shape.chance(0.5) } }
    drawDisksAndGuests(of: &trial)
    // These clusters begin to encrypt when their keys first change.
    if shape.chance(0.3) { trial.keys = KeyRing([.first], mode: .accept) }
    trial.sharesName = shape.chance(0.15)
    drawClocks(of: &trial)
    if shape.chance(0.5) { trial.settings.size = trial.hosts }
    // These settings make a few nodes take the code paths of a large cluster.
    if shape.chance(0.25) {
      trial.settings.smallCluster = 2 + shape.below(3)
      trial.settings.witnesses = 1 + shape.below(3)
      trial.settings.turnSpacing = .milliseconds(50)
    }
    return trial
  }

  /// Gives all hosts a disk in one trial of four, as the program does by default. One trial in four has a second
  /// cluster, and one in four a node that is tried alone. More would slow the trials down, because each adds hosts.
  private static func drawDisksAndGuests(of trial: inout Trial) {
    var generator = Generator(seed: trial.seed, for: "guests")
    if generator.chance(0.25) { trial.disks = Array(0..<trial.hosts) }
    for kind in [FaultKind.secondCluster, .triedAlone] where !generator.chance(0.25) {
      trial.kinds.removeAll { $0 == kind }
    }
  }

  /// Decides which clocks may be wrong: none in two trials of five, a minority in three of ten, and any in the others.
  private static func drawClocks(of trial: inout Trial) {
    var generator = Generator(seed: trial.seed, for: "right clocks")
    var hosts = Array(0..<trial.hosts)
    generator.shuffle(&hosts)
    switch generator.below(10) {
    case 0..<4:
      trial.rightClocks = hosts
      // These notifies put the generation ahead of the clocks, after which `OrderRule` promises nothing.
      trial.kinds.removeAll { $0 == .highNotifies }
    case 4..<7: trial.rightClocks = Array(hosts.prefix(trial.hosts / 2 + 1))
    default: trial.hasWrongClocks = generator.chance(0.5)
    }
  }

  /// The trial of a seed with one, three or five voters. Two trials in three leave out most of the faults that are not
  /// specific to consensus. With all faults at once, voters would rarely have a quorum, so few rounds would be tested.
  package static func trialWithVoters(_ seed: UInt64, hosts: Int? = nil, faults: Duration = .seconds(60)) -> Trial {
    var shape = Generator(seed: seed, for: "voters")
    let wantedVoters = drawVoterCount(using: &shape)
    let minimumFollowers = wantedVoters == 1 ? 2 : 1
    var drawnHosts = wantedVoters + minimumFollowers + shape.below(2)
    // Every 64th trial is large.
    if seed.isMultiple(of: 64) { drawnHosts = pickSize(from: largeSizes, by: seed / 64) }
    let hosts = hosts ?? drawnHosts
    var trial = TrialTotals.trial(seed, hosts: hosts, faults: faults)
    trial.hasIntroducer = false
    let hasTimers = trial.kinds.contains(.timedWrites)
    trial.kinds = drawFaultsWithVoters(seed: seed, hasTimers: hasTimers, using: &shape)
    if trial.hasWrongClocks { trial.kinds.removeAll { $0 == .unsetClock } }
    // A full batch needs other numbers than 0 and 1.
    if trial.kinds.contains(.fullBatches) { trial.writesSwitch = false }
    // Few trials restore disks, because that voids the guarantees of Paxos, and so disables most of the checks.
    let restoresDisks = shape.chance(0.2)
    if !restoresDisks { trial.kinds.removeAll { $0 == .restoredDisk } }
    var shuffledHosts = Array(0..<hosts)
    shape.shuffle(&shuffledHosts)
    // The greatest allowed number of voters that fits.
    let voterCount = VoterSet.sizes.last { $0 <= min(wantedVoters, hosts) } ?? 1
    var roles = ConsensusRoles(voters: Array(shuffledHosts.prefix(voterCount)), hosts: hosts)
    if shape.chance(0.3) {
      let exponent = UInt64(shape.below(50))
      roles.initial = Stamp(generation: 1 << exponent, value: 7)
    }
    roles.sparesMajority = shape.chance(0.8)
    trial.roles = roles
    if shape.chance(0.2) { trial.grace = .zero }
    // A short timeout expires in the middle of a round. A long one lets an operation still wait when its voter loses
    // its seat.
    let timeouts: [Duration] = [.milliseconds(100), .seconds(2), .seconds(2), .seconds(10)]
    trial.settings.consensusTimeout = timeouts[shape.below(timeouts.count)]
    return trial
  }

  private static func drawVoterCount(using shape: inout Generator) -> Int {
    if shape.chance(0.05) { return 1 }
    if shape.chance(0.65) { return 3 }
    return 5
  }

  private static func drawFaultsWithVoters(seed: UInt64, hasTimers: Bool, using shape: inout Generator) -> [FaultKind] {
    let shares = [0.1, 0.3, 1]
    let shareOfPlainFaults = shares[shape.below(shares.count)]
    var clonedDiskDraws = Generator(seed: seed, for: "image")
    var siteDraws = Generator(seed: seed, for: "distant sites")
    var batchDraws = Generator(seed: seed, for: "full batches")
    return FaultKind.allCases.filter { kind in
      switch kind {
      case .timedWrites: return hasTimers
      case .forcedWrites, .emptiedDisk, .secondCluster, .triedAlone: return false
      // Most trials leave out the next three kinds, because each crowds out other cases. With cloned disks, no new disk
      // is ever empty. Distant sites make rounds rare. Full batches take up most of a trial's steps.
      case .clonedDisk: return clonedDiskDraws.chance(0.3)
      case .sites: return siteDraws.chance(0.3)
      case .fullBatches: return batchDraws.chance(0.25)
      default:
        let isDrawn = shape.chance(shareOfPlainFaults)
        let isVoterFault = !FaultKind.plain.contains(kind)
        return isDrawn || isVoterFault
      }
    }
  }

  /// The share of trials with timed writes. The check of a history is exact only in the other trials (see
  /// `ClientHistory`).
  private static let shareWithTimers = 0.4
  /// The share of trials that write only 0 and 1. The others are needed too: with two values, a later write soon repeats
  /// a lost one, and the check of a history is not exact.
  private static let shareWithSwitch = 0.4

  /// The range of cluster sizes.
  package static let sizes = 3...20

  /// The number of hosts for a seed: three to seven, or eight to twenty with every sixteenth seed.
  ///
  /// Most protocol bugs show up with few nodes. Some need many nodes, such as bugs in spreading a leave, in choosing
  /// helpers for a probe, or in paging the member list. A few large trials are enough to find those. Twenty nodes take
  /// thirteen times as long as five, so a large cluster in every sixteenth trial makes a sweep a third longer.
  package static func hosts(of seed: UInt64) -> Int {
    if seed.isMultiple(of: 16) { return pickSize(from: largeSizes, by: seed / 16) }
    return pickSize(from: smallSizes, by: seed)
  }

  private static let smallSizes = 3...7
  private static let largeSizes = 8...20

  private static func pickSize(from sizes: ClosedRange<Int>, by number: UInt64) -> Int {
    sizes.lowerBound + Int(number % UInt64(sizes.count))
  }

  /// Describes how these trials settled too slowly; nil if they did not, or if they are too few to tell. The limits
  /// depend on how long the `faults` lasted, because longer faults leave more to repair.
  package func slowness(after faults: Duration) -> String? {
    guard settling.count >= TrialTotals.minimumTrialsToJudge else { return nil }
    let limits = settlingLimits(after: faults)
    let median = settling.median
    if median > limits.median { return "median \(Distribution.formatted(median)) s, above \(limits.median)" }
    let p99 = settling.percentile(99)
    if p99 > limits.p99 { return "99 % \(Distribution.formatted(p99)) s, above \(limits.p99)" }
    return nil
  }

  private func settlingLimits(after faults: Duration) -> (median: Double, p99: Double) {
    if faults <= .seconds(10) { return TrialTotals.limitsAfterShortFaults }
    if settling.count < TrialTotals.largeSweepSize { return TrialTotals.limitsAfterLongFaults }
    return TrialTotals.limitsOfLargeSweep
  }

  /// The fewest trials whose settling is judged. With fewer, the 99th percentile is mostly noise.
  private static let minimumTrialsToJudge = 200
  /// The limits of the median and the 99th percentile of settling in seconds, after faults of 10 s and of a minute. In
  /// 200 trials, the usual figures are 0.4 and 7.9 s after short faults, and 0.85 and 18 s after long ones. The limits
  /// catch a change that makes settling twice as slow, but tolerate the variation between sets of seeds.
  private static let limitsAfterShortFaults = (median: 0.6, p99: 12.0)
  private static let limitsAfterLongFaults = (median: 1.3, p99: 30.0)
  /// The limits for at least `largeSweepSize` trials with a minute of faults. The usual figures of 3,000 trials are 0.7
  /// and 9.3 s.
  private static let limitsOfLargeSweep = (median: 1.3, p99: 16.0)
  private static let largeSweepSize = 1_000

  /// Runs one more trial and counts it.
  package mutating func run(_ trial: Trial) { count(trial, trial.run()) }

  package mutating func count(_ trial: Trial, _ outcome: Trial.Summary) {
    trials += 1
    steps += outcome.trace.steps
    tally.add(outcome.tally)
    remedies.add(outcome.remedies)
    hash &+= Hash.mix(outcome.trace.hash)
    let elapsed = Duration.microseconds(outcome.time.microseconds)
    time += elapsed
    nodeTime += elapsed * trial.hosts
    if let settled = outcome.settling { settling.add(settled.inSeconds) }
    for (kind, episodes) in outcome.faults {
      if let index = FaultKind.allCases.firstIndex(of: kind) { faults[index] += episodes }
    }
    if let violation = outcome.violation { broken.append(Broken(seed: trial.seed, violation: violation)) }
  }

  package mutating func add(_ other: TrialTotals) {
    trials += other.trials
    steps += other.steps
    tally.add(other.tally)
    remedies.add(other.remedies)
    hash &+= other.hash
    time += other.time
    nodeTime += other.nodeTime
    settling.add(other.settling)
    for index in faults.indices { faults[index] += other.faults[index] }
    broken = (broken + other.broken).sorted { $0.seed < $1.seed }
  }
}
