// A node in a cluster with voters, and a history that the fuzzer writes: what voters, other members and unverified
// peers say, what clients ask, and when the disk responds.
//
// Voters that lie can break agreement, so we do not check agreement here; the simulation does. We check the rules that
// one node keeps whatever it receives. The node knows its members from the start, because the target `node` covers
// joins.
//
// Each voter has a seat, which is held by its disk. If the node under test votes, it is voter "a" in seat 0.

@testable import UnumCore

/// The fuzz target `voters`.
enum VotersTarget {
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    var history = try VoterHistory(FuzzInput(bytes))
    try history.run()
  }
}

/// Feeds a voter or a follower the events that the input describes, plays its disk, and checks its effects.
private struct VoterHistory {
  private var input: FuzzInput
  private var node: Node
  private let voters: VoterSet
  private let cluster: UInt64
  private let members: [Record]
  /// One bit for each member that acknowledges no pings.
  private var silentMembers: UInt8 = 0
  private var time: Int64 = 0
  /// The record on the disk, and the one that is being written.
  private var synced: VoterRecord
  private var storing: VoterRecord?
  /// The node's last messages about consensus, newest last.
  private var sentMessages: [(message: ConsensusMessage, to: Address)] = []
  private var requestCount: UInt64 = 0
  private var pendingRequests: Set<RequestID> = []

  init(_ bytes: FuzzInput) throws(BrokenRule) {
    input = bytes
    let bits = input.byte()
    // Three is listed twice, so that half of all inputs have three voters.
    let voterCounts = [3, 3, 5, 1]
    let voterCount = voterCounts[Int(bits.field(0...1))]
    let isBootstrapped = !bits.isSet(2)
    let isVoter = !bits.isSet(3)
    let hasDuplicateName = bits.isSet(4)
    let duplicatedSeat = Int(bits.field(5...7)) % voterCount

    let names = Array(["a", "b", "c", "d", "e"].prefix(voterCount))
    voters = VoterSet(names)
    var settings = Settings()
    settings.voters = voters
    // This target simulates no TCP connections.
    settings.monitoredMembers = 0
    settings.startsAlone = true
    cluster = Hash.of(settings.clusterIdentity)
    synced = VoterRecord(identity: FuzzInput.disk(0))
    if isBootstrapped {
      let seats = names.indices.map { Seat(holder: FuzzInput.disk($0), round: 1) }
      synced.state = ConsensusState(round: 2, stamp: .initial, seats: seats)
    }

    // Members 0 to 4 are named after the seats, except that "x" replaces "a" if the node is that voter. The last member
    // is either the follower "y", or a second node with a voter's name.
    var memberNames = ["a", "b", "c", "d", "e"]
    if isVoter { memberNames[0] = "x" }
    memberNames.append(hasDuplicateName ? names[duplicatedSeat] : "y")
    members = memberNames.enumerated().map { number, name in
      Record(address: FuzzInput.member(number), incarnation: FuzzInput.wall, state: .alive, name: name, httpPort: 8080)
    }
    node = Node(
      identity: Identity(address: FuzzInput.node, name: isVoter ? "a" : "n", httpPort: 8080), settings: settings,
      seed: UInt64(bits), key: SecretKey(low: 1, high: 2),
      now: Now(monotonic: Instant(microseconds: 0), wall: FuzzInput.wall), votes: synced)
    guard let list = Membership(of: [node.context.ownRecord] + members) else { throw BrokenRule("no list of members") }
    // The first entry is the node's own, which needs no cookie.
    node.preload(list, cookies: [0] + members.map { _ in FuzzInput.cookie })
  }

  mutating func run() throws(BrokenRule) {
    try runDueTimers()
    while !input.isEmpty {
      try step()
      try runDueTimers()
    }
    if !pendingRequests.isEmpty { try advanceTime(by: node.settings.consensusTimeout) }
    try expect(pendingRequests.isEmpty, "a client had no result by its deadline")
  }

  private var now: Now { Now(monotonic: Instant(microseconds: time), wall: FuzzInput.wall + UInt64(time)) }

  // MARK: What happens

  private mutating func step() throws(BrokenRule) {
    switch input.below(16) {
    case 0, 1: try advanceTime(by: .milliseconds(input.byte()))
    case 2: try request(input.operation(near: now.wall))
    case 3, 4, 5: try sync()
    case 6, 7, 8, 9, 10: try respond()
    case 11, 12, 13: try receive(randomMessage(), from: input.pick(members))
    case 14: try receiveFromUnverifiedPeer()
    default: try unusualStep()
    }
  }

  private mutating func request(_ operation: ConsensusOperation, moreFollow: Bool = false) throws(BrokenRule) {
    requestCount += 1
    let request = RequestID(requestCount)
    pendingRequests.insert(request)
    let write = operation.change.map { Write($0, ifCurrent: operation.condition) }
    try handle(write.map { .writeRequested($0, request) } ?? .readRequested(request), moreFollow: moreFollow)
  }

  private mutating func unusualStep() throws(BrokenRule) {
    switch input.below(8) {
    case 0:
      // An error is final, so the record on its way never counts as synced.
      storing = nil
      try handle(.storeFailed("no room"))
    case 1: try handle(.leaveRequested)
    case 2, 3: try advanceTime(by: .seconds(1))
    case 4:
      // A burst of requests that may overfill a batch. `moreFollow` holds back the node's timers until all are in.
      for operation in input.operations(near: now.wall) + input.operations(near: now.wall) {
        try request(operation, moreFollow: true)
      }
      try handle(.timePassed)
    default: silentMembers = input.byte()
    }
  }

  private mutating func sync() throws(BrokenRule) {
    guard let record = storing else { return }
    synced = record
    storing = nil
    try handle(.stored)
  }

  private mutating func randomMessage() -> ConsensusMessage {
    input.consensus(seats: voters.names.count, near: now.wall)
  }

  /// Sends a plausible response to one of the node's last messages. A random message would hardly ever match one.
  private mutating func respond() throws(BrokenRule) {
    guard !sentMessages.isEmpty else { return }
    let (message, address) = input.pick(sentMessages.reversed())
    guard let number = members.firstIndex(where: { $0.address == address }) else { return }
    let disk = input.chance(in256: 200) ? FuzzInput.disk(number) : input.anyDisk()
    let response = response(to: message, from: number, disk: disk)
    try receive(response, from: members[number])
  }

  private mutating func response(to message: ConsensusMessage, from seat: Int, disk: UInt64) -> ConsensusMessage {
    // The member's disk starts as a copy of the node's.
    var state = synced.state
    var record = synced
    record.identity = disk
    switch message {
    case .prepare(let ballot):
      record.promised = max(ballot, record.accepted)
      return .vote(record)
    case .accept(let ballot, let proposed):
      record.promised = ballot
      record.accepted = ballot
      record.state = proposed
      return .vote(record)
    case .commit(let committed):
      let batch = Batch(id: 1, after: committed.round, operations: input.operations(near: now.wall))
      return .submit(identity: disk, batch)
    case .vote(let vote):
      state.round += 1
      return .accept(Ballot(counter: vote.promised.counter + 1, seat: seat, random: 0), state)
    case .submit(let identity, let batch):
      guard !state.seats.isEmpty else { return randomMessage() }
      state.round = max(state.round, batch.after) + 1
      // The round commits the node's batch, no batch (ID 0), or a batch with an unrelated ID.
      let committedBatch = input.pick([batch.id, 0, 2])
      state.seats[0] = Seat(holder: identity, round: state.round, batch: committedBatch, before: state.stamp)
      return .commit(state)
    case .poll(let nonce, let sentAt): return .pollResponse(pollResponse(from: record, nonce: nonce, sentAt: sentAt))
    case .pollResponse: return .poll(nonce: 1, sentAt: .distantFuture)
    case .forwardingTokenWanted(let sentAt):
      return .forwardingToken(input.forwardingToken(), input.view(seats: voters.names.count), requestSentAt: sentAt)
    case .forwardingToken(let forwardingToken, _, _), .verdict(_, _, let forwardingToken):
      return .forward(input.forward(forwardingToken, near: now.wall))
    case .forward(let forward): return .verdict(forward.id, input.verdict(near: now.wall), input.forwardingToken())
    }
  }

  private mutating func pollResponse(from record: VoterRecord, nonce: UInt64, sentAt: Instant) -> PollResponse {
    let round = record.state.round + UInt64(input.below(2))
    var response = PollResponse(
      nonce: nonce, identity: record.identity, accepted: record.accepted, round: round, highestBallot: record.promised,
      disk: .working, holdsSeat: true, isProposing: input.flag(), responsiveSeats: SeatSet(bits: .max))
    response.pollSentAt = input.flag() ? sentAt : Instant(microseconds: input.integer())
    let greatestEncodable = Duration.microseconds(UInt32.max - 1)
    response.quorumDistance = input.pick([nil, .zero, .milliseconds(80), greatestEncodable])
    return response
  }

  /// `moreFollow` holds back the node's timers, so that we see only what the datagram itself has changed.
  private mutating func receive(_ message: ConsensusMessage, from member: Record) throws(BrokenRule) {
    let before = node.consensus?.voter
    try handle(datagram(.consensus(message), from: member.address), moreFollow: true)
    let after = node.consensus?.voter
    let isFromVoter = voters.seat(of: member.name) != nil
    if !isFromVoter {
      try expect(after?.acceptor == before?.acceptor, "a follower has changed the acceptor with \(message)")
      try expect(after?.proposer == before?.proposer, "a follower has changed the proposer with \(message)")
      try expect(after?.highestBallot == before?.highestBallot, "a follower has changed the ballot with \(message)")
    }
    try handle(.timePassed)
  }

  /// The sender is not a member, or claims a member's address without its cookie.
  private mutating func receiveFromUnverifiedPeer() throws(BrokenRule) {
    let consensusBefore = node.consensus
    let stampBefore = node.stamp
    let message = randomMessage()
    let source = FuzzInput.member(input.below(8))
    let wrongCookie: UInt64 = 1
    try handle(datagram(.consensus(message), from: source, cookie: wrongCookie), moreFollow: true)
    try expect(node.consensus == consensusBefore, "an unverified peer has changed the consensus with \(message)")
    try expect(node.stamp == stampBefore, "an unverified peer has changed the stamp with \(message)")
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

  private mutating func runDueTimers() throws(BrokenRule) { try advanceTime(by: .zero) }

  private mutating func advanceTime(by duration: Duration) throws(BrokenRule) {
    let end = time + duration.microseconds
    var immediateWakeUps = 0
    while node.nextDeadline.microseconds <= end {
      let deadline = node.nextDeadline.microseconds
      if deadline > time {
        time = deadline
        immediateWakeUps = 0
      } else {
        immediateWakeUps += 1
        try expect(immediateWakeUps < 16, "a deadline that does not move: \(deadline) at \(time)")
      }
      try handle(.timePassed)
    }
    time = end
  }

  // MARK: The rules

  /// Gives the node an event, checks the effects, and acknowledges the node's pings.
  private mutating func handle(_ event: Event, moreFollow: Bool = false) throws(BrokenRule) {
    var acks: [Event] = []
    for effect in node.handle(event, at: now, moreFollow: moreFollow) {
      switch effect {
      case .storeVotes(let record, _, _): try checkStoring(record)
      case .complete(let request, _):
        try expect(pendingRequests.contains(request), "a result for \(request) that nobody waits for")
        pendingRequests.remove(request)
      case .send(let bytes, let to):
        guard let message = try? Wire.decode(bytes, cluster: cluster) else { throw BrokenRule("we sent \(bytes)") }
        if case .consensus(let message) = message.body { try checkSending(message, size: bytes.count, to: to) }
        // Handling an ack would run the timers that `moreFollow` holds back.
        if !moreFollow, message.body.kind == .ping, acknowledgesPings(to) {
          acks.append(datagram(.ack, from: to, nonce: message.nonce))
        }
      default: break
      }
    }
    for ack in acks { try handle(ack) }
  }

  private func acknowledgesPings(_ address: Address) -> Bool {
    guard let number = members.firstIndex(where: { $0.address == address }) else { return false }
    return !silentMembers.isSet(number)
  }

  private mutating func checkStoring(_ record: VoterRecord) throws(BrokenRule) {
    try expect(storing == nil, "two records are on their way to the disk")
    try expect(record.identity == synced.identity, "the disk has become \(record.identity)")
    try expect(record.promised >= synced.promised, "the promise has fallen from \(synced) to \(record)")
    try expect(!synced.isNewer(than: record), "\(synced) has been replaced by the older \(record)")
    // The record must survive encoding, except for its timers, which the disk stores separately.
    var untimed = record
    untimed.state.stamp.timer = nil
    for seat in untimed.state.seats.indices { untimed.state.seats[seat].before.timer = nil }
    let decoded = VoterRecord(identity: record.identity, words: record.words)
    try expect(decoded == untimed, "no disk can hold \(record)")
    storing = record
  }

  private mutating func checkSending(_ message: ConsensusMessage, size: Int, to address: Address) throws(BrokenRule) {
    try expect(size <= Wire.safePlainSize, "a datagram of \(size) bytes")
    if case .vote(let record) = message {
      try expect(record == synced, "a vote of \(record), and the disk has \(synced)")
    }
    if case .pollResponse(let response) = message {
      try expect(response.accepted == synced.accepted, "the ballot in \(response) is not that of \(synced)")
      try expect(response.round == synced.state.round, "the round in \(response) is not that of \(synced)")
    }
    sentMessages.append((message, address))
    if sentMessages.count > 8 { sentMessages.removeFirst() }
  }
}
