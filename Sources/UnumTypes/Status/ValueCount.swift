// Counts the nodes that hold the value. All views of the status share this count.

/// How many nodes hold a stamp or a later one, and why the others do not count.
public struct ValueCount: Codable, Equatable, Sendable {
  /// How many active members hold the stamp, including the reporting node.
  public var holding: Int
  /// The cluster's stated size, or the number of active members if that is greater or no size is stated.
  public var all: Int
  /// The names of the active members that have reported an older stamp.
  public var behind: [String]
  /// The names of the active members that have not said what they hold.
  public var unheard: [String]
  /// The names of the dead members, without those that left or were replaced; the latest first.
  public var dead: [String]
  /// The names of the members that are dead or have left, the latest first. The list is empty unless the cluster is
  /// below its stated size. It omits a member that left and has started again at another address.
  public var gone: [String]
  /// How many nodes of the stated size are neither active nor listed as dead.
  public var missing: Int
  /// The last addresses of missing nodes whose names the node no longer knows, as after its restart; the latest first.
  /// It is nil if there are none.
  public var remembered: [String]?

  /// Counts the members that a node lists, itself included.
  package init(of members: [Member], size: Int?, remembered: [Address] = []) {
    let active = members.filter(\.isActive)
    all = max(size ?? 0, active.count)
    behind = active.filter { $0.convergence == .behind }.map(\.name)
    unheard = active.filter { $0.convergence == .unheard }.map(\.name)
    holding = active.count - behind.count - unheard.count
    func timeGone(of member: Member) -> Duration { member.timeGone ?? .zero }
    var absent = members.filter { member in
      let isGoneWithoutReplacement = member.timeGone != nil
      return member.status == .dead || isGoneWithoutReplacement
    }
    absent.sort { timeGone(of: $0) < timeGone(of: $1) }
    dead = absent.filter { $0.status == .dead }.map(\.name)
    let isBelowSize = active.count < all
    gone = isBelowSize ? absent.map(\.name) : []
    missing = max(all - active.count - dead.count, 0)
    if !remembered.isEmpty { self.remembered = remembered.map(\.description) }
  }
}
