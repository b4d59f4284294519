// Makes consensus messages from the fuzzer's bytes. The decoder accepts all of them. Most numbers are small, so that
// different messages often refer to the same round or ballot.
//
// `byte`, `flag`, `below` and `pick` each consume one byte of the input. A seat is a voter's place in the cluster, and
// is held by a disk. `clock` is the wall clock in microseconds, from which the limits on large numbers follow.

@testable import UnumCore

extension FuzzInput {
  /// The identity of the disk that has held this seat from the start.
  static func disk(_ seat: Int) -> UInt64 { 100 + UInt64(seat) }

  /// One of eight disks. The first few are the ones that hold seats.
  mutating func anyDisk() -> UInt64 { FuzzInput.disk(below(8)) }

  /// Usually the true number of seats, and otherwise any valid number.
  private mutating func seatCount(usually seats: Int) -> Int { chance(in256: 240) ? seats : pick(VoterSet.sizes) }

  /// - Parameter seats: how many voters there are.
  mutating func consensus(seats: Int = 3, near clock: UInt64) -> ConsensusMessage {
    switch below(11) {
    case 0: return .prepare(ballot(near: clock))
    case 1: return .accept(ballot(near: clock), state(seats: seats, near: clock))
    case 2:
      var record = VoterRecord(identity: anyDisk())
      record.promised = ballot(near: clock)
      record.accepted = min(ballot(near: clock), record.promised)
      record.state = flag() ? state(seats: seats, near: clock) : .blank
      return .vote(record)
    case 3: return .commit(state(seats: seats, near: clock))
    case 4:
      // The decoder refuses a batch ID of 0.
      let batch = Batch(id: UInt64(byte()) + 1, after: counter(near: clock), operations: operations(near: clock))
      return .submit(identity: anyDisk(), batch)
    case 5: return .forwardingTokenWanted(sentAt: .distantFuture)
    case 6: return .forwardingToken(forwardingToken(), view(seats: seats), requestSentAt: .distantFuture)
    case 7: return .forward(forward(forwardingToken(), near: clock))
    case 9: return .poll(nonce: UInt64(byte()), sentAt: .distantFuture)
    case 10: return .pollResponse(pollResponse(near: clock))
    default: return .verdict(forwardID(), verdict(near: clock), forwardingToken())
    }
  }

  /// A round, or the counter of a ballot.
  mutating func counter(near clock: UInt64) -> UInt64 {
    let choice = byte()
    let isSmall = choice < 224  // Seven times in eight.
    return isSmall ? UInt64(choice % 16) : number(near: clock)
  }

  private mutating func ballot(near clock: UInt64) -> Ballot {
    // There are at most five seats, so seat 5 never exists. A ballot drops the lowest byte of `random`.
    Ballot(counter: counter(near: clock), seat: below(6), random: UInt64(below(2)) << 8)
  }

  private mutating func state(seats: Int, near clock: UInt64) -> ConsensusState {
    let round = max(counter(near: clock), 1)
    let size = seatCount(usually: seats)
    let originalSeats = (0..<size).map { Seat(holder: FuzzInput.disk($0), round: 1) }
    var state = ConsensusState(round: round, stamp: encodableStamp(near: clock), seats: originalSeats)
    let changedSeats = below(3)
    for _ in 0..<changedSeats {
      let holder = flag() ? Seat.vacant : anyDisk()
      let seat = below(size)
      state.seats[seat] = Seat(holder: holder, round: round, batch: UInt64(byte()), before: encodableStamp(near: clock))
    }
    return state
  }

  mutating func operation(near clock: UInt64) -> ConsensusOperation {
    let bits = byte()
    let argument: Int64 = flag() ? integer() : pick([1, -1, .max, .min])
    let bitIndex = Int(argument & 63)
    let plainChanges: [ConsensusOperation.Change] = [.add(argument), .add(1), .set(argument), .read]
    let specialChanges: [ConsensusOperation.Change] = [
      .setBit(bitIndex, to: argument < 0),
      .setTimed(argument, for: .seconds(1), then: nil),
      .setTimed(1, for: .seconds(2), then: argument),
      .read,
    ]
    let changes = bits.isSet(3) ? specialChanges : plainChanges
    let condition = bits.isSet(2) ? encodableStamp(near: clock) : nil
    return ConsensusOperation(changes[Int(bits.field(0...1))], if: condition)
  }

  /// Choices 0 to 11 give that many equal operations. Choices 12 and 13 give a full batch.
  mutating func operations(near clock: UInt64) -> [ConsensusOperation] {
    let choice = below(14)
    let first = operation(near: clock)
    switch choice {
    case 12: return Self.batch(repeating: [first])
    case 13:
      // The shift varies the length of the encoded number.
      let amount = integer(Int64.self) >> below(64)
      return Self.batch(repeating: [first, ConsensusOperation(.add(amount))])
    default: return Self.batch(repeating: [first], maximumCount: choice)
    }
  }

  /// Repeats the pattern until the batch is full, or has `maximumCount` operations.
  private static func batch(repeating pattern: [ConsensusOperation], maximumCount: Int = .max) -> [ConsensusOperation] {
    var batch: [ConsensusOperation] = []
    var size = 0
    for index in 0..<maximumCount {
      let operation = pattern[index % pattern.count]
      size += Wire.size(of: operation)
      if size > Wire.maximumBatchBytes { break }
      batch.append(operation)
    }
    return batch
  }

  mutating func forward(_ forwardingToken: ForwardingToken, near clock: UInt64) -> ForwardedBatch {
    ForwardedBatch(
      id: forwardID(), forwardingToken: forwardingToken, timeout: .milliseconds(below(8) * 500),
      operations: operations(near: clock))
  }

  mutating func view(seats: Int) -> VoterView {
    let size = seatCount(usually: seats)
    let states = (0..<size).map { _ in pick(VoterState.allCases) }
    return VoterView(states: states, proposer: flag() ? below(size) : nil)
  }

  mutating func pollResponse(near clock: UInt64) -> PollResponse {
    PollResponse(
      nonce: UInt64(byte()),
      identity: anyDisk(),
      accepted: ballot(near: clock),
      round: counter(near: clock),
      highestBallot: ballot(near: clock),
      disk: pick(DiskHealth.allCases),
      holdsSeat: flag(),
      isProposing: flag(),
      responsiveSeats: SeatSet(bits: byte()))
  }

  mutating func forwardID() -> ForwardID { ForwardID(process: UInt64(below(4)), number: UInt64(byte())) }

  mutating func forwardingToken() -> ForwardingToken {
    let process = UInt64(byte())
    let expires = Instant(microseconds: flag() ? integer() : 0)
    return ForwardingToken(process: process, expires: expires, problem: flag() ? problem() : nil)
  }

  private mutating func problem() -> ConsensusProblem { pick(ConsensusProblem.allCases) }

  mutating func verdict(near clock: UInt64) -> BatchVerdict {
    switch below(3) {
    case 0: .applied(before: encodableStamp(near: clock))
    case 1: .notApplied(problem())
    default: .unknown(problem())
    }
  }
}
