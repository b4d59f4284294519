// The texts about the voters' states, shared by the log, the errors and `/members`.

import Logging
package import UnumCore
import UnumText

extension VoterStatus {
  /// Why this voter cannot vote, as a clause; nil if it can.
  package var reasonForNotVoting: String? {
    let name = UntrustedText.name(name)
    return switch state {
    case .voting: nil
    case .away: "\(name) is away"
    case .cutOff: "\(name) is cut off"
    case .diskFailed: "the disk of \(name) has failed"
    case .diskHung: "the disk of \(name) hangs"
    case .noSeat: "\(name) has no seat"
    case .diskCopied: "\(name) has a copy of another voter's data directory"
    }
  }
}

extension ConsensusStatus {
  package var voting: [String] { voters.filter { $0.state == .voting }.map(\.name) }
}

extension LogFormatter {
  static func line(for report: ConsensusReport) -> LogLine {
    switch report {
    case .seated: LogLine(.info, "Voters: this node has its seat, and its vote counts")
    case .proposing(let ballot): LogLine(.info, "Voters: this node is the proposer, in ballot \(ballot)")
    }
  }

  /// The end of the log's first line: the voters, and whether this node is one.
  static func role(of name: String, among voters: VoterSet?) -> String {
    guard let voters else { return "" }
    let role = voters.seat(of: name) == nil ? "does not vote" : "votes"
    return ", voters \(UntrustedText.list(voters.names)): this node \(role)"
  }
}
