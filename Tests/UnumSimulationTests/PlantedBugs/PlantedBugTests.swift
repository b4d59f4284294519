// Checks the checkers: each planted bug is found by the rule it breaks, for each rule there is a bug that no other rule
// finds, and without bugs the same seeds break nothing.

import Testing
import UnumCore
import UnumSimulation

/// The result of searching for seeds with which a bug breaks its rule.
private struct Finding: Sendable {
  /// Three independent searches start at these seeds.
  private static let firstSeeds: [UInt64] = [1, 1001, 2001]
  private static let maximumAttempts: UInt64 = 60

  let bug: PlantedBug
  /// How many seeds each successful search took.
  private(set) var attempts: [UInt64] = []
  /// The trial with which each successful search ended.
  private(set) var failingTrials: [Trial] = []
  /// The violations of other rules during the searches.
  private(set) var otherViolations: [String] = []
  /// What the first failing trial breaks when the bug's rule is ignored. Checked only for `breaksNoOtherRule`.
  private(set) var violationWithoutRule: ViolationError?

  init(searchingFor bug: PlantedBug) {
    self.bug = bug
    for firstSeed in Self.firstSeeds {
      guard let trial = search(from: firstSeed) else { break }
      attempts.append(trial.seed - firstSeed + 1)
      failingTrials.append(trial)
    }
    if bug.breaksNoOtherRule, let trial = failingTrials.first {
      // Ignore `stormsEnd` too, because nodes that never agree also never stop sending.
      violationWithoutRule = trial.run(mutation: bug.makeMutation(), ignoring: [bug.rule, .stormsEnd]).violation
    }
  }

  /// Nil unless all searches succeeded.
  var medianAttempts: UInt64? {
    guard attempts.count == Self.firstSeeds.count else { return nil }
    return attempts.sorted()[attempts.count / 2]
  }

  private mutating func search(from firstSeed: UInt64) -> Trial? {
    for seed in firstSeed..<firstSeed + Self.maximumAttempts {
      let trial = bug.trial(seed)
      guard let violation = trial.run(mutation: bug.makeMutation()).violation else { continue }
      if violation.rule == bug.rule { return trial }
      otherViolations.append("seed \(seed): \(violation)")
    }
    return nil
  }
}

@Suite(.long, .simulationThreads) struct PlantedBugTests {
  @Test func `each planted bug is found by its rule, and the same seeds without it break nothing`() async {
    let findings = await Parallel.map(PlantedBug.all) { Finding(searchingFor: $0) }

    print(table(of: findings))
    for finding in findings {
      let name = "\(finding.bug.name) (\(finding.bug.rule))"
      let details = "found after \(finding.attempts) seeds; other violations: \(finding.otherViolations)"
      #expect(finding.medianAttempts != nil, "\(name): \(details)")
      #expect(finding.violationWithoutRule == nil, "\(name): \(details)")
    }
    await expectPassWithoutBugs(findings.flatMap(\.failingTrials))
  }

  private func expectPassWithoutBugs(_ trials: [Trial]) async {
    // Many bugs show in the same trial, which needs to run only once.
    let groups = Dictionary(grouping: trials) { "\($0.seed) \($0.kinds) \($0.faults)" }
    let distinctTrials = groups.values.compactMap(\.first)
    let violations = await Parallel.map(distinctTrials) { $0.run().violation }
    for (trial, violation) in zip(distinctTrials, violations) {
      #expect(violation == nil, "seed \(trial.seed) of \(trial.kinds)")
    }
  }

  private func table(of findings: [Finding]) -> String {
    var lines = ["| planted bug | found by | seeds (median) |", "|---|---|---|"]
    for finding in findings {
      let median = finding.medianAttempts?.description ?? "not found"
      let remark = finding.bug.breaksNoOtherRule ? "" : ", perhaps others too"
      lines.append("| \(finding.bug.name) | \(finding.bug.rule.rawValue)\(remark) | \(median) |")
    }
    return lines.joined(separator: "\n")
  }

  @Test func `there are at least thirty bugs, with distinct names`() {
    let names = PlantedBug.all.map(\.name)
    #expect(names.count >= 30)
    #expect(Set(names).count == names.count)
  }

  @Test func `each rule has a bug that no other rule finds`() {
    let coveredRules = PlantedBug.all.filter(\.breaksNoOtherRule).map(\.rule)
    for rule in ViolationError.Rule.allCases {
      #expect(coveredRules.contains(rule))
    }
  }
}
