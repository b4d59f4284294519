// Fills a datagram: how large it may be, which records go in first, and how much padding it needs.
//
// The receiver gets first what it most needs to know: that it stands accused, then the records that the datagram is
// for, then as much other news as fits. Rejected: splitting what does not fit over several datagrams (an answer to a
// stranger would outgrow its request, and rumours ride on the next datagram anyway).

/// A message that is being filled, and the room that is left in it.
struct Draft {
  private(set) var message: Message
  /// How many more bytes of records fit.
  private(set) var room: Int

  /// Returns nil if the datagram's limit leaves no room even for the envelope.
  /// - Parameters:
  ///   - envelope: the message without records.
  ///   - newsLimit: the largest datagram that paths are believed to carry, in bytes (see `PathSize`).
  @inline(__always)
  init?(_ datagram: Outgoing, from envelope: consuming Message, newsLimit: @autoclosure () -> Int) {
    // Only news is repeated to others, and so may be lost.
    let isNews = datagram.body == .gossip || datagram.body == .directMail
    let usual = isNews ? newsLimit() : Wire.safePlainSize
    let size = Wire.size(of: envelope)
    // A stranger has paid for no records in a notice, or in a ping that it caused with a short datagram.
    let bare = datagram.expectedRecord == 0 || datagram.body.kind == .notice ? size : nil
    // An answer may be as long as its request, and a later version's requests may be longer than our datagrams can be.
    let limit = min(datagram.limit ?? bare ?? usual, Wire.maximumPlainSize)
    guard size <= limit else { return nil }
    (message, room) = (envelope, limit - size)
    // A request pays for its answer.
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
    message.rumours += records
    room = 0
  }

  private mutating func add(_ record: Record, unless accusation: Record?) {
    let size = Wire.size(of: record)
    guard size <= room, record != accusation else { return }
    room -= size
    message.rumours.append(record)
  }
}
