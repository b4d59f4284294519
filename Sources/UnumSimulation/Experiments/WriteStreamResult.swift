// Writes in a stream: one client writes at a fixed rate, each time on a random node.
//
// One write at a time shows how fast a write travels. A stream shows whether it arrives before the next one starts. If
// it does not, the next write is made without knowing of it, and one of the two is lost.

package import UnumCore

/// The result of a stream of writes.
package struct WriteStreamResult: Sendable {
  /// Writes that nodes accepted.
  package var accepted = 0
  /// The writes that a concurrent write replaced: all accepted writes, minus the rise of the generation.
  package var lost = 0
  /// Writes that nodes count as overwritten, and those of which they cannot tell.
  package var overwritten = 0
  package var unknown = 0
  /// The time from a write until all nodes hold it or a newer one, in milliseconds.
  package var convergence = Distribution()
  /// Writes that had not reached all nodes when the wait was over.
  package var unfinished = 0
  /// The traffic of one node per second.
  package var sent = Traffic.Rate()

  package init() {}

  package var lostShare: Double { Double(lost) / Double(max(1, accepted)) }

  /// How long to wait for the last write. Probes and pulls repair whatever they can within seconds.
  private static let timeLimit: Duration = .seconds(5)

  /// Writes `rate` times a second, evenly spaced, on random nodes of a quiet cluster, and waits for the last write.
  package static func run(
    on cluster: inout Cluster, writes: Int, perSecond rate: Double, using generator: inout Generator
  ) -> WriteStreamResult {
    var stream = WriteStreamResult()
    let running = cluster.running
    guard let first = running.first, writes > 0, rate > 0 else { return stream }
    let start = cluster.time
    let generation = cluster.stamp(of: first).generation
    let sent = cluster.sent
    let told = cluster.reportedLosses
    cluster.publications = []
    var made: [(stamp: Stamp, time: Instant)] = []
    for number in 0..<writes {
      cluster.run(until: start + .microseconds(Int64(Double(number) * 1_000_000 / rate)))
      let host = generator.pick(running)
      // Values are distinct, or two writes of one generation would make the same stamp.
      cluster.perform(.set(host, Int64(1_000_000 + number)))
      made.append((cluster.stamp(of: host), cluster.time))
    }
    let seconds = (cluster.time - start).inSeconds
    if seconds > 0 { stream.sent = (cluster.sent - sent).divided(by: Double(running.count) * seconds) }
    cluster.run(until: cluster.time + timeLimit) { cluster in
      running.allSatisfy { cluster.stamp(of: $0) == cluster.stamp(of: running[0]) }
    }
    // If a run broke a rule, its generation says nothing, and nobody will use the run.
    guard cluster.violation == nil else { return stream }
    stream.accepted = writes
    stream.lost = writes - Int(cluster.stamp(of: first).generation - generation)
    stream.overwritten = cluster.reportedLosses.overwritten - told.overwritten
    stream.unknown = cluster.reportedLosses.unknown - told.unknown
    stream.measure(made, cluster.publications ?? [], running)
    cluster.publications = nil
    return stream
  }

  /// Finds for each write when the last node had it. Both lists are in order of time, and on each node stamps grow.
  private mutating func measure(
    _ made: [(stamp: Stamp, time: Instant)], _ publications: [StampAdoption], _ running: [Int]
  ) {
    var last = [Instant?](repeating: made[0].time, count: made.count)
    for host in running {
      let own = publications.filter { $0.host == host }
      // When the host adopted each write's stamp or a greater one, in the order of stamps.
      let order = made.indices.sorted { made[$0].stamp < made[$1].stamp }
      var next = 0
      for write in order {
        while next < own.count, own[next].stamp < made[write].stamp { next += 1 }
        guard next < own.count, let before = last[write] else {
          last[write] = nil
          continue
        }
        last[write] = max(before, own[next].time)
      }
    }
    for (write, time) in zip(made, last) {
      guard let time else {
        unfinished += 1
        continue
      }
      convergence.add(max(time - write.time, .zero).inSeconds * 1000)
    }
  }
}
