// A reference model of a node's value: the rules, written a second time from their description, as plainly as
// possible. `ReferenceValueTests` compares the real node with it.
//
// It imports nothing and uses only integers, because a model that shared the core's types would share their mistakes.
// All times are in microseconds. The clocks stand still, so every write of the node has the age 0.

/// The value of one node: what it holds, and what became of the last write of its own clients.
struct ReferenceValue {
  var wall: Int
  let released: Int
  /// The age of the stamp that the node holds.
  var age: Int
  var generation = 0
  var value = 42
  var sets = 0
  var overwritten = 0
  /// The value of the node's last write, until that is lost.
  var lastWritten: Int?

  static let day = 24 * 60 * 60 * 1_000_000
  static let year = 365 * day

  var notifyCeiling: Int { max(wall, released) + 25 * ReferenceValue.year }
  var memberCeiling: Int { max(wall, released) + 50 * ReferenceValue.year }

  /// Stamps are ordered first by generation, then by value.
  private func isLessThan(generation otherGeneration: Int, value otherValue: Int) -> Bool {
    if generation != otherGeneration { return generation < otherGeneration }
    return value < otherValue
  }

  private var nextGeneration: Int {
    if wall >= released, wall > generation { return wall }
    if generation >= notifyCeiling { return generation + 1 }
    return min(generation + 1 + age / 2, notifyCeiling)
  }

  /// A client writes a value. Returns whether the write was accepted.
  mutating func set(_ newValue: Int) -> Bool {
    if nextGeneration > memberCeiling { return false }
    generation = nextGeneration
    value = newValue
    age = 0
    sets += 1
    lastWritten = newValue
    return true
  }

  /// A notify brings a stamp. Returns false if the stamp is new and above the ceiling.
  mutating func receiveNotify(generation: Int, value: Int) -> Bool {
    if generation > notifyCeiling, isLessThan(generation: generation, value: value) { return false }
    merge(generation: generation, value: value, age: 0)
    return true
  }

  /// A member gossips its stamp. Returns whether the stamp was accepted.
  mutating func receiveGossip(generation: Int, value: Int, age: Int) -> Bool {
    if generation > memberCeiling { return false }
    merge(generation: generation, value: value, age: age)
    return true
  }

  private mutating func merge(generation: Int, value: Int, age: Int) {
    if generation == self.generation, value == self.value { self.age = max(self.age, age) }
    if generation > 0, isLessThan(generation: generation, value: value) {
      self.generation = generation
      self.value = value
      self.age = age
    }
    if let lastWritten, lastWritten != self.value, self.age > 0 {
      overwritten += 1
      self.lastWritten = nil
    }
  }
}
