// The format on the wire: one datagram of each kind, byte by byte. Nodes of one version must understand each other,
// whichever is newer, so a change here is a change of the version, or a mistake.

import Testing

@testable import UnumCore

@Suite struct GoldenDatagramsTests {
  private static let v4 = Address(ipv4: 0x0A00_0001, port: 7946)
  private static let v6 = Address(high: 0xFD00_0000_0000_0000, low: 0x1234, port: 65_535)

  /// A message of this kind with a different value in each field.
  static func message(_ body: Message.Body, _ rumours: [Record] = [], paddedSize: Int = 0) -> Message {
    var message = Message(
      sender: .init(
        address: v4, incarnation: 0x0102_0304_0506_0708, isAuthoritative: true, wantsIntroduction: paddedSize > 0),
      stamp: Stamp(generation: 0x11, value: -2), digest: 0x2122_2324_2526_2728, nonce: 0x3132_3334_3536_3738,
      body: body,
      rumours: rumours)
    message.lineage = Lineage(recent: 0x4142_4344_4546_4748, older: 0x5152_5354_5556_5758)
    message.sender.cookie = 0x6162_6364_6566_6768
    message.paddedSize = paddedSize
    return message
  }

  static let records = [
    Record(address: v4, incarnation: 5, state: .suspect, name: "é", httpPort: 8080, accuser: v6),
    Record(address: v6, incarnation: 6, state: .left, name: "", httpPort: 0),
  ]

  /// The datagrams by name, as in the file.
  static let messages: [(name: String, message: Message)] = [
    ("ping", message(.ping(target: v6))), ("ack", message(.ack, records)), ("misdirected", message(.misdirected)),
    ("join", message(.join, paddedSize: 100)), ("ping_req", message(.pingRequest(target: v4, deadline: 250))),
    ("indirect_ack", message(.indirectAck(target: v4, incarnation: 7))), ("nack", message(.nack)),
    ("gossip", message(.gossip, [records[0]])),
    ("pull", message(.pull(after: v4, buckets: (0..<16).map { $0 }))), ("page", message(.page(more: true), records)),
    ("notice", message(.notice(.taken))), ("direct_mail", message(.directMail)),
    ("agreement", message(.agreement(.forwardingTokenWanted))),
  ]

  private static let golden: [(name: String, bytes: String)] = [
    (
      "ping",
      "0200f13d9f0db8d079f702010101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a001306fd00000000"
        + "0000000000000000001234ffff0080497c12"
    ),
    (
      "ack",
      "0200f13d9f0db8d079f702020101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a00000228040a0000"
        + "011f0a00000000000000050506fd000000000000000000000000001234ffff1f9002c3a91f06fd00000000000000"
        + "0000000000001234ffff000000000000000603000000c5bc4b7e"
    ),
    (
      "misdirected",
      "0200f13d9f0db8d079f702030101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a000000ef2ee35e"
    ),
    (
      "join",
      "0200f13d9f0db8d079f702040301020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a0000000000000000"
        + "00000000988ceeb6"
    ),
    (
      "ping_req",
      "0200f13d9f0db8d079f702050101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a0009040a0000011f"
        + "0a00fa000515ab8e"
    ),
    (
      "indirect_ack",
      "0200f13d9f0db8d079f702060101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a000f040a0000011f"
        + "0a0000000000000007009b478c86"
    ),
    (
      "nack",
      "0200f13d9f0db8d079f702070101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a0000005ce26d4f"
    ),
    (
      "gossip",
      "0200f13d9f0db8d079f702080101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a00000128040a0000"
        + "011f0a00000000000000050506fd000000000000000000000000001234ffff1f9002c3a947888a75"
    ),
    (
      "pull",
      "0200f13d9f0db8d079f702090101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a008807040a000001"
        + "1f0a0000000000000000000000000000000100000000000000020000000000000003000000000000000400000000"
        + "000000050000000000000006000000000000000700000000000000080000000000000009000000000000000a0000"
        + "00000000000b000000000000000c000000000000000d000000000000000e000000000000000f00784ba753"
    ),
    (
      "page",
      "0200f13d9f0db8d079f7020a0101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a0001010228040a00"
        + "00011f0a00000000000000050506fd000000000000000000000000001234ffff1f9002c3a91f06fd000000000000"
        + "000000000000001234ffff000000000000000603000000b6dd9320"
    ),
    (
      "notice",
      "0200f13d9f0db8d079f7020b0101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a00010200ed2adde3"
    ),
    (
      "direct_mail",
      "0200f13d9f0db8d079f7020c0101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a000000880f45d4"
    ),
    (
      "agreement",
      "0200f13d9f0db8d079f7020d0101020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a00010600306570ac"
    ),
  ]

  private static func hex(_ bytes: [UInt8]) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  @Test func `each kind of datagram encodes to its golden bytes, and decodes again`() throws {
    #expect(Self.messages.map(\.name) == Message.Kind.allCases.map(\.name))
    #expect(Self.golden.map(\.name) == Self.messages.map(\.name))
    for ((name, bytes), (_, message)) in zip(Self.golden, Self.messages) {
      let written = Wire.encode(message, cluster: Hash.of("unum"))
      #expect(Self.hex(written) == bytes, "\(name)")
      #expect(try Wire.decode(written, cluster: Hash.of("unum")) == message)
    }
  }

  /// The generation that the disk has follows what the kind carries.
  @Test func `a stamp on its way to the disk encodes to its golden bytes`() throws {
    var message = Self.message(.ping(target: Self.v4))
    message.sender.durability = .storing
    message.sender.storedGeneration = 0x71
    let written = Wire.encode(message, cluster: Hash.of("unum"))
    #expect(
      Self.hex(written)
        == "0200f13d9f0db8d079f702011901020304050607080000000000000011fffffffffffffffe414243444546474851"
        + "52535455565758212223242526272831323334353637386162636465666768040a0000011f0a000f040a0000011f0a"
        + "000000000000007100a5255984")
    #expect(try Wire.decode(written, cluster: Hash.of("unum")) == message)
    message.sender.storedHash = 0x7273
    let longer = Wire.encode(message, cluster: Hash.of("unum"))
    #expect(Self.hex(longer).dropLast(8).hasSuffix("0011040a0000011f0a0000000000000071727300"))
    #expect(try Wire.decode(longer, cluster: Hash.of("unum")) == message)
  }

  @Test func `the answer to another version encodes to its golden bytes`() {
    let answer = Header(cluster: Hash.of("unum")).answer(to: [3, 0] + Hash.of("unum").bigEndianBytes + [1, 2, 3])
    #expect(Self.hex(answer) == "0200f13d9f0db8d079f7a5ce8ea7cbf7d1d4")
  }

  @Test func `a peek agrees with the decoder, and finds nothing in a datagram that is too short`() {
    for (name, message) in Self.messages {
      for isAuthoritative in [true, false] {
        var message = message
        message.sender.isAuthoritative = isAuthoritative
        let bytes = Wire.encode(message, cluster: 1)
        let peek = Peek(bytes)
        #expect(peek?.kind == message.body.kind && peek?.isAuthoritative == isAuthoritative, "\(name)")
        #expect(peek?.incarnation == message.sender.incarnation)
        #expect(Peek(Array(bytes.prefix(20))) == nil)
      }
    }
    var unknown = [UInt8](repeating: 0, count: 84)
    unknown[Wire.kindOffset] = 200
    #expect(Peek(unknown)?.kind == nil && Peek(unknown) != nil)
    // One that ends with its sender's address.
    var shortest = [UInt8](repeating: 32, count: Wire.addressOffset + 19)
    shortest[Wire.addressOffset] = 6
    #expect(Peek(shortest)?.sender != nil && Peek(Array(shortest.dropLast()))?.sender == nil)
  }
}
