// The parts of a failed request's message. They stay apart from the node to the command, so that a client can state one
// outcome and one remedy for several nodes, and each interface can spell an option in its own way.

package struct Explanation: Equatable, Sendable {
  /// The first words of the message.
  package enum Outcome: String, Sendable {
    case written = "Written"
    case overwritten = "Written, then overwritten"
    case notWritten = "Not written"
    case notRead = "Not read"
    case nothingDone = "Nothing was done"
    case unknown = "Outcome unknown"
    case noResponse = "No node answered"
    case failed = "Request failed"
  }

  package var outcome: Outcome
  /// Why, without a full stop.
  package var cause: String
  /// The next step, without a full stop.
  package var remedy: String?
  /// The options, such as `force`, with which the write would succeed now. They take the place of the remedy.
  package var missingOptions: [String]

  package init(_ outcome: Outcome, _ cause: String, remedy: String? = nil, missingOptions: [String] = []) {
    self.outcome = outcome
    self.cause = cause
    self.remedy = remedy
    self.missingOptions = missingOptions
  }

  /// Explains a write that may or may not have been applied. Only voters offer a safe way to repeat it.
  package static func unknownOutcome(_ cause: String, hasVoters: Bool) -> Explanation {
    let remedy =
      if hasVoters {
        "Repeat it only if it has a condition, and keep that condition"
      } else {
        "Check with unum get: writing again can undo somebody else's later write"
      }
    return Explanation(.unknown, "\(cause). The write may have taken effect, or may still do so", remedy: remedy)
  }

  /// The whole message. `spell` turns an option's name into what the reader types.
  package func text(spellingOptions spell: (String) -> String) -> String {
    let facts = "\(outcome.rawValue): \(cause)."
    if !missingOptions.isEmpty {
      let options = missingOptions.map(spell).joined(separator: " and ")
      return "\(facts) To write now, add \(options)."
    }
    guard let remedy else { return facts }
    return "\(facts) \(remedy)."
  }
}

extension StoreError {
  package init(_ code: Code, _ explanation: Explanation, current: Stamp? = nil, causes: [any Error] = []) {
    let description = explanation.text { "the argument '\($0)'" }
    self.init(code, description, current: current, causes: causes)
    self.explanation = explanation
  }
}
