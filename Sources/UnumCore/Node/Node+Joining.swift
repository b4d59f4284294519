// How a node enters and leaves a cluster, and how it lets others in: readiness, and datagrams from strangers.
//
// `ReadinessGate` decides whether this node is ready, `AdmissionControl` whether a stranger gets our attention, and
// `StrangerBudget` how many bytes it gets. This file carries out those decisions.

extension Node {
  // MARK: Readiness

  /// Ends the wait for the cluster's stamp, because we merged the stamp of a peer that vouches for it.
  mutating func receivedFirstStamp() {
    guard !readiness.vouches else { return }
    readiness.endWait()
  }

  /// Starts to leave.
  mutating func leave() {
    guard !leaving.isUnderWay else { return }
    leaving.begin(at: context.time, context.settings)
    probe.stop()
    book.stop()
    ticker.stop()
    sentinels.stop(into: &outbox)
    var own = context.ownRecord
    own.state = .left
    context.members.update(at: context.ownIndex, to: own, since: context.time)
    spread(Rumours.Claim(address: own.address, incarnation: own.incarnation, state: .left))
  }

  /// Joins again as at the start, after a stall so long that the others have forgotten us.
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

  /// A clock beyond the year 2255 is not plausible, and starting there would leave less of the range for refuting.
  static func firstIncarnation(at now: Now) -> UInt64 { min(max(now.wall, 1), 1 << 53) }

  /// Starts over as a new member at another address. The others declare the old one dead.
  mutating func move(to identity: Identity) {
    guard !leaving.isUnderWay, identity.address != context.ourselves, identity.address.isReachable else { return }
    rejoin()
    book.remove(identity.address)
    let incarnation = min(
      max(Node.firstIncarnation(at: context.now), context.ownIncarnation + 1), Wire.maximumIncarnation)
    context.members.remove(at: context.ownIndex)
    (context.identity.address, context.identity.httpPort) = (identity.address, identity.httpPort)
    _ = context.members.insert(
      MemberEntry(record: Record(context.identity, incarnation: incarnation), since: context.time))
    reachability = Reachability(at: context.time)
    refutation = Refutation(at: context.time)
    verifications = Verifications()
    rumours = Rumours()
    sentinels.listChanged(context)
  }

  /// An active member pinged us, and so reached us at the address that we advertise.
  mutating func reached(by member: Address) {
    reachability.reached(by: member, at: context.time, into: &outbox)
  }

  /// Handles a datagram from a node that we cannot understand. We answer with our header, so that the sender knows as
  /// much as we do. We do so even at a member's address: that member may just have been upgraded, and a node that
  /// understands us ignores the header. We never answer such an answer, or two nodes would exchange them for ever.
  mutating func receivedForeign(_ bytes: [UInt8], from source: Address) {
    guard source.isReachable, let header = Header(bytes) else { return }
    if bytes.count > Wire.foreignAnswerSize, admission.admitsForeign(source, at: context.time) {
      counters.countHeader()
      emit(.send(Header(cluster: cluster).answer(to: bytes), to: source))
    }
    guard let node = pending.join(answeredBy: bytes, from: source), book.isSeed(node), !context.isActive(node),
      let obstacle = Obstacle(header, from: node, to: cluster)
    else { return }
    met(obstacle)
    book.answeredByForeignSeed(at: context.time)
  }

  /// Handles a datagram that was dropped unread. A seed with a different key never answers, so a starting node would
  /// begin with the first value, as if it were alone. A node that cannot read a seed therefore contacts it, and each
  /// learns that the other is there.
  mutating func receivedUnreadable(_ reason: DropReason, from source: Address) {
    counters.drop(reason)
    guard reason == .sealed || reason == .unsealed, !context.isActive(source) else { return }
    if book.isSeed(source) { met(Obstacle(reason == .sealed ? .otherKey : .noKey, source)) }
    if book.contains(source), book.contactsUnreadable(at: context.time) {
      outbox.join(source)
    }
  }

  /// Notes whether a member is held back, as its own datagram says.
  mutating func heard(isHeldBack: Bool, from member: Address) {
    guard !readiness.vouches else { return }
    if isHeldBack { return met(Obstacle(.heldBack, member)) }
    readiness.understood(member, at: context.time, context.settings)
  }

  private mutating func met(_ obstacle: Obstacle) {
    readiness.met(obstacle, context, into: &outbox)
  }

  /// A node that we contacted could not reach us at the address that we advertise. Its ack may still have arrived,
  /// because acks go to the source of our `join`.
  mutating func receivedNotice(_ refused: RefusedAddress, by sender: Address, _ nonce: UInt64) {
    guard pending.noticed(nonce) else { return }
    counters.count(.addressNotice)
    if reachability.noticed(refused, by: sender, among: context.others, at: context.time) {
      emit(.report(.advertisedAddressRefused(by: sender, refused)))
    }
  }

  /// What the value of a ready node is worth now; nil while the node waits for it.
  var presentReadiness: Readiness? {
    guard readiness.hindrance(context) == nil else { return nil }
    return context.others > 0 ? .synchronised : book.knowsOthers(context) ? .alone : .first
  }

  /// The current answer to `/readyz`.
  package var readinessState: ReadinessState {
    if leaving.isUnderWay { return .leaving }
    if let failure = writes.failure { return .notStoring(failure) }
    if let complaint = reachability.complaint { return .unreachable(complaint.why, by: complaint.by) }
    return presentReadiness.map { .ready($0) } ?? readiness.hindrance(context) ?? .starting
  }

  /// Announces the readiness if it changed, and tells the writes that wait for it.
  mutating func announceReadiness() {
    let state = readinessState
    if state != announcedReadiness {
      if case .ready(let reason) = state, !hasBeenReady {
        hasBeenReady = true
        emit(.report(.ready(reason)))
      }
      announcedReadiness = state
      emit(.readiness(state))
    }
    releaseWrites()
  }
}

extension Node {
  // MARK: Strangers

  /// Handles a datagram that claims our own address: either ours came back, or another process uses the address.
  mutating func receivedFromOurselves(_ message: Message, _ source: Address, size: Int) {
    let request = pending.find(message.nonce)
    if case .notice(let refused) = message.body, let request, [.join, .reach].contains(request.purpose) {
      // The owner of the address that we advertise sent the notice, from that very address.
      receivedNotice(refused, by: source, request.nonce)
    } else if message.sender.incarnation == context.ownIncarnation {
      guard message.body == .join, let request else { return }
      book.met(context.ourselves, at: request.target, context)
    } else if message.body == .join, size >= Wire.introductionSize, source != context.ourselves,
      admission.admits(source, isKnown: false, at: context.time)
    {
      sendNotice(.taken, to: source, nonce: message.nonce)
    } else {
      counters.drop(.address)
    }
  }

  /// Handles a datagram from a sender that we do not recognise: a newcomer, a member that restarted, or a liar.
  mutating func receivedFromStranger(_ message: Message, _ source: Address, size: Int) {
    guard !message.body.isAnswer else { return }
    let address = message.sender.address
    let isKnown = source == address && expects(source)
    // A long ping may make us verify its sender, and that has its own rate limit.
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
  /// to another entry that we contact until it answers, or to a member that is listed as dead but may be alive.
  private func expects(_ address: Address) -> Bool {
    context.members.index(of: address) != nil || book.contains(address)
  }

  /// Answers a stranger's request with at most `room` bytes. If the stranger asks in the name of an active member, we
  /// answer at that member's address: the member may have restarted behind a port mapping.
  /// - Returns: how many bytes the answer has; nil if strangers may not send this.
  private mutating func answerStranger(_ message: Message, _ source: Address, room: Int) -> Int? {
    let address = message.sender.address
    let destination = context.isActive(address) ? address : source
    switch message.body {
    case .ping(let target):
      return respond(target == context.ourselves ? .ack : .misdirected, to: message, at: destination, size: room)
    case .join: return respond(.ack, to: message, at: source, size: room)
    case .pull(let after, let buckets):
      let page = page(to: destination, address, nonce: message.nonce, after: after, buckets, limit: room)
      return page.map { send($0, within: room) } ?? 0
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
    answer.isStranger = true
    return send(answer, within: size)
  }

  private mutating func send(_ answer: Outgoing, within room: Int) -> Int {
    var answer = answer
    let accusation = accusation(of: answer.recipient ?? answer.destination)
    guard let size = answer.fit(into: min(room, Wire.maximumPlainSize), from: context.ourselves, accusation: accusation)
    else { return 0 }
    send(answer)
    return size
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
    // Do not trust the size in the `join`: a forger could use a short name and leave no room for the answer.
    ping.expectedRecord = Wire.largestRecord
    send(ping)
  }

  /// Rebuilds the challenge that this message answers; nil if it answers none, or if too many others answer theirs.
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
