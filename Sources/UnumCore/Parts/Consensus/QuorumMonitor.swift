// A voter's measurement of which voters can vote now, and of their distances, from the answers to its polls.
//
// The member list cannot tell. A voter may be a live member because others reach it, while a firewall keeps it from the
// voters; or it runs, but its disk hangs or is not the one that holds the seat.

struct QuorumMonitor: Equatable, Sendable {
  private struct Entry: Equatable, Sendable {
    var answer: PollAnswer
    var until: Instant
    var distance: Distance
  }

  private let ownSeat: Int
  private let majority: Int
  /// How long an answer counts.
  private let window: Duration
  /// The last answer of each seat; nil if the seat has not answered lately.
  private var entries: [Entry?]

  init(ownSeat: Int, _ voters: VoterSet, window: Duration) {
    self.ownSeat = ownSeat
    self.window = window
    majority = voters.majority
    entries = voters.names.map { _ in nil }
  }

  /// Stores an answer. Of two members with one name, the one that holds the seat counts.
  mutating func storeAnswer(_ answer: PollAnswer, from seat: Int, _ activeVoters: ActiveVoters, at now: Instant) {
    if activeVoters.isDuplicated(seat), let other = entries[seat]?.answer, other.identity != answer.identity,
      other.holdsSeat, !answer.holdsSeat
    {
      return
    }
    var distance = entries[seat]?.distance ?? Distance()
    distance.addRoundTrip(sentAt: answer.askedAt, answeredAt: now)
    entries[seat] = Entry(answer: answer, until: now + window, distance: distance)
  }

  /// Keeps the seat's last answer from expiring, if the vote is from the same disk.
  mutating func renewAnswer(after vote: VoterRecord, from seat: Int, at now: Instant) {
    if entries[seat]?.answer.identity == vote.identity { entries[seat]?.until = now + window }
  }

  /// Forgets old answers, and those of voters that are no longer members.
  mutating func expire(_ activeVoters: ActiveVoters, at now: Instant) {
    for seat in entries.indices
    where activeVoters.addresses[seat].isEmpty || (entries[seat]?.until ?? .distantFuture) <= now {
      entries[seat] = nil
    }
  }

  /// The seats that have answered lately.
  var heard: SeatSet {
    var seats = SeatSet()
    for seat in entries.indices where entries[seat] != nil { seats.insert(seat) }
    return seats
  }

  /// Whether a majority of the names answer with working disks. Seats do not matter here, so that the bootstrap and a
  /// new disk's claim can go ahead.
  var canBeginRound: Bool { entries.count { $0?.answer.disk == .working } >= majority }

  /// Whether any voter has got past the bootstrap.
  var hasSeenBootstrapped: Bool { entries.contains { ($0?.answer.round ?? 0) > 1 } }

  /// Whether any voter has accepted something later than this record has.
  func hasSeenNewer(than record: VoterRecord) -> Bool {
    entries.contains { entry in
      guard let answer = entry?.answer else { return false }
      return (answer.accepted, answer.round) > (record.accepted, record.state.round)
    }
  }

  /// Whether a majority can vote, judged by `known`, the latest state that we know.
  func hasQuorum(of known: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    entries.indices.count { state(of: $0, in: known, activeVoters) == .voting } >= majority
  }

  /// Whether so many voters answer with other disks that the rest are no majority. A voter that has its seat begins no
  /// round without a quorum, so it cannot learn this as a proposer does.
  func hasLostDisks(of known: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    let lost = entries.indices.count { seat in
      let state = state(of: seat, in: known, activeVoters)
      return (state == .noSeat || state == .diskCopied) && !activeVoters.isDuplicated(seat)
    }
    return lost >= majority
  }

  /// The state of a seat, judged by the latest state that we know. A voter that knows a later one judges its own seat.
  func state(of seat: Int, in known: ConsensusState, _ activeVoters: ActiveVoters) -> VoterState {
    guard let answer = entries[seat]?.answer else { return activeVoters.addresses[seat].isEmpty ? .away : .cutOff }
    switch answer.disk {
    case .failed: return .diskFailed
    case .hung: return .diskHung
    case .working: break
    }
    let knowsBetter = seat == ownSeat || answer.round > known.round
    guard knowsBetter ? answer.holdsSeat : known.holder(of: seat) == answer.identity else {
      return entries.count { $0?.answer.identity == answer.identity } > 1 ? .diskCopied : .noSeat
    }
    return activeVoters.hasMajority && max(heard.count, answer.heard.count) < majority ? .cutOff : .voting
  }

  /// Whether anybody may propose in this ballot: false if its voter says that it does not, or nobody hears that voter.
  func mayHaveProposer(in ballot: Ballot, _ activeVoters: ActiveVoters) -> Bool {
    guard ballot != .zero, !activeVoters.addresses[ballot.seat].isEmpty else { return false }
    // An answer from before the ballot began says nothing about it.
    if let answer = entries[ballot.seat]?.answer { return answer.isProposing || answer.highest < ballot }
    return entries.contains { $0?.answer.heard.contains(ballot.seat) == true }
  }

  /// The impasse that this ballot's proposer has reported, if any. A ballot of our own might take minutes to show it.
  func impasse(in ballot: Ballot) -> ConsensusProblem? {
    guard ballot.seat != ownSeat, let answer = entries[ballot.seat]?.answer, answer.highest == ballot else {
      return nil
    }
    return answer.isProposing ? answer.impasse : nil
  }

  /// Forgets the impasses that voters have reported, because a commit shows that they are over.
  mutating func forgetImpasses() { for seat in entries.indices { entries[seat]?.answer.impasse = nil } }

  /// Our distance to the farthest member of our nearest quorum: the latency of our rounds without the sync.
  func quorumDistance(of known: ConsensusState, _ activeVoters: ActiveVoters) -> Duration? {
    let distances = entries.indices.compactMap { seat in
      state(of: seat, in: known, activeVoters) == .voting ? entries[seat]?.distance.value : nil
    }
    return distances.sorted().dropFirst(majority - 1).first
  }

  /// Whether the quorum of this ballot's proposer is much farther from that proposer than ours is from us. Each
  /// takeover for this reason halves the distance, so such takeovers soon stop.
  func isProposerFar(in ballot: Ballot, ours: @autoclosure () -> Duration?) -> Bool {
    guard let theirs = entries[ballot.seat]?.answer.quorumDistance, theirs > QuorumMonitor.margin, let ours = ours()
    else { return false }
    return theirs > ours * 2 + QuorumMonitor.margin
  }

  /// The network latency of our batches in this ballot: to its proposer, to that proposer's quorum, and back.
  func networkTime(in ballot: Ballot) -> Duration {
    (entries[ballot.seat]?.distance.value ?? .zero) + (entries[ballot.seat]?.answer.quorumDistance ?? .zero)
  }

  /// The least gain that justifies a takeover. Distances within one site differ by less, even on busy machines.
  private static let margin: Duration = .milliseconds(5)
}
