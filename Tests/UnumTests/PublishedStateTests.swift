import Testing
import UnumCore

@testable import Unum

struct PublishedStateTests {
  private func published(_ change: (inout NodeConfiguration) -> Void = { _ in }) -> PublishedState {
    var configuration = NodeConfiguration()
    change(&configuration)
    return PublishedState(configuration)
  }

  @Test func `a node that is shown as stopped stays so`() {
    var state = published()
    state.showStopped()
    state.show(NodeState())
    #expect(state.node.readiness == .leaving)
  }

  @Test func `a draining node stays so, while its value's state goes on changing`() {
    var state = published()
    state.beginDraining()
    var node = NodeState()
    node.waitReason = nil
    state.show(node)
    #expect(state.node.unreadyReason == .leaving)
    #expect(state.node.valueState == .alone)
  }

  @Test func `the initial value counts at once only if no other can come`() {
    #expect(published().current == .initial)
    #expect(published { $0.size = 1 }.current == .initial)
    #expect(published { $0.size = 2 }.current == nil)
    #expect(published { $0.seeds = ["seed"] }.current == nil)
    #expect(published { $0.dataDirectory = "data" }.current == nil)
  }

  @Test func `the initial value counts once the node has been ready, not when its wait ends`() {
    var state = published { $0.size = 3 }
    var node = NodeState()
    node.waitReason = nil
    state.show(node)
    #expect(state.current == nil)
    node.hasBeenReady = true
    state.show(node)
    #expect(state.current == .initial)
  }

  @Test func `only a stamp above the initial generation counts while the node waits`() {
    var state = published { ($0.size, $0.initialGeneration) = (3, 7) }
    #expect(state.current == nil)
    state.stamp = Stamp(generation: 8, value: 1)
    #expect(state.current == state.stamp)
  }
}
