// Hedged requests: if a node is slow, the next one is asked beside it (Dean and Barroso, "The Tail at Scale", 2013).
//
// Hedging is for work with a deadline, such as renewing a lock. Rejected: giving up on a slow node and asking the next.
// If all nodes are slow, because the voters' disks are, no attempt would ever finish.

import NIOConcurrencyHelpers
import NIOCore

extension ClusterClient {
  private enum HedgeEvent<Value: Sendable> {
    case tick
    case succeeded(Endpoint, Value)
    case failed(Endpoint, StoreError)
  }

  /// How long ``chooseCluster()`` waits for later addresses: a round trip around the world.
  private static let laterAddressTime: Duration = .milliseconds(300)

  /// Asks one node after the other, without ending earlier attempts, until one succeeds or the task is cancelled.
  ///
  /// Several nodes may get the request, so it must be a read, or a write whose copies all have the same condition.
  /// - Parameters:
  ///   - interval: all nodes are asked within this time, and within 2 s. A slow node is asked again after this time,
  ///     and one that has failed after this time or 1 s, whichever is less. A node with too many open attempts is asked
  ///     again only when one of them has ended.
  ///   - attempt: asks one node. It is cancelled once another attempt has succeeded.
  ///   - onFailure: gets the nodes' last errors as one, and whether every node has failed. It throws to give up.
  /// - Returns: the result of the first attempt that succeeds.
  package func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (_ error: StoreError, _ isFromAll: Bool) throws -> Void
  ) async throws -> Value {
    await resolver.waitForFirstNode()
    return try await withThrowingTaskGroup(of: HedgeEvent<Value>.self) { tasks in
      defer { tasks.cancelAll() }
      var schedule = HedgeSchedule(interval: interval)
      var event = HedgeEvent<Value>.tick
      while true {
        try Task.checkCancellation()
        let nodes = selector.inTurn(resolver.nodes)
        switch event {
        case .succeeded(let node, let value):
          selector.updatePreferredNode(from: .ready, of: node)
          return value
        case .failed(let node, let error):
          schedule.record(error, of: node)
          if let (error, isFromAll) = schedule.failure(among: nodes) { try onFailure(error, isFromAll) }
        case .tick:
          let pause = schedule.pause(among: nodes)
          tasks.addTask {
            try await Task.sleep(for: pause); return .tick
          }
        }
        if schedule.hasBegun { resolver.refresh(afterTrouble: true) }
        if let node = schedule.next(among: nodes, at: .now) {
          let client = ClusterClient(of: node, like: self)
          tasks.addTask {
            do throws(StoreError) { return .succeeded(node, try await attempt(client)) } catch {
              return .failed(node, error)
            }
          }
        }
        event = try await tasks.next() ?? .tick
      }
    }
  }

  /// Asks all nodes at once which cluster they belong to; if ``cluster`` is known, only waits for a first address.
  ///
  /// The first address that answers decides, and earlier addresses get 2 s for that. Later ones get 0.3 s, so
  /// ``addressInOtherCluster`` then tells whether the addresses agree. Call it before ``hedge(every:_:onFailure:)``,
  /// which would keep to the cluster of the quickest node.
  /// - Throws: `unavailable` if no node answers, and `cancelled`.
  package func chooseCluster() async throws(StoreError) {
    guard cluster == nil else { return await resolver.waitForFirstNode() }
    let nodes = await resolver.settledNodes()
    let answers = await survey(nodes)
    guard !Task.isCancelled else { throw .cancelled }
    for (node, answer) in zip(nodes, answers) {
      if case .success(let head) = answer { learnCluster(named: head.cluster, of: node) }
    }
    if let (node, _) = zip(nodes, answers).first(where: { (try? $1?.get())?.state == .ready }) {
      selector.updatePreferredNode(from: .ready, of: node)
    }
    let failures = answers.compactMap { answer in if case .failure(let failure) = answer { failure } else { nil } }
    if failures.count == resolver.nodes.count { throw .unavailable(failures) }
  }

  /// Probes all nodes at once. A node's result is nil if it takes too long, once another has answered.
  private func survey(_ nodes: [Endpoint]) async -> [Result<NodeHeaders, NodeError>?] {
    let answers = NIOLockedValueBox([Result<NodeHeaders, NodeError>?](repeating: nil, count: nodes.count))
    let (changes, changed) = AsyncStream.makeStream(of: Void.self)
    let cancels = nodes.enumerated().map { index, node in
      start(node, ClientRequest("readyz"), within: timeout) { part in
        if case .head(let head) = part { answers.withLockedValue { $0[index] = .success(head) } }
      } end: { failure in
        if let failure {
          answers.withLockedValue { $0[index] = failure.refusal.map { .success($0.head) } ?? .failure(failure) }
        }
        changed.yield()
      }
    }
    let began = ContinuousClock.now
    let timers = [Self.laterAddressTime, EndpointResolver.precedence].map { time in
      loop.scheduleTask(in: .init(time)) { changed.yield() }
    }
    defer {
      for cancel in cancels { cancel() }
      for timer in timers { timer.cancel() }
    }
    for await _ in changes {
      let known = answers.withLockedValue { $0 }
      guard let waiting = known.firstIndex(where: { $0 == nil }) else { break }
      guard let first = known.firstIndex(where: { (try? $0?.get()) != nil }) else { continue }
      if .now - began >= (waiting < first ? EndpointResolver.precedence : Self.laterAddressTime) { break }
    }
    return answers.withLockedValue { $0 }
  }
}
