// The format on the wire: a datagram of each kind. `Tests/Golden` has the bytes that this version writes, and those of
// 0.1.0, whose nodes share a cluster with ours during an upgrade.

import Foundation
import TestHelpers
import Testing

@testable import UnumCore

struct GoldenDatagramsTests {
  private static let v4 = Address(ipv4: 0x0A00_0001, port: 7946)
  private static let v6 = Address(high: 0xFD00_0000_0000_0000, low: 0x1234, port: 65_535)

  /// A message of this kind with a different value in each field.
  static func message(_ body: Message.Body, _ rumours: [Record] = [], paddedSize: Int = 0) -> Message {
    var message = Message(
      sender: .init(
        address: v4, incarnation: 0x0102_0304_0506_0708, isAuthoritative: true, wantsIntroduction: body == .join),
      stamp: Stamp(generation: 0x11, value: -2), digest: 0x2122_2324_2526_2728, nonce: 0x3132_3334_3536_3738,
      body: body,
      rumours: rumours)
    message.age = .known(.microseconds(0x41_4243_4445))
    message.clock = 0x06_5152_5354_5556
    message.sender.cookie = 0x6162_6364_6566_6768
    message.paddedSize = paddedSize
    return message
  }

  static let records = [
    Record(
      address: v4, incarnation: 5, state: .suspect, name: "é", httpPort: 8080, version: .init(1, 2, 3), accuser: v6),
    Record(address: v6, incarnation: 6, state: .left, name: "", httpPort: 0),
  ]

  /// One message of each kind, by its name in the files.
  static let messages: [(name: String, message: Message)] = [
    ("ping", message(.ping(target: v6))),
    ("ack", message(.ack, records)),
    ("misdirected", message(.misdirected)),
    ("join", message(.join, paddedSize: 100)),
    ("ping_req", message(.pingRequest(target: v4, deadline: 250))),
    ("indirect_ack", message(.indirectAck(target: v4, incarnation: 7))),
    ("nack", message(.nack)),
    ("gossip", message(.gossip, [records[0]])),
    ("pull", message(.pull(after: v4, buckets: Array(0..<16)))),
    ("page", message(.page(more: true), records)),
    ("notice", message(.notice(.taken))),
    ("direct_mail", message(.directMail)),
    ("consensus", message(.consensus(.tokenWanted))),
  ]

  /// The fields that only some datagrams have.
  private static let variants: [(name: String, message: Message)] = {
    func changed(_ body: Message.Body, _ change: (inout Message) -> Void) -> Message {
      var message = message(body)
      change(&message)
      return message
    }
    var dead = Record(address: v6, incarnation: 7, state: .dead, name: "d", httpPort: 1, accuser: v4)
    dead.hasEvidence = true
    var sized = records[0]
    sized.clusterSize = 0x0405
    let storing = changed(.ping(target: v4)) {
      $0.sender.durability = .storing
      $0.sender.storedGeneration = 0x71
    }
    let heldBack = changed(.gossip) {
      $0.sender.address = v6
      $0.sender.isAuthoritative = false
      $0.sender.isBlockedBySeed = true
      $0.sender.isLossy = true
    }
    let withTimer = changed(.gossip) {
      $0.stamp = timed
      $0.timeLeft = .milliseconds(61_500)
    }
    return [
      ("timed", withTimer),
      ("age_unknown", changed(.gossip) { $0.age.isKnown = false }),
      ("challenge", changed(.ack) { $0.challenge = 0x7172_7374_7576_7778 }),
      ("storing", storing),
      ("stored", changed(.gossip) { $0.sender.durability = .stored }),
      ("stored_copy_wanted", changed(.ping(target: v4)) { $0.wantsStoredCopy = true }),
      ("held_back", heldBack),
      ("alarms", changed(.ack) { $0.alarms = AlarmSet(kinds: [.diskFailed, .cutOff, .keyChangeUnfinished]) }),
      ("alarms_withheld", changed(.ack) { $0.alarms = nil }),
      ("evidence", message(.gossip, [dead])),
      ("cluster_size", message(.gossip, [sized])),
      ("first_pull", message(.pull(after: nil, buckets: Array(0..<128)))),
    ]
  }()

  private static let timed = Stamp(generation: 0x11, value: -2, timer: .init(duration: .seconds(1800), then: -7))

  /// The voters' other messages, with each operation, and with a timer wherever one can be.
  private static let consensusMessages: [(name: String, message: Message)] = {
    // The top byte of a proposer is its seat.
    let ballot = Ballot(counter: 9, proposer: 0x0200_0000_0000_0005)
    let earlier = Ballot(counter: 8, proposer: 0x0100_0000_0000_0006)
    let seats = [
      Seat(holder: 0x1111, round: 30, batch: 41, before: Stamp(generation: 16, value: 160)),
      Seat(holder: Seat.vacant, round: 28), Seat(holder: 0x3333, round: 29, batch: 43, before: timed),
    ]
    let state = ConsensusState(round: 30, stamp: timed, seats: seats)
    let operations: [ConsensusOperation] = [
      .init(.read), .init(.set(1), if: timed), .init(.add(-2)), .init(.setBit(63, to: true)),
      .init(.setTimed(3, for: .seconds(4), then: nil)), .init(.setTimed(5, for: .seconds(6), then: 7)),
    ]
    let token = ForwardingToken(process: 8, expires: Instant(microseconds: 9), problem: .noSeat)
    let id = ForwardID(process: 6, number: 1)
    var response = PollResponse(
      nonce: 12, identity: 0x1111, accepted: earlier, round: 30, highestBallot: ballot, disk: .hung, holdsSeat: true,
      isProposing: false, responsiveSeats: SeatSet(bits: 6), impasse: .belowKnown)
    response.pollSentAt = Instant(microseconds: 13)
    response.quorumDistance = .milliseconds(80)
    let all: [(String, ConsensusMessage)] = [
      ("prepare", .prepare(ballot)),
      ("accept", .accept(ballot, state)),
      ("commit", .commit(state)),
      ("vote", .vote(VoterFixture.record(0x1111, promised: ballot, accepted: earlier, state))),
      ("submit", .submit(identity: 0x1111, Batch(id: 41, after: 29, operations: operations))),
      ("token", .token(token, VoterView(states: [.voting, .diskHung, .noSeat], proposer: 0))),
      (
        "forward",
        .forward(ForwardedBatch(id: id, forwardingToken: token, timeout: .seconds(2), operations: operations))
      ),
      ("verdict", .verdict(id, .applied(before: timed), token)),
      ("poll", .poll(nonce: 12, sentAt: response.pollSentAt)),
      ("poll_answer", .pollResponse(response)),
    ]
    return all.map { name, body in (name, message(.consensus(body))) }
  }()

  static let all = messages + variants + consensusMessages
  private static let cluster = Hash.of("unum")
  private static let folder = repositoryRoot + "/Tests/Golden"
  /// The folder with the bytes that this version writes.
  private static let latest = "0.2.0"

  /// The datagrams of a release, by name.
  private static func golden(_ release: String) throws -> [String: [UInt8]] {
    let text = try String(contentsOfFile: "\(folder)/\(release)/datagrams.txt", encoding: .utf8)
    let entries = try text.split(separator: "\n").map { line in
      let words = line.split(separator: " ")
      return (String(words[0]), try bytes(fromHex: words[1]))
    }
    return Dictionary(uniqueKeysWithValues: entries)
  }

  private static func bytes(fromHex hex: Substring) throws -> [UInt8] {
    let digits = Array(hex)
    return try stride(from: 0, to: digits.count, by: 2).map { index in
      let pair = String(digits[index...index + 1])
      return try #require(UInt8(pair, radix: 16))
    }
  }

  private static func hex(_ bytes: [UInt8]) -> String {
    bytes.map { String(format: "%02x", $0) }.joined()
  }

  @Test func `our datagrams and those of 0.1.0 have their meaning`() throws {
    for release in ["0.1.0", Self.latest] {
      for (name, bytes) in try Self.golden(release) {
        var meaning = try #require(Self.all.first { $0.name == name }).message
        if release == "0.1.0" {
          // Its header lacks the flag for these two fields.
          meaning.age = .unknown
          meaning.clock = 0
        }
        #expect(try Wire.decode(bytes, cluster: Self.cluster) == meaning, "\(name) of \(release)")
      }
    }
  }

  @Test func `each message encodes to its golden bytes`() throws {
    let golden = try Self.golden(Self.latest)
    for (name, message) in Self.all {
      let written = Wire.encode(message, cluster: Self.cluster)
      let isGolden = golden[name] == written
      #expect(isGolden, "datagrams.txt lacks the line: \(name) \(Self.hex(written))")
    }
  }

  @Test func `every kind of message has a golden datagram`() {
    #expect(Self.messages.map(\.message.body.kind) == Message.Kind.allCases)
    #expect(Self.messages.map(\.name) == Message.Kind.allCases.map(\.name))
  }

  /// `ConsensusMessage` has no `allCases`, so the test asks the decoder which tags it knows.
  @Test func `every message of the voters has a golden datagram`() {
    let knownTags = (UInt8.min...UInt8.max).filter { tag in
      // A tag without its fields is too short to decode, but only an unknown tag is `unsupported`.
      var decoder = WireDecoder([tag], from: 0, to: 1)
      let result = Result { () throws(DecodeError) in try decoder.consensusMessage() }
      return result != .failure(DecodeError(.unsupported))
    }
    let goldenTags = Self.all.compactMap { _, message -> UInt8? in
      guard case .consensus(let body) = message.body else { return nil }
      var encoder = WireEncoder()
      encoder.put(body)
      return encoder.bytes.first
    }

    #expect(goldenTags.sorted() == knownTags)
  }

  @Test func `the response to another version encodes to its golden bytes`() {
    let laterVersion: UInt8 = 3
    let versionAndFlags: [UInt8] = [laterVersion, 0]
    let request = versionAndFlags + Self.cluster.bigEndianBytes + [1, 2, 3]
    let response = Header(cluster: Self.cluster).response(to: request)

    // Our version (02), no flags (00), and eight bytes each for the hashes of the cluster and of the request.
    #expect(Self.hex(response) == "0200f13d9f0db8d079f7a5ce8ea7cbf7d1d4")
  }

  /// A *preview* reads a few fields of a datagram without decoding it.
  @Test func `a preview agrees with the decoder, and finds nothing in a datagram that is too short`() {
    for (name, message) in Self.messages {
      for (isAuthoritative, sender) in [(true, Self.v4), (false, Self.v6)] {
        var message = message
        message.sender.address = sender
        message.sender.isAuthoritative = isAuthoritative
        let bytes = Wire.encode(message, cluster: 1)
        let preview = DatagramPreview(bytes)
        #expect(preview?.kind == message.body.kind, "\(name)")
        #expect(preview?.isAuthoritative == isAuthoritative, "\(name)")
        #expect(preview?.incarnation == message.sender.incarnation)
        #expect(preview?.sender == sender)
        #expect(DatagramPreview(Array(bytes.prefix(20))) == nil)
      }
    }
  }

  @Test func `a datagram of an unknown kind has a preview without a kind`() throws {
    var bytes = [UInt8](repeating: 0, count: Wire.addressOffset + Wire.ipv4AddressSize)
    let unknownKind: UInt8 = 200
    bytes[Wire.kindOffset] = unknownKind
    let preview = try #require(DatagramPreview(bytes))

    #expect(preview.kind == nil)
  }

  @Test func `a preview has a sender only if the datagram holds the whole address`() {
    let filler: UInt8 = 32
    var shortest = [UInt8](repeating: filler, count: Wire.addressOffset + Wire.ipv6AddressSize)
    shortest[Wire.addressOffset] = Wire.ipv6Family

    #expect(DatagramPreview(shortest)?.sender != nil)
    #expect(DatagramPreview(Array(shortest.dropLast()))?.sender == nil)
  }
}
