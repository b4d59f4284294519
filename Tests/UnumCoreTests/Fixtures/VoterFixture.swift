// One real node among voters that the test plays itself, so that a schedule can be written down message by message.
//
// Each voter's name has a *seat*, which one disk holds: p0 has seat 0, and so on. A *follower* is a member that does
// not vote.

import Testing

@testable import UnumCore

/// The node under test is the voter p0. The test plays the voters p1, p2 and so on, and the follower p9.
///
/// By default there are three voters, p1 is the proposer, and round 5 has committed the value 45 of generation 3.
struct VoterFixture {
  /// The ballot of p1, in which all voters have accepted the default state.
  static let ballot = Ballot(counter: 3, seat: 1, random: 0)
  static let stamp = Stamp(generation: 3, value: 45)
  static let follower = Peer(9)
  /// The identity of a disk that holds no seat.
  static let newDisk: UInt64 = 777

  /// The identity of the disk that has held this seat since the bootstrap.
  static func disk(_ seat: Int) -> UInt64 { 100 + UInt64(seat) }

  static func state(round: UInt64 = 5, stamp: Stamp = stamp, size: Int = 3) -> ConsensusState {
    ConsensusState(round: round, stamp: stamp, seats: (0..<size).map { Seat(holder: disk($0), round: 1) })
  }

  static func record(
    _ disk: UInt64, promised: Ballot = ballot, accepted: Ballot = ballot, _ state: ConsensusState = state()
  ) -> VoterRecord {
    var record = VoterRecord(identity: disk)
    record.promised = promised
    record.accepted = state.isBlank ? .zero : accepted
    record.state = state
    return record
  }

  /// A healthy voter's response to a poll.
  /// - Parameter state: the state on the voter's disk. The default matches no round, so it cannot confirm a read.
  static func pollResponse(seat: Int, nonce: UInt64 = 0, _ state: ConsensusState = .blank) -> PollResponse {
    let allFiveSeats = SeatSet(bits: 0b11111)
    return PollResponse(
      nonce: nonce, identity: disk(seat), accepted: state.isBlank ? .zero : ballot, round: state.round,
      highestBallot: .zero, disk: .working, holdsSeat: true, isProposing: seat == ballot.seat,
      responsiveSeats: allFiveSeats)
  }

  var fixture: NodeFixture
  private var requests: UInt64 = 0

  /// A node that has just started on a disk with this state, and has met the others.
  /// - Parameter name: with any name but p0 the node is a follower, and `Peer(10)` plays the voter p0.
  init(
    _ state: ConsensusState = state(), name: String = "p0", seed: UInt64 = 1,
    _ change: (inout Settings) -> Void = { _ in }
  ) {
    let disk = VoterFixture.disk(0)
    let size = state.isBlank ? 3 : state.seats.count
    let record = state.isBlank ? VoterRecord(identity: disk) : VoterFixture.record(disk, state)
    let stamp = state.isBlank ? Stamp.initial : state.stamp
    fixture = NodeFixture(seed: seed, name: name, restored: stamp, votes: record) { settings in
      settings.voters = VoterSet((0..<size).map { "p\($0)" })
      change(&settings)
    }
    fixture.join((1..<size).map { Peer($0) })
    if name == "p0" {
      fixture.join([VoterFixture.follower])
      for seat in 1..<size { respondToPolls(with: VoterFixture.pollResponse(seat: seat), from: Peer(seat)) }
    } else {
      fixture.join([Peer(10, named: "p0")])
    }
  }

  /// A voter that knows that it holds its seat, and has nothing to do.
  static func seated(size: Int = 3, seed: UInt64 = 1, _ change: (inout Settings) -> Void = { _ in }) -> VoterFixture {
    var voter = VoterFixture(state(size: size), seed: seed, change)
    voter.receive(.commit(state(size: size)), from: 1)
    return voter
  }

  /// A voter that has taken over, and the state that it has committed.
  static func proposing(size: Int = 3) throws -> (voter: VoterFixture, ballot: Ballot, state: ConsensusState) {
    var voter = seated(size: size)
    // The proposer p1 never commits this request, so the node takes over.
    voter.requestNoOpRound()
    let ballot = try voter.takeOver()
    let afterPromises = (1..<size).flatMap { voter.receivePromise(ballot, from: $0, VoterFixture.state(size: size)) }
    let state = try #require(afterPromises.proposals.first)
    let afterAccepts = (1..<size).flatMap { voter.receiveAccepted(state, in: ballot, from: $0) }
    try #require(afterAccepts.commits == [state])
    return (voter, ballot, state)
  }

  var status: ConsensusStatus? { fixture.node.consensusStatus }
  /// The state of each voter, by seat, as the node sees it.
  var states: [VoterState]? { status?.voters.map(\.state) }

  @discardableResult
  mutating func receive(_ message: ConsensusMessage, from peer: Peer) -> [Effect] {
    fixture.receive(.consensus(message), from: peer)
  }

  @discardableResult
  mutating func receive(_ message: ConsensusMessage, from number: Int) -> [Effect] {
    receive(message, from: Peer(number))
  }

  /// A client requests an operation.
  @discardableResult
  mutating func request(
    _ change: ConsensusOperation.Change, if condition: Stamp? = nil, within timeout: Duration? = nil
  )
    -> [Effect]
  {
    requests += 1
    guard let change else { return fixture.handle(.readRequested(RequestID(requests), within: timeout)) }
    return fixture.request(Write(change, ifCurrent: condition, timeout: timeout), id: requests)
  }

  /// Requests a write whose condition fails, so that it takes a round but changes nothing.
  @discardableResult
  mutating func requestNoOpRound() -> [Effect] { request(.set(0), if: Stamp(generation: 0, value: -1)) }

  /// The peer sends this poll response now, and responds to all later polls in the same way.
  @discardableResult
  mutating func respondToPolls(with response: PollResponse, from peer: Peer) -> [Effect] {
    fixture.pollResponses[peer.address] = response
    return receive(.pollResponse(response), from: peer)
  }

  /// A member gossips this stamp.
  @discardableResult
  mutating func receiveGossip(_ stamp: Stamp) -> [Effect] {
    var member = VoterFixture.follower
    member.stamp = stamp
    return fixture.receive(from: member)
  }

  @discardableResult
  mutating func advance(by duration: Duration) -> [Effect] { fixture.advance(by: duration) }

  /// Waits up to a minute until the node sends a prepare, and returns its ballot.
  mutating func takeOver() throws -> Ballot {
    let deadline = fixture.elapsed + .seconds(60)
    var ballot: Ballot?
    while ballot == nil, fixture.elapsed < deadline {
      ballot = advance(by: .milliseconds(1)).prepares.first
    }
    return try #require(ballot)
  }

  /// Another voter promises `ballot`. It has last accepted `state`, in the ballot `accepted`.
  @discardableResult
  mutating func receivePromise(
    _ ballot: Ballot, from seat: Int, disk: UInt64? = nil, accepted: Ballot = VoterFixture.ballot,
    _ state: ConsensusState = state()
  ) -> [Effect] {
    let record = VoterFixture.record(disk ?? VoterFixture.disk(seat), promised: ballot, accepted: accepted, state)
    return receive(.vote(record), from: seat)
  }

  /// Another voter accepts a proposal.
  @discardableResult
  mutating func receiveAccepted(_ state: ConsensusState, in ballot: Ballot, from seat: Int, disk: UInt64? = nil)
    -> [Effect]
  {
    receivePromise(ballot, from: seat, disk: disk, accepted: ballot, state)
  }

  /// A machine with this disk asks for a seat, by submitting an empty batch that follows no round.
  @discardableResult
  mutating func receiveClaim(from peer: Peer, disk: UInt64) -> [Effect] {
    receive(.submit(identity: disk, Batch(id: 1, after: 0, operations: [])), from: peer)
  }

  /// These peers announce that they leave, and stop responding.
  @discardableResult
  mutating func receiveGoodbye(from peers: Peer...) -> [Effect] {
    let addresses = peers.map(\.address)
    fixture.responding.removeAll { addresses.contains($0.address) }
    return peers.flatMap { fixture.receive(from: $0, rumours: [$0.record(.left)]) }
  }
}

extension Peer {
  init(_ number: Int, named name: String) {
    self.init(number)
    self.name = name
  }
}

/// Messages for tests that do not care when a request was sent.
extension ConsensusMessage {
  static let tokenWanted = forwardingTokenWanted(sentAt: Instant(microseconds: 3))

  static func poll(nonce: UInt64) -> Self { .poll(nonce: nonce, sentAt: .distantFuture) }

  static func token(_ token: ForwardingToken, _ view: VoterView) -> Self {
    let afterAnyRequest = Instant(microseconds: 1 << 60)
    return .forwardingToken(token, view, requestSentAt: afterAnyRequest)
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

  /// The next round, which applies the first batch that `effects` submit.
  func next(applyingBatchIn effects: [Effect]) throws -> ConsensusState {
    next(applying: try #require(effects.batches.first))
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

  /// Extracts a payload from each message that has one. A payload that was resent or broadcast appears only once.
  private func distinct<Payload: Equatable>(_ extract: (ConsensusMessage) -> Payload?) -> [Payload] {
    var payloads: [Payload] = []
    for (message, _) in messagesWithPolls {
      if let payload = extract(message), !payloads.contains(payload) { payloads.append(payload) }
    }
    return payloads
  }

  var prepares: [Ballot] { distinct { if case .prepare(let ballot) = $0 { ballot } else { nil } } }
  var proposals: [ConsensusState] { distinct { if case .accept(_, let state) = $0 { state } else { nil } } }
  var votes: [VoterRecord] { distinct { if case .vote(let record) = $0 { record } else { nil } } }
  var commits: [ConsensusState] { distinct { if case .commit(let state) = $0 { state } else { nil } } }
  var batches: [Batch] { distinct { if case .submit(_, let batch) = $0 { batch } else { nil } } }
  var polls: [UInt64] { distinct { if case .poll(let nonce, _) = $0 { nonce } else { nil } } }
  var pollResponses: [PollResponse] { distinct { if case .pollResponse(let response) = $0 { response } else { nil } } }
  /// When each request for a forwarding token was sent.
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
    reports.compactMap { if case .consensus(let report) = $0 { report } else { nil } }
  }
}
