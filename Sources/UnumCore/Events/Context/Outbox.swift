// What the parts of a node want done: effects, datagrams that are not assembled yet, and news for each other.
//
// What every datagram carries (stamp, digest, rumours, an accusation of the receiver) is added only when `Node` empties
// the outbox at the end of the event, so it is up to date.

/// A datagram before it is assembled.
struct Outgoing: Equatable, Sendable {
  var body: Message.Body
  var destination: Address
  /// The purpose of a request, which then gets a nonce; nil for answers and for datagrams that want none.
  var purpose: PendingRequests.Purpose?
  /// The nonce that an answer repeats, or 0. A request gets its own nonce when it is sent.
  var nonce: UInt64 = 0
  /// See `Message.challenge`.
  var challenge: UInt64?
  /// The member that the datagram is meant for, if not the destination. An accusation of that member goes first, so
  /// that it can refute at once (Lifeguard's "buddy system", section IV.C).
  var recipient: Address?
  /// The records to include before any rumours, most important first.
  var first: [Record] = []
  /// A size limit in place of the usual one, so that an unverified peer gets no more bytes than it sent.
  var limit: Int?
  /// Whether it carries our record, asks for the receiver's, and is padded to cover the receiver's requests.
  var introducesUs = false
  /// The largest record that we expect from the receiver, if we ask for it. The request is padded to fit that answer.
  var expectedRecord: Int?
  /// Whether it goes without piggybacked rumours and without a timed stamp: its size was fixed beforehand, or its
  /// receiver may not have verified us.
  var isBrief = false
}

extension Outgoing {
  /// The answer to a ping or a `join`, with these records, and ours if it asks for that; nil for any other message.
  init?(acknowledging message: Message, at destination: Address, with records: [Record] = [], _ context: Context) {
    switch message.body {
    case .ping(let target): body = target == context.ourselves ? .ack : .misdirected
    case .join: body = .ack
    default: return nil
    }
    self.destination = destination
    nonce = message.nonce
    recipient = message.sender.address
    first = message.sender.wantsIntroduction ? records + [context.ownRecord] : records
  }

  /// Sets `limit` to the size of this answer with the records and the challenge that fit into `room`, and returns it;
  /// nil if there is no room even without them.
  mutating func fit(into room: Int, from ourselves: Address, accusation: Record?) -> Int? {
    var size = Wire.answerSize(from: ourselves) + Wire.size(of: body)
    let room = min(room, Wire.maximumPlainSize)
    guard size <= room else { return nil }
    for record in (accusation.map { [$0] } ?? []) + first where size + Wire.size(of: record) <= room {
      size += Wire.size(of: record)
    }
    if size + Wire.challengeSize > room { challenge = nil }
    if challenge != nil { size += Wire.challengeSize }
    limit = size
    return size
  }
}

/// Effects, datagrams and news, each in order.
struct Outbox: Equatable, Sendable {
  var effects: [Effect] = []
  var datagrams: [Outgoing] = []
  var news: [News] = []
  /// The node's counters, which last from event to event.
  var counters = Counters()
  /// The presumed members that `allowPing` has allowed a ping to in the interval that ends at `pingedUntil`.
  private var pinged: [Address] = []
  private var pingedUntil = Instant(microseconds: 0)

  /// How often a presumed member may be pinged: eight tries within a client's deadline, at most 500 bytes a second.
  private static let presumedPingInterval: Duration = .milliseconds(250)

  mutating func send(_ datagram: Outgoing) { datagrams.append(datagram) }

  /// Sends a request to the process that is known by this address.
  mutating func ask(
    _ body: Message.Body, _ target: Address, for purpose: PendingRequests.Purpose, introducesUs: Bool = false
  ) {
    var request = Outgoing(body: body, destination: target, purpose: purpose)
    request.introducesUs = introducesUs
    request.isBrief = introducesUs || purpose == .verification
    send(request)
  }

  /// Asks these helpers to ping an address that does not answer us.
  mutating func ask(_ helpers: [Address], toPing target: Address, within timeout: Duration) {
    let deadline = UInt16(clamping: max(timeout.microseconds / 1000, 1))
    for helper in helpers { ask(.pingRequest(target: target, deadline: deadline), helper, for: .indirect(target)) }
  }

  /// Whether a part that pings many times a second may ping this member now. A presumed member may be a third party
  /// that a liar has named, so all parts together may send it only one ping in each interval.
  mutating func allowPing(to address: Address, _ context: Context) -> Bool {
    guard context.isPresumed(address) else { return true }
    if pingedUntil <= context.time {
      pinged = []
      pingedUntil = context.time + Outbox.presumedPingInterval
    }
    guard !pinged.contains(address) else { return false }
    pinged.append(address)
    return true
  }

  /// Asks whatever node is at this address to answer, and introduces us.
  mutating func join(_ address: Address, for purpose: PendingRequests.Purpose = .join) {
    guard address.isReachable else { return }
    ask(.join, address, for: purpose, introducesUs: true)
  }

  /// Tells a newcomer what is wrong with the address that it advertises.
  mutating func notice(_ refused: AdvertisedAddressProblem, to source: Address, nonce: UInt64) {
    send(Outgoing(body: .notice(refused), destination: source, nonce: nonce, isBrief: true))
  }

  mutating func emit(_ effect: Effect) {
    // A write has three effects and a round of fan-out four, so one allocation is usually enough.
    if effects.isEmpty { effects.reserveCapacity(4) }
    effects.append(effect)
  }

  mutating func tell(_ item: News) { news.append(item) }

  mutating func report(_ report: Report) { emit(.report(report)) }

  /// Orders the effects of a node in a cluster with voters, once its datagrams are among them.
  ///
  /// Answers come before the reports of new values, so that the log knows which values were written here. Both come
  /// before the datagrams, unless a round begins: then the other voters can sync it while we answer.
  mutating func orderAgreedResults() {
    let answers = effects.filter { if case .answer = $0 { true } else { false } }
    guard !answers.isEmpty else { return }
    let reportsValue = { (effect: Effect) in if case .report(let it) = effect { it.newStamp != nil } else { false } }
    let results = answers + effects.filter(reportsValue)
    effects.removeAll { if case .answer = $0 { true } else { reportsValue($0) } }
    let beginsRound = effects.contains { if case .storeVotes = $0 { true } else { false } }
    let firstDatagram = effects.firstIndex { if case .send = $0 { true } else { false } }
    effects.insert(contentsOf: results, at: beginsRound ? effects.endIndex : firstDatagram ?? effects.endIndex)
  }
}

extension Outbox {
  /// Posts a stamp to `/notify` on each of these members.
  mutating func notify(_ members: [Address], of current: StampWithLineage, _ context: Context) {
    for address in members {
      guard let member = context.members[address] else { continue }
      emit(.notify(.member(address, http: member.http), current.stamp, current.lineage))
    }
  }
}
