// The two clocks of this machine, read together for each event.
//
// The boot-time clock keeps running while the process or the whole machine is suspended. A node that wakes up can
// therefore tell that it was paused, and does not blame the members for their silence.
//
// We call `clock_gettime` directly. The standard library's clocks would add an existential and 128-bit arithmetic to
// each reading.

package import UnumCore

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension Now {
  /// Reads both clocks, in about 40 ns each and without a system call.
  static var system: Now { Now(monotonic: .sinceBoot, wall: timeOfDay) }

  /// Microseconds since 1970, or 0 for a clock before that. The core treats any time before Unum's release date as that
  /// date anyway.
  package static var timeOfDay: UInt64 { UInt64(max(0, readMicroseconds(of: CLOCK_REALTIME))) }
}

extension Instant {
  /// The time since an arbitrary moment, including time that the machine spent asleep.
  package static var sinceBoot: Instant {
    #if canImport(Darwin)
      Instant(microseconds: readMicroseconds(of: CLOCK_MONOTONIC))
    #else
      Instant(microseconds: readMicroseconds(of: CLOCK_BOOTTIME))
    #endif
  }
}

private func readMicroseconds(of clock: clockid_t) -> Int64 {
  var time = timespec()
  // The call fails only for a missing clock. These exist since Linux 2.6.39 and macOS 10.12.
  unsafe clock_gettime(clock, &time)
  return Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1_000
}
