// What the guide promises of a write without voters. This does not call the core, whose mistakes it must find.

internal import UnumCore

extension Stamp {
  /// The generation of a write on top of this stamp, without voters. The end of a timed write takes the one between.
  var nextGeneration: UInt64 { generation + (timer == nil ? 1 : 2) }
}

extension Write.Change {
  /// The stamp that this change makes; nil if it must be refused.
  func expectedStamp(onTopOf base: Stamp) -> Stamp? {
    switch self {
    case .set(let value): return Stamp(generation: base.nextGeneration, value: value)
    case .setTimed(let value, let duration, let then):
      let timer = Stamp.Timer(duration: duration, then: then ?? (base.end ?? base).value)
      return Stamp(generation: base.nextGeneration, value: value, timer: timer)
    case .setBit(let bit, let isOn) where base.timer == nil:
      return Stamp(generation: base.nextGeneration, value: base.value & ~(1 << bit) | (isOn ? 1 << bit : 0))
    case .setBit, .add: return nil
    }
  }

  /// Whether this change can produce this value and timer from some base.
  func canMake(_ stamp: Stamp) -> Bool {
    switch self {
    case .set(let value): stamp.value == value && stamp.timer == nil
    case .setTimed(let value, let duration, let then):
      stamp.value == value && stamp.timer?.duration == duration && (then == nil || then == stamp.timer?.then)
    case .setBit(let bit, let isOn): (stamp.value >> bit & 1 == 1) == isOn && stamp.timer == nil
    case .add: stamp.timer == nil
    }
  }

  /// Whether the change replaces the whole value. Only such changes are allowed while a timer runs.
  var isWhole: Bool {
    switch self {
    case .set, .setTimed: true
    case .setBit, .add: false
    }
  }
}
