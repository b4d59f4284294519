// A bug, planted at the boundary of a node: a test changes what goes in and what comes out, to see a rule fail.
//
// The rules see the real event, not the mutated one: a datagram that a node ignores has still arrived. Bugs in the core
// itself, like those in `Tests/System/planted_bugs`, are more realistic, but each needs its own build.

package import UnumCore

/// A planted bug.
package struct Mutation {
  /// The settings that a process starts with. The rules use the host's own.
  package var settings: (_ host: Int, Settings) -> Settings = { $1 }
  /// The clocks as the node reads them.
  package var clock: (_ host: Int, Now) -> Now = { $1 }
  /// The event that the node gets in place of this one; nil drops it.
  package var event: (_ host: Int, Event) -> Event? = { $1 }
  /// The effects that are performed in place of the node's. The event is the unmodified one.
  package var effects: (_ host: Int, Event, [Effect]) -> [Effect] = { $2 }
  /// The deadline that is used in place of the node's.
  package var deadline: (_ host: Int, Instant) -> Instant = { $1 }
  /// The calls that a process makes to its disk in place of this one. The process sees only the last call's result.
  package var disk: (_ host: Int, DiskCall) -> [DiskCall] = { [$1] }
  /// Whether a process closes its HTTP port before it announces its leave.
  package var closesBeforeLeaving: (_ host: Int) -> Bool = { _ in false }
  /// The bytes that a new process reads in place of its file.
  package var file: (_ host: Int, [UInt8]) -> [UInt8] = { $1 }
  /// The provenance that a new process starts with in place of its file's.
  package var provenance: (_ host: Int, Provenance) -> Provenance = { $1 }
  /// The status that the node shows.
  package var status: (_ host: Int, StatusSnapshot) -> StatusSnapshot = { $1 }

  package init() {}
}
