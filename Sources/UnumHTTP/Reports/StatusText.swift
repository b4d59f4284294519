// A cluster's status in words, for `/status` and `unum status`. Other views take their sentences from here too.
//
// A client renders what a server has sent, so all text is untrusted, and not only the names.

package import Unum
import UnumText

package enum StatusText {
  /// How many names a list shows before it is folded: about as many host names as fit in a line.
  private static let shownNames = 5

  /// The whole report, without a last newline. Trouble comes first, and a healthy cluster takes five lines at most.
  package static func text(_ status: ClusterStatus) -> String {
    let verdict = "Cluster \(UntrustedText.name(status.cluster)) is \(status.isHealthy ? "healthy" : "NOT healthy")"
    var lines = [verdict + (status.warning.map { ". \($0)" } ?? "")]
    for alarm in status.alarms { lines += [headline(of: alarm, in: status), "  \(alarm.remedy)"] }
    let facts = [
      value(status.stamp, status.count), timer(status.stamp, status.timeLeft), voters(status), keys(status.members),
    ]
    return (lines + facts.compactMap(\.self)).map { printable($0) + "." }.joined(separator: "\n")
  }

  /// The status as JSON, with the count's sentence as `summary`.
  package static func json(_ status: ClusterStatus) -> String { JSON.text(JSON.Status(status: status)) }

  /// A line that is safe in a terminal. The names in it are escaped already, so a harmless line stays as it is.
  package static func printable(_ line: String) -> String {
    UntrustedText.isVisible(line) ? line : UntrustedText.visible(line, limit: .max)
  }

  /// An alarm's name, its members, and the facts if the asked node has it.
  package static func headline(of alarm: Alarm, in status: ClusterStatus) -> String {
    let members = status.members(with: alarm)
    let head = "Alarm \(alarm.name) on \(folded(members.map(\.name)))"
    guard let detail = alarm.detail, let own = members.first(where: \.isSelf) else { return head }
    return members.count == 1 ? "\(head): \(detail)" : "\(head); \(UntrustedText.name(own.name)) says: \(detail)"
  }

  /// The count's sentence, as in `4 of 7 hold it; behind: n2; dead: n5; 1 missing from the size`.
  package static func summary(_ count: ValueCount?) -> String {
    guard let count else { return "This node does not know the value yet" }
    var clauses = ["\(count.holding) of \(count.all) hold it"]
    for (label, names) in [("behind", count.behind), ("unheard", count.unheard), ("dead", count.dead)]
    where !names.isEmpty {
      clauses.append("\(label): \(folded(names))")
    }
    if count.missing > 0 { clauses.append("\(count.missing) missing from the size") }
    return clauses.joined(separator: "; ")
  }

  static func value(_ stamp: Stamp?, _ count: ValueCount?) -> String {
    (stamp.map { "Value \($0.value), generation \($0.generation): " } ?? "") + summary(count)
  }

  /// The time that is left, and the value that follows; nil without a timer.
  static func timer(_ stamp: Stamp?, _ timeLeft: Duration?) -> String? {
    guard let timer = stamp?.timer, let timeLeft else { return nil }
    return "Timer: \(timeLeft.asTimeLeft) left, then \(timer.then)"
  }

  /// Each voter with its state; nil without voters.
  package static func voters(_ status: ClusterStatus) -> String? {
    let states = status.voters.map { voter in
      let isProposer = voter.name == status.proposer && voter.state == .voting
      return "\(UntrustedText.name(voter.name)) (\(isProposer ? "proposes" : voter.state.inWords))"
    }
    return states.isEmpty ? nil : "Voters: \(states.joined(separator: ", "))"
  }

  /// Who encrypts with which key; nil if nobody encrypts. The dead count, because they may come back with an old key.
  private static func keys(_ listed: [Member]) -> String? {
    let members = listed.filter { $0.isActive || $0.status == .dead }
    guard let key = members.compactMap(\.encryptionKey).first else { return nil }
    guard members.contains(where: { $0.encryptionKey != key }) else {
      let count = members.count(where: \.isActive)
      return "Keys: \(count) active member\(count == 1 ? " uses" : "s use") \(key)"
    }
    let uses = Dictionary(grouping: members) { member in
      let key = member.encryptionKey?.description
      return member.isActive ? "\(key ?? "none") on" : "\(key ?? "unknown") on the dead"
    }
    return "Keys: " + uses.map { "\($0.key) \(folded($0.value.map(\.name)))" }.sorted().joined(separator: "; ")
  }

  /// The first few names, and how many more there are.
  package static func folded(_ names: [String]) -> String {
    let rest = names.count - shownNames
    return UntrustedText.list(Array(names.prefix(shownNames))) + (rest > 0 ? " and \(rest) more" : "")
  }
}

extension VoterState {
  package var inWords: String { rawValue.replacing("_", with: " ") }
}

extension Member {
  /// The stamp to show as the member's present one; nil if the member is unheard or gone, and may hold another by now.
  package var presentStamp: Stamp? { isSelf || isActive && convergence != .unheard ? stamp : nil }
}
