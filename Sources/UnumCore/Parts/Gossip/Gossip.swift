// Spreads the stamp and news of members. The ways, from the quickest to the surest: pushes, rumours on every datagram,
// replies to senders that are behind, anti-entropy, and the Go tutorial's notifies.

struct Gossip: Equatable, Sendable {
  private(set) var push: StampPush
  var rumours = RumourQueue()
  private var newsRounds: RumourPush
  private(set) var antiEntropy: AntiEntropy
  private var ticker: NotifyTicker
  private(set) var deadMembers = DeadMemberNotifier()

  init(at now: Instant, _ settings: Settings, using generator: inout Generator) {
    push = StampPush(at: now, settings)
    newsRounds = RumourPush(at: now, settings)
    antiEntropy = AntiEntropy(at: now, settings)
    // A random phase; otherwise nodes that start together would notify together for ever.
    let phase = generator.below(Int(max(settings.notifyInterval.microseconds, 1)))
    ticker = NotifyTicker(at: now + .microseconds(phase))
  }

  // MARK: News

  /// Pushes a claim to a few members, and puts it on every datagram for a while.
  mutating func spread(_ rumour: Rumour, _ context: Context) {
    rumours.add(rumour, limit: 2 * context.settings.maximumMembers)
    if Gossip.isUrgent(rumour, context) { newsRounds.added(context) }
  }

  /// Whether to push a rumour. Suspicions and refutations of a flapping member are only piggybacked: otherwise one slow
  /// member would keep all others busy, and would never recover where they share its processor. Its death is pushed.
  private static func isUrgent(_ rumour: Rumour, _ context: Context) -> Bool {
    guard rumour.state < .dead, !rumour.hasEvidence, let index = context.members.index(of: rumour.address) else {
      return true
    }
    return !context.members[index].isFlapping
  }

  /// Tells others of a newcomer. Those that join in a burst get no push, and in a large cluster no rumour either: pulls
  /// bring them by the page, and they would hold up more urgent news. But in a large cluster a pull takes long to come,
  /// so there a few newcomers a second are no burst, unless we are new ourselves.
  mutating func announce(_ newcomer: Rumour, _ context: Context) {
    let expectsChurn = context.isLarge && !antiEntropy.isNew(at: context.time)
    let isPushed = newsRounds.allowNewcomerPush(expectingChurn: expectsChurn, at: context.time)
    if isPushed || !context.isLarge { rumours.add(newcomer, limit: 2 * context.settings.maximumMembers) }
    if isPushed { newsRounds.added(context) }
  }

  /// Pushes our stamp. A lone node has nobody to push to; a newcomer will cause a push anyway.
  mutating func stampChanged(because cause: PushCause, _ context: Context) {
    if context.members.count > 1 { push.changed(cause, at: context.time, context.settings) }
  }

  mutating func stampRepeated() { push.receivedDuplicate() }

  mutating func membersChanged(byArrival: Bool, _ context: Context) {
    antiEntropy.listChanged(window: context.window, slowdown: context.slowdown, at: context.time, context.settings)
    guard byArrival else { return }
    antiEntropy.memberArrived(at: context.time)
    deadMembers.memberArrived(context)
  }

  /// Takes the rumours for one datagram, except those about `address`, an accused receiver whose accusation it has.
  /// - Parameter hasEvidence: whether there is evidence against this suspect now.
  mutating func takeRumours(room: Int, except address: Address?, hasEvidence: (Address) -> Bool, _ context: Context)
    -> [Record]
  {
    var room = room
    // How often a rumour is sent: the factor times log2(n + 1), rounded up.
    let logarithm = Int.bitWidth - context.members.activeCount.leadingZeroBitCount
    let records = rumours.take(transmissions: context.settings.rumourFactor * logarithm) { rumour in
      guard var record = context.record(of: rumour.address), record.incarnation == rumour.incarnation,
        record.state == rumour.state
      else { return nil }
      record.accuser = rumour.accuser
      record.hasEvidence = rumour.state == .suspect ? hasEvidence(rumour.address) : rumour.hasEvidence
      return record
    } fits: { record in
      room -= Wire.size(of: record)
      return room >= 0
    }
    return address == nil ? records : records.filter { $0.address != address }
  }

  // MARK: Datagrams

  /// Handles a member's datagram: pulls what we lack, and sends what the member lacks.
  /// - Parameters:
  ///   - owed: the records that the member lacks.
  ///   - learnt: whether the datagram has changed our list.
  ///   - prepare: gives a record the form in which it is sent.
  mutating func receive(
    _ incoming: Incoming, owing owed: [Record], learnt: Bool, stamp: Stamp, prepare: (Record) -> Record,
    _ context: Context, into outbox: inout Outbox
  ) {
    compareLists(with: incoming, context, into: &outbox)
    pull(after: incoming, learnt: learnt, context, into: &outbox)
    switch incoming.message.body {
    // The ack carries the stamp and the records.
    case .ping, .join: break
    case .pull:
      let page = page(
        answering: incoming.message, at: incoming.replyAddress, limit: incoming.size, prepare: prepare, context)
      if let page { outbox.send(page) }
    default: reply(to: incoming, owing: owed, stamp: stamp, context, into: &outbox)
    }
  }

  private mutating func compareLists(with incoming: Incoming, _ context: Context, into outbox: inout Outbox) {
    guard let index = incoming.listedProcess(in: context), context.members[index].state == .alive else { return }
    let isOnRequest = incoming.request?.purpose == .comparison
    antiEntropy.compare(
      incoming.message.digest, with: incoming.sender, isOnRequest: isOnRequest, context, into: &outbox)
  }

  /// Pulls from a node that has answered our `join`, and goes on with a pull whose page has come.
  private mutating func pull(after incoming: Incoming, learnt: Bool, _ context: Context, into outbox: inout Outbox) {
    switch (incoming.message.body, incoming.answered?.purpose) {
    case (.ack, .join?) where context.isActive(incoming.sender):
      antiEntropy.met(incoming.sender, context, into: &outbox)
    case (.page(let more), .pull(let number)?):
      if incoming.size > Wire.safePlainSize { antiEntropy.receivedLargePage(at: context.time) }
      // A page may begin with an accusation of us, which is not in address order.
      let last = incoming.message.rumours.map(\.address).filter { $0 != context.ourselves }.max()
      antiEntropy.receivedPage(
        ofPull: number, more: more, last: last, learnt: learnt, context, into: &outbox)
    default: break
    }
  }

  /// Sends a member what it lacks: our stamp, or these records.
  private mutating func reply(
    to incoming: Incoming, owing owed: [Record], stamp: Stamp, _ context: Context, into outbox: inout Outbox
  ) {
    let message = incoming.message
    let records = message.sender.wantsIntroduction ? owed + [context.ownRecord] : owed
    // Direct mail that a newer write has overtaken says nothing about what its sender holds now, and replying would
    // cost a stream of writes half as many datagrams again. But a sender that is further behind gets our stamp at once.
    // A voter that takes part in a round gets the stamp with the commit.
    let isOvertaken =
      switch message.body {
      case .directMail: message.stamp.generation + 2 >= stamp.generation
      case .consensus(.vote), .consensus(.submit): true
      default: false
      }
    guard message.stamp < stamp && !isOvertaken || !records.isEmpty, push.allowsReply(at: context.time) else { return }
    // If the sender may be forged, reply with no more bytes than it sent, to prevent amplification.
    let limit = incoming.isOwnWord ? nil : incoming.size
    outbox.send(
      Outgoing(
        body: .gossip, destination: incoming.replyAddress, recipient: incoming.sender, first: records, limit: limit))
  }

  /// The page that answers a pull; nil if the message is no pull, or our list is out of date.
  /// - Parameter prepare: gives a record the form in which it is sent.
  mutating func page(
    answering message: Message, at destination: Address, limit: Int, prepare: (Record) -> Record, _ context: Context
  ) -> Outgoing? {
    guard case .pull(let after, let buckets) = message.body, !antiEntropy.isRestarting else { return nil }
    let recipient = message.sender.address
    let limit = min(limit, Wire.maximumPlainSize)
    // Leave room for the longest header, and for an accusation of the requester, which goes first.
    let accusation = context.accusation(of: recipient).map { Wire.size(of: prepare($0)) } ?? 0
    let room = limit - AntiEntropy.pageOverhead - accusation
    let page = antiEntropy.makePage(answering: message, after: after, buckets, room: room, prepare: prepare, context)
    return Outgoing(
      body: .page(more: page.more), destination: destination, nonce: message.nonce, recipient: recipient,
      first: page.records, limit: limit, isBrief: true)
  }

  // MARK: Notifies

  /// Records an answer to our notify, and returns whether it came from the member. A dead member's address may belong
  /// to anybody by now, so there only an accepted notify counts, and not, for example, a demand for a token.
  mutating func notifyAnswered(by address: Address, isTaken: Bool, _ context: Context) -> Bool {
    guard isTaken || context.isActive(address) else { return false }
    deadMembers.notifyDelivered(to: address, context)
    return true
  }

  mutating func dropped(_ reason: DropReason, from source: Address, _ context: Context) {
    deadMembers.datagramDropped(reason, from: source, context)
  }

  // MARK: Time

  @inline(__always)
  func deadline(_ settings: Settings) -> Instant {
    min(min(antiEntropy.deadline(settings), ticker.deadline), min(push.deadline, newsRounds.deadline))
  }

  /// Runs anti-entropy, notifies and pushes, if they are due.
  /// - Parameter loss: the share of pings that got lost lately.
  mutating func advance(
    _ held: StampWithLineage, loss: Double, _ context: Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    antiEntropy.advance(context, using: &generator, into: &outbox)
    if ticker.deadline <= context.time {
      let livePeers = ticker.tick(held, context, using: &generator, into: &outbox)
      deadMembers.tick(held, livePeerCount: livePeers.count, context, using: &generator, into: &outbox)
    }
    let round = push.advance(held.stamp, loss: loss, context, using: &generator)
    for receiver in round.receivers {
      outbox.send(Outgoing(body: round.isDirectMail ? .directMail : .gossip, destination: receiver))
    }
    for receiver in newsRounds.advance(rumours: rumours.count, context, using: &generator) {
      outbox.send(Outgoing(body: .gossip, destination: receiver))
    }
  }

  // MARK: Starting over, and leaving

  /// Marks our list as out of date. `canJoin` tells whether there is anybody to get a new one from.
  mutating func restart(canJoin: Bool, _ context: Context) {
    antiEntropy.restart(at: context.time, context.settings, canJoin: canJoin)
  }

  /// Drops the rumours, which may be about our former address.
  mutating func moved() { rumours = RumourQueue() }

  mutating func leave() { ticker.stop() }
}
