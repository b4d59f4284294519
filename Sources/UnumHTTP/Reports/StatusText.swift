// A cluster's status as text, for `/status` and `unum status`. Other views take their sentences from here too.
//
// The CLI prints a status that a server has sent, and cannot trust any text in it. So we escape whole lines, as well as
// the members' names.

package import Unum
import UnumText

package enum StatusText {
  /// The whole report, without a last newline. Trouble comes first.
  package static func text(_ status: ClusterStatus) -> String {
    let head: [String?] = [verdict(status)] + status.problems.map(\.description) + alarms(status)
    let tail: [String?] = [valueAndCount(status)] + facts(status) + [differingKeys(status.members)]
    let report = lines(head + tail)
    return String(report.dropLast())
  }

  /// The report's first sentence, without a full stop.
  package static func verdict(_ status: ClusterStatus) -> String {
    let health = status.isHealthy ? "healthy" : "NOT healthy"
    return "Cluster \(UntrustedText.name(status.cluster)) is \(health)"
  }

  /// Puts each sentence on a line of its own, with a full stop. Skips nil entries.
  static func lines(_ sentences: [String?]) -> String {
    sentences.compactMap(\.self).map { UntrustedText.line($0) + ".\n" }.joined()
  }

  static func alarms(_ status: ClusterStatus) -> [String] {
    status.alarms.flatMap { sentences(of: $0, in: status) }
  }

  static func facts(_ status: ClusterStatus) -> [String?] {
    [timer(status.stamp, status.timeLeft), voters(status)] + status.notes.map { "Note: \($0)" }
  }

  /// The status as a JSON object. Its `summary` says who holds the value, as in "on 4 of 7 nodes".
  package static func object(_ status: ClusterStatus) -> some Encodable { JSON.Status(status: status) }

  /// An alarm, who has it, and its remedy. Only the reporting node's own alarm has a detail, which names that node.
  private static func sentences(of alarm: Alarm, in status: ClusterStatus) -> [String] {
    let others = status.members(with: alarm).filter { !$0.isSelf }
    guard alarm.detail != nil else { return ["Alarm \(alarm.name) on \(names(of: others)). \(alarm.remedy)"] }
    let own = "\(alarm.headline). \(alarm.remedy)"
    if others.isEmpty { return [own] }
    return [own, "Alarm \(alarm.name) also on \(names(of: others))"]
  }

  /// How many nodes hold the value, as in `on 4 of 7 nodes`. The status's problems and alarms say who does not.
  static func summary(_ status: ClusterStatus) -> String {
    guard let count = status.count else { return value(status) }
    let copies = "on \(count.holding) of \(count.all) nodes"
    // Dead members beyond the size are no problem, so only this line names them.
    let hasFullSize = count.gone.isEmpty
    guard hasFullSize, !count.dead.isEmpty else { return copies }
    return "\(copies); down or unreachable: \(UntrustedText.abbreviatedList(count.dead))"
  }

  /// The reporting node's value. A view that has not asked the members shows no count, which would be too low.
  package static func value(_ status: ClusterStatus) -> String {
    guard let stamp = status.stamp else {
      return "\(names(of: status.members.filter(\.isSelf))) does not know the value yet"
    }
    return "Value \(stamp.value), \(stamp.generationClause(hasVoters: !status.voters.isEmpty))"
  }

  private static func valueAndCount(_ status: ClusterStatus) -> String {
    guard status.count != nil else { return value(status) }
    return "\(value(status)): \(summary(status))"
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

  /// The key with which all active members encrypt; nil unless they are known to share one.
  static func commonKey(_ listed: [Member]) -> String? {
    let keys = listed.filter(\.isActive).map(\.encryptionKey)
    guard let key = keys.compactMap(\.self).first, keys.allSatisfy({ $0 == key }) else { return nil }
    let membersUse = keys.count == 1 ? "member uses" : "members use"
    return "Keys: \(keys.count) active \(membersUse) \(key)"
  }

  /// Who encrypts with which key; nil if all use the same, or none. Dead members are included, because they may come
  /// back with an old key. An unheard member without a known key is left out, because it may well have one.
  private static func differingKeys(_ listed: [Member]) -> String? {
    let known = listed.filter { $0.encryptionKey != nil || $0.convergence != .unheard }
    let members = known.filter { $0.isActive || $0.status == .dead }
    let firstKey = members.first?.encryptionKey
    if members.allSatisfy({ $0.encryptionKey == firstKey }) { return nil }
    let activeMembers = members.filter(\.isActive)
    let deadMembers = members.filter { !$0.isActive }
    let activeByKey = Dictionary(grouping: activeMembers) { $0.encryptionKey?.description ?? "none" }
    let deadByKey = Dictionary(grouping: deadMembers) { $0.encryptionKey?.description ?? "unknown" }
    var clauses = activeByKey.map { key, group in "\(key) on \(names(of: group))" }
    clauses += deadByKey.map { key, group in "\(key) on the dead \(names(of: group))" }
    return "Keys: " + clauses.sorted().joined(separator: "; ")
  }

  private static func names(of members: [Member]) -> String { UntrustedText.abbreviatedList(members.map(\.name)) }
}
