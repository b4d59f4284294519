// How a node that does not vote gets its clients' operations to the voters, each once at most.
//
// A datagram may come twice and however late, and a voter cannot remember every batch for ever. So a batch needs a ticket,
// which names one process of one voter and expires by that voter's own clock; the voter remembers the batch until then. A
// batch keeps its first ticket, so it never reaches a second voter. Asking for a ticket commits to nothing, so we ask all,
// and take the quickest. Each verdict brings the next ticket.
//
// Rejected: a seat for every node (the state would not fit into a datagram), and deadlines by the wall clock (a clock that
// is set back would let a batch in twice).

/// The side of the node that does not vote.
struct Forwarder: Equatable, Sendable {
  private struct Offer: Equatable, Sendable {
    let ticket: Ticket
    let voter: Address
    let until: Instant
  }

  var orders = Orders()
  private var last: ForwardID
  private var offer: Offer?
  private var batch: Forward?
  private var voter: Address?
  private var resends = Forwarder.usualResends
  private var sendAt = Instant.distantFuture
  /// What the last voter said was wrong. We ask only for clients, and forget it when none waits.
  private var complaint: AgreementProblem?

  init(process: UInt64) { last = ForwardID(process: process, number: 0) }

  var deadline: Instant { min(orders.deadline, sendAt) }

  func problem(_ roster: Roster) -> AgreementProblem? { roster.hasMajority ? complaint : .noMajority }

  mutating func receive(_ message: AgreementMessage, from sender: Address, at now: Instant, into mail: inout Mail) {
    switch message {
    case .ticket(let ticket): take(ticket, from: sender, at: now)
    case .verdict(let id, let verdict, let ticket) where id == batch?.id && sender == voter:
      endBatch(verdict, into: &mail)
      take(ticket, from: sender, at: now)
    default: break
    }
  }

  private mutating func take(_ ticket: Ticket, from sender: Address, at now: Instant) {
    complaint = ticket.problem
    guard ticket.problem == nil, batch == nil, offer.map({ $0.until < now }) ?? true else { return }
    offer = Offer(ticket: ticket, voter: sender, until: now + Forwarder.freshness)
  }

  private mutating func endBatch(_ verdict: Verdict, into mail: inout Mail) {
    orders.endBatch(verdict, into: &mail)
    (batch, voter, sendAt) = (nil, nil, .distantFuture)
  }

  mutating func advance(_ roster: Roster, _ context: Context, into mail: inout Mail) {
    let now = context.time
    orders.expire(at: now, because: problem(roster) ?? .timeout, mayBeApplied: true, into: &mail)
    // Later orders need not wait for a voter that is gone, and reads may go to another.
    if let voter, !orders.isInFlight || !context.isActive(voter) {
      if batch?.operations.allSatisfy({ $0.change == .read }) == true { orders.retryBatch() }
      endBatch(.unknown(.timeout), into: &mail)
    }
    guard batch != nil || orders.isWaiting else { return (sendAt, complaint) = (.distantFuture, nil) }
    if sendAt == .distantFuture { (sendAt, resends) = (now, Forwarder.usualResends) }
    if batch == nil, let offer, now <= offer.until, context.isActive(offer.voter) {
      last.number += 1
      batch = Forward(id: last, ticket: offer.ticket, operations: orders.beginBatch())
      (voter, self.offer, sendAt, resends) = (offer.voter, nil, now, Forwarder.usualResends)
    }
    guard sendAt <= now else { return }
    sendAt = now + resends.wait()
    if let batch, let voter { mail.send(.forward(batch), toNode: voter) } else { mail.broadcast(.ticketWanted) }
  }

  /// How long a ticket shows that its voter runs. If it has died since, the batch's fate is unknown, so this is short.
  private static let freshness: Duration = .milliseconds(20)
  /// A voter answers within milliseconds; a dozen tries fit into a client's deadline.
  private static let usualResends = Backoff(from: .milliseconds(20), to: .milliseconds(250))
}

/// The voter's side: it hands out tickets, and lets each batch in once.
struct TicketDesk: Equatable, Sendable {
  /// A forwarder's last batch. It has given up on all before.
  private struct Entry: Equatable, Sendable {
    var id: ForwardID
    /// When the tickets of all its batches so far have expired.
    var until: Instant
    var verdict: Verdict?
  }

  enum Ruling {
    case new
    /// It is being dealt with, or nobody waits for it.
    case ignored
    case decided(Verdict)
  }

  private let process: UInt64
  private var entries: [Entry] = []
  /// Whether the voter is about to leave. It honours the tickets that it has given, and gives no more.
  var isClosing = false

  init(process: UInt64) { self.process = process }

  func ticket(_ problem: AgreementProblem?, _ context: Context) -> Ticket {
    Ticket(
      process: process, expires: context.time + TicketDesk.lifetime(context.settings),
      problem: isClosing ? problem ?? .timeout : problem)
  }

  mutating func admit(_ forward: Forward, _ context: Context) -> Ruling {
    let (id, expires, now) = (forward.id, forward.ticket.expires, context.time)
    // We may have let it in before, in another life or a while ago.
    guard forward.ticket.process == process, now < expires, expires <= now + TicketDesk.lifetime(context.settings)
    else {
      return .decided(.unknown(.timeout))
    }
    entries.removeAll { $0.until <= now }
    guard let index = entries.firstIndex(where: { $0.id.process == id.process }) else {
      guard entries.count < TicketDesk.capacity else { return .ignored }
      entries.append(Entry(id: id, until: expires))
      return .new
    }
    let last = entries[index]
    guard id.number > last.id.number else {
      return id == last.id ? last.verdict.map { .decided($0) } ?? .ignored : .ignored
    }
    entries[index] = Entry(id: id, until: max(last.until, expires))
    return .new
  }

  /// Keeps a verdict, in case its datagram is lost.
  mutating func note(_ verdict: Verdict, on id: ForwardID) {
    if let index = entries.firstIndex(where: { $0.id == id }) { entries[index].verdict = verdict }
  }

  /// Longer than a forwarder asks.
  private static func lifetime(_ settings: Settings) -> Duration { settings.agreementTimeout * 2 }
  /// More nodes than any cluster has had.
  private static let capacity = 4096
}
