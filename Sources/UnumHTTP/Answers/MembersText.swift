// `/members`: who is in the cluster, and who holds which value. A table for people; `JSON` has the same for programs.

import Unum

/// A node's view of the cluster, written out.
enum MembersText {
  /// An aligned table, a line on convergence, and the last lost writes.
  static func text(_ status: StatusSnapshot) -> String {
    var rows = [["NAME", "ADDRESS", "HTTP", "STATUS", "INCARNATION", "GENERATION", "VALUE", "RTT", "COPY"]]
    rows += status.members.map(row)
    if status.members.contains(where: { $0.sealKey != nil }) {
      let keys = status.members.map { $0.sealKey.map { $0.description } ?? "-" }
      rows = zip(rows, ["KEY"] + keys).map { $0 + [$1] }
    }
    return Table.aligned(rows) + "\n" + convergence(status) + initialValues(status) + collisions(status)
  }

  /// The cells of a member's row. A name with spaces is quoted, so nobody can forge a column.
  private static func row(_ member: Member) -> [String] {
    [
      ForeignText.name(member.name), "\(member.address)", member.reachedPort.map { "\($0)" } ?? "-",
      member.status.rawValue,
      "\(member.incarnation)", member.stamp.map { "\($0.generation)" } ?? "-",
      member.stamp.map { "\($0.value)" } ?? "-", member.roundTrip.map { "\($0.inMilliseconds) ms" } ?? "-",
      member.isSelf ? "this node" : member.convergence?.rawValue ?? "-",
    ]
  }

  /// One line: who holds this node's value.
  static func convergence(_ status: StatusSnapshot) -> String {
    let count = status.convergence
    let others = count.current + count.behind + count.unheard
    let head = "Value \(status.stamp.value), generation \(status.stamp.generation)"
    guard others > 0 else { return "\(head); no other active member is known.\n" }
    let current = "\(count.current) of \(others) other\(others == 1 ? " is" : "s are") current"
    let behind = count.behind > 0 ? ", \(count.behind) \(count.behind == 1 ? "is" : "are") behind" : ""
    let unheard =
      count.unheard > 0 ? ", \(count.unheard) \(count.unheard == 1 ? "has" : "have") not been heard from since" : ""
    return "\(head): \(current)\(behind)\(unheard).\n"
  }

  private static func initialValues(_ status: StatusSnapshot) -> String {
    let differ = status.members.contains { $0.convergence == .behind && $0.stamp?.generation == 0 }
    guard differ, status.stamp.generation == 0 else { return "" }
    return "Initial values differ until somebody writes; give all nodes the same --initial (INITIAL_VALUE).\n"
  }

  private static func collisions(_ status: StatusSnapshot) -> String {
    let (overwritten, unknown) = (status.overwrittenWrites, status.unknownWrites)
    guard overwritten > 0 || unknown > 0 else { return "" }
    let writes = "\(status.sets) write\(status.sets == 1 ? "" : "s")"
    return "Of \(writes) to this node, \(overwritten) \(overwritten == 1 ? "was" : "were") overwritten"
      + (unknown > 0 ? ", and \(unknown) more may have been.\n" : ".\n")
  }
}

extension Member {
  /// The member's HTTP port; nil if it has none that other machines can reach.
  var reachedPort: UInt16? { httpPort == 0 ? nil : httpPort }
}
