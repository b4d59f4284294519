// Passes and slices, in virtual time.

import NIOCore
import NIOEmbedded
import TestHelpers
import Testing

@testable import Unum
@testable import UnumHTTP

/// A broadcaster with watchers that each take a tenth of a slice.
private final class Fixture {
  final class FakeWatcher: Watcher {
    let action: () -> Void
    init(_ action: @escaping () -> Void) { self.action = action }
    func visit(at now: NIODeadline) { action() }
  }

  let loop = EmbeddedEventLoop()
  let node = UnumNode(logger: Log().logger)
  lazy var broadcaster = Broadcaster(node: node, loop: loop) { [unowned self] in loop.now + busy }
  var watchers: [FakeWatcher] = []
  /// The time that the loop has spent computing.
  var busy = TimeAmount.zero
  private var visited: [Int] = []

  init(watchers count: Int) {
    for number in 0..<count {
      watchers.append(
        FakeWatcher { [unowned self] in
          visited.append(number)
          busy += .nanoseconds(Broadcaster.sliceTime.nanoseconds / 10)
        })
      broadcaster.add(watchers[number], of: .value)
    }
  }

  /// The watchers that are visited within this time.
  func visits(within time: TimeAmount = .seconds(1)) -> [Int] {
    visited = []
    loop.advanceTime(by: time)
    return visited
  }
}

struct BroadcasterTests {
  @Test func `a pass pauses after each slice, however much else becomes due`() {
    let fixture = Fixture(watchers: 25)
    fixture.node.published.change(.value)
    #expect(fixture.visits(within: .zero) == Array(0..<10))
    for _ in 0..<3 { fixture.node.published.change(.value) }
    fixture.broadcaster.visitAll()
    fixture.broadcaster.visitSoon(fixture.watchers[3])
    #expect(fixture.visits(within: .zero) == [])
    #expect(fixture.visits(within: Broadcaster.minimumPause) == Array(10..<20))
    #expect(fixture.visits() == Array(20..<25) + Array(0..<25))
  }

  @Test func `each change has a pass, and a pause lies between two passes`() {
    let fixture = Fixture(watchers: 2)
    fixture.node.published.change(.value)
    #expect(fixture.visits(within: .zero) == [0, 1])
    fixture.node.published.change(.value)
    #expect(fixture.visits(within: .zero) == [])
    #expect(fixture.visits() == [0, 1])
  }

  @Test(arguments: [(1, 10), (8, 40), (1000, 400)])
  func `on a busy loop a slice grows, up to its limit`(milliseconds: Int64, visits: Int) {
    let fixture = Fixture(watchers: 1000)
    fixture.broadcaster.visitAll()
    fixture.busy += .milliseconds(milliseconds)
    #expect(fixture.visits(within: .zero).count == visits)
    #expect(fixture.visits().count == 1000 - visits)
  }

  @Test func `only the topics that somebody watches cause a pass`() {
    let fixture = Fixture(watchers: 2)
    fixture.node.published.change(.log)
    #expect(fixture.visits() == [])
    fixture.broadcaster.remove(fixture.watchers[1])
    fixture.broadcaster.add(fixture.watchers[1], of: .log)
    for topic in [ChangeKinds.log, .value] {
      fixture.node.published.change(topic)
      #expect(fixture.visits() == [0, 1])
    }
  }

  @Test func `watchers leave in any order, and a new one is heard after all have left`() {
    let fixture = Fixture(watchers: 4)
    for (leaving, staying) in [(0, [1, 2, 3]), (3, [1, 2]), (3, [1, 2]), (1, [2]), (2, [])] {
      fixture.broadcaster.remove(fixture.watchers[leaving])
      fixture.node.published.change(.value)
      #expect(fixture.visits().sorted() == staying)
    }
    fixture.broadcaster.add(fixture.watchers[0], of: .value)
    fixture.node.published.change(.value)
    #expect(fixture.visits() == [0])
  }

  @Test func `a watcher that asks for a visit gets one, and nobody else does`() {
    let fixture = Fixture(watchers: 3)
    for _ in 0..<2 { fixture.broadcaster.visitSoon(fixture.watchers[1]) }
    #expect(fixture.visits() == [1])
  }
}
