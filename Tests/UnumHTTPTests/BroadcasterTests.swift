// The broadcaster, in virtual time. A pass visits all watchers, and is split into time slices with pauses between them.

import NIOCore
import NIOEmbedded
import TestHelpers
import Testing

@testable import Unum
@testable import UnumHTTP

/// A broadcaster with numbered watchers. Each visit takes a tenth of a slice.
private final class Fixture {
  final class FakeWatcher: Watcher {
    let action: () -> Void
    init(_ action: @escaping () -> Void) { self.action = action }
    func visit(at now: NIODeadline) { action() }
  }

  let loop = EmbeddedEventLoop()
  let node = UnumNode(configuration: .init(size: 1, dataDirectory: nil), logger: Log().logger)
  /// The closure is the broadcaster's clock.
  lazy var broadcaster = Broadcaster(node: node, loop: loop) { [unowned self] in loop.now + busyTime }
  var watchers: [FakeWatcher] = []
  /// The time that the loop has spent computing.
  var busyTime = TimeAmount.zero
  private var visited: [Int] = []

  init(watchers count: Int) {
    for number in 0..<count {
      let watcher = FakeWatcher { [unowned self] in
        visited.append(number)
        busyTime += .nanoseconds(Broadcaster.sliceTime.nanoseconds / 10)
      }
      watchers.append(watcher)
      broadcaster.add(watcher, of: .value)
    }
  }

  /// Advances the time, and returns the numbers of the watchers that were visited.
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
    let restOfPass = Array(20..<25)
    let nextPass = Array(0..<25)
    #expect(fixture.visits() == restOfPass + nextPass)
  }

  @Test func `each change has a pass, and a pause lies between two passes`() {
    let fixture = Fixture(watchers: 2)
    fixture.node.published.change(.value)
    #expect(fixture.visits(within: .zero) == [0, 1])

    fixture.node.published.change(.value)
    #expect(fixture.visits(within: .zero) == [])
    #expect(fixture.visits() == [0, 1])
  }

  /// A slice lasts a quarter of the delay, but at least 0.5 ms and at most 20 ms. A visit takes 0.05 ms.
  @Test(arguments: [(1, 10), (8, 40), (1000, 400)])
  func `on a busy loop a slice grows, up to its limit`(delayMilliseconds: Int64, visitsInSlice: Int) {
    let fixture = Fixture(watchers: 1000)
    fixture.broadcaster.visitAll()

    fixture.busyTime += .milliseconds(delayMilliseconds)

    #expect(fixture.visits(within: .zero).count == visitsInSlice)
    #expect(fixture.visits().count == 1000 - visitsInSlice)
  }

  @Test func `only the topics that somebody watches cause a pass`() {
    let fixture = Fixture(watchers: 2)
    fixture.node.published.change(.log)
    #expect(fixture.visits() == [])

    fixture.broadcaster.remove(fixture.watchers[1])
    fixture.broadcaster.add(fixture.watchers[1], of: .log)
    // A pass visits all watchers, whichever topic has changed.
    for topic in [ChangeKinds.log, .value] {
      fixture.node.published.change(topic)
      #expect(fixture.visits() == [0, 1])
    }
  }

  @Test func `watchers can be removed in any order, and added after all were removed`() {
    let fixture = Fixture(watchers: 4)
    let steps: [(leaving: Int, staying: [Int])] = [
      (0, [1, 2, 3]),
      (3, [1, 2]),
      (3, [1, 2]),  // Removing a watcher twice does no harm.
      (1, [2]),
      (2, []),
    ]

    for (leaving, staying) in steps {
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
