// The adversary: anybody who can reach a node's port without being a member. It sends noise, floods and well-formed
// lies. It is not a host: it builds a datagram with a spoofed source address, and the cluster sends it.

internal import UnumCore

/// Builds the adversary's datagrams.
struct Adversary {
  struct Datagram {
    var bytes: [UInt8]
    /// The spoofed source address.
    var source: Address
    /// The datagram's claim about a member, if nodes may believe it.
    var claim: Claim?
  }

  /// What is claimed about a member, and in whose name.
  struct Claim {
    var address: Address
    var incarnation: UInt64
    var source: Address
  }

  private var generator: Generator
  private var timerGenerator: Generator

  /// Seeds the generators. Changing their names changes every run.
  init(seed: UInt64) {
    generator = Generator(seed: seed, for: "strangers")
    timerGenerator = Generator(seed: seed, for: "forged timers")
  }

  // MARK: Noise and lies

  /// Random bytes; sometimes they begin like a datagram of ours.
  mutating func noise() -> Datagram {
    let size = generator.below(Wire.maximumSize + 100)
    var bytes = (0..<size).map { _ in UInt8(generator.below(256)) }
    let imitatesHeader = generator.chance(0.5)
    if imitatesHeader, bytes.count > Wire.headerSize, let header = Header(bytes) {
      bytes.replaceSubrange(..<Wire.headerSize, with: Header(cluster: header.cluster).bytes)
    }
    return Datagram(bytes: bytes, source: randomSourceAddress())
  }

  /// A well-formed datagram with false claims. `hostStamp` is the host's stamp.
  mutating func lie(to host: Int, holding hostStamp: Stamp, _ targets: AdversaryView) -> Datagram {
    let source = randomSourceAddress()
    let victim = targets.address(of: generator.below(targets.hosts.count))
    let wall = targets.wall(of: host)
    let claimed = generator.either(victim, or: source)
    let sender = Message.Sender(
      address: claimed, incarnation: wall + UInt64(generator.below(1_000_000)), isAuthoritative: generator.chance(0.5),
      wantsIntroduction: generator.chance(0.5))
    let stamp = Stamp(generation: wall, value: Int64(generator.below(1000)))
    var message = Message(
      sender: sender, stamp: stamp, digest: generator.next(), nonce: generator.next(), body: lyingBody(victim))
    if hostStamp.timer != nil { forgeTimer(in: &message, against: hostStamp) }
    let state = randomState()
    message.rumours = [
      Record(
        address: victim, incarnation: wall + 1_000_000, state: state, name: "lie", httpPort: DefaultPort.http,
        accuser: accuser(source, ifNeededFor: state))
    ]
    let cluster = generator.chance(0.1) ? Hash.of("another") : targets.cluster(of: host)
    return Datagram(bytes: Wire.encode(message, cluster: cluster), source: source)
  }

  private mutating func randomState() -> Record.State { Record.State(rawValue: UInt8(generator.below(4))) ?? .dead }

  /// The accuser of a record in this state. Only suspect and dead records name one.
  private func accuser(_ source: Address, ifNeededFor state: Record.State) -> Address? {
    guard state == .suspect || state == .dead else { return nil }
    return source
  }

  /// Makes the message claim that a timer has almost run out: usually the host's timer, and otherwise a made-up one.
  private mutating func forgeTimer(in message: inout Message, against hostStamp: Stamp) {
    message.stamp.timer = Stamp.Timer(duration: .seconds(1), then: Int64(timerGenerator.below(1000)))
    if timerGenerator.chance(0.7) { message.stamp = hostStamp }
    message.timeLeft = .milliseconds(timerGenerator.pick([0, 1, 500]))
  }

  private mutating func lyingBody(_ victim: Address) -> Message.Body {
    switch generator.below(9) {
    case 0: .ping(target: victim)
    case 1: .ack
    case 2: .misdirected
    case 3: .join
    case 4: .pingRequest(target: victim, deadline: 100)
    case 5: .page(more: generator.chance(0.5))
    case 6: .pull(after: nil, buckets: (0..<Wire.bucketCount).map { _ in generator.next() })
    case 7: .directMail
    default: .gossip
    }
  }

  /// A member's lie, which nodes believe until its victim refutes it. `cookie` authenticates the liar to the host.
  ///
  /// The lie says that a host is suspect, dead, gone or alive at an incarnation that the host never had, or that
  /// members run at addresses that no host ever had. Anybody may join, so nothing keeps liars out. The cluster must
  /// instead recover from every lie.
  mutating func forgery(to host: Int, as liar: Int, cookie: UInt64, _ targets: AdversaryView) -> Datagram {
    if generator.chance(0.25) { return fakeMembers(to: host, as: liar, cookie: cookie, targets) }
    let victim = generator.below(targets.hosts.count)
    let state = randomState()
    let address = targets.address(of: victim)
    // Incarnations come from the wall clock, and a node accepts one up to a day ahead of its own clock. We add half a
    // day at most, which leaves a margin for clocks that were turned back.
    let halfDayInMicroseconds = 43_200_000_000
    let largeIncrease = UInt64(generator.number(in: 1...halfDayInMicroseconds))
    let incarnation = targets.incarnations.highest(of: address) + generator.either(1, or: largeIncrease)
    let source = targets.address(of: liar)
    let liesAboutItself = source == address
    let senderIncarnation = liesAboutItself ? incarnation : targets.incarnations.highest(of: source)
    var sender = Message.Sender(address: source, incarnation: senderIncarnation, isAuthoritative: false)
    sender.cookie = cookie
    var message = Message(sender: sender, stamp: .initial, digest: generator.next(), body: .gossip)
    message.rumours = [
      Record(
        address: address, incarnation: incarnation, state: state, name: "lie", httpPort: Adversary.redisPort,
        accuser: accuser(source, ifNeededFor: state))
    ]
    let claim = Claim(address: address, incarnation: incarnation, source: source)
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source, claim: claim)
  }

  /// A member's lie about a dozen members that do not exist.
  private mutating func fakeMembers(to host: Int, as liar: Int, cookie: UInt64, _ targets: AdversaryView) -> Datagram {
    let source = targets.address(of: liar)
    var sender = Message.Sender(
      address: source, incarnation: max(1, targets.incarnations.highest(of: source)), isAuthoritative: false)
    sender.cookie = cookie
    var message = Message(sender: sender, stamp: .initial, digest: generator.next(), body: .gossip)
    message.rumours = (0..<12).map { _ in
      let offset = UInt32(generator.below(Adversary.fakeMemberAddressCount))
      let address = Address(ipv4: Adversary.fakeMemberNetwork | offset, port: Adversary.dnsPort)
      let state: Record.State = generator.chance(0.8) ? .alive : .suspect
      return Record(
        address: address, incarnation: targets.wall(of: host), state: state, name: "ghost",
        httpPort: Adversary.redisPort)
    }
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  // MARK: Consensus

  /// A forged consensus message that has a voter's address and incarnation and matches the votes on the voter's disk,
  /// but lacks the cookie.
  mutating func forgedVote(to host: Int, as voter: Int, knowing record: VoterRecord, _ targets: AdversaryView)
    -> Datagram
  {
    let claimed = generator.chance(0.8) ? targets.address(of: voter) : randomSourceAddress()
    let source = generator.chance(0.5) ? claimed : randomSourceAddress()
    let incarnation = max(1, targets.incarnations.highest(of: claimed))
    let voters = targets.hosts[host].settings.voters
    let seat = voters?.seat(of: Host.name(voter)) ?? 0
    let seatCount = voters?.names.count ?? 1
    let sender = Message.Sender(address: claimed, incarnation: incarnation, isAuthoritative: false)
    let digest = generator.next()
    let body = randomConsensusMessage(from: seat, of: seatCount, knowing: record)
    let message = Message(sender: sender, stamp: .initial, digest: digest, body: .consensus(body))
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  private mutating func randomConsensusMessage(from seat: Int, of seats: Int, knowing record: VoterRecord)
    -> ConsensusMessage
  {
    let ballot = Ballot(counter: record.promised.counter + 1, seat: seat, random: generator.next())
    var next = record
    next.promised = ballot
    // A state without seats is blank, and must keep round 0 or the message would not decode.
    if !next.state.seats.isEmpty { next.state.round += 1 }
    next.state.stamp.generation += 1
    // If a timer is running, forge the operation that would end it.
    var operation = ConsensusOperation(.set(-1))
    if let timer = record.state.stamp.timer { operation = ConsensusOperation(.set(timer.then), if: record.state.stamp) }
    let operations = [operation]
    let forwardingToken = ForwardingToken(process: generator.next(), expires: Instant(microseconds: 1))
    let id = ForwardID(process: generator.next(), number: 1)
    let view = VoterView(states: Array(repeating: .diskFailed, count: seats), proposer: nil)
    let response = PollResponse(
      nonce: generator.next(), identity: record.identity, accepted: record.accepted, round: record.state.round,
      highestBallot: ballot, disk: .failed, holdsSeat: true, isProposing: true, responsiveSeats: SeatSet())
    let messages: [ConsensusMessage] = [
      .prepare(ballot), .accept(ballot, next.state), .vote(next), .commit(next.state),
      .submit(identity: record.identity, Batch(id: 1, after: record.state.round, operations: operations)),
      .forwardingTokenWanted(sentAt: .distantFuture),
      .forwardingToken(forwardingToken, view, requestSentAt: .distantFuture),
      .poll(nonce: generator.next(), sentAt: .distantFuture), .pollResponse(response),
      .forward(ForwardedBatch(id: id, forwardingToken: forwardingToken, timeout: .seconds(2), operations: operations)),
      .verdict(id, .applied(before: next.state.stamp), forwardingToken),
    ]
    return generator.pick(messages)
  }

  // MARK: Floods

  /// The random gap between two datagrams of a flood, up to twice the mean. With fixed gaps, floods would synchronise
  /// with each other and with timers.
  mutating func gap(in flood: Flood) -> Duration {
    let maximumMicroseconds = 2_000_000 / max(flood.perSecond, 1)
    return .microseconds(1 + generator.below(maximumMicroseconds))
  }

  /// The next datagram of a flood that has sent `sent` datagrams so far.
  mutating func floodDatagram(of flood: Flood, to host: Int, sent: Int, _ targets: AdversaryView) -> Datagram {
    let source = source(of: flood, to: host, sent: sent, targets)
    let isHost = targets.isHost(source)
    // A datagram from a host's address claims to be from that host. Half of the others claim a third party's address.
    let claimsOwnAddress = isHost || generator.chance(0.5)
    // Half of the draws are out of range, and all of those name the same third party.
    let draw = generator.below(2 * Adversary.floodAddressCount)
    let thirdParty = draw < Adversary.floodAddressCount ? draw : Adversary.frequentThirdParty
    let claimed = claimsOwnAddress ? source : Adversary.floodAddress(thirdParty)
    let incarnation = isHost ? max(1, targets.incarnations.highest(of: source)) : targets.wall(of: host)
    let body = body(of: flood.content, sent: sent)
    let isIntroduction = flood.content == .introductions
    let sender = Message.Sender(
      address: claimed, incarnation: incarnation, isAuthoritative: false, wantsIntroduction: isIntroduction)
    var message = Message(
      sender: sender, stamp: .initial, digest: generator.next(), nonce: generator.next(), body: body)
    if isIntroduction { message.paddedSize = Wire.introductionSize }
    if case .pull = body { message.paddedSize = Wire.maximumPlainSize }
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  private mutating func source(of flood: Flood, to target: Int, sent: Int, _ targets: AdversaryView) -> Address {
    switch flood.source {
    case .one: return Adversary.floodAddress(0)
    case .some(let count): return Adversary.floodAddress(sent % max(count, 1))
    case .many: return Adversary.floodAddress(generator.below(Adversary.floodAddressCount))
    case .neighbour(let host):
      return targets.address(of: host).with(port: UInt16(10_000 + generator.below(50_000)))
    case .impostor(let host): return targets.address(of: host)
    case .anyHost:
      let others = targets.hosts.indices.filter { $0 != target }
      return targets.address(of: generator.pick(others))
    }
  }

  private mutating func body(of content: Flood.Content, sent: Int) -> Message.Body {
    switch content {
    case .introductions: return .join
    case .short: return Adversary.shortBody(sent % 4)
    case .anything:
      // The four short kinds in turn, and then a pull.
      if sent % 5 == 4 { return .pull(after: nil, buckets: (0..<Wire.bucketCount).map { _ in generator.next() }) }
      return Adversary.shortBody(sent % 5)
    }
  }

  private static func shortBody(_ number: Int) -> Message.Body {
    switch number {
    case 0: .gossip
    case 1: .ping(target: Host.address(inSlot: 0))
    case 2: .join
    default: .ack
    }
  }

  // MARK: Addresses

  /// The flood address with this number, in 100.64.0.0/10, where no host is.
  private static func floodAddress(_ number: Int) -> Address {
    Address(ipv4: floodNetwork | UInt32(number), port: DefaultPort.gossip)
  }

  private static let floodNetwork: UInt32 = 0x6440_0000
  private static let floodNetmask: UInt32 = 0xFFC0_0000
  private static let floodAddressCount = (1 << 22) - 1
  /// The number of one more address, which floods often claim but never send from.
  private static let frequentThirdParty = floodAddressCount

  /// An address that lies and noise come from.
  private mutating func randomSourceAddress() -> Address {
    let address = Adversary.network | UInt32(generator.below(256))
    return Address(ipv4: address, port: UInt16(1024 + generator.below(60_000)))
  }

  /// The network of `randomSourceAddress`: 192.168.0.0/16, where no host is.
  private static let network: UInt32 = 0xC0A8_0000
  private static let netmask: UInt32 = 0xFFFF_0000

  /// The network of made-up members: 198.18.0.0/15, where no host is.
  private static let fakeMemberNetwork: UInt32 = 0xC612_0000
  private static let fakeMemberAddressCount = 1 << 17

  // The ports of other services, which forged records name.
  private static let dnsPort: UInt16 = 53
  private static let redisPort: UInt16 = 6379

  /// Whether this is a source address of noise and lies, which no node may believe.
  static func isSourceOfLies(_ address: Address) -> Bool {
    UInt32(truncatingIfNeeded: address.low) & netmask == network
  }

  /// Whether only the adversary sends from this address or claims it.
  static func isUnverifiedPeer(_ address: Address) -> Bool {
    let isFloodAddress = UInt32(truncatingIfNeeded: address.low) & floodNetmask == floodNetwork
    return isFloodAddress || isSourceOfLies(address)
  }
}
