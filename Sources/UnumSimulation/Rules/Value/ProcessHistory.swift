internal import UnumCore

/// The stamps that one process adopted, and since when it has listed each member.
struct ProcessHistory {
  /// A stamp that the process adopted.
  struct Adoption {
    var since: Instant
    var stamp: Stamp
    /// How many other members the process listed as active at that time.
    var activePeerCount: Int
  }

  let startedAt: Instant
  private var listedSince: [Address: Instant] = [:]
  private var history: [Adoption] = []

  init(at time: Instant = Instant(microseconds: 0)) {
    startedAt = time
    history = [Adoption(since: time, stamp: .initial, activePeerCount: 0)]
  }

  /// How many other members the process lists as active.
  var activePeerCount: Int { listedSince.count }

  func lists(_ address: Address, since time: Instant) -> Bool {
    guard let listedAt = listedSince[address] else { return false }
    return listedAt < time
  }

  /// The last adoption up to that time; nil if the process was not running yet.
  func adoption(at time: Instant) -> Adoption? { history.last { $0.since <= time } }

  mutating func append(_ step: Step, localAddress: Address, tombstoneLifetime: Duration) {
    if case .moved = step.event { listedSince = [:] }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp):
        history.append(Adoption(since: step.time, stamp: stamp, activePeerCount: listedSince.count))
        if history.count > ProcessHistory.maximumAdoptions { history.removeFirst(ProcessHistory.maximumAdoptions / 2) }
      case .report(.memberChanged(_, let other, _, let newStatus, _)) where other != localAddress:
        if !newStatus.isActive {
          listedSince[other] = nil
        } else if listedSince[other] == nil {
          listedSince[other] = step.time
        }
      // After so long a stall, a node forgets all members.
      case .report(.stalled(let stall)) where stall > tombstoneLifetime: listedSince = [:]
      default: break
      }
    }
  }

  /// How many stamps are kept: more than can arrive while one spreads.
  private static let maximumAdoptions = 256
}
