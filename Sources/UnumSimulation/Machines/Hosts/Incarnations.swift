// The incarnations that really exist: the truth with which we compare what nodes think of each other.

internal import UnumCore

/// The highest incarnation that anybody gave each address: its process, or a credible liar.
struct Incarnations {
  private var bySlot: [UInt64] = []

  /// The highest incarnation of an address; 0 if it never had one.
  func highest(of address: Address) -> UInt64 {
    Host.slot(of: address).flatMap { $0 < bySlot.count ? bySlot[$0] : nil } ?? 0
  }

  /// Somebody says that this address has this incarnation.
  mutating func note(_ incarnation: UInt64, of address: Address) {
    guard let slot = Host.slot(of: address) else { return }
    while bySlot.count <= slot { bySlot.append(0) }
    bySlot[slot] = max(bySlot[slot], incarnation)
  }
}
