// Chooses the node for a call: first one that is connected to its cluster, then one that is cut off, then one not
// ready.
//
// Every answer reports its node's state. So a read is sent directly, and moves on unless the node is connected. A
// request that must not be repeated probes `/readyz` first, unless there is only one node or it has just answered. That
// also detects a hung node, or a proxy in front of a dead one, which would leave a write's outcome unknown.

import Logging
import NIOConcurrencyHelpers

final class NodeSelector: Sendable {
  /// The last node that reported being connected to its cluster.
  private struct Preferred {
    var name: String
    var since: ContinuousClock.Instant
  }

  private let resolver: EndpointResolver
  private let tuning: ClientTuning
  /// Nil in a client of one node, whose caller has chosen that node and needs no warning about it.
  private let logger: Logger?
  /// Whether the client has warned of a cut-off node since a connected node last answered.
  private let hasWarned = NIOLockedValueBox(false)
  private let preferred = NIOLockedValueBox<Preferred?>(nil)
  /// The nodes that have not answered since they timed out, the latest last.
  private let silent = NIOLockedValueBox<[String]>([])

  init(among resolver: EndpointResolver, tuning: ClientTuning, logger: Logger?) {
    self.resolver = resolver
    self.tuning = tuning
    self.logger = logger
  }

  /// Sends a repeatable request to each node in turn, and returns the best node's result. It stops if a node says that
  /// the request is wrong.
  func best<Result>(
    _ attempt: (Endpoint) async throws(NodeError) -> (Result, Readiness)
  ) async throws(StoreError) -> Result {
    var failures: [NodeError] = []
    // A node that is cut off may have old tokens, so its refusal counts only if no other node answers.
    var refused: StoreError?
    var fallback: (node: Endpoint, state: Readiness, result: Result)?
    var asked: [String] = []
    while let node = await nextNode(after: &asked) {
      do {
        let (result, state) = try await attempt(node)
        if state == .ready { return result }
        if fallback.map({ state.rank < $0.state.rank }) ?? true { fallback = (node, state, result) }
      } catch {
        if error.refusal?.isFinal == true {
          guard error.state == .alone else { throw .refused(error) }
          refused = .refused(error)
        }
        failures.append(error)
      }
    }
    guard !Task.isCancelled else { throw .cancelled }
    // If a connected node is behind, the caller asks again. Otherwise it would keep to a stamp that only a minority has.
    guard !failures.contains(where: \.isConnectedButBehind) else { throw StoreError(afterAll: failures) }
    guard let fallback else { throw refused ?? StoreError(afterAll: failures) }
    if fallback.state == .alone { warn(ofCutOff: fallback.node.name) }
    return fallback.result
  }

  /// Sends an unrepeatable request to the best node, after probing for it, and returns the result.
  /// - Parameter verdict: the error for a failure; nil if the next node may get the request.
  func bestAfterProbing<Result>(
    with probe: (Endpoint) async throws(NodeError) -> Readiness,
    _ attempt: (Endpoint) async throws(NodeError) -> (Result, Readiness), verdict: (NodeError) -> StoreError?
  ) async throws(StoreError) -> Result {
    var failures: [NodeError] = []
    var asked: [String] = []
    var lastResorts: [(node: Endpoint, state: Readiness)] = []
    while !Task.isCancelled {
      let node: Endpoint
      if let next = await nextNode(after: &asked) {
        node = next
        do throws(NodeError) {
          let state = resolver.nodes.count == 1 || isFresh(node) ? .ready : try await probe(node)
          guard state == .ready else {
            // A node that is not ready may only have started, and still take a write.
            lastResorts.insert((node, state), at: lastResorts.count { $0.state.rank <= state.rank })
            continue
          }
        } catch {
          failures.append(error)
          continue
        }
      } else {
        // If a ready node refuses for now, the caller should retry. A write to a cut-off node may be lost later.
        // But a node that stops, or whose disk has failed, will not take a retry either.
        let isWorthRetrying = failures.contains { $0.state == .ready && $0.refusal?.code != .notReady }
        guard !lastResorts.isEmpty, !isWorthRetrying else { break }
        node = lastResorts.removeFirst().node
      }
      do throws(NodeError) {
        let (result, state) = try await attempt(node)
        if state == .alone { warn(ofCutOff: node.name) }
        return result
      } catch {
        if let verdict = verdict(error) { throw verdict }
        failures.append(error)
      }
    }
    throw Task.isCancelled ? .cancelled : StoreError(afterAll: failures)
  }

  /// Prefers a node that reports being connected, until it reports otherwise.
  func updatePreferredNode(from state: Readiness, of node: Endpoint) {
    silent.withLockedValue { $0.removeAll { $0 == node.name } }
    if state == .ready { hasWarned.withLockedValue { $0 = false } }
    preferred.withLockedValue { preferred in
      if state == .ready {
        preferred = Preferred(name: node.name, since: .now)
      } else if preferred?.name == node.name {
        preferred = nil
      }
    }
  }

  /// Asks this node last from now on, until it answers.
  func recordTimeout(of node: Endpoint) {
    updatePreferredNode(from: .unready, of: node)
    let names = resolver.nodes.map(\.name)
    silent.withLockedValue { $0 = $0.filter(names.contains) + [node.name] }
  }

  /// Warns that a call has used a cut-off node. It warns once for each outage, because callers may poll at any rate.
  func warn(ofCutOff address: String) {
    let isFirst = hasWarned.withLockedValue { hasWarned in
      defer { hasWarned = true }
      return !hasWarned
    }
    guard isFirst else { return }
    let risks = "its value may be stale, and a write there may be undone"
    logger?.warning("\(address) is cut off from the majority, and no better node answers; \(risks)")
  }

  private func isFresh(_ node: Endpoint) -> Bool {
    guard let preferred = preferred.withLockedValue({ $0 }), preferred.name == node.name else { return false }
    return .now - preferred.since < tuning.stateLifetime
  }

  /// The nodes in the order in which to ask them: the last good one first, so that a dead address costs time only once.
  func inTurn(_ nodes: [Endpoint]) -> [Endpoint] {
    let name = preferred.withLockedValue { $0?.name }
    let first = nodes.firstIndex { $0.name == name } ?? 0
    let silent = silent.withLockedValue { $0 }
    let place = { (node: Endpoint) in silent.firstIndex(of: node.name) ?? -1 }
    return (nodes[first...] + nodes[..<first]).sorted { place($0) < place($1) }
  }

  /// The next node that a call has not asked yet; nil if there is none, or if the task is cancelled. An unresolved name
  /// keeps its place in the order for a moment; after that, a call waits for it only if no other node is left.
  private func nextNode(after asked: inout [String]) async -> Endpoint? {
    resolver.refresh(afterTrouble: !asked.isEmpty)
    let untried = { [asked] (nodes: [Endpoint]) in self.inTurn(nodes).filter { !asked.contains($0.name) } }
    await resolver.wait { nodes in
      let untried = untried(nodes)
      guard let first = untried.first else { return !self.resolver.expectsNews }
      return first.lookup != .pending || !self.resolver.keepsOrder && untried.contains { $0.lookup != .pending }
    }
    guard !Task.isCancelled, let node = untried(resolver.nodes).first(where: { $0.lookup != .pending }) else {
      return nil
    }
    asked.append(node.name)
    return node
  }
}

extension Readiness {
  /// The order in which a client prefers nodes; the lowest comes first.
  fileprivate var rank: Int { self == .ready ? 0 : self == .alone ? 1 : 2 }
}
