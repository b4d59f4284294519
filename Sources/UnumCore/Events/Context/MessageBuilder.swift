// Fills a datagram: how large it may be, which records go in first, and how much padding it needs.
//
// The receiver gets first what it most needs to know: any accusation against it, then the records that the datagram is
// for, then as much other news as fits.

/// A message that is being filled, and the room that is left in it.
struct MessageBuilder {
  private(set) var message: Message
  /// How many more bytes of records fit.
  private(set) var room: Int

  /// Returns nil if the datagram's limit leaves no room even for the envelope.
  /// - Parameters:
  ///   - envelope: the message without records.
  ///   - newsLimit: the largest datagram that paths are believed to carry, in bytes (see `PathSize`).
  @inline(__always)
  init?(_ datagram: Outgoing, from envelope: consuming Message, newsLimit: @autoclosure () -> Int) {
    let size = Wire.size(of: envelope)
    let usual =
      switch datagram.body {
      // Only news is repeated to others, and so may be lost.
      case .gossip, .directMail: newsLimit()
      // Anti-amplification: no records in a notice, or in a ping that an unverified peer caused with a short datagram.
      case .notice: size
      case .ping: datagram.expectedRecord == 0 ? size : Wire.safePlainSize
      case .ack, .misdirected, .join, .pingRequest, .indirectAck, .nack, .pull, .page, .consensus: Wire.safePlainSize
      }
    // An answer may be as long as its request, and a later version's requests may be longer than our datagrams can be.
    let limit = min(datagram.limit ?? usual, Wire.maximumPlainSize)
    guard size <= limit else { return nil }
    message = envelope
    room = limit - size
    // A request is padded to the size of its answer, to prevent amplification.
    if case .pull = datagram.body { message.paddedSize = limit }
    if datagram.introducesUs { message.paddedSize = Wire.introductionSize }
    if let record = datagram.expectedRecord {
      message.paddedSize = Wire.answerSize(from: datagram.destination) + record
    }
  }

  /// Adds the records that the datagram is meant to carry, most important first, and leaves out those that do not fit.
  /// - Parameters:
  ///   - accusation: the record that we hold against the receiver (Lifeguard's "buddy system", section IV.C).
  ///   - own: our own record, for an introduction.
  @inline(__always)
  mutating func addRecords(of datagram: Outgoing, accusation: Record?, own: @autoclosure () -> Record) {
    if let accusation { add(accusation, unless: nil) }
    if datagram.introducesUs { add(own(), unless: accusation) }
    for record in datagram.first { add(record, unless: accusation) }
  }

  /// Adds rumours that were chosen to fit into `room`. Nothing can be added after them.
  mutating func addNews(_ records: [Record]) {
    // Most datagrams have no news, and appending nothing is not free.
    if !records.isEmpty { message.rumours += records }
    room = 0
  }

  private mutating func add(_ record: Record, unless accusation: Record?) {
    let size = Wire.size(of: record)
    guard size <= room, record != accusation else { return }
    room -= size
    message.rumours.append(record)
  }
}
