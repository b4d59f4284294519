internal import UnumCore

/// The stamps that one process adopted, and since when it has listed each member.
struct ProcessHistory {
  /// A stamp that the process adopted.
  struct Held {
    var since: Instant
    var stamp: Stamp
    /// How many other members the process listed as active at that time.
    var others: Int
  }

  let started: Instant
  /// The base of the process's next write.
  private(set) var latest = Stamp.initial
  private var listed: [Address: Instant] = [:]
  private var history: [Held] = []

  init(at time: Instant = Instant(microseconds: 0)) {
    started = time
    history = [Held(since: time, stamp: .initial, others: 0)]
  }

  /// How many other members the process lists as active.
  var others: Int { listed.count }

  func lists(_ address: Address, since time: Instant) -> Bool { listed[address].map { $0 < time } ?? false }

  /// The stamp that the process held at that time; nil if it was not running yet.
  func held(at time: Instant) -> Held? { history.last { $0.since <= time } }

  mutating func append(_ step: Step, own address: Address, tombstoneLifetime: Duration) {
    latest = step.latest
    if case .moved = step.event { listed = [:] }
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp):
        history.append(Held(since: step.time, stamp: stamp, others: listed.count))
        if history.count > ProcessHistory.kept { history.removeFirst(ProcessHistory.kept / 2) }
      case .report(.memberChanged(_, let other, _, let to, _)) where other != address:
        if to != .alive && to != .suspect {
          listed[other] = nil
        } else if listed[other] == nil {
          listed[other] = step.time
        }
      case .report(.stalled(let stall)) where stall > tombstoneLifetime: listed = [:]
      default: break
      }
    }
  }

  /// How many stamps are kept: more than can arrive while one spreads.
  private static let kept = 256
}
