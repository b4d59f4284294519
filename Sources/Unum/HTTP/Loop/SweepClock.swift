// Time as connections see it: counted in sweeps, one a second.
//
// A request remembers the number of the sweep at which it began. So serving it reads no clock and sets no timer, and a
// test ages connections by sweeping. Rejected: NIO's IdleStateHandler, which every byte resets, so that a client that
// drips bytes is never idle; and a timer for each request, which costs as much as the request.

import NIOCore

/// The clock of one loop's connections. Used only on that loop.
final class SweepClock {
  /// Sweeps so far. This is the time in seconds during which the loop ran.
  private(set) var tick = 0
  private var timer: RepeatedTask?
  /// When the last sweep ran, and when the loop will have caught up after a stall. In microseconds since boot.
  private var (swept, caughtUp): (Int64, Int64) = (.max, 0)

  /// Calls back once a second.
  func start(on loop: any EventLoop, _ sweep: @escaping @Sendable () -> Void) {
    timer = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in sweep() }
    swept = SystemClock.sinceBoot
  }

  func advance() {
    tick += 1
    guard timer != nil else { return }
    let now = SystemClock.sinceBoot
    if now - swept > SweepClock.longestGap { caughtUp = now + SweepClock.backlog }
    swept = now
  }

  /// Whether the loop has just come out of a stall, because the process or its machine was stopped. Input that it reads
  /// now may have waited just as long.
  var hasStalled: Bool {
    let now = SystemClock.sinceBoot
    return now < caughtUp || now - swept > SweepClock.longestGap
  }

  /// A longer gap between sweeps is a stall. Sweeps are a second apart, so the loop then stalled for at least a second,
  /// and few clients give up sooner. A busy loop is late only by milliseconds.
  private static let longestGap: Int64 = 2_000_000
  /// How long it takes to read the backlog after a stall, new connections included. With less, an old request may pass
  /// for a new one on a busy machine; with more, additional new ones are mistaken for old, which delays them.
  private static let backlog: Int64 = 2_000_000

  func stop() { timer?.cancel() }
}
