// A cluster's status as text, for `/status` and `unum status`. Other views take their sentences from here too.
//
// The CLI prints a status that a server has sent, and cannot trust any text in it. So we escape whole lines, as well as
// the members' names.

package import Unum
import UnumText

package enum StatusText {
  /// How many names a list shows before "and 3 more": about as many host names as fit in a line.
  private static let maximumListedNames = 5

  /// The whole report, without a last newline. Trouble comes first.
  package static func text(_ status: ClusterStatus) -> String {
    let health = status.isHealthy ? "healthy" : "NOT healthy"
    let verdict = "Cluster \(UntrustedText.name(status.cluster)) is \(health)"
    let head: [String?] = [verdict] + status.problems + alarms(status)
    let report = lines(head + facts(status) + [keys(status.members)])
    return String(report.dropLast())
  }

  /// Puts each sentence on a line of its own, with a full stop. Skips nil entries.
  static func lines(_ sentences: [String?]) -> String {
    sentences.compactMap(\.self).map { printable($0) + ".\n" }.joined()
  }

  static func alarms(_ status: ClusterStatus) -> [String] {
    status.alarms.flatMap { [headline(of: $0, in: status), "  \($0.remedy)"] }
  }

  static func facts(_ status: ClusterStatus) -> [String?] {
    [value(status), timer(status.stamp, status.timeLeft), voters(status)] + status.notes.map { "Note: \($0)" }
  }

  /// The status as JSON. Its `summary` says who holds the value, as in "4 of 7 hold it".
  package static func json(_ status: ClusterStatus) -> String { JSON.text(JSON.Status(status: status)) }

  /// A line that is safe in a terminal. A harmless line stays as it is, so that the names in it are not escaped twice.
  package static func printable(_ line: String) -> String {
    UntrustedText.isVisible(line) ? line : UntrustedText.visible(line, limit: .max)
  }

  /// An alarm's name, the members that have the alarm, and its detail if the reporting node is one of them.
  private static func headline(of alarm: Alarm, in status: ClusterStatus) -> String {
    let members = status.members(with: alarm)
    let head = "Alarm \(alarm.name) on \(abbreviatedList(members.map(\.name)))"
    guard let detail = alarm.detail, let localMember = members.first(where: \.isSelf) else { return head }
    if members.count == 1 { return "\(head): \(detail)" }
    return "\(head); \(UntrustedText.name(localMember.name)) says: \(detail)"
  }

  /// Who holds the value, as in `4 of 7 hold it; behind: n2; dead: n5; 1 missing from the size`.
  static func summary(_ count: ValueCount?) -> String {
    guard let count else { return "This node does not know the value yet" }
    var clauses = ["\(count.holding) of \(count.all) hold it"]
    func addClause(_ label: String, _ names: [String]) {
      if !names.isEmpty { clauses.append("\(label): \(abbreviatedList(names))") }
    }
    addClause("behind", count.behind)
    addClause("unheard", count.unheard)
    // `gone` includes both the dead members and those that have left.
    let someHaveLeft = count.gone.count > count.dead.count
    if !someHaveLeft {
      addClause("dead", count.dead)
    } else if count.dead.isEmpty {
      addClause("left", count.gone)
    } else {
      addClause("left or dead, the latest first", count.gone)
    }
    if count.missing > 0 { clauses.append("\(count.missing) missing from the size") }
    addClause("last seen at", count.remembered ?? [])
    return clauses.joined(separator: "; ")
  }

  static func value(_ status: ClusterStatus) -> String {
    guard let stamp = status.stamp else { return summary(status.count) }
    return "Value \(stamp.value), generation \(stamp.generation): " + summary(status.count)
  }

  /// The time that is left, and the value that follows; nil without a timer.
  static func timer(_ stamp: Stamp?, _ timeLeft: Duration?) -> String? {
    guard let timer = stamp?.timer, let timeLeft else { return nil }
    return "Timer: \(timeLeft.asTimeLeft) left, then \(timer.then)"
  }

  /// Who can vote, why the others cannot, and who proposes; nil without voters.
  static func voters(_ status: ClusterStatus) -> String? {
    guard !status.voters.isEmpty else { return nil }
    let voting = status.voters.filter { $0.state == .voting }.map(\.name)
    let whoCanVote =
      switch voting.count {
      case status.voters.count: "all"
      case 0: "none"
      default: UntrustedText.list(voting)
      }
    let allVoters = UntrustedText.list(status.voters.map(\.name))
    var clauses = ["The voters are \(allVoters)", "\(whoCanVote) can vote"]
    clauses += status.voters.compactMap(\.reasonForNotVoting)
    if let proposer = status.proposer { clauses.append("\(UntrustedText.name(proposer)) proposes") }
    return clauses.joined(separator: "; ")
  }

  /// Who encrypts with which key; nil if nobody encrypts. Dead members are included, because they may come back with
  /// an old key.
  private static func keys(_ listed: [Member]) -> String? {
    let members = listed.filter { $0.isActive || $0.status == .dead }
    guard let key = members.compactMap(\.encryptionKey).first else { return nil }
    if members.allSatisfy({ $0.encryptionKey == key }) {
      let count = members.count(where: \.isActive)
      let membersUse = count == 1 ? "member uses" : "members use"
      return "Keys: \(count) active \(membersUse) \(key)"
    }
    let activeMembers = members.filter(\.isActive)
    let deadMembers = members.filter { !$0.isActive }
    let activeByKey = Dictionary(grouping: activeMembers) { $0.encryptionKey?.description ?? "none" }
    let deadByKey = Dictionary(grouping: deadMembers) { $0.encryptionKey?.description ?? "unknown" }
    func names(of group: [Member]) -> String { abbreviatedList(group.map(\.name)) }
    var clauses = activeByKey.map { key, group in "\(key) on \(names(of: group))" }
    clauses += deadByKey.map { key, group in "\(key) on the dead \(names(of: group))" }
    return "Keys: " + clauses.sorted().joined(separator: "; ")
  }

  /// The first few names, and how many more there are.
  package static func abbreviatedList(_ names: [String]) -> String {
    let list = UntrustedText.list(Array(names.prefix(maximumListedNames)))
    let omittedCount = names.count - maximumListedNames
    guard omittedCount > 0 else { return list }
    return "\(list) and \(omittedCount) more"
  }
}

extension VoterState {
  package var description: String { rawValue.replacing("_", with: " ") }
}
