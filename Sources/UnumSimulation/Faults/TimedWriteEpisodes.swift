internal import UnumCore

/// Plans timed and forced writes, and changes of single bits, which only voters take. Timers are short, so that many
/// end before other load overwrites them.
enum TimedWriteEpisodes {
  static func plan(hasVoters: Bool, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 1, lasting: 1) { episodes, begin, _ in
      let isTimed = episodes.generator.chance(0.8)
      guard isTimed else {
        episodes.addWrite(episodes.randomBitChange(), hasVoters: hasVoters, at: begin)
        return
      }
      let duration = episodes.randomDuration(hasVoters: hasVoters)
      let value = Int64(episodes.generator.below(1000))
      episodes.addWrite(episodes.randomTimedWrite(value, for: duration), hasVoters: hasVoters, at: begin)
      // Sometimes another node gets a write at the same moment, which differs only in its timer.
      if episodes.generator.chance(0.15) {
        episodes.addWrite(episodes.randomTimedWrite(value, for: .seconds(1)), hasVoters: hasVoters, at: begin)
      }
      // Half of the timed writes are followed by another write, while the timer runs or just as it ends.
      guard episodes.generator.chance(0.5) else { return }
      let changes = [
        episodes.randomTimedWrite(value, for: duration), .set(value + 1),
        episodes.randomBitChange(),
      ]
      let change = episodes.generator.pick(changes)
      let wait = episodes.randomWait(within: duration)
      episodes.addWrite(change, hasVoters: hasVoters, at: begin + wait)
    }
  }

  /// Plans forced writes, which matter only to a node that is not ready. Voters have no use for them.
  static func planForced(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 2, lasting: 1) { episodes, begin, _ in
      let value = Int64(episodes.generator.below(1000))
      let changes = [.set(value), .set(value + 1), episodes.randomTimedWrite(value, for: .seconds(1))]
      let change = episodes.generator.pick(changes)
      // A tool may force the same write on several hosts at once, and one of them may get another write.
      let hostCount = episodes.generator.pick([1, 1, 2, 4])
      for _ in 0..<hostCount {
        let host = episodes.randomHost()
        let time = begin + .microseconds(episodes.generator.below(3000))
        let changeForHost = episodes.generator.chance(0.8) ? change : episodes.generator.pick(changes)
        let write = Write(changeForHost, isForced: true)
        episodes.add(.write(host, episodes.generator.either(write, or: write.waiting(for: .majority))), at: time)
      }
    }
  }
}

extension EpisodeGenerator {
  /// A timer's duration. Without voters, a few timers outlast the trial. With voters, every timer must end, because the
  /// trial's final checks use `add`, which is refused while a timer runs.
  fileprivate mutating func randomDuration(hasVoters: Bool) -> Duration {
    if !hasVoters, generator.chance(0.05) { return Stamp.Timer.durations.upperBound }
    let spread = generator.pick([1, 1000, 7000])
    return .seconds(1) + .milliseconds(generator.below(spread))
  }

  /// A random wait that ends while a timer of this duration runs, or within two milliseconds of the timer's end.
  fileprivate mutating func randomWait(within duration: Duration) -> Duration {
    if generator.chance(0.4) { return duration + .microseconds(generator.number(in: -2000..<2000)) }
    return generator.duration(below: duration)
  }

  fileprivate mutating func randomTimedWrite(_ value: Int64, for duration: Duration) -> Write.Change {
    let then = generator.chance(0.5) ? nil : Int64(generator.below(3))
    return .setTimed(value, for: duration, then: then)
  }

  /// A change of a random bit, among those that keep the value positive and far from an overflow.
  fileprivate mutating func randomBitChange() -> Write.Change {
    .setBit(generator.number(in: 40..<44), to: generator.chance(0.5))
  }

  fileprivate mutating func addWrite(_ change: Write.Change, hasVoters: Bool, at time: Instant) {
    guard time < end else { return }
    let host = randomHost()
    let condition: OperationCondition? = generator.chance(0.2) ? .shown : nil
    if hasVoters {
      add(.operate(host, change, if: condition), at: time)
    } else {
      let write = Write(change)
      add(.write(host, generator.chance(0.1) ? write.waiting(for: .majority) : write), at: time)
    }
  }
}
