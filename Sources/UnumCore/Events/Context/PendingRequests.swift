// Our requests and their targets. An answer counts only if it repeats a request's nonce and comes from its target. So
// we can accept an answer from an unknown address, and forging an ack means guessing 64 bits. Requests stay for a while
// after they time out: a late answer still shows that the sender is alive, and gives a round-trip time.

/// The requests of the last few seconds, by nonce.
struct PendingRequests: Equatable, Sendable {
  /// Why a request was sent.
  enum Purpose: Equatable, Sendable {
    /// A ping to a member whose copy a client waits for.
    case copy
    /// A ping that asks for a member's stamp and alarms (see `StatusPoller`).
    case status
    /// A ping of the current probe.
    case probe
    /// A request to a helper to ping this member.
    case indirect(Address)
    /// A ping to a suspect, so that it can refute.
    case suspicion
    /// A ping for another member's probe: the relay with this number (see `IndirectPings`).
    case relay(UInt64)
    /// A `join` to an address in the address book.
    case join
    /// A `join` to a member, to learn whether it can reach us.
    case reach
    /// A ping that verifies an address: a newcomer's, or that of a member about which we heard something implausible.
    case verification
    /// A ping to see whether a member's digest still differs from ours.
    case comparison
    /// A ping that announces that we are leaving.
    case farewell
    /// The pull with this number (see `AntiEntropy`).
    case pull(UInt64)
  }

  struct Request: Equatable, Sendable {
    var nonce: UInt64
    /// The address of the member that we asked; for a `join`, the address that we sent it to.
    var target: Address
    var purpose: Purpose
    var asked: Instant
    /// The hash of the datagram, if it is a `join`: a node that does not understand us repeats the hash.
    var hash: UInt64?
    var isAnswered = false
    var isNoticed = false
  }

  private var list: [Request] = []
  private var nonces: Nonces

  init(key: SecretKey) { nonces = Nonces(key: key) }

  /// Records a request and returns its nonce.
  mutating func ask(_ target: Address, for purpose: Purpose, at now: Instant) -> UInt64 {
    forget(before: now - PendingRequests.memory)
    // While clients wait for copies, there are thousands of these pings a second, and probes need the room.
    if purpose == .copy, list.count >= PendingRequests.capacity * 3 / 4 {
      list.removeAll { $0.purpose == .copy && $0.isAnswered && now - $0.asked > PendingRequests.repeats }
    }
    let nonce = nonces.next()
    list.append(Request(nonce: nonce, target: target, purpose: purpose, asked: now))
    return nonce
  }

  /// Records the hash of a `join` that was sent.
  mutating func sent(_ bytes: [UInt8], nonce: UInt64) {
    if let index = list.lastIndex(where: { $0.nonce == nonce }) { list[index].hash = Hash.of(bytes) }
  }

  /// The address that we contacted, if these bytes answer a `join` that was not understood. No other datagram is this
  /// short. Another version may answer with a bare header, which names no `join` and so counts only for its source.
  func join(answeredBy bytes: [UInt8], from source: Address) -> Address? {
    if bytes.count == Wire.headerSize { return source }
    guard let hash = Header.requestHash(answeredBy: bytes) else { return nil }
    return list.last { $0.hash == hash }?.target
  }

  /// The recent request with this nonce, answered or not.
  func find(_ nonce: UInt64) -> Request? { list.last { $0.nonce == nonce } }

  /// The request that this message answers; nil when it answers none of our requests to its sender.
  func find(answeredBy message: Message, from source: Address) -> Request? {
    guard message.body.isAnswer, let request = find(message.nonce) else { return nil }
    let isFromTarget = message.sender.address == request.target
    let isExpected: Bool
    switch (message.body, request.purpose) {
    case (.ack, .join): isExpected = true
    case (.ack, .indirect), (.ack, .pull): isExpected = false
    // Any other purpose belongs to a ping.
    case (.ack, _): isExpected = isFromTarget
    case (.misdirected, .indirect), (.misdirected, .pull), (.misdirected, .join), (.misdirected, .reach):
      isExpected = false
    case (.misdirected, _): isExpected = source == request.target && !isFromTarget
    case (.indirectAck(let target, _), .indirect(let asked)): isExpected = isFromTarget && target == asked
    case (.nack, .indirect): isExpected = isFromTarget
    case (.page, .pull): isExpected = isFromTarget
    case (.notice, .join): isExpected = true
    case (.notice, .reach): isExpected = isFromTarget
    case (.indirectAck, _), (.nack, _), (.page, _), (.notice, _): isExpected = false
    case (.ping, _), (.join, _), (.pingRequest, _), (.gossip, _), (.directMail, _), (.pull, _), (.consensus, _):
      isExpected = false
    }
    return isExpected ? request : nil
  }

  /// Marks the request as answered; false if it was already answered (the answer came twice) or is unknown.
  mutating func answered(_ nonce: UInt64) -> Bool {
    guard let index = list.lastIndex(where: { $0.nonce == nonce }), !list[index].isAnswered else { return false }
    list[index].isAnswered = true
    return true
  }

  /// Marks that a notice answered the request, even after another answer; false if a notice already had.
  mutating func noticed(_ nonce: UInt64) -> Bool {
    guard let index = list.lastIndex(where: { $0.nonce == nonce }), !list[index].isNoticed else { return false }
    list[index].isNoticed = true
    return true
  }

  /// Waits for another answer to the same request.
  mutating func reopen(_ nonce: UInt64) {
    if let index = list.lastIndex(where: { $0.nonce == nonce }) { list[index].isAnswered = false }
  }

  private mutating func forget(before instant: Instant) {
    let kept = list.firstIndex { $0.asked >= instant } ?? list.count
    let surplus = list.count + 1 - PendingRequests.capacity
    let dropped = max(kept, surplus)
    if dropped > 0 { list.removeFirst(dropped) }
  }

  /// How long we remember a request: longer than a probe at the worst local health or the longest round trip, not both.
  private static let memory: Duration = .seconds(5)
  /// How long an answered `copy` request is kept under load, so that a duplicated answer is not counted as dropped.
  private static let repeats: Duration = .milliseconds(100)
  /// The most requests that we remember; the oldest go first. A node sends a few dozen a second, and ten to each
  /// suspect, so this holds 80 suspects for all of `memory`, or pings to hundreds of members until they answer.
  private static let capacity = 4096
}
