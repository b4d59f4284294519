import Glibc

/// A kernel timer that sends this process SIGCONT, and so ends a stop. A timer of our own would be stopped with us.
final class WakeTimer: Sendable {
  /// The bits of the `timer_t`, which is a pointer only by its type.
  private let identifier: UInt

  /// Nil if the kernel refuses, which it does at the user's limit of pending signals.
  init?() {
    // Since Linux 6.13, a timer does not repeat while its signal is ignored, as SIGCONT is without a handler.
    _ = signal(SIGCONT) { _ in }
    var event = unsafe sigevent()
    unsafe event.sigev_signo = SIGCONT
    var timer: timer_t?
    // Like `ContinuousClock`, this clock runs on while the machine sleeps.
    guard unsafe timer_create(CLOCK_BOOTTIME, &event, &timer) == 0 else { return nil }
    identifier = UInt(bitPattern: timer)
  }

  deinit { unsafe timer_delete(timer_t(bitPattern: identifier)) }

  /// Replaces the last setting. The signal repeats, because the process may be stopped just after the first one.
  func wake(after delay: Duration, thenEvery interval: Duration) {
    // A delay of zero would cancel the timer.
    let first = Self.time(max(delay, .nanoseconds(1)))
    set(to: itimerspec(it_interval: Self.time(interval), it_value: first))
  }

  func cancel() { set(to: itimerspec()) }

  private static func time(_ duration: Duration) -> timespec {
    let (seconds, attoseconds) = duration.components
    let attosecondsPerNanosecond: Int64 = 1_000_000_000
    return timespec(tv_sec: Int(seconds), tv_nsec: Int(attoseconds / attosecondsPerNanosecond))
  }

  private func set(to times: itimerspec) {
    var times = times
    // This fails only for an unknown timer or a negative time.
    unsafe timer_settime(timer_t(bitPattern: identifier), 0, &times, nil)
  }
}
