// What a node is to those outside: whether it is ready, with all events that change that, and its answers to queries.
//
// `status` copies every member, which is fine for people and for occasional use. The queries that a checker makes after each
// step cost a search instead.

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
  // MARK: Status

  /// A copy of everything that people may ask about. It takes time in proportion to the number of members.
  package func status(at real: Now) -> StatusSnapshot {
    let time = real.monotonic - stalled
    let names = activeNames()
    var count = ConvergenceCount()
    let views = (0..<context.members.count).map { index in
      let view = view(of: context.members[index], at: time, names)
      switch view.convergence {
      case .current: count.current += 1
      case .behind: count.behind += 1
      case .unheard: count.unheard += 1
      case nil: break
      }
      return view
    }
    let ceiling = Ceiling(wall: real.wall, released: context.settings.released).tolerated
    let clocksAhead = views.count {
      !$0.isSelf && $0.incarnation > ceiling && ($0.status == .alive || $0.status == .suspect)
    }
    return StatusSnapshot(
      stamp: register.stamp, readiness: readiness.state, addressProblem: reachability.complaint?.why,
      isLeaving: leaving.isUnderWay, members: views, convergence: count, sets: register.sets,
      contestedWrites: register.ownWrites.losses.contested,
      lostWrites: register.ownWrites.losses.lost, restoredWrites: register.ownWrites.losses.restored,
      unknownWrites: register.ownWrites.unknown, recentLosses: register.ownWrites.losses.recent,
      clocksAhead: clocksAhead, retractions: register.retractions, localHealth: probe.localHealth, counters: counters)
  }

  private func view(of member: Member, at time: Instant, _ names: [(String, UInt64)]) -> MemberView {
    let isSelf = member.address == context.ourselves
    let record = member.record
    let isReplaced = record.state == .dead && Node.isHeld(record.name, above: record.incarnation, names)
    return MemberView(
      name: record.name, address: record.address, httpPort: record.httpPort,
      status: isReplaced ? .replaced : record.state.status, incarnation: record.incarnation,
      stamp: isSelf ? register.stamp : member.stamp,
      lastHeard: isSelf ? .zero : member.heard.map { max(time - $0, .zero) },
      roundTrip: member.roundTrip.estimate, convergence: isSelf ? nil : convergence(of: member), isSelf: isSelf)
  }

  private func convergence(of member: Member) -> Convergence? {
    Convergence(of: member, against: register.stamp, since: register.changed)
  }

  /// The names of active members with their incarnations, sorted by name.
  private func activeNames() -> [(String, UInt64)] {
    guard context.members.tombstones > 0 else { return [] }
    return (0..<context.members.count).map { context.members[$0] }.filter(\.isActive)
      .map { ($0.name, $0.incarnation) }
      .sorted { ($0.0, $0.1) < ($1.0, $1.1) }
  }

  /// Whether an active member at another address has this name with a higher incarnation: then the dead address was
  /// replaced.
  private static func isHeld(_ name: String, above incarnation: UInt64, _ names: [(String, UInt64)]) -> Bool {
    let next = Search.first(below: names.count) { (names[$0].0, names[$0].1) > (name, incarnation) }
    return next < names.count && names[next].0 == name
  }

  // MARK: Queries

  /// Where members are, and where lost ones were. The first few include some of both.
  package var lastSeen: [LastSeen] {
    let active = context.members.active(except: context.ourselves).map { LastSeen(address: $0, lost: nil) }
    let lost = book.gone.map { entry in
      let age = UInt64(clamping: (context.time - entry.since).microseconds)
      return LastSeen(address: entry.address, lost: context.now.wall - min(age, context.now.wall))
    }
    return active.prefix(32) + lost + active.dropFirst(32)
  }

  /// How many members are listed, including dead ones and this node.
  package var memberCount: Int { context.members.count }

  /// How many of them are active, and their digest: except for a chance of one in 2^64, equal digests mean equal lists.
  package var activeMembers: (count: Int, digest: UInt64) { (context.members.activeCount, context.members.digest) }

  /// The claim held about the member at this position of the list, which is in address order.
  package func claim(at index: Int) -> HeldClaim {
    let record = context.members[index].record
    return HeldClaim(address: record.address, incarnation: record.incarnation, state: record.state)
  }

  /// The claim held about this address; nil when it is no member, dead or alive.
  package func claim(about address: Address) -> HeldClaim? { context.members.index(of: address).map { claim(at: $0) } }

  /// The view of the copy of the member at this position of the list.
  package func copy(at index: Int) -> ShownCopy {
    ShownCopy(
      address: context.members[index].address, incarnation: context.members[index].incarnation,
      stamp: context.members[index].stamp,
      convergence: convergence(of: context.members[index]))
  }

  /// The view of the copy of the member at this address; nil when it is no member.
  package func copy(of address: Address) -> ShownCopy? { context.members.index(of: address).map { copy(at: $0) } }

  /// When the current probe fails if nobody answers it, by the caller's clock; nil between two probes.
  package var probeEnd: Instant? { probe.attempt.map { $0.time(of: context.settings.probeTimeout) + stalled } }

  /// What marks this node's datagrams to that address.
  package func cookie(for address: Address) -> UInt64 { cookies.cookie(for: address) }

  /// Whether a datagram with this cookie is the member's own word: the member gave it to us from its address.
  package func recognizes(_ cookie: UInt64, of address: Address) -> Bool {
    guard let index = context.members.index(of: address) else { return false }
    return context.members[index].isReached && context.members[index].cookie == cookie
  }

  /// Takes over a member list, which must hold this node's own record. Only for a node that has met nobody yet.
  ///
  /// - Parameter cookies: what marks the members' datagrams to this node, in the order of the list.
  package mutating func preload(_ list: Membership, cookies: [UInt64]) {
    precondition(context.members.count == 1, "it has met somebody")
    guard let index = list.index(of: context.ourselves), list[index].record == context.ownRecord
    else {
      preconditionFailure("the list says something else of this node than it does")
    }
    context.members = list
    for (index, cookie) in cookies.enumerated() { context.members.observe(at: index) { $0.learn(cookie: cookie) } }
    // The list is shared now and changes soon. If each node copied it without spare room at that point, the first
    // newcomer would make all of them copy it again, and the freed copies would be too small to be reused.
    context.members.makeRoom()
    sentinels.listChanged(context)
  }
}
