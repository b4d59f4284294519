// When a call probes which address, which node it prefers, and what the next call learns from it. The time is virtual.

import Testing

@testable import UnumClient

struct FailoverTests {
  private let sound = SimulatedNode(behaviour: .sound)
  private let hung = SimulatedNode(behaviour: .hung)
  private let slow = SimulatedNode(behaviour: .sound, latency: .milliseconds(500))

  private func nodes(_ behaviours: [SimulatedNode.Behaviour]) -> [SimulatedNode] {
    behaviours.map { SimulatedNode(behaviour: $0) }
  }

  @Test(arguments: CallKind.allCases) func `a sound first address is the only one that is asked`(kind: CallKind) {
    let call = SimulatedCall(kind, [sound, sound, sound], cluster: kind == .write ? "shop" : nil)

    #expect(call.probes.map(\.index) == [0])
    #expect(call.requests.map(\.index) == (kind == .read ? [] : [0]))
  }

  @Test(arguments: CallKind.allCases) func `a lone address gets no probe, and may be slow`(kind: CallKind) {
    let call = SimulatedCall(kind, [SimulatedNode(behaviour: .sound, latency: .seconds(4))])

    #expect(call.probes.isEmpty)
    #expect(call.server == 0)
  }

  @Test(arguments: [(kind: CallKind.read, delay: 100), (kind: .slowRead, delay: 100), (kind: .write, delay: 10)])
  func `the next probe follows a short silence, and a failure or a flawed answer at once`(kind: CallKind, delay: Int) {
    let call = SimulatedCall(kind, nodes([.hung, .closed, .cutOff, .hung, .sound, .sound]))

    #expect(call.probes.map(\.at) == [0, delay, delay + 1, delay + 2, 2 * delay + 2].map(Duration.milliseconds))
    #expect(call.server == 4)
  }

  @Test func `a silent address delays a write by 10 ms, and does not get it`() {
    let call = SimulatedCall(.write, [hung, sound])

    #expect(call.requests.map(\.index) == [1])
    // The probe and the write take a millisecond each.
    #expect(call.elapsed == .milliseconds(12))
  }

  @Test func `without the cluster's name, a silent address delays a write by 100 ms if two others agree`() {
    let call = SimulatedCall(.write, [hung, sound, sound], cluster: nil)

    #expect(call.probes.map(\.at) == [0, 100, 101].map(Duration.milliseconds))
    #expect(call.elapsed == .milliseconds(103))
  }

  @Test func `at most eight probes are open`() {
    let call = SimulatedCall(.read, Array(repeating: hung, count: 8) + [sound])

    #expect(call.probes.suffix(2).map(\.at) == [.milliseconds(700), SimulatedNode.timeout])
  }

  @Test(arguments: CallKind.allCases)
  func `a call without the cluster's name gives earlier addresses two seconds`(kind: CallKind) {
    #expect(SimulatedCall(kind, [slow, sound], cluster: nil).server == 0)

    let call = SimulatedCall(kind, [hung, hung, sound], cluster: nil)
    #expect(call.server == 2)
    #expect((.milliseconds(2100) ... .milliseconds(2101)).contains(call.elapsed))
  }

  @Test func `an overtaken node serves if the winner fails`() {
    let call = SimulatedCall(.write, [slow, SimulatedNode(behaviour: .busy)])

    #expect(call.requests.map(\.index) == [1, 0])
    #expect(call.server == 0)
  }

  @Test func `a cut-off node is used after one shared wait`() {
    let call = SimulatedCall(.write, nodes([.cutOff, .hung, .hung]))

    #expect(call.server == 0)
    #expect(call.elapsed < SimulatedNode.timeout + .milliseconds(200))
  }

  @Test(
    arguments: [
      (CallKind.write, [.cutOff, .degradedDisk, .slowDisk], 2),
      (.write, [.cutOff, .degradedDisk], 1),
      (.write, [.slowDisk, .sound], 1),
      (.write, [.degradedDisk, .slowDisk], 1),
      (.write, [.unready, .cutOff], 1),
      (.slowRead, [.degradedDisk, .sound], 0),
      (.read, [.cutOff, .busy], 0),
      (.read, [.cutOff, .behind], nil),
      (.write, [.cutOff, .busy], nil),
      (.write, [.cutOffAndRefusesRequest, .cutOff], nil),
      (.read, [.cutOffAndRefusesRequest, .cutOff], 1),
      (.write, [.degradedDisk, .busy], 0),
    ] as [(CallKind, [SimulatedNode.Behaviour], Int?)])
  func `flaws rank by what they can do to the call`(kind: CallKind, behaviours: [SimulatedNode.Behaviour], server: Int?)
  {
    #expect(SimulatedCall(kind, nodes(behaviours)).server == server)
  }

  // MARK: Two answers

  @Test(arguments: CallKind.allCases)
  func `two addresses that agree end the wait for an earlier one`(kind: CallKind) {
    let call = SimulatedCall(kind, [hung, sound, sound], cluster: nil)

    #expect(call.server == 1)
    #expect(call.elapsed <= .milliseconds(103))
  }

  @Test func `a write without the cluster's name probes until two addresses have answered`() {
    let call = SimulatedCall(.write, nodes([.sound, .closed, .hung, .sound, .otherCluster]), cluster: nil)

    #expect(call.probes.map(\.at) == [0, 1, 2, 102].map(Duration.milliseconds))
    #expect(call.requests.map(\.index) == [0])
  }

  @Test func `a write that hears of two clusters goes nowhere, and names both`() {
    let call = SimulatedCall(.write, nodes([.otherCluster, .sound, .sound]), cluster: nil)

    #expect(call.requests.isEmpty)
    #expect(call.table.cluster == nil)
    #expect(call.error?.code == .refused)
    let facts = "Not written: 10.0.0.0:8080 belongs to the cluster staging, but 10.0.0.1:8080 to shop."
    #expect(call.error?.description.hasPrefix(facts) == true)
  }

  @Test(arguments: [(SimulatedNode.Behaviour.closed, 3), (.hung, 2002)])
  func `one answer is enough once the other address has failed, or has been silent for two seconds`(
    other: SimulatedNode.Behaviour, milliseconds: Int
  ) {
    let call = SimulatedCall(.write, nodes([.sound, other]), cluster: nil)

    #expect(call.server == 0)
    #expect(call.elapsed == .milliseconds(milliseconds))
  }

  @Test func `the nodes behind a name give one answer`() throws {
    let endpoints = try nodesOfName(count: 2) + SimulatedCall.endpoints
    let behaviours: [SimulatedNode.Behaviour] = [.otherCluster, .otherCluster, .sound]

    let besideAnother = SimulatedCall(.write, nodes(behaviours), cluster: nil, endpoints: endpoints)
    let alone = SimulatedCall(.write, [sound, hung], cluster: nil, endpoints: endpoints)

    #expect(besideAnother.probes.map(\.index) == [0, 2])
    #expect(besideAnother.hasConflict)
    #expect(alone.probes.map(\.index) == [0])
    #expect(alone.server == 0)
  }

  @Test func `the nodes behind a silent name share its two seconds`() throws {
    let endpoints = try [SimulatedCall.endpoints[0]] + nodesOfName(count: 20)

    let call = SimulatedCall(.write, [sound] + Array(repeating: hung, count: 20), cluster: nil, endpoints: endpoints)

    #expect(call.server == 0)
    #expect(call.elapsed == .milliseconds(2002))
  }

  private func nodesOfName(count: Int) throws -> [Endpoint] {
    let pool = ConnectionPool(.init(), on: FakeNode.loop.next())
    return try (1...count).map { try Endpoint("nodes").pinned(to: "10.0.1.\($0)", with: pool) }
  }

  // MARK: The next call

  @Test(arguments: CallKind.allCases)
  func `an overtaken address regains its place after ten seconds`(kind: CallKind) {
    let first = SimulatedCall(kind, [slow, sound])
    let second = SimulatedCall(kind, [sound, sound], table: first.table, at: .seconds(9))
    let third = SimulatedCall(kind, [sound, sound], table: second.table, at: .seconds(11))

    #expect([first, second, third].map(\.server) == [1, 1, 0])
  }

  @Test(arguments: [SimulatedNode.Behaviour.closed, .hung])
  func `an address that has failed, or used up its two seconds, costs time only once`(fault: SimulatedNode.Behaviour) {
    // Only a call without the cluster's name waits that long.
    let first = SimulatedCall(.write, nodes([fault, .sound]), cluster: nil)
    let second = SimulatedCall(.write, nodes([fault, .sound]), table: first.table, at: .seconds(3600))

    #expect(second.probes.map(\.index) == [1])
  }

  @Test func `an overtaking address that fails loses its place at once`() {
    let first = SimulatedCall(.read, [slow, sound, sound])
    let second = SimulatedCall(.read, nodes([.sound, .closed, .sound]), table: first.table, at: .seconds(1))
    let third = SimulatedCall(.read, [sound, hung, sound], table: second.table, at: .seconds(2))

    #expect([first.server, second.server] == [1, 2])
    #expect(third.probes.map(\.index) == [2])
  }

  @Test func `a call that no node serves leaves the choice of the cluster to the next`() {
    let first = SimulatedCall(.slowRead, nodes([.denies, .otherCluster]), cluster: nil)
    let second = SimulatedCall(.write, nodes([.closed, .otherCluster]), table: first.table, at: .seconds(9))

    #expect(first.error?.description.contains("does not belong to the cluster shop, but to staging") == true)
    #expect(second.table.cluster == "staging")
  }

  @Test(arguments: [SimulatedNode.Behaviour.cutOff, .busy])
  func `a recent probe is forgotten once its node fails or is cut off`(fault: SimulatedNode.Behaviour) {
    let first = SimulatedCall(.write, [sound, sound])
    let second = SimulatedCall(.write, nodes([fault, .closed]), table: first.table, at: .milliseconds(10))
    let third = SimulatedCall(.write, nodes([.cutOff, .sound]), table: second.table, at: .milliseconds(20))

    #expect(!second.probes.contains { $0.index == 0 })
    #expect(third.server == 1)
  }

  @Test func `an unknown outcome stands, although another call has chosen another cluster meanwhile`() {
    let node = SimulatedCall.endpoints[0]
    var table = NodeTable(cluster: nil, probeLifetime: .zero)
    var failover = Failover(.write, probeDelay: SimulatedCall.probeDelay)
    failover.update([node])
    // A lone address gets the write without a probe, and so without the cluster's name.
    _ = failover.nextStep(at: SimulatedCall.epoch, with: &table)
    table.adopt("staging")
    let refusal = NodeRefusal(status: 500, body: "", head: NodeHeaders(state: .ready, cluster: "shop"))

    failover.record(.failure(NodeError(node, .refused(refusal))), of: node, at: SimulatedCall.epoch, in: &table)
    _ = failover.nextStep(at: SimulatedCall.epoch, with: &table)

    #expect(failover.failures.map(\.verdict) == [.unknownOutcome])
  }

  // MARK: Names

  @Test func `a look-up keeps the order of the addresses that are known`() {
    let known = (1...20).map { "10.0.0.\($0)" }

    let ordered = EndpointResolver.ordered(["::1", "10.0.1.1"] + known.dropFirst().reversed(), known: known)

    #expect(ordered == known.dropFirst() + ["10.0.1.1", "::1"])
  }

  @Test func `a read passes a name's silent address once a look-up brings another`() throws {
    let pool = ConnectionPool(.init(), on: FakeNode.loop.next())
    let (old, new) = try (
      Endpoint("a").pinned(to: "10.0.0.1", with: pool), Endpoint("a").pinned(to: "10.0.0.2", with: pool)
    )
    var call = try CallWithName()
    call.failover.update([old])
    #expect(call.step(atMillisecond: 0) == "probe 10.0.0.1")

    call.failover.update([new])

    #expect(call.step(atMillisecond: 100) == "probe 10.0.0.2")
  }

  private struct CallWithName {
    var failover = Failover(.read, probeDelay: SimulatedCall.probeDelay)
    var table = NodeTable(cluster: "shop", probeLifetime: .zero)
    let known = SimulatedCall.endpoints[0]

    /// A call to a name whose look-up is pending, and then to a known node.
    init() throws {
      var name = try Endpoint("nodes")
      name.lookup = .pending
      failover.update([name, known])
    }

    mutating func step(atMillisecond time: Int) -> String {
      switch failover.nextStep(at: SimulatedCall.epoch + .milliseconds(time), with: &table) {
      case .probe(let node): "probe \(node.ip)"
      case .serve(let node): "serve \(node.ip)"
      case .wait: "wait"
      case .send, .fail, .giveUp, .refuse: "other"
      }
    }

    mutating func receive(_ behaviour: SimulatedNode.Behaviour) {
      let result = SimulatedNode(behaviour: behaviour).respond(as: known, toProbe: false, naming: "shop")
      failover.record(result, of: known, at: SimulatedCall.epoch, in: &table)
    }
  }

  @Test(arguments: [
    (SimulatedNode.Behaviour.sound, "serve 10.0.0.0", "serve 10.0.0.0"),
    (.cutOff, "wait", "serve 10.0.0.0"),
    (.closed, "wait", "wait"),
  ])
  func `a pending look-up counts as silence`(known: SimulatedNode.Behaviour, atOnce: String, later: String) throws {
    var call = try CallWithName()
    #expect(call.step(atMillisecond: 0) == "wait")
    #expect(call.step(atMillisecond: 100) == "probe 10.0.0.0")

    call.receive(known)

    #expect(call.step(atMillisecond: 101) == atOnce)
    #expect(call.step(atMillisecond: 2000) == later)
  }
}
