// Everything that comes out of a node: effects, datagrams, and answers to queries.
//
// Parts say what to send, and this file adds what every datagram carries; `Draft` decides what fits. `status` copies
// every member, which is fine for an occasional request. The queries that a checker makes after each step cost only a
// search.

extension Node {
  /// Empties the outbox: its effects, and then its datagrams.
  mutating func flush() -> [Effect] {
    for index in outbox.datagrams.indices { assemble(outbox.datagrams[index]) }
    outbox.datagrams.removeAll(keepingCapacity: true)
    defer { outbox.effects = [] }
    return outbox.effects
  }

  mutating func emit(_ effect: Effect) { outbox.emit(effect) }
  mutating func send(_ datagram: Outgoing) { outbox.send(datagram) }

  /// Sends a datagram. A request gets its nonce here, which will identify its answer.
  private mutating func assemble(_ datagram: Outgoing) {
    var nonce = datagram.nonce
    if let purpose = datagram.purpose {
      nonce = pending.ask(datagram.destination, for: purpose, at: context.time)
      if datagram.body.kind == .pull { counters.count(.pull) }
    }
    guard
      var draft = Draft(
        datagram, from: envelope(for: datagram, nonce: nonce), newsLimit: antiEntropy.pathSize.limit(at: context.time))
    else { return }
    // While nothing reaches us, what we think of others says nothing about them.
    let accusation = probe.isDeaf ? nil : accusation(of: datagram.recipient ?? datagram.destination)
    draft.addRecords(of: datagram, accusation: accusation, own: context.ownRecord)
    if !datagram.isStranger, !probe.isDeaf { draft.addNews(news(room: draft.room, except: accusation?.address)) }
    let bytes = Wire.encode(draft.message, cluster: cluster)
    if datagram.purpose == .join { pending.sent(bytes, nonce: nonce) }
    counters.count(datagram.body.kind, .sent, bytes: bytes.count)
    emit(.send(bytes, to: datagram.destination))
  }

  /// A message without records: the body, and what every datagram says about this node.
  @inline(__always)
  private func envelope(for datagram: Outgoing, nonce: UInt64) -> Message {
    var message = Message(
      sender: Message.Sender(
        address: context.ourselves, incarnation: context.ownIncarnation,
        vouches: !leaving.isUnderWay && readiness.vouches,
        wantsIntroduction: datagram.introducesUs || datagram.expectedRecord != nil,
        isHeldBack: readiness.isHeldBack(at: context.time)),
      stamp: register.stamp, digest: context.members.digest, nonce: nonce, body: datagram.body)
    message.lineage = register.lineage
    message.sender.cookie = cookies.cookie(for: datagram.destination)
    message.sender.isLossy = probe.isLossy
    message.sender.durability = writes.durability(of: register.stamp)
    // A stranger gets no more bytes than it sent, and does not wait for copies.
    if message.sender.durability == .storing, datagram.limit == nil, !datagram.isStranger {
      message.sender.storedGeneration = writes.stored.generation
      message.sender.storedHash = Lineage.hash(of: writes.stored)
    }
    return message
  }

  /// Spreads a claim: pushes it at once to a few members, and puts it on every datagram for a while.
  mutating func spread(_ claim: Rumours.Claim, because cause: Push.Cause = .membership) {
    // An accusation would wait until we hear again, and then reach members that know better.
    if probe.isDeaf, claim.accuser == context.ourselves { return }
    rumours.add(claim, limit: 2 * context.settings.maximumMembers)
    push.changed(cause, at: context.time, context.settings)
  }

  /// Sends one round of pushes.
  mutating func send(_ round: Push.Round) {
    for receiver in round.receivers {
      send(Outgoing(body: round.isDirectMail ? .directMail : .gossip, destination: receiver))
    }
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

  /// The accusation of this member, if there is one.
  func accusation(of address: Address) -> Record? {
    guard address != context.ourselves, let index = context.members.index(of: address),
      context.members[index].state != .alive
    else { return nil }
    return withAccuser(context.members[index].record)
  }

  /// A record as we send it (see `Suspicions`).
  func withAccuser(_ record: Record) -> Record { suspicions.withAccuser(record) }

  /// - Parameter address: the receiver, if it is accused: the datagram carries that accusation already.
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
}

extension Node {
  // MARK: Status

  /// A copy of everything that people may ask about. It takes time in proportion to the number of members.
  package func status(at real: Now) -> StatusSnapshot {
    let views = Member.all(
      in: context.members, ourselves: context.ourselves, stamp: register.stamp, since: register.changed,
      at: real.monotonic - stalled)
    let count = ConvergenceCount(of: views.compactMap(\.convergence))
    let ceiling = Ceiling(wall: real.wall, released: context.settings.released).tolerated
    let clocksAhead = views.count {
      !$0.isSelf && $0.incarnation > ceiling && ($0.status == .alive || $0.status == .suspect)
    }
    return StatusSnapshot(
      stamp: register.stamp, readiness: presentReadiness, addressProblem: reachability.complaint?.why,
      isLeaving: leaving.isUnderWay, members: views, convergence: count, sets: register.ownWrites.accepted,
      overwrittenWrites: register.ownWrites.overwritten, unknownWrites: register.ownWrites.unknown,
      clocksAhead: clocksAhead, retractions: register.retractions, localHealth: probe.localHealth, counters: counters)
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

  /// How many members are active, and their digest. Equal digests mean equal lists, except for a chance of one in 2^64.
  package var activeMembers: (count: Int, digest: UInt64) { (context.members.activeCount, context.members.digest) }

  /// The claim held about the member at this position of the list, which is in address order.
  package func claim(at index: Int) -> HeldClaim {
    let record = context.members[index].record
    return HeldClaim(address: record.address, incarnation: record.incarnation, state: record.state)
  }

  /// The claim held about this address; nil if the address is not listed in any state.
  package func claim(about address: Address) -> HeldClaim? { context.members.index(of: address).map { claim(at: $0) } }

  /// What we know of the stamp held by the member at this position of the list.
  package func copy(at index: Int) -> ShownCopy {
    ShownCopy(
      address: context.members[index].address, incarnation: context.members[index].incarnation,
      stamp: context.members[index].stamp,
      convergence: Convergence(of: context.members[index], against: register.stamp, since: register.changed))
  }

  /// What we know of the stamp held by the member at this address; nil if the address is not listed.
  package func copy(of address: Address) -> ShownCopy? { context.members.index(of: address).map { copy(at: $0) } }

  /// When the current probe fails if nobody answers it, by the caller's clock; nil between two probes.
  package var probeEnd: Instant? { probe.attempt.map { $0.time(of: context.settings.probeTimeout) + stalled } }

  /// The cookie that marks this node's datagrams to that address.
  package func cookie(for address: Address) -> UInt64 { cookies.cookie(for: address) }

  /// Whether a datagram with this cookie is the member's own word: the member gave it to us from its address.
  package func recognizes(_ cookie: UInt64, of address: Address) -> Bool {
    guard let index = context.members.index(of: address) else { return false }
    return context.members[index].isReached && context.members[index].cookie == cookie
  }

  /// Takes over a member list, which must hold this node's own record. Only for a node that has met nobody yet.
  ///
  /// - Parameter cookies: the cookies that mark the members' datagrams to this node, in the order of the list.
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
