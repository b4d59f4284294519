// Hedged requests: if a node is slow, the next one is asked in parallel (Dean and Barroso, "The Tail at Scale", 2013).
//
// Hedging is for work with a deadline, such as renewing a lock. Rejected: giving up on a slow node and asking the next.
// If all nodes are slow, for example because of the voters' disks, we would give up on every attempt.

import NIOConcurrencyHelpers
import NIOCore

extension ClusterClient {
  private enum HedgeEvent<Value: Sendable> {
    case tick
    case succeeded(Endpoint, Value)
    case failed(Endpoint, StoreError)
  }

  private enum ProbeResult: Equatable {
    case pending
    case responded(NodeHeaders)
    case failed(NodeError)

    var isResponse: Bool {
      guard case .responded = self else { return false }
      return true
    }
  }

  /// How long ``chooseCluster()`` waits for the addresses that are listed after one that has responded. It allows for a
  /// round trip around the world.
  private static let laterAddressTimeout: Duration = .milliseconds(300)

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
      var event = HedgeEvent<Value>.tick
      while true {
        try Task.checkCancellation()
        let nodes = selector.inPreferredOrder(resolver.nodes)
        switch event {
        case .succeeded(let node, let value):
          selector.recordState(.ready, of: node)
          selector.warnOfDeniedAccess(in: schedule.lastFailures(of: nodes), servedBy: node)
          return value
        case .failed(let node, let error):
          if error.failures.contains(where: \.isAnonymousDenial) { throw error }
          schedule.record(error, of: node)
          if let (error, haveAllFailed) = schedule.failure(among: nodes) { try onFailure(error, haveAllFailed) }
        case .tick:
          let pause = schedule.pause(among: nodes)
          tasks.addTask {
            try await Task.sleep(for: pause)
            return .tick
          }
        }
        // Any earlier attempt has been slow or has failed, so check whether the DNS names have new addresses.
        if schedule.hasAttempts { resolver.refresh(afterTrouble: true) }
        if let node = schedule.beginAttempt(among: nodes, at: .now) {
          let client = ClusterClient(of: node, like: self)
          tasks.addTask {
            do throws(StoreError) {
              return .succeeded(node, try await attempt(client))
            } catch {
              return .failed(node, error)
            }
          }
        }
        event = try await tasks.next() ?? .tick
      }
    }
  }

  /// Asks all nodes at once which cluster they belong to. If ``cluster`` is already known, it only waits until one
  /// address is resolved.
  ///
  /// The cluster is that of the first address in the list that responds. So we wait up to 2 s for addresses that are
  /// earlier in the list. We also wait 0.3 s for later addresses, so that ``addressInOtherCluster`` can report one that
  /// disagrees. Call this before ``hedge(every:_:onFailure:)``, which would otherwise adopt the cluster of the quickest
  /// node.
  /// - Throws: `unavailable` if no node responds, `refused` if an anonymous client is denied access, and `cancelled`.
  package func chooseCluster() async throws(StoreError) {
    guard cluster == nil else { return await resolver.waitForFirstNode() }
    let nodes = await resolver.settledNodes()
    let results = await probeAll(nodes)
    guard !Task.isCancelled else { throw .cancelled }
    var firstReadyNode: Endpoint?
    var failures: [NodeError] = []
    for (node, result) in zip(nodes, results) {
      switch result {
      case .responded(let head):
        learnCluster(named: head.cluster, of: node)
        do { try await checkAnonymousAccess(to: node) } catch { throw StoreError(afterAll: failures + [error]) }
        if firstReadyNode == nil, head.state == .ready { firstReadyNode = node }
      case .failed(let failure):
        failures.append(failure)
        if cluster == nil, failure.isAnonymousDenial { throw StoreError(afterAll: failures) }
      case .pending: break
      }
    }
    if let firstReadyNode { selector.recordState(.ready, of: firstReadyNode) }
    let haveAllFailed = failures.count == resolver.nodes.count
    if haveAllFailed { throw .unavailable(await failures.diagnosed()) }
  }

  /// Probes all nodes at once. Once one node has responded, nodes that take too long are left `pending`.
  private func probeAll(_ nodes: [Endpoint]) async -> [ProbeResult] {
    let results = NIOLockedValueBox([ProbeResult](repeating: .pending, count: nodes.count))
    let (changes, changed) = AsyncStream.makeStream(of: Void.self)
    let cancels = nodes.enumerated().map { index, node in
      start(node, ClientRequest("readyz"), within: timeout) { part in
        if case .head(let head) = part { results.withLockedValue { $0[index] = .responded(head) } }
      } onEnd: { failure in
        if let refusal = failure?.refusal {
          results.withLockedValue { $0[index] = .responded(refusal.head) }
        } else if let failure {
          results.withLockedValue { $0[index] = .failed(failure) }
        }
        changed.yield()
      }
    }
    let startedAt = ContinuousClock.now
    // Wake the loop below at each of its two time limits.
    let timers = [Self.laterAddressTimeout, EndpointResolver.precedenceTimeout].map { time in
      loop.scheduleTask(in: .init(time)) { changed.yield() }
    }
    defer {
      for cancel in cancels { cancel() }
      for timer in timers { timer.cancel() }
    }
    for await _ in changes {
      let resultsSoFar = results.withLockedValue { $0 }
      // Stop if every probe has ended. Otherwise wait for a first response, and then for the time limit.
      guard let firstPending = resultsSoFar.firstIndex(of: .pending) else { break }
      guard let firstResponse = resultsSoFar.firstIndex(where: \.isResponse) else { continue }
      let awaitsEarlierAddress = firstPending < firstResponse
      let timeLimit = awaitsEarlierAddress ? EndpointResolver.precedenceTimeout : Self.laterAddressTimeout
      if .now - startedAt >= timeLimit { break }
    }
    return results.withLockedValue { $0 }
  }
}
