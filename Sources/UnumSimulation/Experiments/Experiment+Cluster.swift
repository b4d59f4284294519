// Measures how fast a write spreads, how fast a partition heals, and what an idle node sends.

internal import UnumCore

extension Experiment {
  /// The time from a write on one node until all nodes hold it, measured this many times.
  package func writes(_ times: Int) throws(ViolationError) -> Distribution {
    try repeated(times, gapInMilliseconds: 1000..<2000) { cluster, host, number in
      let start = cluster.time
      cluster.perform(.set(host, Int64(number)))
      let stamp = cluster.stamp(of: host)
      let isDone = cluster.run(until: start + .seconds(60)) { cluster in
        cluster.hosts.indices.allSatisfy { cluster.stamp(of: $0) >= stamp }
      }
      guard isDone else { return nil }
      return cluster.time - start
    }
  }

  /// Writes this many times, at this rate per second.
  package func stream(_ writes: Int, perSecond rate: Double) throws(ViolationError) -> WriteStreamResult {
    var generator = self.generator
    return try measure { cluster in
      WriteStreamResult.run(on: &cluster, writes: writes, perSecond: rate, using: &generator)
    }
  }

  /// Counts the writes that nodes wrongly report as lost. The nodes take turns to write, `gap` apart. Each write is
  /// made on top of the one before, so none is really lost.
  package func falseLosses(of writes: Int, apart gap: Duration) throws(ViolationError) -> Int {
    try measure { cluster in
      let start = cluster.time
      for number in 0..<writes {
        cluster.perform(.set(number % hosts, Int64(number)))
        cluster.run(until: start + gap * (number + 1))
      }
      cluster.run(for: .seconds(2))
      return cluster.reportedLosses.overwritten + cluster.reportedLosses.unknown
    }
  }

  /// The traffic of one node per second in an idle cluster.
  package func idleTraffic(for duration: Duration) throws(ViolationError) -> Traffic.Rate {
    try measure { cluster in
      let before = cluster.sent
      cluster.run(for: duration)
      return (cluster.sent - before).divided(by: Double(hosts) * duration.inSeconds)
    }
  }

  /// How long a cluster takes to converge after it was split in halves for this time.
  package func heal(after duration: Duration) throws(ViolationError) -> Duration {
    try measure { cluster in
      let firstHalf = Array(0..<hosts / 2)
      let secondHalf = Array(hosts / 2..<hosts)
      cluster.perform(.impair(FaultID(1), Impairment.partition([firstHalf, secondHalf])))
      cluster.run(for: duration / 2)
      cluster.perform(.set(0, 1))
      cluster.perform(.set(hosts - 1, 2))
      cluster.run(for: duration / 2)
      cluster.perform(.end(FaultID(1)))
      // If the cluster does not settle, `measure` throws, so the zero is never used.
      return cluster.settle(within: .seconds(600)) ?? .zero
    }
  }
}
