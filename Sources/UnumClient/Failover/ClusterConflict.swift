import UnumText

/// Two nodes that have named different clusters to a write without a cluster's name. Either may be the stale one.
struct ClusterConflict {
  typealias Answer = (node: Endpoint, head: NodeHeaders)

  private let first: Answer
  private let second: Answer

  /// Nil if all answers name the same cluster.
  init?(among answers: [Answer]) {
    guard let first = answers.first else { return nil }
    guard let second = answers.first(where: { $0.head.cluster != first.head.cluster }) else { return nil }
    self.first = first
    self.second = second
  }

  var error: StoreError {
    let cause =
      "\(first.node.name) belongs to the cluster \(UntrustedText.name(first.head.cluster)), "
      + "but \(second.node.name) to \(UntrustedText.name(second.head.cluster))"
    let explanation = Explanation(.notWritten, cause, remedy: "Give the client the name of the cluster that you mean")
    let failures = [
      NodeError(first.node, head: first.head, expecting: second.head.cluster),
      NodeError(second.node, head: second.head, expecting: first.head.cluster),
    ]
    return StoreError(.refused, explanation, causes: failures)
  }
}
