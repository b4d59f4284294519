// What the voters have decided: the ground truth for what nodes show and answer.
//
// The ledger looks only at disks. A state is committed when a majority of its own seats have synced it in one ballot,
// or all of them for the bootstrap. That may be long before any node knows, and stays true when a disk is wiped.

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
  private var seated: Set<UInt64> = []
  private var stamps: Set<Stamp>
  /// The committed state of the highest round; nil before the bootstrap.
  private(set) var last: ConsensusState?
  /// The greatest committed stamp.
  private(set) var stamp: Stamp
  private var lastBallot: Ballot?
  /// How often a commit came from another ballot than the one before, and how often it changed who holds a seat.
  private(set) var takeovers = 0
  private(set) var reconfigurations = 0

  init(initial: Stamp) {
    stamps = [initial]
    stamp = initial
  }

  func isCommitted(_ stamp: Stamp) -> Bool { stamps.contains(stamp) }

  /// Whether any round after the bootstrap gives this disk a seat.
  func hasSeated(_ disk: UInt64) -> Bool { seated.contains(disk) }

  /// The newest state that any of these disks has.
  func newest(on disks: [UInt64]) -> ConsensusState {
    let newest = disks.compactMap { records[$0] }.max { ($0.accepted, $0.state.round) < ($1.accepted, $1.state.round) }
    return newest?.state ?? .blank
  }

  static func isQuorum(_ disks: [UInt64], of state: ConsensusState) -> Bool {
    let count = state.seats.count { disks.contains($0.holder) }
    return state.round == 1 ? count == state.seats.count : 2 * count > state.seats.count
  }

  /// Records and checks a synced record. Returns whether that commits its stamp for the first time.
  mutating func markSynced(_ record: VoterRecord, _ findings: inout ViolationCollector) -> Bool {
    if let old = records.updateValue(record, forKey: record.identity),
      record.promised < old.promised || (record.accepted, record.state.round) < (old.accepted, old.state.round)
    {
      findings.broken(.votesAreKept, "goes back on a promise or a vote, from round \(old.state.round)")
    }
    guard record.state.round > 0 else { return false }
    let id = ProposalID(ballot: record.accepted, round: record.state.round)
    if proposals[id] == nil { checkSeats(of: record.state, in: id, &findings) }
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
    return proposal.isCommitted && stamps.insert(proposal.state.stamp).inserted
  }

  /// Records and checks a commit. A slow disk may complete a quorum long after a later ballot has built on that state.
  private mutating func commit(_ state: ConsensusState, in ballot: Ballot, _ findings: inout ViolationCollector) {
    let old = last ?? state
    let oldBallot = lastBallot ?? ballot
    let isLater = state.round > old.round
    let fits =
      isLater ? state.stamp >= old.stamp && ballot >= oldBallot : state.stamp <= old.stamp && ballot <= oldBallot
    if state.round == old.round ? state != old : !fits {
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

  /// Checks that the quorums of consecutive states intersect. Schedules that break this and also lose a write are too
  /// rare to wait for, so we check the cause.
  private mutating func checkSeats(of state: ConsensusState, in id: ProposalID, _ findings: inout ViolationCollector) {
    seatings[state.round, default: []].insert(state.holders)
    guard state.round > 1 else { return }
    seated.formUnion(state.holders)
    if last == nil {
      findings.broken(.seatsChangeSafely, "round \(state.round) begins before the bootstrap is decided")
    }
    guard let before = proposals[ProposalID(ballot: id.ballot, round: state.round - 1)] else {
      if seatings[state.round - 1]?.contains(state.holders) != true {
        findings.broken(.seatsChangeSafely, "round \(state.round) changes a seat, and is the first of its ballot")
      }
      return
    }
    let changes = zip(before.state.holders, state.holders).filter { $0 != $1 }
    if changes.count > 1 || changes.contains(where: { $0 != Seat.vacant && $1 != Seat.vacant })
      || !changes.isEmpty && !before.isCommitted
    {
      findings.broken(.seatsChangeSafely, "round \(state.round) changes the seats too fast")
    }
    for (holder, next) in changes where next == Seat.vacant {
      if CommitLedger.isQuorum(before.disks.filter { $0 != holder }, of: before.state) { continue }
      findings.broken(.seatsChangeSafely, "round \(state.round) vacates a seat that the round before has needed")
    }
  }
}

extension ConsensusState {
  /// The disk in each seat.
  fileprivate var holders: [UInt64] { seats.map(\.holder) }
}
