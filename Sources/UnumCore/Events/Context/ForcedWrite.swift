// A forced write takes the wall clock, in milliseconds since 1970, as its generation. No side of a partition gets that
// far by counting writes, so the forced write wins over all earlier ones, unless a stamp there is ahead of the clock.
//
// Rejected: the clock in every write, which would end lineage, and let a wrong clock spoil clusters that never needed
// one; and microseconds, which come so near the ceiling that a node with an unset clock would refuse the stamp.

package enum ForcedWrite {
  /// Why a node makes a plain write instead.
  package enum ObstacleError: Error, Equatable, Sendable {
    /// The node's clock is before the day of the release.
    case beforeRelease
    /// The node's own stamp is ahead of its clock by this many milliseconds, so other sides may be ahead too.
    case stampAhead(milliseconds: UInt64)
  }

  /// How many milliseconds a stamp may be ahead: what a burst of writes adds, or a good clock is off by.
  static let tolerance: UInt64 = 1000

  static func generation(onTopOf latest: Stamp, _ context: Context) -> Result<UInt64, ObstacleError> {
    guard context.now.wall >= context.settings.released else { return .failure(.beforeRelease) }
    let (held, clock) = (latest.lastGeneration, context.clockMilliseconds)
    return held <= clock + tolerance
      ? .success(max(held + 1, clock)) : .failure(.stampAhead(milliseconds: held - clock))
  }

  /// Whether a starting node may make this write without the cluster's stamp: it needs neither generation nor value.
  static func standsAlone(_ write: Write, onTopOf latest: Stamp, _ context: Context) -> Bool {
    guard write.isForced, case .success = generation(onTopOf: latest, context) else { return false }
    return switch write.change {
    case .set: true
    case .setTimed(_, _, let then): then != nil
    case .setBit, .add: false
    }
  }
}

extension Context {
  /// The wall clock in the unit of a forced write's generation.
  var clockMilliseconds: UInt64 { ceiling.effectiveClock / 1000 }
}
