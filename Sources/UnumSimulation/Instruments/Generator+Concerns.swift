internal import UnumCore

extension Generator {
  /// The generator for one concern of a run, such as "loss" or "disks". Each concern has its own generator, so that its
  /// draws do not change those of the others.
  init(seed: UInt64, for concern: String) { self.init(seed: Hash.mix(seed ^ Hash.of(concern))) }

  /// A random number in this range.
  mutating func number(in range: Range<Int>) -> Int { range.lowerBound + below(range.count) }

  /// A random number in this range.
  mutating func number(in range: ClosedRange<Int>) -> Int { range.lowerBound + below(range.count) }

  /// A random duration below this limit, in whole microseconds.
  mutating func duration(below limit: Duration) -> Duration { .microseconds(below(Int(limit.microseconds))) }

  /// One of two equally likely choices.
  mutating func either<Choice>(_ one: Choice, or other: Choice) -> Choice { chance(0.5) ? one : other }
}
