// The stamps that writes should produce, according to the user guide. We do not call the core for this,
// because the rules would then share its mistakes.

internal import UnumCore

extension Stamp {
  /// Whether this stamp gives readers the write's value for as long as the write would: it is the write, the end of the
  /// write's timer, or a greater stamp with the same value and no timer.
  func keeps(_ write: Stamp) -> Bool {
    if self == write || self == write.end { return true }
    return self > write && value == write.value && timer == nil && write.timer == nil
  }
}

extension Write.Change {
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
}
