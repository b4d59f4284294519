// The helper's side of an indirect ping (SWIM's ping-req, section 3.1). `Probe` is the requester's side.
//
// A member that gets no ack from its target asks us to try. We send the target a ping of our own, and forward the ack.
// If no ack arrives in time, we send a nack, which shows the requester that its own network works (Lifeguard, section
// IV.A). Both the requester and the target must be members, so that nobody can use us to reach a third party.

/// The pings that we have sent on behalf of other members.
struct IndirectPings: Sendable {
  /// One accepted ping request.
  private struct Relay: Sendable {
    /// Matches the target's ack to this relay.
    let number: UInt64
    let target: Address
    let requester: Address
    /// The nonce of the ping request, which our ack or nack must repeat.
    let requestNonce: UInt64
    /// When to send the nack; `distantFuture` once it was sent.
    var nackAt: Instant
    let sentAt: Instant
  }

  private var relays: [Relay] = []
  private var lastRelayNumber: UInt64 = 0

  /// The share of the requester's deadline after which a helper sends a nack (Lifeguard, section IV.A).
  static let nackShare = 0.8

  /// When the next nack is due.
  var deadline: Instant { relays.reduce(.distantFuture) { min($0, $1.nackAt) } }

  /// Handles a ping request: pings the target, and schedules a nack for shortly before the requester's timeout.
  /// - Parameter hasMissedPing: whether the target is a suspect that has missed our last ping.
  /// - Returns: why we dropped the request; nil if the requester gets a response.
  mutating func accept(
    _ target: Address, for requester: Address, timeoutMilliseconds: UInt16, nonce: UInt64,
    hasMissedPing: Bool = false,
    _ context: Context, into outbox: inout Outbox
  ) -> DropReason? {
    guard target != context.localAddress, target != requester else { return .notMember }
    guard context.isActive(requester) else { return .notMember }
    let isEligible = isEligibleTarget(target, hasMissedPing: hasMissedPing, context)
    guard isEligible, outbox.allowPing(to: target, context) else {
      // We will not ping this target. Send a nack at once, because without a response the requester would conclude that
      // its own network is at fault.
      outbox.send(Outgoing(body: .nack, destination: requester, nonce: nonce))
      return nil
    }
    relays.removeAll { context.time - $0.sentAt > IndirectPings.relayLifetime }
    guard hasRoom(for: requester) else { return .flood }

    lastRelayNumber += 1
    outbox.send(Outgoing(body: .ping(target: target), destination: target, purpose: .relay(lastRelayNumber)))
    let nackDelay = Duration.milliseconds(timeoutMilliseconds).scaled(by: IndirectPings.nackShare)
    let relay = Relay(
      number: lastRelayNumber, target: target, requester: requester, requestNonce: nonce,
      nackAt: context.time + nackDelay,
      sentAt: context.time)
    relays.append(relay)
    return nil
  }

  /// Forwards the target's ack to the requester.
  mutating func ackReceived(forRelay number: UInt64, from target: Message.Sender, into outbox: inout Outbox) {
    guard let index = relays.firstIndex(where: { $0.number == number }) else { return }
    let relay = relays.remove(at: index)
    let ack = Message.Body.indirectAck(target: target.address, incarnation: target.incarnation)
    outbox.send(Outgoing(body: ack, destination: relay.requester, nonce: relay.requestNonce))
  }

  /// Sends a nack to each requester whose deadline is near. The relay stays, so that a late ack is still forwarded.
  /// - Returns: the targets that sent no ack, so that we can probe them ourselves. Our probe speeds up detection if a
  ///   process crashes right after it starts: only one or two members know of it, and they might not probe it for
  ///   seconds.
  @discardableResult
  mutating func advance(at now: Instant, into outbox: inout Outbox) -> [Address] {
    var silentTargets: [Address] = []
    for index in relays.indices where relays[index].nackAt <= now {
      relays[index].nackAt = .distantFuture
      silentTargets.append(relays[index].target)
      outbox.send(Outgoing(body: .nack, destination: relays[index].requester, nonce: relays[index].requestNonce))
    }
    return silentTargets
  }

  mutating func removeAll() { relays = [] }

  // MARK: Limits

  /// Whether we may ping this target for another member. An address that has never responded to us may belong to a
  /// third party, so such a target gets few pings or none.
  private func isEligibleTarget(_ target: Address, hasMissedPing: Bool, _ context: Context) -> Bool {
    guard let member = context.members[target], member.isActive else { return false }
    // We cannot reach this member ourselves.
    if member.isIndirectOnly { return false }
    // A presumed member is known only from reports, and may not exist. So we stop once it has missed a ping.
    if member.isPresumed, hasMissedPing { return false }
    return true
  }

  private func hasRoom(for requester: Address) -> Bool {
    guard relays.count < IndirectPings.capacity else { return false }
    let relaysForRequester = relays.count { $0.requester == requester }
    return relaysForRequester < IndirectPings.maximumPerRequester
  }

  /// How long we keep a relay: as long as `PendingRequests` waits for the ack.
  private static let relayLifetime = PendingRequests.retention
  /// The maximum number of relays. An honest member asks at most twice per probe, and only when acks are missing. So
  /// only a flood should fill the list.
  static let capacity = 256
  /// The maximum number of relays for one requester, to leave room for the others. A member that gets no acks at all
  /// asks twice a period, which makes some twenty requests in `relayLifetime`.
  static let maximumPerRequester = 32
}
