// Which node a call uses. A node that is connected to its cluster is preferred, then one that is cut off, and last one
// that is not ready.
//
// Every answer says which of these its node is. So a read is sent directly, and moves on to the next node unless this
// one is connected. A request that must not be repeated probes `/readyz` first, unless there is only one node or it has
// just answered. That also detects a hung node, or a proxy in front of a dead one, which would leave a write's outcome
// unknown.

import NIOConcurrencyHelpers
import NIOCore

extension ClusterClient {
  /// The last node that reported being connected to its cluster.
  struct Preferred {
    var name: String
    var since: ContinuousClock.Instant
  }

  /// How long a node's reported state is trusted. A node takes longer than this to notice that it is cut off.
  private static let freshness: Duration = .seconds(1)

  /// The result of the best node, for a request that may be repeated. It stops if a node says that the request is
  /// wrong.
  /// - Parameter onCutOff: replaces the client's own.
  func best<Result>(
    onCutOff: (@Sendable (String) -> Void)? = nil,
    _ attempt: (Endpoint) async throws(NodeFailure) -> (Result, NodeState)
  ) async throws(StoreError) -> Result {
    var failures: [NodeFailure] = []
    // A node that is cut off may have old tokens, so its refusal counts only if no other node answers.
    var refused: StoreError?
    var fallback: (node: Endpoint, state: NodeState, result: Result)?
    for node in await inTurn() where !Task.isCancelled {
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
    guard let fallback else { throw refused ?? StoreError(afterAll: failures) }
    if fallback.state == .alone { (onCutOff ?? self.onCutOff)(fallback.node.name) }
    return fallback.result
  }

  /// The result of the best node, for a request that goes to no node while a better one exists.
  /// - Parameter verdict: what a failure means; nil if the next node may get the request.
  func bestAfterProbing<Result>(
    _ attempt: (Endpoint) async throws(NodeFailure) -> (Result, NodeState), verdict: (NodeFailure) -> StoreError?
  ) async throws(StoreError) -> Result {
    let nodes = await inTurn()
    var failures: [NodeFailure] = []
    var turns: [(node: Endpoint, state: NodeState?)] = nodes.map {
      ($0, nodes.count == 1 || isFresh($0) ? .ready : nil)
    }
    while !turns.isEmpty, !Task.isCancelled {
      let (node, known) = turns.removeFirst()
      do throws(NodeFailure) {
        guard let known else {
          let state = try await probe(node)
          // A node that is not ready may only have started, and still take a write.
          let place = turns.firstIndex { state == .ready || state.rank < $0.state?.rank ?? 0 }
          turns.insert((node, state), at: place ?? turns.count)
          continue
        }
        // A good node that refuses for now is a reason to try again, and not to write to a cut-off node, where the
        // write may be lost when the partition heals.
        guard known == .ready || !failures.contains(where: { $0.state == .ready }) else { break }
        let (result, state) = try await attempt(node)
        if state == .alone { onCutOff(node.name) }
        return result
      } catch {
        if known != nil, let verdict = verdict(error) { throw verdict }
        failures.append(error)
      }
    }
    throw Task.isCancelled ? .cancelled : StoreError(afterAll: failures)
  }

  /// What a node says about itself. Its status does not matter: one that drains says 503, and serves as before.
  private func probe(_ node: Endpoint) async throws(NodeFailure) -> NodeState {
    do {
      return try await ask(node, ClientRequest("readyz")).head.state
    } catch {
      guard let state = error.state else { throw error }
      return state
    }
  }

  /// Asks without waiting, and calls back if a node that is connected to its cluster answers. It leaves no connection
  /// open, so that a load balancer chooses anew each time.
  func probe(_ node: Endpoint, ifReady: @escaping @Sendable () -> Void) {
    var request = ClientRequest("readyz")
    request.closesConnection = true
    _ = start(node, request, within: timeout) { part in
      if case .head(let head) = part, head.state == .ready { ifReady() }
    } end: { failure in
      if failure?.state == .ready { ifReady() }
    }
  }

  /// Remembers what a node has said about itself.
  func note(_ state: NodeState, of node: Endpoint) {
    preferred.withLockedValue { preferred in
      if state == .ready {
        preferred = Preferred(name: node.name, since: .now)
      } else if preferred?.name == node.name {
        preferred = nil
      }
    }
  }

  private func isFresh(_ node: Endpoint) -> Bool {
    preferred.withLockedValue { $0.map { $0.name == node.name && .now - $0.since < Self.freshness } ?? false }
  }

  /// Every node behind the addresses.
  func nodes() async -> [Endpoint] {
    if let known = finder.knownNodes { return known }
    return (try? await finder.nodes().get()) ?? finder.given
  }

  /// The nodes in the order in which to ask them, so that a dead address costs time only once.
  private func inTurn() async -> [Endpoint] {
    let nodes = await nodes()
    let name = preferred.withLockedValue { $0?.name }
    let first = nodes.firstIndex { $0.name == name } ?? 0
    return Array(nodes[first...] + nodes[..<first])
  }
}
