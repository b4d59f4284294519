// Pings for others (SWIM's ping-req, section 3.1): only for members and only to members, so that nobody can use us to
// reach a third party. We send a ping of our own, so that we can send a nack if it goes unanswered.

/// The ping requests from members that we have not answered yet.
struct IndirectPings: Equatable, Sendable {
  private struct Relay: Equatable, Sendable {
    let number: UInt64
    let target: Address
    let asker: Address
    let askersNonce: UInt64
    /// When to send the nack; `distantFuture` once it was sent.
    var nackAt: Instant
    let asked: Instant
  }

  private var list: [Relay] = []
  private var number: UInt64 = 0

  var deadline: Instant { list.reduce(.distantFuture) { min($0, $1.nackAt) } }

  /// Pings a member for the asker, which waits for `deadline` milliseconds. Returns the reason if we refuse.
  /// - Parameter isSilent: whether the target is a suspect that has missed our last ping.
  mutating func accept(
    _ target: Address, for asker: Address, deadline: UInt16, nonce: UInt64, isSilent: Bool = false, _ context: Context,
    into outbox: inout Outbox
  ) -> DropReason? {
    guard target != context.ourselves, target != asker, context.isActive(asker) else { return .notMember }
    // We relay no pings to dead members, nor to addresses that have never answered us and may be a third party's. A
    // presumed member gets only a few, and none once it is silent. We send a nack, because no answer would look like
    // our own failure.
    let isOutOfReach = context.isUnreached(target) || isSilent && context.isPresumed(target)
    guard context.isActive(target), !isOutOfReach, outbox.allowPing(to: target, context) else {
      outbox.send(Outgoing(body: .nack, destination: asker, nonce: nonce))
      return nil
    }
    list.removeAll { context.time - $0.asked > IndirectPings.memory }
    guard list.count < IndirectPings.capacity, list.count(where: { $0.asker == asker }) < IndirectPings.perMember else {
      return .flood
    }
    number += 1
    outbox.send(Outgoing(body: .ping(target: target), destination: target, purpose: .relay(number)))
    let wait = Duration.microseconds(Int64(Double(deadline) * 1000 * context.settings.nackShare))
    list.append(
      Relay(
        number: number, target: target, asker: asker, askersNonce: nonce, nackAt: context.time + wait,
        asked: context.time))
    return nil
  }

  /// Passes the target's answer on to the asker.
  mutating func answered(_ number: UInt64, by member: Message.Sender, into outbox: inout Outbox) {
    guard let index = list.firstIndex(where: { $0.number == number }) else { return }
    let relay = list.remove(at: index)
    outbox.send(
      Outgoing(
        body: .indirectAck(target: member.address, incarnation: member.incarnation), destination: relay.asker,
        nonce: relay.askersNonce))
  }

  /// Sends a nack when the asker's time is nearly over (Lifeguard, section IV.A).
  /// - Returns: the members that did not answer, which is a sign that they may be gone. A process that ends right after
  ///   its start is known to one or two members, which would not probe it for seconds.
  @discardableResult
  mutating func advance(at now: Instant, into outbox: inout Outbox) -> [Address] {
    var silent: [Address] = []
    for index in list.indices where list[index].nackAt <= now {
      list[index].nackAt = .distantFuture
      silent.append(list[index].target)
      outbox.send(Outgoing(body: .nack, destination: list[index].asker, nonce: list[index].askersNonce))
    }
    return silent
  }

  mutating func removeAll() { list = [] }

  /// How long we remember a relay: as long as a pending request.
  private static let memory: Duration = .seconds(5)
  /// The most relays at a time. A member asks twice a period, and only when its pings go unanswered: more is a flood.
  static let capacity = 256
  /// The most relays for one member, to leave room for the others. A member whose pings are never answered asks twice a
  /// period, so we remember some twenty of its requests.
  static let perMember = 32
}
