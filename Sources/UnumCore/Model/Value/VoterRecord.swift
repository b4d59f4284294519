// What the voters agree on, and what each of them keeps on its disk. There is no log: the state is the stamp, and a
// receipt for each voter's last batch. A receipt says in which round the batch was applied, and to which stamp.

/// A Paxos ballot. Ballots are ordered by counter, then by seat, then by a random number.
package struct Ballot: Comparable, Sendable {
  package var counter: UInt64
  /// The proposer's seat in the highest byte, and a random number in the other bytes. The random number keeps ballots
  /// unique: two processes may have the same name, and a restarted process may reuse a counter.
  package var proposer: UInt64

  package init(counter: UInt64, proposer: UInt64) {
    self.counter = counter
    self.proposer = proposer
  }

  package init(counter: UInt64, seat: Int, random: UInt64) {
    let highestByte = UInt64(seat) << Ballot.seatShift
    let lowerBytes = random >> 8
    self.init(counter: counter, proposer: highestByte | lowerBytes)
  }

  private static let seatShift = 56

  /// The lowest ballot, which no proposer uses.
  package static let zero = Ballot(counter: 0, proposer: 0)

  package var seat: Int { Int(proposer >> Ballot.seatShift) }

  package static func < (left: Ballot, right: Ballot) -> Bool {
    (left.counter, left.proposer) < (right.counter, right.proposer)
  }
}

/// The place of one name in `--voters`: which disk votes under it, and the receipt for that voter's last batch.
package struct Seat: Equatable, Sendable {
  /// The identity of a disk, or `vacant`.
  package var holder: UInt64
  /// The round that last changed this seat.
  package var round: UInt64
  /// The ID of the holder's batch in that round; 0 if the round changed the holder.
  package var batch: UInt64
  /// The stamp before that batch.
  package var before: Stamp

  package init(holder: UInt64, round: UInt64, batch: UInt64 = 0, before: Stamp = Stamp(generation: 0, value: 0)) {
    self.holder = holder
    self.round = round
    self.batch = batch
    self.before = before
  }

  package static let vacant: UInt64 = 0

  /// Whether the seat's last change was a batch, rather than a change of holder.
  var hasReceipt: Bool { batch != 0 }
}

/// What a round decides.
package struct ConsensusState: Equatable, Sendable {
  /// The round's number: 0 on a new disk, and 1 for the bootstrap.
  package var round: UInt64
  package var stamp: Stamp
  /// One seat for each voter; none in round 0.
  package var seats: [Seat]

  package init(round: UInt64, stamp: Stamp, seats: [Seat]) {
    self.round = round
    self.stamp = stamp
    self.seats = seats
  }

  package static let blank = ConsensusState(round: 0, stamp: Stamp(generation: 0, value: 0), seats: [])

  /// Whether this is the state of a new disk, which has accepted nothing.
  var isBlank: Bool { round == 0 }
  /// Whether this is the first round, which gives each voter's disk its seat.
  var isBootstrap: Bool { round == 1 }
  var isPastBootstrap: Bool { round > 1 }

  /// How many of this state's seats must vote for it. The bootstrap needs all seats. Otherwise, if two of three voters
  /// lost their disks, they could bootstrap a second cluster while the third still held the first.
  package var quorum: Int {
    if isBootstrap { return seats.count }
    return seats.count / 2 + 1
  }

  /// The disk that holds a seat; `Seat.vacant` if none does, as in round 0.
  func holder(of seat: Int) -> UInt64 {
    guard seat < seats.count else { return Seat.vacant }
    return seats[seat].holder
  }

  /// The seat that the disk with this identity holds, if any.
  func seat(heldBy identity: UInt64) -> Int? { seats.firstIndex { $0.holder == identity } }

  /// The state's stamp, followed by each seat's `before`.
  var stamps: [Stamp] { [stamp] + seats.map(\.before) }

  var holderCount: Int { seats.count { $0.holder != Seat.vacant } }
}

/// A set of seat numbers.
package struct SeatSet: Equatable, Sendable {
  /// Bit n stands for seat n.
  package private(set) var bits: UInt8

  package init(bits: UInt8 = 0) { self.bits = bits }

  var count: Int { bits.nonzeroBitCount }

  func contains(_ seat: Int) -> Bool { bits & (1 << seat) != 0 }
  func subtracting(_ other: SeatSet) -> SeatSet { SeatSet(bits: bits & ~other.bits) }
  mutating func insert(_ seat: Int) { bits |= 1 << seat }
}

/// What a voter has on its disk, and sends as its vote.
package struct VoterRecord: Equatable, Sendable {
  /// The disk's identity: a random number, never `Seat.vacant`. It is drawn anew at each start until the disk has
  /// voted. So an emptied disk, which has forgotten its promises, is never mistaken for the disk that made them.
  package var identity: UInt64
  /// The highest ballot that the voter has promised. It accepts no lower one.
  package var promised = Ballot.zero
  /// The ballot in which the voter accepted the state.
  package var accepted = Ballot.zero
  package var state = ConsensusState.blank

  /// The record of a new disk.
  package init(identity: UInt64) { self.identity = identity }

  /// Whether this record has accepted a later state than the other one.
  func isNewer(than other: VoterRecord) -> Bool { (accepted, state.round) > (other.accepted, other.state.round) }
}

// The record as 64-bit words on the disk. Timers are stored separately (see `DiskFormat`).
extension VoterRecord {
  /// All fields but the identity: seven words, and five for each seat.
  var words: [UInt64] { [promised.counter, promised.proposer, accepted.counter, accepted.proposer] + state.words }

  /// The inverse of `words`. The array must have at least seven.
  init(identity: UInt64, words: [UInt64]) {
    self.identity = identity
    promised = Ballot(counter: words[0], proposer: words[1])
    accepted = Ballot(counter: words[2], proposer: words[3])
    state = ConsensusState(words: Array(words[4...]))
  }
}

extension ConsensusState {
  private static let wordsBeforeSeats = 3
  private static let wordsPerSeat = 5

  var words: [UInt64] {
    var words = [round, stamp.generation, UInt64(bitPattern: stamp.value)]
    words.reserveCapacity(Self.wordsBeforeSeats + Self.wordsPerSeat * seats.count)
    for seat in seats {
      words += [seat.holder, seat.round, seat.batch, seat.before.generation, UInt64(bitPattern: seat.before.value)]
    }
    return words
  }

  /// The inverse of `words`, for an array of at least three that may be padded with zeros. A real seat never has
  /// round 0, so such a seat marks the start of the padding.
  init(words: [UInt64]) {
    func stamp(at index: Int) -> Stamp { Stamp(generation: words[index], value: Int64(bitPattern: words[index + 1])) }

    var seats: [Seat] = []
    for start in stride(from: Self.wordsBeforeSeats, through: words.count - Self.wordsPerSeat, by: Self.wordsPerSeat) {
      let seat = Seat(
        holder: words[start], round: words[start + 1], batch: words[start + 2], before: stamp(at: start + 3))
      guard seat.round > 0 else { break }
      seats.append(seat)
    }
    self.init(round: words[0], stamp: stamp(at: 1), seats: seats)
  }
}
