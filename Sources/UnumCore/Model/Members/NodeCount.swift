// How many nodes a member counts, as its acks say in a cluster without a size.
//
// A node that joins learns of no member that died before, and lists the others one by one. So its status and its waits
// for all take the greatest count that a member states. A member states only what it has seen itself, because a count
// that was passed on would never expire.

/// A member's active and missing nodes. It fits into two bytes, on the wire and in the member list.
package struct NodeCount: Equatable, Sendable {
  /// What a member states that has a size, or runs 0.1.0.
  package static var unstated: NodeCount { NodeCount(rawValue: 0) }
  /// The highest bit. The others hold a total of up to 32,767, and a cluster has at most 10,000 members.
  private static let missingFlag: UInt16 = 0x8000

  package let rawValue: UInt16

  package init(rawValue: UInt16) { self.rawValue = rawValue }

  init(active: Int, missing: Int) {
    let total = min(UInt16(clamping: active + missing), ~NodeCount.missingFlag)
    rawValue = missing > 0 ? total | NodeCount.missingFlag : total
  }

  var isAnyMissing: Bool { rawValue & NodeCount.missingFlag != 0 }

  /// The total for a node with this many active members. A newcomer that only this node lists so far must not stand in
  /// for a missing node.
  func total(beside activeCount: Int) -> Int {
    max(Int(rawValue & ~NodeCount.missingFlag), activeCount + (isAnyMissing ? 1 : 0))
  }
}
