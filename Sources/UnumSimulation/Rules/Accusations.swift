// Who accused whom.

internal import UnumCore

/// The accusations that members really made: the truth with which we compare those in datagrams.
struct Accusations {
  private struct Key: Hashable {
    var accuser: Address
    var accused: Address
    var incarnation: UInt64
  }

  private var made: Set<Key> = []

  /// This accuser, or a liar in its name that nodes could believe, accuses a member.
  mutating func note(_ accuser: Address, of accused: Address, at incarnation: UInt64) {
    made.insert(Key(accuser: accuser, accused: accused, incarnation: incarnation))
  }

  func wereMade(by accuser: Address, of accused: Address, at incarnation: UInt64) -> Bool {
    made.contains(Key(accuser: accuser, accused: accused, incarnation: incarnation))
  }
}
