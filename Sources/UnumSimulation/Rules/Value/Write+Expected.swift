// The stamps that writes should produce without voters, according to the user guide. We do not call the core for this,
// because the rules would then share its mistakes.

internal import UnumCore

extension Stamp {
  /// The generation of a write on top of this stamp, without voters. A timed stamp reserves the next generation for its
  /// end.
  var nextGeneration: UInt64 { timer == nil ? generation + 1 : generation + 2 }
}

extension Write.Change {
  /// The stamp that this change makes; nil if it must be refused.
  func expectedStamp(onTopOf base: Stamp) -> Stamp? {
    switch self {
    case .set(let value): return Stamp(generation: base.nextGeneration, value: value)
    case .setTimed(let value, let duration, let then):
      // By default the value returns to that of the base, or to the value that a timed base would have ended in.
      let fallback = base.end ?? base
      let timer = Stamp.Timer(duration: duration, then: then ?? fallback.value)
      return Stamp(generation: base.nextGeneration, value: value, timer: timer)
    case .setBit(let bit, let isOn) where base.timer == nil:
      let mask: Int64 = 1 << bit
      let value = isOn ? base.value | mask : base.value & ~mask
      return Stamp(generation: base.nextGeneration, value: value)
    case .setBit, .add: return nil
    }
  }

  /// Whether this change can produce this value and timer from some base.
  func canMake(_ stamp: Stamp) -> Bool {
    switch self {
    case .set(let value): return stamp.value == value && stamp.timer == nil
    case .setTimed(let value, let duration, let then):
      guard stamp.value == value, let timer = stamp.timer, timer.duration == duration else { return false }
      return then == nil || then == timer.then
    case .setBit(let bit, let isOn):
      let isOnInStamp = (stamp.value >> bit) & 1 == 1
      return isOnInStamp == isOn && stamp.timer == nil
    case .add: return stamp.timer == nil
    }
  }

  /// Whether the change replaces the whole value. Only such changes are allowed while a timer runs.
  var replacesWholeValue: Bool {
    switch self {
    case .set, .setTimed: true
    case .setBit, .add: false
    }
  }
}
