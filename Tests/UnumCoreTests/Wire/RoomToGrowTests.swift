// What a later version may add to a datagram, and what this version makes of it: it ignores what is not marked as
// critical, and reads the rest as if the addition were not there.

import Testing

@testable import UnumCore

struct RoomToGrowTests {
  private static let cluster = Hash.of("unum")
  private static let v4 = Address(ipv4: 0x0A00_0001, port: 7946)

  /// A datagram of each kind, with records, and the same from nodes whose stamp is on its way to their disk.
  private static let messages = GoldenDatagramsTests.messages.flatMap { _, message in
    var message = message
    message.rumours = GoldenDatagramsTests.records
    message.paddedSize = 0
    var (storing, telling) = (message, message)
    storing.sender.durability = .storing
    telling.sender.durability = .storing
    telling.sender.stored = .init(generation: 5, hash: 7)
    return [message, storing, telling]
  }

  // In datagrams of `v4`: where the number of bytes for the kind is, which stand behind it.
  private static let bodySize = 84
  private static let body = 86

  /// What is read from the datagram of a message after a change, with the checksum made good.
  private static func read(
    _ message: Message, _ change: (inout [UInt8]) -> Void
  ) -> Result<Message, DecodeError> {
    var bytes = Array(Wire.encode(message, cluster: cluster).dropLast(Wire.checksumSize))
    change(&bytes)
    bytes += Checksum.crc32c(bytes[...]).bigEndianBytes
    return Result { () throws(DecodeError) in try Wire.decode(bytes, cluster: cluster) }
  }

  /// Where each record begins, with the byte that says its size.
  private static func records(in message: Message) -> [Int] {
    var position = Wire.size(of: message) - Wire.checksumSize
    return message.rumours.map { record in
      defer { position += Wire.size(of: record) }
      return position
    }
  }

  @Test(arguments: [Wire.flagsOffset, 1])
  func `unknown flags are ignored, and critical ones refused`(offset: Int) {
    let known: UInt8 = offset == 1 ? 1 : 63
    for message in Self.messages {
      for bit in (0..<8).map({ UInt8(1) << $0 }) where bit & known == 0 {
        let read = Self.read(message) { $0[offset] |= bit }
        #expect(read == (bit < 64 ? .success(message) : .failure(DecodeError(.unsupported))), "\(bit)")
      }
    }
  }

  @Test func `an unknown kind is read as gossip, and a critical one is refused`() {
    for message in Self.messages {
      for kind in UInt8.min...UInt8.max where Message.Kind(rawValue: kind) == nil {
        var news = message
        news.body = .gossip
        // Nobody knows where it stands there.
        news.sender.stored = nil
        let read = Self.read(message) { $0[Wire.kindOffset] = kind }
        #expect(read == (kind < 128 ? .success(news) : .failure(DecodeError(.unsupported))), "\(kind)")
      }
    }
  }

  /// Every message that has a golden datagram, with each combination of the optional fields that follow a body.
  private static let withOptionalFields = GoldenDatagramsTests.all.flatMap { _, message in
    [nil, Message.StoredStamp(generation: 5, hash: 7)].flatMap { stored in
      [nil, 0, 7].map { (challenge: UInt64?) in
        var message = message
        (message.sender.durability, message.sender.stored) = (.storing, stored)
        (message.challenge, message.paddedSize) = (challenge, 0)
        return message
      }
    }
  }

  @Test(arguments: [0, 0xAB] as [UInt8])
  func `any number of extra bytes in a body is ignored`(filler: UInt8) {
    // No version adds bytes to the body of an ack that withholds its alarms.
    for message in Self.withOptionalFields where message.alarms != nil {
      let timer = message.stamp.timer == nil ? 0 : Wire.timerSize + 4
      let start = Wire.addressOffset + Wire.size(of: message.sender.address) + timer
      let room = Wire.maximumSize - Wire.encode(message, cluster: Self.cluster).count
      let misread = (1...room).filter { more in
        let read = Self.read(message) { bytes in
          let word = UInt16(bytes[start]) << 8 | UInt16(bytes[start + 1])
          bytes.insert(contentsOf: Array(repeating: filler, count: more), at: start + 2 + Int(word & Wire.bodySizeMask))
          bytes.replaceSubrange(start..<start + 2, with: (word + UInt16(more)).bigEndianBytes)
        }
        return read != .success(message)
      }
      #expect(misread == [], "\(message)")
    }
  }

  @Test func `flags beside the size of a body are ignored, and critical ones refused`() {
    for message in Self.messages {
      for bit in [32, 64, 128] as [UInt8] {
        let read = Self.read(message) { $0[Self.bodySize] |= bit }
        #expect(read == (bit < 64 ? .success(message) : .failure(DecodeError(.unsupported))), "\(bit)")
      }
    }
  }

  @Test func `a field that is announced and missing makes a datagram malformed`() throws {
    let ack = try #require(Self.messages.first { $0.body == .ack })
    #expect(Self.read(ack) { $0[Self.bodySize] |= 8 } == .failure(DecodeError(.malformed)))
    let halfOfAlarms = Self.read(ack) { $0.replaceSubrange(Self.bodySize..<Self.body, with: [16, 2, 0, 1]) }
    #expect(halfOfAlarms == .failure(DecodeError(.malformed)))
    #expect(Self.read(ack) { $0[Wire.flagsOffset] |= 24 } == .failure(DecodeError(.malformed)))
  }

  @Test func `flags of a kind are ignored, and critical ones refused`() {
    for (message, known) in zip(Self.messages, Self.messages.map { $0.body.kind == .pull ? UInt8(15) : 1 })
    where [.pull, .page].contains(message.body.kind) {
      for bit in (0..<8).map({ UInt8(1) << $0 }) where bit & known == 0 {
        let read = Self.read(message) { $0[Self.body] |= bit }
        #expect(read == (bit < 64 ? .success(message) : .failure(DecodeError(.unsupported))), "\(bit)")
      }
    }
  }

  @Test func `a notice with an unknown reason is read as gossip`() throws {
    var message = try #require(Self.messages.first { $0.body.kind == .notice })
    let read = Self.read(message) { $0[Self.body] = 3 }
    message.body = .gossip
    #expect(read == .success(message))
  }

  @Test func `any number of extra bytes in a record is ignored`() {
    for message in Self.messages {
      for (index, start) in Self.records(in: message).enumerated() {
        let size = Wire.size(of: message.rumours[index]) - 1
        let room = Wire.maximumSize - Wire.encode(message, cluster: Self.cluster).count
        let misread = (1...min(255 - size, room)).filter { more in
          let read = Self.read(message) { bytes in
            bytes.insert(contentsOf: Array(repeating: 0xAB, count: more), at: start + 1 + size)
            bytes[start] = UInt8(size + more)
          }
          return read != .success(message)
        }
        #expect(misread == [], "record \(index)")
      }
    }
  }

  @Test func `a record that we cannot understand is skipped, and the others are read`() throws {
    let message = try #require(Self.messages.first { $0.body.kind == .ack })
    var without = message
    without.rumours.removeFirst()
    let start = Self.records(in: message)[0]
    let changes: [(inout [UInt8]) -> Void] = [
      { $0[start + 1] = 9 }, { $0[start + 16] |= 0x40 }, { $0[start + 16] |= 0x80 },
      { bytes in
        bytes.removeSubrange(start + 1...start + Int(bytes[start]))
        bytes[start] = 0
      },
    ]
    for change in changes { #expect(Self.read(message, change) == .success(without)) }
    for bit in 4...5 { #expect(Self.read(message) { $0[start + 16] |= 1 << bit } == .success(message)) }
  }

  @Test func `bytes after the records are ignored, whatever they are`() {
    for message in Self.messages {
      for more in 1...64 {
        let read = Self.read(message) { $0 += Array(repeating: 0xCD, count: more) }
        var expected = message
        expected.paddedSize = Wire.size(of: message) + message.rumours.reduce(0) { $0 + Wire.size(of: $1) } + more
        #expect(read == .success(expected), "\(message.body.kind)")
      }
    }
  }

  @Test func `a datagram states the highest version that its sender understands`() {
    for message in Self.messages {
      #expect(Wire.encode(message, cluster: Self.cluster)[Wire.highestVersionOffset] == Wire.version)
      var later = message
      later.sender.highestVersion = 9
      #expect(Self.read(message) { $0[Wire.highestVersionOffset] = 9 } == .success(later))
    }
  }

  /// It may come from a member of a later version, which may ask something that we cannot respond to.
  @Test func `a member's datagram of unknown kind delivers its stamp and news, and is not dropped`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    var peer = Peer(1)
    peer.stamp = Stamp(generation: 9, value: 99)
    let message = peer.message(.ping(target: Peer(0).address), nonce: 77, rumours: [Peer(2).record()])
    var bytes = Array(Wire.encode(message, cluster: NodeFixture.cluster).dropLast(Wire.checksumSize))
    bytes[Wire.kindOffset] = 100
    bytes += Checksum.crc32c(bytes[...]).bigEndianBytes
    let effects = fixture.handle(.received(bytes, from: Peer(1).address))
    #expect(fixture.node.stamp == Stamp(generation: 9, value: 99))
    #expect(effects.sent(.ping, to: Peer(2).address).count == 1)
    #expect(DropReason.allCases.allSatisfy { fixture.node.outbox.counters.dropCount($0) == 0 })
    // Marked as critical it brings nothing.
    bytes[Wire.kindOffset] = 200
    bytes.replaceSubrange(bytes.count - 4..<bytes.count, with: Checksum.crc32c(bytes.dropLast(4)).bigEndianBytes)
    _ = fixture.handle(.received(bytes, from: Peer(1).address))
    #expect(fixture.node.outbox.counters.dropCount(.unsupported) == 1)
  }
}
