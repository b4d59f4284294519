internal import UnumCore

/// The highest incarnation that nodes may believe for each address. An incarnation counts if the address's own process
/// chose it, or if the adversary claimed it with a valid cookie.
struct IncarnationLedger {
  private var bySlot: [UInt64] = []

  /// The highest incarnation of an address; 0 if it never had one.
  func highest(of address: Address) -> UInt64 {
    guard let slot = Host.slot(of: address), slot < bySlot.count else { return 0 }
    return bySlot[slot]
  }

  mutating func raise(to incarnation: UInt64, of address: Address) {
    guard let slot = Host.slot(of: address) else { return }
    while bySlot.count <= slot { bySlot.append(0) }
    bySlot[slot] = max(bySlot[slot], incarnation)
  }
}
