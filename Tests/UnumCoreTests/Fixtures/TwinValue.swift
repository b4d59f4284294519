// The dumb twin of the value: its rules, written once more from their description alone, as slowly and plainly as
// possible. `TwinValueTests` compares the real node with it.
//
// It imports nothing, so that nothing of the core can leak into it: it uses integers for everything, borrows no order
// from tuples, and shares no operator. Where the node knowingly departs from the words, the twin does as the node does,
// and a sentence says how the words differ.
//
// Rejected: a twin that shares the types of the core. It would agree with every mistake in them.

/// The value of one node: what it holds, and what became of the last write of its own clients.
struct TwinValue {
  var generation = 0
  var value = 42
  var sets = 0
  var overwritten = 0
  /// Writes of which nobody can say whether they were overwritten.
  var unknown = 0
  /// The generations of the writes made here that are held or led to what is held.
  private var kept: [Int] = []

  static let day = 24 * 60 * 60 * 1_000_000
  static let year = 365 * day
  /// What members may show and nodes may write, above the clock. The words say a year; but what a notify may carry to a
  /// node whose clock is a year ahead must be accepted where it is a year behind, and be written on top of.
  static let members = 2 * year + 2 * day

  /// "max(wall clock, build date)", in microseconds since 1970.
  static func effectiveClock(wall: Int, built: Int) -> Int { wall > built ? wall : built }

  /// "First by generation, then by value."
  static func isGreater(_ generation: Int, _ value: Int, than otherGeneration: Int, _ otherValue: Int) -> Bool {
    if generation > otherGeneration { return true }
    if generation < otherGeneration { return false }
    return value > otherValue
  }

  /// "set(v) is (generation + 1, v)", "our own sets may reach plus one year".
  /// - Returns: whether it was accepted.
  mutating func set(_ new: Int, clock: Int) -> Bool {
    if generation + 1 > clock + TwinValue.members { return false }
    generation += 1
    value = new
    sets += 1
    kept.append(generation)
    return true
  }

  /// "Refused above the effective clock plus one day."
  mutating func notified(_ generation: Int, _ value: Int, clock: Int) -> Bool {
    if generation > clock + TwinValue.day, (generation, value) > (self.generation, self.value) { return false }
    merge(generation, value)
    return true
  }

  /// "Members' stamps may reach plus one year." What a member shows it holds.
  mutating func heard(_ generation: Int, _ value: Int, clock: Int) -> Bool {
    if generation > clock + TwinValue.members { return false }
    merge(generation, value)
    return true
  }

  /// A write is certainly overwritten if another one of the same generation takes its place. Nobody can say what came
  /// before that, as nothing here has a lineage (`OwnWriteOutcomesTests` has them): all other writes are unknown.
  private mutating func merge(_ generation: Int, _ value: Int) {
    guard TwinValue.isGreater(generation, value, than: self.generation, self.value) else { return }
    for own in kept {
      if own == generation { overwritten += 1 } else { unknown += 1 }
    }
    kept = []
    self.generation = generation
    self.value = value
  }
}
