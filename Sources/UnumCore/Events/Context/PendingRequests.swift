// Our requests and their targets. A response counts only if it repeats a request's nonce and comes from its target. So
// we can accept a response from an unknown address, and forging an ack means guessing 64 bits. Requests stay for a
// while after they time out: a late response still shows that the sender is alive, and gives a round-trip time.

/// The requests of the last few seconds, by nonce.
struct PendingRequests: Sendable {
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

    /// Whether clients cause such requests, and so may cause very many.
    var isForClients: Bool { self == .copy || self == .status }
  }

  struct Request: Sendable {
    var nonce: UInt64
    /// The address of the member that we asked; for a `join`, the address that we sent it to.
    var target: Address
    var purpose: Purpose
    var sentAt: Instant
    /// The hash of the datagram, if it is a `join`: a node that does not understand us repeats the hash.
    var hash: UInt64?
    var hasResponse = false
    var hasNotice = false
  }

  private var list: [Request] = []
  private var nonces: Nonces

  init(key: SecretKey) { nonces = Nonces(key: key) }

  /// Records a request and returns its nonce.
  mutating func addRequest(to target: Address, for purpose: Purpose, at now: Instant) -> UInt64 {
    forget(before: now - PendingRequests.retention)
    // While clients wait for copies or a status, we send thousands of pings a second. Forget the acknowledged ones
    // early, or they would push the probes' requests out of the list.
    let isNearlyFull = list.count >= PendingRequests.capacity * 3 / 4
    if purpose.isForClients, isNearlyFull {
      list.removeAll { request in
        guard request.purpose.isForClients, request.hasResponse else { return false }
        return now - request.sentAt > PendingRequests.duplicateWindow
      }
    }
    let nonce = nonces.next()
    list.append(Request(nonce: nonce, target: target, purpose: purpose, sentAt: now))
    return nonce
  }

  /// Records the hash of a `join` that was sent.
  mutating func joinSent(_ bytes: [UInt8], nonce: UInt64) {
    if let index = index(of: nonce) { list[index].hash = Hash.of(bytes) }
  }

  /// The address that we sent a `join` to, if these bytes are an incompatible peer's response to it. We recognise such
  /// a response by its size, and find the `join` by the hash in it. Another version may respond with a bare header,
  /// which has no hash. We then assume that the `join` went to `source`.
  func joinTarget(forResponse bytes: [UInt8], from source: Address) -> Address? {
    if bytes.count == Wire.headerSize { return source }
    guard let hash = Header.requestHash(inResponse: bytes) else { return nil }
    return list.last { $0.hash == hash }?.target
  }

  /// The recent request with this nonce, whether or not it has had a response.
  func find(_ nonce: UInt64) -> Request? { list.last { $0.nonce == nonce } }

  /// The request that this message responds to; nil if it matches none of our requests to its sender.
  func find(forResponse message: Message, from source: Address) -> Request? {
    guard message.body.isResponse, let request = find(message.nonce) else { return nil }
    let isFromTarget = message.sender.address == request.target
    let isExpected: Bool
    switch (message.body, request.purpose) {
    // Any node may respond to a `join`, whatever address it advertises.
    case (.ack, .join): isExpected = true
    case (.ack, .indirect), (.ack, .pull): isExpected = false
    // All other requests expect an ack from their target.
    case (.ack, _): isExpected = isFromTarget
    case (.misdirected, .indirect), (.misdirected, .pull), (.misdirected, .join), (.misdirected, .reach):
      isExpected = false
    // The response must come from the address that we pinged, but from a process that advertises another one.
    case (.misdirected, _): isExpected = source == request.target && !isFromTarget
    case (.indirectAck(let target, _), .indirect(let probed)): isExpected = isFromTarget && target == probed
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

  /// Records a response to the request. Returns false if the response is a duplicate, or the request is unknown.
  mutating func recordResponse(_ nonce: UInt64) -> Bool {
    guard let index = index(of: nonce), !list[index].hasResponse else { return false }
    list[index].hasResponse = true
    return true
  }

  /// Records a notice about the request, which may follow another response. Returns false unless it is the first
  /// notice.
  mutating func recordNotice(_ nonce: UInt64) -> Bool {
    guard let index = index(of: nonce), !list[index].hasNotice else { return false }
    list[index].hasNotice = true
    return true
  }

  /// Lets the next response count as the first again. A helper's `nack` may still be followed by its indirect ack.
  mutating func reopen(_ nonce: UInt64) {
    if let index = index(of: nonce) { list[index].hasResponse = false }
  }

  private func index(of nonce: UInt64) -> Int? { list.lastIndex { $0.nonce == nonce } }

  /// Removes the requests that were sent before this instant, and makes room for one more.
  private mutating func forget(before instant: Instant) {
    let expiredCount = list.firstIndex { $0.sentAt >= instant } ?? list.count
    let surplusCount = list.count + 1 - PendingRequests.capacity
    let removedCount = max(expiredCount, surplusCount)
    if removedCount > 0 { list.removeFirst(removedCount) }
  }

  /// How long we remember a request. This covers a probe at the worst local health, or one at the longest round trip,
  /// though not both at once.
  static let retention: Duration = .seconds(5)
  /// How long an acknowledged ping for clients is kept under load, so that a duplicated ack is not counted as dropped.
  private static let duplicateWindow: Duration = .milliseconds(100)
  /// The most requests that we remember; the oldest go first. Each second, a node sends a few dozen, plus ten for each
  /// suspect. So there is room for the pings to 80 suspects during `retention`, or for a burst to hundreds of members.
  private static let capacity = 4096
}
