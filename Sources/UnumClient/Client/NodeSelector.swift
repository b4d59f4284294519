// Chooses the node for a call: the best node is one that is connected to its cluster (state `ready`). The second best
// is cut off from the majority (`cut_off`), and the worst is not ready.
//
// Every response reports its node's state. So a read is sent directly, and is repeated at the next node if the response
// is not from a connected one. A request that must not be repeated probes `/readyz` first, unless there is only one
// node, or the chosen node has just been probed. The probe also detects a hung node, a degraded disk, or a proxy in
// front of a dead node. A write that was sent there would have an unknown outcome.

import Logging
import NIOConcurrencyHelpers

final class NodeSelector: Sendable {
  private struct Probe {
    var respondedAt: ContinuousClock.Instant
    var hasDegradedDisk: Bool
  }

  private let resolver: EndpointResolver
  private let tuning: ClientTuning
  /// Nil in a client of one node, whose caller has chosen that node and needs no warning about it.
  private let logger: Logger?
  /// Whether the client has warned of a cut-off node since a connected node last responded.
  private let hasWarned = NIOLockedValueBox(false)
  /// The nodes that the client has warned of for denying access, and that have served no call since.
  private let denyingNames = NIOLockedValueBox<Set<String>>([])
  /// The last node that reported being connected to its cluster.
  private let preferredName = NIOLockedValueBox<String?>(nil)
  /// The result of each node's last probe, by the node's name.
  private let lastProbes = NIOLockedValueBox<[String: Probe]>([:])
  /// The nodes that have not responded since they timed out, in the order of their timeouts.
  private let timedOutNames = NIOLockedValueBox<[String]>([])

  init(among resolver: EndpointResolver, tuning: ClientTuning, logger: Logger?) {
    self.resolver = resolver
    self.tuning = tuning
    self.logger = logger
  }

  /// Sends a repeatable request to each node in turn, and returns the best node's result. It stops if a node says that
  /// the request is wrong.
  func askBestNode<Result>(
    _ attempt: (Endpoint) async throws(NodeError) -> (result: Result, state: Readiness)
  ) async throws(StoreError) -> Result {
    var failures: [NodeError] = []
    // A node that is cut off may have old settings, so its refusal counts only if no other node responds.
    var cutOffRefusal: StoreError?
    var fallback: (node: Endpoint, state: Readiness, result: Result)?
    var triedNames: [String] = []
    while let node = await takeNextNode(triedNames: &triedNames) {
      do {
        let (result, state) = try await attempt(node)
        if state == .ready {
          warnOfDeniedAccess(in: failures, servedBy: node)
          return result
        }
        // Keep the best of the other results, in case no connected node responds.
        if let fallback, fallback.state.isAtLeastAsGood(as: state) { continue }
        fallback = (node, state, result)
      } catch {
        if error.isFinalRefusal, !error.isAccessDenied {
          guard error.state == .cutOff else { throw .refused(error) }
          cutOffRefusal = .refused(error)
        }
        failures.append(error)
        if error.isAnonymousDenial { break }
      }
    }
    if fallback == nil { failures = await failures.diagnosed() }
    guard !Task.isCancelled else { throw .cancelled }
    // If a connected node is behind the client's stamp, throw, so that the caller retries. Returning a cut-off node's
    // result would keep the client on a stamp that only a minority has.
    if failures.contains(where: \.isConnectedButBehind) { throw StoreError(afterAll: failures) }
    guard let fallback else { throw cutOffRefusal ?? StoreError(afterAll: failures) }
    warnOfDeniedAccess(in: failures, servedBy: fallback.node)
    if fallback.state == .cutOff { warn(ofCutOff: fallback.node.name) }
    return fallback.result
  }

  /// Sends an unrepeatable request to the best node, after probing for it, and returns the result.
  /// - Parameter finalError: decides what follows a failed attempt. It returns an error to end the call, or nil to try
  ///   the next node.
  func probeThenAskBestNode<Result>(
    with probe: (Endpoint) async throws(NodeError) -> Readiness, isWrite: Bool = false,
    _ attempt: (Endpoint) async throws(NodeError) -> (result: Result, state: Readiness),
    finalError: (NodeError) -> StoreError? = NodeSelector.errorIfRequestIsWrong
  ) async throws(StoreError) -> Result {
    var failures: [NodeError] = []
    var triedNames: [String] = []
    var lastResorts: [(node: Endpoint, state: Readiness)] = []
    while !Task.isCancelled, !failures.contains(where: \.isAnonymousDenial) {
      let node: Endpoint
      if let next = await takeNextNode(triedNames: &triedNames) {
        node = next
        do throws(NodeError) {
          let state = needsProbe(node) ? try await probe(node) : .ready
          let mayFailOnDisk = isWrite && lastProbe(of: node)?.hasDegradedDisk == true
          guard state == .ready, !mayFailOnDisk else {
            // Keep the node as a last resort, best first. Even an unready node may accept a write once it has started.
            let position = lastResorts.count { $0.state.isAtLeastAsGood(as: state) }
            lastResorts.insert((node, state), at: position)
            continue
          }
        } catch {
          failures.append(error)
          continue
        }
      } else {
        // Only the last resorts are left, and a write to a cut-off node may be lost later. So if a connected node has
        // refused only temporarily, we fail and let the caller retry.
        let shouldCallerRetry = failures.contains(where: \.isTemporaryRefusalByConnectedNode)
        guard let best = lastResorts.first else { break }
        if best.state != .ready, shouldCallerRetry { break }
        node = lastResorts.removeFirst().node
      }
      do throws(NodeError) {
        let (result, state) = try await attempt(node)
        warnOfDeniedAccess(in: failures, servedBy: node)
        if state == .cutOff { warn(ofCutOff: node.name) }
        return result
      } catch {
        if let storeError = finalError(error) {
          warnOfDeniedAccess(in: failures, servedBy: node)
          throw storeError
        }
        failures.append(error)
      }
    }
    failures = await failures.diagnosed()
    guard !Task.isCancelled else { throw .cancelled }
    throw StoreError(afterAll: failures, isWrite: isWrite)
  }

  private static func errorIfRequestIsWrong(_ failure: NodeError) -> StoreError? {
    guard failure.isFinalRefusal, !failure.isAccessDenied else { return nil }
    return .refused(failure)
  }

  /// Prefers a node that reports being connected, until it reports otherwise.
  func recordState(_ state: Readiness, of node: Endpoint) {
    timedOutNames.withLockedValue { names in names.removeAll { $0 == node.name } }
    if state == .ready { hasWarned.withLockedValue { $0 = false } }
    preferredName.withLockedValue { preferred in
      if state == .ready {
        preferred = node.name
      } else if preferred == node.name {
        preferred = nil
      }
    }
  }

  /// Asks this node last from now on, until it responds.
  func recordTimeout(of node: Endpoint) {
    recordState(.unready, of: node)
    let currentNames = resolver.nodes.map(\.name)
    timedOutNames.withLockedValue { names in
      names.removeAll { !currentNames.contains($0) }
      names.append(node.name)
    }
  }

  /// Warns that a call has used a cut-off node. It warns once for each outage, because callers may poll at any rate.
  func warn(ofCutOff address: String) {
    let wasAlreadyWarned = hasWarned.withLockedValue { exchange(&$0, with: true) }
    if wasAlreadyWarned { return }
    let risks = "its value may be stale, and a write there may be undone"
    logger?.warning("\(address) is cut off from the majority, so \(risks)")
  }

  /// Warns once of each node that has denied access to a call, which then went to another node.
  func warnOfDeniedAccess(in failures: [NodeError], servedBy node: Endpoint) {
    denyingNames.withLockedValue { _ = $0.remove(node.name) }
    for failure in failures where failure.isAccessDenied && failure.address != node.name {
      let isNew = denyingNames.withLockedValue { $0.insert(failure.address).inserted }
      if isNew { logger?.warning("used \(node.name), because \(failure.description)") }
    }
  }

  func recordProbe(of node: Endpoint, hasDegradedDisk: Bool) {
    let currentNames = resolver.nodes.map(\.name)
    lastProbes.withLockedValue { probes in
      probes = probes.filter { currentNames.contains($0.key) }
      probes[node.name] = Probe(respondedAt: .now, hasDegradedDisk: hasDegradedDisk)
    }
  }

  private func lastProbe(of node: Endpoint) -> Probe? { lastProbes.withLockedValue { $0[node.name] } }

  /// Other responses cannot stand in for a probe, because they say nothing about the disk.
  private func needsProbe(_ node: Endpoint) -> Bool {
    if resolver.nodes.count == 1 { return false }
    let isPreferred = preferredName.withLockedValue { $0 == node.name }
    guard isPreferred, let probe = lastProbe(of: node) else { return true }
    return .now - probe.respondedAt >= tuning.stateLifetime
  }

  /// The nodes in the order in which to ask them: the last good one first, so that a dead address costs time only once.
  func inPreferredOrder(_ nodes: [Endpoint]) -> [Endpoint] {
    let preferredName = preferredName.withLockedValue { $0 }
    let start = nodes.firstIndex { $0.name == preferredName } ?? 0
    let rotated = nodes[start...] + nodes[..<start]
    // Move the nodes that have timed out to the end. All others have rank -1, and the stable sort keeps their order.
    let timedOutNames = timedOutNames.withLockedValue { $0 }
    func rank(of node: Endpoint) -> Int { timedOutNames.firstIndex(of: node.name) ?? -1 }
    return rotated.sorted { rank(of: $0) < rank(of: $1) }
  }

  /// Returns the next node to ask, and adds it to `triedNames`; nil if none is left, or if the task is cancelled.
  private func takeNextNode(triedNames: inout [String]) async -> Endpoint? {
    resolver.refresh(afterTrouble: !triedNames.isEmpty)
    await resolver.wait(until: { nodes in canChooseNow(among: untried(among: nodes, after: triedNames)) })
    guard !Task.isCancelled else { return nil }
    let candidates = untried(among: resolver.nodes, after: triedNames)
    guard let node = candidates.first(where: { $0.lookup != .pending }) else { return nil }
    triedNames.append(node.name)
    return node
  }

  /// Whether there is no DNS look-up to wait for. If the first candidate is still being looked up, we wait for it until
  /// `precedenceTimeout`. After that we skip it, unless no other candidate is left.
  private func canChooseNow(among candidates: [Endpoint]) -> Bool {
    // If all nodes have been tried, keep waiting only for a look-up that may bring new ones.
    guard let first = candidates.first else { return !resolver.expectsLookupResult }
    if first.lookup != .pending { return true }
    if resolver.pendingNamesHavePrecedence { return false }
    return candidates.contains { $0.lookup != .pending }
  }

  private func untried(among nodes: [Endpoint], after triedNames: [String]) -> [Endpoint] {
    inPreferredOrder(nodes).filter { !triedNames.contains($0.name) }
  }
}

extension NodeError {
  fileprivate var isTemporaryRefusalByConnectedNode: Bool {
    let isStoppingOrHasFailedDisk = refusal?.code == .notReady
    return state == .ready && !isStoppingOrHasFailedDisk && !isAccessDenied
  }
}

extension Readiness {
  fileprivate func isAtLeastAsGood(as other: Readiness) -> Bool { rank <= other.rank }

  /// The order in which a client prefers nodes; the lowest comes first.
  private var rank: Int {
    switch self {
    case .ready: 0
    case .cutOff: 1
    default: 2
    }
  }
}
