// Which cluster gets the token of a watch that was given no name, in virtual time.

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

  @Test func `a watch that has its cluster keeps to it`() {
    machine.keep(to: "shop")
    for index in nodes.indices { deny(at: index, in: "staging") }

    #expect(cluster(afterMilliseconds: 1) == "shop")
  }
}
