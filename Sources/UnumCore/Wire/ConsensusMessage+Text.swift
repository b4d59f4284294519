// Operations, votes and the voters' messages in words, for traces.

extension Write.Change {
  package var inWords: String {
    switch self {
    case .set(let value): "set \(value)"
    case .setTimed(let value, let duration, let then):
      "set \(value) for \(duration.inLargestUnit)" + (then.map { ", then \($0)" } ?? "")
    case .setBit(let bit, let isOn): "set bit \(bit) \(isOn ? "on" : "off")"
    case .add(let amount): "add \(amount)"
    }
  }
}

extension ConsensusOperation {
  package var inWords: String { (change?.inWords ?? "read") + (condition.map { " if it is \($0.text)" } ?? "") }
}

extension Ballot {
  fileprivate var inWords: String { "ballot \(counter) of seat \(seat)" }
}

extension ConsensusState {
  fileprivate var inWords: String { round == 0 ? "nothing" : "round \(round) with \(stamp.inWords)" }
}

extension VoterRecord {
  package var inWords: String {
    "a promise to \(promised.inWords), and \(state.inWords) from ballot \(accepted.counter)"
  }
}

extension ConsensusMessage {
  package var inWords: String {
    switch self {
    case .prepare(let ballot): "prepares \(ballot.inWords)"
    case .accept(let ballot, let state): "proposes \(state.inWords) in \(ballot.inWords)"
    case .vote(let record): "has stored \(record.inWords)"
    case .commit(let state): "commits \(state.inWords)"
    case .submit(_, let batch): "submits a batch of \(batch.operations.count) after round \(batch.after)"
    case .forwardingTokenWanted: "wants a forwarding token"
    case .poll: "polls"
    case .pollAnswer(let answer):
      "has synced round \(answer.round) of ballot \(answer.accepted.counter) (\(answer.disk))"
    case .forwardingToken(let token, _, _):
      token.problem.map { "gives no forwarding token (\($0.code.rawValue))" } ?? "gives a forwarding token"
    case .forward(let forward): "forwards its batch \(forward.id.number), of \(forward.operations.count)"
    case .verdict(let id, .applied(let before), _): "batch \(id.number) was applied to \(before.inWords)"
    case .verdict(let id, .notApplied(let problem), _): "batch \(id.number) was not applied (\(problem.code.rawValue))"
    case .verdict(let id, .unknown(let problem), _):
      "the outcome of batch \(id.number) is unknown (\(problem.code.rawValue))"
    }
  }
}
