package import UnumCore

/// Every change of a member's status in any node's list, and whether the node was right.
package struct MembershipLog: Sendable {
  /// One change of one member in one node's list.
  package struct Change: Equatable, Sendable {
    package var time: Instant
    /// The host whose list changed.
    package var observer: Int
    package var address: Address
    package var from: MemberStatus?
    package var to: MemberStatus
    package var reason: StatusChangeReason
    /// Whether the member's process ran at this address at that time.
    package var wasRunning: Bool
  }

  /// All changes, in order; empty unless `keepsChanges`.
  package private(set) var changes: [Change] = []
  var keepsChanges = true
  /// Running members marked suspect or dead.
  package private(set) var falseAlarms = FalseAlarms()
  /// How often a member whose process was not running was marked dead.
  package private(set) var trueDeaths = 0

  /// Records one change. The caller works out `wasRunning`, because passing the cluster in would copy this log.
  mutating func append(_ change: Change) {
    if keepsChanges { changes.append(change) }
    switch (change.to, change.wasRunning) {
    case (.suspect, true): falseAlarms.suspicions += 1
    case (.dead, true): falseAlarms.deaths += 1
    case (.dead, false): trueDeaths += 1
    case (.suspect, false), (.alive, _), (.left, _), (.replaced, _): break
    }
  }
}

/// How often nodes marked a running member suspect, and dead.
package struct FalseAlarms: Equatable, Sendable {
  package var suspicions = 0
  package var deaths = 0

  package static func - (later: FalseAlarms, earlier: FalseAlarms) -> FalseAlarms {
    FalseAlarms(suspicions: later.suspicions - earlier.suspicions, deaths: later.deaths - earlier.deaths)
  }
}
