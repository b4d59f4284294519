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
    var bytes = (0..<generator.below(Wire.maximumSize + 100)).map { _ in UInt8(generator.below(256)) }
    if generator.chance(0.5), bytes.count > Wire.headerSize, let header = Header(bytes) {
      bytes.replaceSubrange(..<Wire.headerSize, with: Header(cluster: header.cluster).bytes)
    }
    return Datagram(bytes: bytes, source: ownAddress())
  }

  /// A well-formed datagram with false claims. `held` is the host's stamp.
  mutating func lie(to host: Int, holding held: Stamp, _ targets: AdversaryView) -> Datagram {
    let source = ownAddress()
    let victim = targets.address(of: generator.below(targets.hosts.count))
    let wall = targets.wall(of: host)
    let claimed = generator.chance(0.5) ? victim : source
    let sender = Message.Sender(
      address: claimed, incarnation: wall + UInt64(generator.below(1_000_000)), isAuthoritative: generator.chance(0.5),
      wantsIntroduction: generator.chance(0.5))
    let stamp = Stamp(generation: wall, value: Int64(generator.below(1000)))
    var message = Message(
      sender: sender, stamp: stamp, digest: generator.next(), nonce: generator.next(), body: lyingBody(victim))
    if held.timer != nil { forgeTimer(in: &message, against: held) }
    let state = Record.State(rawValue: UInt8(generator.below(4))) ?? .dead
    message.rumours = [
      Record(
        address: victim, incarnation: wall + 1_000_000, state: state, name: "lie", httpPort: DefaultPort.http,
        accuser: state == .suspect || state == .dead ? source : nil)
    ]
    let cluster = generator.chance(0.1) ? Hash.of("another") : targets.cluster(of: host)
    return Datagram(bytes: Wire.encode(message, cluster: cluster), source: source)
  }

  /// Claims that little or nothing is left of the host's timer, or of one on a stamp that nobody wrote.
  private mutating func forgeTimer(in message: inout Message, against held: Stamp) {
    message.stamp.timer = Stamp.Timer(duration: .seconds(1), then: Int64(timerGenerator.below(1000)))
    if timerGenerator.chance(0.7) { message.stamp = held }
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
    case 6: .pull(after: nil, buckets: (0..<Wire.buckets).map { _ in generator.next() })
    case 7: .directMail
    default: .gossip
    }
  }

  /// A member's lie, which nodes believe until its victim refutes it. `cookie` marks the liar's datagrams to the host.
  ///
  /// The lie says that a host is suspect, dead, gone or alive at an incarnation that the host never had, or that
  /// members run at addresses that no host ever had. Joining is open, so nothing keeps liars out, but no lie may last.
  mutating func forgery(to host: Int, as liar: Int, cookie: UInt64, _ targets: AdversaryView) -> Datagram {
    if generator.chance(0.25) { return ghosts(to: host, as: liar, cookie: cookie, targets) }
    let victim = generator.below(targets.hosts.count)
    let state = Record.State(rawValue: UInt8(generator.below(4))) ?? .dead
    let address = targets.address(of: victim)
    // Nodes believe others up to a day ahead; half a day stays credible even if clocks were turned back.
    let ahead = 1 + UInt64(generator.below(43_200_000_000))
    let incarnation = targets.incarnations.highest(of: address) + (generator.chance(0.5) ? 1 : ahead)
    let source = targets.address(of: liar)
    let own = source == address ? incarnation : targets.incarnations.highest(of: source)
    var sender = Message.Sender(address: source, incarnation: own, isAuthoritative: false)
    sender.cookie = cookie
    var message = Message(sender: sender, stamp: .initial, digest: generator.next(), body: .gossip)
    message.rumours = [
      Record(
        address: address, incarnation: incarnation, state: state, name: "lie", httpPort: 6379,
        accuser: state == .suspect || state == .dead ? source : nil)
    ]
    let claim = Claim(address: address, incarnation: incarnation, source: source)
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source, claim: claim)
  }

  /// A member's lie about a dozen members that do not exist.
  private mutating func ghosts(to host: Int, as liar: Int, cookie: UInt64, _ targets: AdversaryView) -> Datagram {
    let source = targets.address(of: liar)
    var sender = Message.Sender(
      address: source, incarnation: max(1, targets.incarnations.highest(of: source)), isAuthoritative: false)
    sender.cookie = cookie
    var message = Message(sender: sender, stamp: .initial, digest: generator.next(), body: .gossip)
    message.rumours = (0..<12).map { _ in
      Record(
        address: Address(ipv4: Adversary.ghosts | UInt32(generator.below(1 << 17)), port: 53),
        incarnation: targets.wall(of: host), state: generator.chance(0.8) ? .alive : .suspect, name: "ghost",
        httpPort: 6379)
    }
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  // MARK: Consensus

  /// A forged consensus message that has a voter's address and incarnation and fits its disk, but lacks the cookie.
  mutating func forgedVote(to host: Int, as voter: Int, knowing record: VoterRecord, _ targets: AdversaryView)
    -> Datagram
  {
    let claimed = generator.chance(0.8) ? targets.address(of: voter) : ownAddress()
    let source = generator.chance(0.5) ? claimed : ownAddress()
    let incarnation = max(1, targets.incarnations.highest(of: claimed))
    let voters = targets.hosts[host].settings.voters
    let seat = voters?.seat(of: Host.name(voter)) ?? 0
    let message = Message(
      sender: Message.Sender(address: claimed, incarnation: incarnation, isAuthoritative: false), stamp: .initial,
      digest: generator.next(), body: .consensus(consensus(from: seat, of: voters?.names.count ?? 1, knowing: record)))
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  private mutating func consensus(from seat: Int, of seats: Int, knowing record: VoterRecord) -> ConsensusMessage {
    let ballot = Ballot(counter: record.promised.counter + 1, seat: seat, random: generator.next())
    var next = record
    next.promised = ballot
    if !next.state.seats.isEmpty { next.state.round += 1 }
    next.state.stamp.generation += 1
    // If a timer runs, the forged operation is its end.
    let end = record.state.stamp.timer.map { ConsensusOperation(.set($0.then), if: record.state.stamp) }
    let operations = [end ?? ConsensusOperation(.set(-1))]
    let forwardingToken = ForwardingToken(process: generator.next(), expires: Instant(microseconds: 1))
    let id = ForwardID(process: generator.next(), number: 1)
    let view = VoterView(states: Array(repeating: .diskFailed, count: seats), proposer: nil)
    let answer = PollAnswer(
      nonce: generator.next(), identity: record.identity, accepted: record.accepted, round: record.state.round,
      highest: ballot, disk: .failed, holdsSeat: true, isProposing: true, heard: SeatSet())
    let messages: [ConsensusMessage] = [
      .prepare(ballot), .accept(ballot, next.state), .vote(next), .commit(next.state),
      .submit(identity: record.identity, Batch(id: 1, after: record.state.round, operations: operations)),
      .forwardingTokenWanted(sentAt: .distantFuture), .forwardingToken(forwardingToken, view, askedAt: .distantFuture),
      .poll(nonce: generator.next(), sentAt: .distantFuture), .pollAnswer(answer),
      .forward(ForwardedBatch(id: id, forwardingToken: forwardingToken, timeout: .seconds(2), operations: operations)),
      .verdict(id, .applied(before: next.state.stamp), forwardingToken),
    ]
    return generator.pick(messages)
  }

  // MARK: Floods

  /// The random gap between two datagrams of a flood, up to twice the mean. With fixed gaps, floods would synchronise
  /// with each other and with timers.
  mutating func gap(in flood: Flood) -> Duration {
    .microseconds(1 + generator.below(2_000_000 / max(flood.perSecond, 1)))
  }

  /// The next datagram of a flood, after this many.
  mutating func floodDatagram(of flood: Flood, to host: Int, sent: Int, _ targets: AdversaryView) -> Datagram {
    let source = source(of: flood, to: host, sent: sent, targets)
    let isHost = targets.isHost(source)
    // The sender claims its own address or, half of the time, somebody else's: often that of the same third party.
    let isOwn = isHost || generator.chance(0.5)
    let other = generator.below(2 * Adversary.floodAddresses)
    let claimed = isOwn ? source : Adversary.floodAddress(min(other, Adversary.floodAddresses))
    let incarnation = isHost ? max(1, targets.incarnations.highest(of: source)) : targets.wall(of: host)
    let body = body(of: flood.content, sent: sent)
    let isLong = flood.content == .introductions
    let sender = Message.Sender(
      address: claimed, incarnation: incarnation, isAuthoritative: false, wantsIntroduction: isLong)
    var message = Message(
      sender: sender, stamp: .initial, digest: generator.next(), nonce: generator.next(), body: body)
    if isLong { message.paddedSize = Wire.introductionSize }
    if case .pull = body { message.paddedSize = Wire.maximumPlainSize }
    return Datagram(bytes: Wire.encode(message, cluster: targets.cluster(of: host)), source: source)
  }

  private mutating func source(of flood: Flood, to target: Int, sent: Int, _ targets: AdversaryView) -> Address {
    switch flood.source {
    case .one: return Adversary.floodAddress(0)
    case .some(let count): return Adversary.floodAddress(sent % max(count, 1))
    case .many: return Adversary.floodAddress(generator.below(Adversary.floodAddresses))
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
      if sent % 5 == 4 { return .pull(after: nil, buckets: (0..<Wire.buckets).map { _ in generator.next() }) }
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

  /// The flood address with this number, in 100.64.0.0/10, where no host is. The last is only claimed, never a source.
  private static func floodAddress(_ number: Int) -> Address {
    Address(ipv4: 0x6440_0000 | UInt32(number), port: DefaultPort.gossip)
  }

  private static let floodAddresses = 1 << 22 - 1

  /// An address that lies and noise come from.
  private mutating func ownAddress() -> Address {
    let address = Adversary.network | UInt32(generator.below(256))
    return Address(ipv4: address, port: UInt16(1024 + generator.below(60_000)))
  }

  /// The network of `ownAddress`: 192.168.0.0/16, where no host is.
  private static let network: UInt32 = 0xC0A8_0000

  /// The network of made-up members: 198.18.0.0/15, where no host is.
  private static let ghosts: UInt32 = 0xC612_0000

  /// Whether a datagram from here comes from the adversary, so that nobody may believe it.
  static func isSource(_ address: Address) -> Bool {
    UInt32(truncatingIfNeeded: address.low) & 0xFFFF_0000 == network
  }

  /// Whether only the adversary sends from this address or claims it.
  static func isUnverifiedPeer(_ address: Address) -> Bool {
    isSource(address) || UInt32(truncatingIfNeeded: address.low) & 0xFFC0_0000 == 0x6440_0000
  }
}
