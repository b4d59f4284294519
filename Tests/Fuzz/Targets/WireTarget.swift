// The datagram's decoder and encoder alone.

@testable import UnumCore

/// The fuzz targets `decoder` and `roundtrip`.
enum WireTarget {
  /// Decodes any bytes, once as they are and once with a correct header and checksum. The decoder must refuse them by
  /// name, or they must be within every limit.
  static func runDecoder(_ bytes: [UInt8]) throws(BrokenRule) {
    for datagram in [bytes, Wire.framed(bytes)] {
      guard let message = try? Wire.decode(datagram, cluster: FuzzInput.cluster) else { continue }
      try checkLimits(message, size: datagram.count)
    }
  }

  private static func checkLimits(_ message: Message, size: Int) throws(BrokenRule) {
    try expect(size <= Wire.maximumSize, "\(size) bytes were decoded")
    try checkIncarnation(message.sender.incarnation)
    try checkAddress(message.sender.address)
    try expect(message.stamp.generation <= Stamp.maximumGeneration, "generation \(message.stamp.generation)")
    try expect(message.rumours.count * Wire.smallestRecord <= size, "\(message.rumours.count) records in \(size) bytes")
    try expect(message.paddedSize == 0 || message.paddedSize == size, "\(message.paddedSize) is not the size \(size)")
    switch message.body {
    case .ping(let target), .pingRequest(let target, _): try checkAddress(target)
    case .indirectAck(let target, let incarnation):
      try checkAddress(target)
      try checkIncarnation(incarnation)
    case .pull(let after, let buckets):
      if let after { try checkAddress(after) }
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
      try expect(record.identity != Seat.vacant && record.accepted <= record.promised, "\(record) was decoded")
      try checkLimits(record.state)
    case .submit(let identity, let batch):
      try expect(identity != Seat.vacant && batch.id != 0, "\(message) was decoded")
      try checkLimits(batch.operations)
    case .forward(let forward): try checkLimits(forward.operations)
    case .forwardingToken(_, let view, _): try expect(view.proposer ?? 0 < view.states.count, "\(view) was decoded")
    case .prepare, .poll, .pollResponse, .forwardingTokenWanted, .verdict: break
    }
  }

  /// A seat without a round would not be read back from the disk.
  private static func checkLimits(_ state: ConsensusState) throws(BrokenRule) {
    try expect((state.round == 0 ? [0] : VoterSet.sizes).contains(state.seats.count), "\(state) was decoded")
    try expect(state.seats.allSatisfy { 0 < $0.round && $0.round <= state.round }, "\(state) was decoded")
  }

  /// More would never fit into a voter's batch.
  private static func checkLimits(_ operations: [ConsensusOperation]) throws(BrokenRule) {
    try expect(Wire.size(of: operations) <= Wire.maximumBatchBytes, "\(operations.count) operations were decoded")
  }

  private static func checkAddress(_ address: Address) throws(BrokenRule) {
    try expect(address.isValidDestination, "\(address) was decoded, and nobody can be there")
  }

  private static func checkIncarnation(_ incarnation: UInt64) throws(BrokenRule) {
    try expect((1...Wire.maximumIncarnation).contains(incarnation), "incarnation \(incarnation)")
  }

  /// Each message has one encoding of ours: whatever encodes decodes to the same message, and has the computed length.
  /// Whatever else decodes to it is a later version's, with something that we do not know, and is no shorter.
  static func runRoundTrip(_ bytes: [UInt8]) throws(BrokenRule) {
    let datagram = Wire.framed(bytes)
    if datagram.count <= Wire.maximumPlainSize, var message = try? Wire.decode(datagram, cluster: FuzzInput.cluster) {
      let again = Wire.encode(message, cluster: FuzzInput.cluster)
      // We never send more time left than the timer has. A receiver ignores more, because it only shortens its count.
      if let left = message.timeLeft, let timer = message.stamp.timer { message.timeLeft = min(left, timer.duration) }
      try expect(again.count <= datagram.count, "\(message) takes \(again.count) bytes, and took \(datagram.count)")
      try expect(
        (try? Wire.decode(again, cluster: FuzzInput.cluster)) == message, "\(message) changes when it is sent on")
    }
    var input = FuzzInput(bytes)
    let message = input.message(from: input.address(), nonce: nil, near: FuzzInput.wall)
    let encoded = Wire.encode(message, cluster: FuzzInput.cluster)
    let size = message.rumours.reduce(Wire.size(of: message)) { $0 + Wire.size(of: $1) }
    try expect(encoded.count == size, "\(encoded.count) bytes, computed as \(size)")
    do {
      let decoded = try Wire.decode(encoded, cluster: FuzzInput.cluster)
      try expect(decoded == message, "\(message) became \(decoded)")
    } catch let error as DecodeError {
      try expect(!isSound(message), "\(message) was refused as \(error.reason)")
    } catch let error as BrokenRule {
      throw error
    } catch {
      throw BrokenRule("\(error)")
    }
  }

  /// Whether a message has no field that the decoder must refuse.
  private static func isSound(_ message: Message) -> Bool {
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
  fileprivate static let smallestRecord = 20
}
