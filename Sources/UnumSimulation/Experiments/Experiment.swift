// Builds a cluster, lets it come up, and passes it to a measurement. The measurements are in extensions of this type.
// If a rule is broken meanwhile, the violation is thrown, because the figures of such a run would mean nothing.

package import UnumCore

/// A cluster to be measured.
package struct Experiment: Sendable {
  package var configuration: ClusterConfiguration

  package init(
    hosts: Int, conditions: NetworkConditions = .lan, settings: Settings = Settings(), seed: UInt64 = 1
  ) {
    configuration = ClusterConfiguration(seed: seed, hosts: hosts)
    configuration.conditions = conditions
    configuration.settings = settings
    // Turn off the periodic reports. Nobody reads them here, and they are most of a quiet node's work.
    configuration.settings.reportInterval = .zero
  }

  package var hosts: Int { configuration.seeds.count }
  package var settings: Settings { configuration.settings }

  /// A cluster whose processes have all just started.
  package func started() -> Cluster { Cluster(configuration) }

  /// A cluster that has come up and been quiet for a while.
  package func settled() -> Cluster {
    var cluster = started()
    cluster.run(for: .seconds(3))
    cluster.settle(within: Experiment.timeLimit)
    cluster.run(for: .seconds(10))
    return cluster
  }

  /// Measures a settled cluster once.
  package func measure<Result>(_ body: (inout Cluster) -> Result) throws(ViolationError) -> Result {
    try measure(settled(), body)
  }

  /// Measures a cluster once.
  package func measure<Result>(
    _ cluster: consuming Cluster, _ body: (inout Cluster) -> Result
  ) throws(ViolationError) -> Result {
    let result = body(&cluster)
    try cluster.check()
    return result
  }

  /// Measures one settled cluster this many times, each time on a random host after a random `gap` in milliseconds.
  /// `body` returns nil if the measured event did not happen.
  func repeated(
    _ times: Int, gapInMilliseconds gap: Range<Int>, _ body: (inout Cluster, _ host: Int, _ number: Int) -> Duration?
  ) throws(ViolationError) -> Distribution {
    var generator = self.generator
    return try measure { cluster in
      var durations = Distribution()
      for number in 0..<times where cluster.violation == nil {
        cluster.run(for: .milliseconds(gap.lowerBound + generator.below(gap.count)))
        let host = generator.below(hosts)
        let duration = body(&cluster, host, number)
        if let duration { durations.add(duration.inSeconds) }
      }
      return durations
    }
  }

  /// The generator that draws hosts and gaps.
  var generator: Generator { Generator(seed: configuration.seed, for: "measurement") }

  /// The longest wait for a cluster to settle before it is measured.
  static let timeLimit: Duration = .seconds(120)
}
