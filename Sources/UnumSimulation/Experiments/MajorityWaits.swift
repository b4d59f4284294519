// Measures how long clients wait for a majority of copies, and checks that joins do not hold them up.

internal import UnumCore

enum MajorityWaits {
  /// The host that takes the writes. It is not the seed, so it learns of newcomers as most members do.
  private static let writer = 1
  private static let joinInterval: Duration = .milliseconds(500)
  /// So many writes, at least so far apart, meet the joins in every phase.
  private static let writes = 6
  private static let writeInterval: Duration = .milliseconds(600)
  /// Several times what ten thousand members need.
  private static let timeout: Duration = .seconds(10)
  /// A wait this short is never too long: in a small cluster, one lost ping multiplies it.
  private static let negligible: Duration = .milliseconds(100)

  /// The most nodes that join, if every wait times out.
  static let mostJoins = writes * (Int(timeout / joinInterval) + 1)

  /// The longest wait while nodes join. More than twice the usual time breaks a rule.
  static func longestDuringJoins(in cluster: inout Cluster, usual: Duration) -> Duration {
    let waited = longest(in: &cluster, firstJoin: cluster.time)
    if waited > max(usual * 2, negligible) {
      cluster.breaks(.majorityIsReached, writer, "waits \(waited) while nodes join, and otherwise \(usual)")
    }
    return waited
  }

  /// Makes a few writes, one after another, and returns the longest wait.
  static func longest(in cluster: inout Cluster, firstJoin: Instant = .distantFuture) -> Duration {
    var nextJoin = firstJoin
    var longest = Duration.zero
    for _ in 0..<writes {
      let nextWrite = cluster.time + writeInterval
      cluster.lastReceipt = nil
      cluster.perform(.set(writer, 1))
      cluster.awaitCopies(.majority, on: writer, within: timeout)
      while cluster.violation == nil, cluster.lastReceipt == nil || cluster.time < nextWrite {
        if nextJoin <= cluster.time {
          cluster.perform(.start(cluster.addHost(seeds: [[0]], settings: cluster.hosts[writer].settings)))
          nextJoin = cluster.time + joinInterval
        }
        cluster.run(for: .milliseconds(10))
      }
      if cluster.lastReceipt?.outcome != .copied { cluster.breaks(.majorityIsReached, writer, "gets no majority") }
      longest = max(longest, cluster.lastReceipt?.waited ?? timeout)
    }
    return longest
  }
}
