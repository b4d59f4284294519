// Handles a received datagram: who sent it, whether we accept that, what it says, and what we answer.
//
// We accept datagrams that carry their sender's cookie, wherever they come from, and answers to our nonces. Every other
// sender is a stranger: we merge nothing that it says, and we verify the address that it claims. We never send more
// because of it than it sent us, so that nobody can aim us at a third party.
//
// Some legitimate races look like mistakes, and are ignored: an answer that comes twice (networks duplicate); an answer after
// five seconds (its request is forgotten); a page of a pull that was given up; our own packet coming back (a seed is ourselves);
// a nack for a probe that has ended; a `misdirected` from an address whose owner has just changed.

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
    // If we list the sender as dead, another process may have its address by now. Only the source is sure to reach it.
    let isLost = message.body == .join && source != message.sender.address && !context.isActive(message.sender.address)
    let isMember = !isLost && recognizes(message.sender.cookie, of: message.sender.address)
    guard isMember || request != nil else { return receivedFromStranger(message, source, size: bytes.count) }
    heardAnswer = request != nil
    if isMember, source != message.sender.address { noteSource(source, of: message.sender.address) }
    // A member is answered at the address that it advertises, anybody else at the source, with no more than it sent.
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
    // A stamp counts for the listed member only if it comes from that incarnation and from itself: an earlier
    // incarnation, one that we do not know yet, or another process says nothing about what it holds.
    let copy = isOwnWord && sender.incarnation == held ? index : nil
    if receiveStamp(in: message, from: copy, name: name), sender.isReady { receivedFirstStamp() }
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
      // It restarted with its clock turned back. We are strangers to it, and it believes only a long ping.
      if sender.incarnation < held, request != nil { verifications.verify(sender.address, because: .known, context) }
    } else {
      antiEntropy.compare(
        message.digest, with: sender.address, isOnRequest: request?.purpose == .comparison, context, into: &outbox)
      flush()
    }
  }

  // MARK: Connections

  /// A member's HTTP server, or the kernel that closed it, said something about the member's process.
  mutating func handleConnection(_ event: Event) {
    switch event {
    case .connectionRefused(let address):
      if ticker.refused(by: address, context) { probe.prioritize(address, context) }
    case .notifyDelivered(let address):
      ticker.delivered(to: address)
      suspicions.answeredNotify(address)
    case .connectionEnded(let address):
      sentinels.lostConnection(to: address, context)
      suspicions.heardOfEvidence(against: address, context)
    case .portAnswered(let address, let isOpen):
      sentinels.portAnswered(address, isOpen: isOpen)
      suspicions.portAnswered(address, isOpen: isOpen, at: context.time)
    default: break
    }
  }

  // MARK: Ourselves and strangers

  /// A datagram whose sender names our own address: ours came back, or another process claims our address.
  private mutating func receivedFromOurselves(_ message: Message, _ source: Address, size: Int) {
    let request = pending.find(message.nonce)
    if case .notice(let refused) = message.body, let request, [.join, .reach].contains(request.purpose) {
      // The owner of the address that we advertise sent the notice, from that very address.
      receivedNotice(refused, by: source, request.nonce)
    } else if message.sender.incarnation == context.ownIncarnation {
      guard message.body == .join, let request else { return }
      book.metOurselves(at: request.target)
      readyIfAllSeedsAreOurselves()
    } else if message.body == .join, size >= Wire.introductionSize, source != context.ourselves,
      admission.admits(source, isKnown: false, at: context.time)
    {
      sendNotice(.taken, to: source, nonce: message.nonce)
    } else {
      counters.drop(.address)
    }
  }

  /// A datagram from somebody whom we do not recognise: a newcomer, a member that restarted, or a liar.
  private mutating func receivedFromStranger(_ message: Message, _ source: Address, size: Int) {
    guard !message.body.isAnswer else { return }
    let address = message.sender.address
    let isKnown = source == address && expects(source)
    // A long one may make us verify its sender, which has a limit of its own.
    let isPing = message.body.kind == .ping && size < Wire.introductionSize
    guard admission.admits(source, isKnown: isKnown, isPing: isPing, at: context.time) else {
      return challenge(message, from: source, size: size)
    }
    let isListed = context.members.index(of: address) != nil
    // What it sent pays for verifying it first, unless it has restarted and verifies us: then our answer is more urgent.
    let isIntroduction = size >= Wire.introductionSize
    let join = isIntroduction && message.body == .join ? message.nonce : nil
    let ping = Wire.pingSize(of: address, from: context.ourselves)
    var verifying = isListed && !message.sender.wantsIntroduction ? ping : 0
    if isIntroduction { verifying = Wire.answerSize(from: address) + Node.recordSize(in: message) }
    let notice = join == nil ? 0 : Wire.answerSize(from: context.ourselves)
    guard let spent = answerStranger(message, source, room: size - verifying - notice) else { return }
    guard context.canVerify(address, seenAt: source) else {
      counters.drop(.address)
      if let join { sendNotice(.unreachable, to: source, nonce: join) }
      return
    }
    let credit = size - spent - notice
    let claim = Verifications.Claim(
      incarnation: message.sender.incarnation, source: source, join: join, credit: credit)
    if isIntroduction {
      verifications.verify(
        address, because: .claimed, claim: claim, expecting: Node.recordSize(in: message), context)
    } else if isListed, credit >= ping {
      verifications.verify(address, because: .unrecognised, context)
    }
  }

  /// Whether we have reason to expect datagrams from an address that belongs to no active member: it belongs to a seed,
  /// to another entry that we contact until it answers, or to a member that is dead here and may be alive.
  private func expects(_ address: Address) -> Bool {
    context.members.index(of: address) != nil || book.contains(address)
  }

  /// Challenges a newcomer that we have no room for to prove its address. Its `join` is longer than the challenge.
  private mutating func challenge(_ message: Message, from source: Address, size: Int) {
    let address = message.sender.address
    guard message.body == .join, size >= Wire.introductionSize, !context.isActive(address),
      context.canVerify(address, seenAt: source),
      let nonce = admission.challenge(address, from: source, at: context.time)
    else { return counters.drop(.flood) }
    var ping = Outgoing(body: .ping(target: address), destination: address, nonce: nonce)
    ping.isStranger = true
    // Not the size in the `join`: somebody else may have sent it with a short name, leaving the answer no room.
    ping.expectedRecord = Wire.largestRecord
    send(ping)
  }

  /// The challenge that this answers, as if we had stored it; nil if it answers none, or if too many others answer theirs.
  private mutating func challengeAnswered(by message: Message) -> PendingRequests.Request? {
    let address = message.sender.address
    guard message.body == .ack, !context.isActive(address),
      admission.isChallenge(message.nonce, to: address, at: context.time)
    else { return nil }
    guard admission.admitsProven(address, at: context.time) else {
      counters.drop(.flood)
      return nil
    }
    return PendingRequests.Request(
      nonce: message.nonce, target: address, purpose: .verification, asked: context.time)
  }
}

// MARK: Answers to requests of ours

extension Node {
  /// An answer came to a request of ours.
  mutating func answered(
    _ request: PendingRequests.Request, _ message: Message, from source: Address, learnt: Bool
  ) {
    let sender = message.sender.address
    // A notice follows the ack of the same `join`, which came at once: its sender had to ping our address first.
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
      // A page may begin with an accusation of us, which is out of order.
      let last = message.rumours.map(\.address).filter { $0 != context.ourselves }.max()
      antiEntropy.pageCame(
        ofPull: number, more: more, last: last, learnt: learnt, context, using: &generator, into: &outbox)
      flush()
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
      // Not before it answered: a member that is active by hearsay may be gone before we ever reach it.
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
    flush()
  }

  /// A node answered our `join`, perhaps one that was an obstacle under that address.
  private mutating func joinAnswered(_ address: Address, by sender: Message.Sender, from source: Address) {
    book.metAnother(at: address)
    if address != sender.address { heard(isHeldBack: sender.isHeldBack, from: address) }
    if context.isActive(sender.address) {
      antiEntropy.met(sender.address, context, into: &outbox)
    } else if context.canVerify(sender.address, seenAt: source) {
      // The address that we contacted is a name for that node, or the node is dead here and objects in a moment.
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
      flush()
    case .suspicion, .relay, .comparison, .farewell, .join, .reach, .indirect, .pull, .copy: break
    }
  }
}
