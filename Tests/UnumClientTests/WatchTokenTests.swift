// Which cluster gets the token of a watch that was given no name, and what it reports meanwhile. The time is virtual.

import Testing

@testable import UnumClient

final class WatchTokenTests {
  private let nodes = ["a", "b", "c"].map { try! Endpoint($0) }
  private let start = ContinuousClock.now
  private var machine: WatchStateMachine

  init() {
    machine = WatchStateMachine(cluster: nil, last: nil, retriesAtStart: false, at: start)
    _ = machine.update(nodes, at: start)
  }

  private func deny(at index: Int, in cluster: String) {
    machine.tokenWithheld(from: nodes[index], after: NodeHeaders(state: .ready, cluster: cluster))
  }

  private func cluster(afterMilliseconds time: Int) -> String? {
    machine.clusterForToken(at: start + .milliseconds(time))
  }

  @Test func `two later addresses outvote a stale first one that is quicker`() {
    deny(at: 0, in: "staging")
    deny(at: 1, in: "shop")
    #expect(cluster(afterMilliseconds: 1) == nil)

    deny(at: 2, in: "shop")
    #expect(cluster(afterMilliseconds: 2) == "shop")
  }

  @Test func `two addresses that agree need no third`() {
    for index in [1, 2] { deny(at: index, in: "shop") }

    #expect(cluster(afterMilliseconds: 1) == "shop")
  }

  @Test func `addresses that have failed delay no token`() {
    deny(at: 0, in: "shop")
    for node in nodes.dropFirst() { _ = machine.streamEnded(from: node, with: NodeError(node, .nobodyListens)) }

    #expect(cluster(afterMilliseconds: 1) == "shop")
  }

  @Test(arguments: [(index: 0, delay: 300), (index: 2, delay: 2000)])
  func `silent addresses delay the token briefly if they come later, and else for two seconds`(index: Int, delay: Int) {
    deny(at: index, in: "shop")

    #expect(cluster(afterMilliseconds: delay - 1) == nil)
    #expect(cluster(afterMilliseconds: delay) == "shop")
  }

  @Test func `a watch whose nodes all wait for the token has not failed`() throws {
    for index in nodes.indices { deny(at: index, in: "shop") }

    #expect(try machine.nextEvent(at: start + .seconds(3)) == nil)
  }

  @Test func `a node that has come up and asks for the token is no failure, although the others have failed`() throws {
    for node in nodes { _ = machine.streamEnded(from: node, with: NodeError(node, .nobodyListens)) }
    deny(at: 1, in: "shop")
    #expect(try machine.nextEvent(at: start + .seconds(2)) == nil)

    _ = machine.streamEnded(from: nodes[1], with: nil)
    #expect(throws: StoreError.self) { try machine.nextEvent(at: start + .seconds(2)) }
  }

  @Test func `a watch that retries warns only after the token was tried, and only once`() throws {
    machine = WatchStateMachine(cluster: nil, last: nil, retriesAtStart: true, at: start)
    _ = machine.update(nodes, at: start)
    for node in nodes { _ = machine.streamEnded(from: node, with: NodeError(node, .nobodyListens)) }
    var warningCount = 0

    for second in 1...5 {
      deny(at: 0, in: "shop")
      #expect(try machine.nextEvent(at: start + .seconds(second)) == nil)
      _ = machine.streamEnded(from: nodes[0], with: nil)
      if try machine.nextEvent(at: start + .seconds(second)) != nil { warningCount += 1 }
    }

    #expect(warningCount == 1)
  }

  private func open(at index: Int, state: Readiness, generation: Int) throws {
    try machine.partReceived(.head(NodeHeaders(state: state, cluster: "shop")), from: nodes[index])
    for line in ["event: value", #"data: {"generation":\#(generation),"value":5}"#, ""] {
      try machine.partReceived(.line(line), from: nodes[index])
    }
  }

  @Test func `a cut-off node that is quicker with the token does not begin the watch`() throws {
    for index in [1, 2] { deny(at: index, in: "shop") }
    try open(at: 1, state: .cutOff, generation: 9)
    #expect(try machine.nextEvent(at: start + .seconds(2)) == nil)

    try open(at: 2, state: .ready, generation: 3)
    #expect(try machine.nextEvent(at: start + .seconds(2)) == .value(Stamp(generation: 3, value: 5)))
  }

  @Test func `a denial of a second stream does not silence the open one`() throws {
    try open(at: 0, state: .cutOff, generation: 9)
    deny(at: 0, in: "shop")

    #expect(try machine.nextEvent(at: start + .seconds(2)) == .value(Stamp(generation: 9, value: 5)))
  }

  @Test func `a stream that hangs after its denial delays a cut-off node's value by a second at most`() throws {
    try open(at: 0, state: .cutOff, generation: 9)
    deny(at: 1, in: "shop")

    #expect(try machine.nextEvent(at: start + .seconds(3)) == .value(Stamp(generation: 9, value: 5)))
  }

  @Test func `retries that overlap do not hide that all nodes have failed`() {
    for node in nodes { _ = machine.streamEnded(from: node, with: nil) }
    deny(at: 1, in: "shop")

    #expect(throws: StoreError.self) { try machine.nextEvent(at: start + .seconds(3)) }
  }

  @Test func `a watch that has its cluster keeps to it`() {
    machine.keep(to: "shop")
    for index in nodes.indices { deny(at: index, in: "staging") }

    #expect(cluster(afterMilliseconds: 1) == "shop")
  }
}
