// `/members`: who is in the cluster, and who holds which value. A table for people; `JSON` has the same for programs.

import Unum
import UnumText

enum MembersText {
  /// Up to this many members, the table lists all of them. A longer table would not fit a terminal of 24 lines.
  private static let maximumShortTableRows = 20

  /// The whole report: the cluster's name, any trouble, the table of members, and some closing facts. A long table
  /// lists the active members, and only counts the others. With `showsAll`, it lists the others at the end.
  static func text(_ status: ClusterStatus, showsAll: Bool = false) -> String {
    var listedMembers = status.members
    var omittedMembers: [Member] = []
    if status.members.count > maximumShortTableRows {
      listedMembers = status.members.filter(\.isActive)
      let goneMembers = status.members.filter { !$0.isActive }
      if showsAll {
        listedMembers += goneMembers
      } else {
        omittedMembers = goneMembers
      }
    }
    var title = "Cluster \(UntrustedText.name(status.cluster))"
    if let size = status.size { title += ", of size \(size)" }
    let troubles = StatusText.lines(status.problems.map(\.description) + StatusText.alarms(status))
    let table = table(of: listedMembers, in: status) + omissionLine(for: omittedMembers)
    let valueAndKey = [StatusText.value(status), StatusText.commonKey(status.members)]
    let facts = StatusText.lines(valueAndKey + StatusText.facts(status))
    return [title, troubles, table, facts].joined(separator: "\n")
  }

  private static func table(of members: [Member], in status: ClusterStatus) -> String {
    let showsKeys = status.members.contains { $0.encryptionKey != nil }
    let hasVoters = !status.voters.isEmpty
    var header = [
      "NAME", "ADDRESS", "HTTP", "STATUS", "VERSION", hasVoters ? "GENERATION" : "WRITTEN", "VALUE", "RTT", "COPY",
    ]
    if showsKeys { header.append("KEY") }
    if hasVoters { header.append("ROLE") }
    let rows = members.map { member in
      var cells = row(member, hasVoters: hasVoters)
      if showsKeys { cells.append(member.encryptionKey?.description) }
      if hasVoters { cells.append(member.role?.rawValue) }
      return cells.map { $0 ?? "-" }
    }
    return Table.aligned([header] + rows)
  }

  /// One line in place of the rows of these members; empty without any.
  private static func omissionLine(for members: [Member]) -> String {
    guard !members.isEmpty else { return "" }
    var counts: [String] = []
    for status in MemberStatus.allCases {
      let count = members.count { $0.status == status }
      if count > 0 { counts.append("\(count) \(status.rawValue)") }
    }
    return "Not shown: \(counts.joined(separator: ", ")). To list them, use unum members --all, or /members?all.\n"
  }

  /// The cells of a member's row, nil where empty. A name with spaces is quoted, so nobody can forge a column.
  private static func row(_ member: Member, hasVoters: Bool) -> [String?] {
    let httpPort = member.httpPort.map { "\($0)" }
    let copy = member.isSelf ? "this node" : member.convergence?.rawValue
    return [
      UntrustedText.name(member.name),
      "\(member.address)",
      httpPort,
      member.status.rawValue,
      member.version ?? "unknown",
      member.stamp?.generationCell(hasVoters: hasVoters),
      member.stamp?.value.description,
      member.roundTrip.map { "\($0.inMilliseconds) ms" },
      copy,
    ]
  }
}
