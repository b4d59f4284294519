// One real node among voters that the test plays itself, so that a schedule can be written down message by message.

import Testing

@testable import UnumCore

/// The voter p0 with the voters p1, p2 and so on, and the follower p9.
struct VoterFixture {
  /// The ballot in which p1 has had everybody store `state`.
  static let ballot = Ballot(counter: 3, seat: 1, random: 0)
  static let stamp = Stamp(generation: 3, value: 45)
  static let follower = Peer(9)

  /// The identity of the disk that has held this seat since the bootstrap.
  static func disk(_ seat: Int) -> UInt64 { 100 + UInt64(seat) }

  static func state(round: UInt64 = 5, stamp: Stamp = stamp, size: Int = 3) -> ConsensusState {
    ConsensusState(round: round, stamp: stamp, seats: (0..<size).map { Seat(holder: disk($0), round: 1) })
  }

  static func record(
    _ disk: UInt64, promised: Ballot = ballot, accepted: Ballot = ballot, _ state: ConsensusState = state()
  ) -> VoterRecord {
    var record = VoterRecord(identity: disk)
    (record.promised, record.accepted, record.state) = (promised, state.round == 0 ? .zero : accepted, state)
    return record
  }

  /// A working voter's response to a poll. p1 proposes.
  /// - Parameter state: what it has synced. With a blank one it confirms no poll.
  static func pollResponse(_ seat: Int, nonce: UInt64 = 0, _ state: ConsensusState = .blank) -> PollResponse {
    PollResponse(
      nonce: nonce, identity: disk(seat), accepted: state.round == 0 ? .zero : ballot, round: state.round,
      highestBallot: .zero,
      disk: .working, holdsSeat: true, isProposing: seat == 1, responsiveSeats: SeatSet(bits: 0b11111))
  }

  var fixture: NodeFixture
  private var requests: UInt64 = 0

  /// A node that has just started on a disk with this state, and has met the others.
  /// - Parameter name: with another name than p0 it does not vote, and `Peer(10)` has that seat.
  init(
    _ state: ConsensusState = state(), name: String = "p0", seed: UInt64 = 1,
    _ change: (inout Settings) -> Void = { _ in }
  ) {
    let size = state.round == 0 ? 3 : state.seats.count
    let record =
      state.round == 0 ? VoterRecord(identity: VoterFixture.disk(0)) : VoterFixture.record(VoterFixture.disk(0), state)
    fixture = NodeFixture(seed: seed, name: name, restored: state.round == 0 ? .initial : state.stamp, votes: record) {
      $0.voters = VoterSet((0..<size).map { "p\($0)" })
      change(&$0)
    }
    fixture.join((1..<size).map { Peer($0) } + [name == "p0" ? VoterFixture.follower : Peer(10, named: "p0")])
    guard name == "p0" else { return }
    for seat in 1..<size { respondToPolls(with: VoterFixture.pollResponse(seat), from: Peer(seat)) }
  }

  /// A voter that knows that it holds its seat, and has nothing to do.
  static func seated(size: Int = 3, seed: UInt64 = 1, _ change: (inout Settings) -> Void = { _ in }) -> VoterFixture {
    var voting = VoterFixture(state(size: size), seed: seed, change)
    voting.receive(.commit(state(size: size)), from: 1)
    return voting
  }

  /// A voter that has taken over, and the state that it has committed.
  static func proposing(size: Int = 3) throws -> (voting: VoterFixture, ballot: Ballot, state: ConsensusState) {
    var voting = seated(size: size)
    voting.requestNoOpRound()
    let ballot = try voting.takeOver()
    let promised = (1..<size).flatMap { voting.promise(ballot, from: $0, VoterFixture.state(size: size)) }
    let state = try #require(promised.proposals.first)
    let stored = (1..<size).flatMap { voting.accept(state, in: ballot, from: $0) }
    try #require(stored.commits == [state])
    return (voting, ballot, state)
  }

  var status: ConsensusStatus? { fixture.node.consensusStatus }
  var states: [VoterState]? { status?.voters.map(\.state) }

  @discardableResult
  mutating func receive(_ message: ConsensusMessage, from peer: Peer) -> [Effect] {
    fixture.receive(.consensus(message), from: peer)
  }

  @discardableResult
  mutating func receive(_ message: ConsensusMessage, from number: Int) -> [Effect] {
    receive(message, from: Peer(number))
  }

  @discardableResult
  mutating func request(
    _ change: ConsensusOperation.Change, if condition: Stamp? = nil, within timeout: Duration? = nil
  )
    -> [Effect]
  {
    requests += 1
    return fixture.handle(
      .operationRequested(ConsensusOperation(change, if: condition), RequestID(requests), within: timeout))
  }

  /// Asks for an operation that takes a round, and changes nothing.
  @discardableResult
  mutating func requestNoOpRound() -> [Effect] { request(.set(0), if: Stamp(generation: 0, value: -1)) }

  /// A voter responds to a poll like this, now and from now on.
  @discardableResult
  mutating func respondToPolls(with response: PollResponse, from peer: Peer) -> [Effect] {
    fixture.pollResponses[peer.address] = response
    return receive(.pollResponse(response), from: peer)
  }

  /// A member gossips this stamp.
  @discardableResult
  mutating func gossip(_ stamp: Stamp) -> [Effect] {
    var witness = VoterFixture.follower
    witness.stamp = stamp
    return fixture.receive(from: witness)
  }

  @discardableResult
  mutating func advance(by duration: Duration) -> [Effect] { fixture.advance(by: duration) }

  /// Waits until the node takes over, and returns its new ballot.
  mutating func takeOver() throws -> Ballot {
    var ballots: [Ballot] = []
    for _ in 0..<60_000 where ballots.isEmpty { ballots = advance(by: .milliseconds(1)).prepares }
    return try #require(ballots.first)
  }

  /// A voter promises, and says what it has accepted before.
  @discardableResult
  mutating func promise(
    _ ballot: Ballot, from seat: Int, disk: UInt64? = nil, accepted: Ballot = ballot, _ state: ConsensusState = state()
  ) -> [Effect] {
    receive(
      .vote(VoterFixture.record(disk ?? VoterFixture.disk(seat), promised: ballot, accepted: accepted, state)),
      from: seat)
  }

  /// A voter has stored a proposal.
  @discardableResult
  mutating func accept(_ state: ConsensusState, in ballot: Ballot, from seat: Int, disk: UInt64? = nil) -> [Effect] {
    promise(ballot, from: seat, disk: disk, accepted: ballot, state)
  }

  /// A machine with this disk asks for a seat.
  @discardableResult
  mutating func claim(by peer: Peer, disk: UInt64) -> [Effect] {
    receive(.submit(identity: disk, Batch(id: 1, after: 0, operations: [])), from: peer)
  }

  /// These peers stop, and the node finds that out.
  @discardableResult
  mutating func leave(_ peers: Peer...) -> [Effect] {
    fixture.responding.removeAll { peer in peers.contains { $0.address == peer.address } }
    return peers.flatMap { fixture.receive(from: $0, rumours: [$0.record(.left)]) }
  }
}

extension Peer {
  init(_ number: Int, named name: String) {
    self.init(number)
    self.name = name
  }
}

/// Messages for tests that do not care when a question was asked.
extension ConsensusMessage {
  static let tokenWanted = forwardingTokenWanted(sentAt: Instant(microseconds: 3))

  static func poll(nonce: UInt64) -> Self { .poll(nonce: nonce, sentAt: .distantFuture) }

  static func token(_ token: ForwardingToken, _ view: VoterView) -> Self {
    .forwardingToken(token, view, requestSentAt: Instant(microseconds: 1 << 60))
  }
}

extension VoterView {
  static let healthy = VoterView(states: [.voting, .voting, .voting], proposer: 1)
}

extension ConsensusState {
  var holders: [UInt64] { seats.map(\.holder) }

  /// The next round, in which only the first seat changes.
  func next(holder: UInt64 = VoterFixture.disk(0), batch: UInt64, operations: [ConsensusOperation] = [])
    -> ConsensusState
  {
    var next = self
    next.round += 1
    next.seats[0] = Seat(holder: holder, round: next.round, batch: batch, before: stamp)
    for operation in operations { _ = operation.apply(to: &next.stamp) }
    return next
  }

  func next(applying batch: Batch) -> ConsensusState { next(batch: batch.id, operations: batch.operations) }
}

extension [Effect] {
  /// The messages about consensus apart from polls, and where they go.
  var messages: [(message: ConsensusMessage, to: Address)] {
    messagesWithPolls.filter { if case .poll = $0.message { false } else { true } }
  }

  var messagesWithPolls: [(message: ConsensusMessage, to: Address)] {
    sent.compactMap { if case .consensus(let message) = $0.message.body { (message, $0.to) } else { nil } }
  }

  /// What the messages hold, each once, however often and to however many it was sent.
  private func distinct<Part: Equatable>(_ part: (ConsensusMessage) -> Part?) -> [Part] {
    messagesWithPolls.compactMap { part($0.message) }.reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
  }

  var prepares: [Ballot] { distinct { if case .prepare(let ballot) = $0 { ballot } else { nil } } }
  var proposals: [ConsensusState] { distinct { if case .accept(_, let state) = $0 { state } else { nil } } }
  var votes: [VoterRecord] { distinct { if case .vote(let record) = $0 { record } else { nil } } }
  var commits: [ConsensusState] { distinct { if case .commit(let state) = $0 { state } else { nil } } }
  var batches: [Batch] { distinct { if case .submit(_, let batch) = $0 { batch } else { nil } } }
  var polls: [UInt64] { distinct { if case .poll(let nonce, _) = $0 { nonce } else { nil } } }
  var pollResponses: [PollResponse] { distinct { if case .pollResponse(let response) = $0 { response } else { nil } } }
  /// The time in each question for a forwarding token.
  var tokenRequests: [Instant] {
    messages.compactMap { if case .forwardingTokenWanted(let sentAt) = $0.message { sentAt } else { nil } }
  }
  var views: [VoterView] { distinct { if case .forwardingToken(_, let view, _) = $0 { view } else { nil } } }
  var forwardingTokens: [ForwardingToken] {
    distinct { if case .forwardingToken(let forwardingToken, _, _) = $0 { forwardingToken } else { nil } }
  }
  var forwards: [ForwardedBatch] { distinct { if case .forward(let forward) = $0 { forward } else { nil } } }
  var verdicts: [BatchVerdict] { distinct { if case .verdict(_, let verdict, _) = $0 { verdict } else { nil } } }

  var consensusReports: [ConsensusReport] {
    reports.compactMap { if case .consensus(let news) = $0 { news } else { nil } }
  }
}
