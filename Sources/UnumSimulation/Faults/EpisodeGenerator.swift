internal import UnumCore

/// Draws the episodes of one kind of fault, with a generator of its own: when each begins and ends, and its actions.
struct EpisodeGenerator {
  let hosts: Int
  /// When all faults have ended.
  let end: Instant
  var generator: Generator
  /// The planned actions, not sorted by time.
  private(set) var planned: [(time: Instant, action: Action)] = []
  /// How many episodes were drawn.
  private(set) var count = 0
  private let kind: Int
  private let start: Instant
  /// The mean gap between two episodes, in percent of the usual one.
  private let gapPercent: Int64
  private var named = 0

  init(of kind: FaultKind, seed: UInt64, hosts: Int, from start: Instant, to end: Instant, drawsRate: Bool) {
    self.hosts = hosts
    self.start = start
    self.end = end
    self.kind = FaultKind.allCases.firstIndex(of: kind) ?? 0
    generator = Generator(seed: seed, for: kind.rawValue)
    var rate = Generator(seed: seed, for: kind.rawValue + " rate")
    gapPercent = drawsRate ? 25 + Int64(rate.below(176)) : 100
  }

  /// Draws episodes one after another. Each has a gap and a length between zero and twice the given mean, in seconds;
  /// the rate scales the gap.
  mutating func plan(
    every gap: Int64, lasting length: Int64, _ plan: (inout EpisodeGenerator, Instant, Instant) -> Void
  ) {
    var time = start
    while true {
      let begin = time + .microseconds(generator.below(Int(20_000 * gapPercent * gap)))
      guard begin < end else { return }
      time = begin + .microseconds(1 + generator.below(Int(2_000_000 * length)))
      count += 1
      plan(&self, begin, min(time, end))
    }
  }

  /// Draws episodes that each switch something on at their beginning, and off at their end.
  mutating func planSwitch(
    every gap: Int64, lasting length: Int64, _ action: (inout EpisodeGenerator, FaultID) -> Action
  ) {
    plan(every: gap, lasting: length) { episodes, begin, end in
      let id = episodes.nextID()
      episodes.add(action(&episodes, id), at: begin)
      episodes.add(.end(id), at: end)
    }
  }

  mutating func randomHost() -> Int { generator.below(hosts) }

  /// A new ID for the fault that an episode switches on.
  mutating func nextID() -> FaultID {
    named += 1
    return FaultID(kind: kind, episode: named)
  }

  mutating func add(_ action: Action, at time: Instant) { planned.append((time, action)) }
}
