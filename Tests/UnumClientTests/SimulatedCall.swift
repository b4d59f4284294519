// Runs one call of `Failover` against nodes that are only descriptions, in virtual time and without sockets.

@testable import UnumClient

struct SimulatedNode: CustomStringConvertible {
  enum Behaviour: CaseIterable {
    case sound, cutOff, slowDisk, degradedDisk, otherCluster
    // These answer a probe, and then fail the request.
    case unready, denies, busy, behind, refusesRequest, cutOffAndRefusesRequest, losesResponse
    // These answer nothing.
    case closed, hung
  }

  static let timeout = Duration.seconds(5)

  var behaviour: Behaviour
  /// How long each response takes.
  var latency = Duration.milliseconds(1)
  /// Whether the node asks for a token, and is on another machine without TLS.
  var needsToken = false

  var description: String { "\(behaviour) after \(latency)\(needsToken ? " with a token" : "")" }
  var responseTime: Duration { behaviour == .hung ? Self.timeout : latency }

  /// Nil if the node answers nothing.
  var head: NodeHeaders? { Self.head(of: behaviour) }

  private static func head(of behaviour: Behaviour) -> NodeHeaders? {
    switch behaviour {
    case .closed, .hung: nil
    case .cutOff, .cutOffAndRefusesRequest: NodeHeaders(state: .cutOff, cluster: "shop")
    case .unready: NodeHeaders(state: .unready, cluster: "shop")
    case .slowDisk: NodeHeaders(state: .ready, cluster: "shop", diskFault: .slow)
    case .degradedDisk: NodeHeaders(state: .ready, cluster: "shop", diskFault: .degraded)
    case .otherCluster: NodeHeaders(state: .ready, cluster: "staging")
    default: NodeHeaders(state: .ready, cluster: "shop")
    }
  }

  private static let requestFaults: [Behaviour: NodeError.Cause] = [
    .unready: refusal(503, "not_ready", by: .unready),
    .denies: refusal(401, "token_needed", by: .denies),
    .busy: refusal(503, "overloaded", by: .busy),
    .behind: refusal(503, "behind", by: .behind),
    .refusesRequest: refusal(400, "no_voters", by: .refusesRequest),
    .cutOffAndRefusesRequest: refusal(400, "no_voters", by: .cutOffAndRefusesRequest),
    .losesResponse: .truncated,
  ]

  private static func refusal(_ status: Int, _ reason: String, by behaviour: Behaviour) -> NodeError.Cause {
    let body = #"{"detail":"\#(reason)","reason":"\#(reason)"}"#
    return .refused(NodeRefusal(status: status, body: body, head: head(of: behaviour)!))
  }

  func respond(as node: Endpoint, toProbe isProbe: Bool, naming cluster: String?) -> Result<NodeHeaders, NodeError> {
    guard let head else {
      var failure = NodeError(node, behaviour == .hung ? .silence(Self.timeout) : .nobodyListens)
      failure.wasSent = behaviour == .hung
      return .failure(failure)
    }
    if let cluster, cluster != head.cluster { return .failure(NodeError(node, head: head, expecting: cluster)) }
    if needsToken, !isProbe, cluster == nil {
      var failure = NodeError(node, Self.refusal(401, "token_needed", by: behaviour))
      failure.isTokenWithheld = true
      return .failure(failure)
    }
    guard !isProbe, let fault = Self.requestFaults[behaviour] else { return .success(head) }
    return .failure(NodeError(node, fault))
  }
}

struct SimulatedCall {
  static let probeDelay = ClientTuning().probeDelay
  static let endpoints = (0..<12).map { try! Endpoint("10.0.0.\($0)") }
  static let epoch = ContinuousClock.now

  let kind: CallKind
  let nodes: [SimulatedNode]
  private(set) var table: NodeTable
  /// The time since the call began.
  private(set) var elapsed = Duration.zero
  /// Each probe, with the index of its node.
  private(set) var probes: [(index: Int, at: Duration)] = []
  /// Each request that was no probe, with the cluster that it named.
  private(set) var requests: [(index: Int, cluster: String?)] = []
  /// The index of each node whose answer to a probe has arrived, in the order of arrival.
  private(set) var answers: [Int] = []
  /// The index of each node that got the token with a first try.
  private(set) var tokenRecipients: [Int] = []
  /// Whether the write was refused, because it has heard of two clusters.
  private(set) var hasConflict = false
  /// The index of the node that has served the call.
  private(set) var server: Int?
  /// The index of the node that has made the call fail.
  private(set) var decider: Int?
  private(set) var error: StoreError?
  /// The most nodes that one step has had to look at.
  private(set) var longestShortlist = 0

  private let endpoints: [Endpoint]
  private let start: ContinuousClock.Instant
  private var failover: Failover
  private var openProbes: [(index: Int, endsAt: Duration, result: Result<NodeHeaders, NodeError>)] = []
  private var now: ContinuousClock.Instant { start + elapsed }

  /// The cluster that the call has chosen.
  var cluster: String? { failover.cluster }

  init(_ kind: CallKind, _ nodes: [SimulatedNode], cluster: String? = "shop", endpoints: [Endpoint] = endpoints) {
    let table = NodeTable(cluster: cluster, probeLifetime: .seconds(1))
    self.init(kind, nodes, table: table, at: .zero, endpoints: endpoints)
  }

  /// Makes the call, with what the client has learnt before.
  init(
    _ kind: CallKind, _ nodes: [SimulatedNode], table: NodeTable, at time: Duration, endpoints: [Endpoint] = endpoints
  ) {
    self.kind = kind
    self.nodes = nodes
    self.table = table
    start = Self.epoch + time
    failover = Failover(kind, probeDelay: Self.probeDelay)
    self.endpoints = Array(endpoints.prefix(nodes.count))
    failover.update(table.ordered(self.endpoints, at: start))
    while server == nil, error == nil { take(failover.nextStep(at: now, with: &self.table)) }
  }

  private mutating func take(_ step: Failover.Step) {
    longestShortlist = max(longestShortlist, failover.shortlist.nodes.count)
    switch step {
    case .probe(let node):
      let index = index(of: node)
      let result = nodes[index].respond(as: node, toProbe: kind != .read, naming: failover.cluster)
      probes.append((index, elapsed))
      if failover.owesToken(to: node) { tokenRecipients.append(index) }
      openProbes.append((index, elapsed + nodes[index].responseTime, result))
    case .send(let node):
      let index = index(of: node)
      requests.append((index, failover.cluster))
      if failover.owesToken(to: node) { tokenRecipients.append(index) }
      elapsed += nodes[index].responseTime
      let result = nodes[index].respond(as: node, toProbe: false, naming: failover.cluster)
      failover.record(result, of: node, at: now, in: &table)
    case .wait(let deadline): wait(until: deadline.map { $0 - start })
    case .serve(let node): server = index(of: node)
    case .fail(let node, let failure):
      decider = index(of: node)
      error = StoreError(decidedBy: failure)
    case .giveUp(let failures): error = StoreError(afterAll: failures, isWrite: kind == .write)
    case .refuse(let conflict):
      hasConflict = true
      error = conflict.error
    }
  }

  private mutating func wait(until deadline: Duration?) {
    openProbes.sort { $0.endsAt < $1.endsAt }
    guard let next = openProbes.first else {
      error = StoreError(.invalid, "the call waits for nothing")
      return
    }
    if let deadline, deadline < next.endsAt {
      elapsed = deadline
      return
    }
    openProbes.removeFirst()
    elapsed = max(elapsed, next.endsAt)
    if case .success = next.result { answers.append(next.index) }
    failover.record(next.result, of: endpoints[next.index], at: now, in: &table)
  }

  private func index(of node: Endpoint) -> Int { endpoints.firstIndex { $0.id == node.id }! }
}
