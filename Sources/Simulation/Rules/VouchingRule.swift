// Nobody writes behind the cluster's back. A new process neither vouches for the value nor writes on top of it before
// it has heard a process that vouches, or has waited for one in vain. By induction, the stamp that it starts from is
// one that the cluster held. While a seed has not answered, the wait for it is longer: that seed may know the value,
// and two newcomers must not make each other ready without it. The rule reads the headers of datagrams, on their way in
// and out.

internal import Gossip

/// The rule about what one process may vouch for.
struct VouchingRule {
  private let started: Instant
  private let firstStampTimeout: Duration
  private let seedTimeout: Duration
  /// The addresses that each seed had last; nil before it was looked up.
  private var seeds: [[Address]?]
  /// The sources and senders of received datagrams, and the process's own address.
  private var heard: Set<Address>
  /// Whether a datagram arrived from a process that vouches, or the wait is over. What the adversary says about itself
  /// does not count.
  private var mayVouch = false

  /// - Parameters:
  ///   - address: what the process advertises.
  ///   - started: when it began.
  ///   - seeds: how many it has. Zero if it advertises another's address: behind a port mapping, the rule cannot see
  ///     that the process met itself at a seed's address.
  init(
    of address: Address? = nil, from started: Instant = Instant(microseconds: 0), seeds: Int = 0,
    _ settings: Settings = Settings()
  ) {
    heard = Set([address].compactMap(\.self))
    self.started = started
    // Machines' clocks run up to a thousandth too fast.
    firstStampTimeout = .microseconds(settings.firstStampTimeout.microseconds * 99 / 100)
    seedTimeout = .microseconds(settings.seedTimeout.microseconds * 99 / 100)
    self.seeds = Array(repeating: nil, count: seeds)
  }

  /// Looks at every datagram and every accepted write of a young process.
  mutating func check(_ step: Step, _ findings: inout Findings) {
    guard !mayVouch else { return }
    note(step.event)
    let age = step.time - started
    mayVouch = mayVouch || age >= (seeds.isEmpty ? firstStampTimeout : seedTimeout)
    guard !mayVouch, age < firstStampTimeout || !hasHeardAllSeeds else { return }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, _) where Peek(bytes)?.vouches == true:
        findings.broken(.vouchesForWhatIsKnown, "vouches for \(step.stamp), and heard nobody")
      case .answer(_, .accepted(let stamp)):
        if case .notified = step.event { continue }
        findings.broken(.vouchesForWhatIsKnown, "writes \(stamp), and heard nobody")
      case .send, .answer, .notify, .watch, .dial, .publish, .retract, .resolve, .readiness, .report, .left, .store:
        continue
      }
    }
  }

  private mutating func note(_ event: Event) {
    switch event {
    case .received(let bytes, let source):
      guard let header = Peek(bytes), !Adversary.isSource(source) else { return }
      mayVouch = header.vouches
      heard.insert(source)
      if let sender = header.sender { heard.insert(sender) }
    case .resolved(let seed, let addresses, _):
      if !addresses.isEmpty, seeds.indices.contains(seed) { seeds[seed] = addresses }
    default: return
    }
  }

  private var hasHeardAllSeeds: Bool { seeds.allSatisfy { $0?.allSatisfy(heard.contains) ?? false } }
}
