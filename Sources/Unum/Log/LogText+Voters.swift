// What the log and the errors say about the voters. Wherever voters are missing, the words name them.

import Logging
package import UnumCore

extension AgreementProblem {
  /// The problem, as a clause without a full stop.
  /// - Parameter missing: the voters that no active member has the name of.
  package func inWords(missing: [String]) -> String {
    let words =
      switch self {
      case .noMajority: "no majority of the voters is active"
      case .notFounded: "the voters have not all met yet, which they must do once"
      case .noSeat: "the voter has a new disk, and the others have not given it its seat yet"
      case .disksLost: "too many voters have lost their disks, which no waiting mends"
      case .timeout: "the voters did not answer in time"
      }
    return missing.isEmpty ? words : "\(words) (missing: \(LogText.list(missing)))"
  }

  fileprivate var remedy: String {
    switch self {
    case .noMajority: "start the missing voters, or mend the network between them"
    case .notFounded: "start a node with each --name in --voters, and check --join"
    case .noSeat: "that takes a majority of the others, and no second node with its name"
    case .disksLost:
      "stop the writers, and start all nodes on empty directories with --initial <generation>.<value>, both above any "
        + "that can have been issued"
    case .timeout: "check their disks, and UDP between them"
    }
  }
}

extension LogText {
  /// Names, with commas between them.
  package static func list(_ names: [String]) -> String { names.map(ForeignText.name).joined(separator: ", ") }

  static func line(for report: AgreementReport) -> LogLine {
    switch report {
    case .seated: LogLine(.info, "Voters: this node has its seat, and its vote counts")
    case .proposing(let term): LogLine(.info, "Voters: this node proposes, in term \(term)")
    case .failing(let problem, let missing):
      LogLine(
        problem == .notFounded || problem == .noSeat ? .warning : .error,
        "Voters: writes and linearizable reads fail, because \(problem.inWords(missing: missing)); \(problem.remedy)")
    case .recovered: LogLine(.notice, "Voters: writes and linearizable reads work now")
    case .strayStamp(let shown, let agreed):
      LogLine(
        .error,
        "Voters: /get shows \(shown.text), but the voters hold \(agreed.text), so they have begun anew on empty disks "
          + "or a member lies; \(AgreementProblem.disksLost.remedy)")
    case .duplicateName(let name, let addresses):
      LogLine(
        .error,
        "Voters: the live members \(addresses.map(\.description).joined(separator: " and ")) have the same voter's "
          + "name, \(ForeignText.name(name)); stop all but one, or give them another --name")
    }
  }

  /// The end of the first line: whether this node votes.
  static func role(of name: String, among voters: Electorate?) -> String {
    guard let voters else { return "" }
    return ", voters \(list(voters.names)): this node \(voters.seat(of: name) == nil ? "does not vote" : "votes")"
  }
}
