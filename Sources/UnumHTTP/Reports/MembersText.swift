// `/members`: who is in the cluster, and who holds which value. A table for people; `JSON` has the same for programs.

import Unum
import UnumText

enum MembersText {
  /// Up to this many members, the table lists all of them. A longer table would not fit a terminal of 24 lines.
  private static let longestShortList = 20

  /// The whole report: the cluster's name, any trouble, the table, and lines on convergence, timer, voters, lost writes.
  /// A long table has the active members first, and one line for those that are gone, unless `showsAll` is set.
  static func text(_ status: ClusterStatus, showsAll: Bool = false) -> String {
    let isLong = status.members.count > longestShortList
    let gone = isLong ? status.members.filter { !$0.isActive } : []
    let shown = isLong ? status.members.filter(\.isActive) + (showsAll ? gone : []) : status.members
    let size = status.size.map { ", of size \($0)" } ?? ""
    let troubles = StatusText.lines(status.problems + StatusText.alarms(status))
    let heading = "Cluster \(UntrustedText.name(status.cluster))\(size)\n\(troubles)\n"
    var rows = [["NAME", "ADDRESS", "HTTP", "STATUS", "VERSION", "INCARNATION", "GENERATION", "VALUE", "RTT", "COPY"]]
    rows += shown.map(row)
    if status.members.contains(where: { $0.encryptionKey != nil }) {
      let keys = shown.map { $0.encryptionKey.map { $0.description } ?? "-" }
      rows = zip(rows, ["KEY"] + keys).map { $0 + [$1] }
    }
    if !status.voters.isEmpty {
      rows = zip(rows, ["ROLE"] + shown.map { $0.role?.rawValue ?? "-" }).map { $0 + [$1] }
    }
    let facts = StatusText.lines(StatusText.facts(status) + [collisions(status.node)])
    return heading + Table.aligned(rows) + (showsAll ? "" : folded(gone)) + "\n" + facts
  }

  /// One line in place of the rows of these members; empty without any.
  private static func folded(_ members: [Member]) -> String {
    guard !members.isEmpty else { return "" }
    let counts = MemberStatus.allCases.compactMap { status in
      let count = members.count { $0.status == status }
      return count > 0 ? "\(count) \(status.rawValue)" : nil
    }
    return "Not shown: \(counts.joined(separator: ", ")). To list them, use unum members --all, or /members?all.\n"
  }

  /// The cells of a member's row. A name with spaces is quoted, so nobody can forge a column.
  private static func row(_ member: Member) -> [String] {
    [
      UntrustedText.name(member.name), "\(member.address)", member.httpPort == 0 ? "-" : "\(member.httpPort)",
      member.status.rawValue, member.version ?? "unknown",
      "\(member.incarnation)", member.stamp.map { "\($0.generation)" } ?? "-",
      member.stamp.map { "\($0.value)" } ?? "-", member.roundTrip.map { "\($0.inMilliseconds) ms" } ?? "-",
      member.isSelf ? "this node" : member.convergence?.rawValue ?? "-",
    ]
  }

  private static func collisions(_ node: ClusterStatus.NodeDetails) -> String? {
    let overwritten = node.overwrittenWrites
    guard overwritten > 0 || node.unknownWrites > 0 else { return nil }
    let writes = "\(node.sets) write\(node.sets == 1 ? "" : "s")"
    return "Of \(writes) to this node, \(overwritten) \(overwritten == 1 ? "was" : "were") overwritten"
      + (node.unknownWrites > 0 ? ", and \(node.unknownWrites) more may have been" : "")
  }
}
