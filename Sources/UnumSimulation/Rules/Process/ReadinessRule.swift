// Checks, by the headers of datagrams, that no write is based on a stale initial value.
//
// A new process neither claims to be authoritative, nor is ready, nor accepts a write until it has heard from an
// authoritative process, or has timed out waiting for one. Every authoritative process has followed the same rule, so
// the new one starts from a stamp that the cluster held. The wait counts from the look-up of its seeds. If
// `Settings.size` is set, the process also waits to meet a majority: for ever if it holds generation 0, and for a
// minute if it holds a value. A forced write that needs nothing from the old value ends the wait for a majority.

internal import UnumCore

/// The rule about when one process may be authoritative.
struct ReadinessRule {
  private let settings: Settings
  /// When the wait for an authoritative process ends.
  private var deadline: Instant
  /// When a process with a value may go on without a majority.
  private let majorityDeadline: Instant
  /// The seeds whose first look-up has not ended.
  private var unresolvedSeeds: Set<Int>
  /// The members that the process has listed.
  private var listedMembers: Set<Address> = []
  /// Whether the wait is over, or a datagram came from an authoritative process other than the adversary.
  private var mayBeAuthoritative = false
  /// The requests for forced writes that need nothing from the old value.
  private var forcedRequests: Set<RequestID> = []

  init(from started: Instant = Instant(microseconds: 0), _ settings: Settings = Settings()) {
    self.settings = settings
    let waitWithoutSeeds = settings.size == 1 ? .zero : settings.firstStampTimeout
    let wait = settings.seeds.isEmpty ? waitWithoutSeeds : settings.lookUpTimeout
    deadline = started + ReadinessRule.allowingForDrift(wait)
    majorityDeadline = started + ReadinessRule.allowingForDrift(.seconds(60))
    unresolvedSeeds = Set(settings.seeds.indices)
  }

  /// Shortens a timeout by 1 %, which amply covers clocks that run up to 0.1 % too fast.
  private static func allowingForDrift(_ time: Duration) -> Duration { time * 99 / 100 }

  /// Records the other members that the process lists from its start, which no report announces.
  mutating func recordPreloaded(members others: [Address]) { listedMembers.formUnion(others) }

  /// Checks every datagram, state and accepted write of a process until it may be authoritative.
  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    guard !mayBeAuthoritative else { return }
    collectEvidence(from: step)
    if hasWaitedLongEnough(at: step) { mayBeAuthoritative = true }
    guard !mayBeAuthoritative else { return }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, _) where DatagramPreview(bytes)?.isAuthoritative == true:
        findings.broken(.authorityIsEarned, "is authoritative for \(step.shownStamp), and heard nobody")
      case .publishState(let state) where state.waitReason == nil:
        findings.broken(.authorityIsEarned, "is ready with \(step.shownStamp), and heard nobody")
      default:
        guard let write = step.ownWrite(acceptedBy: effect) else { continue }
        findings.broken(.authorityIsEarned, "writes \(write.stamp), and heard nobody")
      }
    }
  }

  private func hasWaitedLongEnough(at step: Step) -> Bool {
    guard step.time >= deadline else { return false }
    let mayContinueAlone = step.time >= majorityDeadline && knowsOfAWrite(step)
    return hasMetMajority || mayContinueAlone || acceptsForcedWrite(step)
  }

  /// Notes what may shorten the wait. A datagram from an authoritative process ends the wait at once.
  private mutating func collectEvidence(from step: Step) {
    for case .report(.memberChanged(_, let address, _, .alive, _)) in step.effects { listedMembers.insert(address) }
    switch step.event {
    case .received(let bytes, let source):
      if let header = DatagramPreview(bytes), header.isAuthoritative, !Adversary.isSourceOfLies(source) {
        mayBeAuthoritative = true
      }
    case .resolved(let seed, _, _):
      unresolvedSeeds.remove(seed)
      if unresolvedSeeds.isEmpty {
        deadline = min(deadline, step.time + ReadinessRule.allowingForDrift(settings.joinTimeout))
      }
    case .writeRequested(let write, let request) where write.isForced:
      if case .setTimed(_, _, then: nil) = write.change { return }
      forcedRequests.insert(request)
    default: return
    }
  }

  private func acceptsForcedWrite(_ step: Step) -> Bool {
    step.effects.compactMap(step.ownWrite).contains { forcedRequests.contains($0.request) }
  }

  private var hasMetMajority: Bool {
    guard let size = settings.size else { return true }
    let membersIncludingSelf = listedMembers.count + 1
    return 2 * membersIncludingSelf > size
  }

  /// Whether the process holds a written stamp that is not its own write of this step.
  private func knowsOfAWrite(_ step: Step) -> Bool {
    if case .writeRequested = step.event { step.previousLatest.generation > 0 } else { step.latest.generation > 0 }
  }
}
