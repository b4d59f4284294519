// Forward compatibility: what a later version may add to a datagram. This version ignores an addition unless it is
// marked as critical. The header of `Wire.swift` describes the layout.

import Testing

@testable import UnumCore

struct RoomToGrowTests {
  private static let cluster = Hash.of("unum")
  private static let unsupported = Result<Message, DecodeError>.failure(DecodeError(.unsupported))
  private static let malformed = Result<Message, DecodeError>.failure(DecodeError(.malformed))
  /// The two highest bits of each byte of flags.
  private static let criticalBits = 6...7

  /// Positions in a datagram from an IPv4 sender, without a timer.
  private enum Offset {
    static let headerFlags = 1
    /// Two words: the identity's upper half with the age, and a byte of flags with the clock.
    static let words = 37
    /// Six bytes.
    static let age = 39
    static let moreFlags = 45
    static let identityLow = 77
    /// Two bytes. The first one also holds flags.
    static let bodySize = 86
    static let body = 88
  }

  /// A message of each kind with records, in three variants of its sender's durability.
  private static let messages = GoldenDatagramsTests.messages.flatMap { _, message in
    var inMemory = message
    inMemory.rumours = GoldenDatagramsTests.records
    inMemory.paddedSize = 0
    var storing = inMemory
    storing.sender.durability = .storing
    var withStoredGeneration = storing
    withStoredGeneration.sender.storedGeneration = 5
    return [inMemory, storing, withStoredGeneration]
  }

  /// Encodes a message, changes its bytes, and corrects the checksum.
  private static func encode(_ message: Message, changing change: (inout [UInt8]) -> Void) -> [UInt8] {
    var bytes = Array(Wire.encode(message, cluster: cluster).dropLast(Wire.checksumSize))
    change(&bytes)
    return bytes + Checksum.crc32c(bytes[...]).bigEndianBytes
  }

  /// Decodes a message after a change of its bytes.
  private static func decode(_ message: Message, changing change: (inout [UInt8]) -> Void) -> Result<
    Message, DecodeError
  > {
    let bytes = encode(message, changing: change)
    return Result { () throws(DecodeError) in try Wire.decode(bytes, cluster: cluster) }
  }

  /// The offset of a record's first byte, which holds the length of the rest.
  private static func offset(ofRecord index: Int, in message: Message) -> Int {
    // A message's size excludes its records, which come just before the checksum.
    var offset = Wire.size(of: message) - Wire.checksumSize
    for record in message.rumours.prefix(index) { offset += Wire.size(of: record) }
    return offset
  }

  /// Sets single bits in the byte at `offset`. Expects that the unused ones are ignored, and the critical ones refused.
  private static func expectFlagRules(at offset: Int, unusedBits: [Int], in message: Message) {
    for bit in unusedBits {
      let result = decode(message) { $0[offset] |= 1 << bit }
      #expect(result == .success(message), "bit \(bit) at \(offset)")
    }
    for bit in criticalBits {
      let result = decode(message) { $0[offset] |= 1 << bit }
      #expect(result == unsupported, "bit \(bit) at \(offset)")
    }
  }

  @Test(arguments: [
    (offset: Offset.headerFlags, unusedBits: [2, 3, 4, 5]),
    (offset: Wire.flagsOffset, unusedBits: []),
    (offset: Offset.moreFlags, unusedBits: []),
    (offset: Offset.bodySize, unusedBits: []),
  ])
  func `unknown flags are ignored, and critical ones refused`(offset: Int, unusedBits: [Int]) {
    for message in Self.messages { Self.expectFlagRules(at: offset, unusedBits: unusedBits, in: message) }
  }

  @Test func `a flag in the header says that the fields which 0.1.0 lacks are valid`() {
    let flag: UInt8 = 0b10
    for var message in Self.messages {
      var withoutFields = message
      withoutFields.age = .unknown
      withoutFields.clock = 0
      message.provenance = Provenance(identity: .max, isWrittenAlone: true)
      message.sender.hasSilentSeed = true

      #expect(Wire.encode(message, cluster: Self.cluster)[Offset.headerFlags] & flag == flag)
      #expect(Self.decode(message) { $0[Offset.headerFlags] &= ~flag } == .success(withoutFields))
    }
  }

  @Test func `without that flag, no byte in those fields is taken for a critical flag`() {
    let result = Self.decode(Peer(1).message(.gossip)) {
      $0[Offset.headerFlags] = 0
      $0[Offset.moreFlags] = 0xFF
    }

    #expect(result == .success(Peer(1).message(.gossip)))
  }

  @Test func `a join's referral follows the fields that 0.1.0 reads`() throws {
    var plain = Peer(1).message(.join)
    plain.sender.durability = .storing
    plain.sender.storedGeneration = 7
    var join = plain
    join.referral = Message.Referral(isToSeed: true, knownNode: 0xA1A2_A3A4)

    let bytes = Wire.encode(join, cluster: Self.cluster)

    #expect(bytes[Offset.moreFlags] == 0b11000)
    #expect(bytes.dropLast(Wire.checksumSize).suffix(5) == [0xA1, 0xA2, 0xA3, 0xA4, 0])
    #expect(try Wire.decode(bytes, cluster: Self.cluster) == join)
    #expect(Self.decode(join) { $0[Offset.headerFlags] = 0 } == .success(plain))
  }

  @Test(arguments: [0, 0xA1] as [UInt32]) func `a referral follows a challenge, and may be zero`(node: UInt32) throws {
    var join = Peer(1).message(.join)
    join.challenge = .max
    join.referral = Message.Referral(isToSeed: false, knownNode: node)

    let bytes = Wire.encode(join, cluster: Self.cluster)

    #expect(Array(bytes.dropLast(Wire.checksumSize).suffix(5)) == node.bigEndianBytes + [0])
    #expect(try Wire.decode(bytes, cluster: Self.cluster) == join)
  }

  @Test(arguments: [(0x0102, [0, 0, 0, 1, 0x81, 2, 0]), (nil, [0, 0, 0, 1, 0])] as [(Int?, [UInt8])])
  func `an ack's count follows the fields that 0.1.0 reads, unless it is withheld`(count: Int?, tail: [UInt8]) throws {
    var plain = Peer(1).message(.ack)
    plain.alarms = AlarmSet(rawValue: 1)
    var ack = plain
    ack.nodeCount = count.map { NodeCount(active: $0 - 1, missing: 1) }

    let bytes = Wire.encode(ack, cluster: Self.cluster)

    #expect(bytes[Offset.moreFlags] == 0b100000)
    #expect(bytes.count == Wire.size(of: ack))
    #expect(Array(bytes.dropLast(Wire.checksumSize).suffix(tail.count)) == tail)
    #expect(try Wire.decode(bytes, cluster: Self.cluster) == ack)
    #expect(Self.decode(ack) { $0[Offset.headerFlags] = 0 } == .success(plain))
  }

  @Test func `only a join must have the referral that its flag announces`() {
    for message in Self.messages {
      let result = Self.decode(message) { $0[Offset.moreFlags] |= Wire.referralFlag }
      #expect(result == (message.body == .join ? Self.malformed : .success(message)))
    }
  }

  @Test(arguments: 0..<8 as Range<UInt8>)
  func `the identity, the age, the clock and their flags have their places`(flags: UInt8) throws {
    var message = Peer(1).message(.gossip)
    message.age = StampAge(duration: .microseconds(0x1112_1314_1516), isKnown: flags & 1 != 0)
    message.provenance = Provenance(identity: 0xA1A2_A3A4, isWrittenAlone: flags & 2 != 0)
    message.sender.hasSilentSeed = flags & 4 != 0
    message.clock = 0x21_2223_2425_2627
    let expected: [UInt8] = [
      0xA1, 0xA2, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, flags, 0x21, 0x22, 0x23, 0x24, 0x25, 0x26, 0x27,
    ]

    let bytes = Wire.encode(message, cluster: Self.cluster)

    #expect(Array(bytes[Offset.words..<Offset.words + 16]) == expected)
    #expect(Array(bytes[Offset.identityLow..<Offset.identityLow + 2]) == [0xA3, 0xA4])
    #expect(try Wire.decode(bytes, cluster: Self.cluster) == message)
  }

  /// Such a value must neither wrap around, nor spill into the identity or the flags.
  @Test(arguments: [0, 1, 1 << 58] as [UInt64])
  func `an age or a clock beyond its field is sent as the greatest that fits`(excess: UInt64) throws {
    var greatest = Peer(1).message(.gossip)
    greatest.age = .atLeast(.microseconds(0xFFFF_FFFF_FFFF))
    greatest.clock = 0xFF_FFFF_FFFF_FFFF
    var message = greatest
    message.age.duration += .microseconds(excess)
    message.clock += excess

    let bytes = Wire.encode(message, cluster: Self.cluster)

    #expect(try Wire.decode(bytes, cluster: Self.cluster) == greatest)
  }

  @Test func `an absurd age is capped, so that it does not wrap around as it grows`() {
    var fixture = NodeFixture.settled(peers: 1)
    let bytes = Self.encode(Peer(1).holding(fixture.stamp(1)).message(.gossip)) {
      $0.replaceSubrange(Offset.age..<Offset.moreFlags, with: repeatElement(0xFF, count: 6))
      $0[Offset.moreFlags] = Wire.knownAgeFlag
    }

    _ = fixture.handle(.received(bytes, from: Peer(1).address))
    fixture.advance(by: .seconds(1))

    #expect(fixture.ack?.age == .known(.microseconds(0xFFFF_FFFF_FFFF)))
  }

  @Test(arguments: [0, 1 << 47, 1 << 55, 1 << 56 - 1, .max] as [UInt64])
  func `no age and no clock crashes a node, or leaves it unwritable`(word: UInt64) throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    let ping = try fixture.advance(untilSent: .ping, within: .seconds(5))
    let ack = Peer(1).holding(fixture.stamp(1, in: .seconds(60))).message(.ack, nonce: ping.message.nonce)
    let bytes = Self.encode(ack) {
      $0.replaceSubrange(Offset.words..<Offset.words + 16, with: word.bigEndianBytes + word.bigEndianBytes)
      // A critical flag would only get the datagram dropped.
      $0[Offset.moreFlags] &= Wire.knownAgeFlag
    }

    _ = fixture.handle(.received(bytes, from: Peer(1).address))
    #expect(fixture.node.stamp == ack.stamp)
    fixture.advance(by: .seconds(1))
    #expect(fixture.ack != nil)

    #expect(fixture.requestSet(0).published.map(\.value) == [0])
  }

  @Test(arguments: [
    (kind: Message.Kind.pull, unusedBits: [4, 5]),
    (kind: .page, unusedBits: [1, 2, 3, 4, 5]),
  ])
  func `unknown flags in a body are ignored, and critical ones refused`(kind: Message.Kind, unusedBits: [Int]) {
    for message in Self.messages where message.body.kind == kind {
      Self.expectFlagRules(at: Offset.body, unusedBits: unusedBits, in: message)
    }
  }

  @Test func `an unknown kind is read as gossip, and a critical one is refused`() {
    let firstCriticalKind: UInt8 = 128
    let unknownKinds = (UInt8.min...UInt8.max).filter { Message.Kind(rawValue: $0) == nil }
    for message in Self.messages {
      var gossip = message
      gossip.body = .gossip
      // The stored generation follows the body, so it cannot be found if the body is unknown.
      gossip.sender.storedGeneration = nil

      for kind in unknownKinds {
        let expected = kind < firstCriticalKind ? .success(gossip) : Self.unsupported
        let result = Self.decode(message) { $0[Wire.kindOffset] = kind }
        #expect(result == expected, "\(kind)")
      }
    }
  }

  /// The message with each combination of the optional fields that follow a body.
  private static func withOptionalFields(_ message: Message) -> [Message] {
    var variant = message
    variant.sender.durability = .storing
    variant.paddedSize = 0
    var variants: [Message] = []
    for stored: UInt64? in [nil, 5] {
      for challenge: UInt64? in [nil, 0, 7] {
        variant.sender.storedGeneration = stored
        variant.challenge = challenge
        variants.append(variant)
      }
    }
    return variants
  }

  /// Appends `extra` to the body of an encoded message, and updates the body's size.
  private static func extendBody(of message: Message, in bytes: inout [UInt8], by extra: [UInt8]) {
    var sizeOffset = Wire.addressOffset + Wire.size(of: message.sender.address)
    if message.stamp.timer != nil { sizeOffset += Wire.timerSize + Wire.durationSize }
    let bodyStart = sizeOffset + Wire.bodyLengthSize
    var sizeAndFlags = UInt16(bigEndianBytes: bytes[sizeOffset..<bodyStart])
    let bodyEnd = bodyStart + Int(sizeAndFlags & Wire.bodySizeMask)

    bytes.insert(contentsOf: extra, at: bodyEnd)
    sizeAndFlags += UInt16(extra.count)
    bytes.replaceSubrange(sizeOffset..<bodyStart, with: sizeAndFlags.bigEndianBytes)
  }

  @Test(arguments: [0, 0xAB] as [UInt8])
  func `any number of extra bytes in a body is ignored`(filler: UInt8) {
    let messages = GoldenDatagramsTests.all.map(\.message).flatMap(Self.withOptionalFields)
    // Skip the ack that withholds its alarms (nil): extra bytes would be read as alarms, so no version may add any.
    for message in messages where message.alarms != nil {
      let room = Wire.maximumSize - Wire.encode(message, cluster: Self.cluster).count
      let misreadCounts = (1...room).filter { count in
        let extra = Array(repeating: filler, count: count)
        let result = Self.decode(message) { Self.extendBody(of: message, in: &$0, by: extra) }
        return result != .success(message)
      }
      #expect(misreadCounts == [], "\(message)")
    }
  }

  @Test func `a field that is announced and missing makes a datagram malformed`() throws {
    let ack = try #require(Self.messages.first { $0.body == .ack })
    let challengeFlag: UInt8 = 0b0000_1000
    let alarmsFlag: UInt8 = 0b0001_0000
    let storedGenerationFlags: UInt8 = 0b0001_1000

    let withoutChallenge = Self.decode(ack) { $0[Offset.bodySize] |= challengeFlag }
    let withoutStoredGeneration = Self.decode(ack) { $0[Wire.flagsOffset] |= storedGenerationFlags }
    let withHalfOfAlarms = Self.decode(ack) { bytes in
      let half: [UInt8] = [0, 1]
      bytes[Offset.bodySize] = alarmsFlag
      bytes[Offset.bodySize + 1] = UInt8(half.count)
      bytes.insert(contentsOf: half, at: Offset.body)
    }

    #expect(withoutChallenge == Self.malformed)
    #expect(withoutStoredGeneration == Self.malformed)
    #expect(withHalfOfAlarms == Self.malformed)
  }

  @Test func `a notice with an unknown reason is read as gossip`() throws {
    let notice = try #require(Self.messages.first { $0.body.kind == .notice })
    var gossip = notice
    gossip.body = .gossip
    let unknownReason: UInt8 = 3

    let result = Self.decode(notice) { $0[Offset.body] = unknownReason }

    #expect(result == .success(gossip))
  }

  @Test func `any number of extra bytes in a record is ignored`() {
    for message in Self.messages {
      let roomInDatagram = Wire.maximumSize - Wire.encode(message, cluster: Self.cluster).count
      for (index, record) in message.rumours.enumerated() {
        let lengthOffset = Self.offset(ofRecord: index, in: message)
        let recordEnd = lengthOffset + Wire.size(of: record)
        let length = Wire.size(of: record) - Wire.recordLengthSize
        let room = min(Int(UInt8.max) - length, roomInDatagram)

        let misreadCounts = (1...room).filter { count in
          let result = Self.decode(message) { bytes in
            bytes.insert(contentsOf: Array(repeating: 0xAB, count: count), at: recordEnd)
            bytes[lengthOffset] = UInt8(length + count)
          }
          return result != .success(message)
        }
        #expect(misreadCounts == [], "record \(index)")
      }
    }
  }

  @Test func `a record that we cannot understand is skipped, and the others are read`() throws {
    let message = try #require(Self.messages.first { $0.body.kind == .ack })
    var withoutFirstRecord = message
    withoutFirstRecord.rumours.removeFirst()
    let lengthOffset = Self.offset(ofRecord: 0, in: message)
    let addressOffset = lengthOffset + Wire.recordLengthSize
    let stateOffset = addressOffset + Wire.ipv4AddressSize + Wire.incarnationSize

    let unknownFamily: UInt8 = 9
    let withUnknownFamily = Self.decode(message) { $0[addressOffset] = unknownFamily }
    #expect(withUnknownFamily == .success(withoutFirstRecord))

    let withEmptyRecord = Self.decode(message) { bytes in
      bytes.removeSubrange(addressOffset..<Self.offset(ofRecord: 1, in: message))
      bytes[lengthOffset] = 0
    }
    #expect(withEmptyRecord == .success(withoutFirstRecord))

    for bit in Self.criticalBits {
      let result = Self.decode(message) { $0[stateOffset] |= 1 << bit }
      #expect(result == .success(withoutFirstRecord))
    }
    let unusedBit = 5
    let withUnusedBit = Self.decode(message) { $0[stateOffset] |= 1 << unusedBit }
    #expect(withUnusedBit == .success(message))
  }

  @Test func `bytes after the records are read as padding, whatever they are`() {
    for message in Self.messages {
      let size = Wire.encode(message, cluster: Self.cluster).count
      for count in 1...64 {
        var padded = message
        padded.paddedSize = size + count
        let result = Self.decode(message) { $0 += Array(repeating: 0xCD, count: count) }
        #expect(result == .success(padded), "\(message.body.kind)")
      }
    }
  }

  @Test func `a datagram states the highest version that its sender understands`() {
    for message in Self.messages {
      let bytes = Wire.encode(message, cluster: Self.cluster)
      #expect(bytes[Wire.highestVersionOffset] == Wire.version)

      let result = Self.decode(message) { $0[Wire.highestVersionOffset] = 9 }
      #expect(result == .success(message))
    }
  }

  /// A member of a later version may send such a datagram. Kinds from 128 on are critical.
  @Test func `a member's datagram of unknown kind delivers its stamp and news, and is not dropped`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    var peer = Peer(1)
    peer.stamp = Stamp(generation: 9, value: 99)
    let message = peer.message(.ping(target: Peer(0).address), nonce: 77, rumours: [Peer(2).record()])
    let ofUnknownKind = Self.encode(message) { $0[Wire.kindOffset] = 100 }

    let effects = fixture.handle(.received(ofUnknownKind, from: Peer(1).address))
    #expect(fixture.node.stamp == Stamp(generation: 9, value: 99))
    #expect(effects.sent(.ping, to: Peer(2).address).count == 1, "the node verifies the rumour")
    #expect(DropReason.allCases.allSatisfy { fixture.node.outbox.counters.dropCount($0) == 0 })

    let ofCriticalKind = Self.encode(message) { $0[Wire.kindOffset] = 200 }
    _ = fixture.handle(.received(ofCriticalKind, from: Peer(1).address))
    #expect(fixture.node.outbox.counters.dropCount(.unsupported) == 1)
  }
}
