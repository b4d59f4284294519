// Measures how long clients wait for a majority of copies, and checks that joins do not hold them up.

internal import UnumCore

enum MajorityWaits {
  /// The host that takes the writes. It is not the seed, so it learns of newcomers as most members do.
  private static let writer = 1
  private static let joinInterval: Duration = .milliseconds(500)
  /// Writes are 100 ms further apart than joins, so that they fall into every phase of a join.
  private static let writeCount = 6
  private static let writeInterval: Duration = .milliseconds(600)
  /// The timeout of a wait: several times what ten thousand members need.
  private static let timeout: Duration = .seconds(10)
  /// A wait below this time always passes the check: in a small cluster, waits are so short that one lost ping makes
  /// them several times longer.
  private static let negligibleWait: Duration = .milliseconds(100)

  /// The most nodes that join, if every wait times out.
  static let maximumJoins = writeCount * (Int(timeout / joinInterval) + 1)

  /// The longest wait while nodes join. It is a violation if that is over twice `usual`, the wait without joins.
  static func measureLongestWaitDuringJoins(in cluster: inout Cluster, usual: Duration) -> Duration {
    let waited = measureLongestWait(in: &cluster, firstJoin: cluster.time)
    if waited > max(usual * 2, negligibleWait) {
      cluster.recordViolation(
        .majorityIsReached, on: writer, "waits \(waited) while nodes join, and otherwise \(usual)")
    }
    return waited
  }

  /// Makes a few writes, one after another, and returns the longest wait for a majority. From `firstJoin` on, a new
  /// node joins every `joinInterval`. By default none joins.
  static func measureLongestWait(in cluster: inout Cluster, firstJoin: Instant = .distantFuture) -> Duration {
    var nextJoin = firstJoin
    var maximum = Duration.zero
    for _ in 0..<writeCount {
      let nextWrite = cluster.time + writeInterval
      cluster.lastReceipt = nil
      cluster.perform(.write(writer, Write(.set(1)).waiting(for: .majority, within: timeout)))
      while cluster.violation == nil {
        let isWaitOver = cluster.lastReceipt != nil
        if isWaitOver, cluster.time >= nextWrite { break }
        if nextJoin <= cluster.time {
          let newcomer = cluster.addHost(seeds: [[0]], settings: cluster.hosts[writer].settings)
          cluster.perform(.start(newcomer))
          nextJoin = cluster.time + joinInterval
        }
        cluster.run(for: .milliseconds(10))
      }
      if cluster.lastReceipt?.outcome != .copied {
        cluster.recordViolation(.majorityIsReached, on: writer, "gets no majority")
      }
      maximum = max(maximum, cluster.lastReceipt?.waited ?? timeout)
    }
    return maximum
  }
}
