// Many trials with every kind of fault, added up: how many passed, which faults occurred, how long they took to settle.
//
// Trials know nothing about each other, so they may run on as many threads as there are. The sum does not depend on
// their order. A sweep goes on after a violation, because the share of failing seeds shows how rare a bug is.

internal import UnumCore

/// The sum of some trials.
package struct TrialSweep: Sendable {
  /// A trial that broke a rule.
  package struct Broken: Equatable, Sendable {
    package var seed: UInt64
    package var violation: Violation
  }

  /// How many ran.
  package private(set) var trials = 0
  /// In the order of their seeds.
  package private(set) var broken: [Broken] = []
  /// How often each kind of fault set in, in the order of `FaultKind.allCases`.
  package private(set) var faults = [Int](repeating: 0, count: FaultKind.allCases.count)
  /// Simulated time, of clusters and of all their nodes.
  package private(set) var time = Duration.zero
  package private(set) var nodeTime = Duration.zero
  /// How long clusters took to converge after the faults, in seconds.
  package private(set) var settling = Distribution()
  /// Events that nodes handled, each followed by a check of the rules.
  package private(set) var steps = 0
  package private(set) var tally = VotingTally()
  /// A hash of everything that happened in all trials, whatever order they ran in.
  package private(set) var hash: UInt64 = 0

  package init() {}

  /// The trial of a seed: every kind of fault at its own rate, perhaps without timed writes, and as many hosts as the
  /// seed says, unless their number is given.
  package static func trial(_ seed: UInt64, hosts: Int? = nil, faults: Duration = .seconds(60)) -> Trial {
    var trial = Trial(seed: seed, hosts: hosts ?? TrialSweep.hosts(of: seed), kinds: FaultKind.plain, faults: faults)
    trial.drawsRates = true
    var timers = Generator(seed: seed, for: "timers")
    if !timers.chance(TrialSweep.shareWithTimers) { trial = trial.untimed }
    var shape = Generator(seed: seed, for: "shape")
    if shape.chance(0.3) { trial.seedless = 1 + shape.below(2) }
    if shape.chance(0.2) {
      trial.settings.tombstoneLifetime = .seconds(5 + shape.below(16))
      trial.settings.longGoneAfter = .seconds(5 + shape.below(16))
      trial.isIntroduced = trial.hosts > 3 && shape.chance(0.5)
    }
    if shape.chance(0.3) { trial.disks = (0..<trial.hosts).filter { _ in shape.chance(0.5) } }
    // These clusters begin to encrypt when their keys first change.
    if shape.chance(0.3) { trial.keys = KeyRing([.first], mode: .accept) }
    trial.sharesName = shape.chance(0.15)
    trial.hasWrongClocks = shape.chance(0.15)
    if shape.chance(0.5) { trial.settings.size = trial.hosts }
    // These few nodes behave as hundreds do.
    if shape.chance(0.25) {
      trial.settings.smallCluster = 2 + shape.below(3)
      trial.settings.witnesses = 1 + shape.below(3)
      trial.settings.turnSpacing = .milliseconds(50)
    }
    return trial
  }

  /// The same with one, three or five voters. Under all faults at once they rarely have a majority, and so rarely a
  /// chance to go wrong; two trials in three leave out most of the faults that need no voters.
  package static func trialWithVoters(_ seed: UInt64, hosts: Int? = nil, faults: Duration = .seconds(60)) -> Trial {
    var shape = Generator(seed: seed, for: "voters")
    let wanted = shape.chance(0.05) ? 1 : shape.chance(0.65) ? 3 : 5
    let drawn = wanted + (wanted == 1 ? 2 : 1) + shape.below(2)
    let hosts = hosts ?? (seed.isMultiple(of: 64) ? TrialSweep.hosts(of: seed / 4) : drawn)
    var trial = TrialSweep.trial(seed, hosts: hosts, faults: faults)
    trial.isIntroduced = false
    let share = [0.1, 0.3, 1][shape.below(3)]
    let hasTimers = trial.kinds.contains(.timedWrites)
    trial.kinds = FaultKind.allCases.filter {
      $0 == .timedWrites ? hasTimers : shape.chance(share) || !FaultKind.plain.contains($0)
    }
    // A restored disk voids the guarantees of Paxos, and so disables most of the checks.
    if !shape.chance(0.2) { trial.kinds.removeAll { $0 == .restoredDisk } }
    var order = Array(0..<hosts)
    shape.shuffle(&order)
    let voters = VoterSet.sizes.last { $0 <= min(wanted, hosts) } ?? 1
    var roles = ConsensusRoles(voters: Array(order.prefix(voters)), hosts: hosts)
    if shape.chance(0.3) { roles.initial = Stamp(generation: 1 << UInt64(shape.below(50)), value: 7) }
    roles.sparesMajority = shape.chance(0.8)
    trial.roles = roles
    if shape.chance(0.2) { trial.grace = .zero }
    // Short deadlines pass in the middle of a round, and long ones outlast a voter's seat.
    trial.settings.consensusTimeout = .milliseconds([100, 2000, 2000, 10_000][shape.below(4)])
    return trial
  }

  /// Not all trials have timed writes: only without them is the check of a history exact (see `ClientHistory`).
  private static let shareWithTimers = 0.4

  /// The sizes that seeds choose among.
  package static let sizes = 3...20

  /// How many hosts the seed has: three to seven, or eight to twenty with every sixteenth seed; all sizes in a range
  /// are equally likely.
  ///
  /// Most protocol bugs show up with few nodes. Others need many (leaves that some nodes miss, helpers and
  /// confirmations to choose from, pages of several buckets), but a few large trials are enough to find them. A cluster
  /// of twenty takes thirteen times as long as one of five: a large cluster in every sixteenth trial makes a sweep a
  /// third longer, and one in every eighth would double that cost.
  package static func hosts(of seed: UInt64) -> Int {
    seed.isMultiple(of: 16) ? 8 + Int(seed / 16 % 13) : 3 + Int(seed % 5)
  }

  /// How these trials settled too slowly, in words; nil if they did not, or if there are too few to say so.
  ///
  /// - Parameter faults: how long each trial had faults: longer faults leave more to repair.
  package func slowness(after faults: Duration) -> String? {
    guard settling.count >= TrialSweep.enough else { return nil }
    let ofLong = settling.count < TrialSweep.many ? TrialSweep.pace : TrialSweep.paceOfMany
    let pace = faults <= .seconds(10) ? TrialSweep.paceAfterShortFaults : ofLong
    let ninetyNine = settling.percentile(99)
    if settling.median > pace.median { return "median \(Distribution.short(settling.median)) s, above \(pace.median)" }
    return ninetyNine > pace.most ? "99 % \(Distribution.short(ninetyNine)) s, above \(pace.most)" : nil
  }

  /// With fewer trials, the 99th percentile is mostly noise.
  private static let enough = 200
  /// The greatest median and the greatest 99th percentile of settling in seconds, after faults of 10 s and of a minute.
  /// After short faults the median was 0.25 s and the 99th percentile 7.9 s, in 200 trials as in 1,000; after long ones
  /// 0.85 s and 18 s in 200. Settling that is twice as slow exceeds these bounds, and another draw of the same faults
  /// does not.
  private static let paceAfterShortFaults = (median: 0.4, most: 12.0)
  private static let pace = (median: 1.3, most: 30.0)
  /// Of three thousand trials with a minute of faults 99 % settled within 9.3 s, and half within 0.7 s.
  private static let paceOfMany = (median: 1.3, most: 16.0)
  private static let many = 1_000

  /// Runs one more trial and counts it.
  package mutating func run(_ trial: Trial) { count(trial, trial.run()) }

  /// Counts the outcome of a trial.
  package mutating func count(_ trial: Trial, _ outcome: Trial.Summary) {
    trials += 1
    steps += outcome.trace.steps
    tally.add(outcome.tally)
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

  /// Adds the totals of other trials.
  package mutating func add(_ other: TrialSweep) {
    trials += other.trials
    steps += other.steps
    tally.add(other.tally)
    hash &+= other.hash
    time += other.time
    nodeTime += other.nodeTime
    settling.add(other.settling)
    for index in faults.indices { faults[index] += other.faults[index] }
    broken = (broken + other.broken).sorted { $0.seed < $1.seed }
  }
}
