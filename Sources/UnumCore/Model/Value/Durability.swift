// What a member says about its copy in each datagram, so that clients that wait for copies know how durable each copy
// is.

/// How a node keeps the stamp that it shows.
package enum Durability: UInt8, Equatable, Sendable {
  /// In memory: it has no disk.
  case inMemory
  /// It has a disk, and the stamp is on its way there.
  case storing
  /// On its disk.
  case stored
}
