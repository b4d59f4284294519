// Operations that wait for the voters, at a voter and at a node that forwards them alike.
//
// One batch is in flight at a time, and whatever comes meanwhile shares the next. An operation that never left the queue
// has certainly not been applied; of one in flight, only a verdict can say that.

/// Operations that somebody waits for. They stay together.
struct Order: Equatable, Sendable {
  enum Owner: Equatable, Sendable {
    case client(RequestID)
    case forwarder(ForwardID, at: Address)
  }

  let owner: Owner
  let operations: [AgreedOperation]
  let deadline: Instant
}

/// The orders of one node, oldest first.
struct Orders: Equatable, Sendable {
  private var waiting: [Order] = []
  private var inFlight: [Order] = []
  /// How many of those in flight are past their deadline, and have had their verdict.
  private var expired = 0

  var count: Int { waiting.count + inFlight.count }
  var isWaiting: Bool { !waiting.isEmpty }
  /// Whether anybody still waits for the batch in flight.
  var isInFlight: Bool { expired < inFlight.count }
  var deadline: Instant { isInFlight ? inFlight[expired].deadline : waiting.first?.deadline ?? .distantFuture }

  mutating func add(_ order: Order) { waiting.append(order) }

  /// Puts as many into flight as fit into a datagram.
  mutating func beginBatch() -> [AgreedOperation] {
    assert(!isInFlight, "one batch at a time")
    var room = Wire.batchRoom
    let taken = waiting.prefix { order in
      room -= Wire.size(of: order.operations)
      return room >= 0
    }
    (inFlight, expired) = (Array(taken), 0)
    waiting.removeFirst(inFlight.count)
    return inFlight.flatMap(\.operations)
  }

  /// Gives each order in flight its share of the batch's verdict.
  mutating func endBatch(_ verdict: Verdict, into mail: inout Mail) {
    var verdict = verdict
    for (index, order) in inFlight.enumerated() {
      if index >= expired { mail.decide(order, verdict) }
      guard case .applied(var stamp) = verdict else { continue }
      for operation in order.operations { _ = operation.apply(to: &stamp) }
      verdict = .applied(before: stamp)
    }
    (inFlight, expired) = ([], 0)
  }

  /// The batch has not been applied, and never can be, so its orders may go into another.
  mutating func retryBatch() {
    waiting.insert(contentsOf: inFlight[expired...], at: 0)
    (inFlight, expired) = ([], 0)
  }

  /// Gives up on the orders whose time is over.
  /// - Parameter mayBeApplied: whether the batch in flight can take effect.
  mutating func expire(at now: Instant, because problem: AgreementProblem, mayBeApplied: Bool, into mail: inout Mail) {
    while isInFlight, inFlight[expired].deadline <= now {
      mail.decide(inFlight[expired], mayBeApplied ? .unknown(problem) : .notApplied(problem))
      expired += 1
    }
    refuse(waiting.prefix { $0.deadline <= now }.count, because: problem, into: &mail)
  }

  mutating func refuseWaiting(because problem: AgreementProblem, into mail: inout Mail) {
    refuse(waiting.count, because: problem, into: &mail)
  }

  private mutating func refuse(_ count: Int, because problem: AgreementProblem, into mail: inout Mail) {
    for order in waiting.prefix(count) { mail.decide(order, .notApplied(problem)) }
    waiting.removeFirst(count)
  }
}
