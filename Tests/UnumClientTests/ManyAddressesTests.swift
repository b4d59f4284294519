// Calls with hundreds of addresses, and answers of megabytes.

import Logging
import NIOConcurrencyHelpers
import NIOEmbedded
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ManyAddressesTests {
  private static let endpoints = (0..<200).map { try! Endpoint("10.0.0.\($0)") }

  @Test(arguments: [SimulatedNode.Behaviour.closed, .hung, .cutOff, .denies], CallKind.allCases)
  func `each step looks at a few nodes, and the last one still serves`(
    behaviour: SimulatedNode.Behaviour, kind: CallKind
  ) {
    let nodes = Array(repeating: SimulatedNode(behaviour: behaviour), count: 199) + [SimulatedNode(behaviour: .sound)]
    for cluster in ["shop", nil] {
      let call = SimulatedCall(kind, nodes, cluster: cluster, endpoints: Self.endpoints)
      #expect(call.server == 199)
      #expect(call.longestShortlist <= 2 * Failover.maximumOpenProbes)
    }
  }

  @Test func `a write without a name finds its second answer at the end of the list`() {
    var nodes = Array(repeating: SimulatedNode(behaviour: .closed), count: 200)
    nodes[0].behaviour = .sound
    nodes[199].behaviour = .otherCluster

    let call = SimulatedCall(.write, nodes, cluster: nil, endpoints: Self.endpoints)

    #expect(call.hasConflict)
    #expect(call.longestShortlist <= 2 * Failover.maximumOpenProbes)
  }

  @Test func `a last resort is dropped if another call has chosen another cluster meanwhile`() {
    let nodes = Array(Self.endpoints.prefix(2))
    var table = NodeTable(cluster: nil, probeLifetime: .zero)
    var failover = Failover(.read, probeDelay: SimulatedCall.probeDelay)
    failover.update(nodes)
    _ = failover.nextStep(at: SimulatedCall.epoch, with: &table)
    failover.record(.success(NodeHeaders(state: .cutOff, cluster: "a")), of: nodes[0], at: .now, in: &table)
    _ = failover.nextStep(at: SimulatedCall.epoch, with: &table)

    table.adopt("b")
    failover.record(.failure(NodeError(nodes[1], .nobodyListens)), of: nodes[1], at: .now, in: &table)

    guard case .giveUp(let failures) = failover.nextStep(at: .now, with: &table) else {
      Issue.record("the call has used a node of the cluster a")
      return
    }
    #expect(failures.first?.verdict == .otherCluster)
  }

  @Test func `a node that a late look-up puts before the failed ones is tried`() {
    var table = NodeTable(cluster: "shop", probeLifetime: .zero)
    var failover = Failover(.read, probeDelay: .zero)
    var probed: [String] = []
    for nodes in [Self.endpoints[1...3], Self.endpoints[0...3]] {
      failover.update(Array(nodes))
      while case .probe(let node) = failover.nextStep(at: SimulatedCall.epoch, with: &table) {
        probed.append(node.id)
        failover.record(.failure(NodeError(node, .nobodyListens)), of: node, at: SimulatedCall.epoch, in: &table)
      }
    }
    #expect(probed == [1, 2, 3, 0].map { Self.endpoints[$0].id })
  }

  @Test func `the error names all of many addresses, in their order`() {
    let nodes = Array(repeating: SimulatedNode(behaviour: .closed), count: 200)
    let call = SimulatedCall(.read, nodes, endpoints: Self.endpoints)
    #expect(call.error?.failures.map(\.address) == Self.endpoints.map(\.name))
  }

  @Test func `a hedged request takes its steps in batches only once it has asked many nodes`() {
    var schedule = HedgeSchedule(interval: .seconds(1))
    var batches: [[String]] = []
    while batches.joined().count < Self.endpoints.count {
      batches.append(
        schedule.beginAttempts(
          schedule.batchSize(among: Self.endpoints), among: Self.endpoints, at: SimulatedCall.epoch
        ).map(\.id))
    }
    #expect(Array(batches.joined()) == Self.endpoints.map(\.id))
    #expect(batches.prefix(32).allSatisfy { $0.count == 1 })
    #expect(batches.count < 70)
    #expect(schedule.batchSize(among: Array(Self.endpoints.prefix(2))) == 1)
  }

  @Test func `events share a pass only among many nodes, and none is left without one`() {
    let loop = EmbeddedEventLoop()
    let coalescer = Coalescer(on: loop)
    let passes = NIOLockedValueBox(0)
    func passesAfterThreeEvents(nodes: Int) -> Int {
      for _ in 1...3 { coalescer.request(forNodes: nodes) { passes.withLockedValue { $0 += 1 } } }
      if nodes > 15 { loop.advanceTime(by: .milliseconds(100)) }
      return passes.withLockedValue { exchange(&$0, with: 0) }
    }
    #expect([15, 1000, 1000].map(passesAfterThreeEvents) == [3, 1, 1])
  }

  @Test func `a client takes 1,024 addresses, and no more`() throws {
    func makeClient(addresses count: Int) throws {
      let addresses = (1...count).map { "10.0.0.1:\($0)" }
      _ = try ClusterClient(configuration: .init(addresses: addresses), logger: .init(label: "test"))
    }
    try makeClient(addresses: 1024)
    #expect(throws: StoreError.self) { try makeClient(addresses: 1025) }
  }

  @Test func `only an answer that may be a list can have more than 1 MiB`() async throws {
    let padding = String(repeating: " ", count: 1 << 20)
    let node = try await FakeNode(.node(200, #"{"generation":1,"value":5}"# + padding))
    let client = try ClusterClient(
      configuration: .init(addresses: [node.address]), eventLoopGroup: FakeNode.loop, logger: .init(label: "test"))
    let endpoint = try Endpoint(node.address)
    func body(of request: ClientRequest) async throws(NodeError) -> String {
      var request = request
      request.timeout = .longerThanAnyTest
      return try await client.transport.send(request, to: endpoint).text
    }

    let error = await #expect(throws: NodeError.self) { try await body(of: ClientRequest("get")) }

    #expect(error?.cause == .broken("the answer is too long (over 1 MiB)"))
    for path in ["members", "status", "history"] { #expect(try await body(of: ClientRequest(path)).hasSuffix(padding)) }
    #expect(try await body(of: ClientRequest("set/5", query: ["wait": "all"])).hasSuffix(padding))
  }
}
