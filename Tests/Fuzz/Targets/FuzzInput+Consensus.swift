// What the fuzzer makes voters say. The decoder takes all of it; most numbers are small, so that they meet again.

@testable import UnumCore

extension FuzzInput {
  /// The identity of the disk that has held this seat from the start.
  static func disk(_ seat: Int) -> UInt64 { 100 + UInt64(seat) }

  /// - Parameter seats: how many voters there are. Now and then a message disagrees.
  mutating func consensus(seats: Int = 3, near clock: UInt64) -> ConsensusMessage {
    switch below(11) {
    case 0: return .prepare(ballot(near: clock))
    case 1: return .accept(ballot(near: clock), state(seats: seats, near: clock))
    case 2:
      var record = VoterRecord(identity: FuzzInput.disk(below(8)))
      record.promised = ballot(near: clock)
      record.accepted = min(ballot(near: clock), record.promised)
      record.state = flag() ? state(seats: seats, near: clock) : .blank
      return .vote(record)
    case 3: return .commit(state(seats: seats, near: clock))
    case 4:
      let batch = Batch(id: UInt64(byte()) + 1, after: count(near: clock), operations: operations(near: clock))
      return .submit(identity: FuzzInput.disk(below(8)), batch)
    case 5: return .forwardingTokenWanted(sentAt: .distantFuture)
    case 6: return .forwardingToken(forwardingToken(), view(seats: seats), requestSentAt: .distantFuture)
    case 7: return .forward(forward(forwardingToken(), near: clock))
    case 9: return .poll(nonce: UInt64(byte()), sentAt: .distantFuture)
    case 10: return .pollResponse(pollResponse(near: clock))
    default: return .verdict(forwardID(), verdict(near: clock), forwardingToken())
    }
  }

  /// A round, or the counter of a ballot.
  mutating func count(near clock: UInt64) -> UInt64 {
    let choice = byte()
    return choice < 224 ? UInt64(choice % 16) : number(near: clock)
  }

  private mutating func ballot(near clock: UInt64) -> Ballot {
    Ballot(counter: count(near: clock), seat: below(6), random: UInt64(below(2)) << 8)
  }

  private mutating func state(seats: Int, near clock: UInt64) -> ConsensusState {
    let (round, size) = (max(count(near: clock), 1), byte() < 240 ? seats : VoterSet.sizes[below(3)])
    var state = ConsensusState(
      round: round, stamp: encodableStamp(near: clock),
      seats: (0..<size).map { Seat(holder: FuzzInput.disk($0), round: 1) })
    for _ in 0..<below(3) {
      let holder = flag() ? Seat.vacant : FuzzInput.disk(below(8))
      state.seats[below(size)] = Seat(
        holder: holder, round: round, batch: UInt64(byte()), before: encodableStamp(near: clock))
    }
    return state
  }

  mutating func operation(near clock: UInt64) -> ConsensusOperation {
    let (bits, argument) = (byte(), flag() ? integer() : [1, -1, Int64.max, .min][below(4)])
    let changes: [ConsensusOperation.Change] = [
      .add(argument), .add(1), .set(argument), .read, .setBit(Int(argument & 63), to: argument < 0),
      .setTimed(argument, for: .seconds(1), then: nil), .setTimed(1, for: .seconds(2), then: argument), .read,
    ]
    let condition = bits & 4 == 0 ? nil : encodableStamp(near: clock)
    return ConsensusOperation(changes[Int((bits & 3) | (bits & 8) / 2)], if: condition)
  }

  /// A few equal operations, or a full batch: of equal ones, or with a number of any length as every other one.
  mutating func operations(near clock: UInt64) -> [ConsensusOperation] {
    let (choice, first) = (below(14), operation(near: clock))
    let second = choice == 13 ? ConsensusOperation(.add((integer() as Int64) >> below(64))) : first
    var room = Wire.maximumBatchBytes
    return (0..<(choice < 12 ? choice : room)).map { $0.isMultiple(of: 2) ? first : second }.prefix { operation in
      room -= Wire.size(of: operation)
      return room >= 0
    }
  }

  mutating func forward(_ forwardingToken: ForwardingToken, near clock: UInt64) -> ForwardedBatch {
    ForwardedBatch(
      id: forwardID(), forwardingToken: forwardingToken, timeout: .milliseconds(below(8) * 500),
      operations: operations(near: clock))
  }

  mutating func view(seats: Int) -> VoterView {
    let size = byte() < 240 ? seats : VoterSet.sizes[below(3)]
    let states = (0..<size).map { _ in VoterState.allCases[below(VoterState.allCases.count)] }
    return VoterView(states: states, proposer: flag() ? below(size) : nil)
  }

  mutating func pollResponse(near clock: UInt64) -> PollResponse {
    PollResponse(
      nonce: UInt64(byte()), identity: FuzzInput.disk(below(8)), accepted: ballot(near: clock),
      round: count(near: clock),
      highestBallot: ballot(near: clock), disk: DiskHealth.allCases[below(DiskHealth.allCases.count)],
      holdsSeat: flag(),
      isProposing: flag(), responsiveSeats: SeatSet(bits: byte()))
  }

  mutating func forwardID() -> ForwardID { ForwardID(process: UInt64(below(4)), number: UInt64(byte())) }

  mutating func forwardingToken() -> ForwardingToken {
    ForwardingToken(
      process: UInt64(byte()), expires: Instant(microseconds: flag() ? integer() : 0), problem: flag() ? problem() : nil
    )
  }

  private mutating func problem() -> ConsensusProblem {
    ConsensusProblem.allCases[below(ConsensusProblem.allCases.count)]
  }

  mutating func verdict(near clock: UInt64) -> BatchVerdict {
    switch below(3) {
    case 0: .applied(before: encodableStamp(near: clock))
    case 1: .notApplied(problem())
    default: .unknown(problem())
    }
  }
}
