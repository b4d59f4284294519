// Time as connections see it: counted in sweeps, one a second.
//
// A request remembers the number of the sweep at which it began. So serving it reads no clock and sets no timer, and a
// test ages connections by sweeping. Rejected: NIO's IdleStateHandler, which every byte resets, so that a client that
// drips bytes is never idle; and a timer for each request, which costs as much as the request.

import NIOCore
import Platform

/// The clock of one loop's connections. Used only on that loop.
final class SweepClock {
  /// Sweeps so far. This is the time in seconds during which the loop ran.
  private(set) var tick = 0
  private var timer: RepeatedTask?
  /// When the last sweep was, and until when the loop reads what waited while it stood still. In microseconds since boot.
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

  /// Whether the loop stood still until just now, because the process or its machine was stopped. What it reads then may have
  /// waited for as long.
  var hasStalled: Bool {
    let now = SystemClock.sinceBoot
    return now < caughtUp || now - swept > SweepClock.longestGap
  }

  /// Two sweeps are a second apart, so the loop stood for a second at least. Few clients give up sooner. A busy loop is late by
  /// milliseconds.
  private static let longestGap: Int64 = 2_000_000
  /// How long it takes to read what waited, new connections included. With less, an old request may pass for a new one on a busy
  /// machine; with more, more new ones are taken for old, which delays them.
  private static let backlog: Int64 = 2_000_000

  func stop() { timer?.cancel() }
}
