// Counts the nodes that hold the value. All views of the status share this count.

/// How many nodes hold a stamp or a later one, and why the others do not count.
public struct ValueCount: Codable, Equatable, Sendable {
  /// How many active members hold the stamp, including the reporting node.
  public var holding: Int
  /// The cluster's stated size, or the number of active members if that is greater. Without a size, the active and
  /// the dead members, as the member that knows of the most counts them.
  public var all: Int
  /// The names of the active members that have reported an older stamp.
  public var behind: [String]
  /// The names of the active members that have not said what they hold.
  public var unheard: [String]
  /// The names of the dead members, without those that left or were replaced.
  public var dead: [String]
  /// Who is missing while fewer than ``all`` are active, the latest loss first: the dead members, and those that have
  /// been active since the cluster last had its size. If these are more than are missing, some may be retired.
  public var gone: [String]
  /// How many of ``all`` are neither active nor listed as dead.
  public var missing: Int

  /// Counts the members that a node lists, itself included. `missingNames` may name nodes that it no longer lists,
  /// and `counted` is the most nodes that another member counts.
  package init(of members: [Member], size: Int?, missingNames: [String] = [], counted: Int = 0) {
    let active = members.filter(\.isActive)
    behind = active.filter { $0.convergence == .behind }.map(\.name)
    unheard = active.filter { $0.convergence == .unheard }.map(\.name)
    holding = active.count - behind.count - unheard.count
    dead = members.filter { $0.status == .dead }.map(\.name)
    let missingNodes = MissingNodes(names: missingNames + dead, size: size, activeCount: active.count, counted: counted)
    all = active.count + missingNodes.count
    gone = missingNodes.count > 0 ? missingNodes.names : []
    missing = max(missingNodes.count - dead.count, 0)
  }
}
