// A reference model of a node's value: the rules, written a second time from their description, as plainly as
// possible. `ReferenceValueTests` compares the real node with it.
//
// It imports nothing and uses only integers, because a model that shared the core's types would share their mistakes.
//
// A generation counts writes. Its ceiling is the clock, read as a number of microseconds, plus a margin. So the ceiling
// rises faster than anyone can write.

/// The value of one node: what it holds, and what became of the last write of its own clients.
struct ReferenceValue {
  var generation = 0
  var value = 42
  var sets = 0
  var overwritten = 0
  /// The number of writes that may or may not have been overwritten.
  var unknown = 0
  /// What the node has held since the last stamp that kept nothing. `isOpen` marks own writes that are not lost.
  private var held: [(generation: Int, value: Int, isOpen: Bool)] = []

  /// In microseconds, like all times here.
  static let day = 24 * 60 * 60 * 1_000_000
  static let year = 365 * day
  /// How far the generation of a write or a member's stamp may exceed the clock. Two clocks may be two years apart.
  /// One day is the margin of a notify, and the other day leaves room for further writes.
  static let memberMargin = 2 * year + 2 * day

  /// The later of the wall clock and the build date.
  static func effectiveClock(wall: Int, built: Int) -> Int { max(wall, built) }

  /// Stamps are ordered first by generation, then by value.
  private func isLessThan(generation otherGeneration: Int, value otherValue: Int) -> Bool {
    if generation != otherGeneration { return generation < otherGeneration }
    return value < otherValue
  }

  /// A client writes a value. Returns whether the write was accepted.
  mutating func set(_ newValue: Int, clock: Int) -> Bool {
    if generation + 1 > clock + ReferenceValue.memberMargin { return false }
    generation += 1
    value = newValue
    sets += 1
    held.append((generation, value, isOpen: true))
    return true
  }

  /// A notify brings a stamp. Returns false if the stamp is new and more than a day above the clock.
  mutating func receiveNotify(generation: Int, value: Int, clock: Int) -> Bool {
    if generation > clock + ReferenceValue.day, isLessThan(generation: generation, value: value) { return false }
    merge(generation: generation, value: value)
    return true
  }

  /// A member gossips its stamp. Returns whether the stamp was accepted.
  mutating func receiveGossip(generation: Int, value: Int, clock: Int) -> Bool {
    if generation > clock + ReferenceValue.memberMargin { return false }
    merge(generation: generation, value: value)
    return true
  }

  /// A stamp keeps the last write with its value, and all before that. Of the other writes, one of the stamp's own
  /// generation is certainly overwritten. The fate of the rest is unknown, because stamps have no lineage here.
  /// `OwnWriteOutcomesTests` covers lineages.
  private mutating func merge(generation: Int, value: Int) {
    guard isLessThan(generation: generation, value: value) else { return }
    let keptCount = held.lastIndex { $0.value == value }.map { $0 + 1 } ?? 0
    for index in keptCount..<held.count where held[index].isOpen {
      if held[index].generation == generation { overwritten += 1 } else { unknown += 1 }
      held[index].isOpen = false
    }
    if keptCount == 0 { held = [] }
    held.append((generation, value, isOpen: false))
    self.generation = generation
    self.value = value
  }
}
