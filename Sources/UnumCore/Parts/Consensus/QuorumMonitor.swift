// Measures, at a voter, which voters can vote now and how far away they are (`Distance`). It uses the responses to this
// voter's polls.
//
// The member list is not enough for that. A voter stays a live member if a firewall separates it only from the other
// voters. It also stays live if its disk hangs, or has been replaced by a disk without a seat.

struct QuorumMonitor: Equatable, Sendable {
  private struct Entry: Equatable, Sendable {
    var response: PollResponse
    var expiresAt: Instant
    var distance: Distance
  }

  private let ownSeat: Int
  private let majority: Int
  private let responseLifetime: Duration
  /// The last response of each seat; nil if the seat has not responded lately.
  private var entries: [Entry?]

  init(ownSeat: Int, _ voters: VoterSet, window: Duration) {
    self.ownSeat = ownSeat
    responseLifetime = window
    majority = voters.majority
    entries = voters.names.map { _ in nil }
  }

  /// Stores a response. If two members share a voter's name, we prefer the response of the member that holds the seat.
  mutating func recordResponse(_ response: PollResponse, from seat: Int, _ activeVoters: ActiveVoters, at now: Instant)
  {
    if activeVoters.isDuplicated(seat), let previous = entries[seat]?.response, previous.holdsSeat {
      let isOtherDisk = response.identity != previous.identity
      if isOtherDisk, !response.holdsSeat { return }
    }
    var distance = entries[seat]?.distance ?? Distance()
    distance.addRoundTrip(sentAt: response.pollSentAt, receivedAt: now)
    entries[seat] = Entry(response: response, expiresAt: now + responseLifetime, distance: distance)
  }

  /// Keeps the seat's last response from expiring, if the vote is from the same disk.
  mutating func renewResponse(after vote: VoterRecord, from seat: Int, at now: Instant) {
    if entries[seat]?.response.identity == vote.identity { entries[seat]?.expiresAt = now + responseLifetime }
  }

  /// Forgets old responses, and those of voters that are no longer members.
  mutating func expire(_ activeVoters: ActiveVoters, at now: Instant) {
    for seat in entries.indices {
      guard let expiresAt = entries[seat]?.expiresAt else { continue }
      if expiresAt <= now || activeVoters.isAway(seat) { entries[seat] = nil }
    }
  }

  /// The seats that have responded lately.
  var responsiveSeats: SeatSet {
    var seats = SeatSet()
    for seat in entries.indices where entries[seat] != nil { seats.insert(seat) }
    return seats
  }

  /// Whether a majority of the voters respond with working disks. The disks need not hold their seats, so that the
  /// bootstrap and a new disk's claim can go ahead.
  var canBeginRound: Bool { entries.count { $0?.response.disk == .working } >= majority }

  /// Whether any voter has got past the bootstrap.
  var hasSeenBootstrapped: Bool {
    entries.contains { entry in
      guard let round = entry?.response.round else { return false }
      let bootstrapRound: UInt64 = 1
      return round > bootstrapRound
    }
  }

  /// Whether any voter has accepted something later than this record has.
  func hasSeenNewer(than record: VoterRecord) -> Bool {
    entries.contains { entry in
      guard let response = entry?.response else { return false }
      return (response.accepted, response.round) > (record.accepted, record.state.round)
    }
  }

  /// Whether a majority can vote, judged by the latest state that we know.
  func hasQuorum(of latestState: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    entries.indices.count { state(of: $0, in: latestState, activeVoters) == .voting } >= majority
  }

  /// Whether a majority of the voters respond with disks that do not hold their seats. A proposer would learn this from
  /// the promises that it receives. But a seated voter begins no round without a quorum, so it must learn this from its
  /// polls.
  func hasLostDisks(of latestState: ConsensusState, _ activeVoters: ActiveVoters) -> Bool {
    let lostDisks = entries.indices.count { seat in
      let state = state(of: seat, in: latestState, activeVoters)
      let hasWrongDisk = state == .noSeat || state == .diskCopied
      return hasWrongDisk && !activeVoters.isDuplicated(seat)
    }
    return lostDisks >= majority
  }

  /// The state of a seat, judged by the latest state that we know.
  func state(of seat: Int, in latestState: ConsensusState, _ activeVoters: ActiveVoters) -> VoterState {
    guard let response = entries[seat]?.response else {
      return activeVoters.isAway(seat) ? .away : .cutOff
    }
    switch response.disk {
    case .failed: return .diskFailed
    case .hung: return .diskHung
    case .working: break
    }
    // If the voter knows a later state than we do, trust what it says about its seat.
    let trustsResponse = seat == ownSeat || response.round > latestState.round
    let holdsSeat = if trustsResponse { response.holdsSeat } else { latestState.holder(of: seat) == response.identity }
    guard holdsSeat else {
      let votersWithThisDisk = entries.count { $0?.response.identity == response.identity }
      return votersWithThisDisk > 1 ? .diskCopied : .noSeat
    }
    // If most voters are not running, nobody can reach a majority, so we do not call this voter cut off.
    guard activeVoters.hasMajority else { return .voting }
    // The voter's vote is useful if we reach a majority, or if the voter itself does.
    let eitherReachesMajority = responsiveSeats.count >= majority || response.responsiveSeats.count >= majority
    return eitherReachesMajority ? .voting : .cutOff
  }

  /// Whether the voter that began this ballot may still be proposing. False if it says that it has stopped, or if no
  /// voter reaches it.
  func mayHaveProposer(in ballot: Ballot, _ activeVoters: ActiveVoters) -> Bool {
    guard ballot != .zero, !activeVoters.isAway(ballot.seat) else { return false }
    if let response = entries[ballot.seat]?.response {
      // A response from before the ballot began says nothing about it.
      let predatesBallot = response.highestBallot < ballot
      return response.isProposing || predatesBallot
    }
    // We do not reach the proposer, but another voter may.
    return entries.contains { $0?.response.responsiveSeats.contains(ballot.seat) == true }
  }

  /// The impasse (see `Voter.impasse`) that this ballot's proposer has reported, if any. We rely on its report, because
  /// finding the impasse with a ballot of our own might take minutes.
  func impasse(in ballot: Ballot) -> ConsensusProblem? {
    guard ballot.seat != ownSeat, let response = entries[ballot.seat]?.response else { return nil }
    guard response.isProposing, response.highestBallot == ballot else { return nil }
    return response.impasse
  }

  /// Forgets the impasses that voters have reported, because a commit shows that they are over.
  mutating func forgetImpasses() {
    for seat in entries.indices { entries[seat]?.response.impasse = nil }
  }

  /// The round-trip time to our nearest quorum: with five voters, the third shortest distance, counting our own. A
  /// round that we propose would take this long, plus a sync. Nil if we know of no quorum.
  func quorumDistance(of latestState: ConsensusState, _ activeVoters: ActiveVoters) -> Duration? {
    let distances = entries.indices.compactMap { seat -> Duration? in
      guard state(of: seat, in: latestState, activeVoters) == .voting else { return nil }
      return entries[seat]?.distance.value
    }
    guard distances.count >= majority else { return nil }
    return distances.sorted()[majority - 1]
  }

  /// Whether this ballot's proposer has more than twice our own `quorumDistance`, so that we should take over. Each
  /// takeover for this reason halves the distance, so such takeovers soon stop.
  func isProposerFar(in ballot: Ballot, ownDistance: @autoclosure () -> Duration?) -> Bool {
    guard let proposerDistance = entries[ballot.seat]?.response.quorumDistance else { return false }
    guard proposerDistance > QuorumMonitor.minimumGain, let ownDistance = ownDistance() else { return false }
    return proposerDistance > ownDistance * 2 + QuorumMonitor.minimumGain
  }

  /// The network latency of our batches in this ballot: to its proposer, to that proposer's quorum, and back.
  func networkTime(in ballot: Ballot) -> Duration {
    let toProposer = entries[ballot.seat]?.distance.value ?? .zero
    let proposerToQuorum = entries[ballot.seat]?.response.quorumDistance ?? .zero
    return toProposer + proposerToQuorum
  }

  /// The least gain that justifies a takeover. Distances within one site differ by less, even on busy machines.
  private static let minimumGain: Duration = .milliseconds(5)
}
