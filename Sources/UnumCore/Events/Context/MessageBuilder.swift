// Fills a datagram within its size limit: first any accusation of the receiver, then the records that the datagram is
// meant to carry, then as many rumours as fit, and padding if it is a request.

/// A message that is being filled, and the room that is left in it.
struct MessageBuilder {
  private(set) var message: Message
  /// How many more bytes of records fit.
  private(set) var room: Int

  /// Starts from `envelope`, the message without records; nil if even that exceeds the datagram's limit.
  /// - Parameter gossipSizeLimit: the largest datagram that paths are believed to carry, in bytes (see `PathMTU`).
  @inline(__always)
  init?(_ datagram: Outgoing, from envelope: consuming Message, gossipSizeLimit: @autoclosure () -> Int) {
    let envelopeSize = Wire.size(of: envelope)
    let defaultLimit =
      switch datagram.body {
      // Only gossip may use a size that some paths drop. Losing it does little harm, because other members get it too.
      case .gossip, .directMail: gossipSizeLimit()
      // An unverified peer can cause a notice or a minimal ping with a short datagram. To prevent amplification, these
      // carry no records.
      case .notice: envelopeSize
      case .ping where datagram.expectedRecordSize == 0: envelopeSize
      case .ping, .ack, .misdirected, .join, .pingRequest, .indirectAck, .nack, .pull, .page, .consensus:
        Wire.safePlainSize
      }
    // A response's limit is the size of its request. We cap it, because a later version may send larger requests than
    // we can encode.
    let limit = min(datagram.limit ?? defaultLimit, Wire.maximumPlainSize)
    guard envelopeSize <= limit else { return nil }
    message = envelope
    room = limit - envelopeSize
    // A request is padded to the size of its response, to prevent amplification.
    if case .pull = datagram.body { message.paddedSize = limit }
    if datagram.introducesUs { message.paddedSize = Wire.introductionSize }
    if let recordSize = datagram.expectedRecordSize {
      message.paddedSize = Wire.emptyMessageSize(from: datagram.destination) + recordSize
    }
  }

  /// Adds the accusation of the receiver, our own record for an introduction, and the datagram's records, if they fit.
  @inline(__always)
  mutating func addRecords(of datagram: Outgoing, accusation: Record?, own ownRecord: @autoclosure () -> Record) {
    if let accusation { add(accusation, unlessEqualTo: nil) }
    if datagram.introducesUs { add(ownRecord(), unlessEqualTo: accusation) }
    for record in datagram.priorityRecords { add(record, unlessEqualTo: accusation) }
  }

  /// Adds rumours that were chosen to fit into `room`. Nothing can be added after them.
  mutating func addRumours(_ records: [Record]) {
    // Most datagrams have no rumours, and appending nothing is not free.
    if !records.isEmpty { message.rumours += records }
    room = 0
  }

  private mutating func add(_ record: Record, unlessEqualTo accusation: Record?) {
    let size = Wire.size(of: record)
    guard size <= room, record != accusation else { return }
    room -= size
    message.rumours.append(record)
  }
}
