// Handles a received datagram: who sent it, whether we accept that, what it says, and what we answer.
//
// We accept datagrams that carry their sender's cookie, wherever they come from, and answers to our nonces. Every other
// sender is a stranger: we merge nothing that it says, and we verify the address that it claims. A stranger never makes
// us send more bytes than it sent, so nobody can aim us at a third party.
//
// Some legitimate races look like mistakes, and are ignored: an answer that comes twice (networks duplicate); an answer
// after five seconds (its request is forgotten); a page of a pull that was given up; our own datagram coming back (we
// are one of our own seeds); a nack for a probe that has ended; a `misdirected` from an address whose owner has just
// changed.

extension Node {
  /// A datagram arrived.
  mutating func receive(_ bytes: [UInt8], from source: Address) {
    let message: Message
    do {
      message = try Wire.decode(bytes, cluster: cluster)
    } catch {
      if error.reason == .version || error.reason == .cluster { receivedForeign(bytes, from: source) }
      return receivedUnreadable(error.reason, from: source)
    }
    counters.count(message.body.kind, .received, bytes: bytes.count)
    guard source.isReachable else { return counters.drop(.address) }
    if message.sender.address == context.ourselves {
      return receivedFromOurselves(message, source, size: bytes.count)
    }
    let request = pending.find(answeredBy: message, from: source) ?? challengeAnswered(by: message)
    if request == nil, message.body.isAnswer { counters.drop(.unsolicited) }
    // If we list the sender as dead, its address may lead elsewhere by now. It returns only when it answers there.
    let isLost = source != message.sender.address && !context.isActive(message.sender.address)
    let isMember = !isLost && recognizes(message.sender.cookie, of: message.sender.address)
    guard isMember || request != nil else { return receivedFromStranger(message, source, size: bytes.count) }
    if request != nil { emit(.confirmFresh) }
    // A `join` and its answers need not use anybody's advertised address.
    let isJoin = message.body == .join || request?.purpose == .join || request?.purpose == .reach
    if !isJoin { probe.heardMember() }
    if isMember, !isJoin, source != message.sender.address { noteSource(source, of: message.sender.address) }
    // We answer a member at its advertised address, and anybody else at the source, with no more than it sent.
    let isOwnWord = isMember || request?.target == message.sender.address
    var reply = Reply(
      source: isOwnWord ? message.sender.address : source, nonce: message.nonce, limit: isOwnWord ? nil : bytes.count)
    let (changesBefore, ownBefore) = (context.members.changes, context.ownIncarnation)
    apply(message, isOwnWord: isOwnWord, request, &reply)
    if let request {
      // A refutation changes the list, too, but teaches us nothing.
      let own = context.ownIncarnation == ownBefore ? 0 : 1
      answered(request, message, from: source, learnt: context.members.changes != changesBefore &+ own)
    }
    answerRequest(in: message, reply, limit: bytes.count)
  }

  /// Applies what every datagram carries.
  private mutating func apply(
    _ message: Message, isOwnWord: Bool, _ request: PendingRequests.Request?, _ reply: inout Reply
  ) {
    let sender = message.sender
    // The sender's own record comes first, because the others may name it as their accuser.
    for record in message.rumours where record.address == sender.address {
      guard isOwnWord, record.incarnation == sender.incarnation else { continue }
      _ = merge(record, from: sender.address, isOwnWord: true)
    }
    for record in message.rumours where record.address != sender.address {
      if let held = merge(record, from: sender.address, isOwnWord: false) { reply.records.append(held) }
    }
    let index = context.members.index(of: sender.address)
    if let index, request?.target == sender.address {
      // A member that we listed on others' word has not told us its name and its port.
      if !context.members[index].isReached, !message.rumours.contains(where: { $0.address == sender.address }) {
        verifications.verify(sender.address, because: .known, context)
      }
      context.members.observe(at: index) { $0.learn(cookie: sender.cookie) }
    }
    let held = index.map { context.members[$0].incarnation }
    let name = index.map { context.members[$0].name } ?? sender.address.description
    // A stamp counts for the listed member only if that very incarnation sent it. An earlier incarnation, one that we
    // do not know yet, or another process tells us nothing about what the member holds.
    let copy = isOwnWord && sender.incarnation == held ? index : nil
    if receiveStamp(in: message, from: copy, name: name), sender.vouches { receivedFirstStamp() }
    if isOwnWord { heard(isHeldBack: sender.isHeldBack, from: sender.address) }
    guard let index, let held, isOwnWord else { return }
    if copy != nil {
      context.members.observe(at: index) {
        $0.spoke(at: context.now.monotonic, durability: sender.durability, isLossy: sender.isLossy)
      }
      copies.heard(message, at: context.time)
    }
    if sender.incarnation > context.ceiling.tolerated {
      clockDiffers(from: sender.address, at: sender.incarnation)
    }
    if sender.incarnation > held {
      verifications.verify(sender.address, because: .known, context)
    } else if sender.incarnation < held || context.members[index].state != .alive {
      reply.records.append(withAccuser(context.members[index].record))
      // The member restarted with its clock turned back. We are a stranger to it, so it trusts only a long ping.
      if sender.incarnation < held, request != nil { verifications.verify(sender.address, because: .known, context) }
    } else {
      antiEntropy.compare(
        message.digest, with: sender.address, isOnRequest: request?.purpose == .comparison, context, into: &outbox)
    }
  }

  /// A member's datagram did not come from its advertised address: the member is behind a port mapping, or has several
  /// addresses. That does no harm, but explains what an operator sees in a packet capture.
  private mutating func noteSource(_ source: Address, of member: Address) {
    guard let index = context.members.index(of: member), !context.members[index].isElsewhere else { return }
    context.members.observe(at: index) { $0.spokeFromElsewhere() }
    emit(.report(.memberElsewhere(name: context.members[index].name, member, source: source)))
  }
}

// MARK: Requests of members

extension Node {
  /// Answers the request in a datagram, or else sends what we owe its sender.
  private mutating func answerRequest(in message: Message, _ reply: Reply, limit: Int) {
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
      sendOwedUpdates(message, reply)
    case .pull(let after, let buckets):
      if let page = page(to: reply.source, sender, nonce: message.nonce, after: after, buckets, limit: limit) {
        send(page)
      }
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
    // A newer write may overtake direct mail, which then says nothing about what its sender holds now. If each receiver
    // answered it, a stream of writes would cost half as many datagrams again. But a sender that is further behind must
    // get our stamp at once.
    let isOvertaken = message.body == .directMail && message.stamp.generation + 2 >= register.stamp.generation
    let isOlder = message.stamp < register.stamp && !isOvertaken
    guard isOlder || !reply.records.isEmpty, push.allowsReply(at: context.time) else { return }
    var news = Outgoing(body: .gossip, destination: reply.source, recipient: message.sender.address)
    news.first = reply.records
    news.limit = reply.limit
    send(news)
  }

  /// Sends a page: the records of the buckets that differ, in address order.
  func page(
    to source: Address, _ recipient: Address, nonce: UInt64, after: Address?, _ buckets: [UInt64], limit: Int
  ) -> Outgoing? {
    guard !antiEntropy.isRestarting else { return nil }
    let limit = min(limit, Wire.maximumPlainSize)
    // Leave room for the longest header, and for an accusation of the requester, which goes first.
    let accusation = accusation(of: recipient).map { Wire.size(of: $0) } ?? 0
    let suspicions = suspicions
    let page = AntiEntropy.makePage(
      for: recipient, after: after, buckets, room: limit - AntiEntropy.pageOverhead - accusation,
      of: context.members, prepare: { suspicions.withAccuser($0) })
    var answer = Outgoing(body: .page(more: page.more), destination: source, nonce: nonce, recipient: recipient)
    answer.first = page.records
    answer.limit = limit
    answer.isStranger = true
    return answer
  }

  /// What we still owe the sender of the current datagram.
  private struct Reply {
    let source: Address
    let nonce: UInt64
    /// The size limit of a datagram that the sender did not ask for; nil means the usual limit for members.
    let limit: Int?
    /// The records that we owe the sender: our own, if it accused us, and those for which its claims are older.
    var records: [Record] = []
  }
}

// MARK: Answers to our requests

extension Node {
  /// Handles an answer to one of our requests.
  private mutating func answered(
    _ request: PendingRequests.Request, _ message: Message, from source: Address, learnt: Bool
  ) {
    let sender = message.sender.address
    // A notice comes after the ack of the same `join`: the ack is immediate, but the notice waits for pings to our
    // address.
    if case .notice(let refused) = message.body { receivedNotice(refused, by: sender, request.nonce) }
    guard pending.answered(request.nonce) else { return }
    switch message.body {
    case .ack: acknowledged(request, by: message.sender, from: source)
    case .misdirected: misdirected(request)
    case .indirectAck(let target, let incarnation):
      probe.helperAnswered(sender)
      if verifications.isUnreached(target) { admitUnreached(target, incarnation: incarnation, by: sender) }
      suspicions.answered(target)
      probe.answered(by: target, asked: nil, context.settings)
    case .nack: probe.helperAnswered(sender)
    case .page(let more):
      guard case .pull(let number) = request.purpose else { break }
      // A page may begin with an accusation of us, which is not in address order.
      let last = message.rumours.map(\.address).filter { $0 != context.ourselves }.max()
      antiEntropy.pageCame(
        ofPull: number, more: more, last: last, learnt: learnt, context, using: &generator, into: &outbox)
    case .notice, .ping, .join, .pingRequest, .gossip, .directMail, .pull: break
    }
    // A positive answer may still follow a nack, so the request stays open.
    if message.body == .nack { pending.reopen(request.nonce) }
  }

  private mutating func acknowledged(
    _ request: PendingRequests.Request, by sender: Message.Sender, from source: Address
  ) {
    counters.answered(after: context.time - request.asked)
    if let index = context.members.index(of: sender.address) {
      context.members.answered(at: index, after: context.time - request.asked, at: context.time)
      // Only now: a member that is active by hearsay may be gone before we ever reach it.
      if context.members[index].isActive { book.remove(sender.address) }
    }
    suspicions.answered(sender.address)
    sentinels.answered(sender.address)
    probe.answered(by: sender.address, asked: request.asked, context.settings)
    switch request.purpose {
    case .relay(let number): relays.answered(number, by: sender, into: &outbox)
    case .join: joinAnswered(request.target, by: sender, from: source)
    case .verification:
      let teller = verifications.answered(by: sender, context, into: &outbox)
      if let teller { admission.returnHearsay(to: teller, at: context.time) }
    case .farewell: leaving.acknowledged(by: sender.address)
    case .reach: reachability.answered(by: sender.address)
    case .copy: copies.answered(at: context.time)
    case .probe, .suspicion, .comparison, .indirect, .pull: break
    }
  }

  /// A node answered our `join`. It may have been an obstacle under that address.
  private mutating func joinAnswered(_ address: Address, by sender: Message.Sender, from source: Address) {
    book.met(sender.address, at: address, context)
    if address != sender.address { heard(isHeldBack: sender.isHeldBack, from: address) }
    if context.isActive(sender.address) {
      antiEntropy.met(sender.address, context, into: &outbox)
    } else if context.canVerify(sender.address, seenAt: source) {
      // Either we contacted that node under an alias, or we list it as dead and it is about to object.
      let isNew = context.members.index(of: sender.address) == nil
      verifications.verify(sender.address, because: isNew ? .told(by: address) : .known, context)
    } else {
      counters.drop(.address)
    }
  }

  /// Another process answered at the address that we asked.
  private mutating func misdirected(_ request: PendingRequests.Request) {
    switch request.purpose {
    case .probe:
      if let failure = probe.anotherAnswered(for: request.target, context) { beginSuspicion(failure) }
    case .verification:
      verifications.misdirected(request.target, into: &outbox)
    case .suspicion, .relay, .comparison, .farewell, .join, .reach, .indirect, .pull, .copy: break
    }
  }
}
