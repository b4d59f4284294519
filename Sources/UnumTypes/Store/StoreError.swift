// The error type that nodes and clients share. The message is stored beside the code, so that a client can pass on a
// node's message unchanged.

/// Why a read, a write or a watch failed, or could not be confirmed.
public struct StoreError: Error, CustomStringConvertible {
  /// The kinds of failure. Nothing was written unless the case says otherwise; see ``wasWritten``.
  @nonexhaustive public enum Code: String, Sendable, CaseIterable {
    /// An argument cannot be used, such as an address or a timeout.
    case invalid = "bad_request"
    /// The write waits for a majority, but the cluster has neither a stated size nor voters.
    case noSize = "no_size"
    /// The cluster has no voters. Additions, conditional writes and linearizable reads need them.
    case noVoters = "no_voters"
    /// The write's condition does not match the current stamp, which is in ``StoreError/current``.
    case conditionFailed = "condition_failed"
    /// Adding to the value in ``StoreError/current`` would overflow 64 bits.
    case overflow
    /// The stamp in ``StoreError/current`` has a timer. Until it expires, additions and writes of one bit are refused.
    case timerRunning = "timer_running"
    /// The stamp to merge is ahead of ``StoreError/current``, and a cluster with voters takes only agreed stamps.
    case notAgreed = "not_agreed"
    /// A node refused the client's request for another reason, such as its token.
    case refused
    /// The task was cancelled during a read, or before a write began.
    case cancelled

    /// The node is not ready: it is starting or stopping, does not know the value, or has a failed disk.
    case notReady = "not_ready"
    /// Too many writes are waiting already.
    case overloaded
    /// The new generation would be too high. The limit depends on the node's clock, and rises by a million each second.
    case aboveCeiling = "above_ceiling"
    /// No quorum of the voters has responded recently with a working disk.
    case noQuorum = "no_quorum"
    /// The voters have not bootstrapped yet, which requires all of them to be up at the same time.
    case notBootstrapped = "not_bootstrapped"
    /// The voter has a new disk, and the others have not admitted it yet.
    case noSeat = "no_seat"
    /// Too many voters have lost their disks. An operator must step in.
    case disksLost = "disks_lost"
    /// The voters did not respond in time.
    case timeout
    /// The voters that respond hold an older stamp than one that was already served, as after a restore from a backup.
    case belowKnown = "below_known"
    /// None of the client's addresses could serve the request, and the nodes give no common reason.
    case unavailable

    /// The value was written and is still being replicated, but too few members confirmed it in time.
    case tooFewCopies = "too_few_copies"
    /// The value was written, and an earlier write has replaced it.
    case overwritten
    /// The outcome of the write is unknown. It may take effect later, even if a read does not show it now. Retry only
    /// a conditional write, with the same condition. Any other retry could undo another client's write, or add twice.
    case unknown

    /// Whether the value was written in spite of the error; nil if nobody can tell.
    public var wasWritten: Bool? {
      switch self {
      case .unknown: nil
      case .tooFewCopies, .overwritten: true
      default: false
      }
    }

    /// Whether nothing was written, and the same request may succeed later or at another node.
    public var isRetryable: Bool {
      switch self {
      case .notReady, .overloaded, .aboveCeiling, .noQuorum, .notBootstrapped, .noSeat, .disksLost, .timeout,
        .belowKnown, .unavailable:
        true
      case .invalid, .noSize, .noVoters, .conditionFailed, .overflow, .timerRunning, .notAgreed, .refused, .cancelled,
        .tooFewCopies, .overwritten, .unknown:
        false
      }
    }
  }

  /// What kind of failure it is.
  public var code: Code
  /// What happened, and what to do. It may quote what a server sent, so escape it before it reaches a terminal.
  public var description: String
  /// The present stamp, if the failure depends on it.
  public var current: Stamp?
  /// What is known about the copies of a write that waited for them.
  public var receipt: Receipt?
  /// How a write that was made differs from what was asked.
  public var shortfalls: [Shortfall]
  /// The underlying errors, such as a client's error for each of its addresses.
  public var causes: [any Error]
  /// The highest generation that the node allowed. It is set only if the code is `aboveCeiling`.
  package var ceiling: UInt64?
  /// The parts from which the description was made, if they are known.
  package var explanation: Explanation?

  package static let cancelled = StoreError(.cancelled, "the request was cancelled")

  /// Makes an error from its parts.
  public init(
    _ code: Code, _ description: String, current: Stamp? = nil, receipt: Receipt? = nil, causes: [any Error] = []
  ) {
    self.code = code
    self.description = description
    self.current = current
    self.receipt = receipt
    self.causes = causes
    shortfalls = code == .tooFewCopies ? [.tooFewCopies] : []
  }
}

extension StoreError: Equatable {
  /// Compares code, description, stamp, receipt and shortfalls, but not the causes.
  public static func == (left: StoreError, right: StoreError) -> Bool {
    left.code == right.code && left.description == right.description && left.current == right.current
      && left.receipt == right.receipt && left.shortfalls == right.shortfalls
  }
}
