// Turns bytes of the fuzzer into decisions: which member, which kind of message, how much later.
//
// The fuzzer changes bytes without knowing what they mean, so each decision takes a small, fixed number of them. Bytes
// beyond the end read as zero, so any prefix of an input is an input. Values that the code compares against (a clock, a
// ceiling, a power of two) are choices, because eight random bytes would never hit them.

@testable import UnumCore

struct FuzzInput {
  private var bytes: ArraySlice<UInt8>

  init(_ bytes: [UInt8]) { self.bytes = bytes[...] }

  var isEmpty: Bool { bytes.isEmpty }

  mutating func byte() -> UInt8 { bytes.popFirst() ?? 0 }

  mutating func flag() -> Bool { byte() & 1 == 1 }

  mutating func below(_ bound: Int) -> Int { Int(byte()) % bound }

  mutating func integer<Integer: FixedWidthInteger>(_ type: Integer.Type = Integer.self) -> Integer {
    (0..<Integer.bitWidth / 8).reduce(0) { value, _ in (value << 8) | Integer(truncatingIfNeeded: byte()) }
  }

  /// Up to this many of the remaining bytes.
  mutating func take(_ count: Int) -> [UInt8] {
    defer { bytes = bytes.dropFirst(count) }
    return Array(bytes.prefix(count))
  }

  /// Mostly one of the members that the fuzzer plays; otherwise the node itself, an IPv6 address, or anything.
  mutating func address() -> Address {
    let choice = byte()
    switch choice {
    case 0..<200: return FuzzInput.member(Int(choice % 8))
    case 200..<220: return FuzzInput.node
    case 220..<240: return Address(high: 0xFD00 << 48, low: UInt64(choice), port: 7946)
    case 240..<248: return Address(ipv4: integer(), port: integer())
    default: return Address(high: integer(), low: integer(), port: integer())
    }
  }

  /// The node under test.
  static let node = Address(ipv4: 0x0A00_0001, port: 7946)
  static func member(_ number: Int) -> Address { Address(ipv4: 0x0A00_0010 + UInt32(number), port: 7946) }
  static let cluster = Hash.of(Settings().cluster)
  /// What marks the datagrams of the members that the fuzzer plays.
  static let cookie: UInt64 = 0xC00C1E
  static let wall: UInt64 = 1_795_300_000_000_000

  /// A value near the limits that the code compares against, or anything.
  mutating func number(near clock: UInt64) -> UInt64 {
    let ceiling = GenerationCeiling(wall: clock, released: Settings().released)
    switch below(12) {
    case 0: return 0
    case 1...4: return clock &+ UInt64(byte())
    case 5: return clock &- UInt64(byte())
    case 6: return ceiling.forUnverifiedPeers &- 2 &+ UInt64(below(4))
    case 7: return ceiling.forMembers &- 2 &+ UInt64(below(4))
    case 8: return Stamp.maximumGeneration &- 1 &+ UInt64(below(3))
    case 9: return Wire.maximumIncarnation &- 2 &+ UInt64(below(4))
    case 10: return UInt64(byte())
    default: return integer()
    }
  }

  mutating func stamp(near clock: UInt64) -> Stamp {
    let generation = flag() ? UInt64(byte()) : number(near: clock)
    let value = flag() ? Int64(byte()) : integer()
    // The value decides, so that a timer takes no input of its own.
    let timer = value % 4 == 3 ? Stamp.Timer(duration: .seconds(1 + (value & 7)), then: value / 4) : nil
    return Stamp(generation: generation, value: value, timer: timer)
  }

  /// A stamp that a datagram can carry, though a decoder may refuse it. On the wire, a generation's highest bit says
  /// that a timer follows.
  mutating func encodableStamp(near clock: UInt64) -> Stamp {
    let any = stamp(near: clock)
    return Stamp(generation: any.generation & ~Wire.timedBit, value: any.value, timer: any.timer)
  }

  /// Unknown, or anything.
  mutating func lineage() -> Lineage { flag() ? Lineage(recent: integer(), older: integer()) : .unknown }

  mutating func name() -> String {
    String(decoding: take(below(80)).prefix(Wire.maximumNameLength), as: UTF8.self)
  }

  mutating func record(near clock: UInt64) -> Record {
    let bits = byte()
    var record = Record(
      address: address(), incarnation: number(near: clock), state: Record.State(rawValue: bits & 3) ?? .alive,
      name: Wire.truncated(name()), httpPort: bits & 8 == 0 ? 8080 : integer())
    if bits & 4 != 0 { record.accuser = address() }
    // From spare bits, so that the inputs of the corpus keep their meaning.
    record.version = SoftwareVersion(0, bits >> 6, bits >> 4 & 3)
    return record
  }

  /// A message of any kind whose datagram is not longer than allowed.
  mutating func message(from sender: Address, nonce: UInt64?, near clock: UInt64) -> Message {
    let bits = byte()
    var message = Message(
      sender: Message.Sender(
        address: sender, incarnation: bits & 4 == 0 ? FuzzInput.wall : number(near: clock),
        isAuthoritative: bits & 1 == 0,
        wantsIntroduction: bits & 2 != 0),
      stamp: encodableStamp(near: clock), digest: bits & 8 == 0 ? 0 : integer(), nonce: nonce ?? integer(),
      body: body(near: clock))
    // Most speak for themselves; some only pretend to.
    message.sender.cookie = bits & 16 == 0 ? FuzzInput.cookie : integer()
    message.lineage = lineage()
    message.timeLeft = message.stamp.timer?.duration
    if message.body == .ack { message.alarms = bits >> 5 == 7 ? nil : AlarmSet(rawValue: UInt32(bits >> 5) << 10) }
    var room = Wire.maximumPlainSize - Wire.size(of: message)
    for _ in 0..<below(24) {
      let record = record(near: clock)
      room -= Wire.size(of: record)
      if room >= 0 { message.rumours.append(record) }
    }
    return message
  }

  private mutating func body(near clock: UInt64) -> Message.Body {
    // The last kind has bytes of its own, so that it does not change what the others mean in the corpus.
    let (choice, kinds) = (Int(byte()), Message.Kind.allCases.dropLast())
    return switch choice < 240 ? kinds[choice % kinds.count] : .consensus {
    case .ping: .ping(target: address())
    case .ack: .ack
    case .misdirected: .misdirected
    case .join: .join
    case .pingRequest: .pingRequest(target: address(), deadline: integer())
    case .indirectAck: .indirectAck(target: address(), incarnation: number(near: clock))
    case .nack: .nack
    case .gossip: .gossip
    case .directMail: .directMail
    case .consensus: .consensus(consensus(near: clock))
    case .pull: .pull(after: flag() ? address() : nil, buckets: buckets())
    case .page: .page(more: flag())
    case .notice: .notice(flag() ? .taken : .unreachable)
    }
  }

  /// Digests, all alike or of alternating kinds, of all buckets or of folded ones.
  mutating func buckets() -> [UInt64] {
    let pattern = byte()
    return (0..<Wire.bucketCount >> (pattern >> 6)).map { UInt64(pattern) &* UInt64($0 & 3) }
  }
}

extension Wire {
  /// A datagram of our cluster around these bytes. Its header and checksum are correct, or the fuzzer would never get
  /// past them.
  static func framed(_ body: some Collection<UInt8>) -> [UInt8] {
    var bytes: [UInt8] = [version, 0]
    for shift in stride(from: 56, through: 0, by: -8) {
      bytes.append(UInt8(truncatingIfNeeded: FuzzInput.cluster >> UInt64(shift)))
    }
    bytes += body
    let checksum = Checksum.crc32c(bytes[...])
    for shift in stride(from: 24, through: 0, by: -8) {
      bytes.append(UInt8(truncatingIfNeeded: checksum >> UInt32(shift)))
    }
    return bytes
  }
}
