// Assembles datagrams: first the body, then what the receiver most needs to know, then as much other news as fits.

extension Node {
  /// Carries out what a part put into the outbox. It runs after each part's turn, so that a datagram carries the state
  /// of that moment.
  mutating func flush() {
    guard !outbox.isEmpty else { return }
    for index in 0..<outbox.count {
      switch outbox[index] {
      case .datagram(let datagram): send(datagram)
      case .effect(let effect): emit(effect)
      }
    }
    outbox.removeAll()
  }

  mutating func emit(_ effect: Effect) {
    // A write has three effects and a round of fan-out four: reserve room for them at once, not after one, two and
    // three.
    if effects.isEmpty { effects.reserveCapacity(4) }
    effects.append(effect)
  }

  /// Sends a datagram. A request gets its nonce here, which will identify its answer.
  /// - Returns: how many bytes it has; 0 if its limit leaves no room for it.
  @discardableResult
  mutating func send(_ datagram: Outgoing) -> Int {
    var nonce = datagram.nonce
    if let purpose = datagram.purpose {
      nonce = pending.ask(datagram.destination, for: purpose, at: context.time)
      if datagram.body.kind == .pull { counters.count(.pull) }
    }
    var message = Message(
      sender: Message.Sender(
        address: context.ourselves, incarnation: context.ownIncarnation,
        isReady: !leaving.isUnderWay && vouches,
        wantsIntroduction: datagram.introducesUs || datagram.expectedRecord != nil, isHeldBack: readiness.isHeldBack),
      stamp: register.stamp, digest: context.members.digest, nonce: nonce, body: datagram.body)
    message.lineage = register.lineage
    message.sender.isLossy = probe.isLossy
    message.sender.durability = writes.durability(of: register.stamp)
    // A stranger gets no more bytes than it sent, and does not wait for copies.
    if message.sender.durability == .storing, datagram.limit == nil, !datagram.isStranger {
      message.sender.storedGeneration = writes.stored.generation
    }
    // Only news is repeated to others, and so may be lost.
    let isNews = datagram.body == .gossip || datagram.body == .directMail
    let usual = isNews ? antiEntropy.pathSize.limit(at: context.time) : Wire.modestPlainSize
    // A later version's datagrams may be longer than ours can be, and answers to strangers may be as long as what came.
    // And a ping carries no records if what came was too short to pay for the answer's record.
    let bare = datagram.expectedRecord == 0 ? Wire.size(of: message) : nil
    let limit = min(datagram.limit ?? bare ?? usual, Wire.maximumPlainSize)
    message.sender.cookie = cookies.cookie(for: datagram.destination)
    var room = limit - Wire.size(of: message)
    guard room >= 0 else { return 0 }
    let accusation = accusation(of: datagram.recipient ?? datagram.destination)
    if let accusation, Wire.size(of: accusation) <= room {
      room -= Wire.size(of: accusation)
      message.rumours.append(accusation)
    }
    if datagram.introducesUs { add(context.ownRecord, to: &message, &room, unless: accusation) }
    for record in datagram.first { add(record, to: &message, &room, unless: accusation) }
    if !datagram.isStranger { message.rumours += news(room: room, except: accusation?.address) }
    if case .pull = datagram.body { message.paddedSize = limit }
    if datagram.introducesUs { message.paddedSize = Wire.introductionSize }
    if let record = datagram.expectedRecord {
      message.paddedSize = Wire.answerSize(from: datagram.destination) + record
    }
    let bytes = Wire.encode(message, cluster: cluster)
    if datagram.purpose == .join { pending.sent(bytes, nonce: nonce) }
    counters.count(datagram.body.kind, .sent, bytes: bytes.count)
    emit(.send(bytes, to: datagram.destination))
    return bytes.count
  }

  /// Sends one round of pushes.
  mutating func send(_ round: Push.Round) {
    for receiver in round.receivers {
      send(Outgoing(body: round.isDirectMail ? .directMail : .gossip, destination: receiver))
    }
  }

  private func add(_ record: Record, to message: inout Message, _ room: inout Int, unless accusation: Record?) {
    let size = Wire.size(of: record)
    guard size <= room, record != accusation else { return }
    room -= size
    message.rumours.append(record)
  }

  /// The accusation of this member, if there is one.
  func accusation(of address: Address) -> Record? {
    guard address != context.ourselves, let index = context.members.index(of: address),
      context.members[index].state != .alive
    else { return nil }
    return withAccuser(context.members[index].record)
  }

  /// A record as we send it (see `Suspicions`).
  func withAccuser(_ record: Record) -> Record { suspicions.withAccuser(record) }

  /// - Parameter address: the receiver, if it stands accused: it has the accusation already.
  private mutating func news(room: Int, except address: Address?) -> [Record] {
    guard rumours.count > 0 else { return [] }
    var room = room
    // How often a rumour is sent: the factor times log2(n + 1), rounded up.
    let logarithm = Int.bitWidth - context.members.activeCount.leadingZeroBitCount
    let (members, suspicions) = (context.members, suspicions)
    let news = rumours.take(
      transmissions: context.settings.rumourFactor * logarithm,
      record: { claim in
        guard let index = members.index(of: claim.address), members[index].incarnation == claim.incarnation,
          members[index].state == claim.state
        else { return nil }
        var record = members[index].record
        record.accuser = claim.accuser
        record.hasEvidence = claim.hasEvidence
        if claim.state == .suspect { record.hasEvidence = suspicions[claim.address]?.hasEvidence ?? false }
        return record
      },
      fits: { record in
        room -= Wire.size(of: record)
        return room >= 0
      })
    return address == nil ? news : news.filter { $0.address != address }
  }

  /// Asks members whether they reach these addresses, which do not answer us.
  mutating func askWhetherReached(_ addresses: [Address]) {
    let ourselves = context.ourselves
    for address in addresses {
      let helpers = context.members.random(context.settings.helpers, using: &generator) {
        $0.state == .alive && $0.isReached && $0.address != ourselves
      }
      let deadline = UInt16(clamping: context.settings.probeTimeout.microseconds / 1000)
      for helper in helpers {
        outbox.ask(.pingRequest(target: address, deadline: deadline), helper, for: .indirect(address))
      }
    }
  }

  // MARK: Answers to others

  /// Answers the request in a datagram, or else sends what we owe its sender.
  mutating func answerRequest(in message: Message, _ reply: Reply, limit: Int) {
    var reply = reply
    let sender = message.sender.address
    if message.sender.wantsIntroduction { reply.records.append(context.ownRecord) }
    switch message.body {
    case .ping(let target):
      respond(target == context.ourselves ? .ack : .misdirected, reply, to: sender)
      if target == context.ourselves { reached(by: sender) }
    case .join:
      respond(.ack, reply, to: sender)
    case .pingRequest(let target, let deadline):
      let reason = relays.accept(
        target, for: sender, deadline: deadline, nonce: message.nonce, context, into: &outbox)
      if let reason { counters.drop(reason) }
      flush()
      sendOwedUpdates(message, reply)
    case .pull(let after, let buckets):
      sendPage(to: reply.source, sender, nonce: message.nonce, after: after, buckets, limit: limit)
    case .ack, .misdirected, .indirectAck, .nack, .gossip, .directMail, .page, .notice:
      sendOwedUpdates(message, reply)
    }
  }

  private mutating func respond(_ body: Message.Body, _ reply: Reply, to recipient: Address) {
    var answer = Outgoing(body: body, destination: reply.source, nonce: reply.nonce, recipient: recipient)
    answer.first = reply.records
    send(answer)
  }

  /// Sends what we owe to a sender that gets no other answer now: a newer stamp, or newer claims.
  private mutating func sendOwedUpdates(_ message: Message, _ reply: Reply) {
    // A newer write may overtake direct mail, which then says nothing about what its sender holds now. If each receiver answered
    // it, a stream of writes would cost half as many datagrams again. But whoever is further behind must hear of it at once.
    let isOvertaken = message.body == .directMail && message.stamp.generation + 2 >= register.stamp.generation
    let isOlder = message.stamp < register.stamp && !isOvertaken
    guard isOlder || !reply.records.isEmpty, push.allowsReply(at: context.time) else { return }
    var news = Outgoing(body: .gossip, destination: reply.source, recipient: message.sender.address)
    news.first = reply.records
    news.limit = reply.limit
    send(news)
  }

  /// Sends a page: the records of the buckets that differ, in address order.
  /// - Returns: how many bytes it has.
  @discardableResult
  mutating func sendPage(
    to source: Address, _ recipient: Address, nonce: UInt64, after: Address?, _ buckets: [UInt64], limit: Int
  ) -> Int {
    guard !antiEntropy.isRestarting else { return 0 }
    let limit = min(limit, Wire.maximumPlainSize)
    // The rest of the page is the longest header, and an accusation of the asker, which goes first.
    let accusation = accusation(of: recipient).map { Wire.size(of: $0) } ?? 0
    let suspicions = suspicions
    let page = AntiEntropy.makePage(
      for: recipient, after: after, buckets, room: limit - AntiEntropy.pageOverhead - accusation,
      of: context.members, prepare: { suspicions.withAccuser($0) })
    var answer = Outgoing(body: .page(more: page.more), destination: source, nonce: nonce, recipient: recipient)
    answer.first = page.records
    answer.limit = limit
    answer.isStranger = true
    return send(answer)
  }

  /// The size of the record that the sender gives of itself; the largest if it gives none.
  static func recordSize(in message: Message) -> Int {
    message.rumours.first { $0.address == message.sender.address }.map { Wire.size(of: $0) } ?? Wire.largestRecord
  }

  /// What we still owe the sender of the current datagram.
  struct Reply {
    let source: Address
    let nonce: UInt64
    /// The size limit of a datagram that it did not ask for; nil means the usual limit for members.
    let limit: Int?
    /// The records that we owe it: our own, if it accused us, and those for which its claims are older.
    var records: [Record] = []
  }

  /// Answers a stranger with no more bytes than it sent.
  /// - Returns: how many bytes the answer has.
  mutating func respond(_ body: Message.Body, to message: Message, at destination: Address, size: Int) -> Int {
    var answer = Outgoing(
      body: body, destination: destination, nonce: message.nonce, recipient: message.sender.address)
    if message.sender.wantsIntroduction { answer.first = [context.ownRecord] }
    answer.limit = size
    answer.isStranger = true
    return send(answer)
  }

  /// Answers a stranger's request with no more bytes than this. If it asks in the name of an active member, we answer
  /// at that member's address: it may have restarted behind a port mapping.
  /// - Returns: how many bytes the answer has; nil if strangers may not send this.
  mutating func answerStranger(_ message: Message, _ source: Address, room: Int) -> Int? {
    let address = message.sender.address
    let destination = context.isActive(address) ? address : source
    switch message.body {
    case .ping(let target):
      return respond(target == context.ourselves ? .ack : .misdirected, to: message, at: destination, size: room)
    case .join: return respond(.ack, to: message, at: source, size: room)
    case .pull(let after, let buckets):
      return sendPage(to: destination, address, nonce: message.nonce, after: after, buckets, limit: room)
    case .pingRequest:
      counters.drop(.notMember)
      return nil
    case .gossip, .directMail, .ack, .misdirected, .indirectAck, .nack, .page, .notice: return 0
    }
  }

  /// Tells a newcomer what is wrong with the address that it advertises.
  mutating func sendNotice(_ refused: RefusedAddress, to source: Address, nonce: UInt64) {
    var notice = Outgoing(body: .notice(refused), destination: source, nonce: nonce)
    notice.isStranger = true
    send(notice)
  }

  /// A member's datagram came from another address than it advertises: it is behind a port mapping, or has several
  /// addresses. That does no harm, but explains what an operator sees in a packet capture.
  mutating func noteSource(_ source: Address, of member: Address) {
    guard let index = context.members.index(of: member), !context.members[index].isElsewhere else { return }
    context.members.observe(at: index) { $0.spokeFromElsewhere() }
    emit(.report(.memberElsewhere(name: context.members[index].name, member, source: source)))
  }
}
