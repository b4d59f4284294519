// A timer in each form that a stamp takes: in its order, as text, in a datagram and on the disk.
//
// A timed stamp holds its value for a duration, of 1 second to 30 days, and then changes to the value `then`. Its text
// is `generation.value.milliseconds.then`.

import Testing

@testable import UnumCore

struct TimerFormatTests {
  private let stamp = Stamp.timed(generation: 7, value: -1, seconds: 1800, then: .min)

  @Test func `stamps that differ only in their timers have an order and different hashes`() {
    let ascending = [
      Stamp(generation: 7, value: 1),
      Stamp.timed(generation: 7, value: 1, seconds: 1, then: 4),
      Stamp.timed(generation: 7, value: 1, seconds: 1, then: 5),
      Stamp.timed(generation: 7, value: 1, seconds: 2, then: 0),
      Stamp(generation: 7, value: 2),
    ]
    for (lower, higher) in zip(ascending, ascending.dropFirst()) {
      #expect(lower < higher)
      #expect(!(higher < lower))
    }
  }

  @Test func `the text of a stamp includes its timer`() {
    #expect(stamp.text == "7.-1.1800000.-9223372036854775808")
    let weakETag = "W/\"\(stamp.text)-gzip\""
    #expect(Stamp(text: weakETag) == stamp)

    let invalidTexts = [
      "7.1.1000",  // No value after the timer.
      "7.1.999.0",  // Shorter than a second.
      "7.1.2592000001.0",  // Longer than 30 days.
      "7.1.1000.0.0",  // A fifth number.
      "7.1.1000.",  // An empty fourth number.
    ]
    for invalid in invalidTexts {
      #expect(Stamp(text: invalid) == nil, "\(invalid)")
    }
  }

  @Test func `values are decimal, hexadecimal or binary`() {
    let valid: [(String, Int64)] = [("-12", -12), ("010", 10), ("0x1F", 31), ("0B101", 5), ("0xffffffffffffffff", -1)]
    for (text, value) in valid { #expect(Int64(valueText: text) == value) }
    for invalid in ["", "0x", "0x+1", "-0x1", "0b2", "0x10000000000000000"] {
      #expect(Int64(valueText: invalid) == nil)
    }
  }

  @Test func `durations and bits have limits`() throws {
    let month = Duration.seconds(30 * 86_400)
    let valid: [Write.Change] = [
      .setTimed(1, for: .seconds(1), then: nil), .setTimed(1, for: month, then: 0), .setBit(0, to: true),
      .setBit(63, to: true),
    ]
    for change in valid { try Write(change).validate() }

    let invalid: [Write.Change] = [
      .setTimed(1, for: .milliseconds(999), then: nil), .setTimed(1, for: month + .nanoseconds(1), then: 0),
      .setBit(-1, to: true), .setBit(64, to: true),
    ]
    for change in invalid { #expect(throws: StoreError.self) { try Write(change).validate() } }
  }

  @Test func `only a timed stamp makes a datagram larger`() throws {
    var peer = Peer(1)
    let untimed = Wire.encode(peer.message(.gossip), cluster: 1)
    peer.stamp = stamp
    peer.timeLeft = .seconds(3)

    let timed = Wire.encode(peer.message(.gossip), cluster: 1)

    let timerSize = 16  // The duration (4), the value after it (8), and the time left (4).
    #expect(timed.count == untimed.count + timerSize)
    #expect(timed.count == Wire.size(of: peer.message(.gossip)))
    #expect(try Wire.decode(timed, cluster: 1) == peer.message(.gossip))
  }

  @Test func `the largest agreed state with timers survives a datagram`() throws {
    let message = Peer(1).message(.consensus(.commit(largestState)))
    let bytes = Wire.encode(message, cluster: 1)
    #expect(bytes.count == Wire.size(of: message))
    #expect(bytes.count <= Wire.safePlainSize)
    #expect(try Wire.decode(bytes, cluster: 1) == message)
  }

  @Test func `the disk keeps each timer and the time that is left`() throws {
    var store = DiskFormat(cluster: 1, identityLow: 3, identityHigh: 4)
    var votes = store.last.votes
    votes.state = largestState

    // Write a record, and then write it again, as a restarted process does with a newly drawn identity.
    _ = store.next(stamp, timeLeft: .seconds(5), votes: votes)
    _ = store.repeatLast(identityLow: 5, identityHigh: 6)

    let read = try DiskFormat.reading(store.image, cluster: 1).store.last
    #expect(read.stamp == stamp)
    #expect(read.timeLeft == .seconds(5))
    #expect(read.votes == votes)
  }

  private var largestState: ConsensusState {
    let maximumVoters = 5
    let seats = (1...maximumVoters).map { (number: Int) -> Seat in
      let stampWithOwnTimer = Stamp.timed(generation: 3, value: 4, seconds: number, then: Int64(number))
      return Seat(holder: UInt64(number), round: 1, batch: 2, before: stampWithOwnTimer)
    }
    return ConsensusState(round: 9, stamp: stamp, seats: seats)
  }
}
