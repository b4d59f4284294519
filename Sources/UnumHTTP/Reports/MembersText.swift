// `/members`: who is in the cluster, and who holds which value. A table for people; `JSON` has the same for programs.

import Unum
import UnumCore
import UnumText

enum MembersText {
  /// Up to this many members, the table lists all of them. A longer table would not fit a terminal of 24 lines.
  private static let longestShortList = 20

  /// The whole report: the cluster's name, any trouble, the table, and lines on convergence, timer, voters, lost writes.
  /// A long table has the active members first, and one line for those that are gone, unless `showsAll` is set.
  static func text(_ overview: NodeOverview, showsAll: Bool = false) -> String {
    let status = overview.status
    let isLong = status.members.count > longestShortList
    let gone = isLong ? status.members.filter { !$0.isActive } : []
    let shown = isLong ? status.members.filter(\.isActive) + (showsAll ? gone : []) : status.members
    let size = overview.size.map { ", of size \($0)" } ?? ""
    let troubles = overview.troubles.map { StatusText.printable($0) + ".\n" }.joined()
    let heading = "Cluster \(UntrustedText.name(overview.cluster))\(size)\n\(troubles)\n"
    var rows = [["NAME", "ADDRESS", "HTTP", "STATUS", "VERSION", "INCARNATION", "GENERATION", "VALUE", "RTT", "COPY"]]
    rows += shown.map(row)
    if status.members.contains(where: { $0.encryptionKey != nil }) {
      let keys = shown.map { $0.encryptionKey.map { $0.description } ?? "-" }
      rows = zip(rows, ["KEY"] + keys).map { $0 + [$1] }
    }
    if status.consensus != nil {
      rows = zip(rows, ["ROLE"] + shown.map { $0.role?.rawValue ?? "-" }).map { $0 + [$1] }
    }
    let lines = [
      convergence(overview), timer(status.stamp, status.timeLeft), voters(status), initialValues(status),
      collisions(status),
    ]
    return heading + Table.aligned(rows) + (showsAll ? "" : folded(gone)) + "\n" + lines.joined()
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

  /// One line about the timer; empty without one. The page's script writes the same.
  static func timer(_ stamp: Stamp, _ timeLeft: Duration?) -> String {
    StatusText.timer(stamp, timeLeft).map { $0 + ".\n" } ?? ""
  }

  /// One line about the voters; empty without any.
  static func voters(_ status: StatusSnapshot) -> String { status.consensus.map { $0.summary + "\n" } ?? "" }

  /// Why a ready node's value or writes are in doubt, where no alarm says so: the fault is only seconds old, or without
  /// a size nobody can tell whether the dead members should run.
  static func doubt(_ status: StatusSnapshot, size: Int?, alarms: [Alarm]) -> String? {
    guard !alarms.contains(where: { [.cutOff, .noQuorum, .noSeat].contains($0.kind) }) else { return nil }
    if let problem = status.consensus?.problem { return "Writes fail: \(problem.inWords)" }
    if status.readiness == .alone { return "Cut off: too few members are active, so the value may be out of date" }
    let count = ValueCount(of: status.members, size: nil)
    guard size == nil, status.consensus == nil, count.dead.count >= count.all else { return nil }
    return "Half or more of the members are dead; only a stated size can tell whether this node is cut off"
  }

  /// A warning that the cluster has outgrown its size; nil if it has not.
  static func sizeWarning(_ status: StatusSnapshot, size: Int?) -> String? {
    let active = status.members.count(where: \.isActive)
    guard let size, active > size else { return nil }
    return "The size is too small: \(active) members are active, so both sides of a partition may confirm a majority; "
      + "raise it on all nodes"
  }

  /// The cells of a member's row. A name with spaces is quoted, so nobody can forge a column.
  private static func row(_ member: Member) -> [String] {
    [
      UntrustedText.name(member.name), "\(member.address)", member.reachedPort.map { "\($0)" } ?? "-",
      member.status.rawValue, member.version ?? "unknown",
      "\(member.incarnation)", member.presentStamp.map { "\($0.generation)" } ?? "-",
      member.presentStamp.map { "\($0.value)" } ?? "-", member.roundTrip.map { "\($0.inMilliseconds) ms" } ?? "-",
      member.isSelf ? "this node" : member.convergence?.rawValue ?? "-",
    ]
  }

  /// One line about how many members hold this node's value. It has members' names, so a page must escape it.
  static func convergence(_ overview: NodeOverview) -> String {
    StatusText.value(overview.stamp, overview.count) + ".\n"
  }

  private static func initialValues(_ status: StatusSnapshot) -> String {
    let differ = status.members.contains { $0.convergence == .behind && $0.stamp?.generation == 0 }
    guard differ, status.stamp.generation == 0 else { return "" }
    return "Initial values differ until somebody writes; give all nodes the same initial value.\n"
  }

  private static func collisions(_ status: StatusSnapshot) -> String {
    let overwritten = status.overwrittenWrites
    let unknown = status.unknownWrites
    guard overwritten > 0 || unknown > 0 else { return "" }
    let writes = "\(status.sets) write\(status.sets == 1 ? "" : "s")"
    return "Of \(writes) to this node, \(overwritten) \(overwritten == 1 ? "was" : "were") overwritten"
      + (unknown > 0 ? ", and \(unknown) more may have been.\n" : ".\n")
  }
}

extension StatusSnapshot {
  /// The snapshot with its members in natural order: `node2` before `Node10`. Equal names stay ordered by address.
  var sortedByName: StatusSnapshot {
    var status = self
    status.members = members.map { (key: StatusSnapshot.sortKey($0.name), member: $0) }
      .sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.member)
    return status
  }

  /// The lowercased name, with each number prefixed by its length, so that longer numbers sort later.
  private static func sortKey(_ name: String) -> [UInt8] {
    let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    var rest = Array(name.lowercased().utf8)[...]
    var key: [UInt8] = []
    while let first = rest.first {
      let number = rest.prefix(while: digits.contains)
      let significant = number.drop { $0 == digits.lowerBound }
      key += number.isEmpty ? [first] : [digits.lowerBound, UInt8(clamping: significant.count)] + Array(significant)
      rest = rest.dropFirst(max(number.count, 1))
    }
    return key
  }
}

extension ConsensusStatus {
  /// One sentence: who can vote, why the others cannot, who proposes, and whether writes fail.
  var summary: String {
    let able = voting.count == voters.count ? "all" : voting.isEmpty ? "none" : UntrustedText.list(voting)
    var clauses = ["The voters are \(UntrustedText.list(voters.map(\.name)))", "\(able) can vote"]
    clauses += voters.compactMap(\.obstacle)
    if let proposer { clauses.append("\(UntrustedText.name(proposer)) proposes") }
    if !duplicated.isEmpty { clauses.append("several live members are named \(UntrustedText.list(duplicated))") }
    if let problem { clauses.append("writes fail, because \(problem.inWords)") }
    return clauses.joined(separator: "; ") + "."
  }
}

extension Member {
  /// The member's HTTP port; nil if other machines can reach none.
  var reachedPort: UInt16? { httpPort == 0 ? nil : httpPort }
}
