// A cluster's status in words, for `/status` and `unum status`. Other views take their sentences from here too.
//
// A client renders what a server has sent, so all text is untrusted, and not only the names.

package import Unum
import UnumText

package enum StatusText {
  /// How many names a list shows before it is folded: about as many host names as fit in a line.
  private static let shownNames = 5

  /// The whole report, without a last newline. Trouble comes first.
  package static func text(_ status: ClusterStatus) -> String {
    let verdict = "Cluster \(UntrustedText.name(status.cluster)) is \(status.isHealthy ? "healthy" : "NOT healthy")"
    let head: [String?] = [verdict] + status.problems + alarms(status)
    return String(lines(head + facts(status) + [keys(status.members)]).dropLast())
  }

  /// Each sentence with its full stop, on a line of its own.
  static func lines(_ sentences: [String?]) -> String {
    sentences.compactMap(\.self).map { printable($0) + ".\n" }.joined()
  }

  static func alarms(_ status: ClusterStatus) -> [String] {
    status.alarms.flatMap { [headline(of: $0, in: status), "  \($0.remedy)"] }
  }

  static func facts(_ status: ClusterStatus) -> [String?] {
    [value(status), timer(status.stamp, status.timeLeft), voters(status)] + status.notes.map { "Note: \($0)" }
  }

  /// The status as JSON, with the count's sentence as `summary`.
  package static func json(_ status: ClusterStatus) -> String { JSON.text(JSON.Status(status: status)) }

  /// A line that is safe in a terminal. The names in it are escaped already, so a harmless line stays as it is.
  package static func printable(_ line: String) -> String {
    UntrustedText.isVisible(line) ? line : UntrustedText.visible(line, limit: .max)
  }

  /// An alarm's name, its members, and the facts if the asked node has it.
  private static func headline(of alarm: Alarm, in status: ClusterStatus) -> String {
    let members = status.members(with: alarm)
    let head = "Alarm \(alarm.name) on \(folded(members.map(\.name)))"
    guard let detail = alarm.detail, let own = members.first(where: \.isSelf) else { return head }
    return members.count == 1 ? "\(head): \(detail)" : "\(head); \(UntrustedText.name(own.name)) says: \(detail)"
  }

  /// The count's sentence, as in `4 of 7 hold it; behind: n2; dead: n5; 1 missing from the size`.
  static func summary(_ count: ValueCount?) -> String {
    guard let count else { return "This node does not know the value yet" }
    var clauses = ["\(count.holding) of \(count.all) hold it"]
    let absent =
      count.gone.count > count.dead.count
      ? (count.dead.isEmpty ? "left" : "left or dead, the latest first", count.gone) : ("dead", count.dead)
    for (label, names) in [("behind", count.behind), ("unheard", count.unheard), absent] where !names.isEmpty {
      clauses.append("\(label): \(folded(names))")
    }
    if count.missing > 0 { clauses.append("\(count.missing) missing from the size") }
    return clauses.joined(separator: "; ")
  }

  static func value(_ status: ClusterStatus) -> String {
    (status.stamp.map { "Value \($0.value), generation \($0.generation): " } ?? "") + summary(status.count)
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
    let able = voting.count == status.voters.count ? "all" : voting.isEmpty ? "none" : UntrustedText.list(voting)
    var clauses = ["The voters are \(UntrustedText.list(status.voters.map(\.name)))", "\(able) can vote"]
    clauses += status.voters.compactMap(\.obstacle)
    if let proposer = status.proposer { clauses.append("\(UntrustedText.name(proposer)) proposes") }
    return clauses.joined(separator: "; ")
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
