/// The ID of a fault that was switched on, by which it is switched off.
package struct FaultID: Hashable, Sendable {
  package var number: Int
  package init(_ number: Int) { self.number = number }

  /// The ID of an episode, from the kind's place among all kinds and the episode's number.
  init(kind: Int, episode: Int) { number = kind * FaultID.perKind + episode }

  /// How many IDs each kind has. No run has that many episodes.
  static let perKind = 10_000
}
