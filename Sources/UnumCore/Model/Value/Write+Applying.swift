// Applies a change to a stamp, for writes with and without voters.

extension Write.Change {
  /// Why a change cannot be made to a stamp.
  enum ApplyError: Error {
    case overflow
    /// An addition or a single bit would also have to change the value that follows the timer.
    case timerRunning
  }

  /// The value and the timer after this change, which must be valid.
  func applied(to stamp: Stamp) throws(ApplyError) -> (value: Int64, timer: Stamp.Timer?) {
    switch self {
    case .set(let value): return (value, nil)
    case .setTimed(let value, let duration, let then):
      return (value, Stamp.Timer(duration: duration, then: then ?? stamp.timer?.then ?? stamp.value))
    case .setBit(let bit, let isOn):
      guard stamp.timer == nil else { throw .timerRunning }
      return (isOn ? stamp.value | 1 << bit : stamp.value & ~(1 << bit), nil)
    case .add(let amount):
      guard stamp.timer == nil else { throw .timerRunning }
      let (sum, overflows) = stamp.value.addingReportingOverflow(amount)
      guard !overflows else { throw .overflow }
      return (sum, nil)
    }
  }
}
