// The body of a datagram of the kind `consensus`, byte by byte. Its first byte says which message it is:
//
//   1 prepare        ballot
//   2 accept         ballot; state
//   3 vote           identity (8); promised ballot; accepted ballot; state
//   4 commit         state
//   5 submit         identity (8); `Batch.id` (8); `Batch.after` (8); operations
//   6 token wanted   time
//   7 token          token; number of seats (1); a `VoterState` (1) for each seat; the proposer's seat plus one, or 0
//                    if there is no proposer (1); time of the request
//   8 forward        process (8); number (8); token; timeout in milliseconds (4); operations
//   9 verdict        process (8); number (8); `VerdictTag` (1); problem; the stamp before the batch, or zeros; token
//  10 poll           nonce (8); time
//  11 poll response  nonce (8); identity (8); round (8); accepted ballot; highest ballot; `DiskHealth` (1);
//                    `PollFlag` (1); a bit for each responsive seat (1); problem; time of the poll; distance to the
//                    quorum in microseconds, or all ones if there is no quorum (4)
//
// Numbers in brackets are sizes in bytes. The other fields are:
//
//   time        an instant on the requester's clock (8)
//   problem     a `ConsensusProblem`, or 0 (1)
//   ballot      counter (8); proposer (8), which is the seat and 7 random bytes
//   state       number of seats (1); round (8); stamp; for each seat: holder (8), round (8), batch (8), stamp
//   stamp       generation (8); value (8); if the generation has bit 63, a timer: milliseconds (4), next value (8)
//   token       a `ForwardingToken`: process (8); expiry (8); problem
//   operations  their number (2); for each: tag (1), arguments, and any condition's stamp. A condition adds 4 to the tag.
//                  0 read
//                  3 set a bit        the bit's number, plus 128 for on (1)
//                 16 set              varint
//                 17 add              varint
//                 18 timed set        varint; milliseconds (4)
//                 19 timed set, then  varint; milliseconds (4); the next value as a varint
//               Tags 1, 2, 8 and 9 are unused.
//   varint      see `Wire+Varint.swift`

private enum MessageTag: UInt8 {
  case prepare = 1
  case accept = 2
  case vote = 3
  case commit = 4
  case submit = 5
  case forwardingTokenWanted = 6
  case forwardingToken = 7
  case forward = 8
  case verdict = 9
  case poll = 10
  case pollResponse = 11
}

private enum VerdictTag: UInt8 {
  case applied = 0
  case notApplied = 1
  case unknown = 2
}

private enum OperationTag: UInt8 {
  case read = 0
  case setBit = 3
  case set = 16
  case add = 17
  case setTimed = 18
  case setTimedThen = 19

  /// Added to a tag if a condition follows the arguments.
  static let conditionFlag: UInt8 = 4
  /// Added to the argument of `setBit` to turn the bit on.
  static let bitOnFlag: UInt8 = 128
}

private enum PollFlag {
  static let holdsSeat: UInt8 = 1
  static let isProposing: UInt8 = 2
}

/// The sizes of fields, in bytes.
private enum FieldSize {
  static let tag = 1
  static let word = 8
  static let time = 8
  static let ballot = 16
  static let forwardID = 16
  static let token = 17
  static let problem = 1
  static let untimedStamp = 16
  static let seatCount = 1
  static let proposerSeat = 1
  static let operationCount = 2
  /// A seat without its stamp: holder, round and batch.
  static let seat = 24
  /// A voter's disk health, flags, responsive seats and impasse.
  static let voterStatus = 4
}

extension Wire {
  /// The most bytes for the operations of one batch: room for 164 additions of 1 (2 bytes each), or for 29 writes of
  /// the largest numbers (11 bytes each). This keeps all consensus datagrams within `safePlainSize`, so that consensus
  /// works over a path that drops large ones.
  package static let maximumBatchBytes = 328

  static func size(of operation: ConsensusOperation) -> Int {
    let argumentsSize =
      switch operation.change {
      case nil: 0  // A read has no change, and so no arguments.
      case .setBit: 1
      case .set(let number), .add(let number): size(ofVarint: number)
      case .setTimed(let value, _, nil): size(ofVarint: value) + durationSize
      case .setTimed(let value, _, let then?): size(ofVarint: value) + durationSize + size(ofVarint: then)
      }
    var total = FieldSize.tag + argumentsSize
    if let condition = operation.condition { total += size(of: condition) }
    return total
  }

  private static func size(of stamp: Stamp) -> Int {
    if stamp.timer == nil { return FieldSize.untimedStamp }
    return FieldSize.untimedStamp + timerSize
  }

  private static func size(of state: ConsensusState) -> Int {
    var total = FieldSize.seatCount + FieldSize.word + size(of: state.stamp)
    for seat in state.seats { total += FieldSize.seat + size(of: seat.before) }
    return total
  }

  private static func size(of verdict: BatchVerdict) -> Int {
    let stampSize =
      switch verdict {
      case .applied(let before): size(of: before)
      case .notApplied, .unknown: FieldSize.untimedStamp
      }
    return FieldSize.tag + FieldSize.problem + stampSize
  }

  static func size(of operations: [ConsensusOperation]) -> Int { operations.reduce(0) { $0 + size(of: $1) } }

  static func size(of message: ConsensusMessage) -> Int {
    let fieldsSize: Int =
      switch message {
      case .prepare: FieldSize.ballot
      case .accept(_, let state): FieldSize.ballot + size(of: state)
      case .vote(let record): FieldSize.word + 2 * FieldSize.ballot + size(of: record.state)
      case .commit(let state): size(of: state)
      case .submit(_, let batch): 3 * FieldSize.word + FieldSize.operationCount + size(of: batch.operations)
      case .forwardingTokenWanted: FieldSize.time
      case .poll: FieldSize.word + FieldSize.time
      case .pollResponse:
        3 * FieldSize.word + 2 * FieldSize.ballot + FieldSize.voterStatus + FieldSize.time + durationSize
      case .forwardingToken(_, let view, _):
        FieldSize.token + FieldSize.seatCount + view.states.count + FieldSize.proposerSeat + FieldSize.time
      case .forward(let forward):
        FieldSize.forwardID + FieldSize.token + durationSize + FieldSize.operationCount + size(of: forward.operations)
      case .verdict(_, let verdict, _): FieldSize.forwardID + size(of: verdict) + FieldSize.token
      }
    return FieldSize.tag + fieldsSize
  }
}

extension WireEncoder {
  mutating func put(_ message: ConsensusMessage) {
    switch message {
    case .prepare(let ballot):
      begin(.prepare)
      put(ballot)
    case .accept(let ballot, let state):
      begin(.accept)
      put(ballot)
      put(state)
    case .vote(let record):
      begin(.vote, record.identity)
      put(record.promised)
      put(record.accepted)
      put(record.state)
    case .commit(let state):
      begin(.commit)
      put(state)
    case .submit(let identity, let batch):
      begin(.submit, identity, batch.id, batch.after)
      put(batch.operations)
    case .forwardingTokenWanted(let sentAt):
      begin(.forwardingTokenWanted)
      put(sentAt.microseconds)
    case .forwardingToken(let token, let view, let requestSentAt):
      begin(.forwardingToken)
      put(token)
      put(view)
      put(requestSentAt.microseconds)
    case .forward(let forward):
      begin(.forward, forward.id.process, forward.id.number)
      put(forward.forwardingToken)
      put(UInt32(clamping: forward.timeout.microseconds / 1000))
      put(forward.operations)
    case .verdict(let id, let verdict, let token):
      begin(.verdict, id.process, id.number)
      put(verdict)
      put(token)
    case .poll(let nonce, let sentAt):
      begin(.poll, nonce)
      put(sentAt.microseconds)
    case .pollResponse(let response): put(response)
    }
  }

  private mutating func put(_ response: PollResponse) {
    begin(.pollResponse, response.nonce, response.identity, response.round)
    put(response.accepted)
    put(response.highestBallot)
    put(response.disk.rawValue)
    var flags: UInt8 = 0
    if response.holdsSeat { flags |= PollFlag.holdsSeat }
    if response.isProposing { flags |= PollFlag.isProposing }
    put(flags)
    put(response.responsiveSeats.bits)
    put(response.impasse?.rawValue ?? 0)
    put(response.pollSentAt.microseconds)
    // `UInt32.max` stands for "no quorum".
    put(UInt32(clamping: response.quorumDistance?.microseconds ?? .max))
  }

  private mutating func put(_ view: VoterView) {
    put(UInt8(view.states.count))
    for state in view.states {
      let index = VoterState.allCases.firstIndex(of: state) ?? 0
      put(UInt8(index))
    }
    if let proposer = view.proposer {
      put(UInt8(proposer + 1))
    } else {
      put(UInt8(0))
    }
  }

  /// Writes a message's tag, and the 64-bit fields that follow it.
  private mutating func begin(_ tag: MessageTag, _ words: UInt64...) {
    put(tag.rawValue)
    for word in words { put(word) }
  }

  private mutating func put(_ ballot: Ballot) {
    put(ballot.counter)
    put(ballot.proposer)
  }

  private mutating func put(_ state: ConsensusState) {
    put(UInt8(state.seats.count))
    put(state.round)
    put(state.stamp)
    for seat in state.seats {
      put(seat.holder)
      put(seat.round)
      put(seat.batch)
      put(seat.before)
    }
  }

  private mutating func put(_ stamp: Stamp) {
    put(stamp.generationWord)
    put(stamp.value)
    if let timer = stamp.timer { put(timer) }
  }

  private mutating func put(_ token: ForwardingToken) {
    put(token.process)
    put(token.expires.microseconds)
    put(token.problem?.rawValue ?? 0)
  }

  private mutating func put(_ verdict: BatchVerdict) {
    let noStamp = Stamp(generation: 0, value: 0)
    switch verdict {
    case .applied(let before): putVerdict(.applied, problem: nil, stamp: before)
    case .notApplied(let problem): putVerdict(.notApplied, problem: problem, stamp: noStamp)
    case .unknown(let problem): putVerdict(.unknown, problem: problem, stamp: noStamp)
    }
  }

  private mutating func putVerdict(_ tag: VerdictTag, problem: ConsensusProblem?, stamp: Stamp) {
    put(tag.rawValue)
    put(problem?.rawValue ?? 0)
    put(stamp)
  }

  private mutating func put(_ operations: [ConsensusOperation]) {
    put(UInt16(operations.count))
    for operation in operations {
      if let condition = operation.condition {
        put(operation.change, flags: OperationTag.conditionFlag)
        put(condition)
      } else {
        put(operation.change, flags: 0)
      }
    }
  }

  private mutating func put(_ change: Write.Change?, flags: UInt8) {
    // An operation without a change is a read.
    guard let change else { return put(OperationTag.read.rawValue | flags) }
    switch change {
    case .set(let value):
      put(OperationTag.set.rawValue | flags)
      put(varint: value)
    case .add(let amount):
      put(OperationTag.add.rawValue | flags)
      put(varint: amount)
    case .setBit(let bit, let isOn):
      put(OperationTag.setBit.rawValue | flags)
      var argument = UInt8(bit)
      if isOn { argument |= OperationTag.bitOnFlag }
      put(argument)
    case .setTimed(let value, let duration, let then):
      let tag: OperationTag = then == nil ? .setTimed : .setTimedThen
      put(tag.rawValue | flags)
      put(varint: value)
      put(duration.millisecondsRoundedUp)
      if let then { put(varint: then) }
    }
  }
}

extension WireDecoder {
  mutating func consensusMessage() throws(DecodeError) -> ConsensusMessage {
    switch MessageTag(rawValue: try integer()) {
    case .prepare: .prepare(try ballot())
    case .accept: .accept(try ballot(), try state())
    case .vote: .vote(try voterRecord())
    case .commit: .commit(try state())
    case .submit: .submit(identity: try identifier(), try batch())
    case .forwardingTokenWanted: .forwardingTokenWanted(sentAt: try instant())
    case .forwardingToken: .forwardingToken(try forwardingToken(), try voterView(), requestSentAt: try instant())
    case .forward: .forward(try forwardedBatch())
    case .verdict: .verdict(try forwardID(), try verdict(), try forwardingToken())
    case .poll: .poll(nonce: try integer(), sentAt: try instant())
    case .pollResponse: .pollResponse(try pollResponse())
    case nil: throw DecodeError(.unsupported)
    }
  }

  private mutating func batch() throws(DecodeError) -> Batch {
    Batch(id: try identifier(), after: try integer(), operations: try operations())
  }

  private mutating func forwardedBatch() throws(DecodeError) -> ForwardedBatch {
    try ForwardedBatch(
      id: forwardID(), forwardingToken: forwardingToken(), timeout: timeout(), operations: operations())
  }

  /// Reads the ID of a disk or a batch, which is never 0.
  private mutating func identifier() throws(DecodeError) -> UInt64 {
    let number = try integer(UInt64.self)
    guard number != 0 else { throw DecodeError(.malformed) }
    return number
  }

  private mutating func instant() throws(DecodeError) -> Instant { Instant(microseconds: try integer()) }

  private mutating func ballot() throws(DecodeError) -> Ballot {
    Ballot(counter: try integer(), proposer: try integer())
  }

  private mutating func stamp() throws(DecodeError) -> Stamp {
    let generationWord = try integer(UInt64.self)
    return Stamp(
      generation: generationWord & ~Wire.timedBit, value: try integer(), timer: try timer(announcedBy: generationWord))
  }

  private mutating func forwardID() throws(DecodeError) -> ForwardID {
    ForwardID(process: try integer(), number: try integer())
  }

  private mutating func state() throws(DecodeError) -> ConsensusState {
    let count = Int(try integer(UInt8.self))
    guard count == 0 || VoterSet.sizes.contains(count) else { throw DecodeError(.malformed) }
    var state = ConsensusState(round: try integer(), stamp: try stamp(), seats: [])
    state.seats.reserveCapacity(count)
    for _ in 0..<count {
      state.seats.append(Seat(holder: try integer(), round: try integer(), batch: try integer(), before: try stamp()))
    }
    // A blank state has no seats, and every other state has some.
    guard state.isBlank == state.seats.isEmpty else { throw DecodeError(.malformed) }
    let areSeatRoundsValid = state.seats.allSatisfy { $0.round > 0 && $0.round <= state.round }
    guard areSeatRoundsValid else { throw DecodeError(.malformed) }
    return state
  }

  private mutating func voterRecord() throws(DecodeError) -> VoterRecord {
    var record = VoterRecord(identity: try identifier())
    record.promised = try ballot()
    record.accepted = try ballot()
    record.state = try state()
    guard record.accepted <= record.promised else { throw DecodeError(.malformed) }
    return record
  }

  private mutating func timeout() throws(DecodeError) -> Duration {
    min(.milliseconds(try integer(UInt32.self)), Settings.maximumConsensusTimeout)
  }

  /// Reads a poll response. An unknown disk health, from a later version, counts as failed.
  private mutating func pollResponse() throws(DecodeError) -> PollResponse {
    let nonce = try integer(UInt64.self)
    let identity = try identifier()
    let round = try integer(UInt64.self)
    let accepted = try ballot()
    let highest = try ballot()
    let disk = DiskHealth(rawValue: try integer()) ?? .failed
    let flags = try integer(UInt8.self)
    var response = PollResponse(
      nonce: nonce, identity: identity, accepted: accepted, round: round, highestBallot: highest, disk: disk,
      holdsSeat: flags & PollFlag.holdsSeat != 0,
      isProposing: flags & PollFlag.isProposing != 0,
      responsiveSeats: SeatSet(bits: try integer()),
      impasse: try problem())
    response.pollSentAt = try instant()
    let distance = try integer(UInt32.self)
    let hasQuorum = distance != .max
    if hasQuorum { response.quorumDistance = .microseconds(distance) }
    return response
  }

  /// Reads the voters' states. An unknown state, from a later version, counts as away.
  private mutating func voterView() throws(DecodeError) -> VoterView {
    let count = Int(try integer(UInt8.self))
    guard VoterSet.sizes.contains(count) else { throw DecodeError(.malformed) }
    var states: [VoterState] = []
    for _ in 0..<count {
      let index = Int(try integer(UInt8.self))
      let state = VoterState.allCases.indices.contains(index) ? VoterState.allCases[index] : .away
      states.append(state)
    }
    let proposerPlusOne = Int(try integer(UInt8.self))
    guard proposerPlusOne <= count else { throw DecodeError(.malformed) }
    if proposerPlusOne == 0 { return VoterView(states: states, proposer: nil) }
    return VoterView(states: states, proposer: proposerPlusOne - 1)
  }

  /// Reads a problem, or nil for 0. An unknown problem, from a later version, counts as a timeout.
  private mutating func problem() throws(DecodeError) -> ConsensusProblem? {
    let number = try integer(UInt8.self)
    if number == 0 { return nil }
    return ConsensusProblem(rawValue: number) ?? .timeout
  }

  private mutating func forwardingToken() throws(DecodeError) -> ForwardingToken {
    ForwardingToken(process: try integer(), expires: try instant(), problem: try problem())
  }

  private mutating func verdict() throws(DecodeError) -> BatchVerdict {
    let tag = VerdictTag(rawValue: try integer())
    let problem = try self.problem()
    let stamp = try self.stamp()
    switch (tag, problem) {
    case (.applied, nil): return .applied(before: stamp)
    case (.notApplied, let problem?): return .notApplied(problem)
    case (.unknown, let problem?): return .unknown(problem)
    default: throw DecodeError(.malformed)
    }
  }

  private mutating func operations() throws(DecodeError) -> [ConsensusOperation] {
    var operations: [ConsensusOperation] = []
    let count = try integer(UInt16.self)
    for _ in 0..<count {
      let tagAndFlag = try integer(UInt8.self)
      var operation = ConsensusOperation(try change(tag: tagAndFlag & ~OperationTag.conditionFlag))
      if tagAndFlag & OperationTag.conditionFlag != 0 { operation.condition = try stamp() }
      operations.append(operation)
    }
    guard Wire.size(of: operations) <= Wire.maximumBatchBytes else { throw DecodeError(.malformed) }
    return operations
  }

  private mutating func change(tag: UInt8) throws(DecodeError) -> ConsensusOperation.Change {
    switch OperationTag(rawValue: tag) {
    case .read: return .read
    case .setBit:
      let argument = try integer(UInt8.self)
      let bit = Int(argument & ~OperationTag.bitOnFlag)
      guard bit < Int64.bitWidth else { throw DecodeError(.malformed) }
      return .setBit(bit, to: argument & OperationTag.bitOnFlag != 0)
    case .set: return .set(try varint())
    case .add: return .add(try varint())
    case .setTimed: return .setTimed(try varint(), for: try timerDuration(), then: nil)
    case .setTimedThen: return .setTimed(try varint(), for: try timerDuration(), then: try varint())
    case nil: throw DecodeError(.unsupported)
    }
  }
}
