// Waits that fail the test if a cluster does not converge in time.

import Testing
import UnumCore
import UnumSimulation

extension Cluster {
  /// Runs until the cluster has converged, and returns the time taken. Throws on a timeout or any other broken rule.
  @discardableResult
  mutating func requireConvergence(within timeout: Duration) throws -> Duration {
    let duration = settle(within: timeout)
    try check()
    return try #require(duration)
  }

  /// Runs until every host is running and lists all others, and returns the time taken.
  mutating func expectAllAcquainted(within timeout: Duration, sourceLocation: SourceLocation = #_sourceLocation)
    -> Duration
  {
    let start = time
    let areAllAcquainted = run(until: start + timeout) { cluster in
      guard cluster.running.count == cluster.hosts.count else { return false }
      return cluster.isAcquainted
    }
    let listLengths = running.map { activeMembers(of: $0) }
    #expect(areAllAcquainted, "the nodes list \(listLengths) members", sourceLocation: sourceLocation)
    #expect(violation == nil, sourceLocation: sourceLocation)
    return time - start
  }
}
