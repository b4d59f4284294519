// Writes in a stream: one client writes at a fixed rate, each time on a random node or always on the same one.
//
// One write at a time shows how fast a write travels. A stream shows whether it arrives before the next one starts. If
// it does not, the next write still wins, but its node has served an old value until then.

package import UnumCore

/// The result of a stream of writes.
package struct WriteStreamResult: Sendable {
  /// Writes that nodes accepted.
  package var accepted = 0
  /// The writes whose node did not hold the previous write yet.
  package var uninformed = 0
  /// Writes that nodes count as overwritten, and writes whose fate the nodes do not know.
  package var overwritten = 0
  package var unknown = 0
  /// The time from a write until all nodes hold it or a newer one, in milliseconds.
  package var convergence = Distribution()
  /// The time from the last write until all nodes hold the same stamp.
  package var timeToAgree = Duration.zero
  /// Writes that had not reached all nodes when the wait was over.
  package var unfinished = 0
  /// The traffic of one node per second.
  package var sent = Traffic.Rate()

  package init() {}

  package var uninformedShare: Double { Double(uninformed) / Double(max(1, accepted)) }

  /// How long to wait for the last write. Probes and pulls repair whatever they can within seconds.
  private static let timeLimit: Duration = .seconds(5)

  /// Writes `rate` times a second, evenly spaced, on random nodes of a quiet cluster, and waits for the last write.
  /// - Parameter writer: the host that takes all writes instead.
  package static func run(
    on cluster: inout Cluster, writes: Int, perSecond rate: Double, at writer: Int? = nil,
    using generator: inout Generator
  ) -> WriteStreamResult {
    var result = WriteStreamResult()
    let running = cluster.running
    guard let firstHost = running.first, writes > 0, rate > 0 else { return result }
    let start = cluster.time
    let sentBefore = cluster.sent
    let lossesBefore = cluster.reportedLosses
    // Turn on the recording of each stamp that a node adopts.
    cluster.publications = []
    var acceptedWrites: [(stamp: Stamp, time: Instant)] = []
    for number in 0..<writes {
      let offset = Duration.microseconds(Int64(Double(number) * 1_000_000 / rate))
      cluster.run(until: start + offset)
      let host = writer ?? generator.pick(running)
      if let previous = acceptedWrites.last, cluster.stamp(of: host) < previous.stamp { result.uninformed += 1 }
      cluster.perform(.set(host, Int64(number % 2)))
      acceptedWrites.append((cluster.stamp(of: host), cluster.time))
    }
    let end = cluster.time
    let seconds = (end - start).inSeconds
    if seconds > 0 {
      let nodeSeconds = Double(running.count) * seconds
      result.sent = (cluster.sent - sentBefore).divided(by: nodeSeconds)
    }
    cluster.run(until: end + timeLimit) { cluster in
      running.allSatisfy { cluster.stamp(of: $0) == cluster.stamp(of: firstHost) }
    }
    // If a run broke a rule, its figures are meaningless, and the caller discards them.
    guard cluster.violation == nil else { return result }
    result.accepted = writes
    result.timeToAgree = cluster.time - end
    result.overwritten = cluster.reportedLosses.overwritten - lossesBefore.overwritten
    result.unknown = cluster.reportedLosses.unknown - lossesBefore.unknown
    result.measureConvergence(acceptedWrites, cluster.publications ?? [], running)
    cluster.publications = nil
    return result
  }

  /// Finds for each write when the last node had it. Both lists are in order of time, and on each node stamps grow.
  private mutating func measureConvergence(
    _ acceptedWrites: [(stamp: Stamp, time: Instant)], _ publications: [StampAdoption], _ running: [Int]
  ) {
    // An entry becomes nil if some host never got that write.
    var completionTimes = [Instant?](repeating: acceptedWrites[0].time, count: acceptedWrites.count)
    for host in running {
      let adoptions = publications.filter { $0.host == host }
      // Find when the host adopted each write's stamp or a greater one, in the order of stamps.
      let writesByStamp = acceptedWrites.indices.sorted { acceptedWrites[$0].stamp < acceptedWrites[$1].stamp }
      var next = 0
      for write in writesByStamp {
        while next < adoptions.count, adoptions[next].stamp < acceptedWrites[write].stamp { next += 1 }
        guard next < adoptions.count, let latestSoFar = completionTimes[write] else {
          completionTimes[write] = nil
          continue
        }
        completionTimes[write] = max(latestSoFar, adoptions[next].time)
      }
    }
    for (write, time) in zip(acceptedWrites, completionTimes) {
      guard let time else {
        unfinished += 1
        continue
      }
      convergence.add(max(time - write.time, .zero).inSeconds * 1000)
    }
  }
}
