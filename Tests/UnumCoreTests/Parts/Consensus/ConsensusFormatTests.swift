// The voters' messages on the wire, and their records on the disk.

import Testing

@testable import UnumCore

struct ConsensusFormatTests {
  private static let ballot = Ballot(counter: 7, seat: 1, random: 0x900)
  private static let forwardingToken = ForwardingToken(process: 8, expires: Instant(microseconds: 9), problem: .noSeat)
  private static let id = ForwardID(process: 6, number: 1)
  private static let operations = [ConsensusOperation(.read), .init(.set(7)), .init(.add(-1), if: VoterFixture.stamp)]
  private static let state = VoterFixture.state(size: 1).next(batch: 11)
  /// Five voters, and no word that is zero or like another.
  private static let fullest = VoterRecord(identity: 0xFEED, words: [9, 8, 7, 6, 99] + (10..<37).map { $0 })

  private static let response = PollResponse(
    nonce: 12, identity: 100, accepted: VoterFixture.ballot, round: 5, highestBallot: ballot, disk: .hung,
    holdsSeat: true,
    isProposing: false, responsiveSeats: SeatSet(bits: 6), impasse: .belowKnown)

  private static func forward(_ operations: [ConsensusOperation]) -> ForwardedBatch {
    ForwardedBatch(id: id, forwardingToken: forwardingToken, timeout: .seconds(2), operations: operations)
  }

  private static func words(_ words: Int64...) -> [UInt8] { words.flatMap(\.bigEndianBytes) }

  /// Each message, and its bytes as the head of `Wire+Consensus.swift` describes them.
  private static let golden: [(message: ConsensusMessage, parts: [[UInt8]])] = {
    let (ballotBytes, stateBytes) = (words(7, 1 << 56 | 9), [1] + words(6, 3, 45, 100, 6, 11, 3, 45))
    let (forwardingTokenBytes, list) = (words(8, 9) + [3], [[0, 3, 0, 16, 14, 21, 1], words(3, 45)])
    let responseBytes = [[11], words(12, 100, 5, 3, 1 << 56), ballotBytes, [1, 1, 6, 6]]
    var measured = response
    measured.pollSentAt = Instant(microseconds: 13)
    measured.quorumDistance = .milliseconds(2)
    return [
      (.prepare(ballot), [[1], ballotBytes]),
      (.accept(ballot, state), [[2], ballotBytes, stateBytes]),
      (
        .vote(VoterFixture.record(100, promised: ballot, state)),
        [[3], words(100), ballotBytes, words(3, 1 << 56), stateBytes]
      ),
      (.vote(VoterRecord(identity: 100)), [[3], words(100, 0, 0, 0, 0), [0], words(0, 0, 0)]),
      (.commit(state), [[4], stateBytes]),
      (.submit(identity: 100, Batch(id: 11, after: 5, operations: operations)), [[5], words(100, 11, 5)] + list),
      (.tokenWanted, [[6], words(3)]),
      (
        .token(forwardingToken, VoterView(states: [.voting, .diskHung, .noSeat], proposer: 0)),
        [[7], forwardingTokenBytes, [3, 0, 4, 5, 1], words(1 << 60)]
      ),
      (.forward(forward(operations)), [[8], words(6, 1), forwardingTokenBytes, [0, 0, 7, 208]] + list),
      (
        .verdict(id, .applied(before: VoterFixture.stamp), forwardingToken),
        [[9], words(6, 1), [0, 0], words(3, 45), forwardingTokenBytes]
      ),
      (
        .verdict(id, .notApplied(.noMajority), forwardingToken),
        [[9], words(6, 1), [1, 1], words(0, 0), forwardingTokenBytes]
      ),
      (
        .verdict(id, .unknown(.timeout), forwardingToken),
        [[9], words(6, 1), [2, 5], words(0, 0), forwardingTokenBytes]
      ),
      (.poll(nonce: 12, sentAt: Instant(microseconds: 13)), [[10], words(12, 13)]),
      (.pollResponse(response), responseBytes + [words(.max / 2), [255, 255, 255, 255]]),
      (.pollResponse(measured), responseBytes + [words(13), [0, 0, 7, 208]]),
    ]
  }()

  private func encode(_ message: ConsensusMessage) -> [UInt8] {
    var encoder = WireEncoder()
    encoder.put(message)
    return encoder.bytes
  }

  /// What a node makes of a sound datagram with these bytes for its kind.
  private func decode(_ body: [UInt8]) -> Result<ConsensusMessage?, DecodeError> {
    let frame = Wire.encode(Peer(1).message(.consensus(.tokenWanted)), cluster: NodeFixture.cluster)
    var bytes = Array(frame.prefix(Wire.addressOffset + 7)) + UInt16(body.count).bigEndianBytes + body + [0]
    bytes += Checksum.crc32c(bytes[...]).bigEndianBytes
    return Result { () throws(DecodeError) in
      if case .consensus(let message) = try Wire.decode(bytes, cluster: NodeFixture.cluster).body {
        message
      } else {
        nil
      }
    }
  }

  private func refusal(_ body: [UInt8]) -> DropReason? {
    if case .failure(let error) = decode(body) { error.reason } else { nil }
  }

  @Test func `each message encodes to its golden bytes, and decodes again`() throws {
    for (message, parts) in Self.golden {
      let bytes = Array(parts.joined())
      #expect(encode(message) == bytes && Wire.size(of: message) == bytes.count, "\(message)")
      #expect(try decode(bytes).get() == message)
    }
    // Only a timeout of more than two minutes comes back changed.
    var forward = Self.forward(Self.operations)
    forward.timeout = .seconds(121)
    let bytes = encode(.forward(forward))
    forward.timeout = .seconds(120)
    #expect(try decode(bytes).get() == .forward(forward))
  }

  @Test func `the longest messages fit a small datagram, even over IPv6, with a timer and a disk's state`() throws {
    let full =
      Array(repeating: ConsensusOperation(.add(.min), if: VoterFixture.stamp), count: 12)
      + Array(repeating: ConsensusOperation(.read), count: 6)
    #expect(Wire.size(of: full) == Wire.maximumBatchBytes)
    let longest: [ConsensusMessage] = [
      .vote(Self.fullest), .accept(Self.ballot, Self.fullest.state), .commit(Self.fullest.state),
      .submit(identity: .max, Batch(id: .max, after: .max, operations: full)),
      .forward(Self.forward(full)),
    ]
    for body in longest + Self.golden.map(\.message) {
      var message = Peer(1).message(.consensus(body))
      message.sender.address = Address(high: 0xFD00 << 48, low: 1, port: 7946)
      message.stamp.timer = .init(duration: .seconds(1), then: .min)
      message.timeLeft = .seconds(1)
      (message.sender.durability, message.sender.stored) = (.storing, .init(generation: 1, hash: 2))
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      #expect(bytes.count <= Wire.safePlainSize && bytes.count == Wire.size(of: message), "\(body)")
      #expect(try Wire.decode(bytes, cluster: NodeFixture.cluster) == message)
    }
  }

  private static func submit(_ changes: [Write.Change]) -> ConsensusMessage {
    .submit(identity: 100, Batch(id: 11, after: 5, operations: changes.map { ConsensusOperation($0) }))
  }

  /// The bytes of `submit` with one operation.
  private static func submit(code: UInt8, _ arguments: [UInt8]) -> [UInt8] {
    [5] + words(100, 11, 5) + [0, 1, code] + arguments
  }

  private static let eightFullBytes = [UInt8](repeating: 255, count: 8)

  @Test func `a number takes as few bytes as it needs`() {
    let forms: [(Int64, [UInt8])] = [
      (0, [0]), (-1, [1]), (63, [126]), (-64, [127]), (64, [128, 1]), (8192, [128, 128, 1]),
      (.max, [254] + Self.eightFullBytes + [1]), (.min, [255] + Self.eightFullBytes + [1]),
    ]
    for (number, bytes) in forms { #expect(encode(Self.submit([.add(number)])) == Self.submit(code: 17, bytes)) }
  }

  @Test func `numbers of every length come back, and their size is known in advance`() throws {
    let powers = (0..<64).map { Int64(1) << $0 }
    for number in powers.flatMap({ [$0, $0 &- 1, ~$0, ~($0 &- 1)] }) {
      let message = Self.submit([
        .set(number), .add(number), .setTimed(number, for: .seconds(1), then: nil),
        .setTimed(1, for: .seconds(1), then: number),
      ])
      #expect(try decode(encode(message)).get() == message)
      #expect(encode(message).count == Wire.size(of: message))
    }
  }

  @Test func `a number that is longer than needed, or too large, is refused`() {
    let long: [[UInt8]] = [[255, 0], [255, 2], [255, 129, 1]].map { Self.eightFullBytes + $0 }
    for bytes in long + [[128, 0], [130, 128, 0], [128]] {
      #expect(refusal(Self.submit(code: 16, bytes)) == .malformed, "\(bytes)")
    }
  }

  @Test(arguments: [1, 2, 8, 9]) func `an operation with numbers of fixed size is refused, not misread`(code: UInt8) {
    #expect(refusal(Self.submit(code: code, Self.words(7, 7, 7))) == .unsupported)
  }

  @Test func `a message that is cut short is refused`() {
    for (message, _) in Self.golden {
      let bytes = encode(message)
      #expect(bytes.indices.allSatisfy { refusal(Array(bytes.prefix($0))) == .malformed }, "\(message)")
    }
  }

  @Test func `what no voter can have said is refused`() {
    let seat = Seat(holder: 100, round: 1)
    let states = [
      (5, [seat, seat]), (5, Array(repeating: seat, count: 7)), (5, []), (0, [seat]),
      (5, [Seat(holder: 100, round: 0)]), (5, [Seat(holder: 100, round: 6)]),
    ]
    let tooMany = Array(repeating: ConsensusOperation(.read), count: Wire.maximumBatchBytes + 1)
    let wrong: [ConsensusMessage] = [
      .vote(VoterRecord(identity: Seat.vacant)), .vote(VoterFixture.record(100, accepted: Self.ballot)),
      .submit(identity: Seat.vacant, Batch(id: 1, after: 0, operations: [])),
      .submit(identity: 100, Batch(id: 0, after: 0, operations: [])),
      .submit(identity: 100, Batch(id: 1, after: 0, operations: tooMany)),
      .forward(Self.forward(tooMany)), .token(Self.forwardingToken, VoterView(states: [], proposer: nil)),
      .token(Self.forwardingToken, VoterView(states: [.voting], proposer: 1)),
    ]
    for message in wrong + states.map({ .commit(ConsensusState(round: UInt64($0), stamp: .initial, seats: $1)) }) {
      #expect(refusal(encode(message)) == .malformed, "\(message)")
    }
    for kindAndProblem: [UInt8] in [[0, 1], [1, 0], [2, 0], [3, 1]] {
      let parts = [[9], Self.words(6, 1), kindAndProblem, Self.words(0, 0, 8, 9), [0]]
      #expect(refusal(Array(parts.joined())) == .malformed)
    }
  }

  @Test func `a later version's message or operation is refused, and its problem is still a problem`() throws {
    #expect(refusal([12]) == .unsupported)
    #expect(refusal([5] + Self.words(100, 11, 5) + [0, 1, 10]) == .unsupported)
    let forwardingToken = ForwardingToken(process: 8, expires: Instant(microseconds: 9), problem: .timeout)
    #expect(
      try decode([7] + Self.words(8, 9) + [200, 1, 200, 0] + Self.words(1 << 60)).get()
        == .token(forwardingToken, VoterView(states: [.away], proposer: nil)))
  }

  // MARK: The disk

  @Test(arguments: [
    fullest, VoterFixture.record(0xFEED),
    VoterFixture.record(0xFEED, VoterFixture.state().next(holder: Seat.vacant, batch: 0)),
  ])
  func `a voter's record is read back, and stays when only the stamp is written`(votes: VoterRecord) throws {
    var store = DiskFormat(cluster: 1, identityLow: 0xFEED, identityHigh: 2)
    var file = store.image
    for (offset, block) in [
      store.next(.initial, .unknown, votes: votes), store.next(VoterFixture.stamp, .unknown),
      store.repeatLast(identityLow: 0xFEED, identityHigh: 2),
    ] {
      file.replaceSubrange(offset..<offset + block.count, with: block)
      #expect(try DiskFormat.reading(file, cluster: 1).store.last.votes == votes)
      #expect(block[328..<504].allSatisfy { $0 == 0 })
    }
  }

  @Test func `a store that has never voted has a blank record`() throws {
    let little = { (word: UInt64) in Array(word.bigEndianBytes.reversed()) }
    var record = [0x1_6D75_6E75, 1, 0, 2, 4, 3, 45, 5, 6].flatMap(little) + [UInt8](repeating: 0, count: 432)
    record +=
      little(SipHash.hash(of: record[...], key: SecretKey(low: 1, high: 2))) + [UInt8](repeating: 0, count: 3584)
    let slots = record + record + record
    let file = slots + [UInt8](repeating: 0, count: 65_536 - slots.count) + slots
    let (store, isDamaged) = try DiskFormat.reading(file, cluster: 1)
    #expect(!isDamaged)
    #expect(store.last.stamp == VoterFixture.stamp)
    #expect(store.last.lineage == Lineage(recent: 5, older: 6))
    // Its identity is 0, which must not pass for a vacant seat.
    #expect(store.last.votes == VoterRecord(identity: 1))
    #expect(store.image == file)
  }
}
