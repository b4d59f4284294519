// Hands the results of one event to their clients, with one hop to their event loop.
//
// A sync answers dozens of writes. With a hop for each, the loop would wake for the first, and then compete with the
// disk's thread for the task queue and the allocator.

import NIOCore
import UnumCore

struct ResultBatch {
  private var loop: (any EventLoop)?
  private var results: [(completion: WriteCompletion, result: Result<WriteResult, StoreError>)] = []

  /// Keeps the result for `deliver`. A client without a loop, or on this one, gets it at once.
  mutating func add(_ result: Result<WriteResult, StoreError>, for client: AgentState.Client) {
    guard let clientLoop = client.loop, !clientLoop.inEventLoop else { return client.completion(result) }
    if clientLoop !== loop { deliver() }
    loop = clientLoop
    results.append((client.completion, result))
  }

  mutating func deliver() {
    guard let loop = loop.take() else { return }
    loop.execute { [results = exchange(&results, with: [])] in
      for (completion, result) in results { completion(result) }
    }
  }
}
