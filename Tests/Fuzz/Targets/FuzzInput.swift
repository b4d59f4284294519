// Turns bytes of the fuzzer into decisions: which member, which kind of message, how much later.
//
// The fuzzer changes bytes without knowing what they mean, so each decision takes a small, fixed number of them. Bytes
// beyond the end read as zero, so any prefix of an input is an input. Values that the code compares against (a clock, a
// ceiling, a power of two) are choices, because eight random bytes would never hit them.
//
// Keep the order and the meaning of all reads, here and in the targets. The inputs in the corpus depend on them.

@testable import UnumCore

struct FuzzInput {
  private var bytes: ArraySlice<UInt8>

  init(_ bytes: [UInt8]) { self.bytes = bytes[...] }

  var isEmpty: Bool { bytes.isEmpty }

  mutating func byte() -> UInt8 { bytes.popFirst() ?? 0 }

  mutating func flag() -> Bool { byte().isSet(0) }

  /// True for this many of a byte's 256 values, starting with zero.
  mutating func chance(in256 count: UInt8) -> Bool { byte() < count }

  mutating func below(_ bound: Int) -> Int { Int(byte()) % bound }

  mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[below(choices.count)] }

  mutating func integer<Integer: FixedWidthInteger>(_ type: Integer.Type = Integer.self) -> Integer {
    var value: Integer = 0
    for _ in 0..<Integer.bitWidth / 8 { value = (value << 8) | Integer(truncatingIfNeeded: byte()) }
    return value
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
  /// The cookie of the members that the fuzzer plays.
  static let cookie: UInt64 = 0xC00C1E
  /// The wall clock at the start, in microseconds: shortly after `Settings.released`.
  static let wall: UInt64 = 1_795_300_000_000_000

  /// A generation or an incarnation: near a limit that the code compares against, or anything. Some limits, the
  /// ceilings, follow from the wall clock, which `clock` gives in microseconds.
  mutating func number(near clock: UInt64) -> UInt64 {
    let ceiling = GenerationCeiling(wall: clock, released: Settings().released)
    switch below(12) {
    case 0: return 0
    case 1...4: return clock &+ UInt64(byte())
    case 5: return clock &- UInt64(byte())
    case 6: return number(around: ceiling.forUnverifiedPeers)
    case 7: return number(around: ceiling.forMembers)
    case 8: return Stamp.maximumGeneration - 1 + UInt64(below(3))
    case 9: return number(around: Wire.maximumIncarnation)
    case 10: return UInt64(byte())
    default: return integer()
    }
  }

  /// From two below the limit to one above it.
  private mutating func number(around limit: UInt64) -> UInt64 { limit &- 2 &+ UInt64(below(4)) }

  mutating func stamp(near clock: UInt64) -> Stamp {
    let generation = flag() ? UInt64(byte()) : number(near: clock)
    let value = flag() ? Int64(byte()) : integer()
    // One positive value in four has a timer. The timer is derived from the value, so that it consumes no input.
    let hasTimer = value % 4 == 3
    guard hasTimer else { return Stamp(generation: generation, value: value) }
    let timer = Stamp.Timer(duration: .seconds(1 + value % 8), then: value / 4)
    return Stamp(generation: generation, value: value, timer: timer)
  }

  /// A stamp that a datagram can carry, though a decoder may refuse it. On the wire, a generation's highest bit says
  /// that a timer follows.
  mutating func encodableStamp(near clock: UInt64) -> Stamp {
    let any = stamp(near: clock)
    return Stamp(generation: any.generation & ~Wire.timedBit, value: any.value, timer: any.timer)
  }

  /// A stamp's age and its sender's wall clock. They are unknown and unset, plausible, or anything.
  mutating func times(near clock: UInt64) -> (age: StampAge, clock: UInt64) {
    let bits = byte()
    guard bits.isSet(0) else { return (.unknown, 0) }
    let (anyAge, anyClock): (UInt64, UInt64) = (integer(), integer())
    // The encoder caps a greater age or clock, so that one would not survive a round trip.
    let age = bits.isSet(2) ? anyAge & Wire.maximumAge : anyAge % Self.plausibleSpan
    let reading = bits.isSet(3) ? anyClock : clock &+ anyClock % Self.plausibleSpan &- Self.plausibleSpan / 2
    return (StampAge(duration: .microseconds(age), isKnown: bits.isSet(1)), min(reading, Wire.maximumClock))
  }

  /// Four seconds in microseconds, so that ages and clocks fall on both sides of the limits of one and two seconds.
  private static let plausibleSpan: UInt64 = 4_000_000

  mutating func name() -> String {
    // The bound is above the limit of 64 bytes, so names of exactly that length are common.
    let bytes = take(below(80))
    return String(decoding: bytes.prefix(Wire.maximumNameLength), as: UTF8.self)
  }

  mutating func record(near clock: UInt64) -> Record {
    let bits = byte()
    var record = Record(
      address: address(),
      incarnation: number(near: clock),
      state: Record.State(rawValue: bits.field(0...1)) ?? .alive,
      name: Wire.truncated(name()),
      httpPort: bits.isSet(3) ? integer() : 8080)
    if bits.isSet(2) { record.accuser = address() }
    record.version = SoftwareVersion(0, bits.field(6...7), bits.field(4...5))
    // The size takes no input of its own, which would change the meaning of the corpus.
    if bits.isSet(4) { record.clusterSize = record.httpPort }
    return record
  }

  /// A message of any kind whose datagram is not longer than allowed.
  mutating func message(from sender: Address, nonce: UInt64?, near clock: UInt64) -> Message {
    let bits = byte()
    let incarnation = bits.isSet(2) ? number(near: clock) : FuzzInput.wall
    var message = Message(
      sender: Message.Sender(
        address: sender, incarnation: incarnation, isAuthoritative: !bits.isSet(0), wantsIntroduction: bits.isSet(1)),
      stamp: encodableStamp(near: clock),
      digest: bits.isSet(3) ? integer() : 0,
      nonce: nonce ?? integer(),
      body: body(near: clock))
    let isImpostor = bits.isSet(4)
    message.sender.cookie = isImpostor ? integer() : FuzzInput.cookie
    (message.age, message.clock) = times(near: clock)
    message.timeLeft = message.stamp.timer?.duration
    // These three take no input of their own either.
    message.provenance = Self.provenance(from: message.digest)
    message.sender.hasSilentSeed = message.digest & 8 != 0
    if message.body == .join, message.digest & 16 != 0 {
      message.referral = Message.Referral(isToSeed: message.digest & 32 != 0, knownNode: UInt32(message.digest >> 32))
    }
    if message.body == .ack { message.alarms = Self.alarms(from: bits.field(5...7)) }
    if message.body == .ack, message.digest & 16 != 0 {
      // Nothing may follow withheld alarms.
      message.nodeCount = message.alarms == nil ? nil : NodeCount(rawValue: UInt16(message.digest >> 48))
    }
    if message.digest & 32 != 0 {
      let mayStateProgress = message.body == .ack && message.alarms != nil && message.nodeCount != nil
      message.watches = mayStateProgress ? WatchProgress(nextGeneration: message.digest >> 8) : .unconfirmed
    }
    if message.body.kind == .ping { message.wantsStoredCopy = bits.isSet(5) }
    var room = Wire.maximumPlainSize - Wire.size(of: message)
    for _ in 0..<below(24) {
      let record = record(near: clock)
      room -= Wire.size(of: record)
      if room >= 0 { message.rumours.append(record) }
    }
    return message
  }

  /// No identity and no mark for zero. Otherwise one of three identities or none, and perhaps the mark.
  static func provenance(from number: UInt64) -> Provenance {
    let identities: [UInt32] = [0, 1, 0x8000_0002, .max]
    return Provenance(identity: identities[Int(number & 3)], isWrittenAlone: number & 4 != 0)
  }

  /// The three bits become bits 10 to 12 of the alarm set. If all three are set, the ack has no alarms field.
  private static func alarms(from bits: UInt8) -> AlarmSet? {
    guard bits != 0b111 else { return nil }
    return AlarmSet(rawValue: UInt32(bits) << 10)
  }

  private mutating func kind() -> Message.Kind {
    // The last kind, `consensus`, has its own range of bytes, so that it does not shift the others in the corpus.
    let choice = Int(byte())
    if choice >= 240 { return .consensus }
    let otherKinds = Message.Kind.allCases.dropLast()
    return otherKinds[choice % otherKinds.count]
  }

  private mutating func body(near clock: UInt64) -> Message.Body {
    switch kind() {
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

  /// The digests of a pull, one for each bucket of addresses. They repeat four multiples of one byte.
  mutating func buckets() -> [UInt64] {
    let pattern = byte()
    // A pull may halve the number of buckets up to three times.
    let halvings = pattern.field(6...7)
    let count = Wire.bucketCount >> halvings
    return (0..<count).map { bucket in UInt64(pattern) * UInt64(bucket % 4) }
  }
}

extension UInt8 {
  /// Bit 0 is the lowest.
  func isSet(_ bit: Int) -> Bool { (self >> bit) & 1 == 1 }

  /// The number that these bits form.
  func field(_ bits: ClosedRange<Int>) -> UInt8 {
    let mask: UInt8 = (1 << bits.count) - 1
    return (self >> bits.lowerBound) & mask
  }
}

extension Wire {
  /// The size of a message together with its rumours.
  static func totalSize(of message: Message) -> Int {
    let rumourSizes = message.rumours.map { size(of: $0) }
    return size(of: message) + rumourSizes.reduce(0, +)
  }

  /// A datagram of our cluster around these bytes. Its header and checksum are correct, or the fuzzer would never get
  /// past them.
  /// - Parameter hasTimes: false for a datagram of 0.1.0, which has no age and no clock.
  static func framed(_ body: some Collection<UInt8>, hasTimes: Bool = true) -> [UInt8] {
    let flags = hasTimes ? timesFlag : 0
    var bytes = [version, flags] + bigEndianBytes(of: FuzzInput.cluster)
    bytes += body
    return bytes + bigEndianBytes(of: Checksum.crc32c(bytes[...]))
  }

  private static func bigEndianBytes(of number: some FixedWidthInteger) -> [UInt8] {
    let shifts = stride(from: number.bitWidth - 8, through: 0, by: -8)
    return shifts.map { UInt8(truncatingIfNeeded: number >> $0) }
  }
}
