// Bugs that somebody might write, each with the rule that must find it.
//
// A planted bug changes what goes into a node and what comes out of it, so that the core need not change. Any real bug
// in the core would show at this boundary too. `Mutation+Planting.swift` has the tools for writing one.

import UnumCore
import UnumSimulation

/// One bug.
struct PlantedBug: Sendable {
  /// The mistake in the code.
  var name: String
  /// The rule that finds it.
  var rule: ViolationError.Rule
  /// The faults and the load that expose it.
  var kinds: [FaultKind]
  /// How long the faults last.
  var faults: Duration
  /// The hosts that have a disk.
  var disks: [Int]
  /// Whether nodes forget the dead within seconds, and the trial waits for that.
  var forgetsDead: Bool
  /// Whether the hosts take only encrypted datagrams.
  var isEncrypted: Bool
  /// Whether the nodes are told the cluster's size (`--size`), which defines a majority.
  var hasSize: Bool
  /// Who votes; nil without voters.
  var roles: ConsensusRoles?
  /// Whether no other rule finds the bug.
  var breaksNoOtherRule: Bool
  /// Makes a fresh mutation for each run, because bugs have state.
  var makeMutation: @Sendable () -> Mutation

  init(
    _ name: String, breaks rule: ViolationError.Rule, noOtherRule: Bool = false,
    under kinds: [FaultKind] = [.writes, .notifies], for faults: Duration = .seconds(8),
    forgetsDead: Bool = false, onDisk: Bool = false, isEncrypted: Bool = false, hasSize: Bool = false,
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) {
    self.name = name
    self.rule = rule
    self.kinds = kinds
    self.faults = faults
    self.forgetsDead = forgetsDead
    self.isEncrypted = isEncrypted
    self.hasSize = hasSize
    disks = onDisk ? [PlantedBug.host] : []
    breaksNoOtherRule = noOtherRule
    makeMutation = {
      var mutation = Mutation()
      plant(&mutation)
      return mutation
    }
  }

  /// The trial for a seed.
  func trial(_ seed: UInt64) -> Trial {
    var trial = Trial(seed: seed, hosts: PlantedBug.hosts, kinds: kinds, faults: faults)
    // The timeout for convergence is computed from these settings. Keep it short, because many bugs use it up.
    trial.settings.pullBackoff = .seconds(3)
    trial.settings.contactInterval = .milliseconds(500)
    trial.settings.maximumLocalHealth = 2
    trial.disks = disks
    trial.roles = roles
    trial.writesSwitch = rule == .laterWriteWins || rule == .waitsAreTrue
    if isEncrypted { trial.keys = KeyRing([.first]) }
    if hasSize { trial.settings.size = PlantedBug.hosts }
    if forgetsDead { trial.settings.tombstoneLifetime = .seconds(5) }
    return trial
  }

  static let hosts = 4
  /// The host that has the bug, unless all hosts have it.
  static let host = 2
  static let address = Host.address(inSlot: host)
  static let all: [PlantedBug] =
    ValueBugs.all + DiskBugs.all + DatagramBugs.all + MemberBugs.all + VoterBugs.all + TimerBugs.all + StartBugs.all
}
