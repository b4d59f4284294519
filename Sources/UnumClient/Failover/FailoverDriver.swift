// Carries out the steps of `Failover` for one call: it sends the probes and the request, and waits.

import Logging
import NIOConcurrencyHelpers
import NIOCore

/// What a node has returned to a call.
struct Served<Value: Sendable>: Sendable {
  var value: Value
  var node: Endpoint
  var head: NodeHeaders
}

struct FailoverDriver: Sendable {
  typealias Attempt<Value: Sendable> = @Sendable (Endpoint, ClientRequest) async throws(NodeError) -> Served<Value>

  let resolver: EndpointResolver
  let transport: Transport
  let table: NIOLockedValueBox<NodeTable>
  let probeDelay: Duration
  /// Nil in a client of one node, whose caller has chosen that node and needs no warning about it.
  let logger: Logger?

  /// Sends a request to the best node, and decodes the whole response. If `decode` throws, the node has failed. Probes
  /// that are still open at the end are cancelled.
  func call<Value: Sendable>(
    _ kind: CallKind, _ request: ClientRequest,
    decode: @escaping @Sendable (ClientResponse) throws(NodeError) -> Value
  ) async throws(StoreError) -> Served<Value> {
    let attempt: Attempt<Value> = { [transport] node, request throws(NodeError) in
      let response = try await transport.send(request, to: node)
      return Served(value: try decode(response), node: node, head: response.head)
    }
    let call = Call(driver: self, failover: Failover(kind, probeDelay: probeDelay), request: request, attempt: attempt)
    resolver.addObserver(call) { [wake = call.wake] in wake.yield(nil) }
    defer { resolver.removeObserver(call) }
    resolver.refresh(afterTrouble: false)
    let result = await withDiscardingTaskGroup { probes in
      defer { probes.cancelAll() }
      return await call.run(probes: &probes)
    }
    return try result.get()
  }

  func warn(ofDenialsAmong failures: [NodeError], using node: Endpoint) {
    guard let logger else { return }
    let warnings = table.withLockedValue { $0.warnings(aboutDenialsAmong: failures, using: node) }
    for warning in warnings { logger.warning("\(warning)") }
  }

  fileprivate func warn(about node: Endpoint, in state: Readiness, after kind: CallKind) {
    let warning = table.withLockedValue { $0.warning(about: node, in: state, after: kind) }
    if let warning { logger?.warning("\(warning)") }
  }
}

/// One call. Only the caller's task uses it; probes report to it through a stream.
private final class Call<Value: Sendable> {
  /// The end of a probe. Only the probe of a plain read has a value.
  typealias Probed = (node: Endpoint, result: Result<Served<Value?>, NodeError>)

  /// Takes the end of a probe, or nil when a look-up or the time may have changed the next step.
  let wake: AsyncStream<Probed?>.Continuation
  private let events: AsyncStream<Probed?>
  private let driver: FailoverDriver
  private let attempt: FailoverDriver.Attempt<Value>
  private let startedAt = ContinuousClock.now
  private var failover: Failover
  private var nodesVersion: Int?
  private let request: ClientRequest
  private var responses: [Endpoint.ID: Served<Value>] = [:]

  init(
    driver: FailoverDriver, failover: Failover, request: ClientRequest,
    attempt: @escaping FailoverDriver.Attempt<Value>
  ) {
    self.driver = driver
    self.failover = failover
    self.request = request
    self.attempt = attempt
    (events, wake) = AsyncStream.makeStream()
  }

  func run(probes: inout DiscardingTaskGroup) async -> Result<Served<Value>, StoreError> {
    while true {
      switch nextStep() {
      case .serve(let node): return serve(from: node)
      case .fail(let node, let failure): return .failure(error(decidedBy: failure, at: node))
      // A write's outcome is reported even if its task is cancelled, so this case comes after those above.
      case _ where Task.isCancelled: return .failure(.cancelled)
      case .probe(let node):
        let probe = probe(of: node)
        probes.addTask { await probe() }
      case .send(let node): await send(to: node)
      case .wait(let deadline): await wait(until: deadline)
      case .refuse(let conflict): return .failure(conflict.error)
      case .giveUp(let failures):
        return .failure(StoreError(afterAll: await failures.diagnosed(), isWrite: failover.kind == .write))
      }
    }
  }

  private func nextStep() -> Failover.Step {
    // In the other order, we could miss a look-up that ends between the two lines.
    failover.expectsMoreNodes = driver.resolver.expectsLookupResult
    let newNodes = driver.resolver.nodes(ifChangedSince: &nodesVersion)
    return driver.table.withLockedValue { table in
      if let newNodes { failover.update(table.ordered(newNodes, at: startedAt)) }
      return failover.nextStep(at: .now, with: &table)
    }
  }

  private func request(to node: Endpoint) -> ClientRequest {
    var request = self.request
    request.cluster = failover.cluster
    request.sendsTokenAtOnce = failover.owesToken(to: node)
    return request
  }

  private func probe(of node: Endpoint) -> @Sendable () async -> Void {
    { [kind = failover.kind, transport = driver.transport, request = request(to: node), attempt, wake] in
      do throws(NodeError) {
        let answer: Served<Value?>
        if kind == .read {
          let response = try await attempt(node, request)
          answer = Served(value: response.value, node: node, head: response.head)
        } else {
          answer = Served(value: nil, node: node, head: try await transport.probe(node, in: request.cluster))
        }
        wake.yield((node, .success(answer)))
      } catch {
        wake.yield((node, .failure(error)))
      }
    }
  }

  private func send(to node: Endpoint) async {
    do throws(NodeError) {
      let response = try await attempt(node, request(to: node))
      responses[node.id] = response
      record(.success(response.head), of: node)
    } catch {
      record(.failure(error), of: node)
    }
  }

  private func wait(until deadline: ContinuousClock.Instant?) async {
    let timer = deadline.map { deadline in
      driver.transport.loop.scheduleTask(in: TimeAmount(deadline - .now)) { [wake, resolver = driver.resolver] in
        resolver.refresh(afterTrouble: true)
        wake.yield(nil)
      }
    }
    defer { timer?.cancel() }
    var iterator = events.makeAsyncIterator()
    guard let event = await iterator.next(isolation: #isolation), let (node, result) = event else { return }
    if case .success(let answer) = result, let value = answer.value {
      responses[node.id] = Served(value: value, node: node, head: answer.head)
    }
    record(result.map(\.head), of: node)
  }

  private func record(_ result: Result<NodeHeaders, NodeError>, of node: Endpoint) {
    driver.table.withLockedValue { failover.record(result, of: node, at: .now, in: &$0) }
    let isConnected = (try? result.get())?.state == .ready
    if !isConnected, !Task.isCancelled { driver.resolver.refresh(afterTrouble: true) }
  }

  private func serve(from node: Endpoint) -> Result<Served<Value>, StoreError> {
    guard let response = responses[node.id] else { preconditionFailure("\(node.name) serves without a response") }
    driver.warn(ofDenialsAmong: failover.failures, using: node)
    // The voters' value is right whatever the node's state.
    if failover.kind != .slowRead { driver.warn(about: node, in: response.head.state, after: failover.kind) }
    return .success(response)
  }

  private func error(decidedBy failure: NodeError, at node: Endpoint) -> StoreError {
    driver.warn(ofDenialsAmong: failover.failures, using: node)
    if failure.verdict == .written, let state = failure.state {
      driver.warn(about: node, in: state, after: failover.kind)
    }
    return StoreError(decidedBy: failure, needsVoters: request.needsVoters)
  }
}
