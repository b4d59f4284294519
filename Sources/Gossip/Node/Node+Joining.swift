// How a node enters and leaves a cluster, and how it lets others in: readiness, and datagrams from strangers.
//
// `ReadinessGate` decides whether this node is ready, `AdmissionControl` whether a stranger gets our attention, and
// `StrangerBudget` how many bytes it gets. This file carries out those decisions.

extension Node {
  // MARK: Readiness

  /// Whether this node vouches for its stamp, and takes writes on top of it.
  var vouches: Bool { readiness.vouches(at: context.time, hasMetSeeds: book.hasMetSeeds(context)) }

  /// We merged the stamp of a peer that vouches for it.
  mutating func receivedFirstStamp() {
    announce(readiness.receivedFirstStamp())
    releaseWrites()
  }

  /// Starts to leave.
  mutating func leave() {
    guard !leaving.isUnderWay else { return }
    leaving.begin(at: context.time, context.settings)
    announceReadiness()
    abandonContestedWrites()
    probe.stop()
    book.stop()
    ticker.stop()
    sentinels.stop(into: &outbox)
    var own = context.ownRecord
    own.state = .left
    context.members.update(at: context.ownIndex, to: own, since: context.time)
    spread(Rumours.Claim(address: own.address, incarnation: own.incarnation, state: .left))
  }

  /// After a stop longer than others remember us, our list is a list of strangers: we join again as at the start.
  mutating func rejoin() {
    for index in (0..<context.members.count).reversed() where context.members[index].address != context.ourselves {
      if context.members[index].isActive {
        book.add(
          context.members[index].address, at: context.time, context.settings, using: &generator)
      }
      context.members.remove(at: index)
    }
    suspicions.removeAll()
    relays.removeAll()
    probe.cancel()
    antiEntropy.restart(at: context.time, context.settings, canJoin: book.count > 0)
    book.restart(at: context.time)
    summaries.changed()
  }

  /// An active member pinged us, and so reached us at the address that we advertise.
  mutating func reached(by member: Address) {
    reachability.reached(by: member, at: context.time, into: &outbox)
    flush()
    announceReadiness()
  }

  /// A datagram came from a node that we cannot understand. It gets our header, so that it knows as much as we do, even
  /// at a member's address: that member may just have been upgraded, and a node that understands us ignores the header.
  /// Such an answer gets none, or two nodes would exchange them for ever.
  mutating func receivedForeign(_ bytes: [UInt8], from source: Address) {
    guard source.isReachable, let header = Header(bytes) else { return }
    if bytes.count > Wire.foreignAnswerSize, admission.admitsForeign(source, at: context.time) {
      counters.countHeader()
      emit(.send(Header(cluster: cluster).answer(to: bytes), to: source))
    }
    guard let node = pending.join(answeredBy: bytes, from: source), book.isSeed(node), !context.isActive(node),
      let obstacle = Obstacle(header, from: node, to: cluster)
    else { return }
    holdBack(readiness.received(header, obstacle, register.origin, at: context.time), because: node)
    book.answeredByForeignSeed(at: context.time)
  }

  /// A datagram was dropped unread. A seed with another key than ours answers nothing, and a node that starts would begin with the
  /// first value, as if it were alone. So whoever cannot read a seed contacts it, and each of them learns that the other is there.
  mutating func receivedUnreadable(_ reason: DropReason, from source: Address) {
    counters.drop(reason)
    guard reason == .sealed || reason == .unsealed, !context.isActive(source) else { return }
    if book.isSeed(source) {
      // It takes two, as with headers of another version: somebody else may have sent one.
      let header = Header(flags: reason == .sealed ? Wire.sealedFlag : 0, cluster: cluster)
      let obstacle = Obstacle(reason == .sealed ? .otherKey : .noKey, source)
      let consequence = readiness.received(
        header, obstacle, register.origin, isAlone: context.others == 0, at: context.time)
      holdBack(consequence == .ask ? .nothing : consequence, because: source)
    }
    if book.contains(source), book.contactsUnreadable(at: context.time) {
      outbox.join(source)
      flush()
    }
  }

  /// A member's own datagram says whether it is held back.
  mutating func heard(isHeldBack: Bool, from member: Address) {
    guard isHeldBack || readiness.obstacle != nil else { return }
    holdBack(
      readiness.heard(from: member, isHeldBack: isHeldBack, register.origin, at: context.time), because: member)
  }

  /// A node that we contacted could not reach us at the address that we advertise. Its ack may have come before,
  /// because it went to where our `join` came from.
  mutating func receivedNotice(_ refused: RefusedAddress, by sender: Address, _ nonce: UInt64) {
    guard pending.noticed(nonce) else { return }
    counters.count(.addressNotice)
    if reachability.noticed(refused, by: sender, among: context.others, at: context.time) {
      emit(.report(.advertisedAddressRefused(by: sender, refused)))
    }
    announceReadiness()
  }

  /// The names of seeds were looked up: one that we could not understand may be no seed any more, or all may be this node.
  mutating func noteLookUp() {
    defer { readyIfAllSeedsAreOurselves() }
    guard readiness.obstacle != nil else { return }
    let (book, context) = (book, context)
    let consequence = readiness.lookedUp(at: context.time) { obstacle in
      switch obstacle.why {
      case .heldBack: !context.isActive(obstacle.node)
      // Somebody may have forged its address, and a seed that is there goes on.
      case .otherKey, .noKey: true
      case .version, .cluster: !book.isListed(obstacle.node)
      }
    }
    holdBack(consequence, because: context.ourselves)
  }

  private mutating func holdBack(_ consequence: ReadinessGate.Consequence, because node: Address) {
    switch consequence {
    case .nothing: break
    case .askAll: book.restart(at: context.time)
    case .ask:
      outbox.join(node)
      flush()
    case .wait(let isReported):
      guard let obstacle = readiness.obstacle else { break }
      if isReported { emit(.report(.heldBack(obstacle))) }
      for (_, request) in writes.takeEarly() { emit(.answer(request, .heldBack(obstacle))) }
    case .goOn(let obstacle): emit(.report(.goesOn(without: obstacle)))
    }
    announceReadiness()
  }

  /// If all seeds turned out to be this node, it is the first and ready.
  mutating func readyIfAllSeedsAreOurselves() {
    guard book.isAllOurselves else { return }
    book.stopJoining()
    announce(readiness.metOnlyOurselves())
  }

  /// Announces how the node became ready, if it did now.
  mutating func announce(_ state: Readiness?) {
    guard let state else { return }
    emit(.report(.ready(state)))
    announceReadiness()
  }

  /// The current answer to `/readyz`.
  package var readinessState: ReadinessState {
    if leaving.isUnderWay { return .leaving }
    if let failure = writes.failure { return .notStoring(failure) }
    if let obstacle = readiness.obstacle { return .heldBack(obstacle) }
    if let complaint = reachability.complaint { return .unreachable(complaint.why, by: complaint.by) }
    return readiness.state.map { .ready($0) } ?? .starting
  }

  /// Announces the readiness if it changed.
  mutating func announceReadiness() {
    let state = readinessState
    guard state != announcedReadiness else { return }
    announcedReadiness = state
    emit(.readiness(state))
  }
}

extension Node {
  // MARK: Strangers

  /// A datagram whose sender names our own address: ours came back, or another process claims our address.
  mutating func receivedFromOurselves(_ message: Message, _ source: Address, size: Int) {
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
  mutating func receivedFromStranger(_ message: Message, _ source: Address, size: Int) {
    guard !message.body.isAnswer else { return }
    let address = message.sender.address
    let isKnown = source == address && expects(source)
    // A long one may make us verify its sender, which has a limit of its own.
    let isPing = message.body.kind == .ping && size < Wire.introductionSize
    guard admission.admits(source, isKnown: isKnown, isPing: isPing, at: context.time) else {
      return challenge(message, from: source, size: size)
    }
    let budget = StrangerBudget(
      message, size: size, isListed: context.members.index(of: address) != nil, ourselves: context.ourselves)
    guard let spent = answerStranger(message, source, room: budget.answer) else { return }
    guard context.canVerify(address, seenAt: source) else {
      counters.drop(.address)
      if let join = budget.join { sendNotice(.unreachable, to: source, nonce: join) }
      return
    }
    if let record = budget.expectedRecord {
      let claim = Verifications.Claim(
        incarnation: message.sender.incarnation, source: source, join: budget.join, credit: budget.credit(after: spent))
      verifications.verify(address, because: .claimed, claim: claim, expecting: record, context)
    } else if budget.paysForPing(after: spent) {
      verifications.verify(address, because: .unrecognised, context)
    }
  }

  /// Whether we have reason to expect datagrams from an address that belongs to no active member: it belongs to a seed,
  /// to another entry that we contact until it answers, or to a member that is dead here and may be alive.
  private func expects(_ address: Address) -> Bool {
    context.members.index(of: address) != nil || book.contains(address)
  }

  /// Answers a stranger's request with no more bytes than this. If it asks in the name of an active member, we answer
  /// at that member's address: it may have restarted behind a port mapping.
  /// - Returns: how many bytes the answer has; nil if strangers may not send this.
  private mutating func answerStranger(_ message: Message, _ source: Address, room: Int) -> Int? {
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

  /// Answers a stranger with no more bytes than it sent.
  /// - Returns: how many bytes the answer has.
  private mutating func respond(_ body: Message.Body, to message: Message, at destination: Address, size: Int) -> Int {
    var answer = Outgoing(
      body: body, destination: destination, nonce: message.nonce, recipient: message.sender.address)
    if message.sender.wantsIntroduction { answer.first = [context.ownRecord] }
    answer.limit = size
    answer.isStranger = true
    return send(answer)
  }

  /// Tells a newcomer what is wrong with the address that it advertises.
  private mutating func sendNotice(_ refused: RefusedAddress, to source: Address, nonce: UInt64) {
    var notice = Outgoing(body: .notice(refused), destination: source, nonce: nonce)
    notice.isStranger = true
    send(notice)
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
  mutating func challengeAnswered(by message: Message) -> PendingRequests.Request? {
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
