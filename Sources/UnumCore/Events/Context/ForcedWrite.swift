// A forced write takes the wall clock, in milliseconds since 1970, as its generation. Plain writes count up by one, and
// never get that high. So a forced write wins over all earlier writes on every side of a partition, unless one of them
// has a generation that is ahead of the clock.
//
// Rejected: using the clock for every write. Lineage would no longer work, and a wrong clock could harm clusters that
// never force a write. Also rejected: microseconds. They come so near the ceiling (see `GenerationCeiling`) that a node
// with an unset clock would refuse the stamp.

package enum ForcedWrite {
  /// Why a node makes a plain write instead.
  package enum CannotForceError: Error, Equatable, Sendable {
    /// The node's clock is before the day of the release.
    case beforeRelease
    /// The node's own stamp is ahead of its clock by this many milliseconds, so the stamps beyond a partition may be
    /// ahead too, and the write might not win.
    case stampAhead(milliseconds: UInt64)
  }

  /// How many milliseconds a stamp may be ahead of the clock. This allows for a burst of writes, or normal clock skew.
  static let tolerance: UInt64 = 1000

  static func generation(onTopOf latest: Stamp, _ context: Context) -> Result<UInt64, CannotForceError> {
    guard context.now.wall >= context.settings.released else { return .failure(.beforeRelease) }
    let generation = latest.lastGeneration
    let clock = context.clockMilliseconds
    guard generation <= clock + tolerance else { return .failure(.stampAhead(milliseconds: generation - clock)) }
    return .success(max(generation + 1, clock))
  }

  /// Whether a starting node may make this write before it has the cluster's stamp, because the write depends on
  /// neither the current generation nor the current value.
  static func isSelfContained(_ write: Write, onTopOf latest: Stamp, _ context: Context) -> Bool {
    guard write.isForced, case .success = generation(onTopOf: latest, context) else { return false }
    return switch write.change {
    case .set: true
    // Without `then`, the timer would restore the current value.
    case .setTimed(_, _, let then): then != nil
    case .setBit, .add: false
    }
  }
}

extension Context {
  /// The wall clock in the unit of a forced write's generation.
  var clockMilliseconds: UInt64 { ceiling.effectiveClock / 1000 }
}
