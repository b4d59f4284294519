// Applies a change to a stamp, for writes with and without voters.

extension Write.Change {
  /// Why a change cannot be made to a stamp.
  enum ApplyError: Error {
    case overflow
    /// Adding or setting a bit is refused during a timed write: it would also have to change the value that follows the
    /// timer.
    case timerRunning
  }

  /// The value and the timer after this change. The caller must have validated the change.
  func applied(to stamp: Stamp) throws(ApplyError) -> (value: Int64, timer: Stamp.Timer?) {
    switch self {
    case .set(let value): return (value, nil)
    case .setTimed(let value, let duration, let then):
      // Without `then`, the timer restores the present value. If that value is itself timed, the timer restores the
      // value that was to follow it.
      let lastingValue = stamp.timer?.then ?? stamp.value
      return (value, Stamp.Timer(duration: duration, then: then ?? lastingValue))
    case .setBit(let bit, let isOn):
      guard stamp.timer == nil else { throw .timerRunning }
      let mask: Int64 = 1 << bit
      if isOn { return (stamp.value | mask, nil) }
      return (stamp.value & ~mask, nil)
    case .add(let amount):
      guard stamp.timer == nil else { throw .timerRunning }
      let (sum, overflows) = stamp.value.addingReportingOverflow(amount)
      guard !overflows else { throw .overflow }
      return (sum, nil)
    }
  }
}
