// When a node may speak for the cluster: with the first stamp that a peer vouches for, at once if the node is the
// first, or after three seconds if nobody answers. Otherwise a node that restarts behind a cluster's back would accept
// writes at generation 1 and lose every one of them.
//
// Being ready for clients is one thing, and vouching for the value to peers is another. A node without seeds is ready
// at once, because there is nobody to wait for. But others may still know it from before, and until they have had time
// to say so, it must not tell a joiner that the cluster holds (0, 42). So it vouches only once it has heard from a node
// that does, or after 1.5 s. While a seed has not answered, it waits longer: otherwise, if the seed that knows the
// value takes two seconds to answer, two newcomers convince each other that the value is 42. Its clients' writes wait
// just as long, because they need the generation of the cluster's value.
//
// Silence is not the same as an answer that we cannot read. If a seed says that it speaks another version, or belongs
// to another cluster, the value is probably there: an upgrade to another version of the protocol or a mistyped
// CLUSTER_NAME would otherwise make the new nodes ready with 42, one after the other, until the value is gone. So such
// a node is not ready and takes no writes until a node that it understands vouches for a stamp, or until it understands
// all those seeds, however long that takes: when the last of the others has been replaced, their value is gone anyway.
// Rejected: giving up after a time (the value would be lost a minute later), and believing two new nodes that only
// understand each other (neither knows the value).

/// Decides when the node is ready, and when it vouches for its stamp.
struct ReadinessGate: Equatable, Sendable {
  private(set) var state: Readiness?
  private let started: Instant
  private let joinsUntil: Instant
  /// When the node vouches for its own value if it has heard from every seed, and when it does otherwise.
  private let earliest: Instant
  private let latest: Instant
  private let hasSeeds: Bool
  /// Whether we never wait for seeds that we do not understand (`--alone`).
  private let startsAlone: Bool
  private var hasFirstStamp = false
  private var obstacles = Obstacles()
  /// Until this time we wait for a second header to confirm one that may have been damaged, or for others to tell us.
  private var heldUntil: Instant
  private var reportAt: Instant
  private var silence = ReadinessGate.usualSilence

  init(at now: Instant, _ settings: Settings) {
    started = now
    joinsUntil = now + settings.joinTimeout
    earliest = now + settings.firstStampTimeout
    latest = now + max(settings.seedTimeout, settings.firstStampTimeout)
    hasSeeds = !settings.seeds.isEmpty
    startsAlone = settings.startsAlone
    heldUntil = now
    reportAt = now
  }

  /// Why we do not know the value; nil if we know it, or if nobody else knows it either.
  var obstacle: Obstacle? { obstacles.latest }

  /// Whether to tell others that we are held back. A member that is held back only by another one does not say so, or
  /// two would wait for each other for ever.
  var isHeldBack: Bool { obstacles.isFirstHand }

  /// When the node becomes ready without hearing from anybody: at once if it has no seeds.
  var deadline: Instant {
    state != nil || obstacle != nil ? .distantFuture : max(hasSeeds ? joinsUntil : started, heldUntil)
  }

  /// When the node vouches for its stamp, unless it hears earlier from a node that does; never while there is an
  /// obstacle.
  /// - Parameter hasMetSeeds: whether we have heard from every seed. Then a new cluster need not wait any longer.
  func vouchesAt(hasMetSeeds: Bool) -> Instant {
    obstacle == nil ? max(hasMetSeeds ? earliest : latest, heldUntil) : .distantFuture
  }

  /// Whether this node vouches for its stamp, so that a newcomer may start from it. Until then writes have to wait,
  /// even on a node without seeds: others may still know the node and bring the value.
  func vouches(at now: Instant, hasMetSeeds: @autoclosure () -> Bool) -> Bool {
    hasFirstStamp || vouchesAt(hasMetSeeds: latest <= now || hasMetSeeds()) <= now
  }

  /// Makes the node ready if its time has come.
  /// - Returns: how the node became ready, if it did now.
  mutating func advance(at now: Instant) -> Readiness? {
    guard deadline <= now else { return nil }
    return become(hasSeeds ? .alone : .first)
  }

  /// We merged the stamp of a peer that vouches for it.
  mutating func receivedFirstStamp() -> Readiness? {
    hasFirstStamp = true
    obstacles.removeAll()
    return become(.synchronised)
  }

  /// What to do about a node from which we may be unable to learn the value.
  enum Consequence: Equatable {
    case nothing
    /// Contact it once more: its header may have been damaged on the way.
    case ask
    /// Contact all seeds, as at the start: the last obstacle is gone.
    case askAll
    /// There is an obstacle now. It is reported at first, and then more and more rarely.
    case wait(isReported: Bool)
    /// We went on without this node, and report that just as rarely.
    case goOn(without: Obstacle)
  }

  /// A seed sent a header that we do not understand.
  /// - Parameters:
  ///   - origin: why this node holds its value.
  ///   - isAlone: whether no other member is active.
  mutating func received(
    _ header: Header, _ obstacle: Obstacle, _ origin: Register.Origin, isAlone: Bool = true, at now: Instant
  ) -> Consequence {
    guard isAlone, mayHoldBack(because: obstacle.why, origin, at: now) else {
      // A key may also become wrong while a node runs.
      let isNews = obstacle.isAboutKeys || state == .alone && !hasFirstStamp
      return isNews && mayReport(at: now) ? .goOn(without: obstacle) : .nothing
    }
    if obstacles.received(header, obstacle, at: now) { return hold(at: now) }
    // One request at a time, or with seeds of two versions we would ask each of them in turn for ever.
    guard heldUntil <= now else { return .nothing }
    heldUntil = now + ReadinessGate.confirmationTimeout
    return .ask
  }

  /// A member says whether it is held back itself. If it is, nobody must learn from us that the value is 42. But a node
  /// that is ready ignores this, or one newcomer with a wrong seed would stop a cluster in which nobody has written.
  mutating func heard(
    from member: Address, isHeldBack: Bool, _ origin: Register.Origin, at now: Instant
  ) -> Consequence {
    let isFree = obstacles.understood(member, isHeldBack: isHeldBack)
    if isHeldBack, state == nil, obstacle == nil, mayHoldBack(because: .heldBack, origin, at: now) {
      obstacles.add(Obstacle(.heldBack, member), at: now)
      return hold(at: now)
    }
    return isFree ? askAll(at: now) : .nothing
  }

  /// Names were looked up again, so we may know that some obstacles are gone.
  mutating func lookedUp(at now: Instant, isGone: (Obstacle) -> Bool) -> Consequence {
    obstacles.removeSilent(at: now, isGone: isGone) ? askAll(at: now) : .nothing
  }

  /// Gives others time to tell us the value, or that we cannot understand them, before we go on alone.
  private mutating func askAll(at now: Instant) -> Consequence {
    heldUntil = now + ReadinessGate.confirmationTimeout
    return .askAll
  }

  /// A node that has heard a stamp from a peer that vouches for it carries on: its seeds are being upgraded before it.
  private func mayHoldBack(because why: Obstacle.Why, _ origin: Register.Origin, at now: Instant) -> Bool {
    !startsAlone && !hasFirstStamp && (obstacle != nil || mayDoubt(origin, because: why, at: now))
  }

  /// Whether our own value may be out of date, or merely the initial one. Otherwise it is too late: holding back would
  /// only take a value from our clients. A value from the disk, from a client that read it elsewhere, or from a notify
  /// says nothing about what seeds of another version hold. But a node that has served with it for a while goes on, or
  /// one newcomer with a wrong setting would stop it. And a value from the disk belongs to our own cluster, even if
  /// some seeds belong to another.
  private func mayDoubt(_ origin: Register.Origin, because why: Obstacle.Why, at now: Instant) -> Bool {
    switch (origin, why) {
    // Anybody who can forge a seed's address may have sent this, so it must not stop a node that serves.
    case (.initial, .otherKey), (.initial, .noKey): now - started < ReadinessGate.firstAnswers
    case (.initial, _): true
    case (.written, _), (_, .heldBack), (.restored, .cluster): false
    case (.restored, _), (.received, _):
      now - started < ReadinessGate.firstAnswers
    }
  }

  /// A node asks its seeds at once when it starts, and those that are there answer within this time.
  private static let firstAnswers: Duration = .seconds(10)

  private mutating func hold(at now: Instant) -> Consequence {
    state = nil
    return .wait(isReported: mayReport(at: now))
  }

  private mutating func mayReport(at now: Instant) -> Bool {
    guard reportAt <= now else { return false }
    reportAt = now + silence.wait()
    return true
  }

  /// All seeds turned out to be this node.
  mutating func metOnlyOurselves() -> Readiness? { become(.first) }

  /// Time for a `join` and its answer, and for the next ones if those are lost. More would only delay a node that
  /// received a damaged datagram from its seed.
  private static let confirmationTimeout: Duration = .seconds(3)

  /// The wait until the next report doubles each time: the line must neither get lost among others nor fill the log.
  private static let usualSilence = Backoff(from: .seconds(10), to: .seconds(600))

  private mutating func become(_ readiness: Readiness) -> Readiness? {
    guard state == nil else { return nil }
    state = readiness
    return readiness
  }
}
