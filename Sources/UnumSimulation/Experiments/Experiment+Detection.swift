// How fast nodes detect failures, and how often they raise false alarms.

internal import UnumCore

extension Experiment {
  /// The kind of failure.
  package enum FailureKind: Sendable {
    /// A process. Its machine closes its connections and refuses new ones.
    case process
    /// A machine, or the path to it. Its peers get no signal.
    case machine
  }

  /// The time from the end of a process or a machine until all nodes list it as dead, measured this many times.
  package func detectionTimes(of failure: FailureKind, count times: Int) throws(ViolationError) -> Distribution {
    try repeated(times, gapInMilliseconds: 5000..<7000) { cluster, host, _ in
      let duration = detectionTime(of: host, failure, in: &cluster, within: Experiment.timeLimit)
      cluster.run(for: .seconds(1))
      cluster.perform(.start(host))
      cluster.run(for: .seconds(3))
      cluster.settle(within: Experiment.timeLimit)
      return duration
    }
  }

  /// Pauses a process, and later lets its machine vanish. Returns how long all others take to mark it dead.
  package func detectionTime(afterPauseOf pause: Duration, quietFor quiet: Duration) throws(ViolationError) -> Duration?
  {
    try measure { cluster in
      cluster.perform(.pause(1))
      cluster.run(for: pause)
      cluster.perform(.resume(1))
      cluster.settle(within: .seconds(600))
      cluster.run(for: quiet)
      return detectionTime(of: 1, .machine, in: &cluster, within: .seconds(300))
    }
  }

  /// Ends a process or a machine. Returns how long all others take to mark it dead; nil if the bound passes first.
  private func detectionTime(
    of host: Int, _ failure: FailureKind, in cluster: inout Cluster, within bound: Duration
  ) -> Duration? {
    let start = cluster.time
    let expectedDeaths = cluster.membershipLog.trueDeaths + hosts - 1
    switch failure {
    case .process: cluster.perform(.crash(host))
    case .machine: cluster.perform(.vanish(host))
    }
    let isDetected = cluster.run(until: start + bound) { $0.membershipLog.trueDeaths >= expectedDeaths }
    guard isDetected else { return nil }
    return cluster.time - start
  }

  /// Counts how often running members are marked suspect and dead while the cluster idles for this long.
  package func falseAlarms(for duration: Duration) throws(ViolationError) -> FalseAlarms {
    try measure { cluster in
      let before = cluster.membershipLog.falseAlarms
      cluster.run(for: duration)
      return cluster.membershipLog.falseAlarms - before
    }
  }

  /// How long a node that was cut off from all others takes to mark them all dead.
  package func isolation() throws(ViolationError) -> Duration? {
    try measure { cluster in
      cluster.perform(.impair(FaultID(1), Impairment.partition([[0], Array(1..<hosts)])))
      let start = cluster.time
      let isAlone = cluster.run(until: start + .seconds(300)) { $0.activeMembers(of: 0) == 1 }
      guard isAlone else { return nil }
      return cluster.time - start
    }
  }

  /// The effects of pausing one process.
  package struct PauseOutcome: Sendable {
    /// How many of the others marked the paused process dead.
    package var calledDead = 0
    /// The time from the end of the pause until the cluster has converged.
    package var recoveryTime = Duration.zero
    /// How often the other members were marked suspect, and dead, from the pause until 15 s after convergence.
    package var othersSuspected = 0
    package var othersCalledDead = 0

    package init() {}
  }

  /// Pauses one process for this long.
  package func pause(for duration: Duration) throws(ViolationError) -> PauseOutcome {
    try measure { cluster in
      let address = cluster.hosts[1].address
      let changesBefore = cluster.membershipLog.changes.count
      cluster.perform(.pause(1))
      cluster.run(for: duration)
      cluster.perform(.resume(1))
      var outcome = PauseOutcome()
      outcome.recoveryTime = cluster.settle(within: .seconds(600)) ?? .zero
      cluster.run(for: .seconds(15))
      for change in cluster.membershipLog.changes[changesBefore...] {
        let isAboutPausedHost = change.address == address
        switch change.to {
        case .dead where isAboutPausedHost: outcome.calledDead += 1
        case .dead: outcome.othersCalledDead += 1
        case .suspect where !isAboutPausedHost: outcome.othersSuspected += 1
        default: break
        }
      }
      return outcome
    }
  }
}
