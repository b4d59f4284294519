// The messages between voters, and between voters and other nodes. Any of them may be lost, repeated or late.

/// The body of a datagram of the kind `consensus`.
package enum ConsensusMessage: Equatable, Sendable {
  /// "Accept nothing from a lower ballot." The response is `vote`.
  case prepare(Ballot)
  /// "Store this state." The response is `vote`.
  case accept(Ballot, ConsensusState)
  /// "This is on my disk."
  case vote(VoterRecord)
  /// "A quorum has stored this state."
  case commit(ConsensusState)
  /// "Put this into a round", to the proposer. `identity` names the sender's disk. The response is `commit`.
  case submit(identity: UInt64, Batch)
  /// "What has your disk synced, and what is your status?" The response is `pollResponse`, which needs no sync. It
  /// echoes `sentAt`, as TCP's timestamps do, so that every copy of a poll measures its own round trip.
  case poll(nonce: UInt64, sentAt: Instant)
  case pollResponse(PollResponse)
  /// "Give me a forwarding token", from a node that does not vote. The response is `forwardingToken`, which echoes
  /// `sentAt`.
  case forwardingTokenWanted(sentAt: Instant)
  case forwardingToken(ForwardingToken, VoterView, requestSentAt: Instant)
  /// "Submit this for me." The response is `verdict`.
  case forward(ForwardedBatch)
  /// The batch's result, and a forwarding token for the next one.
  case verdict(ForwardID, BatchVerdict, ForwardingToken)
}

/// Operations that take effect together, in this order, or not at all.
package struct Batch: Equatable, Sendable {
  /// The batch's random ID, never 0.
  package var id: UInt64
  /// The last round that the submitting voter knows. The batch is applied only if no later round has changed that
  /// voter's seat. Applying the batch changes the seat, so a duplicate is never applied.
  package var after: UInt64
  package var operations: [ConsensusOperation]

  package init(id: UInt64, after: UInt64, operations: [ConsensusOperation]) {
    self.id = id
    self.after = after
    self.operations = operations
  }

  /// Whether the submitter has no seat, as far as it knows. Such a batch is never applied. The proposer treats it as a
  /// claim to the seat, or responds with the last commit if the submitter is seated already.
  var onlyClaimsSeat: Bool { after == 0 }
}

/// The health of a voter's disk. The raw value is what goes on the wire.
package enum DiskHealth: UInt8, CaseIterable, Sendable {
  case working
  /// A sync has been under way for seconds. The disk works again when the sync ends.
  case hung
  /// The disk has reported an error, which is final.
  case failed
}

/// What a voter says about itself.
package struct PollResponse: Equatable, Sendable {
  package var nonce: UInt64
  /// The identity of the voter's disk, and the ballot and round of the state that the disk has synced.
  package var identity: UInt64
  package var accepted: Ballot
  package var round: UInt64
  /// The highest ballot that the voter has seen.
  package var highestBallot: Ballot
  package var disk: DiskHealth
  /// True if the disk has synced a state, and holds the seat in the voter's latest known state.
  package var holdsSeat: Bool
  /// Whether the voter proposes in the highest ballot, and reaches enough voters to finish a round.
  package var isProposing: Bool
  /// The seats that have recently responded to the voter's own polls.
  package var responsiveSeats: SeatSet
  /// Why no round can commit although enough voters respond, if the voter has found that.
  package var impasse: ConsensusProblem?
  /// When the poll was sent, by the poller's clock.
  package var pollSentAt = Instant.distantFuture
  /// The round-trip time to the voter's nearest quorum; nil if the voter knows of no quorum.
  package var quorumDistance: Duration?

  package init(
    nonce: UInt64, identity: UInt64, accepted: Ballot, round: UInt64, highestBallot: Ballot, disk: DiskHealth,
    holdsSeat: Bool, isProposing: Bool, responsiveSeats: SeatSet, impasse: ConsensusProblem? = nil
  ) {
    self.nonce = nonce
    self.identity = identity
    self.accepted = accepted
    self.round = round
    self.highestBallot = highestBallot
    self.disk = disk
    self.holdsSeat = holdsSeat
    self.isProposing = isProposing
    self.responsiveSeats = responsiveSeats
    self.impasse = impasse
  }
}

/// Who can vote and who proposes, as one voter has measured it.
package struct VoterView: Equatable, Sendable {
  /// Each voter's state, by seat.
  package var states: [VoterState]
  /// The proposer's seat; nil if nobody proposes.
  package var proposer: Int?

  package init(states: [VoterState], proposer: Int?) {
    self.states = states
    self.proposer = proposer
  }
}

/// Permission to forward operations to one process of one voter, until `expires` on that voter's clock.
package struct ForwardingToken: Equatable, Sendable {
  /// A random number that the voter drew when it started.
  package var process: UInt64
  package var expires: Instant
  /// Why forwarding to this voter would fail; nil if it should work.
  package var problem: ConsensusProblem?

  package init(process: UInt64, expires: Instant, problem: ConsensusProblem? = nil) {
    self.process = process
    self.expires = expires
    self.problem = problem
  }
}

/// Identifies a batch of a node that does not vote.
package struct ForwardID: Equatable, Sendable {
  /// A random number that the node drew when it started.
  package var process: UInt64
  /// The batch's sequence number.
  package var number: UInt64

  package init(process: UInt64, number: UInt64) {
    self.process = process
    self.number = number
  }
}

/// A batch on its way to a voter.
package struct ForwardedBatch: Equatable, Sendable {
  package var id: ForwardID
  package var forwardingToken: ForwardingToken
  /// How long the voter may take: whole milliseconds, up to `Settings.maximumConsensusTimeout`.
  package var timeout: Duration
  package var operations: [ConsensusOperation]

  package init(id: ForwardID, forwardingToken: ForwardingToken, timeout: Duration, operations: [ConsensusOperation]) {
    self.id = id
    self.forwardingToken = forwardingToken
    self.timeout = timeout
    self.operations = operations
  }
}

/// What became of a batch, as a voter tells the node that forwarded it. Each client's `RequestResult` follows from it.
package enum BatchVerdict: Equatable, Sendable {
  /// The operations were applied. `before` is the stamp that the first of them was applied to.
  case applied(before: Stamp)
  case notApplied(ConsensusProblem)
  case unknown(ConsensusProblem)
}
