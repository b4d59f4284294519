// What a client may ask of the voters, and why they may fail to decide it.

/// A read or a write that the voters put into one order with all others.
package struct ConsensusOperation: Equatable, Sendable {
  /// A write's change, or nil for a read.
  package typealias Change = Write.Change?

  package var change: Change
  /// The operation is applied only if this is the present stamp; nil if it is unconditional.
  package var condition: Stamp?

  package init(_ change: Change, if condition: Stamp? = nil) {
    self.change = change
    self.condition = condition
  }

  /// Converts a write. The condition's generation is capped at what a datagram may carry. No stamp has so high a
  /// generation, so the cap does not change the result.
  package init(_ write: Write) {
    let condition = write.condition.map {
      Stamp(generation: min($0.generation, Stamp.maximumGeneration), value: $0.value, timer: $0.timer)
    }
    self.init(write.change, if: condition)
  }
}

extension ConsensusOperation.Change {
  package static var read: Self { nil }
}

/// Why the voters did not decide. The raw value is the byte on the wire.
package enum ConsensusProblem: UInt8, CaseIterable, Sendable {
  /// Fewer than a quorum of the voters have recently responded with a working disk.
  case noQuorum = 1
  /// The voters have not bootstrapped yet, which needs all of them at once.
  case notBootstrapped
  /// This voter's disk is new, and has no seat yet. A quorum of the other voters must grant the seat, and they wait
  /// while another live member has the same name.
  case noSeat
  /// Too many voters have lost their disks, or one has lost its disk during the bootstrap. Waiting does not help.
  case disksLost
  /// The voters did not respond in time.
  case timeout
  /// The voters that respond hold an older stamp than nodes show: a disk was restored from a copy, or a member lies.
  /// Operations resume when a voter with the newer stamp responds.
  case belowKnown
  /// A node that does not vote has given up on the voter that had its batch. It only explains an unknown outcome.
  case voterChanged

  /// The matching error code, whose raw value also names the problem in `/members`.
  package var code: StoreError.Code {
    switch self {
    case .noQuorum: .noQuorum
    case .notBootstrapped: .notBootstrapped
    case .noSeat: .noSeat
    case .disksLost: .disksLost
    case .timeout, .voterChanged: .timeout
    case .belowKnown: .belowKnown
    }
  }

  /// Whether the problem lasts more than a moment, so that operations are refused at once.
  var isLasting: Bool {
    switch self {
    case .noQuorum, .disksLost, .belowKnown: true
    case .notBootstrapped, .noSeat, .timeout, .voterChanged: false
    }
  }
}
