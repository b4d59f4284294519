// The voters' messages on the wire, and their records on the disk.

import Testing

@testable import UnumCore

struct ConsensusFormatTests {
  private static let ballot = Ballot(counter: 7, seat: 1, random: 0x900)
  private static let forwardingToken = ForwardingToken(process: 8, expires: Instant(microseconds: 9), problem: .noSeat)
  private static let id = ForwardID(process: 6, number: 1)
  private static let operations = [ConsensusOperation(.read), .init(.set(7)), .init(.add(-1), if: VoterFixture.stamp)]
  private static let state = VoterFixture.state(size: 1).next(batch: 11)
  /// The largest record: it has five seats, and all its words are distinct and not zero.
  private static let largestRecord = VoterRecord(identity: 0xFEED, words: [9, 8, 7, 6, 99] + Array(10..<37))

  private static let response = PollResponse(
    nonce: 12, identity: 100, accepted: VoterFixture.ballot, round: 5, highestBallot: ballot, disk: .hung,
    holdsSeat: true, isProposing: false, responsiveSeats: SeatSet(bits: 0b110), impasse: .belowKnown)

  private static func forward(_ operations: [ConsensusOperation]) -> ForwardedBatch {
    ForwardedBatch(id: id, forwardingToken: forwardingToken, timeout: .seconds(2), operations: operations)
  }

  /// Eight bytes for each number.
  private static func words(_ words: Int64...) -> [UInt8] { words.flatMap(\.bigEndianBytes) }

  /// The first byte of each message.
  private enum Tag: UInt8 {
    case prepare = 1
    case accept, vote, commit, submit, tokenWanted, token, forward, verdict, poll, pollResponse
    case firstUnused
  }

  private enum OperationTag {
    static let read: UInt8 = 0
    static let unused: UInt8 = 10
    static let set: UInt8 = 16
    static let add: UInt8 = 17
    static let conditionalAdd: UInt8 = 21
  }

  /// The bytes of the values above, as the header of `Wire+Consensus.swift` describes them.
  private enum Field {
    /// A ballot's second word has the seat in its top byte. The random part is shifted right by a byte, so 0x900 is 9.
    static let seatOne: Int64 = 1 << 56
    static let ballot = words(7, seatOne | 9)
    static let fixtureBallot = words(3, seatOne)
    static let zeroBallot = words(0, 0)
    static let stamp = words(3, 45)
    static let zeroStamp = words(0, 0)
    static let identity = words(100)
    /// The holder, the round, the batch, and the stamp before the batch.
    static let seat = identity + words(6, 11) + stamp
    /// The number of seats, the round, the stamp and the seats.
    static let state: [UInt8] = [1] + words(6) + stamp + seat
    static let blankState: [UInt8] = [0] + words(0) + zeroStamp
    static let batchIDAndRound = words(11, 5)
    static let forwardID = words(6, 1)
    static let tokenProcessAndExpiry = words(8, 9)
    static let token = tokenProcessAndExpiry + noSeat
    /// The time that the fixture's `.token` puts into the message.
    static let tokenRequestTime = words(1 << 60)
    /// The number of seats, their three states, and the proposer's seat plus one.
    static let view: [UInt8] = [3, 0, 4, 5, 1]
    /// The count has two bytes. As zigzag varints, 7 is 14 and -1 is 1.
    static let operations = [0, 3, OperationTag.read, OperationTag.set, 14, OperationTag.conditionalAdd, 1] + stamp
    static let nonce = words(12)
    /// The disk's health, the flags, the responsive seats and the impasse.
    static let pollStatus: [UInt8] = [1, 1, 0b110, 6]
    static let pollResponse = Array([nonce, identity, words(5), fixtureBallot, ballot, pollStatus].joined())
    static let distantFuture = words(.max / 2)
    static let noDistance = UInt32.max.bigEndianBytes
    static let timeoutInMilliseconds = UInt32(2000).bigEndianBytes
    static let distanceInMicroseconds = UInt32(2000).bigEndianBytes

    // Verdicts.
    static let applied: [UInt8] = [0]
    static let notApplied: [UInt8] = [1]
    static let unknown: [UInt8] = [2]
    static let unusedVerdict: [UInt8] = [3]

    // Problems.
    static let noProblem: [UInt8] = [0]
    static let noQuorum: [UInt8] = [1]
    static let noSeat: [UInt8] = [3]
    static let timeout: [UInt8] = [5]
  }

  private static func bytes(_ tag: Tag, _ fields: [UInt8]...) -> [UInt8] { [tag.rawValue] + fields.joined() }

  private static var measuredResponse: PollResponse {
    var measured = response
    measured.pollSentAt = Instant(microseconds: 13)
    measured.quorumDistance = .microseconds(2000)
    return measured
  }

  private static let golden: [(message: ConsensusMessage, bytes: [UInt8])] = [
    (.prepare(ballot), bytes(.prepare, Field.ballot)),
    (.accept(ballot, state), bytes(.accept, Field.ballot, Field.state)),
    (
      .vote(VoterFixture.record(100, promised: ballot, state)),
      bytes(.vote, Field.identity, Field.ballot, Field.fixtureBallot, Field.state)
    ),
    (
      .vote(VoterRecord(identity: 100)),
      bytes(.vote, Field.identity, Field.zeroBallot, Field.zeroBallot, Field.blankState)
    ),
    (.commit(state), bytes(.commit, Field.state)),
    (
      .submit(identity: 100, Batch(id: 11, after: 5, operations: operations)),
      bytes(.submit, Field.identity, Field.batchIDAndRound, Field.operations)
    ),
    (.forwardingTokenWanted(sentAt: Instant(microseconds: 3)), bytes(.tokenWanted, words(3))),
    (
      .token(forwardingToken, VoterView(states: [.voting, .diskHung, .noSeat], proposer: 0)),
      bytes(.token, Field.token, Field.view, Field.tokenRequestTime)
    ),
    (
      .forward(forward(operations)),
      bytes(.forward, Field.forwardID, Field.token, Field.timeoutInMilliseconds, Field.operations)
    ),
    (
      .verdict(id, .applied(before: VoterFixture.stamp), forwardingToken),
      bytes(.verdict, Field.forwardID, Field.applied, Field.noProblem, Field.stamp, Field.token)
    ),
    (
      .verdict(id, .notApplied(.noQuorum), forwardingToken),
      bytes(.verdict, Field.forwardID, Field.notApplied, Field.noQuorum, Field.zeroStamp, Field.token)
    ),
    (
      .verdict(id, .unknown(.timeout), forwardingToken),
      bytes(.verdict, Field.forwardID, Field.unknown, Field.timeout, Field.zeroStamp, Field.token)
    ),
    (.poll(nonce: 12, sentAt: Instant(microseconds: 13)), bytes(.poll, Field.nonce, words(13))),
    (.pollResponse(response), bytes(.pollResponse, Field.pollResponse, Field.distantFuture, Field.noDistance)),
    (
      .pollResponse(measuredResponse), bytes(.pollResponse, Field.pollResponse, words(13), Field.distanceInMicroseconds)
    ),
  ]

  private func encode(_ message: ConsensusMessage) -> [UInt8] {
    var encoder = WireEncoder()
    encoder.put(message)
    return encoder.bytes
  }

  /// Wraps the body in a valid datagram, and decodes that.
  private func decode(_ body: [UInt8]) throws(DecodeError) -> ConsensusMessage? {
    let template = Wire.encode(Peer(1).message(.consensus(.tokenWanted)), cluster: NodeFixture.cluster)
    let bodySizeOffset = Wire.addressOffset + Wire.size(of: Peer(1).address)
    let recordCount: UInt8 = 0
    var bytes = Array(template.prefix(bodySizeOffset))
    bytes += UInt16(body.count).bigEndianBytes
    bytes += body
    bytes.append(recordCount)
    bytes += Checksum.crc32c(bytes[...]).bigEndianBytes

    let decoded = try Wire.decode(bytes, cluster: NodeFixture.cluster)
    guard case .consensus(let message) = decoded.body else { return nil }
    return message
  }

  private func dropReason(_ body: [UInt8]) -> DropReason? {
    do {
      _ = try decode(body)
      return nil
    } catch {
      return error.reason
    }
  }

  @Test func `each message encodes to its golden bytes, and decodes again`() throws {
    for (message, bytes) in Self.golden {
      #expect(encode(message) == bytes, "\(message)")
      #expect(Wire.size(of: message) == bytes.count, "\(message)")
      #expect(try decode(bytes) == message)
    }
  }

  @Test func `a forwarded timeout is capped at two minutes`() throws {
    var forward = Self.forward(Self.operations)
    forward.timeout = .seconds(121)
    let bytes = encode(.forward(forward))
    forward.timeout = .seconds(120)

    #expect(try decode(bytes) == .forward(forward))
  }

  @Test func `the longest messages fit a small datagram, even over IPv6, with a timer and a disk's state`() throws {
    // Twelve additions of 27 bytes and four reads of one byte fill a batch exactly.
    let full =
      Array(repeating: ConsensusOperation(.add(.min), if: VoterFixture.stamp), count: 12)
      + Array(repeating: ConsensusOperation(.read), count: 4)
    #expect(Wire.size(of: full) == Wire.maximumBatchBytes)

    let longest: [ConsensusMessage] = [
      .vote(Self.largestRecord), .accept(Self.ballot, Self.largestRecord.state), .commit(Self.largestRecord.state),
      .submit(identity: .max, Batch(id: .max, after: .max, operations: full)),
      .forward(Self.forward(full)),
    ]
    for body in longest + Self.golden.map(\.message) {
      var message = Peer(1).message(.consensus(body))
      message.sender.address = Address(high: 0xFD00 << 48, low: 1, port: 7946)
      message.stamp.timer = .init(duration: .seconds(1), then: .min)
      message.timeLeft = .seconds(1)
      message.sender.durability = .storing
      message.sender.storedGeneration = 1
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      #expect(bytes.count <= Wire.safePlainSize, "\(body)")
      #expect(bytes.count == Wire.size(of: message), "\(body)")
      #expect(try Wire.decode(bytes, cluster: NodeFixture.cluster) == message)
    }
  }

  private static func submit(_ changes: [Write.Change]) -> ConsensusMessage {
    .submit(identity: 100, Batch(id: 11, after: 5, operations: changes.map { ConsensusOperation($0) }))
  }

  /// The bytes of `submit` with one operation.
  private static func submit(operationTag: UInt8, _ arguments: [UInt8]) -> [UInt8] {
    let operationCount = UInt16(1).bigEndianBytes
    return bytes(.submit, Field.identity, Field.batchIDAndRound, operationCount, [operationTag], arguments)
  }

  private static let eightFullBytes = [UInt8](repeating: 255, count: 8)

  /// Numbers are zigzag varints, as in Protocol Buffers.
  @Test func `a number takes as few bytes as it needs`() {
    let cases: [(number: Int64, varint: [UInt8])] = [
      (0, [0]),
      (-1, [1]),
      (63, [126]),
      (-64, [127]),
      (64, [128, 1]),
      (8192, [128, 128, 1]),
      (.max, [254] + Self.eightFullBytes + [1]),
      (.min, [255] + Self.eightFullBytes + [1]),
    ]
    for (number, varint) in cases {
      let message = Self.submit([.add(number)])
      #expect(encode(message) == Self.submit(operationTag: OperationTag.add, varint))
    }
  }

  @Test func `numbers of every length round-trip, and their size is known in advance`() throws {
    let powersOfTwo = (0..<64).map { Int64(1) << $0 }
    let boundaries = powersOfTwo + powersOfTwo.map { $0 &- 1 }
    let complements = boundaries.map { ~$0 }
    for number in boundaries + complements {
      let message = Self.submit([
        .set(number), .add(number), .setTimed(number, for: .seconds(1), then: nil),
        .setTimed(1, for: .seconds(1), then: number),
      ])
      #expect(try decode(encode(message)) == message)
      #expect(encode(message).count == Wire.size(of: message))
    }
  }

  @Test func `a number that is longer than needed, or too large, is refused`() {
    let cases: [(flaw: String, varint: [UInt8])] = [
      ("ten bytes that end in a zero", Self.eightFullBytes + [255, 0]),
      ("65 bits", Self.eightFullBytes + [255, 2]),
      ("eleven bytes", Self.eightFullBytes + [255, 129, 1]),
      ("one needless byte", [128, 0]),
      ("two needless bytes", [130, 128, 0]),
      ("no final byte", [128]),
    ]
    for (flaw, varint) in cases {
      #expect(dropReason(Self.submit(operationTag: OperationTag.set, varint)) == .malformed, "\(flaw)")
    }
  }

  @Test(arguments: [1, 2, 8, 9]) func `an operation with an unused tag is refused`(tag: UInt8) {
    #expect(dropReason(Self.submit(operationTag: tag, Self.words(7, 7, 7))) == .unsupported)
  }

  @Test func `a truncated message is refused`() {
    for (message, bytes) in Self.golden {
      let truncations = bytes.indices.map { Array(bytes.prefix($0)) }
      #expect(truncations.allSatisfy { dropReason($0) == .malformed }, "\(message)")
    }
  }

  @Test func `a message with impossible contents is refused`() {
    func commit(round: UInt64 = 5, seats: [Seat]) -> ConsensusMessage {
      .commit(ConsensusState(round: round, stamp: .initial, seats: seats))
    }
    let seat = Seat(holder: 100, round: 1)
    let tooMany = Array(repeating: ConsensusOperation(.read), count: Wire.maximumBatchBytes + 1)
    let cases: [(flaw: String, message: ConsensusMessage)] = [
      ("a vote without a disk", .vote(VoterRecord(identity: Seat.vacant))),
      ("accepted above promised", .vote(VoterFixture.record(100, accepted: Self.ballot))),
      ("a batch without a disk", .submit(identity: Seat.vacant, Batch(id: 1, after: 0, operations: []))),
      ("a batch with the ID 0", .submit(identity: 100, Batch(id: 0, after: 0, operations: []))),
      ("an oversized batch", .submit(identity: 100, Batch(id: 1, after: 0, operations: tooMany))),
      ("an oversized forwarded batch", .forward(Self.forward(tooMany))),
      ("a view without voters", .token(Self.forwardingToken, VoterView(states: [], proposer: nil))),
      ("a proposer without a seat", .token(Self.forwardingToken, VoterView(states: [.voting], proposer: 1))),
      ("two seats", commit(seats: [seat, seat])),
      ("seven seats", commit(seats: Array(repeating: seat, count: 7))),
      ("no seats", commit(seats: [])),
      ("a seat before the bootstrap", commit(round: 0, seats: [seat])),
      ("a seat from round 0", commit(seats: [Seat(holder: 100, round: 0)])),
      ("a seat from a future round", commit(seats: [Seat(holder: 100, round: 6)])),
    ]
    for (flaw, message) in cases {
      #expect(dropReason(encode(message)) == .malformed, "\(flaw)")
    }
  }

  @Test func `a verdict that does not match its problem is refused`() {
    let token = Field.tokenProcessAndExpiry + Field.noProblem
    let cases = [
      (verdict: Field.applied, problem: Field.noQuorum),
      (verdict: Field.notApplied, problem: Field.noProblem),
      (verdict: Field.unknown, problem: Field.noProblem),
      (verdict: Field.unusedVerdict, problem: Field.noQuorum),
    ]
    for (verdict, problem) in cases {
      let bytes = Self.bytes(.verdict, Field.forwardID, verdict, problem, Field.zeroStamp, token)
      #expect(dropReason(bytes) == .malformed)
    }
  }

  @Test func `a later version's message or operation is refused`() {
    #expect(dropReason(Self.bytes(.firstUnused)) == .unsupported)
    #expect(dropReason(Self.submit(operationTag: OperationTag.unused, [])) == .unsupported)
  }

  @Test func `a later version's problem is read as a timeout, and its voter state as away`() throws {
    let unknownCode: UInt8 = 200
    let tokenWithUnknownProblem = Field.tokenProcessAndExpiry + [unknownCode]
    let seatCount: UInt8 = 1
    let noProposer: UInt8 = 0
    let viewOfOneUnknownState = [seatCount, unknownCode, noProposer]
    let bytes = Self.bytes(.token, tokenWithUnknownProblem, viewOfOneUnknownState, Field.tokenRequestTime)

    let token = ForwardingToken(process: 8, expires: Instant(microseconds: 9), problem: .timeout)
    #expect(try decode(bytes) == .token(token, VoterView(states: [.away], proposer: nil)))
  }

  // MARK: The disk

  @Test(arguments: [
    largestRecord, VoterFixture.record(0xFEED),
    VoterFixture.record(0xFEED, VoterFixture.state().next(holder: Seat.vacant, batch: 0)),
  ])
  func `a voter's record is read back, and stays when only the stamp is written`(votes: VoterRecord) throws {
    var store = DiskFormat(cluster: 1, identityLow: 0xFEED, identityHigh: 2)
    var file = store.image
    // Each call returns the next block to write, and its offset in the file.
    let withVotes = store.next(.initial, votes: votes)
    let stampOnly = store.next(VoterFixture.stamp)
    let repeated = store.repeatLast(identityLow: 0xFEED, identityHigh: 2)
    let timersAndPadding = 328..<504

    for (offset, block) in [withVotes, stampOnly, repeated] {
      file.replaceSubrange(offset..<offset + block.count, with: block)
      #expect(try DiskFormat.reading(file, cluster: 1).store.last.votes == votes)
      #expect(block[timersAndPadding].allSatisfy { $0 == 0 })
    }
  }

  /// A file without votes, built by hand as the header of `DiskFormat.swift` describes it.
  /// - Parameter unreadWords: the two words after the stamp, which only version 0.1.0 uses.
  private func fileWithoutVotes(unreadWords: [UInt64]) -> [UInt8] {
    func littleEndian(_ word: UInt64) -> [UInt8] { word.bigEndianBytes.reversed() }
    func padded(_ bytes: [UInt8], to size: Int) -> [UInt8] { bytes + Array(repeating: 0, count: size - bytes.count) }
    let hashOffset = 504
    let slotSize = 4096
    let secondCopyOffset = 65_536
    let words: [UInt64] = [
      0x1_6D75_6E75,  // magic
      1,  // cluster
      0, 2,  // identity
      4,  // sequence number
      3, 45,  // stamp
    ]
    let record = padded((words + unreadWords).flatMap(littleEndian), to: hashOffset)
    let hash = SipHash.hash(of: record[...], key: SecretKey(low: 1, high: 2))
    let slot = padded(record + littleEndian(hash), to: slotSize)
    let slots = slot + slot + slot
    return padded(slots, to: secondCopyOffset) + slots
  }

  @Test func `a store that has never voted has a blank record`() throws {
    let file = fileWithoutVotes(unreadWords: [5, 6])
    let (store, isDamaged) = try DiskFormat.reading(file, cluster: 1)

    #expect(!isDamaged)
    #expect(store.last.stamp == VoterFixture.stamp)
    // The file's identity is 0. That number marks a vacant seat, so the voter uses 1.
    #expect(store.last.votes == VoterRecord(identity: 1))
    #expect(store.image == fileWithoutVotes(unreadWords: [0, 0]))
  }
}
