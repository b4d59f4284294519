// How long it takes until all agree again, as a distribution over fixed seeds. Time is virtual, so the figures are
// exact, and a protocol that is twice as slow fails.
//
// Random trials also bound this time (see `TrialTotals.slowness`), but they mix many faults, so a slow trial can have
// many causes. Here each figure has only one cause.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct SettlingTests {
  /// Why the nodes disagree.
  enum Cause: Sendable {
    /// Two sides that declared each other dead, each with its own write, meet again through their address books.
    case heal
    /// A node that vanishes with its machine is found by a probe and a suspicion.
    case vanish
  }

  private static var doubledTimers: Settings {
    var settings = Settings()
    settings.contactInterval *= 2
    settings.period *= 2
    settings.suspicionMinimum *= 2
    settings.suspicionMaximum *= 2
    return settings
  }

  private static func settlingTime(after cause: Cause, seed: UInt64, settings: Settings) -> Duration? {
    // The seed chooses a size from 3 to 7, and a host other than host 0. That host vanishes, or is the first host on
    // the far side of the partition.
    let count = 3 + Int(seed % 5)
    let host = 1 + Int(seed / 5) % (count - 1)
    var cluster = Cluster(seed: seed)
    cluster.startHosts(count, settings: settings)
    cluster.run(for: .seconds(10))
    switch cause {
    case .vanish: cluster.perform(.vanish(host))
    case .heal:
      cluster.partition(Array(0..<host), Array(host..<count))
      // Each seed heals at a different moment within two seconds. The factor only scatters the seeds.
      let jitter = Duration.milliseconds(seed * 37 % 2000)
      cluster.run(for: .seconds(10) + jitter)
      cluster.write(1, on: 0)
      cluster.write(2, on: count - 1)
      cluster.run(for: .seconds(1))
      cluster.heal()
    }
    return cluster.settle(within: .seconds(60))
  }

  private static func settlingSeconds(after cause: Cause, settings: Settings) async -> Distribution {
    let seeds: [UInt64] = Array(1...150)
    let times = await Parallel.map(seeds) { settlingTime(after: cause, seed: $0, settings: settings) }
    var seconds = Distribution()
    for time in times { seconds.add(time?.inSeconds ?? .infinity) }
    return seconds
  }

  @Test(arguments: [
    (cause: Cause.heal, medianLimit: 0.3, tailLimit: 1.2),
    (cause: Cause.vanish, medianLimit: 1.3, tailLimit: 2.2),
  ])
  func `clusters settle within limits that doubled timers would miss`(
    cause: Cause, medianLimit: Double, tailLimit: Double
  ) async {
    let normal = await Self.settlingSeconds(after: cause, settings: Settings())
    let slow = await Self.settlingSeconds(after: cause, settings: Self.doubledTimers)

    print("\(cause), as it is: \(normal)")
    print("\(cause), with timers twice as slow: \(slow)")
    #expect(normal.median <= medianLimit)
    #expect(normal.percentile(99) <= tailLimit)
    #expect(slow.median > medianLimit)
    #expect(slow.percentile(99) > tailLimit)
  }
}
