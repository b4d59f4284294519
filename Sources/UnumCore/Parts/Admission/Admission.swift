// Admission control: classifies each incoming datagram as a member's, an unverified peer's, or one to drop.
//
// We accept datagrams that carry their sender's cookie, wherever they come from, and answers to our nonces. Every other
// sender is an unverified peer: we merge nothing that it says, and we verify the address that it claims.
// `SourceRateLimiter` decides whether we process its datagram, and `AmplificationLimit` how many bytes we send in
// return: never more than it sent, so nobody can use us to amplify an attack.
//
// These legitimate races are ignored: an answer that comes twice (networks duplicate); an answer after five seconds
// (its request is forgotten); a page of an abandoned pull; our own datagram coming back (we are one of our seeds); a
// nack for a probe that has ended; a `misdirected` from an address whose owner has just changed.

struct Admission: Equatable, Sendable {
  enum Classification {
    case member(Incoming)
    /// The peer may get an answer, and its address a ping; see `serve`.
    case unverifiedPeer(UnverifiedPeer)
    /// Our own `join` to this address came back.
    case ownJoin(to: Address)
    /// The owner of the address that we advertise says that it is not ours.
    case notice(AdvertisedAddressProblem, by: Address)
    /// Our `join` was answered by a node of another version or cluster.
    case foreignAnswer(IncompatiblePeer)
    case unreadable(DropReason)
    /// The datagram has been dropped or answered, and concerns no other part.
    case nothing
  }

  /// A datagram from a sender that we do not recognise: a newcomer, a member that restarted, or an attacker.
  struct UnverifiedPeer {
    let message: Message
    let source: Address
    let budget: AmplificationLimit
    /// Where answers go: the source, or the active member that the peer claims to be, since that member may have
    /// restarted behind a port mapping.
    let replyAddress: Address
  }

  /// The hash of the cluster's name, which every datagram carries.
  let cluster: UInt64
  let cookies: Cookies
  private(set) var verifications = AddressVerifier()
  private var requests: PendingRequests
  private var rateLimiter: SourceRateLimiter

  init(key: SecretKey, at now: Instant, _ settings: Settings) {
    cluster = Hash.of(settings.clusterIdentity)
    cookies = Cookies(key: key.derived(for: 1))
    requests = PendingRequests(key: key)
    rateLimiter = SourceRateLimiter(key: key.derived(for: 0), at: now, settings)
  }

  // MARK: Classification

  /// Decodes and classifies a datagram. `isContacted` tells whether an address is in the address book.
  mutating func screen(
    _ bytes: [UInt8], from source: Address, isContacted: (Address) -> Bool, _ context: Context,
    into outbox: inout Outbox
  ) -> Classification {
    let message: Message
    do {
      message = try Wire.decode(bytes, cluster: cluster)
    } catch {
      guard error.reason == .version || error.reason == .cluster else { return .unreadable(error.reason) }
      outbox.counters.drop(error.reason)
      return screenForeign(bytes, from: source, at: context.time, into: &outbox)
    }
    outbox.counters.count(message.body.kind, .received, bytes: bytes.count)
    guard source.isReachable else { return drop(.address, into: &outbox) }
    let sender = message.sender.address
    if sender == context.ourselves { return screenOwn(message, source, size: bytes.count, context, into: &outbox) }
    let request = requests.find(answeredBy: message, from: source) ?? challenge(answeredBy: message, context, &outbox)
    if request == nil, message.body.isAnswer, !rateLimiter.isChallenge(message.nonce, to: sender, at: context.time) {
      outbox.counters.drop(.unsolicited)
    }
    // A dead member's address may lead elsewhere by now, so the member returns only when it answers there.
    let isLost = source != sender && !context.isActive(sender)
    let hasCookie = !isLost && Admission.recognizes(message.sender.cookie, of: sender, context)
    guard hasCookie || request != nil else {
      let isKnown = source == sender && (context.members.index(of: source) != nil || isContacted(source))
      return screenUnverifiedPeer(message, source, size: bytes.count, isKnown: isKnown, context, into: &outbox)
    }
    var incoming = Incoming(message: message, source: source, size: bytes.count, request: request, hasCookie: hasCookie)
    if let request {
      outbox.emit(.confirmFresh)
      incoming.isFirstNotice = message.body.kind == .notice && requests.noticed(request.nonce)
      incoming.isFirstAnswer = requests.answered(request.nonce)
      // A positive answer may still follow a nack, so the request stays open.
      if incoming.isFirstAnswer, message.body == .nack { requests.reopen(request.nonce) }
    }
    return .member(incoming)
  }

  /// Whether a datagram with this cookie comes from the member itself, which gave us the cookie from its address.
  static func recognizes(_ cookie: UInt64, of address: Address, _ context: Context) -> Bool {
    guard let index = context.members.index(of: address) else { return false }
    return context.members[index].verification == .direct(cookie: cookie)
  }

  /// Answers a node of another version or cluster with our header, so that it learns of the mismatch too. This applies
  /// even to a member's address: the member may just have been upgraded, and a node that understands us ignores the
  /// header. We never answer such an answer, or two nodes would exchange them for ever.
  private mutating func screenForeign(
    _ bytes: [UInt8], from source: Address, at now: Instant, into outbox: inout Outbox
  ) -> Classification {
    guard source.isReachable, let header = Header(bytes) else { return .nothing }
    if bytes.count > Wire.foreignAnswerSize, rateLimiter.admitsForeign(source, at: now) {
      outbox.counters.countHeader()
      outbox.emit(.send(Header(cluster: cluster).answer(to: bytes), to: source))
    }
    guard let node = requests.join(answeredBy: bytes, from: source),
      let peer = IncompatiblePeer(header, from: node, to: cluster)
    else { return .nothing }
    return .foreignAnswer(peer)
  }

  /// Classifies a datagram that claims our own address: either ours came back, or another process uses the address.
  private mutating func screenOwn(
    _ message: Message, _ source: Address, size: Int, _ context: Context, into outbox: inout Outbox
  ) -> Classification {
    let request = requests.find(message.nonce)
    if case .notice(let refused) = message.body, let request, [.join, .reach].contains(request.purpose) {
      return requests.noticed(request.nonce) ? .notice(refused, by: source) : .nothing
    }
    if message.sender.incarnation == context.ownIncarnation {
      guard message.body == .join, let request else { return .nothing }
      return .ownJoin(to: request.target)
    }
    guard message.body == .join, size >= Wire.introductionSize, source != context.ourselves,
      rateLimiter.admits(source, isKnown: false, at: context.time)
    else { return drop(.address, into: &outbox) }
    outbox.notice(.taken, to: source, nonce: message.nonce)
    return .nothing
  }

  private func drop(_ reason: DropReason, into outbox: inout Outbox) -> Classification {
    outbox.counters.drop(reason)
    return .nothing
  }

  // MARK: Unverified peers

  /// Rate-limits an unverified peer. Seeds and lost or listed members (`isKnown`) have a share of their own.
  private mutating func screenUnverifiedPeer(
    _ message: Message, _ source: Address, size: Int, isKnown: Bool, _ context: Context, into outbox: inout Outbox
  ) -> Classification {
    guard !message.body.isAnswer else { return .nothing }
    // A long ping may make us verify its sender, and that has its own rate limit.
    let isPing = message.body.kind == .ping && size < Wire.introductionSize
    guard rateLimiter.admits(source, isKnown: isKnown, isPing: isPing, at: context.time) else {
      return challenge(message, from: source, size: size, context, into: &outbox)
    }
    guard message.body.kind != .pingRequest else { return drop(.notMember, into: &outbox) }
    let address = message.sender.address
    let budget = AmplificationLimit(
      message, size: size, isListed: context.members.index(of: address) != nil, ourselves: context.ourselves)
    let replyAddress = context.isActive(address) && message.body != .join ? address : source
    return .unverifiedPeer(UnverifiedPeer(message: message, source: source, budget: budget, replyAddress: replyAddress))
  }

  /// Answers an unverified peer, and spends what is left of its budget on verifying the address that it claims.
  /// - Parameters:
  ///   - page: the answer, if the peer has sent a pull.
  ///   - accusation: our record of the member that the peer claims to be, unless that is alive. Any answer carries it.
  mutating func serve(
    _ peer: UnverifiedPeer, page: Outgoing?, accusation: Record?, _ context: Context,
    into outbox: inout Outbox
  ) {
    let sender = peer.message.sender
    let budget = peer.budget
    var answer = page ?? Outgoing(acknowledging: peer.message, at: peer.replyAddress, context)
    answer?.isBrief = true
    if peer.message.body == .join { answer?.first += Admission.contacts(for: sender.address, context) }
    if answer?.body == .ack, mayChallenge(peer, context) {
      // The answer goes to the source, and can prove no other address.
      answer?.challenge =
        peer.source == sender.address ? rateLimiter.challenge(inAnswerTo: sender.address, at: context.time) : 0
    }
    let spent = answer?.fit(into: budget.answer, from: context.ourselves, accusation: accusation)
    if let answer, spent != nil { outbox.send(answer) }
    guard context.canVerify(sender.address, seenAt: peer.source) else {
      outbox.counters.drop(.address)
      if let join = budget.join { outbox.notice(.unreachable, to: peer.source, nonce: join) }
      return
    }
    if let record = budget.expectedRecord {
      let claim = AddressVerifier.Claim(
        incarnation: sender.incarnation, source: peer.source, join: budget.join,
        credit: budget.credit(after: spent ?? 0))
      verifications.verify(sender.address, because: .claimed, claim: claim, expecting: record, context)
    } else if budget.paysForPing(after: spent ?? 0) {
      verifications.verify(sender.address, because: .unrecognised, context)
    }
  }

  /// Two more members for a newcomer to a large cluster to contact, in case its seed is too busy to answer again.
  private static func contacts(for newcomer: Address, _ context: Context) -> [Record] {
    guard context.isLarge, !context.isActive(newcomer) else { return [] }
    return (0..<2).compactMap { number in
      context.members.active(Hash.mix(Membership.hash(of: newcomer) &+ number), after: context.ourselves)
        .flatMap(context.record)
    }
  }

  /// Whether to put a challenge into our ack: the peer is verifying us, and its ping is too short to pay for ours.
  private func mayChallenge(_ peer: UnverifiedPeer, _ context: Context) -> Bool {
    let sender = peer.message.sender
    return sender.wantsIntroduction && peer.budget.expectedRecord == nil
      && Admission.isNew(sender.address, context)
      && context.canVerify(sender.address, seenAt: peer.source)
  }

  /// Whether this address has yet to be verified.
  private static func isNew(_ address: Address, _ context: Context) -> Bool {
    !context.isActive(address) || context.isPresumed(address)
  }

  /// Challenges a rate-limited newcomer to prove its address. Its `join` is longer than the challenge.
  private mutating func challenge(
    _ message: Message, from source: Address, size: Int, _ context: Context, into outbox: inout Outbox
  ) -> Classification {
    let address = message.sender.address
    guard message.body == .join, size >= Wire.introductionSize, !context.isActive(address),
      context.canVerify(address, seenAt: source),
      let nonce = rateLimiter.challenge(address, from: source, at: context.time)
    else { return drop(.flood, into: &outbox) }
    var ping = Outgoing(body: .ping(target: address), destination: address, nonce: nonce)
    ping.isBrief = true
    // Do not trust the size in the `join`: a forger could use a short name and leave no room for the answer.
    ping.expectedRecord = Wire.largestRecord
    outbox.send(ping)
    return .nothing
  }

  /// Rebuilds the challenge that this message answers; nil if it answers none, or if too many others answer theirs.
  private mutating func challenge(
    answeredBy message: Message, _ context: Context, _ outbox: inout Outbox
  ) -> PendingRequests.Request? {
    let address = message.sender.address
    guard message.body == .ack, Admission.isNew(address, context),
      rateLimiter.isChallenge(message.nonce, to: address, at: context.time)
    else { return nil }
    guard rateLimiter.admitsProven(address, at: context.time) else {
      outbox.counters.drop(.flood)
      return nil
    }
    return PendingRequests.Request(nonce: message.nonce, target: address, purpose: .verification, asked: context.time)
  }

  // MARK: Members

  /// Handles an answer to one of our requests, after its claims are merged.
  mutating func receive(answer incoming: Incoming, _ context: Context, into outbox: inout Outbox) {
    let sender = incoming.message.sender
    if let request = incoming.answered { answered(request, by: incoming, context, into: &outbox) }
    guard incoming.request?.purpose == .verification, context.isActive(sender.address) else { return }
    for teller in verifications.settleHints(by: sender.address, context, into: &outbox) {
      rateLimiter.returnHearsay(to: teller, at: context.time)
    }
  }

  private mutating func answered(
    _ request: PendingRequests.Request, by incoming: Incoming, _ context: Context, into outbox: inout Outbox
  ) {
    if let challenge = incoming.message.challenge, incoming.isOwnWord {
      answer(challenge, of: incoming.sender, context, into: &outbox)
    }
    switch (incoming.message.body, request.purpose) {
    case (.ack, .verification):
      let teller = verifications.answered(by: incoming.message.sender, context, into: &outbox)
      if let teller { rateLimiter.returnHearsay(to: teller, at: context.time) }
    case (.misdirected, .verification): verifications.misdirected(request.target, context, into: &outbox)
    // Either we contacted that node under an alias, or we list it as dead and it is about to object.
    case (.ack, .join) where !context.isActive(incoming.sender):
      guard context.canVerify(incoming.sender, seenAt: incoming.source) else { return outbox.counters.drop(.address) }
      let isNew = context.members.index(of: incoming.sender) == nil
      verifications.verify(incoming.sender, because: isNew ? .told(by: request.target) : .known, context)
    case (.indirectAck(let target, let incarnation), _) where verifications.isUnreached(target):
      outbox.tell(.reachedByHelper(target, incarnation: incarnation, helper: incoming.sender))
    case (.indirectAck(let target, _), _) where context.isUnreached(target):
      verifications.retry(target, reachedBy: incoming.sender, context)
    default: break
    }
  }

  /// Answers the challenge in a member's ack, so that the member can list us. A challenge of zero means that it could
  /// not make one; then we send a long ping, which gives it the budget to verify us.
  private func answer(_ challenge: UInt64, of member: Address, _ context: Context, into outbox: inout Outbox) {
    guard challenge != 0 else {
      return outbox.ask(.ping(target: member), member, for: .verification, introducesUs: true)
    }
    outbox.send(
      Outgoing(body: .ack, destination: member, nonce: challenge, first: [context.ownRecord], isBrief: true))
  }

  /// Verifies the addresses in a member's hints, or in a large cluster a sample of them.
  /// - Parameter isPulled: whether we asked for the hints. If not, all members hear them now, so we wait for our turn.
  mutating func verify(
    _ hints: [Record], toldBy teller: Address, isPulled: Bool, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let new = hints.filter { hint in
      let delay = isPulled ? .zero : context.turn(using: &generator)
      return verify(hint, toldBy: teller, after: delay, context, into: &outbox)
    }
    verifications.sample(new, context, using: &generator)
  }

  /// Begins to verify one hint if the teller's share allows it. Returns whether that began a new verification.
  private mutating func verify(
    _ hint: Record, toldBy teller: Address, after delay: Duration, _ context: Context, into outbox: inout Outbox
  ) -> Bool {
    let refusal: DropReason? =
      !context.canReach(hint.address)
      ? .address : rateLimiter.admitsHearsay(from: teller, at: context.time) ? nil : .flood
    if let refusal {
      outbox.counters.drop(refusal)
      return false
    }
    let isNew = verifications.verify(
      hint.address, because: .told(by: teller), expecting: Admission.room(for: hint), after: delay, context)
    guard !isNew else { return true }
    rateLimiter.returnHearsay(to: teller, at: context.time)
    if verifications.isSeconded(hint, by: teller, context) { outbox.tell(.seconded(hint, by: teller)) }
    return false
  }

  /// The bytes that a member needs to answer with this record and a challenge.
  private static func room(for record: Record) -> Int {
    var record = record
    record.accuser = nil
    return Wire.size(of: record) + Wire.challengeSize
  }

  /// Verifies a listed member again. If a teller is the reason, this waits for our turn and uses the teller's share.
  mutating func reverify(
    _ member: Address, becauseOf teller: Address?, _ context: Context, using generator: inout Generator
  ) {
    if let teller, !rateLimiter.admitsHearsay(from: teller, at: context.time) { return }
    verifications.verify(
      member, because: .known, after: teller == nil ? .zero : context.turn(using: &generator), context)
  }

  /// Leaves a seconded member that has become suspect to the pings of that suspicion. All members would send it both.
  mutating func memberChanged(_ member: Address, _ context: Context) {
    if context.isSeconded(member) { verifications.cancel(member) }
  }

  // MARK: Our own requests

  var deadline: Instant { verifications.deadline }

  /// Pings the addresses that are due, and asks members whether they reach those that do not answer us.
  mutating func advance(_ context: Context, using generator: inout Generator, into outbox: inout Outbox) {
    for address in verifications.advance(context, into: &outbox) {
      // One helper is enough in a large cluster: all members may be asking, and each helper pings the address.
      let helpers = context.randomPeers(context.isLarge ? 1 : context.settings.helpers, using: &generator)
      outbox.ask(helpers, toPing: address, within: context.settings.probeTimeout)
    }
  }

  /// Prepares a datagram for sending. A request gets a new nonce, which will identify its answer, and any ping to a
  /// presumed member also asks for that member's record.
  @inline(__always)
  mutating func prepare(_ datagram: inout Outgoing, _ context: Context) {
    if let purpose = datagram.purpose {
      datagram.nonce = requests.ask(datagram.destination, for: purpose, at: context.time)
    }
    guard case .ping(let target) = datagram.body, !datagram.isBrief, let index = context.members.index(of: target),
      context.members[index].isPresumed
    else { return }
    datagram.expectedRecord = Admission.room(for: context.members[index].record)
    datagram.isBrief = true
  }

  /// Records the bytes of a `join`: a node that does not understand us repeats their hash.
  mutating func sentJoin(_ bytes: [UInt8], nonce: UInt64) { requests.sent(bytes, nonce: nonce) }

  /// Ends all verifications, because we have moved to another address.
  mutating func restart() { verifications = AddressVerifier() }
}
