// Checks, by the headers of datagrams, that no write is based on a stale initial value.
//
// A new process neither claims to be authoritative nor accepts a write until it has heard from an authoritative
// process, or has timed out waiting for one. By induction, it starts from a stamp that the cluster held. The wait
// counts from the look-up of its seeds. In a cluster with a size, a process that has met no majority waits for ever if
// it holds generation 0, and for a minute if it holds a value, or until it has accepted a forced write that needs
// nothing from the old value.

internal import UnumCore

/// The rule about when one process may be authoritative.
struct ReadinessRule {
  private let settings: Settings
  /// When the wait for an authoritative process ends.
  private var until: Instant
  /// When a process with a value may go on without a majority.
  private let aloneAt: Instant
  /// The seeds whose first look-up has not ended.
  private var unresolved: Set<Int>
  /// The members that the process has listed.
  private var heard: Set<Address> = []
  /// Whether the wait is over, or a datagram came from an authoritative process other than the adversary.
  private var mayBeAuthoritative = false
  /// The requests for forced writes that need nothing from the old value.
  private var forced: Set<RequestID> = []

  init(from started: Instant = Instant(microseconds: 0), _ settings: Settings = Settings()) {
    self.settings = settings
    let waitWithoutSeeds = settings.size == 1 ? .zero : settings.firstStampTimeout
    until = started + ReadinessRule.early(settings.seeds.isEmpty ? waitWithoutSeeds : settings.lookUpTimeout)
    aloneAt = started + ReadinessRule.early(.seconds(60))
    unresolved = Set(settings.seeds.indices)
  }

  /// Shortens a timeout, because machines' clocks run up to a thousandth too fast.
  private static func early(_ time: Duration) -> Duration { time * 99 / 100 }

  /// Records the other members that the process lists from its start, which no report announces.
  mutating func acquaint(with others: [Address]) { heard.formUnion(others) }

  /// Checks every datagram and accepted write of a process until it may be authoritative.
  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    guard !mayBeAuthoritative else { return }
    collectEvidence(from: step)
    mayBeAuthoritative =
      mayBeAuthoritative
      || until <= step.time
        && (hasMetMajority || aloneAt <= step.time && knowsOfAWrite(step) || acceptsForcedWrite(step))
    guard !mayBeAuthoritative else { return }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, _) where DatagramPreview(bytes)?.isAuthoritative == true:
        findings.broken(.authorityIsEarned, "is authoritative for \(step.stamp), and heard nobody")
      case .answer(_, .done(let stamp, _)) where step.confirmsOwnWrites:
        findings.broken(.authorityIsEarned, "writes \(stamp), and heard nobody")
      default:
        continue
      }
    }
  }

  private mutating func collectEvidence(from step: Step) {
    for case .report(.memberChanged(_, let address, _, .alive, _)) in step.effects { heard.insert(address) }
    switch step.event {
    case .received(let bytes, let source):
      if let header = DatagramPreview(bytes), !Adversary.isSource(source) {
        mayBeAuthoritative = header.isAuthoritative
      }
    case .resolved(let seed, _, _):
      unresolved.remove(seed)
      if unresolved.isEmpty { until = min(until, step.time + ReadinessRule.early(settings.joinTimeout)) }
    case .writeRequested(.set, let request, true), .writeRequested(.setTimed(_, _, .some), let request, true):
      if !step.hasVoters { forced.insert(request) }
    default: return
    }
  }

  private func acceptsForcedWrite(_ step: Step) -> Bool {
    step.effects.contains {
      if case .answer(let request, .done(_, nil)) = $0 { forced.contains(request) } else { false }
    }
  }

  private var hasMetMajority: Bool { 2 * (heard.count + 1) > settings.size ?? 0 }

  /// Whether the process holds a written stamp that is not its own write of this step.
  private func knowsOfAWrite(_ step: Step) -> Bool {
    if case .writeRequested = step.event { step.latest.generation > 1 } else { step.latest.generation > 0 }
  }
}
