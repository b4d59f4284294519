// The body of a datagram of the kind `consensus`, byte by byte. Its first byte says which message it is:
//
//   1 prepare        ballot
//   2 accept         ballot, state
//   3 vote           8 bytes of identity, promised ballot, accepted ballot, state
//   4 commit         state
//   5 submit         8 bytes each of identity, id and after; operations
//   6 token wanted   time
//   7 token          token; 1 byte, the number of seats; 1 of `VoterState` for each; 1, the proposer's seat plus one,
//                    or 0; the time of the question
//   8 forward        8 bytes each of process and number; token; 4 bytes of timeout in ms; operations
//   9 verdict        8 bytes each of process and number; 1 byte (0 applied, 1 not applied, 2 unknown); 1 byte of
//                    `ConsensusProblem`, or 0; the stamp before, or zeros; token
//  10 poll           8 bytes of nonce; time
//  11 poll answer    8 bytes each of nonce, identity and round; accepted and highest ballot; 1 byte of `DiskHealth`;
//                    1 byte (bit 0: it holds its seat; bit 1: it proposes); 1 byte with a bit for each seat that it
//                    hears; 1 byte of `ConsensusProblem`, or 0; the time of the poll; 4 bytes, the distance to its
//                    quorum in microseconds, or all ones
//
//   time        8 bytes, which mean something only to the asker
//   ballot      8 bytes of counter; 1 of seat and 7 random ones
//   state       1 byte, the number of seats; 8 of round; stamp; for each seat 8 each of holder, round and batch, and a
//               stamp
//   stamp       8 bytes each of generation and value; if the generation has bit 63, 4 of milliseconds and 8 of the
//               value that follows
//   token       a `ForwardingToken`: 8 bytes each of process and expiry; 1 byte of `ConsensusProblem`, or 0
//   operations  2 bytes, their number; for each 1 byte (bit 2: a condition follows; the rest: what it does), its
//               arguments, and the condition's stamp
//                 0 read; 3 set a bit, with 1 byte (its number, plus 128 for on); 16 set and 17 add, with a varint;
//                 18 set for a time, with a varint and 4 bytes of milliseconds; 19 the same, with a varint that follows
//                 (1, 2, 8 and 9 stay unused, because builds before 0.1.0 gave them other arguments)
//   varint      see `Wire+Varint.swift`

extension Wire {
  /// The most bytes for the operations of one batch: 165 additions of 1, or 30 of the largest numbers. This keeps all
  /// consensus datagrams within `safePlainSize`, so that consensus works over a path that drops large ones.
  package static let batchRoom = 330

  static func size(of operation: ConsensusOperation) -> Int {
    let arguments =
      switch operation.change {
      case nil: 0
      case .setBit: 1
      case .set(let number), .add(let number): size(ofVarint: number)
      case .setTimed(let value, _, let then): size(ofVarint: value) + 4 + (then.map(size(ofVarint:)) ?? 0)
      }
    return 1 + arguments + (operation.condition.map(size) ?? 0)
  }

  private static func size(of stamp: Stamp) -> Int { stamp.timer == nil ? 16 : 16 + timerSize }

  private static func size(of state: ConsensusState) -> Int {
    state.seats.reduce(1 + 8 + size(of: state.stamp)) { $0 + 3 * 8 + size(of: $1.before) }
  }

  static func size(of operations: [ConsensusOperation]) -> Int { operations.reduce(0) { $0 + size(of: $1) } }

  static func size(of message: ConsensusMessage) -> Int {
    let word = 8
    let pair = 16
    let token = 17
    switch message {
    case .prepare: return 1 + pair
    case .accept(_, let state): return 1 + pair + size(of: state)
    case .vote(let record): return 1 + word + 2 * pair + size(of: record.state)
    case .commit(let state): return 1 + size(of: state)
    case .submit(_, let batch): return 1 + 3 * word + 2 + size(of: batch.operations)
    case .forwardingTokenWanted: return 1 + word
    case .poll: return 1 + 2 * word
    case .pollAnswer: return 1 + 3 * word + 2 * pair + 4 + word + 4
    case .forwardingToken(_, let view, _): return 1 + token + 2 + view.states.count + word
    case .forward(let forward): return 1 + pair + token + 4 + 2 + size(of: forward.operations)
    case .verdict(_, .applied(let before), _): return 1 + pair + 2 + size(of: before) + token
    case .verdict: return 1 + pair + 2 + pair + token
    }
  }
}

extension WireEncoder {
  mutating func put(_ message: ConsensusMessage) {
    switch message {
    case .prepare(let ballot): begin(1, ballot.counter, ballot.proposer)
    case .accept(let ballot, let state):
      begin(2, ballot.counter, ballot.proposer)
      put(state)
    case .vote(let record):
      let promised = record.promised
      let accepted = record.accepted
      begin(3, record.identity, promised.counter, promised.proposer, accepted.counter, accepted.proposer)
      put(record.state)
    case .commit(let state):
      begin(4)
      put(state)
    case .submit(let identity, let batch):
      begin(5, identity, batch.id, batch.after)
      put(batch.operations)
    case .forwardingTokenWanted(let sentAt):
      begin(6)
      put(sentAt.microseconds)
    case .forwardingToken(let token, let view, let askedAt):
      begin(7)
      put(token)
      put(view)
      put(askedAt.microseconds)
    case .forward(let forward):
      begin(8, forward.id.process, forward.id.number)
      put(forward.forwardingToken)
      put(UInt32(clamping: forward.timeout.microseconds / 1000))
      put(forward.operations)
    case .verdict(let id, let verdict, let token):
      begin(9, id.process, id.number)
      put(verdict)
      put(token)
    case .poll(let nonce, let sentAt):
      begin(10, nonce)
      put(sentAt.microseconds)
    case .pollAnswer(let answer): put(answer)
    }
  }

  private mutating func put(_ answer: PollAnswer) {
    begin(
      11, answer.nonce, answer.identity, answer.round, answer.accepted.counter, answer.accepted.proposer,
      answer.highest.counter, answer.highest.proposer)
    put(answer.disk.rawValue)
    put(UInt8((answer.holdsSeat ? 1 : 0) | (answer.isProposing ? 2 : 0)))
    put(answer.heard.bits)
    put(answer.impasse?.rawValue ?? 0)
    put(answer.askedAt.microseconds)
    put(UInt32(clamping: answer.quorumDistance?.microseconds ?? .max))
  }

  private mutating func put(_ view: VoterView) {
    put(UInt8(view.states.count))
    for state in view.states { put(UInt8(VoterState.allCases.firstIndex(of: state) ?? 0)) }
    put(UInt8(view.proposer.map { $0 + 1 } ?? 0))
  }

  private mutating func begin(_ number: UInt8, _ words: UInt64...) {
    put(number)
    for word in words { put(word) }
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
    let none = Stamp(generation: 0, value: 0)
    let (number, problem, stamp): (UInt8, UInt8, Stamp) =
      switch verdict {
      case .applied(let before): (0, 0, before)
      case .notApplied(let problem): (1, problem.rawValue, none)
      case .unknown(let problem): (2, problem.rawValue, none)
      }
    put(number)
    put(problem)
    put(stamp)
  }

  private mutating func put(_ operations: [ConsensusOperation]) {
    put(UInt16(operations.count))
    for operation in operations {
      put(operation.change, flags: operation.condition == nil ? 0 : 4)
      if let condition = operation.condition { put(condition) }
    }
  }

  private mutating func put(_ change: ConsensusOperation.Change, flags: UInt8) {
    switch change {
    case nil: begin(flags)
    case .set(let value):
      begin(flags | 16)
      put(varint: value)
    case .add(let amount):
      begin(flags | 17)
      put(varint: amount)
    case .setBit(let bit, let isOn):
      begin(flags | 3)
      put(UInt8(bit) | (isOn ? 128 : 0))
    case .setTimed(let value, let duration, let then):
      begin(flags | (then == nil ? 18 : 19))
      put(varint: value)
      put(duration.wholeMilliseconds)
      if let then { put(varint: then) }
    }
  }
}

extension WireDecoder {
  mutating func consensusMessage() throws(DecodeError) -> ConsensusMessage {
    switch try integer(UInt8.self) {
    case 1: .prepare(try ballot())
    case 2: .accept(try ballot(), try state())
    case 3: .vote(try voterRecord())
    case 4: .commit(try state())
    case 5:
      .submit(
        identity: try identifier(), Batch(id: try identifier(), after: try integer(), operations: try operations()))
    case 6: .forwardingTokenWanted(sentAt: try instant())
    case 7: .forwardingToken(try forwardingToken(), try voterView(), askedAt: try instant())
    case 8:
      .forward(
        ForwardedBatch(
          id: try forwardID(), forwardingToken: try forwardingToken(), timeout: try timeout(),
          operations: try operations()))
    case 9: .verdict(try forwardID(), try verdict(), try forwardingToken())
    case 10: .poll(nonce: try integer(), sentAt: try instant())
    case 11: .pollAnswer(try pollAnswer())
    default: throw DecodeError(.unsupported)
    }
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
    let generation = try integer(UInt64.self)
    return Stamp(
      generation: generation & ~Wire.timedBit, value: try integer(), timer: try timer(announcedBy: generation))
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
    guard (state.round == 0) == (count == 0), state.seats.allSatisfy({ $0.round > 0 && $0.round <= state.round })
    else { throw DecodeError(.malformed) }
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
    min(.milliseconds(try integer(UInt32.self)), Settings.longestConsensusTimeout)
  }

  /// Reads a poll answer. An unknown disk health, from a later version, counts as failed.
  private mutating func pollAnswer() throws(DecodeError) -> PollAnswer {
    let nonce = try integer(UInt64.self)
    let identity = try identifier()
    let round = try integer(UInt64.self)
    let accepted = try ballot()
    let highest = try ballot()
    let disk = DiskHealth(rawValue: try integer()) ?? .failed
    let flags = try integer(UInt8.self)
    var answer = PollAnswer(
      nonce: nonce, identity: identity, accepted: accepted, round: round, highest: highest, disk: disk,
      holdsSeat: flags & 1 != 0, isProposing: flags & 2 != 0, heard: SeatSet(bits: try integer()),
      impasse: try problem())
    answer.askedAt = try instant()
    let distance = try integer(UInt32.self)
    answer.quorumDistance = distance == .max ? nil : .microseconds(distance)
    return answer
  }

  /// Reads the voters' states. An unknown state, from a later version, counts as away.
  private mutating func voterView() throws(DecodeError) -> VoterView {
    let count = Int(try integer(UInt8.self))
    guard VoterSet.sizes.contains(count) else { throw DecodeError(.malformed) }
    var states: [VoterState] = []
    for _ in 0..<count { states.append(VoterState.allCases.dropFirst(Int(try integer() as UInt8)).first ?? .away) }
    let proposer = Int(try integer(UInt8.self))
    guard proposer <= count else { throw DecodeError(.malformed) }
    return VoterView(states: states, proposer: proposer == 0 ? nil : proposer - 1)
  }

  /// Reads a problem, or nil for 0. An unknown problem, from a later version, counts as a timeout.
  private mutating func problem() throws(DecodeError) -> ConsensusProblem? {
    let number = try integer(UInt8.self)
    return number == 0 ? nil : ConsensusProblem(rawValue: number) ?? .timeout
  }

  private mutating func forwardingToken() throws(DecodeError) -> ForwardingToken {
    ForwardingToken(process: try integer(), expires: try instant(), problem: try problem())
  }

  private mutating func verdict() throws(DecodeError) -> BatchVerdict {
    switch (try integer(UInt8.self), try problem(), try stamp()) {
    case (0, nil, let stamp): .applied(before: stamp)
    case (1, let problem?, _): .notApplied(problem)
    case (2, let problem?, _): .unknown(problem)
    default: throw DecodeError(.malformed)
    }
  }

  private mutating func operations() throws(DecodeError) -> [ConsensusOperation] {
    var operations: [ConsensusOperation] = []
    for _ in 0..<(try integer(UInt16.self)) {
      let bits = try integer(UInt8.self)
      operations.append(ConsensusOperation(try change(bits & ~4), if: bits & 4 == 0 ? nil : try stamp()))
    }
    guard Wire.size(of: operations) <= Wire.batchRoom else { throw DecodeError(.malformed) }
    return operations
  }

  private mutating func change(_ number: UInt8) throws(DecodeError) -> ConsensusOperation.Change {
    switch number {
    case 0: return .read
    case 3:
      let byte = try integer(UInt8.self)
      guard byte & 64 == 0 else { throw DecodeError(.malformed) }
      return .setBit(Int(byte & 63), to: byte & 128 != 0)
    case 16: return .set(try varint())
    case 17: return .add(try varint())
    case 18: return .setTimed(try varint(), for: try timerDuration(), then: nil)
    case 19: return .setTimed(try varint(), for: try timerDuration(), then: try varint())
    default: throw DecodeError(.unsupported)
    }
  }
}
