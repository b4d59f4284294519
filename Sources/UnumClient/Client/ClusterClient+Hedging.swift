// Hedged requests: if a node is slow, the next one is asked in parallel (Dean and Barroso, "The Tail at Scale", 2013).
//
// Hedging is for work with a deadline, such as renewing a lock. Rejected: giving up on a slow node and asking the next.
// If all nodes are slow, for example because of the voters' disks, we would give up on every attempt.

import NIOConcurrencyHelpers

extension ClusterClient {
  private enum HedgeEvent<Value: Sendable> {
    case tick
    case succeeded(Endpoint, Value)
    case failed(Endpoint, StoreError)
  }

  private typealias ProbeResult = Result<NodeHeaders, NodeError>

  /// Asks one node after the other, without ending earlier attempts, until one succeeds or the task is cancelled.
  ///
  /// Several nodes may get the request, so it must be a read, or a conditional write with the same condition in every
  /// attempt.
  /// - Parameters:
  ///   - interval: the time between two attempts at the same node. After a failure, the pause is at most 1 s. Every
  ///     node gets its first attempt within one interval, and within 2 s. `HedgeSchedule` has the details.
  ///   - attempt: asks one node. It is cancelled once another attempt has succeeded.
  ///   - onFailure: gets one error that combines each node's last error, and whether every node has failed. It throws
  ///     to give up.
  /// - Returns: the result of the first attempt that succeeds.
  package func hedge<Value: Sendable>(
    every interval: Duration, _ attempt: @escaping @Sendable (any ValueStore) async throws(StoreError) -> Value,
    onFailure: (_ error: StoreError, _ haveAllFailed: Bool) throws -> Void
  ) async throws -> Value {
    await resolver.waitForFirstNode()
    return try await withThrowingTaskGroup(of: HedgeEvent<Value>.self) { tasks in
      defer { tasks.cancelAll() }
      var schedule = HedgeSchedule(interval: interval)
      var nodes = orderedNodes
      var event = HedgeEvent<Value>.tick
      var batch = (events: 0, hasFailure: false)
      while true {
        try Task.checkCancellation()
        batch.events += 1
        let isBatchFull = batch.events >= schedule.batchSize(among: nodes)
        if isBatchFull { nodes = orderedNodes }
        switch event {
        case .succeeded(let node, let value):
          table.withLockedValue { $0.prefer(node) }
          driver.warn(ofDenialsAmong: schedule.lastFailures(of: nodes), using: node)
          return value
        case .failed(let node, let error):
          schedule.record(error, of: node)
          batch.hasFailure = true
        case .tick:
          tasks.addTask { [pause = schedule.pause(among: nodes)] in
            try await Task.sleep(for: pause)
            return .tick
          }
        }
        if isBatchFull {
          if batch.hasFailure, let (error, haveAllFailed) = schedule.failure(among: nodes) {
            try onFailure(error, haveAllFailed)
          }
          // Any earlier attempt has been slow or has failed, so check whether the DNS names have new addresses.
          if schedule.hasAttempts { resolver.refresh(afterTrouble: true) }
          for node in schedule.beginAttempts(batch.events, among: nodes, at: .now) {
            tasks.addTask { await self.make(attempt, at: node) }
          }
          batch = (0, false)
        }
        event = try await tasks.next() ?? .tick
      }
    }
  }

  private var orderedNodes: [Endpoint] { table.withLockedValue { $0.ordered(resolver.nodes, at: .now) } }

  private func make<Value: Sendable>(
    _ attempt: @Sendable (any ValueStore) async throws(StoreError) -> Value, at node: Endpoint
  ) async -> HedgeEvent<Value> {
    do throws(StoreError) {
      return .succeeded(node, try await attempt(ClusterClient(of: node, like: self)))
    } catch {
      return .failed(node, error)
    }
  }

  /// Asks all nodes at once which cluster they belong to. If ``cluster`` is already known, it only waits until one
  /// address is resolved.
  ///
  /// Like a write, it waits up to 2 s for a second answer. Further addresses get 0.3 s, so that
  /// ``addressInOtherCluster`` can report one that disagrees. Call this before ``hedge(every:_:onFailure:)``, which
  /// would otherwise adopt the cluster of the quickest node.
  /// - Throws: `unavailable` if no node responds, and `cancelled`.
  package func chooseCluster() async throws(StoreError) {
    guard cluster == nil else { return await resolver.waitForFirstNode() }
    let nodes = await resolver.settledNodes()
    let (chosen, results) = await probeAll(nodes)
    guard !Task.isCancelled else { throw .cancelled }
    guard let chosen else {
      // A name whose look-up is pending may still lead to a node.
      guard nodes.count == resolver.nodes.count else { return }
      throw StoreError(afterAll: await results.compactMap { $0?.failure }.diagnosed())
    }
    let answers = zip(nodes, results).compactMap { node, result in (try? result?.get()).map { (node: node, head: $0) } }
    let strangers = answers.filter { $0.head.cluster != chosen }
    let firstConnected = answers.first { $0.head.cluster == chosen && $0.head.state == .ready }
    table.withLockedValue { table in
      table.adopt(chosen)
      table.recordOtherClusters(among: strangers.map { NodeError($0.node, head: $0.head, expecting: chosen) })
      if let firstConnected { table.prefer(firstConnected.node) }
    }
  }

  /// Probes all nodes at once, until their cluster is chosen. A probe that is still open then has no result.
  private func probeAll(_ nodes: [Endpoint]) async -> (cluster: String?, results: [ProbeResult?]) {
    await withTaskGroup(of: (index: Int, result: ProbeResult)?.self) { tasks in
      defer { tasks.cancelAll() }
      let startedAt = ContinuousClock.now
      for (index, node) in nodes.enumerated() {
        tasks.addTask { (index, await self.probe(node)) }
      }
      for timeLimit in [ClusterEvidence.laterAddressTimeout, ClusterEvidence.timeout] {
        tasks.addTask {
          try? await Task.sleep(for: timeLimit)
          return nil
        }
      }
      var results = [ProbeResult?](repeating: nil, count: nodes.count)
      var chosen: String?
      var openCount = nodes.count
      // Among many nodes, only some failures are worth a look at all of them. The timers cover the rest.
      let batchSize = max(nodes.count / 16, 1)
      for await event in tasks {
        if let event {
          results[event.index] = event.result
          openCount -= 1
          let mayChoose = chosen == nil && event.result.failure == nil
          guard mayChoose || openCount.isMultiple(of: batchSize) else { continue }
        }
        let elapsed = ContinuousClock.now - startedAt
        let isInTime = elapsed < ClusterEvidence.timeout
        let evidence = zip(results, nodes).map { result, node in
          ClusterEvidence(try? result?.get(), at: node, isAwaited: result == nil && isInTime)
        }
        chosen = evidence.awaitsSecondAnswer ? nil : evidence.chosenCluster
        if openCount == 0 { break }
        if chosen != nil, elapsed >= ClusterEvidence.laterAddressTimeout { break }
      }
      return (chosen, results)
    }
  }

  private func probe(_ node: Endpoint) async -> ProbeResult {
    do throws(NodeError) {
      return .success(try await transport.probe(node, in: nil))
    } catch {
      return .failure(error)
    }
  }
}

extension Result {
  fileprivate var failure: Failure? {
    guard case .failure(let failure) = self else { return nil }
    return failure
  }
}
