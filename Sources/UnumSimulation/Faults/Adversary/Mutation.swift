// A bug, planted at the boundary of a node: a test changes what goes in and what comes out, to see a rule fail.
//
// The rules see the real event, not what the mutation made of it: if a node ignores a datagram, that is a bug, and the
// datagram still arrived. Rejected: bugs in the core itself, like the two in `Tests/System`. They are more realistic,
// but each needs its own build, and forty builds are more than a test run can do.

package import UnumCore

/// A planted bug.
package struct Mutation {
  /// The settings that a process starts with. The rules use the host's own.
  package var settings: (_ host: Int, Settings) -> Settings = { $1 }
  /// The clocks as the node reads them.
  package var clock: (_ host: Int, Now) -> Now = { $1 }
  /// What the node gets in place of an event; nil drops it.
  package var event: (_ host: Int, Event) -> Event? = { $1 }
  /// What is recorded of what the node gets; nil forgets it.
  package var record: (_ host: Int, Event) -> Event? = { $1 }
  /// What happens to its effects. The event is the unmodified one.
  package var effects: (_ host: Int, Event, [Effect]) -> [Effect] = { $2 }
  /// What happens to its deadline.
  package var deadline: (_ host: Int, Instant) -> Instant = { $1 }
  /// The calls that a process makes to its disk in place of this one. It sees the result of the last of them.
  package var disk: (_ host: Int, DiskCall) -> [DiskCall] = { [$1] }
  /// Whether a process closes its HTTP port before it announces its leave.
  package var closesBeforeLeaving: (_ host: Int) -> Bool = { _ in false }
  /// What a new process reads in its file.
  package var file: (_ host: Int, [UInt8]) -> [UInt8] = { $1 }
  /// The status that the node shows.
  package var status: (_ host: Int, StatusSnapshot) -> StatusSnapshot = { $1 }

  package init() {}
}
