internal import UnumCore

/// Draws the episodes of one kind of fault, with a random generator of its own. An episode is one occurrence of the
/// fault: when it begins and ends, and its actions.
struct EpisodeGenerator {
  let hosts: Int
  /// When all faults have ended.
  let end: Instant
  var generator: Generator
  /// The planned actions, not sorted by time.
  private(set) var planned: [(time: Instant, action: Action)] = []
  /// How many episodes were drawn.
  private(set) var count = 0
  private let kindIndex: Int
  private let start: Instant
  /// The mean gap between two episodes, in percent of the usual one.
  private let gapPercent: Int64
  private var lastFaultNumber = 0

  init(of kind: FaultKind, seed: UInt64, hosts: Int, from start: Instant, to end: Instant, drawsRate: Bool) {
    self.hosts = hosts
    self.start = start
    self.end = end
    kindIndex = FaultKind.allCases.firstIndex(of: kind) ?? 0
    generator = Generator(seed: seed, for: kind.rawValue)
    var rateGenerator = Generator(seed: seed, for: kind.rawValue + " rate")
    gapPercent = drawsRate ? Int64(rateGenerator.number(in: 25...200)) : 100
  }

  /// Draws episodes one after another. `gap` is the mean time between episodes and `length` their mean duration, both
  /// in seconds; each is drawn between zero and twice its mean. The closure gets the beginning and end of an episode,
  /// and adds its actions.
  mutating func plan(
    every gap: Int64, lasting length: Int64, _ addActions: (inout EpisodeGenerator, Instant, Instant) -> Void
  ) {
    let microsecondsPerSecond: Int64 = 1_000_000
    let maximumGap = 2 * gap * microsecondsPerSecond * gapPercent / 100
    let maximumLength = 2 * length * microsecondsPerSecond
    var episodeEnd = start
    while true {
      let begin = episodeEnd + .microseconds(generator.below(Int(maximumGap)))
      guard begin < end else { return }
      episodeEnd = begin + .microseconds(1 + generator.below(Int(maximumLength)))
      count += 1
      addActions(&self, begin, min(episodeEnd, end))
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
    lastFaultNumber += 1
    return FaultID(kind: kindIndex, episode: lastFaultNumber)
  }

  mutating func add(_ action: Action, at time: Instant) { planned.append((time, action)) }
}
