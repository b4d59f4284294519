// A node in a cluster with voters, and a history that the fuzzer writes: what voters, other members and unverified
// peers say, what clients ask, and when the disk responds.
//
// Voters that lie can break agreement, so nothing here says that they agree; the simulation checks that. These rules
// are those that one node keeps whatever it hears. It knows its members from the start, because `node` covers how they
// meet.

@testable import UnumCore

/// The fuzz target `voters`.
enum VotersTarget {
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    var history = try VoterHistory(FuzzInput(bytes))
    try history.run()
  }
}

/// A voter or a follower, its disk, and what it has said and owes.
private struct VoterHistory {
  private var input: FuzzInput
  private var node: Node
  private let voters: VoterSet
  private let cluster: UInt64
  private let members: [Record]
  /// One bit for each member that acknowledges no pings.
  private var silent: UInt8 = 0
  private var time: Int64 = 0
  private var synced: VoterRecord
  private var storing: VoterRecord?
  /// The node's last messages about consensus, newest last.
  private var said: [(message: ConsensusMessage, to: Address)] = []
  private var requests: UInt64 = 0
  private var pendingRequests: Set<RequestID> = []

  init(_ bytes: FuzzInput) throws(BrokenRule) {
    input = bytes
    let bits = input.byte()
    let names = Array(["a", "b", "c", "d", "e"].prefix([3, 3, 5, 1][Int(bits & 3)]))
    var settings = Settings()
    voters = VoterSet(names)
    (settings.voters, settings.monitoredMembers, settings.startsAlone) = (voters, 0, true)
    (cluster, synced) = (Hash.of(settings.clusterIdentity), VoterRecord(identity: FuzzInput.disk(0)))
    if bits & 4 == 0 {
      let seats = names.indices.map { Seat(holder: FuzzInput.disk($0), round: 1) }
      synced.state = ConsensusState(round: 2, stamp: .initial, seats: seats)
    }
    // Member number n has the name of seat n, and the last may have any voter's name once more.
    let isVoter = bits & 8 == 0
    let others = [isVoter ? "x" : "a", "b", "c", "d", "e", bits & 16 == 0 ? "y" : names[Int(bits >> 5) % names.count]]
    members = others.enumerated().map {
      Record(address: FuzzInput.member($0), incarnation: FuzzInput.wall, state: .alive, name: $1, httpPort: 8080)
    }
    node = Node(
      identity: Identity(address: FuzzInput.node, name: isVoter ? "a" : "n", httpPort: 8080), settings: settings,
      seed: UInt64(bits), key: SecretKey(low: 1, high: 2),
      now: Now(monotonic: Instant(microseconds: 0), wall: FuzzInput.wall), votes: synced)
    guard let list = Membership(of: [node.context.ownRecord] + members) else { throw BrokenRule("no list of members") }
    node.preload(list, cookies: [0] + members.map { _ in FuzzInput.cookie })
  }

  mutating func run() throws(BrokenRule) {
    try pass(.zero)
    while !input.isEmpty {
      try step()
      try pass(.zero)
    }
    if !pendingRequests.isEmpty { try pass(node.settings.consensusTimeout) }
    try expect(pendingRequests.isEmpty, "a client had no result by its deadline")
  }

  private var now: Now { Now(monotonic: Instant(microseconds: time), wall: FuzzInput.wall + UInt64(time)) }

  // MARK: What happens

  private mutating func step() throws(BrokenRule) {
    switch input.below(16) {
    case 0, 1: try pass(.milliseconds(input.byte()))
    case 2: try request(input.operation(near: now.wall))
    case 3, 4, 5: try sync()
    case 6, 7, 8, 9, 10: try respond()
    case 11, 12, 13: try hear(anything(), from: members[input.below(members.count)])
    case 14: try hearUnverifiedPeer()
    default: try unusualStep()
    }
  }

  private mutating func request(_ operation: ConsensusOperation, moreFollow: Bool = false) throws(BrokenRule) {
    requests += 1
    pendingRequests.insert(RequestID(requests))
    try handle(.operationRequested(operation, RequestID(requests)), moreFollow: moreFollow)
  }

  private mutating func unusualStep() throws(BrokenRule) {
    switch input.below(8) {
    case 0:
      // An error is final, so the record on its way never counts as synced.
      storing = nil
      try handle(.storeFailed("no room"))
    case 1: try handle(.leaveRequested)
    case 2, 3: try pass(.seconds(1))
    case 4:
      for operation in input.operations(near: now.wall) + input.operations(near: now.wall) {
        try request(operation, moreFollow: true)
      }
      try handle(.timePassed)
    default: silent = input.byte()
    }
  }

  private mutating func sync() throws(BrokenRule) {
    guard let record = storing else { return }
    (synced, storing) = (record, nil)
    try handle(.stored)
  }

  private mutating func anything() -> ConsensusMessage { input.consensus(seats: voters.names.count, near: now.wall) }

  /// What might follow one of the node's last messages. Random numbers would never match it.
  private mutating func respond() throws(BrokenRule) {
    guard !said.isEmpty else { return }
    let (message, address) = said[said.count - 1 - input.below(said.count)]
    guard let number = members.firstIndex(where: { $0.address == address }) else { return }
    let disk = FuzzInput.disk(input.byte() < 200 ? number : input.below(8))
    try hear(sequel(to: message, from: number, disk: disk), from: members[number])
  }

  private mutating func sequel(to message: ConsensusMessage, from seat: Int, disk: UInt64) -> ConsensusMessage {
    var (record, state) = (synced, synced.state)
    record.identity = disk
    switch message {
    case .prepare(let ballot): record.promised = max(ballot, record.accepted)
    case .accept(let ballot, let state): (record.promised, record.accepted, record.state) = (ballot, ballot, state)
    case .commit(let state):
      return .submit(identity: disk, Batch(id: 1, after: state.round, operations: input.operations(near: now.wall)))
    case .vote(let vote):
      state.round += 1
      return .accept(Ballot(counter: vote.promised.counter + 1, seat: seat, random: 0), state)
    case .submit(let identity, let batch):
      guard !state.seats.isEmpty else { return anything() }
      state.round = max(state.round, batch.after) + 1
      state.seats[0] = Seat(
        holder: identity, round: state.round, batch: [batch.id, 0, 2][input.below(3)], before: state.stamp)
      return .commit(state)
    case .poll(let nonce, let sentAt):
      var response = PollResponse(
        nonce: nonce, identity: disk, accepted: record.accepted, round: state.round + UInt64(input.below(2)),
        highestBallot: record.promised, disk: .working, holdsSeat: true, isProposing: input.flag(),
        responsiveSeats: SeatSet(bits: .max)
      )
      response.pollSentAt = input.flag() ? sentAt : Instant(microseconds: input.integer())
      response.quorumDistance = [nil, .zero, .milliseconds(80), .microseconds(UInt32.max - 1)][input.below(4)]
      return .pollResponse(response)
    case .pollResponse: return .poll(nonce: 1, sentAt: .distantFuture)
    case .forwardingTokenWanted(let sentAt):
      return .forwardingToken(input.forwardingToken(), input.view(seats: voters.names.count), requestSentAt: sentAt)
    case .forwardingToken(let forwardingToken, _, _), .verdict(_, _, let forwardingToken):
      return .forward(input.forward(forwardingToken, near: now.wall))
    case .forward(let forward): return .verdict(forward.id, input.verdict(near: now.wall), input.forwardingToken())
    }
    return .vote(record)
  }

  /// The node's timers wait until we have looked at what the datagram itself has done.
  private mutating func hear(_ message: ConsensusMessage, from member: Record) throws(BrokenRule) {
    let before = node.consensus?.voter
    try handle(datagram(.consensus(message), from: member.address), moreFollow: true)
    let after = node.consensus?.voter
    try expect(
      voters.seat(of: member.name) != nil
        || (after?.acceptor == before?.acceptor && after?.proposer == before?.proposer
          && after?.highestBallot == before?.highestBallot),
      "\(member.name) does not vote, and has changed a vote with \(message)")
    try handle(.timePassed)
  }

  /// Somebody who is no member, or claims a member's address without its cookie.
  private mutating func hearUnverifiedPeer() throws(BrokenRule) {
    let (before, stamp, message) = (node.consensus, node.stamp, anything())
    try handle(datagram(.consensus(message), from: FuzzInput.member(input.below(8)), cookie: 1), moreFollow: true)
    try expect(
      node.consensus == before && node.stamp == stamp, "an unverified peer has changed something with \(message)")
    try handle(.timePassed)
  }

  private func datagram(
    _ body: Message.Body, from address: Address, nonce: UInt64 = 0, cookie: UInt64 = FuzzInput.cookie
  ) -> Event {
    var message = Message(
      sender: Message.Sender(address: address, incarnation: FuzzInput.wall), stamp: .initial,
      digest: node.context.members.digest, nonce: nonce, body: body)
    message.sender.cookie = cookie
    return .received(Wire.encode(message, cluster: cluster), from: address)
  }

  private mutating func pass(_ duration: Duration) throws(BrokenRule) {
    let end = time + duration.microseconds
    var turns = 0
    while node.nextDeadline.microseconds <= end {
      turns = node.nextDeadline.microseconds <= time ? turns + 1 : 0
      try expect(turns < 16, "a deadline that does not move: \(node.nextDeadline.microseconds) at \(time)")
      time = max(time, node.nextDeadline.microseconds)
      try handle(.timePassed)
    }
    time = end
  }

  // MARK: The rules

  private mutating func handle(_ event: Event, moreFollow: Bool = false) throws(BrokenRule) {
    var acks: [Event] = []
    for effect in node.handle(event, at: now, moreFollow: moreFollow) {
      if case .storeVotes(let record, _, _) = effect { try checkStoring(record) }
      if case .complete(let request, _) = effect {
        try expect(pendingRequests.remove(request) != nil, "a result for \(request) that nobody waits for")
      }
      guard case .send(let bytes, let to) = effect else { continue }
      guard let message = try? Wire.decode(bytes, cluster: cluster) else { throw BrokenRule("we sent \(bytes)") }
      if case .consensus(let message) = message.body { try checkSaying(message, size: bytes.count, to: to) }
      if !moreFollow, message.body.kind == .ping, let number = members.firstIndex(where: { $0.address == to }),
        silent >> number & 1 == 0
      {
        acks.append(datagram(.ack, from: to, nonce: message.nonce))
      }
    }
    for ack in acks { try handle(ack) }
  }

  private mutating func checkStoring(_ record: VoterRecord) throws(BrokenRule) {
    try expect(storing == nil, "two records are on their way to the disk")
    try expect(record.identity == synced.identity, "the disk has become \(record.identity)")
    try expect(record.promised >= synced.promised, "the promise has fallen from \(synced) to \(record)")
    try expect(!synced.isNewer(than: record), "\(synced) has been replaced by the older \(record)")
    // The timers have a place of their own on the disk.
    var untimed = record
    untimed.state.stamp.timer = nil
    for seat in untimed.state.seats.indices { untimed.state.seats[seat].before.timer = nil }
    try expect(VoterRecord(identity: record.identity, words: record.words) == untimed, "no disk can hold \(record)")
    storing = record
  }

  private mutating func checkSaying(_ message: ConsensusMessage, size: Int, to address: Address) throws(BrokenRule) {
    try expect(size <= Wire.safePlainSize, "a datagram of \(size) bytes")
    if case .vote(let record) = message {
      try expect(record == synced, "a vote of \(record), and the disk has \(synced)")
    }
    if case .pollResponse(let response) = message {
      try expect(
        response.accepted == synced.accepted && response.round == synced.state.round,
        "a response of \(response), and the disk has \(synced)")
    }
    said.append((message, address))
    if said.count > 8 { said.removeFirst() }
  }
}
