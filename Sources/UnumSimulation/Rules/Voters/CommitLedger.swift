// What the voters have decided: the ground truth for what nodes show and return to clients.
//
// The ledger looks only at disks. A state is committed when a majority of its own seats have synced it in one ballot.
// The first state, the bootstrap, needs all seats. A state may be committed long before any node knows, and stays
// committed when a disk is wiped.

internal import UnumCore

/// Every vote that a disk has synced, and the rules about them.
struct CommitLedger {
  private struct ProposalID: Hashable {
    var ballot: Ballot
    var round: UInt64

    func hash(into hasher: inout Hasher) { hasher.combine(ballot.proposer ^ round) }
  }

  private struct Proposal {
    var state: ConsensusState
    /// The disks that have synced the proposal.
    var disks: [UInt64] = []
    var isCommitted = false
  }

  private var proposals: [ProposalID: Proposal] = [:]
  /// The seat holders in the proposals of each round.
  private var seatings: [UInt64: Set<[UInt64]>] = [:]
  /// The last record of each disk, by the disk's identity.
  private var records: [UInt64: VoterRecord] = [:]
  private var seatedDisks: Set<UInt64> = []
  private var committedStamps: Set<Stamp>
  /// The committed state of the highest round; nil before the bootstrap.
  private(set) var last: ConsensusState?
  /// The greatest committed stamp.
  private(set) var stamp: Stamp
  private var lastBallot: Ballot?
  /// How often a commit came from another ballot than the one before, and how often it changed who holds a seat.
  private(set) var takeovers = 0
  private(set) var reconfigurations = 0

  init(initial: Stamp) {
    committedStamps = [initial]
    stamp = initial
  }

  func isCommitted(_ stamp: Stamp) -> Bool { committedStamps.contains(stamp) }

  /// Whether any round after the bootstrap gives this disk a seat.
  func hasSeated(_ disk: UInt64) -> Bool { seatedDisks.contains(disk) }

  /// The newest state that any of these disks has.
  func newest(on disks: [UInt64]) -> ConsensusState {
    let newest = disks.compactMap { records[$0] }.max { $0.hasOlderVote(than: $1) }
    return newest?.state ?? .blank
  }

  static func isQuorum(_ disks: [UInt64], of state: ConsensusState) -> Bool {
    let count = state.seats.count { disks.contains($0.holder) }
    let isBootstrap = state.round == 1
    if isBootstrap { return count == state.seats.count }
    return 2 * count > state.seats.count
  }

  /// Checks and keeps a record that a disk has synced. Returns whether that commits its stamp for the first time.
  mutating func markSynced(_ record: VoterRecord, _ findings: inout ViolationCollector) -> Bool {
    let old = records.updateValue(record, forKey: record.identity)
    if let old, record.promised < old.promised || record.hasOlderVote(than: old) {
      findings.broken(.votesAreKept, "goes back on a promise or a vote, from round \(old.state.round)")
    }
    let hasAcceptedProposal = record.state.round > 0
    guard hasAcceptedProposal else { return false }
    let id = ProposalID(ballot: record.accepted, round: record.state.round)
    let isNewProposal = proposals[id] == nil
    if isNewProposal { checkSeats(of: record.state, in: id, &findings) }
    var proposal = proposals[id] ?? Proposal(state: record.state)
    if proposal.state != record.state {
      findings.broken(.decisionsAreFinal, "one ballot has two proposals for round \(id.round)")
    }
    if !proposal.disks.contains(record.identity) { proposal.disks.append(record.identity) }
    if !proposal.isCommitted, CommitLedger.isQuorum(proposal.disks, of: proposal.state) {
      proposal.isCommitted = true
      commit(proposal.state, in: id.ballot, &findings)
    }
    proposals[id] = proposal
    guard proposal.isCommitted else { return false }
    return committedStamps.insert(proposal.state.stamp).inserted
  }

  /// Records and checks a commit. Commits can come out of order: a slow disk may complete the quorum of a state long
  /// after a later ballot has built on that state.
  private mutating func commit(_ state: ConsensusState, in ballot: Ballot, _ findings: inout ViolationCollector) {
    // The first commit has no predecessor, so it is compared with itself, and passes.
    let old = last ?? state
    let oldBallot = lastBallot ?? ballot
    let isLater = state.round > old.round
    let isConsistent: Bool
    if state.round == old.round {
      isConsistent = state == old
    } else if isLater {
      isConsistent = state.stamp >= old.stamp && ballot >= oldBallot
    } else {
      isConsistent = state.stamp <= old.stamp && ballot <= oldBallot
    }
    if !isConsistent {
      findings.broken(
        .decisionsAreFinal, "round \(state.round) decides \(state.stamp) after round \(old.round) with \(old.stamp)")
    }
    stamp = max(stamp, state.stamp)
    guard isLater || last == nil else { return }
    if ballot != oldBallot { takeovers += 1 }
    if state.holders != old.holders { reconfigurations += 1 }
    last = state
    lastBallot = ballot
  }

  /// Checks that the quorums of consecutive states intersect. Disjoint quorums can lose a write, but trials rarely get
  /// that far, so we check the cause.
  private mutating func checkSeats(of state: ConsensusState, in id: ProposalID, _ findings: inout ViolationCollector) {
    seatings[state.round, default: []].insert(state.holders)
    let isAfterBootstrap = state.round > 1
    guard isAfterBootstrap else { return }
    seatedDisks.formUnion(state.holders)
    let isBootstrapCommitted = last != nil
    if !isBootstrapCommitted {
      findings.broken(.seatsChangeSafely, "round \(state.round) begins before the bootstrap is decided")
    }
    guard let previous = proposals[ProposalID(ballot: id.ballot, round: state.round - 1)] else {
      // The first round of a ballot must keep the seats of some proposal of the round before.
      let previousSeatings = seatings[state.round - 1] ?? []
      if !previousSeatings.contains(state.holders) {
        findings.broken(.seatsChangeSafely, "round \(state.round) changes a seat, and is the first of its ballot")
      }
      return
    }
    let changes = zip(previous.state.holders, state.holders).filter { old, new in old != new }
    guard !changes.isEmpty else { return }
    let replacesHolderDirectly = changes.contains { old, new in old != Seat.vacant && new != Seat.vacant }
    if changes.count > 1 || replacesHolderDirectly || !previous.isCommitted {
      findings.broken(.seatsChangeSafely, "round \(state.round) changes the seats too fast")
    }
    for (holder, next) in changes where next == Seat.vacant {
      let otherDisks = previous.disks.filter { $0 != holder }
      if CommitLedger.isQuorum(otherDisks, of: previous.state) { continue }
      findings.broken(.seatsChangeSafely, "round \(state.round) vacates a seat that the round before has needed")
    }
  }
}

extension VoterRecord {
  /// Compares the accepted proposals: by ballot, and then by round.
  fileprivate func hasOlderVote(than other: VoterRecord) -> Bool {
    (accepted, state.round) < (other.accepted, other.state.round)
  }
}

extension ConsensusState {
  /// The disk in each seat.
  fileprivate var holders: [UInt64] { seats.map(\.holder) }
}
