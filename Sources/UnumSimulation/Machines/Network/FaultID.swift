/// Identifies a lasting fault, so that `Action.end` can end it.
package struct FaultID: Hashable, Sendable {
  package var number: Int
  package init(_ number: Int) { self.number = number }

  /// The ID of one occurrence (episode) of a fault. `kind` is an index into `FaultKind.allCases`.
  init(kind: Int, episode: Int) { number = kind * FaultID.perKind + episode }

  /// How many IDs each kind has. No run has that many episodes.
  static let perKind = 10_000
}
