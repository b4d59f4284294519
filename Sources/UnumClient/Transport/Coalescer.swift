// Lets many events share one pass over all nodes. With a pass for each event, the time would grow with the square of
// the addresses.

import NIOConcurrencyHelpers
import NIOCore

final class Coalescer: Sendable {
  /// Events wait a millisecond for each group of this many nodes, which is several times as long as their pass takes.
  /// So a client with fewer nodes never waits.
  private static let nodesPerMillisecond: Int = 16

  private let loop: any EventLoop
  private let isScheduled: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

  init(on loop: any EventLoop) { self.loop = loop }

  /// Runs the pass soon, unless an earlier call's pass has yet to begin.
  func request(forNodes count: Int, _ pass: @escaping @Sendable () -> Void) {
    let milliseconds = count / Self.nodesPerMillisecond
    guard milliseconds > 0 else { return pass() }
    let wasScheduled = isScheduled.withLockedValue { exchange(&$0, with: true) }
    guard !wasScheduled else { return }
    loop.scheduleTask(in: .milliseconds(Int64(milliseconds))) { [isScheduled] in
      isScheduled.withLockedValue { $0 = false }
      pass()
    }
  }
}
