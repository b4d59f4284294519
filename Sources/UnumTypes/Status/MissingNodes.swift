// Who is missing from a cluster. The status, the alarms and the errors of writes share this answer and its wording.

package struct MissingNodes: Equatable, Sendable {
  /// The nodes that may be missing, the latest loss first. A name occurs once, even if several machines have had it.
  package let names: [String]
  /// How many nodes the cluster lacks. Without a size, each named node counts, because it may serve another value.
  package let count: Int
  /// Those of `names` that are listed as having left, so that no network is to blame.
  package let stopped: [String]

  package static let nobody = MissingNodes(names: [], size: nil, activeCount: 0)

  /// The remedy while `mayIncludeRetired`.
  package static let startUnlessRetired = "Start those that you have not retired"

  /// The remedy if a node lacks others, but knows of none. Its size may then be wrong.
  package static func startOrCorrect(_ sizeSetting: String) -> String {
    "If that is the whole cluster, correct \(sizeSetting). Otherwise start the other nodes"
  }

  /// - Parameters:
  ///   - left: the names of the members that are listed as having left.
  ///   - dead: the names of the dead members. A name that is in both lists does not count as stopped.
  ///   - counted: without a size, the most nodes that a member counts.
  package init(
    names: [String], size: Int?, activeCount: Int, left: [String] = [], dead: [String] = [], counted: Int = 0
  ) {
    var seen: Set<String> = []
    self.names = names.filter { seen.insert($0).inserted }
    stopped = self.names.filter(Set(left).subtracting(dead).contains)
    if let size {
      count = max(size - activeCount, 0)
    } else {
      count = max(seen.count, counted - activeCount)
    }
  }

  /// Whether more nodes are named than are missing, so that the cluster does not need all of them.
  package var mayIncludeRetired: Bool { names.count > count }

  /// Whether each missing node is known to have been stopped.
  package var areAllStopped: Bool { !names.isEmpty && stopped == names && names.count >= count }

  /// The remedy while `areAllStopped`. It does not just name the size, because a last node without a disk would lose
  /// the value when it restarts with a new one.
  package var startOrRetire: String {
    if mayIncludeRetired { return Self.startUnlessRetired }
    return "\(start). If gone for good, follow \"Retire a host\" in \(Alarm.runbooks)"
  }

  var start: String { count == 1 ? "Start it" : "Start them" }

  /// The names in a sentence: `n1, n2`, or `some of n1, n2`. `list` escapes and joins names.
  package func description(list: ([String]) -> String) -> String {
    let isChoice = mayIncludeRetired && count > 0
    return isChoice ? "some of \(list(names))" : list(names)
  }
}
