// The format of datagrams: every message round-trips, and the decoder refuses anything else with the right reason.
//
// The checksum catches damage to a real datagram, but an attacker computes the right one. So each refusal of a field is
// tested on a datagram whose checksum was corrected.

import Testing

@testable import UnumCore

struct WireTests {
  static let cluster = Hash.of("unum")
  private static let v4 = Address(ipv4: 0x0A00_0001, port: 7946)
  private static let v6 = Address(high: 0xFD00_0000_0000_0000, low: 0x1234, port: 65_535)
  /// The longest name: 64 bytes of UTF-8.
  private static let longName = String(repeating: "é", count: 32)

  /// Positions in a datagram from an IPv4 sender, without a timer. The header of `Wire.swift` describes them.
  private enum Offset {
    static let version = 0
    static let flags = 1
    static let cluster = 2
    static let incarnation = 13
    static let generation = 21
    static let addressFamily = 79
    static let ipAddress = 80
    static let port = 84
    static let bodySizeHighByte = 86
    static let bodySizeLowByte = 87
    static let body = 88
  }

  /// Positions in an ack with one IPv4 record that has no accuser.
  private enum RecordOffset {
    static let count = 88
    static let length = 89
    static let incarnation = 97
    static let state = 105
    static let nameLength = 108
    static let name = 109
  }

  /// Each combination of address, state and accuser, with the smallest and the largest values in the other fields.
  static let records: [Record] = {
    var records: [Record] = []
    for address in [v4, v6] {
      for state in Record.State.allCases {
        for accuser in [nil, v4, v6] {
          let smallest = Record(
            address: address, incarnation: 1, state: state, name: "", httpPort: 0, version: .unknown, accuser: accuser)
          let largest = Record(
            address: address, incarnation: Wire.maximumIncarnation, state: state, name: longName, httpPort: 65_535,
            version: SoftwareVersion(255, 254, 253), clusterSize: .max, accuser: accuser)
          records += [smallest, largest]
        }
      }
    }
    return records
  }()

  static let bodies: [Message.Body] = [
    .ping(target: v4), .ping(target: v6), .ack, .misdirected, .join, .pingRequest(target: v4, deadline: 0),
    .pingRequest(target: v6, deadline: .max), .indirectAck(target: v4, incarnation: 1),
    .indirectAck(target: v6, incarnation: Wire.maximumIncarnation), .nack, .gossip, .directMail,
    .pull(after: nil, buckets: .init(repeating: 0, count: 128)),
    .pull(after: v4, buckets: .init(repeating: .max, count: 128)),
    .pull(after: v6, buckets: (0..<128).map { $0 * 0x0101_0101 }),
    .pull(after: v6, buckets: (0..<64).map { $0 * 0x0101_0101 }),
    .pull(after: nil, buckets: .init(repeating: 7, count: 32)),
    .pull(after: v4, buckets: .init(repeating: .max, count: 16)), .page(more: false), .page(more: true),
    .notice(.unreachable), .notice(.taken), .consensus(.prepare(Ballot(counter: .max, proposer: .max))),
  ]

  private static func withLowestValues(_ body: Message.Body, rumours: [Record]) -> Message {
    var sender = Message.Sender(
      address: v4, incarnation: 1, isAuthoritative: true, wantsIntroduction: false, isBlockedBySeed: true)
    sender.isLossy = true
    let stamp = Stamp(generation: 0, value: .min)
    return Message(sender: sender, stamp: stamp, digest: 0, nonce: 0, body: body, rumours: rumours)
  }

  /// Each of its flags is the opposite of that in `withLowestValues`.
  private static func withHighestValues(_ body: Message.Body, rumours: [Record]) -> Message {
    let sender = Message.Sender(
      address: v6, incarnation: 1 << 62, isAuthoritative: false, wantsIntroduction: true, isBlockedBySeed: false)
    let stamp = Stamp(generation: 1 << 53, value: .max)
    return Message(
      sender: sender, stamp: stamp, digest: 0x3FFF_FFFF_FFFF_FFFF, nonce: 0xFFE0_0000_0000_0000, body: body,
      rumours: rumours)
  }

  /// Each body with the boundary values of the other fields, and with no record, the shortest, and the longest.
  static let messages: [Message] = bodies.flatMap { body -> [Message] in
    let shortestRecord = records[0]
    let longestRecord = records[records.count - 1]
    var rumourLists = [[], [shortestRecord]]
    // The longest record does not fit beside the longest pull.
    if body.kind != .pull { rumourLists.append([longestRecord]) }
    return rumourLists.flatMap { [withLowestValues(body, rumours: $0), withHighestValues(body, rumours: $0)] }
  }

  private static let accusation = Record(
    address: v4, incarnation: Wire.maximumIncarnation, state: .suspect, name: longName, httpPort: 65_535,
    version: SoftwareVersion(255, 254, 253), accuser: v4)

  private static let sample = Message(
    sender: .init(address: v4, incarnation: 77), stamp: Stamp(generation: 3, value: -4), digest: 5, nonce: 6,
    body: .ping(target: v6), rumours: [accusation])

  /// Why the decoder refuses these bytes, or nil if it accepts them.
  static func dropReason(_ bytes: [UInt8]) -> DropReason? {
    do {
      _ = try Wire.decode(bytes, cluster: cluster)
      return nil
    } catch {
      return error.reason
    }
  }

  /// The same bytes with the correct checksum.
  private static func withChecksum(_ bytes: [UInt8]) -> [UInt8] {
    let contents = bytes.dropLast(Wire.checksumSize)
    return contents + Checksum.crc32c(contents).bigEndianBytes
  }

  /// The drop reason of a message after some of its bytes are overwritten, and its checksum is corrected.
  private static func dropReason(of message: Message = sample, writing patch: [UInt8], at offset: Int) -> DropReason? {
    var bytes = Wire.encode(message, cluster: cluster)
    bytes.replaceSubrange(offset..<offset + patch.count, with: patch)
    return dropReason(withChecksum(bytes))
  }

  @Test func `every kind of message round-trips, with every boundary value`() throws {
    #expect(Set(Self.bodies.map(\.kind)) == Set(Message.Kind.allCases))

    for message in Self.messages {
      let bytes = Wire.encode(message, cluster: Self.cluster)
      #expect(try Wire.decode(bytes, cluster: Self.cluster) == message)

      // A message's size excludes its records.
      let recordSizes = message.rumours.map { Wire.size(of: $0) }
      let size = Wire.size(of: message) + recordSizes.reduce(0, +)
      #expect(bytes.count == size)
      #expect(bytes.count <= Wire.maximumPlainSize)
    }
  }

  @Test func `every record round-trips, in every state, with and without an accuser`() throws {
    for record in Self.records {
      var message = Self.sample
      message.rumours = [record, record]
      let bytes = Wire.encode(message, cluster: Self.cluster)
      #expect(try Wire.decode(bytes, cluster: Self.cluster) == message)
      #expect(bytes.count == Wire.size(of: message) + 2 * Wire.size(of: record))
    }
  }

  @Test func `requests keep the size that they are padded to`() throws {
    let requests = Self.bodies.filter { [.ping, .join, .pull].contains($0.kind) }
    for body in requests {
      var message = Self.sample
      message.body = body
      // The sample's record does not fit beside the longest pull.
      if body.kind == .pull { message.rumours = [] }
      let unpaddedSize = Wire.size(of: message)

      for size in [Wire.introductionSize, Wire.maximumPlainSize] where size > unpaddedSize {
        message.paddedSize = size
        let bytes = Wire.encode(message, cluster: Self.cluster)
        #expect(bytes.count == size)
        #expect(try Wire.decode(bytes, cluster: Self.cluster) == message)
      }
    }
  }

  @Test func `padding is exact to the byte`() {
    var message = Self.sample
    let bare = Wire.encode(message, cluster: Self.cluster).count
    for size in 0...Wire.maximumPlainSize {
      message.paddedSize = size
      #expect(Wire.encode(message, cluster: Self.cluster).count == max(bare, size))
    }
  }

  /// A pull has 128 digests, its *buckets*. Each *folding* halves their number. In the pull's first byte, bit 0 says
  /// that an address follows, and bits 1 to 3 count the foldings.
  @Test(
    arguments: [
      (after: nil, addressFlag: 0),
      (after: v4, addressFlag: 1),
    ] as [(Address?, UInt8)])
  func `a pull says how often its buckets were folded, and more than three times is refused`(
    after: Address?, addressFlag: UInt8
  ) {
    func flags(foldings: UInt8) -> UInt8 { (foldings << 1) | addressFlag }
    var message = Self.sample
    message.rumours = []

    let validPulls: [(foldings: UInt8, buckets: Int)] = [(0, 128), (1, 64), (2, 32), (3, 16)]
    for pull in validPulls {
      message.body = .pull(after: after, buckets: .init(repeating: 7, count: pull.buckets))
      let bytes = Wire.encode(message, cluster: Self.cluster)
      #expect(bytes[Offset.body] == flags(foldings: pull.foldings))
    }

    // The buckets are zeros, so that the surplus ones could pass for padding.
    message.body = .pull(after: after, buckets: .init(repeating: 0, count: 128))
    for foldings: UInt8 in 4...7 {
      #expect(Self.dropReason(of: message, writing: [flags(foldings: foldings)], at: Offset.body) == .malformed)
    }
  }

  @Test func `every truncation of every message is refused`() {
    for message in Self.messages {
      let bytes = Wire.encode(message, cluster: Self.cluster)
      var lengths = Array(bytes.indices)
      // Long messages differ from short ones only in their buckets, so three of every 97 lengths are enough.
      if bytes.count >= 300 { lengths = lengths.filter { $0 % 97 < 3 } }
      for length in lengths {
        #expect(Self.dropReason(Array(bytes[..<length])) != nil)
      }
    }
  }

  @Test func `every truncation is refused even with a correct checksum`() {
    for message in Self.messages where message.body.kind != .pull {
      let bytes = Wire.encode(message, cluster: Self.cluster)
      let shortest = Wire.headerSize + Wire.checksumSize
      for length in shortest..<bytes.count {
        let truncated = Self.withChecksum(Array(bytes[..<length]))
        #expect(Self.dropReason(truncated) != nil, "\(message.body.kind) cut to \(length)")
      }
    }
  }

  @Test func `every single flipped bit is refused`() {
    for body in Self.bodies where body.kind != .pull {
      var message = Self.sample
      message.body = body
      let bytes = Wire.encode(message, cluster: Self.cluster)
      for bit in 0..<bytes.count * 8 {
        var flipped = bytes
        flipped[bit / 8] ^= 1 << (bit % 8)
        #expect(Self.dropReason(flipped) != nil, "\(body.kind), bit \(bit)")
      }
    }
  }

  @Test func `a datagram with the wrong size, cluster or checksum gets the right drop reason`() {
    var corrupted = Wire.encode(Self.sample, cluster: Self.cluster)
    corrupted[corrupted.count - 1] ^= 1

    #expect(Self.dropReason([]) == .malformed)
    #expect(Self.dropReason([UInt8]("hello".utf8)) == .malformed)
    #expect(Self.dropReason([UInt8](repeating: 1, count: Wire.maximumSize + 1)) == .oversized)
    #expect(Self.dropReason([UInt8](repeating: 0, count: 1 << 16)) == .oversized)
    #expect(Self.dropReason(Wire.encode(Self.sample, cluster: Hash.of("other"))) == .cluster)
    #expect(Self.dropReason(corrupted) == .corrupted)
  }

  @Test func `each impossible field gets the right drop reason`() {
    let cases: [(flaw: String, offset: Int, bytes: [UInt8], reason: DropReason)] = [
      ("a later version", Offset.version, [3], .version),
      ("the flag for encryption", Offset.flags, [1], .encrypted),
      ("one wrong bit in the cluster", Offset.cluster, [Self.cluster.bigEndianBytes[0] ^ 1], .cluster),
      ("incarnation 0", Offset.incarnation, UInt64(0).bigEndianBytes, .incarnation),
      ("an incarnation above 2^62", Offset.incarnation, [0x40], .incarnation),
      ("a generation above 2^53", Offset.generation, [0, 0x20, 1], .stamp),
      ("an unknown address family", Offset.addressFamily, [5], .malformed),
      ("port 0", Offset.port, [0, 0], .address),
      ("a multicast address", Offset.ipAddress, [224, 0, 0, 1], .address),
      ("a body one byte too short for its IPv6 target", Offset.bodySizeLowByte, [18], .malformed),
      ("a body longer than the datagram", Offset.bodySizeHighByte, [1], .malformed),
    ]
    for (flaw, offset, bytes, reason) in cases {
      #expect(Self.dropReason(writing: bytes, at: offset) == reason, "\(flaw)")
    }
  }

  @Test func `an IPv4-mapped IPv6 address is refused, or one member would have two spellings`() {
    var message = Self.sample
    message.body = .ack
    message.sender.address = Self.v6
    message.rumours = []
    let mapped: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF, 10, 0, 0, 1]

    #expect(Self.dropReason(of: message, writing: mapped, at: Offset.ipAddress) == .address)
  }

  private static func ack(withRecordNamed name: String) -> Message {
    var message = sample
    message.body = .ack
    message.rumours = [Record(address: v4, incarnation: 9, state: .alive, name: name, httpPort: 1)]
    return message
  }

  @Test func `a record's impossible fields are refused`() {
    let ack = Self.ack(withRecordNamed: "ab")
    // After its length byte the record has 24 bytes: 19 up to the name, 2 of the name, and 3 of the version.
    let cases: [(flaw: String, offset: Int, bytes: [UInt8], reason: DropReason?)] = [
      ("none: the true length", RecordOffset.length, [24], nil),
      ("it ends within the name", RecordOffset.length, [20], .malformed),
      ("it ends before the version", RecordOffset.length, [21], .malformed),
      ("it ends within the version", RecordOffset.length, [23], .malformed),
      ("it ends after the datagram", RecordOffset.length, [25], .malformed),
      ("one missing record", RecordOffset.count, [2], .malformed),
      ("many missing records", RecordOffset.count, [255], .malformed),
      ("incarnation 0", RecordOffset.incarnation, UInt64(0).bigEndianBytes, .incarnation),
      ("a missing accuser", RecordOffset.state, [Wire.accuserFlag], .malformed),
      ("a name that runs into the version", RecordOffset.nameLength, [3], .malformed),
      ("a name longer than the record", RecordOffset.nameLength, [65], .malformed),
      ("a name of a legal length that ends after the datagram", RecordOffset.nameLength, [64], .malformed),
      ("invalid UTF-8", RecordOffset.name, [0xC3], .malformed),
    ]
    for (flaw, offset, bytes, reason) in cases {
      #expect(Self.dropReason(of: ack, writing: bytes, at: offset) == reason, "\(flaw)")
    }
  }

  @Test(
    arguments: [
      (length: 64, reason: nil),
      (length: 65, reason: .malformed),
    ] as [(UInt8, DropReason?)])
  func `a name of more than 64 bytes is refused`(length: UInt8, reason: DropReason?) {
    var bytes = Wire.encode(Self.ack(withRecordNamed: ""), cluster: Self.cluster)
    let name = Array(repeating: UInt8(ascii: "a"), count: Int(length))
    bytes.insert(contentsOf: name, at: RecordOffset.name)
    bytes[RecordOffset.nameLength] = length
    bytes[RecordOffset.length] += length

    #expect(Self.dropReason(Self.withChecksum(bytes)) == reason)
  }

  @Test func `random bytes are refused and never trap, even with a valid header and checksum`() throws {
    var generator = Generator(seed: 7)
    for _ in 0..<4_000 {
      let random = (0..<generator.below(200)).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
      #expect(Self.dropReason(random) != nil)

      // With a correct header and checksum the bytes may decode. The message must then round-trip.
      let kind = UInt8(1 + generator.below(11))
      let senderFlags = UInt8(generator.below(4))
      // Zeros keep the incarnation below its limit, so that the decoder reads on.
      let incarnationHighBytes: [UInt8] = [0, 0]
      var bytes = Array(Wire.encode(Self.sample, cluster: Self.cluster)[..<Wire.kindOffset])
      bytes += [kind, senderFlags] + incarnationHighBytes + random
      bytes += Checksum.crc32c(bytes[...]).bigEndianBytes
      if let message = try? Wire.decode(bytes, cluster: Self.cluster) {
        let encodedAgain = Wire.encode(message, cluster: Self.cluster)
        #expect(try Wire.decode(encodedAgain, cluster: Self.cluster) == message)
      }
    }
  }

  @Test func `long names are cut at a whole character`() {
    // The limit is 64 bytes, and "é" takes two.
    #expect(Wire.truncated("short") == "short")
    #expect(Wire.truncated(String(repeating: "a", count: 65)).utf8.count == 64)
    #expect(Wire.truncated("a" + String(repeating: "é", count: 40)).utf8.count == 63)

    let characterOf25Bytes = "👩‍👩‍👧‍👦"
    #expect(Wire.truncated(String(repeating: characterOf25Bytes, count: 4)).utf8.count == 50)
  }
}
