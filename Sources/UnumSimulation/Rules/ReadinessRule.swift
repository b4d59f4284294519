// No write is based on a stale initial value. A new process neither claims to be authoritative nor accepts a write
// until it has heard from an authoritative process, or has timed out waiting for one. By induction, the stamp that it
// starts from is one that the cluster held. The wait counts from the moment when the process could ask: when its seeds
// were looked up. And in a cluster with a size, no wait is long enough for a process that holds generation 0 and has
// met no majority; one that holds a value waits a minute for that majority. The rule reads the headers of datagrams, on
// their way in and out.

internal import UnumCore

/// The rule about when one process may be authoritative.
struct ReadinessRule {
  private let settings: Settings
  /// When the wait is over.
  private var until: Instant
  /// When a process with a value may go on without a majority.
  private let aloneAt: Instant
  /// The seeds whose first look-up has not ended.
  private var unresolved: Set<Int>
  /// The members that the process has listed.
  private var heard: Set<Address> = []
  /// Whether a datagram arrived from an authoritative process, or the wait is over. What the adversary says about
  /// itself does not count.
  private var mayBeAuthoritative = false

  init(from started: Instant = Instant(microseconds: 0), _ settings: Settings = Settings()) {
    self.settings = settings
    until = started + ReadinessRule.early(settings.seeds.isEmpty ? settings.firstStampTimeout : settings.lookUpTimeout)
    aloneAt = started + ReadinessRule.early(.seconds(60))
    unresolved = Set(settings.seeds.indices)
  }

  /// Machines' clocks run up to a thousandth too fast.
  private static func early(_ time: Duration) -> Duration { time * 99 / 100 }

  /// Checks every datagram and accepted write of a process until it may be authoritative.
  mutating func check(_ step: Step, _ findings: inout Findings) {
    guard !mayBeAuthoritative else { return }
    note(step)
    mayBeAuthoritative =
      mayBeAuthoritative || until <= step.time && (hasMetMajority || aloneAt <= step.time && knowsOfAWrite(step))
    guard !mayBeAuthoritative else { return }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, _) where DatagramPreview(bytes)?.isAuthoritative == true:
        findings.broken(.authorityIsEarned, "is authoritative for \(step.stamp), and heard nobody")
      case .answer(_, .done(let stamp)) where step.confirmsOwnWrites:
        findings.broken(.authorityIsEarned, "writes \(stamp), and heard nobody")
      default:
        continue
      }
    }
  }

  private mutating func note(_ step: Step) {
    for case .report(.memberChanged(_, let address, _, .alive, _)) in step.effects { heard.insert(address) }
    switch step.event {
    case .received(let bytes, let source):
      if let header = DatagramPreview(bytes), !Adversary.isSource(source) {
        mayBeAuthoritative = header.isAuthoritative
      }
    case .resolved(let seed, _, _):
      unresolved.remove(seed)
      if unresolved.isEmpty { until = min(until, step.time + ReadinessRule.early(settings.joinTimeout)) }
    default: return
    }
  }

  private var hasMetMajority: Bool { 2 * (heard.count + 1) > settings.size ?? 0 }

  /// Whether the process holds a written stamp that is not its own write of this step.
  private func knowsOfAWrite(_ step: Step) -> Bool {
    if case .writeRequested = step.event { step.latest.generation > 1 } else { step.latest.generation > 0 }
  }
}
