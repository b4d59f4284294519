// The whole database: one value and the generation that it was written in.
//
// Stamps are totally ordered and merging takes the greater, so that merging is commutative, associative and idempotent:
// any order, any number of deliveries, any path, the same end. Two writes of one generation are ordered by value and
// timer, which takes nothing but what they carry. Rejected: the writer's name as tie-break (a notify does not carry it)
// and wall-clock timestamps (last writer would mean fastest clock).

/// A generation, the value written in it, and its timer if the write was timed.
public struct Stamp: Comparable, Hashable, Sendable {
  /// The version of the value. Each write takes a greater generation than the stamp that it replaces, usually the next
  /// one. Generations stay below 2^53.
  public var generation: UInt64
  /// The value that was written.
  public var value: Int64
  /// The timer of a timed write; nil if the value holds until the next write.
  public var timer: Timer?

  /// Makes a stamp from its parts.
  @inlinable public init(generation: UInt64, value: Int64, timer: Timer? = nil) {
    self.generation = generation
    self.value = value
    self.timer = timer
  }

  /// The stamp of a node before the first write, unless the node is configured with another initial value.
  public static let initial = Stamp(generation: 0, value: 42)

  /// The stamp below all others, so that merging it changes nothing.
  @inlinable package static var least: Stamp { Stamp(generation: 0, value: .min) }

  /// The highest generation of any stamp: a double holds integers exactly up to here. The ceiling is below it.
  @inlinable package static var maximumGeneration: UInt64 { 1 << 53 }

  /// Compares the generation, the value and the timer.
  @inlinable public static func == (left: Stamp, right: Stamp) -> Bool {
    left.generation == right.generation && left.value == right.value && left.timer == right.timer
  }

  /// Orders by generation, then by value, then by timer. A stamp without a timer comes first.
  @inlinable public static func < (left: Stamp, right: Stamp) -> Bool {
    guard left.generation == right.generation else { return left.generation < right.generation }
    guard left.value == right.value else { return left.value < right.value }
    return right.timer.map { other in left.timer.map { $0 < other } ?? true } ?? false
  }

  /// Whether this bit of the value is on. Bits count from 0 (the lowest) to 63; any other number is off.
  public func isOn(bit: Int) -> Bool { UInt64(bitPattern: value) >> bit & 1 == 1 }

  /// Whether both are timed writes with the same value and timer, as the renewals of a lock are.
  package func repeats(_ other: Stamp) -> Bool { timer != nil && timer == other.timer && value == other.value }
}
