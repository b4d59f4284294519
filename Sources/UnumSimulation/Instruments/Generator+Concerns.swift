internal import UnumCore

extension Generator {
  /// The generator of one concern of a run. Each concern has its own, so its draws do not change those of the others.
  init(seed: UInt64, for concern: String) { self.init(seed: Hash.mix(seed ^ Hash.of(concern))) }
}
