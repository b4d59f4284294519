// Checks that the later write wins. The rule sees only what clients see: when they asked, and what they were answered.
//
// It applies while every clock has been right, and no outsider has put the generation ahead of the clocks.

internal import UnumCore

/// The rule about the order of writes without voters, for the whole cluster.
struct OrderRule {
  /// How many writes were compared with an earlier one, and how often that was one that their node lacked.
  private(set) var compared = (all: 0, uninformed: 0)
  private var applies = true
  /// Each time that a write was accepted above all before it. A timed write is listed with the stamp of its end.
  private var greatestWrites: [(stamp: Stamp, acceptedAt: Instant)] = []
  /// The stamp that each pending write must exceed.
  private var floors: [RequestID: Stamp] = [:]
  /// The clock when each pending write was requested. With a greater generation, it could undo a later write.
  private var arrivals: [RequestID: UInt64] = [:]

  mutating func clockChanged(to clock: HostClock) { applies = applies && clock.isRight }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    guard applies, !step.hasVoters else { return }
    switch step.event {
    case .writeRequested(_, let request):
      arrivals[request] = step.wall
      floors[request] = greatestWrites.last { $0.acceptedAt + OrderRule.tolerance <= step.time }?.stamp
    case .notified(let stamp, OrderRule.outsider, _, _):
      if stamp.generation > step.wall + UInt64(OrderRule.tolerance.microseconds) { applies = false }
    default: break
    }
    for effect in step.effects where applies {
      if let (request, stamp) = step.ownWrite(acceptedBy: effect) { check(stamp, of: request, step, &findings) }
      switch effect {
      case .complete(_, .copied(let receipt)) where receipt.outcome == .overwritten:
        findings.broken(.laterWriteWins, "fails the wait for \(receipt.stamp) as overwritten, and all clocks are right")
      case .report(.writeOverwritten(let write, let winner)):
        findings.broken(.laterWriteWins, "loses \(write) to \(winner), and all clocks are right")
      default: break
      }
    }
  }

  private mutating func check(_ stamp: Stamp, of request: RequestID, _ step: Step, _ findings: inout ViolationCollector)
  {
    if let floor = floors.removeValue(forKey: request) {
      compared.all += 1
      if step.previousLatest.lastGeneration < floor.generation { compared.uninformed += 1 }
      if stamp <= floor { findings.broken(.laterWriteWins, "writes \(stamp), which loses to the earlier \(floor)") }
    }
    if let arrival = arrivals.removeValue(forKey: request), stamp.generation > arrival + OrderRule.maximumLead {
      findings.broken(.laterWriteWins, "writes \(stamp), although the write came at \(arrival)")
    }
    let last = stamp.end ?? stamp
    let greatest = greatestWrites.last?.stamp ?? .minimum
    if last > greatest { greatestWrites.append((last, step.time)) }
  }

  /// The name in notifies that come from outside the cluster.
  static let outsider = "outside"
  /// In microseconds: writes may count on from each other, and from a notify that is ahead by `tolerance`.
  private static let maximumLead: UInt64 = 100
  /// A simulated node can take several writes in one microsecond, and then counts this far ahead of its clock at most.
  private static let tolerance: Duration = .microseconds(10)
}
