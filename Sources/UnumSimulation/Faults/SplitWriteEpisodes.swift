internal import UnumCore

/// Plans writes on both sides of a short partition, with a client that still waits for copies when the partition heals.
/// The writes flip a switch, so the two sides often write the same value. Partitions and writes at random times
/// would rarely meet like that.
enum SplitWriteEpisodes {
  /// How long the client waits after the partition has ended: enough for two sides to find each other again.
  private static let healingTime: Duration = .seconds(3)

  static func plan(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 10, lasting: 2) { episodes, begin, end in
      let host = episodes.randomHost()
      let others = (0..<episodes.hosts).filter { $0 != host }
      guard !others.isEmpty else { return }
      let id = episodes.nextID()
      episodes.add(.impair(id, Impairment.partition([[host], others])), at: begin)
      episodes.add(.end(id), at: end)

      // The others flip the switch up to three times in the first half of the partition.
      let length = end - begin
      let flips = episodes.generator.number(in: 1...3)
      for flip in 1...flips {
        let action = Action.set(episodes.generator.pick(others), Int64(flip % 2))
        episodes.add(action, at: begin + length * flip / 8)
      }

      // If its clock steps back now, the lone host cannot compare it, and its write loses to those earlier writes.
      if episodes.generator.chance(0.8) {
        episodes.add(.turnClock(host, by: .zero - length), at: begin)
        episodes.add(.turnClock(host, by: length), at: end)
      }
      let writeTime = begin + length / 2
      let waitEnd = min(end + healingTime, episodes.end + Write.usualWait)
      let goal: CopyGoal = episodes.generator.pick([.majority, .all, .count(2)])
      // Only a write that differs from the last flip can be lost.
      let value = episodes.generator.chance(0.8) ? (flips + 1) % 2 : flips % 2
      let write = Write(.set(Int64(value))).waiting(for: goal, within: waitEnd - writeTime)
      episodes.add(.write(host, write), at: writeTime)
    }
  }
}
