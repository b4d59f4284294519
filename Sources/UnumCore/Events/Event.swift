// A node's input: everything that can happen to it, named in the past tense. `Node.handle` takes one at a time.

/// Something that happened.
package enum Event: Equatable, Sendable {
  /// Time passed: `nextDeadline` may have come. This event is allowed at any time.
  case timePassed
  /// These bytes arrived over UDP from this address. They may be anything.
  case received([UInt8], from: Address)
  /// A datagram came from this address, and was dropped before we could see it, because it failed the encryption checks
  /// or was too old.
  case dropped(DropReason, from: Address)
  /// A client asks for this change, which is valid. One `Effect.answer` with the same identity follows: at once; in a
  /// node's first moments, when it knows what the cluster holds; and with a disk, when the disk has the write.
  case writeRequested(Write.Change, RequestID)
  /// A client asks for an operation that the voters agree on; the cluster must have some. With voters `writeRequested`
  /// is one, too. The answer comes within this time, or else within `Settings.consensusTimeout`.
  case operationRequested(ConsensusOperation, RequestID, within: Duration? = nil)
  /// A peer, or anybody who can reach us, told us the value through `/notify`; the Go tutorial's program and people
  /// send no lineage. Answered at once by `Effect.answer`.
  case notified(Stamp, Lineage = .unknown, by: String, RequestID)
  /// Seed number `seed` now has these addresses; none when it does not resolve (with the reason, for the log).
  case resolved(seed: Int, [Address], failure: String?)
  /// The member answered our notify over HTTP, so its process runs. It has not taken the stamp if it wants a token or another signature.
  case notifyDelivered(Address, isTaken: Bool = true)
  /// The connection to a member that we monitor ended, and we did not close it.
  case connectionEnded(Address)
  /// The member's HTTP port accepted the connection that `Effect.dial` asked for, or refused it. If it does neither,
  /// there is no event.
  case portAnswered(Address, isOpen: Bool)
  /// A client wants to know when enough members hold this stamp, which this node accepted. `Answer.copied` follows when
  /// they do, or after this time.
  case copiesWanted(Stamp, CopyGoal, within: Duration, RequestID)
  /// The client with this request is gone, or no longer waits. It gets its answer now.
  case copiesUnwanted(RequestID)
  /// The stamp of the last `Effect.store` is on the disk. If the disk had timed out, it works again.
  case stored
  /// The stamp is not on the disk, or nobody knows whether it is, for this reason. This is final.
  case storeFailed(String)
  /// The address that this node advertised no longer leads to it, and this one does. It starts over as a new member
  /// there, and keeps its stamp.
  case moved(to: Identity)
  /// This node will soon be asked to leave. If it votes, other nodes should forward their operations elsewhere.
  case drainRequested
  /// This node is asked to leave: announce it, then report `Effect.left`.
  case leaveRequested

  /// A client asks to write this value.
  package static func setRequested(_ value: Int64, _ request: RequestID) -> Event {
    .writeRequested(.set(value), request)
  }
}
