import Testing
import UnumCore

@testable import Unum

struct PublishedStateTests {
  @Test func `a node that is shown as stopping stays so`() {
    var state = PublishedState(stamp: .initial)
    #expect(state.readiness == .starting)
    state.show(.ready(.first))
    #expect(state.readiness == .ready(.first))
    state.show(.leaving)
    state.show(.ready(.alone))
    #expect(state.readiness == .leaving)
  }

  @Test func `a voter without its seat knows the value, and is not ready`() {
    var state = PublishedState(stamp: .initial)
    state.show(.withoutSeat(.synchronised))
    #expect(state.knowsValue)
    #expect(!state.readiness.isReady)
  }
}
