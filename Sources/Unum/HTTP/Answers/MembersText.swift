// `/members`: who is in the cluster, and who holds which value. A table for people, JSON for programs.

package import UnumCore

/// A node's view of the cluster, written out.
package enum MembersText {
  /// An aligned table, a line on convergence, and the last lost writes.
  package static func text(_ status: StatusSnapshot) -> String {
    var rows = [["NAME", "ADDRESS", "HTTP", "STATUS", "INCARNATION", "GENERATION", "VALUE", "RTT", "COPY"]]
    rows += status.members.map(row)
    if status.members.contains(where: { $0.sealKey != nil }) {
      let keys = status.members.map { $0.sealKey.map { $0.description } ?? "-" }
      rows = zip(rows, ["KEY"] + keys).map { $0 + [$1] }
    }
    return aligned(rows) + "\n" + convergence(status) + losses(status)
  }

  /// Tools rely on the names `members[].name` and `.status`. Names may be added, but never changed.
  package static func json(_ status: StatusSnapshot) -> String {
    let count = status.convergence
    return JSON.object([
      ("members", JSON.array(status.members.map(member))),
      ("stamp", JSON.stamp(status.stamp)),
      (
        "convergence",
        JSON.object([
          ("current", JSON.integer(count.current)), ("behind", JSON.integer(count.behind)),
          ("unheard", JSON.integer(count.unheard)),
        ])
      ),
      ("sets", JSON.integer(status.sets)),
      ("contested_writes", JSON.integer(status.contestedWrites)),
      ("lost_writes", JSON.integer(status.lostWrites)),
      ("restored_writes", JSON.integer(status.restoredWrites)),
      ("unknown_writes", JSON.integer(status.unknownWrites)),
      ("recent_losses", JSON.array(status.recentLosses.map(loss))),
      ("local_health", JSON.integer(status.localHealth)),
    ])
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

  /// Columns as wide as their widest cell, two spaces apart.
  package static func aligned(_ rows: [[String]]) -> String {
    let widths = widths(rows)
    return rows.map { row in
      zip(row, widths).enumerated().map { column, cell in
        let isLast = column == widths.count - 1
        return isLast ? cell.0 : cell.0 + String(repeating: " ", count: cell.1 - cell.0.count + 2)
      }.joined() + "\n"
    }.joined()
  }

  /// The widest cell of each column, in characters.
  package static func widths(_ rows: [[String]]) -> [Int] {
    (rows.first ?? []).indices.map { column in rows.reduce(0) { max($0, $1[column].count) } }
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

  private static func losses(_ status: StatusSnapshot) -> String {
    let lost = status.lostWrites - min(status.restoredWrites, status.lostWrites)
    let doubtful = status.unknownWrites + UInt64(status.contestedWrites)
    guard lost > 0 || doubtful > 0 else { return "" }
    let last = status.recentLosses.map { loss in
      "  \(loss.write.stamp.value) (generation \(loss.write.stamp.generation)) to \(loss.winner.value) "
        + "(generation \(loss.winner.generation))\n"
    }
    let unknown = doubtful > 0 ? ", and \(doubtful) more may be" : ""
    return "Of \(status.sets) writes to this node, \(lost) \(lost == 1 ? "is" : "are") lost\(unknown)"
      + (last.isEmpty ? ".\n" : "; the last:\n" + last.joined())
  }

  /// One member as an object.
  static func member(_ member: Member) -> String {
    let key = member.sealKey.map { [("key", JSON.string($0.description))] } ?? []
    let fields = [
      ("name", JSON.string(member.name)),
      ("address", JSON.string("\(member.address)")),
      ("http_port", JSON.integer(member.reachedPort)),
      ("status", JSON.string(member.status.rawValue)),
      ("incarnation", JSON.integer(member.incarnation)),
      ("generation", JSON.integer(member.stamp?.generation)),
      ("value", JSON.integer(member.stamp?.value)),
      ("text", member.stamp.map { JSON.string(String($0.value)) } ?? "null"),
      ("last_heard_ms", JSON.milliseconds(member.lastHeard)),
      ("rtt_ms", JSON.milliseconds(member.roundTrip)),
      ("convergence", member.convergence.map { JSON.string($0.rawValue) } ?? "null"),
      ("self", member.isSelf ? "true" : "false"),
    ]
    return JSON.object(fields + key)
  }

  private static func loss(_ loss: LostWrite) -> String {
    JSON.object([
      ("write", JSON.stamp(loss.write.stamp)), ("winner", JSON.stamp(loss.winner)),
      ("noticed", JSON.integer(loss.noticed)),
    ])
  }
}

extension Member {
  /// The member's HTTP port; nil if it has none that other machines can reach.
  fileprivate var reachedPort: UInt16? { httpPort == 0 ? nil : httpPort }
}
