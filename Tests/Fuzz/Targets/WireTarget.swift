// The datagram's decoder and encoder alone.

@testable import UnumCore

/// The fuzz targets `decoder` and `roundtrip`.
enum WireTarget {
  /// Decodes any bytes, as they are and with each correct header and its checksum. The decoder must either throw,
  /// or return a message that is within every limit.
  static func runDecoder(_ bytes: [UInt8]) throws(BrokenRule) {
    for datagram in [bytes, Wire.framed(bytes), Wire.framed(bytes, hasTimes: false)] {
      guard let message = try? Wire.decode(datagram, cluster: FuzzInput.cluster) else { continue }
      try checkLimits(message, size: datagram.count)
    }
  }

  private static func checkLimits(_ message: Message, size: Int) throws(BrokenRule) {
    try expect(size <= Wire.maximumSize, "\(size) bytes were decoded")
    try checkIncarnation(message.sender.incarnation)
    try checkAddress(message.sender.address)
    try expect(message.stamp.generation <= Stamp.maximumGeneration, "generation \(message.stamp.generation)")
    let ages = Duration.zero ... .microseconds(Wire.maximumAge)
    try expect(ages.contains(message.age.duration), "an age of \(message.age.duration)")
    let minimumSize = message.rumours.count * Wire.smallestRecordSize
    try expect(minimumSize <= size, "\(message.rumours.count) records in \(size) bytes")
    if message.paddedSize != 0 {
      try expect(message.paddedSize == size, "\(message.paddedSize) is not the size \(size)")
    }
    switch message.body {
    case .ping(let target), .pingRequest(let target, _): try checkAddress(target)
    case .indirectAck(let target, let incarnation):
      try checkAddress(target)
      try checkIncarnation(incarnation)
    case .pull(let after, let buckets):
      if let after { try checkAddress(after) }
      // A pull may halve the 128 buckets up to three times.
      try expect([128, 64, 32, 16].contains(buckets.count), "\(buckets.count) buckets")
    case .consensus(let message): try checkLimits(message)
    case .ack, .misdirected, .join, .nack, .gossip, .directMail, .page, .notice: break
    }
    for record in message.rumours {
      try checkAddress(record.address)
      try checkIncarnation(record.incarnation)
      if let accuser = record.accuser { try checkAddress(accuser) }
      try expect(record.name.utf8.count <= Wire.maximumNameLength, "a name of \(record.name.utf8.count) bytes")
    }
  }

  private static func checkLimits(_ message: ConsensusMessage) throws(BrokenRule) {
    switch message {
    case .accept(_, let state), .commit(let state): try checkLimits(state)
    case .vote(let record):
      try expect(record.identity != Seat.vacant, "\(record) has no identity")
      try expect(record.accepted <= record.promised, "\(record) has accepted a ballot above its promise")
      try checkLimits(record.state)
    case .submit(let identity, let batch):
      try expect(identity != Seat.vacant, "\(message) has no identity")
      try expect(batch.id != 0, "\(message) has no batch ID")
      try checkLimits(batch.operations)
    case .forward(let forward): try checkLimits(forward.operations)
    case .forwardingToken(_, let view, _):
      try expect(!view.states.isEmpty, "\(view) has no voters")
      if let proposer = view.proposer { try expect(proposer < view.states.count, "\(view) has no such proposer") }
    case .prepare, .poll, .pollResponse, .forwardingTokenWanted, .verdict: break
    }
  }

  private static func checkLimits(_ state: ConsensusState) throws(BrokenRule) {
    let isBlank = state.round == 0
    let validSeatCounts = isBlank ? [0] : VoterSet.sizes
    try expect(validSeatCounts.contains(state.seats.count), "\(state) has a wrong number of seats")
    for seat in state.seats {
      // A seat without a round would not be read back from the disk.
      try expect(seat.round > 0, "\(state) has a seat without a round")
      try expect(seat.round <= state.round, "\(state) has a seat from a later round")
    }
  }

  /// The operations must fit into a voter's batch.
  private static func checkLimits(_ operations: [ConsensusOperation]) throws(BrokenRule) {
    try expect(Wire.size(of: operations) <= Wire.maximumBatchBytes, "\(operations.count) operations were decoded")
  }

  private static func checkAddress(_ address: Address) throws(BrokenRule) {
    try expect(address.isValidDestination, "\(address) was decoded, and nobody can be there")
  }

  private static func checkIncarnation(_ incarnation: UInt64) throws(BrokenRule) {
    try expect((1...Wire.maximumIncarnation).contains(incarnation), "incarnation \(incarnation)")
  }

  static func runRoundTrip(_ bytes: [UInt8]) throws(BrokenRule) {
    for hasTimes in [true, false] { try decodeThenEncode(Wire.framed(bytes, hasTimes: hasTimes)) }
    var input = FuzzInput(bytes)
    let message = input.message(from: input.address(), nonce: nil, near: FuzzInput.wall)
    try encodeThenDecode(message)
  }

  /// Encoding a decoded message keeps its meaning. The datagram may shrink, because we drop a later version's
  /// additions.
  private static func decodeThenEncode(_ datagram: [UInt8]) throws(BrokenRule) {
    guard datagram.count <= Wire.maximumPlainSize else { return }
    guard let message = try? Wire.decode(datagram, cluster: FuzzInput.cluster) else { return }
    let encoded = Wire.encode(message, cluster: FuzzInput.cluster)
    try expect(encoded.count <= datagram.count, "\(message) takes \(encoded.count) bytes, and took \(datagram.count)")

    var expected = message
    // The encoder caps the time left at the timer's duration. A receiver would ignore a greater time anyway.
    if let left = message.timeLeft, let timer = message.stamp.timer { expected.timeLeft = min(left, timer.duration) }
    let decoded = try? Wire.decode(encoded, cluster: FuzzInput.cluster)
    try expect(decoded == expected, "\(message) changes when it is sent on")
  }

  /// An encoded message has the computed size, and decodes to the same message unless it has an invalid field.
  private static func encodeThenDecode(_ message: Message) throws(BrokenRule) {
    let encoded = Wire.encode(message, cluster: FuzzInput.cluster)
    let size = Wire.totalSize(of: message)
    try expect(encoded.count == size, "\(encoded.count) bytes, computed as \(size)")

    let decoded: Message
    do {
      decoded = try Wire.decode(encoded, cluster: FuzzInput.cluster)
    } catch {
      try expect(!isValid(message), "\(message) was refused as \(error.reason)")
      return
    }
    try expect(decoded == message, "\(message) became \(decoded)")
  }

  /// Whether a message has no field that the decoder must refuse.
  private static func isValid(_ message: Message) -> Bool {
    var addresses = [message.sender.address]
    var incarnations = [message.sender.incarnation]
    switch message.body {
    case .ping(let target), .pingRequest(let target, _): addresses.append(target)
    case .indirectAck(let target, let incarnation):
      addresses.append(target)
      incarnations.append(incarnation)
    case .pull(let after, _): if let after { addresses.append(after) }
    case .ack, .misdirected, .join, .nack, .gossip, .directMail, .page, .notice, .consensus: break
    }
    for record in message.rumours {
      addresses.append(record.address)
      incarnations.append(record.incarnation)
      if let accuser = record.accuser { addresses.append(accuser) }
    }
    return addresses.allSatisfy(\.isValidDestination)
      && incarnations.allSatisfy((1...Wire.maximumIncarnation).contains)
      && message.stamp.generation <= Stamp.maximumGeneration
  }
}

extension Wire {
  /// A size, an IPv4 address and port, an incarnation, a state, an HTTP port and an empty name.
  fileprivate static let smallestRecordSize = 20
}
