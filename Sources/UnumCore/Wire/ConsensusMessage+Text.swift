// Descriptions of operations, votes and the voters' messages, for traces.

extension Write.Change {
  package var description: String {
    switch self {
    case .set(let value): "set \(value)"
    case .setTimed(let value, let duration, nil): "set \(value) for \(duration.inLargestUnit)"
    case .setTimed(let value, let duration, let then?): "set \(value) for \(duration.inLargestUnit), then \(then)"
    case .setBit(let bit, true): "set bit \(bit) on"
    case .setBit(let bit, false): "set bit \(bit) off"
    case .add(let amount): "add \(amount)"
    }
  }
}

extension ConsensusOperation {
  package var description: String {
    let action = change?.description ?? "read"
    guard let condition else { return action }
    return "\(action) if it is \(condition.text)"
  }
}

extension Ballot {
  fileprivate var description: String { "ballot \(counter) of seat \(seat)" }
}

extension ConsensusState {
  fileprivate var description: String {
    if isBlank { return "nothing" }
    return "round \(round) with \(stamp.description)"
  }
}

extension VoterRecord {
  package var description: String {
    "a promise to \(promised.description), and \(state.description) from ballot \(accepted.counter)"
  }
}

extension ConsensusMessage {
  package var description: String {
    switch self {
    case .prepare(let ballot): "prepares \(ballot.description)"
    case .accept(let ballot, let state): "proposes \(state.description) in \(ballot.description)"
    case .vote(let record): "has stored \(record.description)"
    case .commit(let state): "commits \(state.description)"
    case .submit(_, let batch): "submits a batch of \(batch.operations.count) after round \(batch.after)"
    case .forwardingTokenWanted: "wants a forwarding token"
    case .poll: "polls"
    case .pollResponse(let response):
      "has synced round \(response.round) of ballot \(response.accepted.counter) (\(response.disk))"
    case .forwardingToken(let token, _, _):
      if let problem = token.problem {
        "gives no forwarding token (\(problem.code.rawValue))"
      } else {
        "gives a forwarding token"
      }
    case .forward(let forward): "forwards its batch \(forward.id.number), of \(forward.operations.count)"
    case .verdict(let id, .applied(let before), _): "batch \(id.number) was applied to \(before.description)"
    case .verdict(let id, .notApplied(let problem), _): "batch \(id.number) was not applied (\(problem.code.rawValue))"
    case .verdict(let id, .unknown(let problem), _):
      "the outcome of batch \(id.number) is unknown (\(problem.code.rawValue))"
    }
  }
}
