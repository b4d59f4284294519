// The readiness and the current value that a node publishes to its application.
//
// `show` publishes a state of the core. A new `NodeState` still waits for the cluster's value, and has met no member.
// `current` is what readers get: nil while the node asks the others, and while a disk or a member may still replace the
// initial value.

import Testing
import UnumCore

@testable import Unum

struct PublishedStateTests {
  private func published(_ change: (inout NodeConfiguration) -> Void = { _ in }) -> PublishedState {
    var configuration = NodeConfiguration(dataDirectory: nil)
    change(&configuration)
    return PublishedState(configuration)
  }

  @Test func `a stopped node ignores later states of the core`() {
    var state = published()
    state.showStopped()

    state.show(NodeState())

    #expect(state.node.readiness == .leaving)
  }

  @Test func `a draining node stays unready, but its value state is still updated`() {
    var state = published()
    state.beginDraining()
    var node = NodeState()
    node.waitReason = nil

    state.show(node)

    #expect(state.node.unreadyReason == .leaving)
    // The end of the wait has changed this from `.unready`. It is `.cutOff` because the node has met no member.
    #expect(state.node.valueState == .cutOff)
  }

  @Test func `the initial value is current at once only in a cluster of one, without seeds or a disk`() {
    #expect(published().current == nil)
    #expect(published { $0.size = 1 }.current == .initial)
    #expect(published { $0.size = 2 }.current == nil)
    #expect(published { ($0.size, $0.seeds) = (1, ["seed"]) }.current == nil)
    #expect(published { ($0.size, $0.dataDirectory) = (1, "data") }.current == nil)
  }

  @Test func `the initial value is current once the node trusts it, not when its wait ends`() {
    var state = published { $0.size = 3 }
    var node = NodeState()
    node.waitReason = nil
    state.show(node)
    #expect(state.current == nil)

    node.trustsInitialValue = true
    state.show(node)
    #expect(state.current == .initial)
  }

  @Test func `only a stamp above the initial generation is current while the node waits`() {
    var state = published {
      $0.size = 3
      $0.initialGeneration = 7
    }
    var node = NodeState()
    node.isAsking = false
    state.show(node)
    #expect(state.current == nil)

    state.stamp = Stamp(generation: 8, value: 1)
    #expect(state.current == state.stamp)
  }

  @Test(arguments: [false, true], [false, true])
  func `a written stamp is current unless the node asks the others, or doubts it`(isAsking: Bool, doubts: Bool) {
    var state = published { $0.dataDirectory = "data" }
    state.stamp = Stamp(generation: 8, value: 1)
    #expect(state.current == nil, "the core has not begun")
    var node = NodeState()
    node.isAsking = isAsking
    node.doubtsValue = doubts

    state.show(node)

    #expect(state.current == (isAsking || doubts ? nil : state.stamp))
  }
}
